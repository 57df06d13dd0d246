"""Converts what users have in memory to image files, without changing a pixel.

There are two kinds of failure. `ImageError` concerns one image, so a batch continues. `TypeError`
and `ValueError` are mistakes in the calling code that would recur for every image, so they end the
call. NumPy and Pillow are optional, and are imported only for their own objects.
"""

from __future__ import annotations

import contextlib
import io
import os
import struct
import zlib
from collections.abc import Iterable
from typing import IO, TYPE_CHECKING, Any, Protocol, TypeAlias

from comd._errors import ImageError

if TYPE_CHECKING:
    from numpy.typing import NDArray
    from PIL.Image import Image


class Array(Protocol):
    """A NumPy array, or an object that converts to one, such as a tensor on the CPU."""

    @property
    def ndim(self) -> int: ...
    def __array__(self) -> Any: ...


StrPath: TypeAlias = str | os.PathLike[str]
ImageFile: TypeAlias = StrPath | bytes | bytearray | memoryview | IO[bytes]
ImageInput: TypeAlias = "ImageFile | Image | Array"
ImageBatch: TypeAlias = "Iterable[ImageInput] | Array"

# An array of this many dimensions is (images, height, width, channels). One of fewer is always a
# single image, so that the meaning of an array does not depend on the size of a batch.
BATCH_DIMENSIONS = 4
EXIF_ORIENTATION = 0x0112
# PNG's color types, by the number of channels: gray, gray and alpha, RGB, and RGBA.
PNG_COLOR_TYPES = {1: 0, 2: 4, 3: 2, 4: 6}
# The modes that PNG cannot store, and the nearest ones that it can.
STORABLE_MODES = {
    "CMYK": "RGB",
    "YCbCr": "RGB",
    "HSV": "RGB",
    "LAB": "RGB",
    "RGBX": "RGB",
    "RGBa": "RGBA",
    "PA": "RGBA",
    "La": "LA",
}


def is_pil_image(value: object) -> bool:
    return hasattr(value, "getexif")


def is_pixel_array(value: object) -> bool:
    """An array of one dimension, such as a column of paths, is an ordinary iterable."""
    return hasattr(value, "__array__") and getattr(value, "ndim", 0) >= 2


def is_single_image(value: Any) -> bool:
    """Whether this is one image, as opposed to a batch or to something else."""
    if is_pixel_array(value):
        return bool(value.ndim < BATCH_DIMENSIONS)
    is_path_or_bytes = isinstance(value, str | os.PathLike | bytes | bytearray | memoryview)
    return is_path_or_bytes or is_pil_image(value) or hasattr(value, "read")


def require_batch(images: Any) -> Iterable[ImageInput]:
    """Returns the images of a batch; raises `TypeError` or `ValueError` for a single image."""
    if is_single_image(images):
        if is_pixel_array(images):
            raise ValueError(
                f"expected many images, but an array of shape {tuple(images.shape)} is one. A "
                "batch has the shape (images, height, width, channels): pass `[image]` for one "
                "image, or `images[..., None]` for grayscale images. Reshape flattened images first"
            )
        raise TypeError(
            f"expected many images, got one {type(images).__name__}: pass `[image]` for one "
            "image. For a folder, pass a list of its files, or use `comd.predict`"
        )
    batch: Iterable[ImageInput] = images
    return batch


def name_of(image: object, position: int) -> str:
    """Returns what `Prediction.image` says about an image: its path, or else its position."""
    return os.fsdecode(image) if isinstance(image, str | os.PathLike) else str(position)


def file_content(image: Any, *, compress: bool) -> bytes:
    """Returns the bytes of an image file. The same image always gives the same bytes.

    Args:
        image: an `ImageInput`.
        compress: whether to compress pixels, which pays off on disk but not in a pipe.

    Raises:
        ImageError: this image cannot be read.
        TypeError: it is not an image, or it is an array of an unsupported dtype.
        ValueError: it is an array of an unsupported shape.
    """
    compression = zlib.Z_BEST_SPEED if compress else zlib.Z_NO_COMPRESSION
    if image is None:
        raise ImageError("it is None, which `cv2.imread` returns for a file that it cannot read")
    if is_pixel_array(image):
        return png_of_pixels(pixels_of(image), compression)
    if not is_single_image(image):
        raise TypeError(
            "expected a path, bytes, a file object, a PIL image or an array, "
            f"got {type(image).__name__}"
        )
    try:
        if isinstance(image, str | os.PathLike):
            return content_of_path(os.path.expanduser(image))
        if is_pil_image(image):
            return content_of_pil_image(image, compression)
        if hasattr(image, "read"):
            return content_of_file_object(image)
        return bytes(image)
    except (OSError, ValueError, SyntaxError) as error:  # Pillow raises all three for damaged files
        raise ImageError(str(error)) from error


