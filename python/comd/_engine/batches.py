"""Collates sequences into a model's inputs. An image is preprocessed and encoded once a batch."""

from collections.abc import Callable, Iterator, Mapping
from collections.abc import Sequence as SequenceOf
from inspect import signature
from typing import Any, NamedTuple, TypeVar

import torch

from comd._engine import devices
from comd._engine.errors import (
    InsufficientMemoryError,
    SequenceError,
    TooLongError,
    UnsupportedModelError,
    first_line,
    notices,
)
from comd._engine.models import Model
from comd._engine.prompts import ChatFormat, Prompt

Item = TypeVar("Item")
Result = TypeVar("Result")
# Pillow's images, by name.
Images = Mapping[str, Any]


class Sequence(NamedTuple):
    """One row of a batch: a prompt, and the tokens that follow it."""

    prompt: Prompt
    continuation: list[int]


class Encoding(NamedTuple):
    """The processor's and the vision encoder's output for one prompt.

    Attributes:
        per_token: `input_ids` and other values for each token, such as `token_type_ids`.
        per_image: (images, ...) values that the decoder needs too, such as `image_grid_thw`.
        features: (image tokens, hidden) for the decoder's input, then for each deepstack layer.
    """

    per_token: dict[str, list[int]]
    per_image: dict[str, Any]
    features: list[Any]


