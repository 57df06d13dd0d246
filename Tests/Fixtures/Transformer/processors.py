"""Small vision-language models with their processors, for make_golden.py.

Besides the golden values, each folder gets a tokenizer, a chat template equivalent to the model
family's, the golden sample's images, and dialogues.json. That file holds token ids from
`apply_chat_template` and, for images of unusual sizes, the count and sum of squares of their pixel
values.
"""

import json
import os

import numpy
import transformers as hf
from PIL import Image
from tokenizers import Regex, Tokenizer, decoders, models, pre_tokenizers, processors

SIZES = [(1, 1), (7, 5), (40, 40), (23, 61), (200, 90), (3, 500), (333, 2), (18, 30)]


def pattern_image(height, width):
    """A pattern that the Swift tests can reproduce."""
    index = numpy.arange(3 * height * width, dtype=numpy.int64)
    return Image.fromarray((index * index // 7 % 251).astype("uint8").reshape(height, width, 3))


def tokenizer(specials, adds_begin=False, **roles):
    """One token per letter. Consecutive newlines merge, as in real vocabularies."""
    merges = [("Ċ", "Ċ"), ("ĊĊ", "Ċ"), ("Ġ", "A"), ("e", "r")]
    words = (
        specials
        + [chr(code) for code in range(33, 127)]
        + ["Ġ", "Ċ"]
        + ["".join(pair) for pair in merges]
    )
    inner = Tokenizer(models.BPE({word: index for index, word in enumerate(words)}, merges))
    inner.pre_tokenizer, inner.decoder = (
        pre_tokenizers.ByteLevel(add_prefix_space=False),
        decoders.ByteLevel(),
    )
    inner.add_special_tokens(specials)
    if adds_begin:
        inner.post_processor = processors.TemplateProcessing(
            specials[0] + " $A", special_tokens=[(specials[0], 0)]
        )
    return hf.PreTrainedTokenizerFast(
        tokenizer_object=inner,
        bos_token=specials[0],
        eos_token=specials[1],
        pad_token=specials[1],
        extra_special_tokens=roles,
    )


def content(image, message="m", trim=""):
    return (
        (
            "{% if M.content is string %}{{ M.content T }}{% else %}{% for p in M.content %}"
            "{{ p.text T if p.type == 'text' else P }}{% endfor %}{% endif %}"
        )
        .replace("M", message)
        .replace("T", trim)
        .replace("P", repr(image))
    )


def chatml(image, before_last_answer=""):
    return (
        "{% for m in messages %}{{ '<|im_start|>' ~ m.role ~ '\\n' }}"
        "{% if loop.last and m.role == 'assistant' %}"
        + before_last_answer
        + "{% endif %}"
        + content(image)
        + "<|im_end|>\n{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n"
        "{% if enable_thinking is false %}" + before_last_answer + "{% endif %}{% endif %}"
    )


def decoder(words, **more):
    return (
        dict(
            vocab_size=len(words),
            hidden_size=32,
            intermediate_size=24,
            num_hidden_layers=2,
            num_attention_heads=2,
            num_key_value_heads=1,
            head_dim=16,
            max_position_embeddings=512,
            bos_token_id=0,
            eos_token_id=1,
            pad_token_id=None,
        )
        | more
    )


TOWER = dict(
    hidden_size=12,
    intermediate_size=20,
    num_hidden_layers=2,
    num_attention_heads=3,
    image_size=16,
    patch_size=4,
)
QWEN_WORDS = (
    r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}"
    r"| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+"
    r"|\s+(?!\S)|\s+"
)
CHATML = ["<|im_start|>", "<|im_end|>"]


def qwen3():
    words = tokenizer([*CHATML, "<think>", "</think>"])
    # Qwen's regex keeps the newlines before an answer together; GPT-2's would split them.
    words.backend_tokenizer.pre_tokenizer = pre_tokenizers.Sequence(
        [
            pre_tokenizers.Split(Regex(QWEN_WORDS), "isolated"),
            pre_tokenizers.ByteLevel(add_prefix_space=False, use_regex=False),
        ]
    )
    words.chat_template = chatml("", "<think>\n\n</think>\n\n")
    return hf.Qwen3ForCausalLM(
        hf.Qwen3Config(**decoder(words, head_dim=10, tie_word_embeddings=True))
    ), words


def smolvlm():
    tiles = [f"<row_{line}_col_{column}>" for line in (1, 2, 3) for column in (1, 2, 3)]
    words = tokenizer(
        [
            "<|im_start|>",
            "<end_of_utterance>",
            "<image>",
            "<fake_token_around_image>",
            "<global-img>",
            *tiles,
        ]
    )
    template = (
        "{{ bos_token }}{% for m in messages %}{{ m.role | capitalize }}:"
        "{{ ' ' if m.content[0].type != 'image' }}"
        + content("<image>")
        + "{{ eos_token }}\n{% endfor %}{{ 'Assistant:' if add_generation_prompt }}"
    )
    images = hf.SmolVLMImageProcessorPil(
        size={"longest_edge": 48}, max_image_size={"longest_edge": 16}
    )
    config = hf.SmolVLMConfig(
        vision_config=TOWER, text_config=decoder(words), image_token_id=2, pad_token_id=1
    )
    return hf.SmolVLMForConditionalGeneration(config), hf.SmolVLMProcessor(
        images, words, hf.SmolVLMVideoProcessor(), image_seq_len=4, chat_template=template
    )


def gemma3():
    roles = dict(
        image_token="<image_soft_token>", boi_token="<start_of_image>", eoi_token="<end_of_image>"
    )
    words = tokenizer(
        ["<bos>", "<eos>", *roles.values(), "<start_of_turn>", "<end_of_turn>"], True, **roles
    )
    template = (
        "{{ bos_token }}{% for m in messages if m.role != 'system' %}"
        "<start_of_turn>{{ 'user' if m.role == 'user' else 'model' }}\n"
        "{% if loop.first and messages[0].role == 'system' %}"
        + content("", "messages[0]")
        + "{{ '\\n\\n' }}{% endif %}"
        + content("<start_of_image>", trim="| trim")
        + "<end_of_turn>\n{% endfor %}{{ '<start_of_turn>model\\n' if add_generation_prompt }}"
    )
    config = hf.Gemma3Config(
        vision_config=TOWER | dict(image_size=24, vision_use_head=False),
        mm_tokens_per_image=9,
        image_token_index=2,
        boi_token_index=3,
        eoi_token_index=4,
        text_config=decoder(
            words,
            query_pre_attn_scalar=16,
            sliding_window=7,
            layer_types=["sliding_attention", "full_attention"],
        ),
    )
    images = hf.Gemma3ImageProcessorPil(size={"height": 24, "width": 24})
    return hf.Gemma3ForConditionalGeneration(config), hf.Gemma3Processor(
        images, words, template, image_seq_length=9
    )


def internvl():
    roles = dict(
        context_image_token="<IMG_CONTEXT>",
        start_image_token="<img>",
        end_image_token="</img>",
        video_token="<video>",
    )
    words = tokenizer(CHATML + list(roles.values()), **roles)
    config = hf.InternVLConfig(
        vision_config=TOWER | dict(attention_bias=True),
        text_config=decoder(words),
        image_token_id=2,
        image_seq_length=4,
        tie_word_embeddings=False,
    )
    images = hf.GotOcr2ImageProcessorPil(
        size={"height": 16, "width": 16}, max_patches=6, crop_to_patches=True
    )
    return hf.InternVLForConditionalGeneration(config), hf.InternVLProcessor(
        images,
        words,
        hf.InternVLVideoProcessor(),
        image_seq_length=4,
        chat_template=chatml("<IMG_CONTEXT>\n"),
    )


def qwen3_vl():
    marks = ["<|vision_start|>", "<|image_pad|>", "<|vision_end|>"]
    words = tokenizer(CHATML + marks + ["<|video_pad|>"])
    rope = dict(
        rope_type="default", rope_theta=50.0, mrope_section=[4, 2, 2], mrope_interleaved=True
    )
    config = hf.Qwen3VLConfig(
        vision_config=dict(
            depth=3,
            hidden_size=16,
            intermediate_size=20,
            num_heads=2,
            patch_size=4,
            out_hidden_size=32,
            num_position_embeddings=25,
            deepstack_visual_indexes=[0, 1],
        ),
        text_config=decoder(words, num_hidden_layers=3, rope_parameters=rope),
        vision_start_token_id=2,
        image_token_id=3,
        vision_end_token_id=4,
        video_token_id=5,
        tie_word_embeddings=True,
    )
    images = hf.Qwen2VLImageProcessorPil(
        size={"shortest_edge": 512, "longest_edge": 1600}, patch_size=4
    )
    return hf.Qwen3VLForConditionalGeneration(config), hf.Qwen3VLProcessor(
        images, words, hf.Qwen3VLVideoProcessor(), chat_template=chatml("".join(marks))
    )


CASES = {
    "qwen3": qwen3,
    "smolvlm": smolvlm,
    "gemma3-vision": gemma3,
    "internvl": internvl,
    "qwen3-vl": qwen3_vl,
}
SAMPLE = dict(
    system="",
    texts=["Who?", "A dog.", "Where?", "Here."],
    pictures=[(23, 41), (50, 14)],
    last=False,
)


def encode(processor, system, texts, pictures, last):
    """The model's inputs. Images precede the first text, or follow it if `last` is set."""
    messages = [
        {"role": ["user", "assistant"][index % 2], "content": [{"type": "text", "text": text}]}
        for index, text in enumerate(texts)
    ]
    messages[0]["content"][last:last] = [
        {"type": "image", "image": pattern_image(*size)} for size in pictures
    ]
    if system:
        messages.insert(0, {"role": "system", "content": [{"type": "text", "text": system}]})
    return dict(
        processor.apply_chat_template(
            messages,
            add_generation_prompt=len(texts) % 2 == 1,
            tokenize=True,
            return_dict=True,
            return_tensors="pt",
            **({"enable_thinking": False} if "enable_thinking" in processor.chat_template else {}),
        )
    )


def save(processor, folder):
    processor.save_pretrained(folder)
    is_vlm = hasattr(processor, "image_processor")
    for index, size in enumerate(SAMPLE["pictures"] if is_vlm else []):
        pattern_image(*size).save(os.path.join(folder, f"picture-{index}.png"))
    shown = [
        ([], False),
        ([(23, 41)], False),
        ([(9, 9), (50, 14)], False),
        ([(5, 30), (30, 5)], True),
    ]
    conversations = [
        dict(system=system, texts=texts, pictures=pictures, last=last)
        for system, texts in [
            ("", [" Who? "]),
            ("Be brief.", ["Who?", "A dog."]),
            ("", SAMPLE["texts"] * 2 + ["Why?"]),
        ]
        for pictures, last in shown[: 4 if is_vlm else 1]
    ]
    for conversation in conversations:
        conversation["ids"] = encode(processor, **conversation)["input_ids"][0].tolist()
    pixels = []
    for size in SIZES if is_vlm else []:
        values = processor.image_processor(
            [pattern_image(*size)], return_tensors="pt"
        ).pixel_values.double()
        frames = getattr(processor.image_processor, "temporal_patch_size", 1)
        pixels.append(
            dict(
                size=size,
                count=values.numel() // frames,
                squares=values.square().sum().item() / frames,
            )
        )
    with open(os.path.join(folder, "dialogues.json"), "w") as file:
        json.dump(
            dict(generator="make_golden.py", dialogues=conversations, pixels=pixels),
            file,
            separators=",:",
        )
