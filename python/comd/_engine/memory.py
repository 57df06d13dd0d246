"""Predicts the memory that a micro-batch needs on the device.

What a decoder keeps for its backward pass depends on its family, its adapters and the kernels that
PyTorch selects. So it is measured, on three short rows, and extended as a quadratic in the width.
"""

import weakref
from typing import Any, NamedTuple

import torch

from comd._engine import branches
from comd._engine.models import Model
from comd._engine.rows import Shape

# Recurrent layers work on chunks of this many tokens.
PROBE_WIDTH = 64
F32_BYTES = 4
# The logits, the logprobs and their gradient.
LOGIT_COPIES = 3
# That of each tensor, that of a micro-batch as one vector, and the sum of the earlier ones.
GRADIENT_COPIES = 3


class MemoryPlan(NamedTuple):
    """A model's costs, in bytes.

    Attributes:
        per_token: the activations of all layers, for the backward pass.
        per_pair: likewise, for each pair of a row's tokens, such as attention masks.
        per_layer_input: what gradient checkpointing keeps of a token in one layer.
        per_cached_token: the keys and values of all layers.
    """

    weights: int
    gradients: int
    layers: int
    per_token: float
    per_pair: float
    per_output: int
    per_layer_input: int
    per_cached_token: int

    def layer(self, shape: Shape) -> float:
        """The activations of one layer."""
        return shape.tokens * (self.per_token + shape.width * self.per_pair) / self.layers

    def forward(self, shape: Shape) -> float:
        return self.weights + self.layer(shape) + shape.outputs * self.per_output

    def training(self, shape: Shape, uses_checkpointing: bool) -> float:
        # A layer's backward pass needs about half as much again as its activations.
        transient = max(self.layer(shape) / 2, shape.outputs * self.per_output)
        kept = self.layers * self.layer(shape)
        if uses_checkpointing:
            kept = self.layers * shape.tokens * self.per_layer_input + self.layer(shape)
        return self.weights + self.gradients + kept + transient

    def generation(self, shape: Shape, new_tokens: int) -> float:
        return self.forward(shape) + shape.rows * (shape.width + new_tokens) * self.per_cached_token


def plan(model: Model) -> MemoryPlan:
    """Call it before gradient checkpointing is turned on. The tensors need no storage."""
    network = model.network
    config = network.config.get_text_config()
    first, second, third = (kept_bytes(model, count * PROBE_WIDTH) for count in (1, 2, 3))
    per_pair = max(0, (third - 2 * second + first) / 2)
    heads = config.num_attention_heads
    head_size = getattr(config, "head_dim", None) or config.hidden_size // heads
    cached_values = 2 * head_size * (getattr(config, "num_key_value_heads", None) or heads)
    return MemoryPlan(
        weights=sum(value.nbytes for value in (*network.parameters(), *network.buffers())),
        gradients=GRADIENT_COPIES * F32_BYTES * sum(each.value.numel() for each in model.trained),
        layers=config.num_hidden_layers,
        per_token=(second - first - 3 * per_pair) / PROBE_WIDTH,
        per_pair=per_pair / PROBE_WIDTH**2,
        per_output=LOGIT_COPIES * F32_BYTES * config.vocab_size,
        per_layer_input=config.hidden_size * model.dtype.itemsize,
        per_cached_token=config.num_hidden_layers * cached_values * model.dtype.itemsize,
    )


def kept_bytes(model: Model, width: int) -> int:
    """What the decoder would keep of one row for its backward pass. Nothing is really kept."""
    seen: weakref.WeakSet[Any] = weakref.WeakSet()
    total = 0

    def count(tensor: Any) -> None:
        nonlocal total
        storage = tensor.untyped_storage()
        if storage not in seen:
            seen.add(storage)
            total += storage.nbytes()

    decoder = model.network.get_decoder()
    depths = torch.arange(width)[None].to(model.device)
    # An image's features need a gradient if the projector is trained.
    embedding = model.network.get_input_embeddings()
    with (
        embedding.register_forward_hook(lambda _, __, output: output.requires_grad_()),
        torch.enable_grad(),
        torch.autograd.graph.saved_tensors_hooks(count, lambda nothing: nothing),
        model.autocast(),
        branches.separated(decoder, depths, torch.full_like(depths, width)),
    ):
        decoder(
            input_ids=torch.zeros_like(depths),
            attention_mask=torch.ones_like(depths),
            use_cache=False,
        )
    return total
