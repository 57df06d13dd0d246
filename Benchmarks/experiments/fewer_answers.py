#!/usr/bin/env python3
"""The requests, accuracy and speed of the default classifier, with the labels as the teacher.

usage: fewer_answers.py TASK_FOLDER label|run [--seeds 1-20] [--requests N] [--wrong FRACTION]
       fewer_answers.py TASK_FOLDER features|depths|speed --against STUDENT... [--unseen N]
       fewer_answers.py

  label     `comd label` at 95 % on train/. Every request is counted, also the endpoint's checks.
  run       `comd run` on train/, and its student's accuracy on test/.
  features  Stores the features of test/ for some encoders, which makes later `run`s faster.
  depths    The accuracy of other students, such as MODEL:PIXELS:LAYERS, on the answers of the
            last `run`.
  speed     The speed of the last `run`'s student and of other students, in turns, from JPEG files
            to answers. The last one also runs in ONNX Runtime in int8, which has to be installed.
            Each turn takes another part of test/. comd's time includes loading the model.

--unseen N moves the last training images to test/ until that has N. --arm names the results, for
example those of another --comd.

A task's folder has train/, test/, their labels in train.jsonl and test.jsonl, and task.json. Runs
share the features of the images in --work, but no answers. Each result is appended to
fewer_answers.jsonl. Without arguments, it prints the medians of that file.
"""

import argparse
import collections
import functools
import json
import os
import pathlib
import random
import resource
import shutil
import statistics
import subprocess
import sys
import time

import stored_teacher
from common import HERE, TOP, read_lines
from labeling import keep_features

RESULTS = HERE / "fewer_answers.jsonl"


def cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def credit(answer, label):
    """Whether an answer is right or, for a schema, the fraction of its fields that are."""
    if isinstance(label, dict):
        return statistics.mean(answer[field] == value for field, value in label.items())
    return answer == label


