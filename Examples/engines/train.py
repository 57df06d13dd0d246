#!/usr/bin/env python3
"""Fine-tunes a model with TRL. Use it as `engine.train` in cluster.yaml.

As in the paper, it trains the projector and all weights of the language model. Under `torchrun`, it
shards them with FSDP. It resumes from its last complete checkpoint. Each process first loads the
whole model, which takes 4 bytes of the host's memory for each parameter.

Requires `pip install trl`. For LoRA, use `comd run --device`.
"""

import argparse
import json
import os
import pathlib

import torch
import transformers
from datasets import Dataset, Image, Sequence
from transformers import AutoConfig, AutoProcessor, AutoTokenizer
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


def last_checkpoint(folder):
    """A kill can leave an incomplete one. The trainer's state is the last file that is written."""
    states = [
        path
        for path in pathlib.Path(folder).glob("checkpoint-*/trainer_state.json")
        if path.stat().st_size
    ]
    last = max(states, key=lambda path: int(path.parent.name.partition("-")[2]), default=None)
    return last and str(last.parent)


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
    parser.add_argument("--save-steps", type=int, default=100)
    chosen = parser.parse_args()

    with open(chosen.data, encoding="utf-8") as lines:
        have_images = {bool(json.loads(line)["images"]) for line in lines}
    with_images = any(have_images)
    dataset = Dataset.from_list(list(samples(chosen.data, with_images)))
    if with_images:
        dataset = dataset.cast_column("images", Sequence(Image()))
    devices = int(os.environ.get("WORLD_SIZE", 1))
    if chosen.batch % devices:
        parser.error(f"finetune.batch_size must be a multiple of the {devices} devices")
    # A rank without an image would skip the vision encoder, whose shards the others wait for.
    if devices > 1 and len(have_images) > 1:
        parser.error("with FSDP, either all samples need an image, or none: use one device")
    kind = AutoProcessor if with_images else AutoTokenizer
    architecture = getattr(transformers, AutoConfig.from_pretrained(chosen.model).architectures[0])
    # In bf16, most of AdamW's updates would be rounded away. Autocast still computes in it.
    model = architecture.from_pretrained(chosen.model, dtype=torch.float32)
    if with_images:
        # Qwen's projector, the merger, is a part of its vision encoder.
        for name, parameter in model.get_encoder("image").named_parameters():
            parameter.requires_grad_("merger" in name)
    trainer = SFTTrainer(
        model=model,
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
            save_steps=chosen.save_steps,
            save_total_limit=1,
            report_to=[],
            bf16=torch.cuda.is_available(),
            use_cpu=not torch.cuda.is_available(),
            fsdp=devices > 1,
        ),
    )
    trainer.train(resume_from_checkpoint=last_checkpoint(chosen.checkpoints))
    trainer.save_model(chosen.out)


if __name__ == "__main__":
    main()
