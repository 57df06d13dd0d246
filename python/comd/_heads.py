"""Turns the probabilities of a classifier's heads into an answer and its confidence.

These are the rules of `ClassHeads` and `PlattScaling` in the program.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

# A confidence is kept this far from 0 and 1, where its logit would be infinite.
CONFIDENCE_MARGIN = 1e-6
# No schema nests its objects this deeply, and Python's stack has room for it.
DEPTH_MAX = 100


def head_sizes(part: Mapping[str, Any], depth: int = 0) -> list[int]:
    """Returns the number of classes of each head that `most_probable` consumes for a part.

    Raises:
        ValueError, KeyError, TypeError, AttributeError: the part is invalid.
    """
    if depth > DEPTH_MAX:
        raise ValueError("the answer is nested too deeply")
    if "one_of" in part:
        if not isinstance(part["one_of"], list) or not part["one_of"]:
            raise ValueError("a head has no list of classes")
        return [len(part["one_of"])]
    if "subset" in part:
        has_bounds = isinstance(part["min"], int) and isinstance(part["max"], int)
        if not isinstance(part["subset"], list) or not has_bounds:
            raise ValueError("a set has no list of values, or no bounds")
        return [2] * len(part["subset"])
    return [size for field in part["fields"].values() for size in head_sizes(field, depth + 1)]


def most_probable(part: Mapping[str, Any], heads: Iterator[Sequence[float]]) -> tuple[Any, float]:
    """Returns the most probable value of a part of the answer, and its probability.

    Args:
        part: as in the metadata `answer` of an exported classifier; see docs/predict.md.
        heads: the probabilities of each head. The part consumes those that belong to it.
    """
    if "one_of" in part:
        probabilities = list(next(heads))
        return part["one_of"][probabilities.index(max(probabilities))], max(probabilities)
    if "subset" in part:
        return most_probable_subset(part, [next(heads) for _ in part["subset"]])
    fields = {name: most_probable(field, heads) for name, field in part["fields"].items()}
    document = {name: value for name, (value, _) in fields.items()}
    return document, math.prod(probability for _, probability in fields.values())


def most_probable_subset(
    part: Mapping[str, Any], heads: list[Sequence[float]]
) -> tuple[list[Any], float]:
    """Each head has the probabilities that its value is absent and present."""
    likely = sum(present > absent for absent, present in heads)
    size = min(max(likely, part["min"]), part["max"])
    # Near 1, the probabilities of presence are equal in f32, but those of absence still differ.
    ranked = sorted(range(len(heads)), key=lambda index: (-heads[index][1], heads[index][0]))
    chosen = set(ranked[:size])
    probability = math.prod(head[index in chosen] for index, head in enumerate(heads))
    return [part["subset"][index] for index in sorted(chosen)], probability


def platt_scaled(probability: float, slope: float, offset: float) -> float:
    """Returns the probability that the teacher gives the same answer (Platt 1999)."""
    bounded = min(max(probability, CONFIDENCE_MARGIN), 1 - CONFIDENCE_MARGIN)
    logit = slope * math.log(bounded / (1 - bounded)) + offset
    return (1 + math.tanh(logit / 2)) / 2  # the sigmoid, in a form that cannot overflow


def four_digits(probability: float) -> float:
    """Rounds a probability as the program's output does."""
    return float(f"{probability:.4g}")
