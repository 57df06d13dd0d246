#!/usr/bin/env python3
"""Times the PyTorch engine's forward and backward pass beside a plain PEFT loop, on the CPU.

DATASET is the folder that `comd export --answers` has written. A sample is an image with 15
answers, and the plain loop has a row for each answer. The two alternate on each sample, with the
same adapters on SmolVLM-256M with one tile. Run it in a Python that has `comd[torch]`.
"""

import argparse
import base64
import collections
import json
import pathlib
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import peft
import torch
import transformers

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "python"), str(TOP / "scripts")]
import launcher  # noqa: E402
from comd._engine import images, server  # noqa: E402

STUDENT = "HuggingFaceTB/SmolVLM-256M-Instruct"
ANSWERS = 15  # in most samples of a default run
RANK, ALPHA = 16, 32

Sample = list[dict[str, Any]]
Step = Callable[[Sample], object]


def read_samples(dataset: pathlib.Path, count: int) -> tuple[list[Sample], dict[str, str]]:
    """Random samples of the teacher's answers, and their images in base64."""
    by_image = collections.defaultdict(list)
    for line in map(json.loads, (dataset / "train.jsonl").read_text().splitlines()):
        if line["replayed"] or len(line["images"]) != 1:
            continue
        for part in (part for turn in line["prompt"] for part in turn["content"]):
            if part["type"] == "image":
                part["image"] = part.pop("path")
        answer = line["completion"][0]["content"][0]["text"]
        by_image[line["images"][0]].append({"messages": line["prompt"], "answer": answer})
    full = sorted(name for name, answers in by_image.items() if len(answers) >= ANSWERS)
    names = random.Random(0).sample(full, count)
    files = {name: base64.b64encode((dataset / name).read_bytes()).decode() for name in names}
    return [by_image[name][:ANSWERS] for name in names], files


def engine_step(model: str, files: dict[str, str], cache: str) -> Step:
    engine = server.Server(lambda: None, images.given(files))
    engine.start(server.PROTOCOL_VERSION, "cpu", torch.get_num_threads(), host_bytes=16 << 30)
    engine.load(model, "f32", {"rank": RANK, "alpha": ALPHA}, {"folder": cache})
    return lambda sample: engine.gradient(sample, [], has_new_weights=True, is_validation=False)


def plain_step(folder: str, files: dict[str, str]) -> Step:
    """Trains the same parameters as comd does, as the documentation of PEFT would."""
    processor = transformers.AutoProcessor.from_pretrained(folder)
    base = transformers.AutoModelForImageTextToText.from_pretrained(
        folder, dtype=torch.float32, use_kernels=False
    )
    config = peft.LoraConfig(r=RANK, lora_alpha=ALPHA, target_modules=r".*text_model.*_proj")
    model = peft.get_peft_model(base, config).train()

    def render(messages: list[Any], **options: bool) -> Any:
        return processor.apply_chat_template(messages, tokenize=False, **options)

    def step(sample: Sample) -> None:
        texts, pictures, answer_lengths = [], [], []
        for example in sample:
            question = example["messages"]
            answer = {"role": "assistant", "content": [{"type": "text", "text": example["answer"]}]}
            texts.append(render([*question, answer]))
            completion = texts[-1].removeprefix(render(question, add_generation_prompt=True))
            answer_lengths.append(len(processor.tokenizer.tokenize(completion)))
            parts = [part for message in question for part in message["content"]]
            names = [part["image"] for part in parts if part["type"] == "image"]
            pictures.append([images.decode(name, files) for name in names])
        inputs = processor(text=texts, images=pictures, padding=True, return_tensors="pt")
        mask = inputs["attention_mask"]
        tokens_left = mask.flip(1).cumsum(1).flip(1)
        is_answer = mask.bool() & (tokens_left <= torch.tensor(answer_lengths)[:, None])
        labels = inputs["input_ids"].masked_fill(~is_answer, -100)
        model(**inputs, labels=labels, use_cache=False).loss.backward()
        model.zero_grad()

    return step


def compare(steps: dict[str, Step], samples: list[Sample]) -> None:
    """Prints the times of each sample, and the ratios to the step `engine`."""
    for step in steps.values():
        step(samples[0][:1])
    rounds = []
    for sample in samples[1:]:
        seconds = {}
        for name, step in steps.items():
            start = time.perf_counter()
            step(sample)
            seconds[name] = round(time.perf_counter() - start, 2)
        print(json.dumps(seconds), flush=True)
        rounds.append(seconds)
    for name in sorted(steps.keys() - {"engine"}):
        ratios = [seconds[name] / seconds["engine"] for seconds in rounds]
        spread = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        total = sum(each[name] for each in rounds) / sum(each["engine"] for each in rounds)
        print(f"{name} / engine: {spread}, and {total:.2f} in total")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("dataset", type=pathlib.Path, metavar="DATASET")
    parser.add_argument("--samples", type=int, default=5)
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    arguments = parser.parse_args()
    # The first one only warms up.
    samples, files = read_samples(arguments.dataset, arguments.samples + 1)
    with tempfile.TemporaryDirectory() as work:
        model = f"{work}/model"
        launcher.call(
            arguments.comd, "model", "convert", STUDENT, "--image-side", 512, "--out", model
        )
        engine = engine_step(model, files, f"{work}/features")
        # The second call finds the image's features, as all epochs but the first do.
        compare({"engine": engine, "cached": engine, "plain": plain_step(model, files)}, samples)


if __name__ == "__main__":
    main()
