"""Turns a dataset or a list of images, and their labels, into the files that the program reads.

The same input always gives the same files under the same names, which lets a command resume.
"""

from __future__ import annotations

import dataclasses
import enum
import hashlib
import json
import os
import stat
import sys
from collections.abc import Iterable, Iterator, Mapping, Sized
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias

from comd._datasets import export_dataset, require_no_other_images, save, suffix_of
from comd._errors import DatasetError, ImageError, ImageWarning, warn, warn_about_images
from comd._folders import is_dataset
from comd._images import ImageBatch, StrPath, file_content, name_of, require_batch
from comd._labels import plain_labels, require_one_label_each
from comd._results import Prediction

if TYPE_CHECKING:
    from datasets import Dataset, IterableDataset

Images: TypeAlias = "StrPath | ImageBatch | Dataset | IterableDataset"
Labels: TypeAlias = StrPath | Iterable[Any]
Schema: TypeAlias = StrPath | Mapping[str, Any]


class ImagesKind(enum.Enum):
    FOLDER = enum.auto()
    DATASET = enum.auto()
    LIST = enum.auto()


def kind_of(images: Images | None) -> ImagesKind:
    if images is None:  # a config file names the folder
        return ImagesKind.FOLDER
    if isinstance(images, str | os.PathLike):
        return ImagesKind.DATASET if is_dataset(images) else ImagesKind.FOLDER
    if isinstance(images, Mapping):  # a dict of splits, for which `export_dataset` has advice
        return ImagesKind.DATASET
    # The package is optional, and whoever has a dataset has imported it.
    datasets = sys.modules.get("datasets")
    if datasets and isinstance(images, datasets.Dataset | datasets.IterableDataset):
        return ImagesKind.DATASET
    return ImagesKind.LIST


@dataclasses.dataclass(frozen=True)
class Row:
    """An image of a dataset or of a list.

    Attributes:
        name: what `Prediction.image` says about it.
        file: its path below the folder of images, or None if it could not be written.
        error: why it could not be written.
    """

    name: str
    file: str | None
    error: str | None = None


@dataclasses.dataclass(frozen=True)
class Inputs:
    """The images and labels of a command, as files.

    Attributes:
        images: the folder of images.
        labels: the files of labels. A later one overrides an earlier one.
        rows: the images in the caller's order; None if the caller has passed a folder.
    """

    images: StrPath | None
    labels: list[StrPath]
    rows: list[Row] | None = None

    def predictions(self, out: Path) -> list[Prediction]:
        """Reads the program's answers: one for each row, or those of a folder, sorted by name."""
        answers = [Prediction.from_json(line) for line in json_lines(out)]
        if self.rows is None:
            return sorted(answers, key=lambda prediction: prediction.image)
        answers_by_file = {prediction.image: prediction for prediction in answers}
        predictions = []
        skipped: dict[int, str] = {}
        for position, row in enumerate(self.rows):
            if row.file is None:
                prediction = Prediction(row.name, error=row.error)
            elif row.file in answers_by_file:
                prediction = answers_by_file[row.file]
            else:
                skipped[position] = f"comd has skipped its copy {row.file}, and has logged why"
                prediction = Prediction(row.name, error=skipped[position])
            predictions.append(dataclasses.replace(prediction, image=row.name, row=position))
        warn_about_images(skipped, len(self.rows), "have no answer")
        return predictions


def prepare_inputs(
    images: Any,
    kind: ImagesKind,
    copy: Path,
    labels: Labels | None = None,
    label_column: str | None = None,
) -> Inputs:
    """Writes a dataset or a list to the folder `copy`. A folder of images is used where it is."""
    if kind is ImagesKind.DATASET:
        return write_dataset(images, copy, label_files(labels), label_column)
    if label_column:
        raise DatasetError("label_column needs a dataset as images; otherwise, pass `labels`")
    if kind is ImagesKind.LIST:
        return write_list(images, copy, labels)
    return Inputs(images, label_files(labels))


def label_files(labels: Labels | None) -> list[StrPath]:
    if labels is None:
        return []
    if isinstance(labels, str | os.PathLike):
        return [labels]
    files = list(labels)
    for file in files:
        if not isinstance(file, str | os.PathLike) or not Path(file).expanduser().exists():
            raise DatasetError(
                f"labels: there is no file or folder {file!r}. To give one label for each image, "
                "pass the images as a list, too"
            )
    return files


def write_list(images: Any, copy: Path, labels: Labels | None) -> Inputs:
    batch = require_batch(images)
    if labels is None or isinstance(labels, str | os.PathLike):
        return Inputs(copy / "images", label_files(labels), write_images(batch, copy))
    values = plain_labels(labels)
    if isinstance(batch, Sized):
        require_one_label_each(len(batch), len(values))
    rows = write_images(batch, copy)
    require_one_label_each(len(rows), len(values))
    files = write_labels(rows, values, copy)
    return Inputs(copy / "images", files, rows)


