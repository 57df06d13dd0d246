#!/usr/bin/env python3
"""Fine-tunes all weights of a model with TRL. Use it as `engine.train` in cluster.yaml.

Requires `pip install trl`. Resumes from its last checkpoint. For LoRA, use `comd run --device`.
"""

import argparse
import json
import os

import torch
from datasets import Dataset, Image, Sequence
from transformers import AutoProcessor, AutoTokenizer
from trl import SFTConfig, SFTTrainer


def samples(path, with_images):
    """Yields a prompt-completion sample per assistant message. Only completions are trained on."""
    with open(path, encoding="utf-8") as lines:
        conversations = [json.loads(line) for line in lines]
    for conversation in conversations:
        messages = conversation["messages"]
        # An answer with weight 0 is context for later ones.
        weights = [message.pop("weight", 1) for message in messages]
        if not with_images:
            # The chat templates of text models expect strings.
            for message in messages:
                message["content"] = "\n".join(part["text"] for part in message["content"])
        for place, message in enumerate(messages):
            if message["role"] == "assistant" and weights[place]:
                sample = {"prompt": messages[:place], "completion": [message]}
                if with_images:
                    parts = [part for earlier in messages[:place] for part in earlier["content"]]
                    shown = sum(part["type"] == "image" for part in parts)
                    sample["images"] = conversation["images"][:shown]
                yield sample


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--model", required=True)
    parser.add_argument("--data", required=True)
    parser.add_argument("--out", required=True)
    parser.add_argument("--checkpoints", default="checkpoints")
    parser.add_argument("--epochs", type=float, default=1)
    parser.add_argument("--batch", type=int, default=16)
    parser.add_argument("--learning-rate", type=float, default=2e-5)
    parser.add_argument("--seed", type=int, default=0)
    chosen = parser.parse_args()

    with open(chosen.data, encoding="utf-8") as lines:
        with_images = any(json.loads(line)["images"] for line in lines)
    dataset = Dataset.from_list(list(samples(chosen.data, with_images)))
    if with_images:
        dataset = dataset.cast_column("images", Sequence(Image()))
    devices = int(os.environ.get("WORLD_SIZE", 1))
    if chosen.batch % devices:
        parser.error(f"finetune.batch_size must be a multiple of the {devices} devices")
    kind = AutoProcessor if with_images else AutoTokenizer
    trainer = SFTTrainer(
        model=chosen.model,
        processing_class=kind.from_pretrained(chosen.model),
        train_dataset=dataset,
        args=SFTConfig(
            output_dir=chosen.checkpoints,
            num_train_epochs=chosen.epochs,
            per_device_train_batch_size=chosen.batch // devices,
            learning_rate=chosen.learning_rate,
            lr_scheduler_type="cosine",
            seed=chosen.seed,
            max_length=None,
            save_steps=100,
            save_total_limit=1,
            report_to=[],
            bf16=torch.cuda.is_available(),
        ),
    )
    has_checkpoint = os.path.isdir(chosen.checkpoints) and os.listdir(chosen.checkpoints)
    trainer.train(resume_from_checkpoint=bool(has_checkpoint))
    trainer.save_model(chosen.out)


if __name__ == "__main__":
    main()
