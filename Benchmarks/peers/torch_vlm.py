"""`comd-dev bench train`, `prefill` and `decode` of a vision-language model, with transformers.

The image is decoded and encoded in every run, and logits are computed only where needed. Training
updates the projector and the language model or its LoRA adapters; the vision tower is frozen
unless --train-vision is given.
"""

import peft
import torch
import transformers
from PIL import Image

import measuring

PROJECTIONS = r".*(language|text)_model\..*_proj"


def inputs(processor, chosen, vocabulary, count):
    """Returns `count` sequences of `length` tokens, each after the image if there is one."""
    if chosen.image is None:
        rows = [measuring.tokens(chosen.length, vocabulary, row) for row in range(count)]
        return transformers.BatchFeature({"input_ids": torch.tensor(rows).clamp(min=32)})
    marked = (
        getattr(processor, "vision_start_token", "")
        + processor.image_token
        + getattr(processor, "vision_end_token", "")
    )
    images = [[Image.open(chosen.image)] for _ in range(count)]
    # A character that is one token even when it is repeated.
    filler = next(one for one in "a1" if len(processor.tokenizer.tokenize(one * 4)) >= 4)
    given = processor(
        text=[marked + filler * chosen.length] * count, images=images, return_tensors="pt"
    )
    for row in range(count):
        # The lowest ids are special tokens.
        given.input_ids[row, -chosen.length :] = torch.tensor(
            measuring.tokens(chosen.length, vocabulary, row)
        ).clamp(min=32)
    return given


def prepare_training(model, rank, trains_vision):
    if rank:
        peft.inject_adapter_in_model(
            peft.LoraConfig(r=rank, lora_alpha=rank, target_modules=PROJECTIONS), model
        )
    for name, weight in model.named_parameters():
        is_language = "visual" not in name and "vision_model" not in name
        is_projector = "merger" in name or "connector" in name
        is_trained = is_projector or ("lora_" in name if rank else is_language)
        weight.requires_grad_(is_trained or trains_vision)
    model.train()


def main():
    parser = measuring.reading_options(__doc__, works=["train", "prefill", "decode"])
    parser.add_argument("--image")
    parser.add_argument("--batch", type=int, default=1)
    parser.add_argument("--lora", type=int)
    parser.add_argument("--train-vision", action="store_true")
    chosen = parser.parse_args()
    torch.set_num_threads(chosen.threads)
    dtype = {"f32": torch.float32, "bf16": torch.bfloat16}[chosen.precision]
    model = transformers.AutoModelForImageTextToText.from_pretrained(chosen.model, dtype=dtype)
    processor = transformers.AutoProcessor.from_pretrained(chosen.model)
    chosen.vocabulary = model.config.text_config.vocab_size
    version = f"transformers {transformers.__version__} on PyTorch {torch.__version__}"

    def step():
        model.zero_grad(set_to_none=False)
        given = inputs(processor, chosen, chosen.vocabulary, chosen.batch).to(dtype)
        logits = model(**given, use_cache=False, logits_to_keep=chosen.length + 1).logits[:, :-1]
        targets = given.input_ids[:, -logits.shape[1] :]
        torch.nn.functional.cross_entropy(
            logits.flatten(0, 1).float(), targets.flatten()
        ).backward()

    @torch.inference_mode()
    def read():
        model(**inputs(processor, chosen, chosen.vocabulary, 1).to(dtype), logits_to_keep=1)

    @torch.inference_mode()
    def answer(prompts, count):
        ids = torch.tensor(prompts).clamp(min=32)
        model.generate(
            ids,
            attention_mask=torch.ones_like(ids),
            max_new_tokens=count,
            do_sample=False,
            eos_token_id=None,
        )

    if chosen.work == "train":
        prepare_training(model, chosen.lora, chosen.train_vision)
        measuring.measure("train", "tok/s", chosen.batch * chosen.length, chosen, version, step)
    elif chosen.work == "prefill":
        measuring.measure("prefill", "tok/s", chosen.length, chosen, version, read)
    else:
        measuring.measure_answers(chosen, version, answer)


main()
