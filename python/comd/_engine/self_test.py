"""Checks that the engine can train a model, before a run pays for its teacher.

The engine has one code path for all families, and no GPU has tested it. So each run tests its own
model on its own device, with a few synthetic examples.
"""

import base64
import importlib.metadata
import io
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
from PIL import Image

from comd._engine import devices, inference, training
from comd._engine.batches import Batcher
from comd._engine.cache import CacheOptions, DiskCache
from comd._engine.errors import SequenceError, UnsupportedModelError
from comd._engine.images import given
from comd._engine.models import Model, TrainingOptions
from comd._engine.openings import Sequence
from comd._engine.prompts import Message, text_message
from comd._engine.rows import Row
from comd._engine.training import Example

# The largest relative error that rounding explains.
TOLERANCES = {"f32": 1e-3, "bf16": 0.3}
# A step of the default size may overshoot in a large model.
LEARNING_RATES = (5e-4, 5e-5, 5e-6)


def question(text: str, image: str) -> list[Message]:
    content = [{"type": "image", "image": image}, {"type": "text", "text": text}]
    return [{"role": "user", "content": content}]


def as_file(image: Any) -> str:
    file = io.BytesIO()
    image.save(file, "PNG")
    return base64.b64encode(file.getvalue()).decode()


FILES = {
    "ring": as_file(Image.radial_gradient("L").resize((224, 168))),
    "ramp": as_file(Image.linear_gradient("L").resize((112, 224))),
}
IMAGES = given(FILES)
# They have two sizes of images, a shared image, no image, and answers that no model would guess.
EXAMPLES = [
    Example(question("what is in the center?", "ring"), "seven owls"),
    Example(question("how many?", "ring"), "a green harp and a stone"),
    Example([text_message("user", "what do bees make?")], "late trains"),
    Example(question("which side is dark?", "ramp"), "tea"),
]


def run(
    folder: Path, device: Any, precision: str, budget: float, on_progress: Callable[[], None]
) -> str:
    """Returns a report of a few lines, which a user can paste into an issue.

    Raises:
        UnsupportedModelError: a check has failed.
    """
    start = time.monotonic()
    model = Model(folder, device, precision, TrainingOptions(rank=16, alpha=32))
    cache = DiskCache(CacheOptions(tempfile.gettempdir()))
    batcher = Batcher(model, budget, on_progress, cache)
    loading_seconds = time.monotonic() - start
    perturb_adapters(model)
    packages = ("torch", "transformers", "peft")
    versions = ", ".join(f"{name} {importlib.metadata.version(name)}" for name in packages)
    lines = {
        "model": describe(model),
        "device": f"{devices.device_name(device)}, {model.precision}",
        "packages": versions,
    }
    checks = {
        "loss mask": check_loss_mask,
        "gradients": check_gradients,
        "batching": check_batching,
        "sharing": describe_sharing,
        "generation": check_generation,
        "training": check_training,
    }
    for name, check in checks.items():
        try:
            lines[name] = check(batcher)
        except (SequenceError, UnsupportedModelError) as error:
            raise UnsupportedModelError(
                f"it fails the self-test of its {name}: {error} ({lines['device']}; {versions})"
            ) from error
        on_progress()
    lines["time"] = f"{loading_seconds:.1f} s to load, {time.monotonic() - start:.1f} s in all"
    lines["peak memory"] = f"{devices.peak_bytes(device) / 2**30:.1f} GiB, with these few examples"
    return "\n".join(f"{name + ':':13}{text}" for name, text in lines.items())


def require(condition: bool, problem: str) -> None:
    if not condition:
        raise UnsupportedModelError(problem)


def describe(model: Model) -> str:
    total = sum(value.numel() for value in model.network.parameters())
    lora = sum(each.value.numel() for each in model.trained if not each.is_projector)
    projector = sum(each.value.numel() for each in model.trained if each.is_projector)
    trained = f"{projector:,} in the projector" if projector else "the projector is frozen"
    return f"{model.network.config.model_type}, {total:,} parameters; {lora:,} in LoRA, {trained}"


def perturb_adapters(model: Model) -> None:
    """While B is zero, A has no gradient."""
    generator = torch.Generator().manual_seed(0)
    with torch.no_grad():
        for name, value, _ in model.trained:
            if ".lora_" in name and not value.any():
                bound = value.shape[-1] ** -0.5 if ".lora_A" in name else 1e-3
                value.copy_(torch.empty(value.shape).uniform_(-bound, bound, generator=generator))


