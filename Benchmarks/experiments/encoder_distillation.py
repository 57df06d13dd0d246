#!/usr/bin/env python3
"""Trains a shrunk SmolVLM's vision encoder and projector to reproduce the original's image tokens.

usage: encoder_distillation.py ORIGINAL SHRUNK OUT IMAGE...

A PyTorch prototype that shrink.py calls. Both models must give the same number of image tokens.
"""

import pathlib
import shutil
import sys

import safetensors.torch
import torch
import transformers
from PIL import Image

EPOCHS, BATCH = 2, 4
# By a part of the parameter's name; the first match counts.
LEARNING_RATES = {"position_embedding": 2e-3, "patch_embedding": 1e-4, "connector": 1e-4, "": 5e-5}


class Encoder(torch.nn.Module):
    """Image files → image tokens (images, tokens, the language model's hidden size)."""

    def __init__(self, folder):
        super().__init__()
        model = transformers.AutoModel.from_pretrained(folder, dtype=torch.float32)
        self.vision_model, self.connector = model.vision_model, model.connector
        self.processor = transformers.AutoProcessor.from_pretrained(folder).image_processor

    @torch.autocast("cpu", torch.bfloat16)
    def forward(self, files):
        batch = self.processor([[Image.open(file)] for file in files], return_tensors="pt")
        return self.connector(self.vision_model(batch.pixel_values[:, 0]).last_hidden_state).float()


def train(encoder, files, targets):
    groups = [
        {"params": [weight], "lr": next(v for k, v in LEARNING_RATES.items() if k in name)}
        for name, weight in encoder.named_parameters()
    ]
    optimizer = torch.optim.AdamW(groups, betas=(0.9, 0.98), weight_decay=0, fused=True)
    batches = [batch for _ in range(EPOCHS) for batch in torch.randperm(len(files)).split(BATCH)]
    schedule = transformers.get_cosine_schedule_with_warmup(optimizer, 8, len(batches))
    variance = targets.flatten(0, 1).var(0).mean()
    for step, batch in enumerate(batches, 1):
        error = encoder([files[index] for index in batch]) - targets[batch]
        loss = error.square().mean() / variance
        optimizer.zero_grad()
        loss.backward()
        torch.nn.utils.clip_grad_norm_(encoder.parameters(), 1)
        optimizer.step()
        schedule.step()
        print(f"step {step} of {len(batches)}: loss {loss.item():.3f}", file=sys.stderr)


def main(original, shrunk, out, *files):
    torch.manual_seed(1)
    with torch.no_grad():
        reference = Encoder(original)
        targets = torch.cat([reference([file]) for file in files])
    encoder = Encoder(shrunk)
    train(encoder, files, targets)
    unfinished = pathlib.Path(shutil.copytree(shrunk, out + ".unfinished", dirs_exist_ok=True))
    weights = safetensors.torch.load_file(f"{shrunk}/model.safetensors")
    trained = {f"model.{name}": weight for name, weight in encoder.state_dict().items()}
    assert trained.keys() <= weights.keys(), "the file names its tensors differently"
    safetensors.torch.save_file(
        weights | trained, unfinished / "model.safetensors", {"format": "pt"}
    )
    unfinished.rename(out)


if __name__ == "__main__":
    main(*sys.argv[1:])