def content_of_path(path: str) -> bytes:
    if not os.path.isfile(path):  # a pipe or a device might never end
        raise ImageError(f"{path!r} is missing, or is not a regular file")
    with open(path, "rb") as file:
        return file.read()


def content_of_file_object(file: Any) -> bytes:
    """Reads a file object from its start, as Pillow does: it may just have been written."""
    if isinstance(file, io.TextIOBase):
        raise TypeError("the file is open in text mode: open an image with mode 'rb'")
    with contextlib.suppress(AttributeError, OSError):  # a stream is read from where it is
        file.seek(0)
    return bytes(file.read())


def content_of_pil_image(image: Image, compression: int) -> bytes:
    """Returns a lossless file of a PIL image, turned upright as its own file would be."""
    from PIL import ImageOps

    if image.getexif().get(EXIF_ORIENTATION, 1) != 1:
        image = ImageOps.exif_transpose(image)
    if image.mode in ("I", "F"):
        raise ImageError(
            f"the range of an image of mode {image.mode} is unknown: convert it to L or I;16"
        )
    if image.mode in STORABLE_MODES:
        image = image.convert(STORABLE_MODES[image.mode])
    file = io.BytesIO()
    is_opaque_rgb = image.mode == "RGB" and "transparency" not in image.info
    if is_opaque_rgb and compression == zlib.Z_NO_COMPRESSION:
        image.save(file, "BMP")  # the fastest format to write and to read
    else:
        image.save(file, "PNG", compress_level=compression)
    return file.getvalue()


def pixels_of(array: Array) -> NDArray[Any]:
    """Returns an array as (height, width, channels) of uint8 or uint16. It raises as above."""
    import numpy

    pixels = numpy.asarray(array)
    if pixels.ndim == 2:
        pixels = pixels[:, :, None]
    if pixels.ndim != 3:
        raise ValueError(
            "an image has the shape (height, width) or (height, width, channels), "
            f"not {pixels.shape}"
        )
    if pixels.size == 0:
        raise ImageError(f"an array of shape {pixels.shape} has no pixels")
    if pixels.shape[2] not in PNG_COLOR_TYPES:
        raise ValueError(
            f"an image of shape {pixels.shape} would have {pixels.shape[2]} channels, but at most "
            "4 are possible. If the channels come first, as in PyTorch, pass "
            "`numpy.moveaxis(array, -3, -1)`. If these are many grayscale images, pass "
            "`array[..., None]`"
        )
    if pixels.dtype.kind == "b":
        return pixels.astype(numpy.uint8) * numpy.uint8(255)
    if pixels.dtype.kind == "u" and pixels.dtype.itemsize <= 2:
        return pixels
    # White may be 1, 16, 255 or a temperature. A guess from the values would differ between a dark
    # image and a bright one, so the caller has to decide.
    raise TypeError(
        f"an array of {pixels.dtype} does not say which values are black and white: pass uint8, "
        'uint16 or bool. For values from 0 to 1, pass `(array * 255).round().astype("uint8")`; for '
        'values from 0 to 255, pass `array.round().astype("uint8")`. Do not normalize images, '
        "because the student does that itself"
    )


def png_of_pixels(pixels: NDArray[Any], compression: int) -> bytes:
    """Encodes the result of `pixels_of`. Pillow is optional, and cannot write 16-bit color.

    Source: the PNG specification, https://www.w3.org/TR/png-3/, sections 5, 7 and 11.2.
    """
    height, width, channels = pixels.shape
    sample_bytes = pixels.dtype.itemsize
    big_endian = pixels.astype(f">u{sample_bytes}", copy=False)
    no_filter = b"\0"
    scanlines = b"".join(no_filter + row.tobytes() for row in big_endian)
    # The three bytes of zeros select deflate, the standard filters and no interlacing.
    header = struct.pack(">IIBB3x", width, height, 8 * sample_bytes, PNG_COLOR_TYPES[channels])
    chunks = [
        png_chunk(b"IHDR", header),
        png_chunk(b"IDAT", zlib.compress(scanlines, compression)),
        png_chunk(b"IEND", b""),
    ]
    return b"\x89PNG\r\n\x1a\n" + b"".join(chunks)


def png_chunk(kind: bytes, content: bytes) -> bytes:
    checksum = zlib.crc32(content, zlib.crc32(kind))
    return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", checksum)
