"""`comd eval` as a function, and typed views of its output."""

from __future__ import annotations

import dataclasses
import json
import os
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from comd._images import StrPath
from comd._options import EvaluateOptions, flags, require_known
from comd._process import call

if TYPE_CHECKING:
    from typing_extensions import Unpack


@dataclasses.dataclass(frozen=True)
class Similarity:
    """How many words the replies share with the references. It does not say if they are correct.

    Attributes:
        cider: CIDEr-D, from 0 to 10. It is comparable only within one set of questions.
        cider_interval: the ends of its 95 % interval; empty if all questions are about one image.
        rouge_l: ROUGE-L, from 0 to 1.
        rouge_l_interval: the ends of its 95 % interval.
        rouge_l_by_category: the ROUGE-L of each category.
    """

    cider: float
    cider_interval: list[float]
    rouge_l: float
    rouge_l_interval: list[float]
    rouge_l_by_category: dict[str, float] = dataclasses.field(repr=False)


@dataclasses.dataclass(frozen=True)
class JudgeScores:
    """A judge's scores of the replies and of their references, in both orders.

    Attributes:
        model: the judge's name.
        relative_score: `score` divided by `reference_score`; None if there is a `problem`.
        interval: the ends of its 95 % interval.
        score: the replies' mean score, from 1 to 10.
        reference_score: the references' mean score.
        by_category: the relative score of each category.
        judged: the number of replies with scores in both orders.
        unjudged: the number of the other questions, which count in no score.
        consistency: the fraction of the comparisons with the same outcome in both orders.
        positional: the fraction of the comparisons that the same position wins in both orders.
        problem: why the judge's scores are no measurement.
    """

    model: str
    relative_score: float | None
    interval: list[float]
    score: float | None
    reference_score: float | None
    by_category: dict[str, float] = dataclasses.field(repr=False)
    judged: int
    unjudged: int
    consistency: float | None
    positional: float | None
    problem: str | None


@dataclasses.dataclass(frozen=True)
class Scores:
    """The result of `evaluate` for one model. Fractions are from 0 to 1.

    Attributes:
        model: the model's name.
        scored_by: `reply`, or `likelihood` for the most likely letter of a choice.
        items: the number of questions.
        accuracy: that of the measured replies; None if they are fewer than half, as for captions.
        interval: the ends of its 95 % interval.
        undecided: the number of unmeasured replies, which only a reader could grade.
        accuracy_bounds: the accuracy if all of those are incorrect, and if all are correct.
        similarity: None unless there are references in free text.
        judge: None without a judge.
        notes: what qualifies these scores.
        data: the whole line of `comd eval --json`.
    """

    model: str
    scored_by: str
    items: int
    accuracy: float | None
    interval: list[float]
    undecided: int
    accuracy_bounds: list[float]
    similarity: Similarity | None
    judge: JudgeScores | None
    notes: list[str]
    data: dict[str, Any] = dataclasses.field(repr=False)

    @classmethod
    def from_json(cls, line: dict[str, Any]) -> Scores:
        """Reads a line of the program's output."""
        parts = {
            "similarity": view(Similarity, line["similarity"]) if "similarity" in line else None,
            "judge": view(JudgeScores, line["judge"]) if "judge" in line else None,
            "data": line,
        }
        return view(cls, line | parts)


View = TypeVar("View", Similarity, JudgeScores, Scores)


def view(kind: type[View], members: Mapping[str, Any]) -> View:
    values: dict[str, Any] = {
        field.name: members.get(field.name) for field in dataclasses.fields(kind)
    }
    return kind(**values)


def evaluate(
    questions: StrPath | Iterable[Mapping[str, Any]],
    *,
    model: StrPath | Iterable[StrPath] | None = None,
    predictions: StrPath | Mapping[Any, str | None] | Iterable[str | None] | None = None,
    format: str | None = None,
    **options: Unpack[EvaluateOptions],
) -> list[Scores]:
    """Scores models, or existing answers, on questions with reference answers.

    Replies and judgments are saved in the folder `answers`, so the same call resumes, and pays for
    none of them twice.

    Args:
        questions: a file or folder that `comd eval` reads, or records such as
            `{"image": "1.jpg", "question": "What is it?", "answer": ["A dog.", "A puppy."]}`. The
            paths in records are relative to `images`, or else to the current folder.
        model: a model, or several.
        predictions: instead of `model`, a file of answers, or answers by the id or the image of
            their question. For records, it may also be a list in their order.
        format: that of the file, such as `captions`, if it cannot be inferred.
        **options: see `EvaluateOptions`, for example `judge` or `limit`.

    Returns:
        The scores of each model, in their order. A model has two if the questions have choices.

    Raises:
        ComdError: the options or the files are invalid, or the judge's budget is spent.
        ValueError: a list of predictions does not have one for each record.
    """
    require_known(options, EvaluateOptions)
    given: dict[str, Any] = dict(options)
    models = [model] if isinstance(model, str | os.PathLike) else list(model or [])
    with tempfile.TemporaryDirectory() as scratch:
        ids = None
        if not isinstance(questions, str | os.PathLike):
            records = [dict(record) for record in questions]
            for number, record in enumerate(records, 1):
                record["id"] = str(number if record.get("id") is None else record["id"])
            ids = [record["id"] for record in records]
            questions = written(records, Path(scratch, "questions.jsonl"))
            given["images"] = given.get("images") or "."
        if predictions is not None and not isinstance(predictions, str | os.PathLike):
            predictions = written(answer_records(predictions, ids), Path(scratch, "answers.jsonl"))
        given |= {"predictions": predictions, "data": questions if format else None}
        arguments = [flag for name in models for flag in flags({"model": name})]
        output = call(
            "eval", "--json", *arguments, *flags(given), "--", format or os.fspath(questions)
        )
    return [Scores.from_json(json.loads(line)) for line in output.splitlines()]


def answer_records(
    predictions: Mapping[Any, str | None] | Iterable[str | None], ids: list[str] | None
) -> list[dict[str, Any]]:
    if isinstance(predictions, Mapping):
        return [{"id": str(name), "answer": answer} for name, answer in predictions.items()]
    answers = list(predictions)
    if ids is None:
        raise ValueError("for a file of questions, pass the predictions as {id or image: answer}")
    if len(answers) != len(ids):
        raise ValueError(f"there are {len(ids)} questions, but {len(answers)} predictions")
    return [{"id": name, "answer": answer} for name, answer in zip(ids, answers, strict=True)]


def written(records: list[dict[str, Any]], file: Path) -> Path:
    def plain(value: Any) -> Any:
        """Converts a path, or a NumPy array or number from a data frame."""
        return value.tolist() if hasattr(value, "tolist") else os.fspath(value)

    file.write_text("".join(json.dumps(record, default=plain) + "\n" for record in records))
    return file
