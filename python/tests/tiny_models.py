"""Builds tiny random models for the PyTorch engine, mostly of families that only it has.

They have their families' real processors and architectures, a byte-level tokenizer, and ChatML as
their chat template.

usage: tiny_models.py FOLDER
"""

import json
import pathlib
import sys

import tokenizers
import torch
import transformers

END_OF_TURN = "<|im_end|>"
BASIC_TOKENS = ["<pad>", "<s>", "<|im_start|>", END_OF_TURN]
QWEN_TOKENS = {
    "vision_start": "<|vision_start|>",
    "image": "<|image_pad|>",
    "vision_end": "<|vision_end|>",
    "video": "<|video_pad|>",
}


def make_tokenizer(tokens=(), **named_tokens):
    alphabet = sorted(tokenizers.pre_tokenizers.ByteLevel.alphabet())
    vocabulary = {character: index for index, character in enumerate(alphabet)}
    backend = tokenizers.Tokenizer(tokenizers.models.BPE(vocabulary, merges=[]))
    backend.pre_tokenizer = tokenizers.pre_tokenizers.ByteLevel(add_prefix_space=False)
    backend.decoder = tokenizers.decoders.ByteLevel()
    backend.add_special_tokens([*BASIC_TOKENS, *tokens, *named_tokens.values()])
    return transformers.PreTrainedTokenizerFast(
        tokenizer_object=backend,
        pad_token="<pad>",
        bos_token="<s>",
        eos_token=END_OF_TURN,
        extra_special_tokens=named_tokens,
    )


def chat_template(image_placeholder):
    return (
        "{% for message in messages %}<|im_start|>{{ message.role }}\n"
        "{% for part in message.content %}"
        f"{{{{ part.text if part.type == 'text' else '{image_placeholder}' }}}}"
        "{% endfor %}<|im_end|>\n{% endfor %}"
        "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"
    )


def text_config(tokenizer, **settings):
    return {
        "vocab_size": len(tokenizer),
        "hidden_size": 32,
        "intermediate_size": 48,
        "num_hidden_layers": 2,
        "num_attention_heads": 2,
        "num_key_value_heads": 1,
        "max_position_embeddings": 512,
        "initializer_range": 0.2,
        "pad_token_id": tokenizer.pad_token_id,
        "bos_token_id": tokenizer.bos_token_id,
        "eos_token_id": tokenizer.eos_token_id,
    } | settings


def token_ids(tokenizer, names):
    return {f"{name}_token_id": tokenizer.convert_tokens_to_ids(names[name]) for name in names}


def qwen_processor(processor_type, video_processor):
    return processor_type(
        image_processor=transformers.Qwen2VLImageProcessor(
            patch_size=4, size={"shortest_edge": 64, "longest_edge": 1024}
        ),
        tokenizer=make_tokenizer(QWEN_TOKENS.values()),
        video_processor=video_processor,
        chat_template=chat_template("<|vision_start|><|image_pad|><|vision_end|>"),
    )


def qwen2_5_vl():
    """Multimodal RoPE, and a projector inside the vision encoder."""
    processor = qwen_processor(
        transformers.Qwen2_5_VLProcessor, transformers.Qwen2VLVideoProcessor()
    )
    tokenizer = processor.tokenizer
    rope = {"rope_type": "default", "rope_theta": 100.0, "mrope_section": [4, 2, 2]}
    config = transformers.Qwen2_5_VLConfig(
        text_config=text_config(tokenizer, rope_parameters=rope),
        vision_config={
            "depth": 2,
            "hidden_size": 16,
            "intermediate_size": 16,
            "num_heads": 2,
            "patch_size": 4,
            "out_hidden_size": 32,
            "window_size": 16,
            "fullatt_block_indexes": [1],
        },
        **token_ids(tokenizer, QWEN_TOKENS),
    )
    return processor, config


def qwen3_5():
    """Gated DeltaNet, which is recurrent, in place of some attention layers."""
    processor = qwen_processor(transformers.Qwen3VLProcessor, transformers.Qwen3VLVideoProcessor())
    rope = {"rope_type": "default", "rope_theta": 100.0, "partial_rotary_factor": 0.5}
    config = transformers.Qwen3_5Config(
        text_config=text_config(
            processor.tokenizer,
            head_dim=16,
            num_hidden_layers=4,
            layer_types=[*3 * ["linear_attention"], "full_attention"],
            linear_key_head_dim=8,
            linear_value_head_dim=8,
            linear_num_key_heads=2,
            linear_num_value_heads=2,
            rope_parameters=rope | {"mrope_section": [2, 1, 1], "mrope_interleaved": True},
        ),
        vision_config={
            "depth": 1,
            "hidden_size": 16,
            "intermediate_size": 16,
            "num_heads": 2,
            "patch_size": 4,
            "out_hidden_size": 32,
            "num_position_embeddings": 64,
        },
        **token_ids(processor.tokenizer, QWEN_TOKENS),
    )
    return processor, config


