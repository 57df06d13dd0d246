"""Fifteen families of questions that a program can write and answer from an image's boxes.

This file is frozen: all recorded results depend on it.

A question is a wording of a family whose slots are filled in. The slots are `a` and `b` for labels,
`n` for a number, `half` for a half of the image, and `direction` for a direction. A family's answer
is None where the boxes do not decide it clearly, and such a question is never written.
"""

import collections
import dataclasses
import functools
import itertools
import re
from collections.abc import Callable

FORMAT_INSTRUCTION = "Give a very brief answer."

# The axis (0 is x) and the sign of each half and direction.
HALVES = {"left": (0, -1), "right": (0, 1), "top": (1, -1), "bottom": (1, 1)}
DIRECTIONS = {"left of": (0, -1), "right of": (0, 1), "above": (1, -1), "below": (1, 1)}
NUMBERS = ("1", "2", "3", "5", "8")
# Positions that differ by less than this fraction of the image are too close to call.
POSITION_TOLERANCE = 0.03


@dataclasses.dataclass(frozen=True)
class Box:
    label: str
    center: tuple[float, float]  # as fractions of the image
    area: float  # as a fraction of the image
    aspect_ratio: float  # width over height, in pixels

    @classmethod
    def from_annotation(cls, annotation, image_size):
        x0, y0, x1, y1 = annotation["box"]
        width, height = x1 - x0, y1 - y0
        aspect_ratio = width * image_size[0] / (height * image_size[1])
        center = ((x0 + x1) / 2, (y0 + y1) / 2)
        return cls(annotation["label"], center, width * height, aspect_ratio)


def plural(label):
    if label.endswith(("ss", "ch", "x")):
        return label + "es"
    return label if label.endswith(("s", "fish")) else label + "s"


def yes_or_no(condition):
    return "yes" if condition else "no"


def labeled(boxes, label):
    return [box for box in boxes if box.label == label]


def largest(boxes):
    return max(boxes, key=lambda box: box.area, default=None)


def presence(boxes, a):
    return yes_or_no(labeled(boxes, a))


def conjunction(boxes, a, b):
    return None if a == b else yes_or_no(labeled(boxes, a) and labeled(boxes, b))


def alternative(boxes, a, b):
    present = [label for label in (a, b) if labeled(boxes, label)]
    if a == b or not present:
        return None
    return "both" if len(present) == 2 else plural(present[0])


def count(boxes, a):
    return str(len(labeled(boxes, a)))


def count_in_half(boxes, a, half):
    axis, sign = HALVES[half]
    offsets = [sign * (box.center[axis] - 0.5) for box in labeled(boxes, a)]
    return str(sum(offset > 0 for offset in offsets)) if offsets else None


def count_threshold(boxes, a, n):
    found = labeled(boxes, a)
    return yes_or_no(len(found) > int(n)) if found else None


def count_comparison(boxes, a, b):
    difference = len(labeled(boxes, a)) - len(labeled(boxes, b))
    return yes_or_no(difference > 0) if difference else None


def kinds(boxes):
    return str(len({box.label for box in boxes}))


def largest_class(boxes):
    return largest(boxes).label if boxes else None


def outermost_class(boxes, half):
    if not boxes:
        return None
    axis, sign = HALVES[half]
    outermost = max(sign * box.center[axis] for box in boxes)
    near = {box.label for box in boxes if outermost - sign * box.center[axis] < POSITION_TOLERANCE}
    return near.pop() if len(near) == 1 else None


def position(axis, names, boxes, a):
    box = largest(labeled(boxes, a))
    if box is None or abs(box.center[axis] - 0.5) < POSITION_TOLERANCE:
        return None
    return names[box.center[axis] > 0.5]


def relation(boxes, a, b, direction):
    axis, sign = DIRECTIONS[direction]
    anchor = largest(labeled(boxes, b))
    others = [box for box in labeled(boxes, a) if box is not anchor]
    if anchor is None or not others:
        return None
    farthest = max(sign * (box.center[axis] - anchor.center[axis]) for box in others)
    return None if abs(farthest) < POSITION_TOLERANCE else yes_or_no(farthest > 0)


def size(boxes, a):
    box = largest(labeled(boxes, a))
    if box is None:
        return None
    return "small" if box.area < 0.015 else "medium" if box.area < 0.06 else "large"


def shape(boxes, a):
    box = largest(labeled(boxes, a))
    if box is None or 0.95 < box.aspect_ratio < 1.05:
        return None
    return "wide" if box.aspect_ratio > 1 else "tall"


@dataclasses.dataclass(frozen=True)
class Family:
    name: str
    answer: Callable
    wordings: list[str]  # `{a}` stands for a label, and `{a_plural}` for its plural

    @property
    def slots(self):
        return sorted(re.findall(r"{([a-z]+)", self.wordings[0]))


