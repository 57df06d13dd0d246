"""Decodes the images of a call. A photograph's pixels take ten times the memory of its file."""

import base64
import io
from collections.abc import Iterator, Mapping
from typing import Any

from PIL import Image

from comd._engine.errors import notices

# Without a limit, Qwen3-VL makes 12,000 tokens of a phone's photograph.
SIDE_MAX = 2048
# A JPEG is decoded much faster at half its size. For most phones, that is just below the limit.
DRAFT_SIDE_MIN = 2000
# The program has already checked the size.
Image.MAX_IMAGE_PIXELS = None


class EncodedImages(Mapping[str, Any]):
    """Pillow's images by name. Each is decoded when it is asked for, and is not kept."""

    def __init__(self, files: Mapping[str, str]) -> None:
        """The program has checked each file, and converted it to a plain JPEG or PNG in base64."""
        self.files = files

    def __getitem__(self, name: str) -> Any:
        file = Image.open(io.BytesIO(base64.b64decode(self.files[name])), formats=("JPEG", "PNG"))
        longer_side = max(file.size)
        if longer_side > SIDE_MAX:
            notices.warning(f"large images are reduced to at most {SIDE_MAX} pixels a side")
            width, height = (max(1, side * DRAFT_SIDE_MIN // longer_side) for side in file.size)
            file.draft("RGB", (width, height))
        image = file.convert("RGB")
        image.thumbnail((SIDE_MAX, SIDE_MAX))
        return image

    def __iter__(self) -> Iterator[str]:
        return iter(self.files)

    def __len__(self) -> int:
        return len(self.files)
