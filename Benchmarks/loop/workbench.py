"""Runs comd on a benchmark, and grades students. All runs share their encoded images."""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import resource
import shutil
import sqlite3
import statistics
import subprocess
from typing import NamedTuple

import benchmarks
import list_stand_in
import mixed
import stand_in
from shared_features import sharing_features

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
BENCHMARKS = benchmarks.BENCHMARKS | {"mixed": mixed.MixedQuestions}
STUDENT = "HuggingFaceTB/SmolVLM-256M-Instruct"
RESOLUTION = 512  # one tile
PORT = 8106  # fixed, so that an interrupted run can resume
SCIENCEQA_QUESTIONS = 300
NUMBER_WORDS = ["zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]


class Answer(NamedTuple):
    question: benchmarks.Question
    is_correct: bool
    logprob: float


def normalized(answer):
    """Ignores case, punctuation, articles, plurals, spelled-out numbers, and "half" or "side"."""
    return [
        str(NUMBER_WORDS.index(word)) if word in NUMBER_WORDS else word.removesuffix("s")
        for word in stand_in.words(answer)
        if word not in ("a", "an", "the", "half", "side")
    ]


def matches(reply, truth):
    """A sentence also counts if it begins with the true yes or no, or ends with the true answer.

    The untrained student often answers in sentences, which must not count as a gain of training.
    """
    said, expected = normalized(reply), normalized(truth)
    if truth in ("yes", "no"):
        return said[:1] == expected
    is_sentence = reply.endswith(".") and len(reply.split()) > 2
    return said == expected or (is_sentence and said[-len(expected) :] == expected)


def accuracy(answers):
    return round(statistics.fmean(answer.is_correct for answer in answers), 4)


def accuracy_by_family(answers):
    groups = collections.defaultdict(list)
    for answer in answers:
        groups[answer.question.family].append(answer)
    return {family: accuracy(group) for family, group in sorted(groups.items())}


def grades(answers):
    """What a line of results records about a student's answers."""
    return {
        "accuracy": accuracy(answers),
        "by_family": accuracy_by_family(answers),
        "correct": "".join(str(int(answer.is_correct)) for answer in answers),
    }


def dataset(image):
    return image.partition("/")[0]


def other_images(questions):
    """For each image of the questions, a random other one of them from the same dataset."""
    by_dataset = collections.defaultdict(list)
    for image in dict.fromkeys(question.image for question in questions):
        by_dataset[dataset(image)].append(image)
    others = {}
    for images in by_dataset.values():
        random.Random("control").shuffle(images)
        others |= dict(zip(images, images[1:] + images[:1], strict=True))
    return others


def spare_images(benchmark):
    """The images that are neither for training nor in a question, from each dataset in turn."""
    questions = benchmark.development_questions + benchmark.test_questions
    used = {*benchmark.training_images, *(question.image for question in questions)}
    by_dataset = collections.defaultdict(list)
    for name in benchmark.images:
        if name not in used and "train" in pathlib.PurePath(name).parts:
            by_dataset[dataset(name)].append(name)
    in_turn = itertools.zip_longest(*by_dataset.values())
    return [name for names in in_turn for name in names if name]


def write_lines(path, records, mode="w"):
    with open(path, mode) as file:
        file.writelines(json.dumps(record) + "\n" for record in records)


def cpu_minutes():
    """The user and system time of the child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) / 60


def training_tokens(report):
    costs = [cost for cost in report["costs"] if cost["phase"].startswith("tuning")]
    return sum(cost["models"]["student"]["tokens_read"] for cost in costs)


def add_arguments(parser):
    parser.add_argument("benchmark", choices=BENCHMARKS)
    parser.add_argument("folders", nargs="+", type=pathlib.Path, help="the benchmark's datasets")
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=TOP / "runs/loop")
    parser.add_argument(
        "--images", type=int, default=benchmarks.TRAINING_IMAGES, help="how many to train on"
    )
    parser.add_argument("--port", type=int, default=PORT, help="of the stand-in")


class Workbench:
    def __init__(self, arguments):
        folders = [folder.resolve() for folder in arguments.folders]
        self.benchmark = BENCHMARKS[arguments.benchmark](folders)
        # What the stand-in knows. Students are always graded by `benchmark`.
        self.teacher = self.benchmark
        self.comd = arguments.comd
        self.port = arguments.port
        self.url = f"http://127.0.0.1:{self.port}/v1"
        self.work = arguments.work.resolve() / arguments.benchmark
        self.features = self.work / "features"
        self.features.mkdir(parents=True, exist_ok=True)

        # A run's folder of images has nothing but the training images.
        self.images = self.work / "images"
        if added := arguments.images - benchmarks.TRAINING_IMAGES:
            spare = spare_images(self.benchmark)
            if not 0 < added <= len(spare):
                most = benchmarks.TRAINING_IMAGES + len(spare)
                raise SystemExit(f"--images takes {benchmarks.TRAINING_IMAGES} to {most}")
            self.benchmark.training_images += spare[:added]
            self.images = self.work / f"images-{arguments.images}"
        for name in self.benchmark.training_images:
            if not (self.images / name).exists():
                (self.images / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(self.benchmark.images[name], self.images / name)

    def call(self, *arguments, stdout=None):
        return subprocess.run([self.comd, *map(str, arguments)], check=True, stdout=stdout).stdout

    def untrained_student(self, model=STUDENT):
        """A published student, which sees each image as one tile."""
        folder = self.work / f"untrained-{model.partition('/')[2]}"
        if not folder.exists():
            self.call("model", "convert", model, "--image-side", RESOLUTION, "--out", folder)
        return folder

    def truth(self, question):
        return self.benchmark.answer(question.image, question.text)

    def write_instructions(self, path, questions):
        """Writes the questions in LLaVA's format."""
        records = [
            {"image": question.image, "conversations": [{"from": "human", "value": question.text}]}
            for question in questions
        ]
        path.write_text(json.dumps(records))
        return path

    def run(self, name, *options):
        """Calls `comd run` while the stand-in is served at `url`, and returns the run's folder."""
        folder = self.work / name
        teacher = list_stand_in.ListStandIn(self.teacher)
        before = cpu_minutes()
        try:
            with stand_in.serving(teacher, self.port), sharing_features(self.features, folder):
                self.call("run", "--dir", folder, *options)
        finally:
            write_lines(self.work / f"{name}.usage.jsonl", [teacher.usage], mode="a")
            write_lines(self.work / f"{name}.cpu.jsonl", [cpu_minutes() - before], mode="a")
        return folder

    def earlier_student(self, name, iteration):
        """The folder of the student that a run had after an iteration, linked from its blobs."""
        run = self.work / name
        folder = self.work / f"{name}-iteration-{iteration}"
        if folder.exists():
            return folder

        def blob(digest):
            return run / "blobs" / digest[:2] / digest

        with contextlib.closing(sqlite3.connect(run / "run.sqlite")) as database:
            query = "SELECT export_model FROM trainings WHERE iteration = ?"
            (manifest,) = database.execute(query, [iteration]).fetchone()
        folder.mkdir()
        for line in blob(manifest.hex()).read_text().splitlines()[1:]:
            digest, _, path = line.split(" ", 2)
            os.link(blob(digest), folder / path)
        return folder

    def usage(self, name):
        """The images and tokens that the stand-in has read and written for a run."""
        starts = benchmarks.read_lines(self.work / f"{name}.usage.jsonl")
        return dict(sum(map(collections.Counter, starts), collections.Counter()))

    def cpu_minutes(self, name):
        """The CPU time of a run, over all of its starts."""
        return round(sum(benchmarks.read_lines(self.work / f"{name}.cpu.jsonl")), 1)

    def grade(self, student, questions, name, shown=None):
        """The student's answers to the questions. They are kept under `name`, and reused.

        Args:
            shown: the image that the student sees in place of each question's own.
        """

        def truth(question):
            # A question that was written about another image may have no answer for this one.
            return self.truth(question) or "N/A"

        shown = shown or {question.image: question.image for question in questions}
        records = [
            {
                "image": str(self.benchmark.images[shown[question.image]]),
                "question": question.text,
                "answer": truth(question),
            }
            for question in questions
        ]
        answers = []
        for question, reply in zip(questions, self.ask(student, records, name), strict=True):
            is_correct = matches(reply["answer"], truth(question))
            answers.append(Answer(question, is_correct, reply["logprob"]))
        return answers

    def ask(self, student, records, name, new_tokens=12):
        """The student's replies to records of `comd eval`, which keeps them under `name`."""
        folder = self.work / "answers" / name
        folder.mkdir(parents=True, exist_ok=True)
        write_lines(folder / "questions.jsonl", records)
        self.call(
            *("eval", folder / "questions.jsonl", "--model", student, "--precision", "w8a8"),
            *("--max-new-tokens", new_tokens, "--features", self.features),
            *("--answers", folder / "replies"),
        )
        (replies,) = (folder / "replies").glob("*.jsonl")
        return benchmarks.read_lines(replies)

    def grade_scienceqa(self, student, dataset, name):
        """The student's accuracy on the first questions of ScienceQA's test set, by its replies."""
        output = self.call(
            *("eval", "scienceqa", "--data", dataset, "--limit", SCIENCEQA_QUESTIONS, "--json"),
            *("--model", student, "--precision", "w8a8", "--max-new-tokens", 12),
            *("--features", self.features, "--answers", self.work / "answers" / f"{name}-science"),
            stdout=subprocess.PIPE,
        )
        scores = {score["scored_by"]: score for score in map(json.loads, output.splitlines())}
        return {key: scores["reply"][key] for key in ("accuracy", "interval", "unreadable")}
