"""Generation in static batches, and the logprobs of given answers."""

import itertools
import math
import random
from collections.abc import Sequence as SequenceOf
from typing import Any, NamedTuple

import torch
import transformers

from comd._engine.batches import Batcher
from comd._engine.errors import SequenceError, UnsupportedModelError
from comd._engine.images import ImageSource
from comd._engine.openings import Sequence, common_length
from comd._engine.prompts import Message
from comd._engine.rows import Row


class GenerationRequest(NamedTuple):
    messages: list[Message]
    max_tokens: int
    # 0 is greedy.
    temperature: float = 0
    top_p: float = 1
    seed: int = 0


class Generation(NamedTuple):
    """A generated answer.

    Attributes:
        text: includes the reasoning, and those special tokens that the caller has asked for.
        tokens: without the stop token.
        logprobs: of each token, before temperature and top-p.
        stop: `stop_token`, `max_tokens` or `context_full`.
    """

    text: str
    tokens: list[int]
    logprobs: list[float]
    stop: str
    prompt_tokens: int


class ScoringRequest(NamedTuple):
    messages: list[Message]
    choices: list[str]
    # If this is false, a choice ends with the token that tells it from all others.
    scores_all_tokens: bool


class Scores(NamedTuple):
    """For each choice, its tokens and their logprobs."""

    tokens: list[list[int]]
    logprobs: list[list[float]]
    prompt_tokens: int


def generate(
    batcher: Batcher,
    requests: list[GenerationRequest],
    images: ImageSource,
    kept_special_tokens: SequenceOf[str] = (),
) -> list[Generation | SequenceError]:
    """Answers each request. Of the model's `generation_config.json`, only the EOS tokens apply."""
    model = batcher.model
    configured = model.network.generation_config.eos_token_id
    stops = {batcher.chat.stop_token, model.tokenizer.eos_token_id}
    stops.update(configured if isinstance(configured, list) else [configured])
    stop_tokens = sorted(stops - {None})
    model.network.generation_config = transformers.GenerationConfig(
        eos_token_id=stop_tokens, pad_token_id=model.tokenizer.pad_token_id
    )
    hidden_tokens = {
        index
        for index, token in model.tokenizer.added_tokens_decoder.items()
        if token.special and token.content not in kept_special_tokens
    }

    results: dict[int, Generation | SequenceError] = {}
    indices = []
    sequences = []
    for index, request in enumerate(requests):
        try:
            sequences.append(Sequence(batcher.chat.prompt(request.messages), []))
            indices.append(index)
        except SequenceError as error:
            results[index] = error

    def compute(rows: list[Row]) -> list[Generation]:
        batch = [requests[indices[row.sequences[0].number]] for row in rows]
        limits = [
            min(request.max_tokens, model.context_length - len(row))
            for request, row in zip(batch, rows, strict=True)
        ]
        inputs = batcher.inputs(rows, pads_left=True)
        sampler = Sampler(batcher, batch, limits, stop_tokens)
        with model.autocast():
            model.network.generate(**inputs, max_new_tokens=max(limits), logits_processor=[sampler])
        generations = []
        for row, request, limit, (tokens, logprobs) in zip(
            rows, batch, limits, sampler.answers(), strict=True
        ):
            stop = "stop_token"
            if len(tokens) == limit:
                stop = "max_tokens" if limit == request.max_tokens else "context_full"
            text = model.tokenizer.decode([token for token in tokens if token not in hidden_tokens])
            generations.append(Generation(text, tokens, logprobs, stop, len(row)))
        return generations

    longest = max((request.max_tokens for request in requests), default=1)
    with torch.no_grad():
        for numbers, result in batcher.map(
            sequences, images, compute, min(longest, model.context_length)
        ):
            outcomes = [result] if isinstance(result, SequenceError) else result
            results.update(zip((indices[number] for number in numbers), outcomes, strict=True))
    return [results[index] for index in range(len(requests))]


class Sampler:
    """A logits processor that chooses each row's token, and leaves greedy search no other.

    transformers has one temperature, one random generator and one token limit for a whole batch.
    Here each request has its own, so that its answer does not depend on its neighbors. The tokens
    stay on the device until the end, because each copy makes the host wait.
    """

    def __init__(
        self,
        batcher: Batcher,
        requests: SequenceOf[GenerationRequest],
        limits: list[int],
        stop_tokens: list[int],
    ) -> None:
        self.on_progress = batcher.on_progress
        self.limits = limits
        self.stop_tokens = stop_tokens
        self.generators = [random.Random(request.seed) for request in requests]
        self.is_greedy = all(request.temperature == 0 for request in requests)
        settings = [
            (request.temperature, request.top_p, limit)
            for request, limit in zip(requests, limits, strict=True)
        ]
        # (batch, 1) each.
        on_device = torch.tensor(settings, dtype=torch.float32).to(batcher.model.device)
        self.temperature, self.top_p, self.steps_max = on_device.split(1, dim=1)
        # For each step, (batch, 1).
        self.tokens: list[Any] = []
        self.logprobs: list[Any] = []

    def __call__(self, input_ids: Any, logits: Any) -> Any:
        """Takes and returns (batch, vocabulary) logits."""
        self.on_progress()
        logprobs = logits.float().log_softmax(-1)
        chosen = logprobs.argmax(-1, keepdim=True)
        if not self.is_greedy:
            draws = torch.tensor([[each.random()] for each in self.generators]).to(logits.device)
            sampled = sample(logprobs, self.temperature, self.top_p, draws)
            chosen = torch.where(self.temperature > 0, sampled, chosen)
        self.tokens.append(chosen)
        self.logprobs.append(logprobs.gather(1, chosen))
        forced = chosen.masked_fill(self.steps_max <= len(self.tokens), self.stop_tokens[0])
        return torch.full_like(logits, -math.inf).scatter(1, forced, 0.0)

    def answers(self) -> list[tuple[list[int], list[float]]]:
        """Each row's tokens and their logprobs, without the stop token."""
        answers = []
        rows = (torch.cat(steps, dim=1).tolist() for steps in (self.tokens, self.logprobs))
        for tokens, logprobs, limit in zip(*rows, self.limits, strict=True):
            stops = (index for index, token in enumerate(tokens) if token in self.stop_tokens)
            length = min(next(stops, limit), limit)
            require_numbers(logprobs[: min(length + 1, limit)])
            answers.append((tokens[:length], logprobs[:length]))
        return answers


