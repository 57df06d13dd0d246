"""The failures that the program tells apart, and the logger for what the user should know."""

import logging

# The program logs each distinct message once.
notices = logging.getLogger("comd.engine")


class EngineError(Exception):
    """A failure whose message says what to do. Any other exception restarts the child."""

    kind: str


class SetupError(EngineError):
    """This machine lacks a package or a working device, or cannot read or write a file."""

    kind = "setup"


class UnsupportedModelError(EngineError):
    """The model would fail on every machine."""

    kind = "model"


class InsufficientMemoryError(EngineError):
    kind = "memory"


class UnreadableImageError(EngineError):
    """The program has not sent an image's file, and knows why."""

    kind = "image"


class SequenceError(EngineError):
    """The chat template or the processor rejects one sequence. Others are not affected."""

    kind = "sequence"


class TooLongError(SequenceError):
    def __init__(self, tokens: int, limit: int) -> None:
        super().__init__(f"it has {tokens} tokens, but the context length is {limit}")
        self.tokens = tokens
        self.limit = limit


def first_line(error: BaseException) -> str:
    """Errors of transformers may continue with a list of all its models."""
    lines = str(error).strip().splitlines()
    return lines[0][:300] if lines else type(error).__name__
