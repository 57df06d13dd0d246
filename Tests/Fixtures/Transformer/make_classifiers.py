#!/usr/bin/env python3
"""Features and logprobs of classifiers, computed by transformers in f32 on one thread.

usage: python make_classifiers.py    writes encoders/classifiers.safetensors beside itself

The encoders are those of make_encoders.py, with both of their layers as feature layers, and heads
of 3 and 2 classes. For each NAME:
  NAME/resized/pixel_values, features    at 16 pixels, with an interpolated position table
  NAME/pixel_values                      (2, 3, side, side), at the encoder's own size
  NAME/weight, bias                      the heads
  NAME/logprobs                          (2, 5)
"""

import os

import torch
import transformers
from safetensors.torch import save_file

HERE = os.path.dirname(os.path.abspath(__file__))
SIZES = [3, 2]


def features(name, encoder, pixels):
    """Of each layer: the class token or the attention pooling, if it has one, and the mean."""
    states = []
    layers = encoder.encoder.layer if name == "dinov2" else encoder.encoder.layers
    hooks = [layer.register_forward_hook(lambda _, __, y: states.append(y)) for layer in layers]
    output = encoder(pixels, **({} if name == "dinov2" else {"interpolate_pos_encoding": True}))
    for hook in hooks:
        hook.remove()
    parts = []
    for state in states:
        tokens = (encoder.layernorm if name == "dinov2" else encoder.post_layernorm)(state)
        if name != "siglip":
            parts += [tokens[:, 0], tokens[:, 1:].mean(1)]
        else:
            parts += [output.pooler_output] * (state is states[-1]) + [tokens.mean(1)]
    return torch.cat(parts, 1)


def golden(name):
    model = transformers.AutoModel.from_pretrained(f"{HERE}/encoders/{name}", dtype=torch.float32)
    encoder = getattr(model, "vision_model", model).eval()
    resized = torch.randn(2, 3, 16, 16)
    pixels = torch.randn(2, 3, encoder.config.image_size, encoder.config.image_size)
    pooled = features(name, encoder, pixels)
    heads = torch.nn.Linear(pooled.shape[1], sum(SIZES))
    logprobs = torch.cat([part.log_softmax(1) for part in heads(pooled).split(SIZES, 1)], 1)
    return {
        "resized/pixel_values": resized,
        "resized/features": features(name, encoder, resized),
        "pixel_values": pixels,
        "weight": heads.weight,
        "bias": heads.bias,
        "logprobs": logprobs,
    }


torch.set_num_threads(1)
torch.manual_seed(1)
save_file(
    {
        f"{name}/{key}": values.detach().contiguous()
        for name in ("dinov2", "clip", "siglip")
        for key, values in golden(name).items()
    },
    f"{HERE}/encoders/classifiers.safetensors",
    metadata={
        "torch": torch.__version__,
        "transformers": transformers.__version__,
        "generator": "make_classifiers.py",
    },
)
