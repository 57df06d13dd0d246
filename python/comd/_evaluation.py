"""Compares a student's predictions with labels."""

from __future__ import annotations

import collections
import dataclasses
import json
import math
import statistics
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from comd._labels import in_class_order
from comd._results import Prediction


class Comparison(NamedTuple):
    """Whether an answer agrees with its label, and in which of the label's top-level fields.

    It has None where only a reader could tell.
    """

    agrees: bool | None
    fields: dict[str, bool | None]


@dataclasses.dataclass(frozen=True)
class ClassMetrics:
    """A row of scikit-learn's `classification_report`. As there, 0 divided by 0 is 0.

    Attributes:
        name: the choice.
        precision: the fraction of the images with this answer that have this label.
        recall: the fraction of the images with this label that got this answer.
        f1: the harmonic mean of precision and recall.
        support: the number of images with this label.
    """

    name: str
    precision: float
    recall: float
    f1: float
    support: int


@dataclasses.dataclass(frozen=True)
class Evaluation:
    """The result of `Student.evaluate`. An image without an answer counts as wrong.

    Attributes:
        accuracy: the fraction of the measured answers that agree with their label. It is NaN if
            fewer than half are measured.
        macro_f1: the mean F1 score of `classes`; None for free text or JSON.
        total: the number of images.
        failed: the number of images without an answer.
        undecided: the number of unmeasured answers, which only a reader could compare.
        classes: the choices that occur as a label or as an answer, sorted.
        fields: for JSON objects, the accuracy of each top-level field that the labels have.
        predictions: one for each image, in their order.
    """

    accuracy: float
    macro_f1: float | None
    total: int
    failed: int
    undecided: int
    classes: list[ClassMetrics] = dataclasses.field(repr=False)
    fields: dict[str, float] = dataclasses.field(repr=False)
    predictions: list[Prediction] = dataclasses.field(repr=False)


def checked_labels(labels: list[Any], choices: Sequence[str] | None) -> list[Any]:
    """Returns the labels as answers; raises `ValueError` for one that no answer could equal."""
    if not labels:
        raise ValueError("there are no labels to evaluate on")
    if None in labels:
        raise ValueError(f"image {labels.index(None)} has no label: pass only labeled images")
    if choices is None:
        return labels
    names = [str(label) for label in labels]
    unknown = sorted(set(names) - set(choices))
    if unknown:
        raise ValueError(
            f"the label {unknown[0]!r} is not one of the student's choices, {list(choices)}. If "
            "the labels are the indices of classes, pass `[names[index] for index in labels]`"
        )
    return names


def evaluation(
    predictions: list[Prediction],
    labels: list[Any],
    has_classes: bool,
    compare: Callable[[Any, Any], Comparison],
) -> Evaluation:
    """Scores the predictions against the result of `checked_labels`.

    Args:
        compare: compares an answer with its label, unless they are choices.
    """
    answers = [prediction.answer for prediction in predictions]
    comparisons = [
        compared(answer, label, compare_classes if has_classes else compare)
        for answer, label in zip(answers, labels, strict=True)
    ]
    outcomes = [comparison.agrees for comparison in comparisons]
    classes = class_metrics(answers, labels) if has_classes else []
    return Evaluation(
        accuracy=measured_accuracy(outcomes),
        macro_f1=statistics.fmean(row.f1 for row in classes) if classes else None,
        total=len(labels),
        failed=sum(prediction.error is not None for prediction in predictions),
        undecided=outcomes.count(None),
        classes=classes,
        fields=field_accuracies(comparisons),
        predictions=predictions,
    )


def compared(answer: Any, label: Any, compare: Callable[[Any, Any], Comparison]) -> Comparison:
    if isinstance(answer, dict | list) and isinstance(label, str):
        raise ValueError(
            f"the student answers with JSON, but the label {label!r} is a string: "
            "parse the labels with `json.loads`"
        )
    if isinstance(answer, str) and isinstance(label, int | float):
        # pandas reads a column of transcribed digits as numbers.
        label = str(label)
    if answer is None or answer == label:
        return compare_classes(answer, label)
    return compare(answer, label)


def compare_classes(answer: Any, label: Any) -> Comparison:
    """Compares a classifier's answers, which have no free text. Tags have no order."""

    def unordered(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: unordered(member) for name, member in value.items()}
        return sorted(value, key=json.dumps) if isinstance(value, list) else value

    found = unordered(answer) if isinstance(answer, dict) else {}
    expected = unordered(label) if isinstance(label, dict) else {}
    fields: dict[str, bool | None] = {
        name: name in found and found[name] == value for name, value in expected.items()
    }
    return Comparison(unordered(answer) == unordered(label), fields)


def class_metrics(answers: list[str | None], labels: list[str]) -> list[ClassMetrics]:
    pairs = zip(answers, labels, strict=True)
    correct = collections.Counter(label for answer, label in pairs if answer == label)
    answered = collections.Counter(answer for answer in answers if answer is not None)
    labeled = collections.Counter(labels)
    return [
        ClassMetrics(
            name=name,
            precision=fraction(correct[name], answered[name]),
            recall=fraction(correct[name], labeled[name]),
            f1=fraction(2 * correct[name], answered[name] + labeled[name]),
            support=labeled[name],
        )
        for name in in_class_order(answered.keys() | labeled.keys())
    ]


def field_accuracies(comparisons: list[Comparison]) -> dict[str, float]:
    outcomes: dict[str, list[bool | None]] = collections.defaultdict(list)
    for comparison in comparisons:
        for name, agrees in comparison.fields.items():
            outcomes[name].append(agrees)
    return {name: measured_accuracy(values) for name, values in outcomes.items()}


def measured_accuracy(outcomes: list[bool | None]) -> float:
    """As in `comd eval`, a minority of measured answers says too little about the others."""
    measured = [outcome for outcome in outcomes if outcome is not None]
    return statistics.fmean(measured) if 2 * len(measured) >= len(outcomes) else math.nan


def fraction(count: int, total: int) -> float:
    return count / total if total else 0.0
