"""Packs sequences into rows, and rows into micro-batches. It does not use the device.

The sequences of a row have one opening, and form a tree: each common prefix stands once. Their
tokens are in depth-first order, so a token's descendants follow it without a gap.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from comd._engine.openings import Encoded, common_length

# Attention is computed for all pairs of a row's tokens, also across branches. So the further
# branches may add this many tokens to the first sequence, or as many as that has.
BRANCH_TOKENS_MAX = 1024


class Shape(NamedTuple):
    """The size of a micro-batch. `outputs` is the number of its positions that need logits."""

    rows: int
    width: int
    outputs: int

    @property
    def tokens(self) -> int:
        return self.rows * self.width


class Row:
    """One row of a micro-batch.

    Attributes:
        per_token: as in `Encoded`.
        depths: each token's index in its own sequences.
        ends: for each token, the index after its last descendant.
        outputs: for the number of each sequence, the indices of its tokens that need logits.
    """

    def __init__(self, first: Encoded) -> None:
        self.opening = first.opening
        self.sequences: list[Encoded] = []
        self.per_token: dict[str, list[int]] = {name: [] for name in first.per_token}
        self.depths: list[int] = []
        self.ends: list[int] = []
        self.outputs: dict[int, list[int]] = {}
        self.output_indices: set[int] = set()
        # The indices of the last sequence's tokens.
        self.path: list[int] = []
        self.add(first)

    def __len__(self) -> int:
        return len(self.depths)

    @property
    def has_branches(self) -> bool:
        return self.depths[-1] + 1 < len(self)

    def shared_length(self, sequence: Encoded) -> int:
        return common_length(self.sequences[-1].tokens, sequence.tokens) if self.sequences else 0

    def add(self, sequence: Encoded) -> None:
        """Sequences that are added in sorted order share the most tokens."""
        shared = self.shared_length(sequence)
        added = len(sequence.tokens) - shared
        self.path = [*self.path[:shared], *range(len(self), len(self) + added)]
        for name, values in self.per_token.items():
            values += sequence.per_token[name][shared:]
        self.depths += range(shared, shared + added)
        self.ends += [0] * added
        width = len(self)
        for index in self.path:
            self.ends[index] = width
        self.sequences.append(sequence)
        self.outputs[sequence.number] = self.path[-sequence.outputs :]
        self.output_indices.update(self.outputs[sequence.number])

    def can_take(self, sequence: Encoded, fits: Callable[[Shape], bool]) -> bool:
        if sequence.opening.key != self.opening.key:
            return False
        width = len(self) + len(sequence.tokens) - self.shared_length(sequence)
        first = len(self.sequences[0].tokens)
        shape = Shape(1, width, len(self.output_indices) + sequence.outputs)
        return width <= first + max(first, BRANCH_TOKENS_MAX) and fits(shape)


def shape_of(rows: list[Row]) -> Shape:
    return Shape(len(rows), max(map(len, rows)), sum(len(row.output_indices) for row in rows))


def shared_rows(sequences: Iterable[Encoded], fits: Callable[[Shape], bool]) -> list[Row]:
    rows: list[Row] = []
    for sequence in sorted(sequences, key=lambda each: (each.opening.key, each.tokens)):
        if rows and rows[-1].can_take(sequence, fits):
            rows[-1].add(sequence)
        else:
            rows.append(Row(sequence))
    return rows


def micro_batches(
    rows: list[Row], fits: Callable[[Shape], bool], padding_max: float
) -> list[list[Row]]:
    """Groups rows of similar widths, the widest first. A row that does not fit comes alone.

    Args:
        padding_max: the largest share of a micro-batch's tokens that may be padding.
    """
    batches: list[list[Row]] = []
    for row in sorted(rows, key=len, reverse=True):
        joined = [*batches[-1], row] if batches else [row]
        shape = shape_of(joined)
        is_dense = sum(map(len, joined)) >= (1 - padding_max) * shape.tokens
        if batches and is_dense and fits(shape):
            batches[-1] = joined
        else:
            batches.append([row])
    return batches
