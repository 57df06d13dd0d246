"""The commands as functions. Defaults and validation are the program's."""

from __future__ import annotations

import hashlib
import json
import os
import stat
import tempfile
import warnings
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from comd._datasets import DatasetError, ExportedDataset, export_dataset, row_of
from comd._folders import is_dataset
from comd._process import call, flags
from comd._results import Prediction, Report

if TYPE_CHECKING:
    from datasets import Dataset, IterableDataset

StrPath = str | os.PathLike[str]


def run(
    *,
    teacher: StrPath | None = None,
    images: StrPath | Dataset | IterableDataset | None = None,
    prompt: str | None = None,
    choices: Sequence[str] | None = None,
    schema: StrPath | Mapping[str, Any] | None = None,
    label_column: str | None = None,
    dir: StrPath = "runs/first",
    **options: Any,
) -> Report:
    """Trains a student. After an interruption, the same call resumes the run.

    Args:
        teacher: a model folder, GGUF file, Hub ID or OpenAI-compatible URL.
        images: a folder of images; or a dataset, Parquet file or folder of Parquet files with one
            image per row, which is exported to `dir/dataset`.
        prompt: what is asked about every image. Without it, the run is open-ended.
        choices: the allowed answers.
        schema: a JSON Schema for the answers, or its file.
        label_column: the dataset's column of human labels. Rows may have none.
        dir: the run's folder.
        **options: other options of `comd run`, such as `student`, `labels` or `config`.

    Raises:
        ComdError: the options are invalid, or the run failed.
        DatasetError: the dataset does not have one image per row, or lacks `label_column`.
    """
    folder = Path(dir).expanduser()
    options |= task_options(prompt, choices, schema, folder)
    if images is not None and is_dataset(images):
        folder.mkdir(0o700, parents=True, exist_ok=True)
        require_plain(folder / "dataset")
        exported = export_images(images, folder / "dataset")
        has_types, images = getattr(images, "features", True), exported.images
        if label_column:
            labels = (record.get(label_column) for record in json_lines(exported.records))
            if not has_types and any(type(label) is int for label in labels):
                warnings.warn(
                    "the dataset has no features, so its labels are taken as numbers; to keep the "
                    "names of classes, pass `features=` to `map`",
                    stacklevel=2,
                )
            # Files of labels come later, so that they correct the column.
            files = options.get("labels")
            others = files if isinstance(files, list | tuple) else [files]
            options["labels"] = [write_labels(exported, label_column), *others]
    elif label_column:
        raise DatasetError("label_column needs a dataset as images; for a folder, pass labels=FILE")
    options |= {"teacher": teacher, "images": images, "dir": folder}
    return Report(json.loads(call("run", "--json", *flags(options))))


def preview(**options: Any) -> dict[str, Any]:
    """Returns the teacher's answers for 20 images and a forecast. Takes the arguments of `run`."""
    return run(**options, preview=True).data


def predict(
    model: StrPath,
    images: StrPath | Dataset | IterableDataset,
    *,
    out: StrPath,
    prompt: str | None = None,
    choices: Sequence[str] | None = None,
    schema: StrPath | Mapping[str, Any] | None = None,
    **options: Any,
) -> list[Prediction]:
    """Answers one prompt for every image. The same call answers only those that are missing.

    Args:
        model: a student, which knows its task, or any model or URL together with `prompt`.
        images: as for `run`. A dataset is exported to the folder `OUT.dataset`.
        out: the JSON Lines file that keeps the answers.
        prompt: as for `run`, like `choices` and `schema`.
        **options: other options of `comd predict`, such as `fallback`, `agreement` or `cluster`.

    Returns:
        All answers in `out`, also those of earlier calls, sorted by image. Damaged images are
        logged and skipped, so join on `image` or `row`, not on the position.

    Raises:
        ComdError: the options are invalid, or no image got an answer.
        DatasetError: the dataset does not have one image per row, or is not that of `out`.
    """
    file, has_rows = Path(out).expanduser(), is_dataset(images)
    copy = Path(f"{file}.dataset")
    if has_rows and not copy.exists() and file.exists() and file.stat().st_size:
        raise DatasetError(
            f"without {copy}, the answers in {file} cannot be matched to rows: use another `out`"
        )
    with tempfile.TemporaryDirectory() as scratch:
        options |= task_options(prompt, choices, schema, Path(scratch)) | {"out": file}
        folder = export_images(images, copy).images if has_rows else images
        call("predict", *flags(options), "--", os.fspath(model), os.fspath(folder))
    predictions = []
    for line in json_lines(file):
        line["row"] = row_of(line["image"]) if has_rows else None
        # Users add members, such as `label`, to correct a line.
        known = line.keys() & Prediction.__annotations__.keys()
        predictions.append(Prediction(**{name: line[name] for name in known}))
    return sorted(predictions, key=lambda prediction: prediction.image)


def report(dir: StrPath = "runs/first") -> Report:
    """Returns the results of a run, which need not have finished.

    Raises:
        ComdError: the folder has no run.
    """
    return Report(json.loads(call("report", "--json", *flags({"dir": dir}))))


def task_options(
    prompt: str | None,
    choices: Sequence[str] | None,
    schema: StrPath | Mapping[str, Any] | None,
    folder: Path,
) -> dict[str, object]:
    """Returns the options for a task. A schema that is not a file is written to `folder`."""
    if choices is not None and not isinstance(choices, str):
        # The program reads a line of CSV, and keeps a name in quotes as it is.
        choices = ",".join('"' + str(choice).replace('"', '""') + '"' for choice in choices)
    if isinstance(schema, Mapping):
        text = json.dumps(dict(schema), indent=2).encode()
        # Named by content, so that another schema cannot replace that of a started run.
        schema = folder / f"schema-{hashlib.sha256(text).hexdigest()[:8]}.json"
        folder.mkdir(0o700, parents=True, exist_ok=True)
        require_plain(schema)
        schema.write_bytes(text)
    return {"prompt": prompt, "choices": choices, "schema": schema}


def require_plain(path: Path) -> None:
    """Refuses links and pipes at or below a path that is written in a run's folder.

    The folder may be someone else's, and the program checks it only after these files are written.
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


def export_images(source: StrPath | Dataset | IterableDataset, folder: Path) -> ExportedDataset:
    """Exports a dataset that has at most one image per row."""
    exported = export_dataset(source, folder)
    if not any(exported.images.iterdir()):
        raise DatasetError(
            "the dataset has no images; convert a column of file paths with "
            "`cast_column(NAME, datasets.Image())`"
        )
    missing = 0
    for row, record in enumerate(json_lines(exported.records)):
        if "images" in record:
            raise DatasetError(
                f"row {row} has several images: keep one with `select_columns`, and delete {folder}"
            )
        missing += "image" not in record
    if missing:
        warnings.warn(f"{missing} rows have no image, and are skipped", stacklevel=3)
    return exported


def write_labels(exported: ExportedDataset, column: str) -> Path:
    text = "".join(
        json.dumps({"image": record["image"], "label": record[column]}) + "\n"
        for record in json_lines(exported.records)
        if "image" in record and column in record
    )
    if not text:
        raise DatasetError(f"no row has a value in the column {column!r}")
    path = exported.records.with_name("labels.jsonl")
    path.write_text(text)
    return path


def json_lines(path: Path) -> Iterator[dict[str, Any]]:
    with path.open("rb") as file:
        yield from (json.loads(line) for line in file if line.strip())
