"""Gets and decodes images. A photograph's pixels take ten times the memory of its file."""

import base64
import io
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from PIL import Image

from comd._engine.errors import UnreadableImageError, notices

# Without a limit, Qwen3-VL makes 12,000 tokens of a phone's photograph.
SIDE_MAX = 2048
# A JPEG is decoded much faster at half its size. For most phones, that is just below the limit.
DRAFT_SIDE_MIN = 2000
# The program has already checked the size.
Image.MAX_IMAGE_PIXELS = None

# Image files by name. The program has converted each to a plain JPEG or PNG, in base64.
Files = Mapping[str, str]
# Begins to get the files with these names.
ImageSource = Callable[[list[str]], Future[Files]]


def given(files: Files) -> ImageSource:
    """The source for files that are already here."""
    future: Future[Files] = Future()
    future.set_result(files)
    return lambda _: future


def decode(name: str, files: Files) -> Any:
    """Returns one of Pillow's images, in RGB."""
    if name not in files:
        raise UnreadableImageError(f"the image {name} cannot be read")
    file = Image.open(io.BytesIO(base64.b64decode(files[name])), formats=("JPEG", "PNG"))
    longer_side = max(file.size)
    if longer_side > SIDE_MAX:
        notices.warning(f"large images are reduced to at most {SIDE_MAX} pixels a side")
        width, height = (max(1, side * DRAFT_SIDE_MIN // longer_side) for side in file.size)
        file.draft("RGB", (width, height))
    image = file.convert("RGB")
    image.thumbnail((SIDE_MAX, SIDE_MAX))
    return image
