"""Generation in static batches, and the logprobs of given answers."""

import itertools
import math
import random
from collections.abc import Sequence as SequenceOf
from typing import Any, NamedTuple

import torch
import transformers

from comd._engine.batches import Batcher, Images, Sequence, common_length
from comd._engine.errors import SequenceError, UnsupportedModelError, notices
from comd._engine.prompts import Message

# A request that needs more rows for its choices gets a warning.
QUIET_ROWS_MAX = 20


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
    images: Images,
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

    def compute(batch: SequenceOf[GenerationRequest]) -> list[Generation]:
        sequences = [Sequence(batcher.chat.prompt(request.messages), []) for request in batch]
        inputs, lengths = batcher.inputs(sequences, images, pads_left=True)
        limits = [
            min(request.max_tokens, model.context_length - length)
            for request, length in zip(batch, lengths, strict=True)
        ]
        sampler = Sampler(batcher, batch, limits, stop_tokens)
        model.network.generate(**inputs, max_new_tokens=max(limits), logits_processor=[sampler])
        generations = []
        for row, request in enumerate(batch):
            tokens = sampler.tokens[row]
            stop = "stop_token"
            if len(tokens) == limits[row]:
                stop = "max_tokens" if len(tokens) == request.max_tokens else "context_full"
            text = model.tokenizer.decode([token for token in tokens if token not in hidden_tokens])
            generations.append(Generation(text, tokens, sampler.logprobs[row], stop, lengths[row]))
        return generations

    results: list[Generation | SequenceError] = []
    with torch.no_grad():
        for _, result in batcher.map(requests, compute):
            results += [result] if isinstance(result, SequenceError) else result
    return results


class Sampler:
    """A logits processor that chooses each row's token, and leaves greedy search no other.

    transformers has one temperature, one random generator and one token limit for a whole batch.
    Here each request has its own, so that its answer does not depend on its neighbors.
    """

    def __init__(
        self,
        batcher: Batcher,
        requests: SequenceOf[GenerationRequest],
        limits: list[int],
        stop_tokens: list[int],
    ) -> None:
        self.on_progress = batcher.on_progress
        self.requests = requests
        self.limits = limits
        self.stop_tokens = stop_tokens
        self.generators = [random.Random(request.seed) for request in requests]
        self.active = set(range(len(requests)))
        self.tokens: list[list[int]] = [[] for _ in requests]
        self.logprobs: list[list[float]] = [[] for _ in requests]

    def __call__(self, input_ids: Any, logits: Any) -> Any:
        """Takes and returns (batch, vocabulary) logits."""
        self.on_progress()
        logprobs = logits.float().log_softmax(-1)
        chosen = logprobs.argmax(-1)
        for row in self.active:
            if self.requests[row].temperature > 0:
                chosen[row] = sample(logprobs[row], self.requests[row], self.generators[row])
        tokens = chosen.tolist()
        values = logprobs.gather(1, chosen[:, None])[:, 0].tolist()
        for row in sorted(self.active):
            require_numbers([values[row]])
            if tokens[row] not in self.stop_tokens:
                self.tokens[row].append(tokens[row])
                self.logprobs[row].append(values[row])
            if tokens[row] in self.stop_tokens or len(self.tokens[row]) == self.limits[row]:
                self.active.remove(row)
        forced = [
            token if row in self.active else self.stop_tokens[0] for row, token in enumerate(tokens)
        ]
        indices = torch.tensor(forced).to(logits.device)[:, None]
        return torch.full_like(logits, -math.inf).scatter(1, indices, 0.0)


def sample(logprobs: Any, request: GenerationRequest, generator: random.Random) -> Any:
    """Draws a token from (vocabulary) logprobs, with temperature and nucleus sampling."""
    scaled = (logprobs - logprobs.max()) / max(request.temperature, 1e-6)
    probabilities, order = scaled.softmax(-1).sort(descending=True, stable=True)
    cumulative = probabilities.cumsum(0)
    is_in_nucleus = cumulative - probabilities < request.top_p
    target = generator.random() * (cumulative * is_in_nucleus).max()
    return order[(cumulative < target).sum()]


def score(
    batcher: Batcher, requests: list[ScoringRequest], images: Images
) -> list[Scores | SequenceError]:
    """Scores the choices of each request. Choices that differ only in their last token share a row.

    The rows of a request share its images' features, but each repeats the prompt.
    """
    results: dict[int, Scores | SequenceError] = {}
    choices: dict[int, list[list[int]]] = {}
    rows: list[tuple[int, Sequence]] = []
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
        paths = longest_paths(choices[index])
        if len(paths) > QUIET_ROWS_MAX:
            notices.warning("scoring this many choices is slow, because most repeat the prompt")
        rows += [(index, Sequence(prompt, path)) for path in paths]

    def compute(batch: SequenceOf[tuple[int, Sequence]]) -> dict[tuple[int, ...], float]:
        """The logprobs of the last token of each prefix of a choice, by request and prefix."""
        logits, lengths = batcher.logits([sequence for _, sequence in batch], images)
        logprobs = logits.log_softmax(-1)
        places = {}
        start = 0
        for (index, sequence), length in zip(batch, lengths, strict=True):
            prompt_tokens[index] = length - len(sequence.continuation)
            for choice in choices[index]:
                for depth in range(common_length(choice[:-1], sequence.continuation) + 1):
                    places[(index, *choice[: depth + 1])] = (start + depth, choice[depth])
            start += len(sequence.continuation) + 1
        positions, tokens = torch.tensor(list(places.values())).to(logprobs.device).T
        values = logprobs[positions, tokens].tolist()
        require_numbers(values)
        return dict(zip(places, values, strict=True))

    prompt_tokens: dict[int, int] = {}
    known: dict[tuple[int, ...], float] = {}
    with torch.no_grad():
        for batch, result in batcher.map(rows, compute):
            if isinstance(result, SequenceError):
                results[batch[0][0]] = result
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
