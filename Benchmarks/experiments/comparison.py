#!/usr/bin/env python3
"""Trains comd and what people would use instead on the same answers, one after another.

usage: comparison.py DATA [--comd FILE] [--python FILE] [--work DIR] [TASK:TOOL...]

DATA has a folder for each task, with train/, test/, task.json, train.jsonl and test.jsonl. The
teacher answers with the labels.
A TOOL is comd, or a module of alternatives/, which --python runs: probe, automl or sft.
Run comd first: the probe gets the encoder that it chose. Download the models beforehand.
Each result is appended to comparison.jsonl, and the table of that file is printed.
"""

import argparse
import contextlib
import csv
import json
import os
import pathlib
import shutil
import subprocess
import sys
import time

import comparison_report
import stored_teacher
from common import machine, read_lines

HERE = pathlib.Path(__file__).resolve().parent
RESULTS = HERE / "comparison.jsonl"
# On all receipts, TRL would take hours on two cores.
RECEIPTS = {"training": 48, "validation": 8, "test": 40}
RECEIPTS_CONFIG = """\
models: {{ teacher: {{ endpoint: "{url}", model: labels, resolution: original }},
          student: {{ resolution: 1024 }} }}
data: {{ images: train, validation_size: {validation} }}
task: {{ prompt: {prompt}, schema: schema.json }}
finetune: {{ num_train_epochs: 2, batch_size: 4, early_stopping: false }}
"""


def proportional_bytes(pid):
    """The memory of a process and its descendants. Pages that they share count once."""
    try:
        words = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().split()
        lists = [file.read_text() for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children")]
        own = 1024 * int(words[words.index("Pss:") + 1])
    except (OSError, ValueError):  # it has just ended
        return 0
    return own + sum(map(proportional_bytes, " ".join(lists).split()))


def text(answer):
    return answer if isinstance(answer, str) else json.dumps(answer)


def as_fields(answer):
    """A class, or text that is not a JSON object, is a single field."""
    with contextlib.suppress(TypeError, ValueError):
        answer = json.loads(answer)
    return answer if isinstance(answer, dict) else {"answer": answer}


def right_fields(answers, labels):
    """For each image, how many of its label's fields the answer has exactly."""
    return [
        sum(as_fields(answer).get(field) == value for field, value in as_fields(label).items())
        for answer, label in zip(answers, labels, strict=True)
    ]


class Trial:
    """One tool on one task. A subclass has `fit` and `answer`."""

    def __init__(self, name, tool, chosen):
        self.name, self.chosen = name, chosen
        self.data, self.work = chosen.data / name, chosen.work / name
        self.train, self.test = (read_lines(self.data / f"{x}.jsonl") for x in ("train", "test"))
        self.definition = json.loads((self.data / "task.json").read_text())
        self.tool, self.folder, self.environment = tool, self.work / tool, {}
        if name == "receipts":
            self.train = self.train[: RECEIPTS["training"] + RECEIPTS["validation"]]
            self.test = self.test[: RECEIPTS["test"]]
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)

    def paths(self, rows):
        return [str(self.data / row["image"]) for row in rows]

    def execute(self, *command):
        """Returns the seconds from start to exit, and the peak memory, sampled every second."""
        start, peak = time.monotonic(), 0
        with (self.folder / "log").open("a") as log:
            process = subprocess.Popen(
                command, cwd=self.folder, env=os.environ | self.environment, stdout=log, stderr=log
            )
        while process.poll() is None:
            peak = max(peak, proportional_bytes(process.pid))
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(1)
        if process.returncode:
            raise SystemExit(f"{self.tool} has failed: see {self.folder / 'log'}")
        return {"seconds": round(time.monotonic() - start, 2), "peak_mb": round(peak / 1e6)}

    def encoder(self):
        """The one that comd chose, as MODEL:PIXELS:LAYERS; empty for a VLM."""
        verdict = json.loads((self.work / "comd/run/report.json").read_text())["verdict"]
        return verdict.get("classifier", {}).get("chosen", {}).get("student", "")

    def measure(self):
        result = {"task": self.name, "tool": self.tool} | self.fit()
        answers, result["all_images"] = self.answer(self.test)
        (self.folder / "answers.json").write_text(json.dumps(answers))
        result["one_image"] = self.answer(self.test[:1])[1]
        labels = [row["answer"] for row in self.test]
        return result | {
            "fields": len(as_fields(labels[0])),
            "right": "".join(map(str, right_fields(answers, labels))),
            "machine": machine.description(),
        }


