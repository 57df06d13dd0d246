"""The trained parameters and their gradient, each as one f32 vector of N values."""

from collections.abc import Sequence as SequenceOf
from typing import Any, NamedTuple

import torch

from comd._engine.batches import Batcher, Images, Sequence
from comd._engine.errors import SequenceError
from comd._engine.models import Model
from comd._engine.prompts import Message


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


def validation_loss(batcher: Batcher, examples: list[Example], images: Images) -> Loss:
    with torch.no_grad():
        return loss_and_gradient(batcher, examples, images)[0]


def loss_and_gradient(
    batcher: Batcher, examples: list[Example], images: Images
) -> tuple[Loss, Any]:
    """Returns the loss, and its gradient on the device: (N), or None if it is zero."""
    parameters = [parameter.value for parameter in batcher.model.trained]

    def compute(batch: SequenceOf[Example]) -> tuple[float, int, Any]:
        loss, tokens = summed_loss(batcher, batch, images)
        # If only the projector is trained, examples without an image have no gradient.
        if not loss.requires_grad:
            return loss.item(), tokens, None
        # Unlike `backward`, this accumulates nothing if memory runs out halfway.
        parts = torch.autograd.grad(loss, parameters, materialize_grads=True)
        return loss.item(), tokens, flatten(parts)

    nats = 0.0
    tokens = 0
    skipped = []
    gradient = None
    for _, result in batcher.map(examples, compute):
        if isinstance(result, SequenceError):
            skipped.append(str(result))
            continue
        nats += result[0]
        tokens += result[1]
        if result[2] is not None:
            gradient = result[2] if gradient is None else gradient.add_(result[2])
    return Loss(nats, tokens, skipped), gradient


def summed_loss(batcher: Batcher, examples: SequenceOf[Example], images: Images) -> tuple[Any, int]:
    """The cross-entropy of the answers' tokens, and their number (Li et al. 2023, eq. 3)."""
    sequences = []
    targets = []
    for example in examples:
        prompt = batcher.chat.prompt(example.messages)
        answer = batcher.chat.answer(prompt, example.answer, example.is_truncated)
        if not answer:
            raise SequenceError("its answer is empty")
        sequences.append(Sequence(prompt, answer[:-1]))
        targets += answer
    logits, _ = batcher.logits(sequences, images)
    labels = torch.tensor(targets).to(batcher.model.device)
    return torch.nn.functional.cross_entropy(logits, labels, reduction="sum"), len(targets)


def flatten(tensors: SequenceOf[Any]) -> Any:
    return torch.cat([tensor.flatten().float() for tensor in tensors])
