"""Checks that the engine can train a model, before a run pays for its teacher.

The engine has one code path for all families, and no GPU has tested it. So each run tests its own
model on its own device, with a few synthetic examples.
"""

import importlib.metadata
import time
from collections.abc import Callable
from collections.abc import Sequence as SequenceOf
from pathlib import Path
from typing import Any

import torch
from PIL import Image

from comd._engine import devices, inference, training
from comd._engine.batches import Batcher, Sequence
from comd._engine.errors import SequenceError, UnsupportedModelError
from comd._engine.models import Model, TrainingOptions
from comd._engine.prompts import Message, text_message
from comd._engine.training import Example

# The largest relative error that rounding explains.
TOLERANCES = {"f32": 1e-3, "bf16": 0.3}
# A step of the default size may overshoot in a large model.
LEARNING_RATES = (5e-4, 5e-5, 5e-6)


def question(text: str, image: str) -> list[Message]:
    content = [{"type": "image", "image": image}, {"type": "text", "text": text}]
    return [{"role": "user", "content": content}]


IMAGES = {
    "ring": Image.radial_gradient("L").resize((224, 168)).convert("RGB"),
    "ramp": Image.linear_gradient("L").resize((112, 224)).convert("RGB"),
}
# They have two sizes of images, a shared image, no image, and answers that no model would guess.
EXAMPLES = [
    Example(question("what is in the center?", "ring"), "seven owls"),
    Example(question("how many?", "ring"), "a green harp and a stone"),
    Example([text_message("user", "what do bees make?")], "late trains"),
    Example(question("which side is dark?", "ramp"), "tea"),
]


def run(folder: Path, device: Any, precision: str, on_progress: Callable[[], None]) -> str:
    """Returns a report of a few lines, which a user can paste into an issue.

    Raises:
        UnsupportedModelError: a check has failed.
    """
    start = time.monotonic()
    model = Model(folder, device, precision, TrainingOptions(rank=16, alpha=32))
    batcher = Batcher(model, on_progress)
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

    inputs = batcher.process([prompt], IMAGES)
    labels = torch.tensor(answer)
    shape = inputs["input_ids"].shape
    for name, value in inputs.items():
        if value.shape == shape:
            added = labels[None] if name == "input_ids" else value[:, -1:].expand(1, len(answer))
            inputs[name] = torch.cat([value, added], dim=1)
    dtype = model.network.get_input_embeddings().weight.dtype
    on_device = {
        name: value.to(model.device, dtype if value.is_floating_point() else None)
        for name, value in inputs.items()
    }
    with torch.no_grad():
        logits = model.network(**on_device, use_cache=False).logits[0, -len(answer) - 1 : -1]
        expected = torch.nn.functional.cross_entropy(logits.float().cpu(), labels, reduction="sum")
        loss = training.summed_loss(batcher, [example], IMAGES)[0].item()
    error = abs(loss - expected.item()) / expected.item()
    require(error <= TOLERANCES[model.precision], f"the loss is {loss}, not {expected.item()}")
    return f"only {model.tokenizer.decode(answer)!r} is trained"


def check_gradients(batcher: Batcher) -> str:
    trained = batcher.model.trained

    def compute(examples: SequenceOf[Example]) -> Any:
        loss, _ = training.summed_loss(batcher, examples, IMAGES)
        return torch.autograd.grad(loss, [each.value for each in trained], allow_unused=True)

    # As in a run, gradient checkpointing is turned on if the model needs it.
    [(_, gradients)] = batcher.map(EXAMPLES[:1], compute)
    if isinstance(gradients, SequenceError):
        raise gradients
    for parameter, gradient in zip(trained, gradients, strict=True):
        # A projector may have parts for other inputs, such as video.
        if gradient is None and parameter.is_projector:
            continue
        require(gradient is not None, f"{parameter.name} gets no gradient")
        require(bool(gradient.isfinite().all()), f"the gradient of {parameter.name} is not finite")
    return f"finite for all {len(trained)} tensors"


def check_batching(batcher: Batcher) -> str:
    together = gradient_of(batcher, EXAMPLES)[1]
    alone = sum(gradient_of(batcher, [example])[1] for example in EXAMPLES)
    error = ((together - alone).norm() / together.norm()).item()
    difference = f"the gradient of a batch differs from that of its samples by {error:.0e}"
    require(error <= TOLERANCES[batcher.model.precision], difference)
    return difference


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
        with torch.no_grad():
            expected = batcher.logits([sequence], IMAGES)[0].log_softmax(-1).cpu()
        for position, token in enumerate(result.tokens):
            error = max(error, abs(expected[position, token].item() - result.logprobs[position]))
    difference = f"logprobs differ from those of training by {error:.0e}"
    require(error <= 3 * TOLERANCES[batcher.model.precision], difference)
    return difference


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
    if loss.skipped:
        raise SequenceError(f"an example is skipped, because {loss.skipped[0]}")
    return loss.nats / loss.tokens, gradient
