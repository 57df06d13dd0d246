#!/usr/bin/env python3
"""Text embeddings of a SigLIP dual encoder, computed by transformers in f32 on one thread.

usage: python make_text_tower.py

It writes encoders/siglip-with-tokenizer/, a small random model, and encoders/text.json, which has
some texts and their embeddings: (texts, projection size).
"""

import json
import pathlib

import tokenizers
import torch
import transformers

ENCODERS = pathlib.Path(__file__).resolve().parent / "encoders"
WORDS = [
    "<pad>",
    "<eos>",
    "<unk>",
    "this",
    "is",
    "a",
    "photo",
    "of",
    ".",
    "red",
    "green",
    "blue",
    "circle",
    "square",
    "triangle",
]
POSITIONS = 12
# The third has an unknown word, and the last one is truncated.
TEXTS = ["this is a photo of red.", "A Blue SQUARE", "a zebra", "", "red circle " * 9]


def make_tokenizer():
    vocabulary = {word: index for index, word in enumerate(WORDS)}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.WordLevel(vocabulary, "<unk>"))
    tokenizer.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    tokenizer.post_processor = tokenizers.processors.TemplateProcessing(
        single="$A <eos>", special_tokens=[("<eos>", 1)]
    )
    return transformers.PreTrainedTokenizerFast(
        tokenizer_object=tokenizer, pad_token="<pad>", eos_token="<eos>", unk_token="<unk>"
    )


def make_model():
    layers = dict(intermediate_size=20, num_hidden_layers=2, num_attention_heads=2)
    vision = dict(layers, hidden_size=12, patch_size=4, image_size=12)
    text = dict(layers, hidden_size=8, projection_size=12, vocab_size=len(WORDS))
    text |= dict(max_position_embeddings=POSITIONS, bos_token_id=None, eos_token_id=1)
    config = transformers.SiglipConfig(vision_config=vision, text_config=text)
    model = transformers.AutoModel.from_config(config).eval()
    for parameter in model.parameters():
        parameter.copy_((parameter == 1).float() + 0.3 * torch.randn(parameter.shape))
    return model


@torch.no_grad()
def main():
    torch.set_num_threads(1)
    torch.manual_seed(1)
    tokenizer, model = make_tokenizer(), make_model()
    for part in (tokenizer, model):
        part.save_pretrained(ENCODERS / "siglip-with-tokenizer")
    lowercase = [text.lower() for text in TEXTS]
    inputs = tokenizer(lowercase, padding="max_length", truncation=True, max_length=POSITIONS)
    golden = {
        "generator": "make_text_tower.py",
        "transformers": transformers.__version__,
        "texts": TEXTS,
        "embeddings": model.text_model(torch.tensor(inputs.input_ids)).pooler_output.tolist(),
    }
    (ENCODERS / "text.json").write_text(json.dumps(golden) + "\n")


main()
