"""Converts the labels of a list, a NumPy array or a pandas column to plain values."""

import math
import re
from collections.abc import Collection, Iterable, Mapping, Set
from typing import Any


def plain_labels(labels: Iterable[Any]) -> list[Any]:
    """Returns values that JSON can store, with None for each image that has no label.

    Raises:
        TypeError: the labels are not one for each image, in order.
    """
    is_table = hasattr(labels, "columns")  # a DataFrame yields the names of its columns
    if is_table or isinstance(labels, str | bytes | Mapping | Set):
        raise TypeError(
            f"expected a list with one label for each image, got a {type(labels).__name__}"
        )
    return [plain_label(label) for label in labels]


def plain_label(label: Any) -> Any:
    if hasattr(label, "tolist"):  # a scalar or an array of NumPy
        label = label.tolist()
    if isinstance(label, Mapping):
        return {name: plain_label(value) for name, value in label.items()}
    if isinstance(label, list | tuple):
        return [plain_label(value) for value in label]
    # pandas marks a missing value with NA or NaN. The latter turns a column's integers into floats.
    if type(label).__name__ == "NAType":
        return None
    if isinstance(label, float) and math.isnan(label):
        return None
    if isinstance(label, float) and label.is_integer():
        return int(label)
    return label


def are_integers(choices: Iterable[str]) -> bool:
    """Whether every choice is an integer as Python writes it, so that no two are the same one."""
    return all(re.fullmatch(r"0|-?[1-9][0-9]{0,17}", choice) for choice in choices)


def in_class_order(choices: Collection[str]) -> list[str]:
    """Sorts classes as scikit-learn sorts labels: integers by value, and others as text."""
    return sorted(choices, key=int) if are_integers(choices) else sorted(choices)


def require_one_label_each(image_count: int, label_count: int) -> None:
    if image_count != label_count:
        raise ValueError(f"there are {image_count} images, but {label_count} labels")
