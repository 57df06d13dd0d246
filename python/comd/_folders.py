"""Tells a folder of images from a folder of Parquet files."""

import os
from collections.abc import Iterator
from pathlib import Path

from comd._datasets import SUFFIXES
from comd._errors import warn
from comd._images import StrPath

IMAGE_SUFFIXES = {*SUFFIXES.values(), "jpeg", "jfif", "tiff", "heif"}
# A Parquet file ends with its metadata, the length of that in four bytes, and "PAR1".
TRAILER_BYTES = 8
# The metadata begins with the names of the columns.
SCHEMA_BYTES_MAX = 1 << 20
# A column of images is a struct with the field `bytes`. Thrift writes a name after its length.
IMAGE_FIELD = b"\x05bytes"


def is_dataset(images: StrPath) -> bool:
    """Whether this is a Parquet file or a folder of such files, and not a folder of images.

    A folder may have both kinds of files: a dataset often comes with a few illustrations, and a
    folder of images with a table of labels. A warning says so if images may be left unused.
    """
    path = Path(images).expanduser()
    if not path.is_dir():
        return path.suffix == ".parquet"
    tables = [file for file in files_in(path) if suffix(file) == "parquet"]
    if not tables:
        return False
    image_files = [file for file in files_in(path) if suffix(file) in IMAGE_SUFFIXES]
    if not image_files:
        return True
    with_images = [table for table in tables if has_image_column(table)]
    has_few_images = len(image_files) <= len(tables)
    if has_few_images or total_bytes(image_files) < total_bytes(with_images):
        warn(
            f"{path} is read as a dataset of Parquet files, without the {len(image_files)} image "
            "files beside them; to use those instead, move the Parquet files out of the folder"
        )
        return True
    if with_images:
        warn(
            f"{path} is read as a folder of images, without the images in {with_images[0]}; to "
            "use those instead, pass that file, or a folder that has only Parquet files"
        )
    return False


def files_in(path: Path) -> Iterator[str]:
    """Yields the files below a folder. Links are followed, and each folder is listed once."""
    listed = set()
    for folder, subfolders, files in os.walk(path, followlinks=True):
        real = os.path.realpath(folder)
        if real in listed:
            subfolders.clear()
            continue
        listed.add(real)
        yield from (os.path.join(folder, file) for file in files)


def suffix(file: str) -> str:
    return os.path.splitext(file)[1][1:].lower()


def total_bytes(files: list[str]) -> int:
    return sum(os.path.getsize(file) for file in files if os.path.isfile(file))


def has_image_column(table: str) -> bool:
    """Reads the file's metadata without pyarrow, which a folder of images must not require."""
    if not os.path.isfile(table):  # opening a pipe would block
        return False
    try:
        with open(table, "rb") as file:
            file.seek(-TRAILER_BYTES, os.SEEK_END)
            length = int.from_bytes(file.read(4), "little")
            file.seek(-TRAILER_BYTES - length, os.SEEK_END)
            return IMAGE_FIELD in file.read(min(length, SCHEMA_BYTES_MAX))
    except OSError:
        return False
