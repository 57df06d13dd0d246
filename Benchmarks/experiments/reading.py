#!/usr/bin/env python3
"""The default VLM student on tasks that need reading, beside what one would use instead.

usage: reading.py DATA [--comd FILE] [--work DIR] [--teacher MODEL] [--arm NAME=OPTIONS]
                  [--images COUNT] [--precision NAME] STEP...

DATA has a folder for each task, as for classifier.py. Unless --teacher names a model, the teacher
answers with the labels. --arm adds options of `comd run`. --images tests only the first images,
and --precision is that of `comd predict`.

A STEP is TASK:WHAT, and WHAT is:
  run            `comd run --prompt`, with its time, memory and disk space
  test           the student's accuracy and speed on the test images
  transformers   how many of those answers transformers gives too, in f32; needs llguidance
  ocr            RapidOCR, and regular expressions for the fields of a receipt
Each result is appended to reading.jsonl. Rerun an interrupted `run` in another --work to time it.
"""

import argparse
import json
import pathlib
import random
import re
import resource
import subprocess
import time

import classifier
import receipt_rules
from common import machine, read_lines, word

HERE = pathlib.Path(__file__).resolve().parent
RESULTS = HERE / "reading.jsonl"
MEASURES = ("run", "test", "transformers", "ocr")


def edit_distance(a, b):
    row = list(range(len(b) + 1))
    for i, x in enumerate(a, 1):
        previous, row = row, [i]
        for j, y in enumerate(b, 1):
            row.append(min(previous[j] + 1, row[-1] + 1, previous[j - 1] + (x != y)))
    return row[-1]


def scores(answers, labels):
    """Counts of exact answers, and of those with the right letters and digits; by field for JSON.

    The character error rate is in percent, with its 95 % bootstrap interval.
    """
    if isinstance(labels[0], dict):
        result = {}
        for field in labels[0]:
            given, right = ([str(one.get(field, "")) for one in x] for x in (answers, labels))
            result[field] = scores(given, right)
            if field == "total":  # only some labels include the currency
                amounts = (map(receipt_rules.AMOUNT.findall, x) for x in (given, right))
                result[field]["amount"] = sum(a == b != [] for a, b in zip(*amounts, strict=True))
        return result
    pairs = list(zip(answers, labels, strict=True))
    errors, generator = [(edit_distance(a, b), len(b)) for a, b in pairs], random.Random(0)

    def rate(sample):
        return round(100 * sum(edits for edits, _ in sample) / sum(size for _, size in sample), 2)

    rates = sorted(rate(generator.choices(errors, k=len(errors))) for _ in range(2000))
    return {
        "exact": sum(a == b for a, b in pairs),
        "alphanumeric": sum(word(a) == word(b) for a, b in pairs),
        "character_error_rate": [rate(errors), rates[50], rates[-51]],
    }


def folder_bytes(folder):
    """Hard links count once."""
    printed = subprocess.run(["du", "-sk", folder], capture_output=True, text=True, check=False)
    return 1024 * int(printed.stdout.split()[0]) if printed.stdout else 0


class SchemaMask:
    """A logits processor that allows only documents of `schema`, with comd's whitespace."""

    def __init__(self, schema, vocabulary):
        import llguidance

        layout = {"whitespace_flexible": False, "item_separator": ", ", "key_separator": ": "}
        document = json.dumps(schema | {"x-guidance": layout})
        # Without no_forcing, the keys would have the tokenizer's tokens instead of the model's.
        grammar = f'%llguidance {{"no_forcing": true}}\nstart: " "? %json {document}'
        self.matcher = llguidance.LLMatcher(vocabulary, grammar)
        self.has_started = self.has_intervened = False

    def __call__(self, tokens, logits):
        import torch

        if self.has_started:
            self.matcher.consume_token(tokens[0, -1].item())
        self.has_started = True
        allowed = torch.frombuffer(bytearray(self.matcher.compute_logit_bias()), dtype=torch.uint8)
        if self.matcher.is_error():
            raise ValueError(self.matcher.get_error())
        self.has_intervened |= not allowed[logits.argmax()].item()
        return logits.masked_fill(allowed == 0, -torch.inf)


