"""The trained parameters and their gradient, each as one f32 vector of N values."""

import contextlib
from collections.abc import Callable, Iterator
from collections.abc import Sequence as SequenceOf
from typing import Any, NamedTuple

import torch

from comd._engine.batches import Batcher
from comd._engine.errors import SequenceError
from comd._engine.images import ImageSource
from comd._engine.models import Model
from comd._engine.openings import Sequence
from comd._engine.prompts import Message
from comd._engine.rows import Row


class Example(NamedTuple):
    """An answer to train on, and the messages before it."""

    messages: list[Message]
    answer: str
    is_truncated: bool = False


class Loss(NamedTuple):
    """The loss of some examples.

    Attributes:
        nats: the sum over the answers' tokens.
        tokens: the number of those tokens.
        skipped: why each of the examples that add nothing was skipped.
    """

    nats: float
    tokens: int
    skipped: list[str]


def read_weights(model: Model) -> Any:
    """(N), on the device."""
    return flatten([parameter.value.detach() for parameter in model.trained])


def write_weights(model: Model, weights: Any) -> None:
    """Copies (N) values to the device in one transfer."""
    values = [parameter.value for parameter in model.trained]
    parts = weights.to(model.device).split([value.numel() for value in values])
    with torch.no_grad():
        for value, part in zip(values, parts, strict=True):
            value.copy_(part.view_as(value))


def validation_loss(batcher: Batcher, examples: list[Example], images: ImageSource) -> Loss:
    with torch.no_grad():
        return loss_and_gradient(batcher, examples, images)[0]


def loss_and_gradient(
    batcher: Batcher,
    examples: SequenceOf[Example],
    images: ImageSource,
    upcoming: SequenceOf[list[Message]] = (),
) -> tuple[Loss, Any]:
    """Returns the loss, and its gradient on the device: (N), or None if it is zero.

    Args:
        upcoming: prompts of the next step, whose images are prepared meanwhile.
    """
    parameters = [parameter.value for parameter in batcher.model.trained]

    def differentiate(loss: Any) -> Any:
        # Unlike `backward`, this accumulates nothing if memory runs out halfway.
        return flatten(torch.autograd.grad(loss, parameters, materialize_grads=True))

    total = Loss(0.0, 0, [])
    gradient = None
    for loss, part in micro_batch_losses(batcher, examples, images, differentiate, upcoming):
        total = Loss(
            total.nats + loss.nats, total.tokens + loss.tokens, total.skipped + loss.skipped
        )
        if part is not None:
            gradient = part if gradient is None else gradient.add_(part)
    return total, gradient


def micro_batch_losses(
    batcher: Batcher,
    examples: SequenceOf[Example],
    images: ImageSource,
    differentiate: Callable[[Any], Any],
    upcoming: SequenceOf[list[Message]] = (),
) -> Iterator[tuple[Loss, Any]]:
    """Yields the cross-entropy of the answers' tokens (Li et al. 2023, eq. 3), and its gradient."""
    sequences = []
    answers = []
    for example in examples:
        try:
            prompt = batcher.chat.prompt(example.messages)
            answer = batcher.chat.answer(prompt, example.answer, example.is_truncated)
            if not answer:
                raise SequenceError("its answer is empty")
        except SequenceError as error:
            yield Loss(0.0, 0, [str(error)]), None
            continue
        sequences.append(Sequence(prompt, answer[:-1]))
        answers.append(answer)
    expected = []
    for messages in upcoming:
        # Its own step will skip it.
        with contextlib.suppress(SequenceError):
            expected.append(batcher.chat.prompt(messages))

    def compute(rows: list[Row]) -> tuple[Loss, Any]:
        wanted = [
            (number, depth, token)
            for row in rows
            for number in row.outputs
            for depth, token in enumerate(answers[number])
        ]
        loss = -batcher.logprobs(rows, wanted).sum()
        # If only the projector is trained, examples without an image have no gradient.
        gradient = differentiate(loss) if loss.requires_grad else None
        return Loss(loss.item(), len(wanted), []), gradient

    for _, result in batcher.map(sequences, images, compute, upcoming=expected):
        yield (Loss(0.0, 0, [str(result)]), None) if isinstance(result, SequenceError) else result


def flatten(tensors: SequenceOf[Any]) -> Any:
    return torch.cat([tensor.flatten().float() for tensor in tensors])
