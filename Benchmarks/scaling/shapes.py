"""Inputs of any size for the tutorial's tiny models, and an endpoint that stands in for a teacher.

The stand-in's answers are arbitrary, so these inputs measure time and never accuracy.
"""

import json
import pathlib
import random
import re
import sys
import time
import zlib

import timing

sys.path.append(str(timing.TOP / "Benchmarks/loop"))
import list_stand_in
import stand_in

serving = stand_in.serving
# The seed of `comd shapes sample`, which no test or default has been tuned on.
SEED = 7919


def write_inputs(comd: pathlib.Path, folder: pathlib.Path, images: int) -> None:
    """Writes the tutorial's models, the images, and a question for three quarters of them."""
    if (folder / "shapes/questions.jsonl").exists():
        return
    timing.measure(comd, "shapes", "tutorial", "--out", folder / "models")
    timing.measure(
        *(comd, "shapes", "sample", "--count", images, "--captions", 0, "--evaluation", 0),
        *("--seed", SEED, "--out", folder / "shapes"),
    )
    first = {}
    for record in json.loads((folder / "shapes/instructions.json").read_text()):
        question, answer = (turn["value"] for turn in record["conversations"][:2])
        if len(answer.split()) == 1:
            first[record["image"]] = question.replace("<image>", "").strip(), answer
    lines = [
        json.dumps({"image": f"images/{image}", "question": question, "answer": answer})
        for image, (question, answer) in list(first.items())[: 3 * images // 4]
    ]
    (folder / "shapes/questions.jsonl").write_text("\n".join(lines) + "\n")


class Teacher:
    """Answers, judges and writes lists of questions like those in a folder of `write_inputs`."""

    def __init__(self, folder: pathlib.Path, latency: tuple[float, float] = (0, 0)) -> None:
        lines = (folder / "shapes/questions.jsonl").read_text().splitlines()
        self.questions = sorted({json.loads(line)["question"] for line in lines})
        self.latency = latency

    def reply(self, prompt: str, image: bytes | None, seed: int | None) -> str:
        time.sleep(random.uniform(*self.latency))

        def answer(question: str) -> str:
            return ("yes", "no")[zlib.crc32((image or b"") + question.strip().encode()) % 2]

        if scored := re.findall(r"\[Answer \d\]\n(.*?)\n\[End", prompt, re.DOTALL):
            truth = answer(prompt.partition("[Question]\n")[2].partition("\n")[0])
            return " ".join("9" if text == truth else "2" for text in scored)
        items = re.findall(r"^\d+\. (.*)", prompt, re.MULTILINE)
        if not items:
            return answer(prompt)
        if "the answer to each" in prompt:
            return str(list_stand_in.numbered(map(answer, items)))
        generator = random.Random(f"{seed} {zlib.crc32(image or b'')}")
        written = generator.sample(self.questions, len(items))
        if '"Answer:"' in prompt:
            written = [f"{question} Answer: {answer(question)}" for question in written]
        return str(list_stand_in.numbered(written))