class Comd(Trial):
    def options(self):
        options = ["--prompt", self.definition["prompt"], "--images", self.data / "train"]
        if "choices" in self.definition:
            return [*options, "--choices", ",".join(self.definition["choices"])]
        if "schema" not in self.definition:
            return options
        (self.work / "schema.json").write_text(json.dumps(self.definition["schema"]))
        return [*options, "--schema", self.work / "schema.json"]

    @contextlib.contextmanager
    def teacher(self):
        answers = {(self.data / x["image"]).read_bytes(): text(x["answer"]) for x in self.train}
        with stored_teacher.serving(answers, otherwise=text(self.train[0]["answer"])) as url:
            yield ["--teacher", url, "--teacher-model", "labels"]

    def copy(self, rows, name):
        (self.folder / name).mkdir()
        for path in self.paths(rows):
            shutil.copy(path, self.folder / name)

    def fit(self):
        with self.teacher() as teacher:
            options, lines = [*teacher, *self.options()], 2  # `comd run` and `comd predict`
            if self.name == "receipts":
                self.copy(self.train, "train")
                shutil.copy(self.work / "schema.json", self.folder)
                prompt = json.dumps(self.definition["prompt"])
                config = RECEIPTS_CONFIG.format(url=teacher[1], prompt=prompt, **RECEIPTS)
                (self.folder / "cluster.yaml").write_text(config)
                options, lines = ["--config", "cluster.yaml"], lines + config.count("\n")
            training = self.execute(self.chosen.comd, "run", *options, "--dir", "run")
        # Inside its run, a student would reuse the run's features.
        shutil.copytree(self.folder / "run/student", self.folder / "student")
        return {"model": self.encoder(), "lines": lines, "training": training}

    def answer(self, rows):
        name = f"test-{len(rows)}"
        self.copy(rows, name)
        cost = self.execute(self.chosen.comd, "predict", "student", name, "--out", f"{name}.jsonl")
        found = {x["image"]: x.get("answer") for x in read_lines(self.folder / f"{name}.jsonl")}
        return [found[pathlib.Path(row["image"]).name] for row in rows], cost


class Alternative(Trial):
    def call(self, function, *arguments):
        (self.folder / "arguments.json").write_text(json.dumps(arguments))
        cost = self.execute(self.chosen.python, HERE / "alternatives", self.tool, function)
        return json.loads((self.folder / "result.json").read_text()), cost

    def fit(self):
        rows, model = self.train, self.encoder().partition(":")[0] if self.tool == "probe" else ""
        if self.name == "receipts":  # the same steps on the same images
            with (self.work / "comd/run/review.csv").open() as file:
                split = {"train/" + row["image"]: row["split"] for row in csv.DictReader(file)}
            rows = [row for row in rows if split.get(row["image"]) == "training"]
        self.environment = {"ENCODER": model, "PROMPT": self.definition["prompt"]}
        _, training = self.call("train", self.paths(rows), [as_fields(x["answer"]) for x in rows])
        code = (HERE / f"alternatives/{self.tool}.py").read_text().splitlines()[1:]
        return {"model": model, "lines": sum(map(bool, code)), "training": training}

    def answer(self, rows):
        return self.call("predict", self.paths(rows))


def main():
    def absolute(text):
        return pathlib.Path(text).absolute()

    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=absolute)
    parser.add_argument("--comd", type=absolute, default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--python", type=absolute, default=sys.executable)
    parser.add_argument("--work", type=absolute, default=HERE.parent.parent / "runs/comparison")
    parser.add_argument("trials", nargs="*")
    chosen = parser.parse_intermixed_args()
    for trial in chosen.trials:
        name, _, tool = trial.partition(":")
        if tool not in comparison_report.TOOLS:
            parser.error(f"unknown tool in {trial}")
        if tool != "comd" and not (chosen.work / name / "comd/student").exists():
            parser.error(f"run {name}:comd first")
        result = (Comd if tool == "comd" else Alternative)(name, tool, chosen).measure()
        with RESULTS.open("a") as file:
            print(json.dumps(result), file=file)
    recorded = read_lines(RESULTS) if RESULTS.exists() else []
    print(comparison_report.table({(x["task"], x["tool"]): x for x in recorded}.values()))


if __name__ == "__main__":
    main()
