"""Runs a model on sequences, in micro-batches that are planned to fit into the device's memory."""

import contextlib
import functools
from collections.abc import Callable, Iterator
from collections.abc import Sequence as SequenceOf
from typing import Any, TypeVar

import torch

from comd._engine import branches, devices, memory
from comd._engine.cache import Cache
from comd._engine.errors import InsufficientMemoryError, SequenceError, notices
from comd._engine.images import ImageSource
from comd._engine.models import Model
from comd._engine.openings import Encoded, Sequence, SequenceEncoder
from comd._engine.prompts import ChatFormat, Prompt
from comd._engine.rows import Row, Shape, micro_batches, shape_of, shared_rows

Result = TypeVar("Result")
# A larger forward pass is no faster.
CPU_TOKENS_MAX = 4096
GPU_TOKENS_MAX = 32768
# The largest share of padding in a micro-batch. Generation gains more from further rows.
PADDING_MAX = 0.25
# The largest relative errors of logits that rounding explains: between two rows of one shape, and
# between rows for which PyTorch may select different kernels.
SAME_SHAPE_TOLERANCES = {"f32": 1e-4, "bf16": 0.01}
OTHER_SHAPE_TOLERANCES = {"f32": 1e-3, "bf16": 0.3}
SEPARATE_ROWS_NOTICE = (
    "this model cannot keep several questions apart in one row, so each repeats its image's "
    "tokens. Training and choices take more time and memory"
)


