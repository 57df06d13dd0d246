#!/usr/bin/env python3
"""Fine-tunes a model with TRL on samples from comd. Use it as `engine.train` in cluster.yaml.

Requires `pip install trl`, and `peft` for --lora. Resumes from its last checkpoint.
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
    parser.add_argument(
        "--lora", type=int, metavar="RANK", help="train LoRA adapters of this rank, and merge them"
    )
    chosen = parser.parse_args()

    with open(chosen.data, encoding="utf-8") as lines:
        with_images = any(json.loads(line)["images"] for line in lines)
    dataset = Dataset.from_list(list(samples(chosen.data, with_images)))
    if with_images:
        dataset = dataset.cast_column("images", Sequence(Image()))
    lora_config = None
    if chosen.lora:
        from peft import LoraConfig

        lora_config = LoraConfig(
            r=chosen.lora, lora_alpha=2 * chosen.lora, target_modules="all-linear"
        )
    kind = AutoProcessor if with_images else AutoTokenizer
    trainer = SFTTrainer(
        model=chosen.model,
        processing_class=kind.from_pretrained(chosen.model),
        train_dataset=dataset,
        peft_config=lora_config,
        args=SFTConfig(
            output_dir=chosen.checkpoints,
            num_train_epochs=chosen.epochs,
            per_device_train_batch_size=chosen.batch,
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
    model = trainer.accelerator.unwrap_model(trainer.model)
    if chosen.lora:
        model = model.merge_and_unload()
    model.save_pretrained(chosen.out)


if __name__ == "__main__":
    main()
