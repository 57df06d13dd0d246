"""Decodes images with Pillow into the pixels that the program would read, for an ONNX file."""

from __future__ import annotations

import contextlib
import importlib
import io
import struct
from typing import TYPE_CHECKING, Any, NamedTuple

from comd._errors import ImageError
from comd._images import ImageInput, file_content, is_pixel_array, pixels_of

if TYPE_CHECKING:
    from numpy.typing import NDArray
    from PIL.Image import Image

# The formats that the program reads. Pillow knows more, and runs other programs for some of them.
FORMATS = ("JPEG", "PNG", "WEBP", "TIFF", "GIF", "BMP", "AVIF", "HEIF")
PIXELS_MAX = 89_478_485
FULL_RANGE = (0, 65_535)
TIFF_PHOTOMETRIC = 262
WHITE_IS_ZERO = 0


class PixelMapping(NamedTuple):
    """How 16-bit values and an alpha channel become 8-bit RGB; see docs/data.md."""

    range: tuple[int, int]
    ignores_alpha: bool


def decoded(image: ImageInput, side: int, mapping: PixelMapping) -> NDArray[Any]:
    """Returns an image upright, as (height, width, 3) in uint8.

    Args:
        image: any kind of image that `Student` takes.
        side: a JPEG file is decoded at 1/2, 1/4 or 1/8 of its size, as far as both sides keep this
            many pixels. The student was trained on images that were decoded in that way.
        mapping: that of the student.

    Raises:
        ImageError, TypeError, ValueError: as `file_content` does.
    """
    import PIL.Image

    if is_pixel_array(image):
        return rgb_of(pixels_of(image), mapping)  # type: ignore[arg-type]
    content = file_content(image, compress=False)
    formats = readable_formats()
    try:
        with PIL.Image.open(io.BytesIO(content), formats=formats) as file:
            return rgb_of_file(file, side, mapping)
    except PIL.UnidentifiedImageError:
        problem = f"it is not an image in one of the formats {', '.join(formats)}"
        remedy = "" if "HEIF" in formats else "; HEIC files need `pip install pillow-heif`"
        raise ImageError(problem + remedy) from None
    except ImageError:
        raise
    except Exception as error:  # Pillow's decoders raise many kinds of errors for a damaged file
        raise ImageError(str(error)) from error


def readable_formats() -> tuple[str, ...]:
    """Returns those of `FORMATS` that Pillow can open. It does not find `pillow-heif` itself."""
    import PIL.Image

    PIL.Image.init()
    if "HEIF" not in PIL.Image.OPEN:
        with contextlib.suppress(ImportError):
            importlib.import_module("pillow_heif").register_heif_opener()
    return tuple(name for name in FORMATS if name in PIL.Image.OPEN)


def rgb_of_file(file: Image, side: int, mapping: PixelMapping) -> NDArray[Any]:
    import numpy
    from PIL import ImageOps

    if file.width * file.height > PIXELS_MAX:
        raise ImageError(f"it has more than {PIXELS_MAX:,} pixels: downscale it")
    if file.mode in ("I", "F"):
        raise ImageError(
            "it has signed, 32-bit or floating-point values: convert it to 8 or 16 bits"
        )
    is_16_bit_gray = file.mode.startswith("I;16")
    has_16_bits = any(";16" in str(tile[3]) for tile in getattr(file, "tile", []))
    if file.format != "BMP" and has_16_bits and not is_16_bit_gray and mapping.range != FULL_RANGE:
        raise ImageError(
            "this student needs all 16 bits, and Pillow keeps only 8 of an image with several "
            "channels: read the file with `imagecodecs.imread`, and pass the array"
        )
    is_inverted = getattr(file, "tag_v2", {}).get(TIFF_PHOTOMETRIC) == WHITE_IS_ZERO
    has_alpha_channel = file.format in ("PNG", "TIFF") and file.mode in ("RGBA", "LA")
    file.draft("RGB", (side, side))
    file.load()
    image = file
    with contextlib.suppress(SyntaxError, ValueError, TypeError, struct.error):  # damaged EXIF data
        image = ImageOps.exif_transpose(file)
    if is_16_bit_gray:
        values = numpy.asarray(image)[:, :, None]
        gray = rgb_of(values, mapping)
        if "transparency" in image.info:
            gray[values[:, :, 0] == image.info["transparency"]] = 255
        return 255 - gray if is_inverted else gray
    pixels = numpy.asarray(image.convert("RGBA" if image.has_transparency_data else "RGB"))
    # A transparent color, or the alpha of a WebP file, is never a measured band.
    ignores_alpha = mapping.ignores_alpha and has_alpha_channel
    return rgb_of(pixels, mapping._replace(ignores_alpha=ignores_alpha))


def rgb_of(pixels: NDArray[Any], mapping: PixelMapping) -> NDArray[Any]:
    """Maps (height, width, 1 to 4 channels) of uint8 or uint16 to (height, width, 3) of uint8."""
    import numpy

    channels = pixels.shape[2]
    has_16_bits = pixels.dtype.itemsize == 2
    colors = pixels[:, :, :3] if channels >= 3 else pixels[:, :, [0, 0, 0]]
    if has_16_bits:
        low, high = mapping.range
        colors = ((colors.astype(numpy.int32) - low) * 256 // (high - low + 1)).clip(0, 255)
    if channels in (2, 4) and not mapping.ignores_alpha:
        opacity = pixels[:, :, -1:].astype(numpy.int32) >> (8 if has_16_bits else 0)
        colors = (colors * opacity + 127) // 255 + 255 - opacity  # composited onto white
    return numpy.ascontiguousarray(colors, dtype=numpy.uint8)