class Batcher:
    """Runs a model on sequences, in micro-batches that fit into the device's memory."""

    def __init__(self, model: Model, on_progress: Callable[[], None]) -> None:
        """`on_progress` is called whenever the device has done some work."""
        self.model = model
        self.chat = ChatFormat(model.processor)
        self.on_progress = on_progress
        # A CPU gains little from larger batches, and the kernel kills rather than refuses.
        self.largest_size = 16 if model.device.type == "cpu" else 64
        self.micro_batch_size = self.largest_size
        # The containers in which the vision encoder has returned its features.
        self.output_type: Any = None
        self.has_feature_lists = False

    def map(
        self, items: SequenceOf[Item], compute: Callable[[SequenceOf[Item]], Result]
    ) -> Iterator[tuple[SequenceOf[Item], Result | SequenceError]]:
        """Yields micro-batches in order, with their results. An invalid item comes alone.

        Args:
            compute: has no effect if it fails, because it is called again with fewer items.

        Raises:
            InsufficientMemoryError: a single item does not fit.
        """
        size = len(items)
        while items:
            batch = items[: min(size, self.micro_batch_size)]
            result: Result | SequenceError | None = None
            try:
                result = compute(batch)
            except SequenceError as error:
                if len(batch) > 1:
                    size = len(batch) // 2
                    continue
                result = error
            except Exception as error:
                if not devices.is_out_of_memory(error):
                    raise
            self.on_progress()
            # Only here has the exception released the tensors of its traceback.
            if result is None:
                self.use_less_memory(len(batch))
                continue
            yield batch, result
            items = items[len(batch) :]
            size = len(items)

    def use_less_memory(self, failed_size: int) -> None:
        devices.release_memory(self.model.device)
        if failed_size > 1:
            self.micro_batch_size = failed_size // 2
            notices.warning(f"out of memory: the micro-batch size is now {self.micro_batch_size}")
        elif self.model.trained and not self.model.uses_checkpointing:
            self.model.enable_checkpointing()
            self.micro_batch_size = self.largest_size
            notices.warning("out of memory: gradient checkpointing is now on")
        else:
            raise InsufficientMemoryError(
                "a single sequence does not fit on the device. Use a device with more memory, a "
                "lower --resolution or a smaller model"
            )

    def logits(self, sequences: SequenceOf[Sequence], images: Images) -> tuple[Any, list[int]]:
        """Runs the forward pass.

        Returns:
            The f32 logits after each prompt and after each token of its continuation, as
            (positions, vocabulary), and the length of each sequence.
        """
        inputs, lengths = self.inputs(sequences, images, pads_left=False)
        width = max(lengths)
        positions = [
            row * width + position
            for row, (sequence, length) in enumerate(zip(sequences, lengths, strict=True))
            for position in range(length - len(sequence.continuation) - 1, length)
        ]
        wanted = torch.tensor(positions).to(self.model.device)

        # The logits of all positions would take more memory than the rest of the forward pass.
        def keep_wanted(_: Any, arguments: tuple[Any, ...]) -> Any:
            return arguments[0].flatten(0, 1).index_select(0, wanted)[None]

        head = self.model.network.get_output_embeddings()
        with head.register_forward_pre_hook(keep_wanted):
            return self.model.network(**inputs, use_cache=False).logits[0].float(), lengths

    def inputs(
        self, sequences: SequenceOf[Sequence], images: Images, pads_left: bool
    ) -> tuple[dict[str, Any], list[int]]:
        """The keyword arguments of the model, on its device, and the length of each sequence.

        Raises:
            SequenceError: a sequence is too long, or the processor rejects it.
        """
        rows = self.encode(sequences, images)
        lengths = [len(row.per_token["input_ids"]) for row in rows]
        inputs = {}
        for name in sorted({name for row in rows for name in row.per_token}):
            filler = self.model.tokenizer.pad_token_id if name == "input_ids" else 0
            padded = []
            for row, length in zip(rows, lengths, strict=True):
                values = row.per_token.get(name, [0] * length)
                padding = [filler] * (max(lengths) - length)
                padded.append(padding + values if pads_left else values + padding)
            inputs[name] = torch.tensor(padded).to(self.model.device)
        if with_images := [row for row in rows if row.features]:
            for name in with_images[0].per_image:
                inputs[name] = torch.cat([row.per_image[name] for row in with_images])
            levels = zip(*(row.features for row in with_images), strict=True)
            output = self.encoder_output([torch.cat(level) for level in levels])
            inputs["mm_encoder_outputs"] = {"image": output}
        return inputs, lengths

    def encode(self, sequences: SequenceOf[Sequence], images: Images) -> list[Encoding]:
        """Encodes the first prompt with each opening, and derives the others from it."""
        rows: dict[int, Encoding] = {}
        while len(rows) < len(sequences):
            pending = [index for index in range(len(sequences)) if index not in rows]
            first_prompts: dict[str, Prompt] = {}
            for index in pending:
                first_prompts.setdefault(sequences[index].prompt.opening, sequences[index].prompt)
            encodings = self.encode_prompts(list(first_prompts.values()), images)
            for index in pending:
                opening = sequences[index].prompt.opening
                row = derive(sequences[index], first_prompts[opening], encodings[opening])
                if row is not None:
                    self.require_fit(len(row.per_token["input_ids"]))
                    rows[index] = row
        return [rows[index] for index in range(len(sequences))]

    def require_fit(self, length: int) -> None:
        # The sequence is followed by the token that the model predicts.
        if length >= self.model.context_length:
            raise TooLongError(length + 1, self.model.context_length)

    def encode_prompts(self, prompts: list[Prompt], images: Images) -> dict[str, Encoding]:
        """The encoding of each prompt, by its opening."""
        encodings = {
            prompt.opening: Encoding(
                {"input_ids": prompt.tokens, "attention_mask": [1] * len(prompt.tokens)}, {}, []
            )
            for prompt in prompts
            if not prompt.images
        }
        prompts = [prompt for prompt in prompts if prompt.images]
        if not prompts:
            return encodings
        processed = self.process(prompts, images)
        mask = processed["attention_mask"].bool()
        self.require_fit(int(mask.sum(1).max()))
        per_token = {name: value for name, value in processed.items() if value.shape == mask.shape}
        others = {
            name: value.to(self.model.device)
            for name, value in processed.items()
            if name not in per_token
        }
        is_image_token = processed["input_ids"] == self.model.network.config.image_token_id
        features = self.image_features(others, is_image_token.sum(1).tolist())
        image_counts = [len(prompt.images) for prompt in prompts]
        per_image = {
            name: value.split(image_counts)
            for name, value in others.items()
            if not name.startswith("pixel_") and len(value) == sum(image_counts)
        }
        for row, prompt in enumerate(prompts):
            encodings[prompt.opening] = Encoding(
                {name: value[row][mask[row]].tolist() for name, value in per_token.items()},
                {name: parts[row] for name, parts in per_image.items()},
                [level[row] for level in features],
            )
        return encodings

    def process(self, prompts: list[Prompt], images: Images) -> dict[str, Any]:
        try:
            processed = self.model.processor(
                text=[prompt.text for prompt in prompts],
                images=[[images[name] for name in prompt.images] for prompt in prompts],
                add_special_tokens=self.chat.adds_special_tokens,
                padding=True,
                return_tensors="pt",
            )
        except (ValueError, IndexError) as error:
            raise SequenceError(f"the processor fails: {first_line(error)}") from error
        return {name: value for name, value in processed.items() if torch.is_tensor(value)}

    def image_features(self, inputs: dict[str, Any], token_counts: list[int]) -> list[list[Any]]:
        """Runs the vision encoder and the projector. Returns each prompt's features, by level."""
        encoder = self.model.network.base_model.get_image_features
        dtype = self.model.network.get_input_embeddings().weight.dtype
        arguments = {
            name: value.to(dtype) if value.is_floating_point() else value
            for name, value in inputs.items()
            if name in signature(encoder).parameters
        }
        output = encoder(**arguments, return_dict=True)
        self.output_type = type(output)
        self.has_feature_lists = not torch.is_tensor(output.pooler_output)
        levels = []
        for level in [output.pooler_output, *(output.get("deepstack_features") or ())]:
            tokens = torch.cat([part.reshape(-1, part.shape[-1]) for part in level])
            if len(tokens) != sum(token_counts):
                raise UnsupportedModelError(
                    f"its processor writes {sum(token_counts)} image tokens, but its vision "
                    f"encoder returns {len(tokens)}"
                )
            levels.append(list(tokens.split(token_counts)))
        return levels

    def encoder_output(self, levels: list[Any]) -> Any:
        """Features in the containers in which this model's vision encoder returns them."""
        wrapped = [[level] if self.has_feature_lists else level[None] for level in levels]
        deepstack = {"deepstack_features": wrapped[1:]} if wrapped[1:] else {}
        return self.output_type(pooler_output=wrapped[0], **deepstack)


def derive(sequence: Sequence, first: Prompt, encoding: Encoding) -> Encoding | None:
    """The encoding of a sequence, from that of another prompt with the same opening.

    The processor has only expanded the placeholders, so the tokens after them can be exchanged.

    Returns:
        None if the prompts already differ in a token that the expansion has changed.
    """
    tokens = sequence.prompt.tokens + sequence.continuation
    expanded = encoding.per_token["input_ids"]
    shared = common_length(first.tokens, sequence.prompt.tokens)
    replaced = len(first.tokens) - shared
    if replaced > common_length(first.tokens[::-1], expanded[::-1]):
        return None
    kept = len(expanded) - replaced
    rest = tokens[shared:]
    per_token = {
        # A prompt ends with text, so its last value is the one for text.
        name: values[:kept] + (rest if name == "input_ids" else values[-1:] * len(rest))
        for name, values in encoding.per_token.items()
    }
    return encoding._replace(per_token=per_token)


def common_length(first: list[int], second: list[int]) -> int:
    """The length of the longest common prefix."""
    pairs = enumerate(zip(first, second, strict=False))
    return next((index for index, (a, b) in pairs if a != b), min(len(first), len(second)))
