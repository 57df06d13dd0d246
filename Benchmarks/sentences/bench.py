"""The benchmark's photographs and questions, and the calls of comd that train and ask students."""

import argparse
import collections
import csv
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any, NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "loop"), str(HERE.parent / "following")]

import forms  # noqa: E402
from shared_features import sharing_features  # noqa: E402

QUESTIONS = HERE / "questions.csv"
STUDENT = "HuggingFaceTB/SmolVLM-256M-Instruct"
TILE = 512
NEW_TOKENS = 64
# The limit of a run on all 400 photographs.
REQUESTS = 600


class Question(NamedTuple):
    image: str
    text: str
    # The earlier questions, each with the teacher's answer.
    history: tuple[tuple[str, str], ...] = ()


def read_rows(path: pathlib.Path) -> list[dict[str, str]]:
    with path.open(newline="") as file:
        return list(csv.DictReader(file))


def read_lines(path: pathlib.Path) -> list[Any]:
    return [json.loads(line) for line in path.read_text().splitlines()]


def write_lines(path: pathlib.Path, records: list[dict[str, Any]]) -> None:
    path.write_text("".join(json.dumps(record) + "\n" for record in records))


def add_arguments(parser: argparse.ArgumentParser) -> None:
    top = HERE.parent.parent
    parser.add_argument("data", type=pathlib.Path, help="a folder with images/ and captions.txt")
    parser.add_argument("--part", choices=["test", "development"], default="test")
    parser.add_argument("--comd", default=str(top / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=top / "runs/sentences")


def cpu_seconds_of_children() -> float:
    times = os.times()
    return times.children_user + times.children_system


class Bench:
    def __init__(self, data: pathlib.Path, work: pathlib.Path, comd: str, part: str) -> None:
        self.images, self.work, self.comd = data.resolve() / "images", work.resolve(), comd
        self.part = part
        self.features = self.work / "features"
        self.features.mkdir(parents=True, exist_ok=True)
        self.split = collections.defaultdict(list)
        for row in read_rows(HERE / "split.csv"):
            self.split[row["part"]].append(row["image"])
        self.captions = collections.defaultdict(list)
        for row in read_rows(data / "captions.txt"):
            self.captions[row["image"]].append(row["caption"])
        self.alt_text, *self.examples = read_rows(QUESTIONS)

    def call(self, *arguments: object) -> str:
        command = [self.comd, *map(str, arguments)]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def photos(self, count: int) -> pathlib.Path:
        """A folder with the first training photographs."""
        folder = self.work / f"photos-{count}"
        folder.mkdir(exist_ok=True)
        for name in self.split["train"][:count]:
            if not (folder / name).exists():
                shutil.copyfile(self.images / name, folder / name)
        return folder

    def with_one_tile(self, model: str) -> pathlib.Path:
        folder = self.work / model.partition("/")[2]
        if not folder.exists():
            self.call("model", "convert", model, "--image-side", TILE, "--out", folder)
        return folder

    def train(self, name: str, *options: object) -> dict[str, Any]:
        """Calls `comd run`, unless the run has finished, and returns its report."""
        report = self.work / name / "report.json"
        if not (self.work / name / "student").exists():
            start = cpu_seconds_of_children()
            try:
                with sharing_features(self.features, report.parent):
                    print(self.call("run", "--dir", report.parent, *options), file=sys.stderr)
            finally:
                with (self.work / f"{name}.cpu.jsonl").open("a") as log:
                    print(cpu_seconds_of_children() - start, file=log)
        return dict(json.loads(report.read_text()))

    def cpu_minutes(self, name: str) -> float:
        """The CPU time of a run, over all of its starts."""
        return round(float(sum(read_lines(self.work / f"{name}.cpu.jsonl"))) / 60, 1)

    def held_out_questions(self, teacher: Callable[[list[Question]], list[str]]) -> list[Question]:
        """The alt text of each photograph, then one other example each, then their follow-ups."""
        names = self.split[self.part]
        rows = [self.examples[index % len(self.examples)] for index in range(len(names))]
        alt_texts = [Question(name, self.alt_text["question"]) for name in names]
        openings = [Question(name, row["question"]) for name, row in zip(names, rows, strict=True)]
        follow_ups = [
            Question(opening.image, row["follow-up"], ((opening.text, answer),))
            for opening, row, answer in zip(openings, rows, teacher(openings), strict=True)
            if row["follow-up"]
        ]
        return alt_texts + openings + follow_ups

    def ask(self, model: pathlib.Path, questions: list[Question]) -> list[str]:
        """A model's greedy answers. comd stores them, so that each is computed once."""
        name = model.parent.name if model.name == "student" else model.name
        return self.answers(model, questions, self.work / "answers" / name, self.features)

    def obeyed(self, model: pathlib.Path) -> dict[str, int]:
        """How many of the instructions in ../following a model obeys."""
        return forms.obeyed(
            self.part,
            self.split[self.part],
            lambda pairs: self.ask(model, [Question(*pair) for pair in pairs]),
        )

    def cpu_seconds(self, model: pathlib.Path, questions: list[Question]) -> float:
        """The time to load a model and to answer, without stored features or answers."""
        with tempfile.TemporaryDirectory() as name:
            folder, start = pathlib.Path(name), cpu_seconds_of_children()
            self.answers(model, questions, folder, folder / "features")
            return cpu_seconds_of_children() - start

    def answers(
        self,
        model: pathlib.Path,
        questions: list[Question],
        folder: pathlib.Path,
        features: pathlib.Path,
    ) -> list[str]:
        folder.mkdir(parents=True, exist_ok=True)
        records: list[dict[str, Any]] = [
            {"image": image, "question": text, "history": history, "answer": "-"}
            for image, text, history in questions
        ]
        write_lines(folder / "questions.jsonl", records)
        self.call(
            *("eval", folder / "questions.jsonl", "--images", self.images, "--model", model),
            *("--precision", "w8a8", "--max-new-tokens", NEW_TOKENS, "--features", features),
            *("--answers", folder / "replies"),
        )
        (replies,) = (folder / "replies").glob("*.jsonl")
        return [reply["answer"].strip() for reply in read_lines(replies)]

    def with_other_images(self, questions: list[Question]) -> list[Question]:
        """The control: each question is asked about the next photograph of the split."""
        names = self.split[self.part]
        others = dict(zip(names, names[1:] + names[:1], strict=True))
        return [question._replace(image=others[question.image]) for question in questions]