def check_loss_mask(batcher: Batcher) -> str:
    """Also compares the loss with that of a plain forward pass, from pixels to all logits."""
    model = batcher.model
    example = EXAMPLES[0]
    prompt = batcher.chat.prompt(example.messages)
    answer = batcher.chat.answer(prompt, example.answer, is_truncated=False)
    text = model.tokenizer.decode(answer[:-1])
    # A vocabulary of whole words, such as that of the built-in models, may lack the example's.
    tokens = model.tokenizer.encode(example.answer, add_special_tokens=False)
    wanted = model.tokenizer.decode(tokens).strip()
    require(text.strip() == wanted, f"{text!r} is trained instead of {wanted!r}")

    inputs = batcher.encoder.process(prompt, FILES)
    labels = torch.tensor(answer)
    shape = inputs["input_ids"].shape
    for name, value in inputs.items():
        if value.shape == shape:
            added = labels[None] if name == "input_ids" else value[:, -1:].expand(1, len(answer))
            inputs[name] = torch.cat([value, added], dim=1)
    on_device = {
        name: value.to(model.device, model.dtype if value.is_floating_point() else None)
        for name, value in inputs.items()
    }
    with torch.no_grad():
        with model.autocast():
            logits = model.network(**on_device, use_cache=False).logits[0, -len(answer) - 1 : -1]
        expected = torch.nn.functional.cross_entropy(logits.float().cpu(), labels, reduction="sum")
    loss = unless_skipped(training.validation_loss(batcher, [example], IMAGES)).nats
    error = abs(loss - expected.item()) / expected.item()
    require(error <= TOLERANCES[model.precision], f"the loss is {loss}, not {expected.item()}")
    return f"only {model.tokenizer.decode(answer)!r} is trained"


def check_gradients(batcher: Batcher) -> str:
    trained = batcher.model.trained

    def differentiate(loss: Any) -> Any:
        return torch.autograd.grad(loss, [each.value for each in trained], allow_unused=True)

    # As in a run, gradient checkpointing is turned on if the model needs it.
    [(loss, gradients)] = training.micro_batch_losses(batcher, EXAMPLES[:1], IMAGES, differentiate)
    unless_skipped(loss)
    require(gradients is not None, "no parameter gets a gradient")
    for parameter, gradient in zip(trained, gradients, strict=True):
        # A projector may have parts for other inputs, such as video.
        if gradient is None and parameter.is_projector:
            continue
        require(gradient is not None, f"{parameter.name} gets no gradient")
        require(bool(gradient.isfinite().all()), f"the gradient of {parameter.name} is not finite")
    return f"finite for all {len(trained)} tensors"


def check_batching(batcher: Batcher) -> str:
    """Two of the examples share a row if the model allows that, and alone each has its own."""
    together = gradient_of(batcher, EXAMPLES)[1]
    alone = sum(gradient_of(batcher, [example])[1] for example in EXAMPLES)
    error = ((together - alone).norm() / together.norm()).item()
    difference = f"the gradient of a batch differs from that of its samples by {error:.0e}"
    require(error <= TOLERANCES[batcher.model.precision], difference)
    return difference


def describe_sharing(batcher: Batcher) -> str:
    if not batcher.shares_rows:
        return "no two examples have fit into one row"
    if all(batcher.shares_rows.values()):
        return "the questions about an image share its tokens"
    return "each question repeats its image's tokens, because the model would mix them in one row"


def check_generation(batcher: Batcher) -> str:
    """Generation pads on the left and uses a KV cache, unlike the forward pass of training."""
    requests = [inference.GenerationRequest(each.messages, max_tokens=2) for each in EXAMPLES[1:3]]
    error = 0.0
    for request, result in zip(
        requests, inference.generate(batcher, requests, IMAGES), strict=True
    ):
        if isinstance(result, SequenceError):
            raise result
        sequence = Sequence(batcher.chat.prompt(request.messages), result.tokens[:-1])
        for expected, found in zip(
            logprobs_of(batcher, sequence, result.tokens), result.logprobs, strict=True
        ):
            error = max(error, abs(expected - found))
    difference = f"logprobs differ from those of training by {error:.0e}"
    require(error <= 3 * TOLERANCES[batcher.model.precision], difference)
    return difference


def logprobs_of(batcher: Batcher, sequence: Sequence, tokens: list[int]) -> list[float]:
    def compute(rows: list[Row]) -> Any:
        return batcher.logprobs(rows, [(0, depth, token) for depth, token in enumerate(tokens)])

    if not tokens:
        return []
    with torch.no_grad():
        [(_, logprobs)] = batcher.map([sequence], IMAGES, compute)
    if isinstance(logprobs, SequenceError):
        raise logprobs
    return list(logprobs.tolist())


def check_training(batcher: Batcher) -> str:
    """Takes Adam's first step, which is along the sign of the gradient."""
    start = time.monotonic()
    before, gradient = gradient_of(batcher, EXAMPLES[:2])
    seconds = time.monotonic() - start
    weights = training.read_weights(batcher.model)
    for learning_rate in LEARNING_RATES:
        training.write_weights(batcher.model, weights - learning_rate * gradient.sign())
        after, _ = gradient_of(batcher, EXAMPLES[:2])
        if after < before:
            return f"the loss falls from {before:.3f} to {after:.3f}, in {seconds:.2f} s a step"
    raise UnsupportedModelError(f"the loss does not fall from {before:.3f}")


def gradient_of(batcher: Batcher, examples: list[Example]) -> tuple[float, Any]:
    """The mean loss, and the gradient of its sum."""
    loss, gradient = training.loss_and_gradient(batcher, examples, IMAGES)
    return unless_skipped(loss).nats / loss.tokens, gradient


def unless_skipped(loss: training.Loss) -> training.Loss:
    if loss.skipped:
        raise SequenceError(f"an example is skipped, because {loss.skipped[0]}")
    return loss