class Task(classifier.Task):
    def __init__(self, name, chosen):
        super().__init__(name, chosen)
        self.arm, _, self.extra = chosen.arm.partition("=")
        self.folder, self.tested = self.work / self.arm, self.test[: chosen.images]
        self.paths = [self.data / row["image"] for row in self.tested]
        self.labels = [row["answer"] for row in self.tested]
        self.predictions = self.work / f"{self.arm}-{chosen.precision}.jsonl"

    def measure_run(self):
        disk = []
        with self.teacher(wrong=0) as teacher:
            # The stored teacher knows an image by its bytes.
            unchanged = [] if self.chosen.teacher else ["--teacher-resolution", "original"]
            options = [*teacher, *unchanged, *self.options(), *self.extra.split()]
            before, start = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
            memory = self.comd(
                "run",
                *options,
                *("--dir", self.folder),
                watch=lambda: disk.append(folder_bytes(self.folder)),
            )
            after, seconds = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic() - start
        verdict = json.loads((self.folder / "report.json").read_text())["verdict"]
        return {
            "options": self.extra,
            "training_images": verdict["training_images"],
            "seconds": round(seconds),
            "cpu_seconds": round(sum(after[:2]) - sum(before[:2])),
            "peak_mb": round(memory / 1e6),
            "peak_disk_mb": round(max([*disk, folder_bytes(self.folder)]) / 1e6),
            "folder_mb": round(folder_bytes(self.folder) / 1e6),
        }

    def answers(self):
        """The student's, in the order of the test images; empty where it gave none."""
        lines = {line["image"]: line.get("answer") for line in read_lines(self.predictions)}
        return [lines[path.name] or type(self.labels[0])() for path in self.paths]

    def measure_test(self):
        images = self.work / f"test-{len(self.paths)}"
        if not images.exists():
            images.mkdir()
            for path in self.paths:
                (images / path.name).symlink_to(path.resolve())
        is_fresh, start = not self.predictions.exists(), time.monotonic()
        options = ["--precision", self.chosen.precision, "--out", self.predictions]
        self.comd("predict", self.folder / "student", images, *options)
        speed = round(len(self.paths) / (time.monotonic() - start), 3) if is_fresh else None
        return {"scores": scores(self.answers(), self.labels), "images_per_second": speed}

    def measure_transformers(self):
        """Executes the Python code of the student's model card.

        `constrained` counts the answers in which the schema ruled out the most likely token.
        """
        import llguidance.hf
        import torch
        import transformers
        from PIL import Image

        student, card = self.folder / "student", {"prepare": lambda image: image}
        for code in re.findall(r"```python\n(.*?)```", (student / "README.md").read_text(), re.S):
            exec(code, card)
        processor = transformers.AutoProcessor.from_pretrained(student)
        processor.image_processor = transformers.AutoImageProcessor.from_pretrained(
            student, backend="pil"
        )
        model = transformers.AutoModelForImageTextToText.from_pretrained(
            student, dtype=torch.float32
        )
        schema, size = self.definition.get("schema"), model.config.text_config.vocab_size
        vocabulary = llguidance.hf.from_tokenizer(processor.tokenizer, n_vocab=size)
        saved = self.work / f"{self.arm}-transformers.jsonl"
        saved.touch()
        for path in self.paths[len(read_lines(saved)) :]:
            content = [
                {"type": "image", "image": card["prepare"](Image.open(path).convert("RGB"))},
                {"type": "text", "text": self.definition["prompt"]},
            ]
            inputs = processor.apply_chat_template(
                [{"role": "user", "content": content}],
                add_generation_prompt=True,
                tokenize=True,
                return_dict=True,
                return_tensors="pt",
            )
            masks = [SchemaMask(schema, vocabulary)] if schema else []
            ids = model.generate(
                **inputs, max_new_tokens=256, do_sample=False, logits_processor=masks
            )
            text = processor.decode(ids[0, inputs["input_ids"].shape[1] :], True).strip()
            line = {"answer": text, "constrained": any(mask.has_intervened for mask in masks)}
            with saved.open("a") as file:
                print(json.dumps({"image": path.name} | line), file=file)
        lines = read_lines(saved)[: len(self.paths)]
        theirs = [self.parse(line["answer"]) for line in lines]
        equal = sum(a == b for a, b in zip(self.answers(), theirs, strict=True))
        constrained = sum(line["constrained"] for line in lines)
        return {"equal": equal, "constrained": constrained, "scores": scores(theirs, self.labels)}

    def parse(self, text):
        try:
            return json.loads(text) if "schema" in self.definition else text
        except ValueError:
            return {}

    def measure_ocr(self):
        start = time.monotonic()
        pages = [receipt_rules.read_lines(path) for path in self.paths]
        speed = round(len(pages) / (time.monotonic() - start), 3)
        answers = list(map(receipt_rules.fields if self.name == "receipts" else " ".join, pages))
        (self.work / "ocr.json").write_text(json.dumps(list(zip(answers, pages, strict=True))))
        return {"scores": scores(answers, self.labels), "images_per_second": speed}


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("reading-runs"))
    parser.add_argument("--teacher")
    parser.add_argument("--arm", default="default=")
    parser.add_argument("--images", type=int)
    parser.add_argument("--precision", default="auto")
    parser.add_argument("steps", nargs="+")
    chosen = parser.parse_intermixed_args()
    for step in chosen.steps:
        name, _, what = step.partition(":")
        if what not in MEASURES:
            parser.error(f"unknown step {step}")
        task = Task(name, chosen)
        result = {"task": name, "measure": what}
        if what != "ocr":
            result |= {"arm": task.arm, "teacher": pathlib.Path(chosen.teacher or "labels").name}
        if what != "run":
            result["images"] = len(task.paths)
        if what in ("test", "transformers"):
            result["precision"] = chosen.precision
        result |= getattr(task, f"measure_{what}")()
        line = json.dumps(result | {"processor": machine.description()["processor"]})
        print(line, flush=True)
        with RESULTS.open("a") as file:
            print(line, file=file)


if __name__ == "__main__":
    main()