class Batcher:
    """Runs a model on sequences.

    Attributes:
        budget: the bytes within which micro-batches are planned, including the weights.
        tokens_max: of a micro-batch's forward pass, including the padding.
        shares_rows: by whether the opening has images, once that has been tried.
    """

    def __init__(
        self,
        model: Model,
        budget: float,
        on_progress: Callable[[], None],
        cache: Cache | None = None,
    ) -> None:
        """`on_progress` is called whenever the device has done some work."""
        self.model = model
        self.chat = ChatFormat(model.processor)
        self.encoder = SequenceEncoder(model, self.chat, cache)
        self.on_progress = on_progress
        self.plan = memory.plan(model)
        self.budget = budget
        self.tokens_max = CPU_TOKENS_MAX if model.device.type == "cpu" else GPU_TOKENS_MAX
        self.shares_rows: dict[bool, bool] = {}

    def map(
        self,
        sequences: SequenceOf[Sequence],
        images: ImageSource,
        compute: Callable[[list[Row]], Result],
        new_tokens: int = 0,
        upcoming: SequenceOf[Prompt] = (),
    ) -> Iterator[tuple[list[int], Result | SequenceError]]:
        """Yields the numbers of each micro-batch's sequences, and its result or why it is invalid.

        Args:
            compute: has no effect if it fails, because it is called again with fewer sequences.
            new_tokens: the most that `compute` generates. Then each sequence has its own row.
            upcoming: the prompts of a later call, whose images are prepared meanwhile.

        Raises:
            InsufficientMemoryError: a single sequence does not fit.
        """
        pending = []
        for number, sequence in enumerate(self.encoder.encode(sequences, images, self.on_progress)):
            if isinstance(sequence, SequenceError):
                yield [number], sequence
            else:
                pending.append(sequence)
        self.encoder.expect(upcoming, images)
        batches = self.planned(pending, new_tokens)
        while batches:
            results = []
            try:
                results.append(compute(batches[0]))
            except Exception as error:
                if not devices.is_out_of_memory(error):
                    raise
            self.on_progress()
            # Only here has the exception released the tensors of its traceback.
            if results:
                yield [each.number for row in batches.pop(0) for each in row.sequences], results[0]
            else:
                self.use_less_memory(batches[0], new_tokens)
                pending = [each for rows in batches for row in rows for each in row.sequences]
                batches = self.planned(pending, new_tokens)

    def planned_bytes(self, shape: Shape, new_tokens: int) -> float:
        if new_tokens:
            return self.plan.generation(shape, new_tokens)
        if torch.is_grad_enabled():
            return self.plan.training(shape, self.model.uses_checkpointing)
        return self.plan.forward(shape)

    def planned(self, sequences: list[Encoded], new_tokens: int) -> list[list[Row]]:
        def is_short(shape: Shape) -> bool:
            return new_tokens > 0 or shape.tokens <= self.tokens_max

        def fits(shape: Shape) -> bool:
            return is_short(shape) and self.planned_bytes(shape, new_tokens) <= self.budget

        if new_tokens:
            return micro_batches(list(map(Row, sequences)), fits, padding_max=1)
        rows = self.packed(sequences, is_short)
        if any(self.planned_bytes(shape_of([row]), 0) > self.budget for row in rows):
            # A second forward pass costs less than a second row with the same image.
            if self.can_checkpoint:
                self.model.enable_checkpointing()
                notices.warning("gradient checkpointing is on, because a sample needs it to fit")
            rows = self.packed(sequences, fits)
        return micro_batches(rows, fits, PADDING_MAX)

    def packed(self, sequences: list[Encoded], fits: Callable[[Shape], bool]) -> list[Row]:
        rows: list[Row] = []
        for row in shared_rows(sequences, fits):
            is_kept = not row.has_branches or self.can_share(row)
            rows += [row] if is_kept else map(Row, row.sequences)
        return rows

    @property
    def can_checkpoint(self) -> bool:
        return torch.is_grad_enabled() and not self.model.uses_checkpointing

    def use_less_memory(self, failed: list[Row], new_tokens: int) -> None:
        """The plan was wrong, or another program has taken some of the memory."""
        devices.release_memory(self.model.device)
        shape = shape_of(failed)
        if sum(len(row.sequences) for row in failed) > 1:
            fixed = self.planned_bytes(Shape(0, 0, 0), new_tokens)
            self.budget = (fixed + self.planned_bytes(shape, new_tokens)) / 2
            notices.warning(f"out of memory with {shape.tokens} tokens: micro-batches are halved")
        elif self.can_checkpoint:
            self.model.enable_checkpointing()
            notices.warning("out of memory: gradient checkpointing is now on")
        else:
            raise InsufficientMemoryError(
                "a single sequence does not fit on the device. Use a device with more memory, a "
                "lower --resolution or a smaller model"
            )

    def can_share(self, row: Row) -> bool:
        has_images = row.opening.images is not None
        if has_images not in self.shares_rows:
            with torch.no_grad():
                self.shares_rows[has_images] = self.separates_branches(row.sequences[0])
            if not self.shares_rows[has_images]:
                notices.warning(SEPARATE_ROWS_NOTICE)
        return self.shares_rows[has_images]

    def separates_branches(self, sequence: Encoded) -> bool:
        """Whether a branch has the same logits after two other branches, and alone."""

        def continued(number: int, tokens: list[int]) -> Encoded:
            per_token = {
                name: values + (tokens if name == "input_ids" else values[-1:] * len(tokens))
                for name, values in sequence.per_token.items()
            }
            return Encoded(number, sequence.opening, per_token, len(tokens))

        def logits_after(other: list[int]) -> Any:
            row = Row(continued(0, other))
            row.add(branch)
            logits = self.logits([row], row.outputs[branch.number])
            return logits - logits.mean(-1, keepdim=True)

        def error(found: Any) -> float:
            return float(((found - expected).norm() / expected.norm()).item())

        tokens = functools.partial(self.chat.tokenizer.encode, add_special_tokens=False)
        branch = continued(1, tokens("a red circle"))
        first, *others = tokens("is it blue or is it green or is it a small yellow square")
        expected = logits_after([first, *others])
        precision = self.model.precision
        return (
            error(logits_after([first, *reversed(others)])) <= SAME_SHAPE_TOLERANCES[precision]
            and error(logits_after([])) <= OTHER_SHAPE_TOLERANCES[precision]
        )

    def logprobs(self, rows: list[Row], wanted: SequenceOf[tuple[int, int, int]]) -> Any:
        """Runs the forward pass, and returns (wanted) logprobs on the device.

        Args:
            wanted: a sequence's number, how many tokens of its continuation precede a token, and
                that token.
        """
        width = shape_of(rows).width
        outputs = {
            number: [row_index * width + index for index in indices]
            for row_index, row in enumerate(rows)
            for number, indices in row.outputs.items()
        }
        # The end of a common prefix predicts the first token of every branch.
        positions: dict[int, int] = {}
        places = [
            (positions.setdefault(outputs[number][depth], len(positions)), token)
            for number, depth, token in wanted
        ]
        logprobs = self.logits(rows, list(positions)).log_softmax(-1)
        indices, tokens = torch.tensor(places).to(self.model.device).T
        return logprobs[indices, tokens]

    def logits(self, rows: list[Row], positions: list[int]) -> Any:
        """(positions, vocabulary) in f32. The positions count through all padded rows."""
        network = self.model.network
        inputs = self.inputs(rows, pads_left=False)
        wanted = torch.tensor(positions).to(self.model.device)

        # The logits of all positions would take more memory than the rest of the forward pass.
        def keep_wanted(_: Any, arguments: tuple[Any, ...]) -> Any:
            return arguments[0].flatten(0, 1).index_select(0, wanted)[None]

        with contextlib.ExitStack() as stack:
            stack.enter_context(self.model.autocast())
            stack.enter_context(
                network.get_output_embeddings().register_forward_pre_hook(keep_wanted)
            )
            if any(row.has_branches for row in rows):
                width = shape_of(rows).width
                # A token of padding attends only to itself.
                depths = [row.depths + [0] * (width - len(row)) for row in rows]
                ends = [[*row.ends, *range(len(row) + 1, width + 1)] for row in rows]
                tree = torch.tensor([depths, ends]).to(self.model.device)
                stack.enter_context(branches.separated(network.get_decoder(), *tree))
            return network(**inputs, use_cache=False).logits[0].float()

    def inputs(self, rows: list[Row], pads_left: bool) -> dict[str, Any]:
        """The keyword arguments of the model, on its device."""
        width = shape_of(rows).width
        inputs = {}
        for name in sorted({name for row in rows for name in row.per_token}):
            filler = self.model.tokenizer.pad_token_id if name == "input_ids" else 0
            padded = []
            for row in rows:
                values = row.per_token.get(name, [0] * len(row))
                padding = [filler] * (width - len(row))
                padded.append(padding + values if pads_left else values + padding)
            inputs[name] = torch.tensor(padded).to(self.model.device)
        images = {row.opening.key: row.opening.images for row in rows if row.opening.images}
        if openings := [row.opening for row in rows if row.opening.key in images]:
            for name in openings[0].per_image:
                parts = [opening.per_image[name] for opening in openings]
                inputs[name] = torch.cat(parts).to(self.model.device)
            vision = self.encoder.vision
            features = {key: vision.features(frozen) for key, frozen in images.items()}
            levels = zip(*(features[opening.key] for opening in openings), strict=True)
            inputs["mm_encoder_outputs"] = {
                "image": vision.model_input(list(map(torch.cat, levels)))
            }
        return inputs
