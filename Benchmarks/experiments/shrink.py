#!/usr/bin/env python3
"""Accuracy against throughput of shrunk students and of precisions, on a word recognition task.

usage: shrink.py DATA [--comd FILE] [--work DIR] STEP...

DATA has train.jsonl and test.jsonl, with lines like {"image": "train/0.jpg", "answer": "Bar"}.
Students are fine-tuned on the teacher's answers for the first images of train.jsonl, never on the
labels. Its last images are the validation set.

A STEP is one of:
  MODEL:PRECISION:validation, MODEL:PRECISION:test   accuracy
  MODEL:PRECISION:speed                              images per second; needs an idle machine
  report                                             updates docs/results.md
MODEL is teacher, original, or a name in STUDENTS; it is made and fine-tuned when first needed.
Each result is appended to shrink.jsonl. Rerun an interrupted command to resume it.
"""

import argparse
import dataclasses
import json
import pathlib
import subprocess
import sys

import shrink_report

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
RESULTS = HERE / "shrink.jsonl"
sys.path.append(str(HERE.parent))
import machine  # noqa: E402

PROMPT = "What word is written in the image? Answer with the word only."
PUBLISHED = {
    "teacher": "HuggingFaceTB/SmolVLM-500M-Instruct",
    "original": "HuggingFaceTB/SmolVLM-256M-Instruct",
}
VALIDATION_IMAGES = 300


@dataclasses.dataclass
class Student:
    resolution: int
    answers: int = 640  # of the teacher; each is trained on once
    freezes_encoder: bool = False  # during fine-tuning, at the default learning rate
    distilled: int = 0  # images for encoder distillation, instead of fine-tuning
    in_pytorch: bool = False  # distilled by the prototype, not by comd
    start: str = ""  # another student that is fine-tuned further


STUDENTS = {
    "256px": Student(256),
    "224px": Student(224),
    "192px": Student(192),
    "256px-pytorch": Student(256, answers=0, distilled=320, in_pytorch=True),
    "256px-pytorch-sft-all": Student(256, answers=320, start="256px-pytorch"),
    "256px-distilled": Student(256, answers=0, distilled=320),
    "256px-distilled-sft": Student(256, answers=320, start="256px-distilled", freezes_encoder=True),
}


def read_lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


def write_lines(path, records):
    path.write_text("".join(json.dumps(record) + "\n" for record in records))
    return path


def word(text):
    """The usual normalization for scene text: lowercase letters and digits."""
    return "".join(character for character in text.lower() if character.isalnum())


