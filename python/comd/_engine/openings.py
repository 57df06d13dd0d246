"""Turns prompts into tokens and image features. Other threads prepare the images meanwhile.

Prompts that are the same up to their last image have one *opening*, which is processed once.
"""

from collections.abc import Callable, Mapping
from collections.abc import Sequence as SequenceOf
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple

import torch

from comd._engine.cache import Cache
from comd._engine.errors import SequenceError, TooLongError, first_line
from comd._engine.images import Files, ImageSource, decode
from comd._engine.models import Model
from comd._engine.prompts import ChatFormat, Prompt
from comd._engine.vision import FrozenOutput, VisionEncoder

# The files of this many openings are requested together. At most twice as many wait in memory.
GROUP_SIZE = 8


class Sequence(NamedTuple):
    """A prompt, and the tokens that follow it."""

    prompt: Prompt
    continuation: list[int]


class Opening(NamedTuple):
    """The output of the processor and of the vision encoder for one prompt, on the host.

    Attributes:
        key: equal for openings that are the same.
        prompt_tokens: before the processor has expanded the placeholders.
        per_token: `input_ids` and other values for each token, such as `token_type_ids`.
        per_image: (images, ...) values that the decoder needs too, such as `image_grid_thw`.
        images: None if it has none.
        is_encoded: if this is false, `images` still has the pixels.
    """

    key: str
    prompt_tokens: list[int]
    per_token: dict[str, list[int]]
    per_image: dict[str, Any]
    images: FrozenOutput | None
    is_encoded: bool


class Encoded(NamedTuple):
    """A sequence as the decoder takes it.

    Attributes:
        number: its index among the sequences of a call.
        outputs: the number of positions at its end whose logits are needed.
    """

    number: int
    opening: Opening
    per_token: dict[str, list[int]]
    outputs: int

    @property
    def tokens(self) -> list[int]:
        return self.per_token["input_ids"]