def write_images(images: Iterable[object], copy: Path) -> list[Row]:
    make_plain_folder(copy)
    folder = copy / "images"
    rows = []
    for position, image in enumerate(images):
        name = name_of(image, position)
        try:
            content = file_content(image, compress=True)
            if suffix_of(content) is None:
                raise ImageError("it is not an image file of a known format")
        except ImageError as error:
            rows.append(Row(name, file=None, error=str(error)))
        else:
            rows.append(Row(name, file=save(content, folder, position, place=0)))
    errors = {position: row.error for position, row in enumerate(rows) if row.error is not None}
    if len(errors) == len(rows):
        reason = f"image 0: {errors[0]}" if errors else "the list is empty"
        raise DatasetError(f"there is no readable image; {reason}")
    warn_about_images(errors, len(rows), "cannot be read, and are skipped")
    require_no_other_images(folder, count=len(rows) - len(errors))
    return rows


def write_dataset(
    dataset: Any, copy: Path, corrections: list[StrPath], label_column: str | None
) -> Inputs:
    """Exports a dataset that has at most one image in each row."""
    make_plain_folder(copy)
    exported = export_dataset(dataset, copy)
    if not any(exported.images.iterdir()):
        raise DatasetError(
            "the dataset has no images; convert a column of file paths with "
            "`cast_column(NAME, datasets.Image())`"
        )
    rows = []
    for position, record in enumerate(json_lines(exported.records)):
        if "images" in record:
            raise DatasetError(
                f"row {position} has several images: keep one with `select_columns`, "
                f"and delete {copy}"
            )
        if "image" in record:
            rows.append(Row(record["image"], file=record["image"]))
        else:
            rows.append(Row(str(position), file=None, error="the row has no image"))
    missing = sum(row.file is None for row in rows)
    if missing:
        warn(f"{missing} rows have no image, and are skipped", ImageWarning)
    if not label_column:
        return Inputs(exported.images, corrections, rows)

    labels = [record.get(label_column) for record in json_lines(exported.records)]
    has_lost_features = hasattr(dataset, "features") and not dataset.features
    if has_lost_features and any(type(label) is int for label in labels):
        warn(
            "the dataset has no features, so its labels are taken as numbers; to keep the names "
            "of classes, pass `features=` to `map`"
        )
    files = write_labels(rows, labels, copy)
    if not files:
        raise DatasetError(f"no row has a value in the column {label_column!r}")
    return Inputs(exported.images, files + corrections, rows)


def write_labels(rows: list[Row], labels: list[Any], copy: Path) -> list[StrPath]:
    """Returns the file that it has written, or no file if no image has a label."""
    lines = [
        json.dumps({"image": row.file, "label": label}) + "\n"
        for row, label in zip(rows, labels, strict=True)
        if row.file is not None and label is not None
    ]
    if not lines:
        return []
    file = copy / "labels.jsonl"
    file.write_text("".join(lines))
    return [file]


def schema_file(schema: Schema | None, folder: Path) -> StrPath | None:
    """Returns the file of a schema. One that is given as a dict is written to `folder`."""
    if not isinstance(schema, Mapping):
        return schema
    content = json.dumps(dict(schema), indent=2).encode()
    # The name depends on the content, so that another schema cannot replace that of a started run.
    file = folder / f"schema-{hashlib.sha256(content).hexdigest()[:8]}.json"
    folder.mkdir(0o700, parents=True, exist_ok=True)
    require_plain(file)
    file.write_bytes(content)
    return file


def make_plain_folder(folder: Path) -> None:
    """Creates a folder without links. A new parent is private, as the folder of a run must be."""
    folder.parent.mkdir(0o700, parents=True, exist_ok=True)
    require_plain(folder)
    folder.mkdir(exist_ok=True)


def require_plain(path: Path) -> None:
    """Refuses links and pipes at or below a path that is about to be written.

    A run's folder may be someone else's, and the program checks it only after these files exist.
    """
    try:
        status = path.lstat()
    except FileNotFoundError:
        return
    if stat.S_ISDIR(status.st_mode):
        for entry in path.iterdir():
            require_plain(entry)
    elif not stat.S_ISREG(status.st_mode) or status.st_nlink > 1:
        raise FileExistsError(
            f"{path} is a link or a special file, through which comd does not write: delete it"
        )


def json_lines(path: Path) -> Iterator[dict[str, Any]]:
    with path.open("rb") as file:
        yield from (json.loads(line) for line in file if line.strip())
