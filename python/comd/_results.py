"""Typed views of the program's JSON output."""

import dataclasses
from pathlib import Path
from typing import Any, Literal


@dataclasses.dataclass(frozen=True)
class Prediction:
    """The answer about one image. `pandas.DataFrame` takes a list of these.

    Attributes:
        image: the path below the folder of images; from a `Student`, the path or the position.
        answer: text, a choice, or the parsed document of a schema.
        source: `student` for a student that answers its own task; otherwise `teacher`.
        confidence: from 0 to 1. For a student, the probability that the teacher would agree.
        probabilities: of each choice.
        fallback: why the teacher did not answer, although the student was unsure.
        truncated: whether the answer reached the token limit.
        row: the index of the image's row, if the input was a dataset.
    """

    image: str
    answer: Any
    source: Literal["student", "teacher"]
    confidence: float | None = None
    probabilities: dict[str, float] | None = None
    fallback: Literal["unavailable", "failed", "over-budget"] | None = None
    truncated: bool = False
    row: int | None = None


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
                verdict: `classes`, `fields`, `tags` or `disagreements`.

        Raises:
            LookupError: the report has no such table.
        """
        tables = {
            name: rows
            for name, rows in (self.data.get("verdict", {}) | self.data).items()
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