class SequenceEncoder:
    def __init__(self, model: Model, chat: ChatFormat, cache: Cache | None) -> None:
        self.model = model
        self.chat = chat
        self.cache = cache
        self.vision = VisionEncoder(model)
        # The first call may change the tokenizer's settings, which threads must not do.
        chat.tokenize("")
        self.threads = ThreadPoolExecutor(min(GROUP_SIZE, torch.get_num_threads()))
        self.begun: dict[str, Future[Opening]] = {}
        # The keys that had been begun when the present step started.
        self.overdue: set[str] = set()

    def encode(
        self, sequences: SequenceOf[Sequence], source: ImageSource, on_progress: Callable[[], None]
    ) -> list[Encoded | SequenceError]:
        results: dict[int, Encoded | SequenceError] = {}
        # A sequence that cannot be derived from its opening gets one of its own.
        for is_own in (False, True):
            keys = {
                number: prompt.opening + (prompt.text if is_own else "")
                for number, (prompt, _) in enumerate(sequences)
                if number not in results
            }
            prompts = {key: sequences[number].prompt for number, key in keys.items()}
            openings = self.openings(prompts, source, on_progress)
            for number, key in keys.items():
                opening = openings[key]
                if isinstance(opening, SequenceError):
                    results[number] = opening
                elif (per_token := derive(sequences[number], opening)) is not None:
                    outputs = len(sequences[number].continuation) + 1
                    results[number] = self.within_context(
                        Encoded(number, opening, per_token, outputs)
                    )
        return [results[number] for number in range(len(sequences))]

    def within_context(self, sequence: Encoded) -> Encoded | SequenceError:
        # The sequence is followed by the token that the model predicts.
        length = len(sequence.tokens) + 1
        limit = self.model.context_length
        return sequence if length <= limit else TooLongError(length, limit)

    def expect(self, prompts: SequenceOf[Prompt], source: ImageSource) -> None:
        """Begins to prepare the images of a later call."""
        new = {prompt.opening: prompt for prompt in prompts if prompt.opening not in self.begun}
        room = max(0, 2 * GROUP_SIZE - len(self.begun))
        self.begin(dict(list(new.items())[:room]), source)

    def start_step(self) -> None:
        """Drops what was expected for the last step, but has gone to another worker."""
        for key in self.overdue & self.begun.keys():
            self.begun.pop(key).cancel()
        self.overdue = set(self.begun)

    def openings(
        self, prompts: Mapping[str, Prompt], source: ImageSource, on_progress: Callable[[], None]
    ) -> dict[str, Opening | SequenceError]:
        results: dict[str, Opening | SequenceError] = {}
        keys = list(prompts)
        for position, key in enumerate(keys):
            if position % GROUP_SIZE == 0:
                ahead = keys[position : position + 2 * GROUP_SIZE]
                self.begin({each: prompts[each] for each in ahead}, source)
            self.overdue.discard(key)
            try:
                results[key] = self.with_features(self.begun.pop(key).result())
            except SequenceError as error:
                results[key] = error
            on_progress()
        return results

    def begin(self, prompts: Mapping[str, Prompt], source: ImageSource) -> None:
        unknown = {}
        for key, prompt in prompts.items():
            if key in self.begun:
                continue
            if self.cache is not None and (read := self.cache.reader(key)):
                self.begun[key] = self.threads.submit(read)
            else:
                unknown[key] = prompt
        files = source(sorted({name for prompt in unknown.values() for name in prompt.images}))
        for key, prompt in unknown.items():
            self.begun[key] = self.threads.submit(self.prepare, key, prompt, files)

    def prepare(self, key: str, prompt: Prompt, files: Future[Files]) -> Opening:
        """Does not use the device."""
        if not prompt.images:
            per_token = {"input_ids": prompt.tokens, "attention_mask": [1] * len(prompt.tokens)}
            return Opening(key, prompt.tokens, per_token, {}, None, is_encoded=True)
        processed = self.process(prompt, files.result())
        shape = processed["input_ids"].shape
        pixels = {name: value for name, value in processed.items() if value.shape != shape}
        per_token = {name: processed[name][0].tolist() for name in processed.keys() - pixels.keys()}
        per_image = {
            name: value
            for name, value in pixels.items()
            if not name.startswith("pixel_") and len(value) == len(prompt.images)
        }
        images = FrozenOutput(pixels=pixels)
        return Opening(key, prompt.tokens, per_token, per_image, images, is_encoded=False)

    def process(self, prompt: Prompt, files: Files) -> dict[str, Any]:
        images = [decode(name, files) for name in prompt.images]
        try:
            processed = self.model.processor(
                text=[prompt.text],
                images=[images],
                add_special_tokens=self.chat.adds_special_tokens,
                padding=False,
                return_tensors="pt",
            )
        except (ValueError, IndexError) as error:
            raise SequenceError(f"the processor fails: {first_line(error)}") from error
        return {name: value for name, value in processed.items() if torch.is_tensor(value)}

    def with_features(self, opening: Opening) -> Opening:
        if opening.is_encoded or opening.images is None or opening.images.pixels is None:
            return opening
        tokens = opening.per_token["input_ids"]
        image_tokens = tokens.count(self.model.network.config.image_token_id)
        if image_tokens >= self.model.context_length:
            raise TooLongError(len(tokens) + 1, self.model.context_length)
        images = self.vision.frozen_output(opening.images.pixels, image_tokens)
        opening = opening._replace(images=images, is_encoded=True)
        if self.cache is not None:
            self.cache.add(opening.key, opening)
        return opening


def derive(sequence: Sequence, opening: Opening) -> dict[str, list[int]] | None:
    """The values for each token of a sequence, from those of another prompt with its opening.

    The processor has only expanded the placeholders, so the tokens after them can be exchanged.

    Returns:
        None if the prompts already differ in a token that the expansion has changed.
    """
    tokens = sequence.prompt.tokens + sequence.continuation
    expanded = opening.per_token["input_ids"]
    shared = common_length(opening.prompt_tokens, sequence.prompt.tokens)
    replaced = len(opening.prompt_tokens) - shared
    if replaced > common_length(opening.prompt_tokens[::-1], expanded[::-1]):
        return None
    kept = len(expanded) - replaced
    rest = tokens[shared:]
    return {
        # A prompt ends with text, so its last value is the one for text.
        name: values[:kept] + (rest if name == "input_ids" else values[-1:] * len(rest))
        for name, values in opening.per_token.items()
    }


def common_length(first: list[int], second: list[int]) -> int:
    """The length of the longest common prefix."""
    pairs = enumerate(zip(first, second, strict=False))
    return next((index for index, (a, b) in pairs if a != b), min(len(first), len(second)))