def llava_1_5():
    """The paper's student: CLIP's last layer but one, without its class token, and Llama."""
    tokenizer = make_tokenizer(image_token="<image>")
    processor = transformers.LlavaProcessor(
        image_processor=transformers.CLIPImageProcessor(size={"shortest_edge": 16}, crop_size=16),
        tokenizer=tokenizer,
        patch_size=4,
        vision_feature_select_strategy="default",
        num_additional_image_tokens=1,
        chat_template=chat_template("<image>\\n"),
    )
    config = transformers.LlavaConfig(
        text_config=text_config(tokenizer, model_type="llama"),
        vision_config={
            "model_type": "clip_vision_model",
            "hidden_size": 16,
            "intermediate_size": 16,
            "num_hidden_layers": 2,
            "num_attention_heads": 2,
            "image_size": 16,
            "patch_size": 4,
        },
        image_token_index=tokenizer.convert_tokens_to_ids("<image>"),
        image_seq_length=16,
    )
    return processor, config


def gemma4():
    """Per-layer embeddings, a sliding window, and an encoder whose layers PEFT rejects."""
    names = {"image": "<|image|>", "boi": "<|image>", "eoi": "<image|>"}
    names |= {"audio": "<|audio|>", "video": "<|video|>"}
    tokenizer = make_tokenizer(
        boa_token="<|audio>",
        eoa_token="<audio|>",
        **{f"{name}_token": token for name, token in names.items()},
    )
    processor = transformers.Gemma4Processor(
        feature_extractor=transformers.Gemma4AudioFeatureExtractor(),
        image_processor=transformers.Gemma4ImageProcessor(patch_size=4, max_soft_tokens=70),
        tokenizer=tokenizer,
        video_processor=transformers.Gemma4VideoProcessor(),
        chat_template=chat_template(names["image"]),
    )
    config = transformers.Gemma4Config(
        text_config=text_config(
            tokenizer,
            head_dim=16,
            global_head_dim=16,
            layer_types=["sliding_attention", "full_attention"],
            sliding_window=16,
            vocab_size_per_layer_input=len(tokenizer),
            hidden_size_per_layer_input=8,
        ),
        vision_config={
            "hidden_size": 16,
            "intermediate_size": 16,
            "num_hidden_layers": 1,
            "num_attention_heads": 2,
            "num_key_value_heads": 2,
            "head_dim": 8,
            "patch_size": 4,
            "position_embedding_size": 128,
        },
        audio_config=None,
        **token_ids(tokenizer, names),
    )
    return processor, config


def lfm2_vl():
    """Convolutions in place of some attention layers, and other names for its linear layers."""
    markers = ["<|image_start|>", "<|image_end|>", "<|img_thumbnail|>"]
    tokenizer = make_tokenizer(markers, image_token="<image>")
    processor = transformers.Lfm2VlProcessor(
        image_processor=transformers.Lfm2VlImageProcessor(
            min_image_tokens=4, max_image_tokens=16, tile_size=128, do_image_splitting=False
        ),
        tokenizer=tokenizer,
        chat_template=chat_template("<image>"),
    )
    config = transformers.Lfm2VlConfig(
        text_config=text_config(
            tokenizer,
            model_type="lfm2",
            layer_types=["conv", "full_attention"],
            block_auto_adjust_ff_dim=False,
        ),
        vision_config={
            "model_type": "siglip2_vision_model",
            "hidden_size": 16,
            "intermediate_size": 16,
            "num_hidden_layers": 1,
            "num_attention_heads": 2,
            "vision_use_head": False,
        },
        projector_hidden_size=32,
        **token_ids(tokenizer, {"image": "<image>"}),
    )
    return processor, config


FAMILIES = {family.__name__: family for family in (qwen2_5_vl, qwen3_5, llava_1_5, gemma4, lfm2_vl)}


def save_all(folder):
    """Writes a subfolder for each family, and returns them by name."""
    folders = {name: pathlib.Path(folder, name) for name in FAMILIES}
    for name, family in FAMILIES.items():
        processor, config = family()
        torch.manual_seed(0)
        transformers.AutoModelForImageTextToText.from_config(config).save_pretrained(folders[name])
        processor.save_pretrained(folders[name])
    split_processor_config(folders["qwen2_5_vl"])
    return folders


def split_processor_config(folder):
    """Gives a model the older layout of files, which most models on the Hub have."""
    combined = json.loads((folder / "processor_config.json").read_text())
    (folder / "processor_config.json").unlink()
    for part, name in [("image", "preprocessor"), ("video", "video_preprocessor")]:
        config = combined[f"{part}_processor"] | {"processor_class": combined["processor_class"]}
        (folder / f"{name}_config.json").write_text(json.dumps(config))
    tokenizer = json.loads((folder / "tokenizer_config.json").read_text())
    tokenizer.pop("processor_class", None)
    (folder / "tokenizer_config.json").write_text(json.dumps(tokenizer))


if __name__ == "__main__":
    save_all(sys.argv[1])
