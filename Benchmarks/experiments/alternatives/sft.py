"""SmolVLM-256M, fine-tuned with TRL and LoRA to answer $PROMPT."""

import json
import os

import torch
from datasets import Dataset, Image, Sequence
from peft import LoraConfig
from transformers import AutoProcessor, pipeline
from trl import SFTConfig, SFTTrainer

MODEL = "HuggingFaceTB/SmolVLM-256M-Instruct"
PROCESSOR = AutoProcessor.from_pretrained(MODEL, size={"longest_edge": 1024})


def message(role, text, *images):
    return [{"role": role, "content": [*images, {"type": "text", "text": text}]}]


def train(paths, answers):
    prompts = [message("user", os.environ["PROMPT"], {"type": "image"})] * len(paths)
    replies = [message("assistant", json.dumps(answer)) for answer in answers]
    columns = {"prompt": prompts, "completion": replies, "images": [[path] for path in paths]}
    data = Dataset.from_dict(columns).cast_column("images", Sequence(Image()))
    lora = LoraConfig(r=16, lora_alpha=32, target_modules=r".*(text_model|connector).*proj")
    recipe = dict(
        num_train_epochs=2, learning_rate=1e-3, lr_scheduler_type="cosine", warmup_steps=1
    )
    batch = dict(per_device_train_batch_size=1, gradient_accumulation_steps=4, max_length=None)
    cpu = dict(bf16=False, gradient_checkpointing=False, model_init_kwargs={"dtype": "float32"})
    args = SFTConfig(**recipe, **batch, **cpu)
    sft = SFTTrainer(MODEL, args, train_dataset=data, processing_class=PROCESSOR, peft_config=lora)
    sft.train()
    sft.model.merge_and_unload().save_pretrained("student")


def predict(paths):
    student = pipeline("image-text-to-text", "student", processor=PROCESSOR, dtype=torch.float32)
    for path in paths:
        chat = message("user", os.environ["PROMPT"], {"type": "image", "path": path})
        options = {"max_new_tokens": 96, "do_sample": False, "use_cache": True}
        yield student(text=chat, return_full_text=False, generate_kwargs=options)[0][
            "generated_text"
        ]
