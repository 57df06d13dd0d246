"""The commands as functions. Defaults and validation are the program's."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from comd._datasets import saved_images
from comd._errors import ComdError, DatasetError, warn
from comd._images import StrPath
from comd._inputs import (
    Images,
    ImagesKind,
    Inputs,
    Labels,
    Schema,
    kind_of,
    prepare_inputs,
    schema_file,
)
from comd._options import LabelOptions, PredictOptions, RunOptions, flags, require_known
from comd._process import call
from comd._results import Labeling, Prediction, Report

if TYPE_CHECKING:
    from typing_extensions import Unpack


def run(
    *,
    teacher: StrPath | None = None,
    images: Images | None = None,
    prompt: str | None = None,
    choices: Iterable[str] | None = None,
    schema: Schema | None = None,
    labels: Labels | None = None,
    label_column: str | None = None,
    dir: StrPath = "runs/first",
    **options: Unpack[RunOptions],
) -> Report:
    """Trains a student. After an interruption, the same call resumes the run.

    Args:
        teacher: a model folder, GGUF file, Hub ID or OpenAI-compatible URL.
        images: a folder of images; many images, as `Student` takes them; or a dataset, Parquet file
            or folder of Parquet files with one image per row. All but a folder of images are copied
            to `dir/dataset`.
        prompt: what is asked about every image. Without it, the run is open-ended.
        choices: the allowed answers.
        schema: a JSON Schema for the answers, or its file.
        labels: human labels. For a list of images, this has a label or None for each of them. For
            a folder or a dataset, it is a file or folder of labels, or a list of those.
        label_column: the dataset's column of human labels. Rows may have none.
        dir: the run's folder.
        **options: see `RunOptions`, for example `student`, `max_teacher_requests` or `config`.

    Raises:
        ComdError: the options are invalid, or the run failed.
        DatasetError: the images are not those that the run has started with; or a dataset does not
            have one image per row, or lacks `label_column`.
    """
    require_known(options, RunOptions)
    folder = Path(dir).expanduser()
    task = task_flags(prompt, choices, schema, folder)
    with training_inputs(images, labels, label_column, folder, options) as inputs:
        return Report(train("run", teacher, inputs, task, folder, options))


def preview(
    *,
    teacher: StrPath | None = None,
    images: Images | None = None,
    prompt: str | None = None,
    choices: Iterable[str] | None = None,
    schema: Schema | None = None,
    labels: Labels | None = None,
    label_column: str | None = None,
    dir: StrPath = "runs/first",
    **options: Unpack[RunOptions],
) -> dict[str, Any]:
    """Checks the inputs, and returns a few answers and a forecast. Takes the arguments of `run`."""
    require_known(options, RunOptions)
    folder = Path(dir).expanduser()
    task = task_flags(prompt, choices, schema, folder)
    with training_inputs(images, labels, label_column, folder, options) as inputs:
        return train("run", teacher, inputs, task, folder, {**options, "preview": True})


def label(
    *,
    teacher: StrPath,
    images: Images,
    prompt: str,
    out: StrPath,
    choices: Iterable[str] | None = None,
    schema: Schema | None = None,
    agreement: float | None = None,
    recall: Mapping[str, float] | None = None,
    labels: Labels | None = None,
    label_column: str | None = None,
    dir: StrPath | None = None,
    **options: Unpack[LabelOptions],
) -> Labeling:
    """Labels every image, at a certified agreement with the teacher and with few requests to it.

    The same call resumes after an interruption, with a higher limit, or with further images at the
    end of a list. The arguments that are not described here are those of `run`.

    Args:
        out: the JSON Lines file to write.
        agreement: the fraction of the images on which the teacher has to agree; 0.95 by default.
        recall: for rare classes, the fraction that has to be found, such as `{"glass": 0.9}`.
        dir: the run's folder. By default, it is beside `out`, and ends in `.run`.
        **options: see `LabelOptions`, for example `teacher_price` and `budget`.

    Returns:
        An answer for every image, even if a limit has ended the requests: check `is_met`.

    Raises:
        ComdError: the options are invalid, or the run failed.
        DatasetError: as for `run`.
    """
    require_known(options, LabelOptions)
    file = Path(out).expanduser()
    require_json_lines(file)
    folder = labeling_folder(file, images) if dir is None else Path(dir).expanduser()
    task = task_flags(prompt, choices, schema, folder)
    with training_inputs(images, labels, label_column, folder, options) as inputs:
        all_options = {**options, "out": file, "agreement": agreement, "recall": recall}
        summary = train("label", teacher, inputs, task, folder, all_options)
    return Labeling(inputs.predictions(file), summary)


def predict(
    model: StrPath,
    images: Images,
    *,
    out: StrPath | None = None,
    prompt: str | None = None,
    choices: Iterable[str] | None = None,
    schema: Schema | None = None,
    **options: Unpack[PredictOptions],
) -> list[Prediction]:
    """Answers one prompt for every image.

    Args:
        model: a student, which knows its task, or any model or URL together with `prompt`.
        images: as for `run`. A list or a dataset is copied to the folder `OUT.dataset`.
        out: a JSON Lines file that keeps the answers, so that the same call answers only the images
            that are missing. Without it, a call that succeeds leaves no file behind.
        prompt: as for `run`, like `choices` and `schema`.
        **options: see `PredictOptions`, for example `fallback`, `agreement` or `cluster`.

    Returns:
        For a list or a dataset, one prediction for each image, in their order; that of a failed
        image has an `error`. For a folder, all answers in `out`, sorted by image; damaged files are
        logged, and have no prediction.

    Raises:
        ComdError: the options are invalid, or no image got an answer.
        DatasetError: the images are not those of `out`, or a dataset does not have one per row.
    """
    require_known(options, PredictOptions)
    require_json_lines(out)
    with answers_file(out) as file, tempfile.TemporaryDirectory() as scratch:
        copy = Path(f"{file}.dataset")
        kind = kind_of(images)
        if kind is not ImagesKind.FOLDER and is_nonempty(file) and not copy.exists():
            raise DatasetError(
                f"without {copy}, the answers in {file} cannot be matched to rows: "
                "use another `out`"
            )
        inputs = prepare_inputs(images, kind, copy)
        assert inputs.images is not None, "predict needs images"
        task = task_flags(prompt, choices, schema, Path(scratch))
        paths = [os.fspath(model), os.fspath(inputs.images)]
        call("predict", *task, *flags({**options, "out": file}), "--", *paths)
        return inputs.predictions(file)


def report(dir: StrPath = "runs/first") -> Report:
    """Returns the results of a run, which need not have finished.

    Raises:
        ComdError: the folder has no run.
    """
    return Report(json.loads(call("report", "--json", *flags({"dir": dir}))))


def require_json_lines(out: StrPath | None) -> None:
    if out is not None and Path(out).suffix.lower() == ".csv":
        raise ValueError(
            "`out` is written as JSON Lines: use a name such as answers.jsonl, and get a table "
            "from `pandas.DataFrame(predictions)`"
        )


@contextlib.contextmanager
def training_inputs(
    images: Images | None,
    labels: Labels | None,
    label_column: str | None,
    folder: Path,
    options: Mapping[str, object],
) -> Iterator[Inputs]:
    """Yields the images and labels as files.

    A started run may refuse a longer list, whose further images would then keep the original call
    from resuming. So a failure removes them. If it had another cause, a rerun copies them again.
    """
    kind = kind_of(images)
    if options.get("group_by") == "folder" and kind is not ImagesKind.FOLDER:
        raise DatasetError(
            'the copy of a list or a dataset does not keep its folders: for group_by="folder", '
            "pass a folder of images"
        )
    copy = folder / "dataset"
    earlier_images = set(saved_images(copy / "images"))
    inputs = prepare_inputs(images, kind, copy, labels, label_column)
    try:
        yield inputs
    except ComdError:
        if earlier_images and kind is not ImagesKind.FOLDER:
            for image in set(saved_images(copy / "images")) - earlier_images:
                image.unlink()
        raise


def task_flags(
    prompt: str | None, choices: Iterable[str] | None, schema: Schema | None, folder: Path
) -> list[str]:
    task = {"prompt": prompt, "choices": choices, "schema": schema_file(schema, folder)}
    return list(flags(task))


def train(
    command: str,
    teacher: StrPath | None,
    inputs: Inputs,
    task: list[str],
    folder: Path,
    options: Mapping[str, object],
) -> dict[str, Any]:
    """Runs `comd run` or `comd label`, and returns its JSON output."""
    paths = {"teacher": teacher, "images": inputs.images, "labels": inputs.labels, "dir": folder}
    output = call(command, "--json", *task, *flags(paths), *flags(options))
    return cast(dict[str, Any], json.loads(output))


def labeling_folder(out: Path, images: Images) -> Path:
    """Returns the folder that `comd label` would choose, so that either resumes the other's run."""
    folder = out.with_suffix(".run")
    if not isinstance(images, str | os.PathLike):
        return folder
    root = Path(images).expanduser().resolve()
    parent = folder.parent.resolve()
    if not parent.is_relative_to(root):
        return folder
    # A run has images of its own, which a listing of `images` skips only in a hidden folder.
    is_hidden = any(part.startswith(".") for part in (*parent.relative_to(root).parts, folder.name))
    return folder if is_hidden else folder.with_name("." + folder.name)


@contextlib.contextmanager
def answers_file(out: StrPath | None) -> Iterator[Path]:
    """Yields `out`, or a temporary file. Answers may be paid for, so a failure keeps those."""
    if out is not None:
        yield Path(out).expanduser()
        return
    folder = Path(tempfile.mkdtemp(prefix="comd-"))
    file = folder / "answers.jsonl"
    try:
        yield file
    except BaseException:
        if is_nonempty(file) or any(folder.glob("*.ledger")):
            warn(f"any answers so far are kept; to resume, repeat the call with out={str(file)!r}")
        else:
            shutil.rmtree(folder)
        raise
    shutil.rmtree(folder)


def is_nonempty(file: Path) -> bool:
    return file.exists() and file.stat().st_size > 0
