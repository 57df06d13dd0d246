"""Writes conversations.json: interleaved multi-turn conversations as transformers encodes them.

For the processor of each model family, it holds the token ids from `apply_chat_template` and the
loss mask. As in TRL's prompt-completion format, an answer's tokens are those after its generation
prompt; they end with its stop token. Also writes llava-chat/, a LLaVA with a chat template.

Usage: python3 make_conversations.py   (needs torch, torchvision, transformers, num2words)
"""

import json
import random
from pathlib import Path

import torch
import transformers as hf

import processors

HERE = Path(__file__).parent
STOPS = {
    "llava-chat": "<|im_end|>",
    "smolvlm": "<end_of_utterance>",
    "gemma3-vision": "<end_of_turn>",
    "internvl": "<|im_end|>",
    "qwen3-vl": "<|im_end|>",
    "qwen3": "<|im_end|>",
}
# One string per message: t is a text and i an image. Roles alternate, beginning with the user.
LAYOUTS = ["titit", "it t it t", "ti t ti", "t t iit t tt", "i t titi t", "tti t i t t t", "t t i"]


def write_llava():
    """LLaVA's templates put all images of a message before its texts."""
    words = processors.tokenizer([*processors.CHATML, "<image>"])
    template = (
        "{% for m in messages %}{{ '<|im_start|>' ~ m.role ~ '\\n' }}"
        "{% for p in m.content if p.type == 'image' %}<image>\n{% endfor %}"
        "{% for p in m.content if p.type == 'text' %}{{ ' ' if not loop.first }}{{ p.text }}"
        "{% endfor %}<|im_end|>\n{% endfor %}"
        "{{ '<|im_start|>assistant\\n' if add_generation_prompt }}"
    )
    torch.manual_seed(0)
    config = hf.LlavaConfig(
        vision_config=hf.CLIPVisionConfig(**processors.TOWER),
        text_config=hf.LlamaConfig(**processors.decoder(words, num_hidden_layers=1)),
        image_token_index=2,
        image_seq_length=16,
    )
    hf.LlavaForConditionalGeneration(config).save_pretrained(HERE / "llava-chat")
    hf.LlavaProcessor(
        hf.CLIPImageProcessorPil(size={"shortest_edge": 16}, crop_size=16),
        words,
        patch_size=4,
        vision_feature_select_strategy="default",
        num_additional_image_tokens=1,
        chat_template=template,
    ).save_pretrained(HERE / "llava-chat")


def conversation(layout, system, has_images, draw):
    messages = [dict(role="system", content=[dict(text="Be brief.")])] if system else []
    for index, kinds in enumerate(layout.split()):
        texts = ["A dog.", "Here, too."] if index % 2 else ["This:", " or that? ", "Why\nnot?"]
        content = [
            dict(size=draw.choice([[23, 41], [9, 9], [50, 14]]))
            if kind == "i" and has_images
            else dict(text=draw.choice(texts))
            for kind in (kinds if has_images else "t")
        ]
        messages.append(dict(role=["user", "assistant"][index % 2], content=content))
    return messages


def token_ids(processor, messages, is_last):
    def part(given):
        if "text" in given:
            return dict(type="text", **given)
        return dict(type="image", image=processors.pattern_image(*given["size"]))

    # Qwen3 has an empty reasoning block in the last turn only.
    thinks = "enable_thinking" in processor.chat_template and is_last
    return processor.apply_chat_template(
        [dict(role=one["role"], content=list(map(part, one["content"]))) for one in messages],
        add_generation_prompt=messages[-1]["role"] == "user",
        tokenize=True,
        return_dict=True,
        return_tensors="pt",
        **(dict(enable_thinking=False) if thinks else {}),
    )["input_ids"][0].tolist()


def encode(processor, messages, stop):
    ids = token_ids(processor, messages, is_last=True)
    mask = [0] * len(ids)
    if messages[-1]["role"] == "assistant":
        for index, message in enumerate(messages):
            if message["role"] == "assistant":
                prompt = token_ids(processor, messages[:index], index == len(messages) - 1)
                assert ids[: len(prompt)] == prompt
                end = ids.index(stop, len(prompt)) + 1
                mask[len(prompt) : end] = [1] * (end - len(prompt))
        # The newline after the last stop token is neither trained on nor attended to.
        ids, mask = ids[:end], mask[:end]
    return dict(messages=messages, ids=ids, mask=mask)


def main():
    write_llava()
    golden = {}
    for name, stop in STOPS.items():
        processor = hf.AutoProcessor.from_pretrained(HERE / name)
        stop_id = getattr(processor, "tokenizer", processor).convert_tokens_to_ids(stop)
        draw = random.Random(1)
        golden[name] = [
            encode(processor, conversation(layout, system, name != "qwen3", draw), stop_id)
            for layout in LAYOUTS
            for system in (True, False)
        ]
    (HERE / "conversations.json").write_text(
        json.dumps(dict(generator="make_conversations.py", conversations=golden), separators=",:")
    )


if __name__ == "__main__":
    main()
