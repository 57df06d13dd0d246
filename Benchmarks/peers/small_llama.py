"""A small Llama in plain PyTorch, and random data for it: the workload of fault_tolerance.py.

usage: small_llama.py FOLDER BATCH_SIZE SEQUENCE_LENGTH

FOLDER gets the model in the Hugging Face format, and one batch of data in two forms: token IDs for
PyTorch, and conversations for comd. The model does not use transformers, because importing that
library would delay every new torchft worker by several seconds.
"""

import json
import pathlib
import sys

import safetensors.torch
import torch
from torch import nn
from torch.nn import functional

VOCABULARY, HIDDEN, INTERMEDIATE, LAYERS, HEADS = 4096, 256, 768, 4, 4
HEAD_SIZE = HIDDEN // HEADS
NORM_EPSILON, ROPE_THETA = 1e-5, 1e4
SPECIAL_TOKENS = ["<unk>", "</s>"]
STOP = SPECIAL_TOKENS.index("</s>")
PROMPT_LENGTH = 2  # one word and the stop token; the loss does not cover them


def linear(inputs, outputs):
    return nn.Linear(inputs, outputs, bias=False)


def rotate(heads, cos, sin):
    first, second = heads.chunk(2, dim=-1)
    return torch.cat([first * cos - second * sin, second * cos + first * sin], dim=-1)


class Layer(nn.Module):
    def __init__(self):
        super().__init__()
        self.input_layernorm = nn.RMSNorm(HIDDEN, NORM_EPSILON)
        self.self_attn = nn.ModuleDict({f"{name}_proj": linear(HIDDEN, HIDDEN) for name in "qkvo"})
        self.post_attention_layernorm = nn.RMSNorm(HIDDEN, NORM_EPSILON)
        self.mlp = nn.Module()
        self.mlp.gate_proj = linear(HIDDEN, INTERMEDIATE)
        self.mlp.up_proj = linear(HIDDEN, INTERMEDIATE)
        self.mlp.down_proj = linear(INTERMEDIATE, HIDDEN)

    def forward(self, hidden, cos, sin):
        normed = self.input_layernorm(hidden)
        query, key, value = (
            self.self_attn[f"{name}_proj"](normed).unflatten(-1, (HEADS, -1)).transpose(1, 2)
            for name in "qkv"
        )
        attended = functional.scaled_dot_product_attention(
            rotate(query, cos, sin), rotate(key, cos, sin), value, is_causal=True
        )
        hidden = hidden + self.self_attn.o_proj(attended.transpose(1, 2).flatten(2))
        normed = self.post_attention_layernorm(hidden)
        gated = functional.silu(self.mlp.gate_proj(normed)) * self.mlp.up_proj(normed)
        return hidden + self.mlp.down_proj(gated)


class Llama(nn.Module):
    def __init__(self):
        super().__init__()
        self.model = nn.Module()
        self.model.embed_tokens = nn.Embedding(VOCABULARY, HIDDEN)
        self.model.layers = nn.ModuleList(Layer() for _ in range(LAYERS))
        self.model.norm = nn.RMSNorm(HIDDEN, NORM_EPSILON)

    def forward(self, tokens):
        """Returns the mean loss of the answers' tokens."""
        frequencies = ROPE_THETA ** -(torch.arange(0, HEAD_SIZE, 2) / HEAD_SIZE)
        angles = torch.arange(tokens.shape[1])[:, None] * frequencies
        cos, sin = angles.cos(), angles.sin()
        hidden = self.model.embed_tokens(tokens)
        for layer in self.model.layers:
            hidden = layer(hidden, cos, sin)
        hidden = self.model.norm(hidden[:, PROMPT_LENGTH - 1 : -1])
        logits = functional.linear(hidden, self.model.embed_tokens.weight)
        return functional.cross_entropy(logits.flatten(0, 1), tokens[:, PROMPT_LENGTH:].flatten())


def write_model(folder, words):
    weights = Llama().state_dict()
    for weight in weights.values():
        if weight.dim() == 2:
            weight.normal_(std=0.02)
    config = dict(
        architectures=["LlamaForCausalLM"],
        model_type="llama",
        vocab_size=VOCABULARY,
        hidden_size=HIDDEN,
        intermediate_size=INTERMEDIATE,
        num_hidden_layers=LAYERS,
        num_attention_heads=HEADS,
        max_position_embeddings=2048,
        rms_norm_eps=NORM_EPSILON,
        rope_theta=ROPE_THETA,
        tie_word_embeddings=True,
        eos_token_id=STOP,
    )
    ids = {word: number for number, word in enumerate(words)}
    tokenizer = dict(
        added_tokens=[dict(id=ids[word], content=word, special=True) for word in SPECIAL_TOKENS],
        pre_tokenizer=dict(type="Whitespace"),
        model=dict(type="WordLevel", vocab=ids, unk_token="<unk>"),
    )
    folder.mkdir(parents=True, exist_ok=True)
    safetensors.torch.save_file(weights, folder / "model.safetensors", {"format": "pt"})
    (folder / "config.json").write_text(json.dumps(config))
    (folder / "tokenizer.json").write_text(json.dumps(tokenizer))


def write_data(folder, words, batch_size, length):
    """The tokens follow comd's `plain` chat template: question, stop token, answer, stop token."""
    tokens = torch.randint(len(SPECIAL_TOKENS), VOCABULARY, (batch_size, length))
    tokens[:, [PROMPT_LENGTH - 1, -1]] = STOP
    records = []
    for number, (question, _, *answer, _) in enumerate(tokens.tolist()):
        turns = [
            {"from": "human", "value": words[question]},
            {"from": "gpt", "value": " ".join(words[token] for token in answer)},
        ]
        records.append({"id": str(number), "conversations": turns})
    (folder / "tokens.json").write_text(json.dumps(tokens.tolist()))
    (folder / "conversations.json").write_text(json.dumps(records))


def main(folder, batch_size, length):
    torch.manual_seed(1)
    words = SPECIAL_TOKENS + [f"w{number}" for number in range(len(SPECIAL_TOKENS), VOCABULARY)]
    write_model(pathlib.Path(folder, "model"), words)
    write_data(pathlib.Path(folder), words, int(batch_size), int(length))


if __name__ == "__main__":
    main(*sys.argv[1:])
