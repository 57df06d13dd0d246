"""`comd-dev bench answer` with OpenVINO: SmolVLM at one tile, with all requests in one batch.

The vision encoder is openvino_encoder.py's, in int8. --precision is the language model's: `float`,
or `int8` for 8-bit weights with dynamically quantized activations. The answers go to stderr.
"""

import pathlib
import sys

import numpy
import openvino
import torch
import transformers
from PIL import Image

import measuring
import openvino_encoder


class Decoder(torch.nn.Module):
    """A Llama language model whose KV cache is an input and an output."""

    def __init__(self, model):
        super().__init__()
        self.text, self.head = model.model.text_model, model.lm_head

    def forward(self, hidden, cos, sin, mask, cache):
        """hidden (batch, new tokens, size) → the last token's logits, then keys and values."""
        size = self.text.config.head_dim
        group = self.text.config.num_attention_heads // self.text.config.num_key_value_heads

        def heads(x):
            return x.reshape(x.shape[0], x.shape[1], -1, size).transpose(1, 2)

        def rotated(x):
            return x * cos + torch.cat([-x[..., size // 2 :], x[..., : size // 2]], -1) * sin

        def shared(x):
            return x[:, :, None].expand(-1, -1, group, -1, -1).flatten(1, 2)

        kept = []
        for layer, keys, values in zip(self.text.layers, cache[::2], cache[1::2], strict=True):
            attention, x = layer.self_attn, layer.input_layernorm(hidden)
            keys = torch.cat([keys, rotated(heads(attention.k_proj(x)))], 2)
            values = torch.cat([values, heads(attention.v_proj(x))], 2)
            x = torch.nn.functional.scaled_dot_product_attention(
                rotated(heads(attention.q_proj(x))), shared(keys), shared(values), mask
            )
            hidden = hidden + attention.o_proj(x.transpose(1, 2).flatten(2))
            hidden = hidden + layer.mlp(layer.post_attention_layernorm(hidden))
            kept += [keys, values]
        return self.head(self.text.norm(hidden[:, -1])), *kept


def empty_cache(config, batch):
    shape = batch, config.num_key_value_heads, 0, config.head_dim
    return [numpy.zeros(shape, numpy.float32)] * (2 * config.num_hidden_layers)


def positions(model, first, count):
    """The rotary embedding and the causal mask of `count` tokens from position `first` on."""
    cos, sin = model.model.text_model.rotary_emb(
        torch.zeros(1), torch.arange(first, first + count)[None]
    )
    mask = torch.full((count, first + count), -1e9).triu(first + 1)
    return [x[None].numpy() for x in (cos, sin, mask[None])]


def converted_decoder(chosen, model):
    path = pathlib.Path(f"{chosen.model}.decoder-{chosen.precision}.xml")
    if path.exists():
        return path
    config = model.config.text_config
    cache = torch.zeros(2, config.num_key_value_heads, 5, config.head_dim)
    example = [torch.zeros(2, 3, config.hidden_size), *map(torch.tensor, positions(model, 5, 3))]
    example.append([cache.clone() for _ in empty_cache(config, 2)])
    free = torch.export.Dim.DYNAMIC
    shapes = [{0: free, 1: free}, {2: free}, {2: free}, {2: free, 3: free}]
    shapes.append([{0: free, 2: free}] * len(example[-1]))
    program = torch.export.export(Decoder(model).eval(), tuple(example), dynamic_shapes=shapes)
    converted = openvino.convert_model(program)
    if chosen.precision == "int8":
        import nncf

        converted = nncf.compress_weights(converted)
    openvino.save_model(converted, path, compress_to_fp16=False)
    return path


@torch.no_grad()
def main():
    chosen = measuring.answer_options(__doc__).parse_args()
    torch.set_num_threads(1)
    processor = transformers.AutoProcessor.from_pretrained(chosen.model)
    model = transformers.AutoModelForImageTextToText.from_pretrained(
        chosen.model, dtype=torch.float32
    )
    encoder = openvino_encoder.compiled_encoder(chosen, processor.image_processor, "int8")
    # Activations are quantized dynamically only if the other operations are in f32.
    floats = "f32" if chosen.precision == "int8" else "int8"
    decoder = openvino_encoder.compiled(converted_decoder(chosen, model), floats, chosen.threads)
    embedding = model.get_input_embeddings().weight.numpy()
    content = [{"type": "image"}, {"type": "text", "text": chosen.prompt}]
    text = processor.apply_chat_template(
        [{"role": "user", "content": content}], add_generation_prompt=True
    )
    ids = processor(text=text, images=[Image.open(chosen.images[0])]).input_ids[0]
    ids, batch = numpy.array(ids), len(chosen.images)

    def answer():
        hidden = numpy.repeat(embedding[ids][None], batch, 0)
        pixels = openvino_encoder.pixel_values(processor.image_processor, chosen.images)
        for row, image in zip(hidden, pixels, strict=True):
            row[ids == model.config.image_token_id] = encoder(image)[0][0]
        cache, first, tokens = empty_cache(model.config.text_config, batch), 0, []
        for _ in range(chosen.generate):
            inputs = [hidden, *positions(model, first, hidden.shape[1]), *cache]
            logits, *cache = decoder(inputs).to_tuple()
            tokens.append(logits.argmax(-1))
            hidden, first = embedding[tokens[-1]][:, None], first + hidden.shape[1]
        print(processor.batch_decode(numpy.stack(tokens, 1)), file=sys.stderr)

    measuring.measure("answer", "img/s", batch, chosen, openvino_encoder.VERSION, answer)


main()