FAMILIES = [
    Family(
        "presence",
        presence,
        [
            "Are there any {a_plural} in the image?",
            "Can you see any {a_plural}?",
            "Does the photo show any {a_plural}?",
        ],
    ),
    Family(
        "conjunction",
        conjunction,
        [
            "Are there both {a_plural} and {b_plural}?",
            "Can you see {a_plural} as well as {b_plural}?",
            "Does the photo show both {a_plural} and {b_plural}?",
        ],
    ),
    Family(
        "alternative",
        alternative,
        [
            "Which are in the image: {a_plural}, {b_plural} or both?",
            "What does the photo show: {a_plural}, {b_plural} or both?",
            "Which can you see: {a_plural}, {b_plural} or both?",
        ],
    ),
    Family(
        "count",
        count,
        [
            "How many {a_plural} are there?",
            "What is the number of {a_plural}?",
            "How many {a_plural} can you see?",
        ],
    ),
    Family(
        "count in half",
        count_in_half,
        [
            "How many {a_plural} are in the {half} half?",
            "What is the number of {a_plural} in the {half} half?",
            "How many {a_plural} does the {half} half show?",
        ],
    ),
    Family(
        "count threshold",
        count_threshold,
        [
            "Are there more than {n} {a_plural}?",
            "Is the number of {a_plural} greater than {n}?",
            "Can you see more than {n} {a_plural}?",
        ],
    ),
    Family(
        "count comparison",
        count_comparison,
        [
            "Are there more {a_plural} than {b_plural}?",
            "Are there fewer {b_plural} than {a_plural}?",
            "Does the photo show more {a_plural} than {b_plural}?",
        ],
    ),
    Family(
        "kinds",
        kinds,
        [
            "How many different kinds of objects are there?",
            "What is the number of object classes?",
            "How many types of objects can you see?",
        ],
    ),
    Family(
        "largest class",
        largest_class,
        [
            "What is the largest object?",
            "Which object is the biggest?",
            "What kind of object takes up the largest area?",
        ],
    ),
    Family(
        "outermost class",
        outermost_class,
        [
            "Which object is closest to the {half} edge?",
            "What is the {half}most object?",
            "What kind of object is nearest the {half} of the image?",
        ],
    ),
    Family(
        "horizontal position",
        functools.partial(position, 0, ("left", "right")),
        [
            "Is the largest {a} on the left or on the right?",
            "On which side is the biggest {a}, left or right?",
            "Is the largest {a} in the right or the left half?",
        ],
    ),
    Family(
        "vertical position",
        functools.partial(position, 1, ("top", "bottom")),
        [
            "Is the largest {a} at the top or at the bottom?",
            "In which half is the biggest {a}, top or bottom?",
            "Is the largest {a} in the bottom or the top half?",
        ],
    ),
    Family(
        "relation",
        relation,
        [
            "Are there any {a_plural} {direction} the largest {b}?",
            "Can you see any {a_plural} {direction} the biggest {b}?",
            "Is any {a} {direction} the largest {b}?",
        ],
    ),
    Family(
        "size",
        size,
        [
            "Is the largest {a} small, medium or large?",
            "What size is the biggest {a}: small, medium or large?",
            "Does the largest {a} look large, medium or small?",
        ],
    ),
    Family(
        "shape",
        shape,
        [
            "Is the largest {a} wide or tall?",
            "What shape is the biggest {a}, tall or wide?",
            "Does the largest {a} look tall or wide?",
        ],
    ),
]


@dataclasses.dataclass
class Scene:
    """An image's boxes, and how many images of its dataset show each label."""

    boxes: list[Box]
    label_counts: dict[str, int]

    def write(self, family, random, avoiding=()):
        """Draws a question; None if the family has none about this image.

        Every possible answer is equally likely, so that the text gives little away.

        Args:
            avoiding: the `(family, slots)` of questions that must not be written again.
        """
        by_answer = collections.defaultdict(list)
        for slots in self._fillings(family, random):
            answer = family.answer(self.boxes, **slots)
            if answer is not None and (family, slots) not in avoiding:
                by_answer[answer].append(slots)
        if not by_answer:
            return None
        slots = random.choice(by_answer[random.choice(sorted(by_answer))])
        plurals = {f"{name}_plural": plural(value) for name, value in slots.items()}
        return f"{random.choice(family.wordings).format(**slots, **plurals)} {FORMAT_INSTRUCTION}"

    def _fillings(self, family, random):
        """Uses the image's labels, and about as many absent ones, drawn by their frequency."""
        labels = sorted({box.label for box in self.boxes})
        absent = sorted(set(self.label_counts) - set(labels))
        if absent:
            weights = [self.label_counts[label] for label in absent]
            labels += sorted(set(random.choices(absent, weights, k=len(labels))))
        values = {"a": labels, "b": labels, "n": NUMBERS, "half": HALVES, "direction": DIRECTIONS}
        for filling in itertools.product(*(values[name] for name in family.slots)):
            yield dict(zip(family.slots, filling, strict=True))


class Parser:
    """Recognizes the questions about a set of labels."""

    def __init__(self, labels):
        self.singular = {plural(label): label for label in sorted(labels)}
        values = {"n": NUMBERS, "half": HALVES, "direction": DIRECTIONS}
        values |= {"a": labels, "b": labels, "a_plural": self.singular, "b_plural": self.singular}
        groups = {
            name: f"(?P<{name}>{'|'.join(map(re.escape, sorted(texts)))})"
            for name, texts in values.items()
        }
        self.patterns = [
            (family, re.compile(wording.replace("?", r"\?").format(**groups)))
            for family in FAMILIES
            for wording in family.wordings
        ]

    def parse(self, text):
        """The `(family, slots)` of a question in the text; None if it has none."""
        for family, pattern in self.patterns:
            if match := pattern.search(text):
                slots = match.groupdict()
                for name in ("a", "b"):
                    if f"{name}_plural" in slots:
                        slots[name] = self.singular[slots.pop(f"{name}_plural")]
                return family, slots
        return None
