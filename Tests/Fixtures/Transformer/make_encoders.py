#!/usr/bin/env python3
"""Features of vision encoders, computed by transformers in f32 on one thread.

usage: python make_encoders.py                    writes encoders/ beside itself
       python make_encoders.py MODEL IMAGE OUT    the features of one image file, with any encoder

encoders/NAME/ is a small random model as it is published: DINOv2 on its own, and CLIP and SigLIP
with their text encoders. encoders/golden.safetensors has, for these and for the towers of some
VLMs of make_golden.py:
  NAME/pixel_values  (images, 3, H, W)
  NAME/features      (images, tokens, hidden size): the last layer's output after the final norm
"""

import os
import sys

import torch
import transformers
from PIL import Image
from safetensors.torch import save_file
from transformers import AutoImageProcessor, AutoModel

HERE = os.path.dirname(os.path.abspath(__file__))
VERSIONS = {
    "torch": torch.__version__,
    "transformers": transformers.__version__,
    "generator": "make_encoders.py",
}
SHAPE = dict(hidden_size=12, num_hidden_layers=2, num_attention_heads=3, patch_size=4)
VISION = dict(SHAPE, intermediate_size=20, image_size=12)
TEXT = dict(
    vocab_size=4,
    hidden_size=4,
    intermediate_size=4,
    num_hidden_layers=1,
    num_attention_heads=1,
    max_position_embeddings=4,
    bos_token_id=0,
    eos_token_id=1,
    pad_token_id=1,
)


def features(model, pixels):
    tower = getattr(model, "vision_tower", None) or getattr(model, "vision_model", model)
    hidden = tower(pixels).last_hidden_state
    if tower.config.model_type == "clip_vision_model":
        # transformers normalizes only CLIP's class token, as `pooler_output`.
        hidden = tower.post_layernorm(hidden)
    return hidden.contiguous()


def write_fixtures():
    configs = {
        "dinov2": transformers.Dinov2Config(**SHAPE, mlp_ratio=2, image_size=20),
        "clip": transformers.CLIPConfig(vision_config=VISION, text_config=TEXT, projection_dim=4),
        "siglip": transformers.SiglipConfig(vision_config=VISION, text_config=TEXT),
    }
    torch.manual_seed(1)
    for name, config in configs.items():
        model = AutoModel.from_config(config)
        for parameter in model.parameters():
            parameter.copy_((parameter == 1).float() + 0.3 * torch.randn(parameter.shape))
        model.save_pretrained(os.path.join(HERE, "encoders", name))
    tensors = {}
    for name in [f"encoders/{name}" for name in configs] + ["llava-clip", "smolvlm", "internvl"]:
        model = AutoModel.from_pretrained(os.path.join(HERE, name), dtype=torch.float32).eval()
        size = getattr(model.config, "vision_config", model.config).image_size
        side = size if isinstance(size, int) else size[0]
        # DINOv2 interpolates its position embeddings.
        pixels = torch.randn((2, 3, 12, 28) if "dinov2" in name else (2, 3, side, side))
        tensors[f"{name}/pixel_values"] = pixels
        tensors[f"{name}/features"] = features(model, pixels)
    save_file(tensors, os.path.join(HERE, "encoders", "golden.safetensors"), metadata=VERSIONS)


def write_features(folder, image, out):
    processor = AutoImageProcessor.from_pretrained(folder, backend="pil")
    pixels = processor(Image.open(image), return_tensors="pt").pixel_values
    model = AutoModel.from_pretrained(folder, dtype=torch.float32).eval()
    save_file({"features": features(model, pixels)}, out, metadata=VERSIONS)


torch.set_num_threads(1)
with torch.no_grad():
    if sys.argv[1:]:
        write_features(*sys.argv[1:])
    else:
        write_fixtures()