def sample(logprobs: Any, temperature: Any, top_p: Any, draws: Any) -> Any:
    """Draws (batch, 1) tokens from (batch, vocabulary) logprobs, with nucleus sampling.

    Args:
        temperature: (batch, 1), as are the others.
        draws: uniform between 0 and 1.
    """
    scaled = (logprobs - logprobs.amax(-1, keepdim=True)) / temperature.clamp(min=1e-6)
    probabilities, order = scaled.softmax(-1).sort(descending=True, stable=True)
    cumulative = probabilities.cumsum(-1)
    is_in_nucleus = cumulative - probabilities < top_p
    target = draws * (cumulative * is_in_nucleus).amax(-1, keepdim=True)
    return order.gather(1, (cumulative < target).sum(-1, keepdim=True))


def score(
    batcher: Batcher, requests: list[ScoringRequest], images: ImageSource
) -> list[Scores | SequenceError]:
    """Scores the choices of each request. Like answers in training, they share a row."""
    results: dict[int, Scores | SequenceError] = {}
    choices: dict[int, list[list[int]]] = {}
    indices = []
    sequences = []
    for index, request in enumerate(requests):
        try:
            prompt = batcher.chat.prompt(request.messages)
        except SequenceError as error:
            results[index] = error
            continue
        tokens = [batcher.chat.continuation(prompt, choice) for choice in request.choices]
        if not all(tokens):
            results[index] = SequenceError("a choice has no tokens")
            continue
        choices[index] = tokens if request.scores_all_tokens else distinguishing_prefixes(tokens)
        for path in longest_paths(choices[index]):
            indices.append(index)
            sequences.append(Sequence(prompt, path))
    # For each request and prefix of a choice, the tokens that may follow.
    following: dict[tuple[int, ...], set[int]] = {}
    for index, tokens in choices.items():
        for choice in tokens:
            for depth, token in enumerate(choice):
                following.setdefault((index, *choice[:depth]), set()).add(token)

    def compute(rows: list[Row]) -> dict[tuple[int, ...], float]:
        """The logprobs of the last token of each prefix of a choice, by request and prefix."""
        places = {}
        for sequence in (each for row in rows for each in row.sequences):
            index, path = indices[sequence.number], sequences[sequence.number].continuation
            prompt_tokens[index] = len(sequence.tokens) - len(path)
            for depth in range(len(path) + 1):
                places[(index, *path[:depth])] = (sequence.number, depth)
        wanted = {
            (*prefix, token): (*place, token)
            for prefix, place in places.items()
            for token in following[prefix]
        }
        values = batcher.logprobs(rows, list(wanted.values())).tolist()
        require_numbers(values)
        return dict(zip(wanted, values, strict=True))

    prompt_tokens: dict[int, int] = {}
    known: dict[tuple[int, ...], float] = {}
    with torch.no_grad():
        for numbers, result in batcher.map(sequences, images, compute):
            if isinstance(result, SequenceError):
                results[indices[numbers[0]]] = result
            else:
                known |= result
    for index in choices.keys() - results.keys():
        logprobs = [
            [known[(index, *choice[: depth + 1])] for depth in range(len(choice))]
            for choice in choices[index]
        ]
        results[index] = Scores(choices[index], logprobs, prompt_tokens[index])
    return [results[index] for index in range(len(requests))]


def distinguishing_prefixes(choices: list[list[int]]) -> list[list[int]]:
    """Cuts each choice after the first token that no other choice has there."""
    order = sorted(range(len(choices)), key=choices.__getitem__)
    shared = [0] * len(choices)
    for first, second in itertools.pairwise(order):
        length = common_length(choices[first], choices[second])
        shared[first] = max(shared[first], length)
        shared[second] = max(shared[second], length)
    return [choice[: length + 1] for choice, length in zip(choices, shared, strict=True)]


def longest_paths(choices: list[list[int]]) -> list[list[int]]:
    """The fewest continuations after whose prefixes the model predicts every token of a choice."""
    paths = {tuple(choice[:-1]) for choice in choices}
    covered = {path[:length] for path in paths for length in range(len(path))}
    return [list(path) for path in sorted(paths - covered)]


def require_numbers(logprobs: list[float]) -> None:
    if not all(map(math.isfinite, logprobs)):
        raise UnsupportedModelError("its logits are not finite: check its weights, or try f32")
