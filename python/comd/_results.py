"""Typed views of the program's JSON output."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal


@dataclasses.dataclass(frozen=True)
class Prediction:
    """The answer about one image. `pandas.DataFrame` takes a list of these.

    Attributes:
        image: the path below the folder of images. For an image of a list, its path or position.
        answer: text, a choice, or the parsed document of a schema; None if there is no answer.
        source: `student` for a student that answers its own task, `teacher` for any other model,
            and `human` for a label that `label` was given; None for a failed image.
        confidence: from 0 to 1. For a student, the probability that the teacher would agree.
        probabilities: of each choice.
        fallback: why the teacher did not answer, although the student was unsure.
        truncated: whether the answer reached the token limit.
        row: the image's position, if `predict` or `label` was given a dataset or a list.
        unanswered: whether `label` kept the student's answer because the teacher gave none.
        rejected: whether a reviewer found this answer of `label` wrong, and did not correct it.
        error: why the image has failed, for example because it cannot be decoded.
        corrected: whether calibration has put this choice in the place of the teacher's own.
    """

    image: str
    answer: Any = None
    source: Literal["student", "teacher", "human"] | None = None
    confidence: float | None = None
    probabilities: dict[str, float] | None = None
    fallback: Literal["unavailable", "failed", "over-budget"] | None = None
    truncated: bool = False
    row: int | None = None
    unanswered: bool = False
    rejected: bool = False
    error: str | None = None
    corrected: bool = False

    @classmethod
    def from_json(cls, line: Mapping[str, Any]) -> Prediction:
        """Reads a line of the program's output, to which users may have added other members."""
        names = [field.name for field in dataclasses.fields(cls)]
        return cls(**{name: line[name] for name in names if name in line})


@dataclasses.dataclass(frozen=True, repr=False)
class Labeling:
    """The result of `label`.

    Attributes:
        predictions: the answers, in the order in which `predict` would return them.
        summary: all of `label/summary.json` in the run, with the certificates and the cost.
    """

    predictions: list[Prediction]
    summary: dict[str, Any]

    @property
    def agreement(self) -> float:
        """At 90 % confidence, the teacher agrees on at least this fraction of the images.

        Images that were added later have their own certificates, and this is the lowest of all.
        If some answers are `corrected`, the agreement is with the teacher after calibration.
        """
        certificates = self.summary["certificates"]
        return float(min((certificate["agreement"] for certificate in certificates), default=1))

    @property
    def corrected(self) -> int:
        """The number of the teacher's answers that calibration has replaced with another choice."""
        return int(self.summary.get("marks", {}).get("corrected", 0))

    @property
    def is_met(self) -> bool:
        """Whether the targets for agreement and recall are certified. A limit can prevent that."""
        return all(certificate["is_met"] for certificate in self.summary["certificates"])

    @property
    def student(self) -> Path:
        """The folder of the student, which `load` takes."""
        return Path(self.summary["student"])

    def __repr__(self) -> str:
        images = len(self.predictions)
        result = f"images={images}, agreement={self.agreement}, is_met={self.is_met}"
        if self.corrected:
            result += f", corrected={self.corrected}"
        return f"Labeling({result})"


@dataclasses.dataclass(frozen=True, repr=False)
class Report:
    """The results of a run.

    Attributes:
        data: all of `report.json`. Fractions are from 0 to 1.
    """

    data: dict[str, Any]

    @property
    def student(self) -> Path:
        """The student's folder; raises `LookupError` until the run has finished."""
        if not self.data.get("finished"):
            raise LookupError("the run has not finished: call `comd.run` again to resume it")
        return Path(self.data["student"]["path"])

    @property
    def outcome(self) -> str | None:
        """A task's verdict: `good-enough`, `needs-fallback`, `not-good-enough` or `unknown`."""
        verdict = self.data.get("verdict")
        return verdict["outcome"] if verdict else None

    def records(self, table: str = "iterations") -> list[dict[str, Any]]:
        """Returns a table as records, with dotted names such as `evaluation.accuracy`.

        Args:
            table: a list of the report, such as `iterations`, `workers` or `tokens`, or of its
                verdict: `classes`, `fields`, `tags` or `disagreements` for a task, and otherwise
                `skills` or `curve`.

        Raises:
            LookupError: the report has no such table.
        """
        verdict = self.data.get("verdict") or self.data.get("instruction_verdict", {})
        tables = {
            name: rows
            for name, rows in (verdict | self.data).items()
            if isinstance(rows, list) and all(isinstance(row, dict) for row in rows)
        }
        if table not in tables:
            raise LookupError(f"no table {table!r}; this report has {', '.join(sorted(tables))}")
        return [flattened(row) for row in tables[table]]

    def __repr__(self) -> str:
        return f"Report(run={self.data.get('run')!r}, outcome={self.outcome!r})"


def flattened(members: dict[str, Any], prefix: str = "") -> dict[str, Any]:
    flat: dict[str, Any] = {}
    for name, value in members.items():
        if isinstance(value, dict):
            flat |= flattened(value, f"{prefix}{name}.")
        else:
            flat[prefix + name] = value
    return flat
