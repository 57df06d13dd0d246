"""Compares a student's predictions with labels."""

from __future__ import annotations

import collections
import dataclasses
import statistics
from collections.abc import Sequence
from typing import Any

from comd._labels import in_class_order
from comd._results import Prediction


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
        accuracy: the fraction of the images whose answer equals their label.
        macro_f1: the mean F1 score of `classes`; None for free text or JSON.
        total: the number of images.
        failed: the number of images without an answer.
        classes: the choices that occur as a label or as an answer, sorted.
        fields: for JSON objects, the accuracy of each top-level field that the labels have.
        predictions: one for each image, in their order.
    """

    accuracy: float
    macro_f1: float | None
    total: int
    failed: int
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


def evaluation(predictions: list[Prediction], labels: list[Any], has_classes: bool) -> Evaluation:
    """Scores the predictions against the result of `checked_labels`."""
    answers = [prediction.answer for prediction in predictions]
    correct = sum(map(is_correct, answers, labels))
    classes = class_metrics(answers, labels) if has_classes else []
    return Evaluation(
        accuracy=correct / len(labels),
        macro_f1=statistics.fmean(row.f1 for row in classes) if classes else None,
        total=len(labels),
        failed=sum(prediction.error is not None for prediction in predictions),
        classes=classes,
        fields=field_accuracies(answers, labels),
        predictions=predictions,
    )


def is_correct(answer: Any, label: Any) -> bool:
    if isinstance(answer, dict | list) and isinstance(label, str):
        raise ValueError(
            f"the student answers with JSON, but the label {label!r} is a string: "
            "parse the labels with `json.loads`"
        )
    if isinstance(answer, str) and isinstance(label, int | float):
        # pandas reads a column of transcribed digits as numbers.
        return answer == str(label)
    return bool(answer == label)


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


def field_accuracies(answers: list[Any], labels: list[Any]) -> dict[str, float]:
    outcomes: dict[str, list[bool]] = collections.defaultdict(list)
    for answer, label in zip(answers, labels, strict=True):
        if not isinstance(label, dict):
            continue
        for name, value in label.items():
            has_field = isinstance(answer, dict) and name in answer
            outcomes[name].append(has_field and answer[name] == value)
    return {name: statistics.fmean(values) for name, values in outcomes.items()}


def fraction(count: int, total: int) -> float:
    return count / total if total else 0.0
