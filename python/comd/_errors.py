"""The module's errors and warnings."""

import inspect
import warnings
from collections.abc import Mapping

# A warning about a batch gives the reasons for this many images, and counts the others.
REASONS_MAX = 3


class ComdError(RuntimeError):
    """comd has failed, with this message.

    Attributes:
        returncode: 1 for a failure, 2 for invalid options, 130 if the program was stopped, or the
            negated number of the signal that killed it.
    """

    def __init__(self, message: str, returncode: int = 1) -> None:
        super().__init__(message)
        self.returncode = returncode


class ImageError(ComdError):
    """An image is missing, cannot be decoded, or got no valid answer. The student still works."""


class DatasetError(ValueError):
    """A dataset or a list of images cannot be converted; the message says why."""


class ImageWarning(UserWarning):
    """Some images of a batch have failed, and the others were used.

    To raise an exception instead, call `warnings.simplefilter("error", comd.ImageWarning)`.
    """


def warn(message: str, category: type[Warning] = UserWarning) -> None:
    """Warns at the line that has called this package, every time.

    `warnings.warn` shows a text only once for each line, which would hide the failures of all but
    the first batch of a loop.
    """
    frame = inspect.currentframe()
    while frame and frame.f_back and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    if frame is None:
        warnings.warn(message, category, stacklevel=2)
        return
    module = frame.f_globals.get("__name__", "<unknown>")
    warnings.warn_explicit(message, category, frame.f_code.co_filename, frame.f_lineno, module)


def warn_about_images(reasons: Mapping[int, str], total: int, consequence: str) -> None:
    """Warns once about all failed images of a batch, if there are any.

    Args:
        reasons: why an image has failed, by its position.
        total: the number of images in the batch.
        consequence: completes the sentence "2 of 5 images".
    """
    if not reasons:
        return
    shown = sorted(reasons)[:REASONS_MAX]
    lines = [f"{len(reasons)} of {total} images {consequence}:"]
    lines += [f"image {position}: {reasons[position]}" for position in shown]
    if len(reasons) > len(shown):
        lines.append(f"and {len(reasons) - len(shown)} more")
    warn("\n  ".join(lines), ImageWarning)