@dataclasses.dataclass
class Experiment:
    comd: str
    data: pathlib.Path
    work: pathlib.Path

    def call(self, *arguments, suffix=""):
        command = [self.comd + suffix, *map(str, arguments)]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def model(self, name):
        """The model's folder. The published models see each image as one tile."""
        folder = self.work / name
        if name in STUDENTS:
            student = STUDENTS[name]
            if student.in_pytorch:
                return self.shrunk(student)
            if not (folder / "run/student").exists():
                self.fine_tune(student, folder)
            return folder / "run/student"
        if not folder.exists():
            self.call("model", "convert", PUBLISHED[name], "--image-side", 512, "--out", folder)
        return folder

    def training_records(self, count):
        return read_lines(self.data / "train.jsonl")[:-VALIDATION_IMAGES][:count]

    def shrunk(self, student):
        """The folder of the student before fine-tuning."""
        if student.start:
            return self.model(student.start)
        original = self.model("original")
        folder = self.work / f"shrunk-{student.resolution}"
        if not folder.exists():
            shape = ["--resolution", student.resolution]
            self.call("model", "shrink", original, *shape, "--out", folder)
        if not student.in_pytorch:
            return folder
        distilled = pathlib.Path(f"{folder}-distilled-{student.distilled}")
        if not distilled.exists():
            images = [self.data / one["image"] for one in self.training_records(student.distilled)]
            script = [sys.executable, HERE / "encoder_distillation.py"]
            subprocess.run([*script, original, folder, distilled, *images], check=True)
        return distilled

    def fine_tune(self, student, folder):
        folder.mkdir(exist_ok=True)
        records = self.training_records(student.answers or student.distilled)
        question = [{"from": "human", "value": "<image>\n" + PROMPT}]
        instructions = [
            {"id": record["image"], "image": record["image"], "conversations": question}
            for record in records
        ]
        config = {
            "run": "shrink",
            "coordinator": {"control": "tcp://127.0.0.1:0", "bulk": "tcp://127.0.0.1:0"},
            "models": {
                "teacher": {"path": str(self.model("teacher")), "precision": "w8a8"},
                "student": {"path": str(self.shrunk(student)), "precision": "bf16"},
            },
            "data": {
                "instructions": str(write_lines(folder / "instructions.jsonl", instructions)),
                "images": str(self.data),
                "validation_size": 0,
            },
            "method": {
                "iterations": min(1, student.answers),
                "scores": "agreement",
                "temperature": 0,
            },
            "max_new_tokens": {"answer": 16},
            "finetune": {
                "trainable": "all",
                "learning_rate": 5e-5,
                "batch_size": 8,
                "virtual_ranks": 1,
                "save_steps": 1000,
            },
        }
        if student.freezes_encoder:
            config["finetune"] |= {"trainable": "projector-and-language", "learning_rate": 2e-5}
        if student.distilled:
            config["pretrain"] = {
                "encoder_teacher": str(self.model("original")),
                "max_images": student.distilled,
            }
        (folder / "cluster.yaml").write_text(json.dumps(config, indent=1))
        answered = self.work / "256px/run"
        reuse = ["--results-from", answered] if (answered / "student").exists() else []
        places = ["--config", folder / "cluster.yaml", "--dir", folder / "run"]
        self.call("run", *places, "--workers", 1, *reuse)

    def accuracy(self, name, precision, split):
        records = read_lines(self.data / ("test.jsonl" if split == "test" else "train.jsonl"))
        records = records if split == "test" else records[-VALIDATION_IMAGES:]
        questions = [
            record | {"image": str(self.data / record["image"]), "question": PROMPT}
            for record in records
        ]
        model, answers = self.model(name), self.work / "answers" / f"{name}-{precision}-{split}"
        options = ["--precision", precision, "--max-new-tokens", 16, "--answers", answers]
        file = write_lines(self.work / f"{split}.jsonl", questions)
        self.call("eval", file, "--model", model, *options)
        (saved,) = answers.glob("*.answers.jsonl")
        replies = {int(line["id"]): line["answer"] for line in read_lines(saved)}
        correct = sum(
            word(replies[number]) == word(record["answer"])
            for number, record in enumerate(records, 1)
        )
        return {"correct": correct, "images": len(records)}

    def speed(self, name, precision):
        images = [self.data / line["image"] for line in self.training_records(16)]
        options = ["--precision", precision, "--prompt", PROMPT, "--runs", 3, "--json"]
        said = self.call(
            "bench", "answer", "--model", self.model(name), *options, *images, suffix="-dev"
        )
        rates = json.loads(said)
        return {
            "images_per_second": [rates[key] for key in ("low", "value", "high")],
            "threads": rates["threads"],
            "machine": machine.description(),
        }


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("steps", nargs="+")
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=TOP / ".build/shrink")
    chosen = parser.parse_args()
    chosen.work.mkdir(parents=True, exist_ok=True)
    experiment = Experiment(chosen.comd, chosen.data.resolve(), chosen.work.resolve())
    for step in chosen.steps:
        if step == "report":
            shrink_report.write(read_lines(RESULTS), TOP / "docs")
            continue
        name, precision, what = step.split(":")
        if what == "speed":
            result = experiment.speed(name, precision)
        else:
            result = experiment.accuracy(name, precision, what)
        line = json.dumps({"model": name, "precision": precision, "measure": what} | result)
        with RESULTS.open("a") as file:
            print(line, file=file)
        print(line, flush=True)


if __name__ == "__main__":
    main()