def link_images(folder, source, rows):
    """Fills a new folder with links to images, and returns their rows with the new paths."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    linked = []
    for row in rows:
        name = row["image"].replace("/", "-")
        (folder / name).symlink_to(source / row["image"])
        linked.append(row | {"image": f"{folder.name}/{name}"})
    return linked


def enlarge_test_set(task, size, folder):
    """Makes a copy of a task in which the last training images fill up the test set."""
    train, test = (read_lines(task / f"{part}.jsonl") for part in ("train", "test"))
    kept = len(train) - max(0, size - len(test))
    for part, rows in (("train", train[:kept]), ("test", test + train[kept:])):
        lines = [json.dumps(row) + "\n" for row in link_images(folder / part, task, rows)]
        (folder / f"{part}.jsonl").write_text("".join(lines))
    shutil.copyfile(task / "task.json", folder / "task.json")
    return folder


class Experiment:
    def __init__(self, options):
        self.options = options
        self.data = options.task.resolve()
        self.name = self.data.name
        self.work = options.work.resolve() / self.name
        self.work.mkdir(parents=True, exist_ok=True)
        if options.unseen:
            self.data = enlarge_test_set(self.data, options.unseen, self.work / "task")

    def comd(self, *arguments):
        with (self.work / "log").open("a") as log:
            command = [self.options.comd, *map(str, arguments)]
            subprocess.run(command, stdout=log, stderr=log, check=True)

    def fresh(self, name):
        shutil.rmtree(self.work / name, ignore_errors=True)
        (self.work / name).mkdir()
        return self.work / name

    def task_options(self):
        task = json.loads((self.data / "task.json").read_text())
        if "choices" in task:
            return ["--prompt", task["prompt"], "--choices", ",".join(task["choices"])]
        (self.work / "schema.json").write_text(json.dumps(task["schema"]))
        return ["--prompt", task["prompt"], "--schema", self.work / "schema.json"]

    def teacher_answers(self, seed, part):
        rows = read_lines(self.data / f"{part}.jsonl")
        draw = random.Random(seed)
        answers = {}
        for row in rows:
            label = (draw.choice(rows) if draw.random() < self.options.wrong else row)["answer"]
            text = label if isinstance(label, str) else json.dumps(label)
            answers[(self.data / row["image"]).read_bytes()] = text
        return answers

    def train(self, command, run, seed, *more, part="train"):
        answers = self.teacher_answers(seed, part)
        features = self.work / "features"
        reuses = features.exists()
        arguments = [*self.task_options(), "--images", self.data / part, "--seed", seed, *more]
        arguments += ["--results-from", features] if reuses else []
        start = cpu_seconds()
        with stored_teacher.serving(answers, otherwise=next(iter(answers.values()))) as url:
            self.comd(command, "--teacher", url, "--teacher-model", "m", "--dir", run, *arguments)
        keep_features(run, features)
        report = json.loads((run / "report.json").read_text())
        verdict = report["verdict"]
        classifier = verdict["classifier"]
        return {
            "seed": seed,
            "wrong": self.options.wrong,
            "requests": report["tokens"][0]["requests"],
            "trained": verdict["training_images"],
            "student": classifier["chosen"]["student"],
            "names": classifier.get("uses_class_names", False),
            "gigaflops": round(classifier.get("early_exits", classifier["chosen"])["gigaflops"], 1),
            "stored_features": reuses,
            "cpu_seconds": round(cpu_seconds() - start),
        }

    def accuracy(self, out, part):
        labels = {row["image"]: row["answer"] for row in read_lines(self.data / f"{part}.jsonl")}
        credits = [credit(x["answer"], labels[f"{part}/{x['image']}"]) for x in read_lines(out)]
        return round(100 * statistics.mean(credits), 2)

    def predict(self, student, images=None):
        """The accuracy on test/, or on a folder with some of its files."""
        out = self.fresh("predictions") / "answers.jsonl"
        self.comd("predict", student, images or self.data / "test", "--out", out)
        return self.accuracy(out, "test")

    def features(self):
        # With one iteration and no effective limit, a run encodes every image.
        everything = ["--max-teacher-requests", 100_000, "--iterations", 1]
        for encoder in self.options.against:
            options = ["--student", encoder, *everything]
            self.train("run", self.fresh("other"), 1, *options, part="test")
        return []

    def label_once(self, seed):
        folder = self.fresh("label")
        out = folder / "answers.jsonl"
        result = self.train("label", folder / "run", seed, "--out", out)
        summary = json.loads((folder / "run/label/summary.json").read_text())
        result |= {key: summary["certificates"][0][key] for key in ("chosen", "drawn", "is_met")}
        return result | {"accuracy": self.accuracy(out, "train")}

    def label(self):
        for seed in self.options.seeds:
            yield self.label_once(seed)

    def run(self):
        limit = self.options.requests
        for seed in self.options.seeds:
            run = self.fresh("run")
            result = self.train("run", run, seed, "--max-teacher-requests", limit)
            result |= {"limit": limit, "accuracy": self.predict(run / "student")}
            yield result | ({"images": self.options.unseen} if self.options.unseen else {})

    def other_student(self, name):
        other = self.fresh("other")
        run = self.work / "run"
        reuse = ["--config", run / "cluster.yaml", "--results-from", run]
        self.comd("run", *reuse, "--max-teacher-requests", 0, "--dir", other, "--student", name)
        return other / "student"

    def depths(self):
        images = len(read_lines(self.data / "test.jsonl"))
        for name in self.options.against:
            accuracy = self.predict(self.other_student(name))
            yield {"arm": name, "images": images, "accuracy": accuracy}

    def onnx_runtime(self, student):
        """A function from a folder to the accuracy of a student's export, for a task of choices."""
        sys.path.append(str(TOP / "Benchmarks/peers"))
        import int8_classifier as peers

        path = self.fresh("export") / "student.onnx"
        self.comd("export", student, "--no-resize", "--out", path)
        export = peers.Export(path)
        predict = peers.peer(export, peers.onnx_runtime(export, "int8"), os.cpu_count())
        labels = {row["image"]: row["answer"] for row in read_lines(self.data / "test.jsonl")}

        def accuracy(folder):
            expected = [[labels[f"test/{file.name}"]] for file in sorted(folder.iterdir())]
            return round(100 * statistics.mean(map(credit, predict(folder), expected)), 2)

        return accuracy

    def speed(self):
        # Outside its run's folder, a student has no stored features.
        copies = self.fresh("students")
        student = shutil.copytree(self.work / "run/student", copies / "default")
        engines = {"default": functools.partial(self.predict, student)}
        for number, name in enumerate(self.options.against):
            student = shutil.copytree(self.other_student(name), copies / str(number))
            engines[name] = functools.partial(self.predict, student)
        engines[f"{list(engines)[-1]} in ONNX Runtime"] = self.onnx_runtime(student)

        files = sorted((self.data / "test").iterdir())
        for turn in range(self.options.turns):
            folder = self.fresh("turn")
            part = files[turn :: self.options.turns]
            for file in part:
                shutil.copyfile(file, folder / file.name)
            for name, predict in engines.items():
                start = time.monotonic()
                accuracy = predict(folder)
                rate = round(len(part) / (time.monotonic() - start), 2)
                yield {"arm": name, "images": len(part), "accuracy": accuracy, "per_second": rate}


def print_medians():
    groups = collections.defaultdict(list)
    for row in read_lines(RESULTS) if RESULTS.exists() else []:
        keys = [key for key in ("command", "task", "limit", "wrong", "arm") if row.get(key)]
        groups[" ".join(f"{key}={row[key]}" for key in keys)].append(row)
    for name, rows in sorted(groups.items()):
        print(f"{name}: {len(rows)} results")
        for key in ("requests", "accuracy", "gigaflops", "per_second"):
            if values := [row[key] for row in rows if key in row]:
                print(f"  {key}: {statistics.median(values):g} ({min(values)} to {max(values)})")


def seed_range(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def main():
    parser = argparse.ArgumentParser(usage=__doc__.replace("%", "%%"))
    parser.add_argument("task", type=pathlib.Path, nargs="?")
    commands = ["label", "run", "features", "depths", "speed"]
    parser.add_argument("command", choices=commands, nargs="?")
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=TOP / ".build/fewer-answers")
    parser.add_argument("--seeds", type=seed_range, default=[1])
    parser.add_argument("--requests", type=int, default=1000)
    parser.add_argument("--wrong", type=float, default=0)
    parser.add_argument("--against", nargs="+", default=[])
    parser.add_argument("--unseen", type=int)
    parser.add_argument("--arm")
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    if not options.command:
        return print_medians()
    experiment = Experiment(options)
    for result in getattr(experiment, options.command)():
        arm = {"arm": options.arm} if options.arm else {}
        line = json.dumps({"command": options.command, "task": experiment.name} | arm | result)
        print(line, flush=True)
        with RESULTS.open("a") as file:
            file.write(line + "\n")


if __name__ == "__main__":
    main()
