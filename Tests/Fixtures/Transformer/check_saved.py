#!/usr/bin/env python3
"""Loads model folders saved by comd with transformers, and compares the logits.

usage: python check_saved.py FOLDER LOGITS.safetensors TOKENS [IMAGE] [+ FOLDER ...]
       (TOKENS like 1,2,3)

LOGITS is the output of `comd-dev parity logits --model FOLDER --tokens TOKENS [--image IMAGE]`.
TOKENS contains the image token once. IMAGE is an image file, or a .safetensors file with its
`pixel_values` and, for tiled images, `image_sizes`.

Prints the maximum difference relative to the largest logit. Fails if it is 1e-4 or more, or if the
folder has missing or unexpected tensors.
"""

import os
import sys

import torch
from safetensors.torch import load_file
from transformers import (
    AutoConfig,
    AutoImageProcessor,
    AutoModelForCausalLM,
    AutoTokenizer,
    LlavaForConditionalGeneration,
    LlavaNextForConditionalGeneration,
)


def check(folder, logits_path, tokens, image=None):
    tokens = [int(t) for t in tokens.split(",")]
    config = AutoConfig.from_pretrained(folder)
    kinds = {
        "llava": LlavaForConditionalGeneration,
        "llava_next": LlavaNextForConditionalGeneration,
    }
    kind = kinds.get(config.model_type, AutoModelForCausalLM)
    model, report = kind.from_pretrained(folder, dtype=torch.float32, output_loading_info=True)
    problems = {k: v for k, v in report.items() if v}
    print("loading:", problems)
    inputs = {}
    found = load_file(logits_path)["logits"]
    if config.model_type in kinds:
        # With tiles, the number of image tokens depends on the image.
        count = config.image_seq_length
        if config.model_type == "llava_next":
            count = len(found) - len(tokens) + 1
        tokens = [t for t in tokens for _ in range(count if t == config.image_token_index else 1)]
    if image and image.endswith(".safetensors"):
        inputs = load_file(image)
        if "image_sizes" in inputs:
            inputs["image_sizes"] = inputs["image_sizes"].long()
    elif image:
        from PIL import Image

        processor = AutoImageProcessor.from_pretrained(folder)
        inputs = processor(images=Image.open(image).convert("RGB"), return_tensors="pt")
    if os.path.exists(os.path.join(folder, "tokenizer.json")):
        tokenizer = AutoTokenizer.from_pretrained(folder)
        print("tokenizer:", tokenizer("Hello there, 42!")["input_ids"])
    with torch.no_grad():
        expected = model(input_ids=torch.tensor([tokens]), **inputs).logits[0]
    difference = (found - expected).abs().max() / expected.abs().max()
    print(
        f"{config.model_type}: {tuple(found.shape)} logits, "
        f"largest relative difference {difference:.2e}"
    )
    return difference < 1e-4 and not problems


groups = [[]]
for argument in sys.argv[1:]:
    if argument == "+":
        groups.append([])
    else:
        groups[-1].append(argument)
passed = [check(*group) for group in groups]
sys.exit(0 if all(passed) else 1)
