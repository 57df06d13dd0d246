#!/usr/bin/env python3
"""Runs of `comd run --prompt` with a classifier, beside three linear probes on the same answers.

usage: classifier.py DATA [--comd FILE] [--work DIR] [--teacher MODEL] [--arm NAME=OPTIONS] RUN...

DATA has a folder for each task, with train/, test/, task.json, train.jsonl and test.jsonl. A RUN is
TASK:SEED, or TASK:SEED:PERCENT for a teacher that gives another image's label that often. Unless
--teacher names a model, the teacher answers with the labels. --arm adds options of `comd run`.

A task's first run in --work computes its features, so only that run's time counts: `fresh`.
Each result is appended to classifier.jsonl. Without a RUN, docs/log/results.md is updated.
The probes need torch, transformers and scikit-learn.
"""

import argparse
import collections
import contextlib
import csv
import itertools
import json
import pathlib
import random
import re
import resource
import shutil
import statistics
import subprocess
import time

import stored_teacher
from common import machine, read_lines
from labeling import keep_features

HERE = pathlib.Path(__file__).resolve().parent
RESULTS = HERE / "classifier.jsonl"
MARKS = re.compile(r"(<!-- classifier.py -->\n).*?(<!-- end -->)", re.S)
PROBES = {
    "dinov2-126": ("facebook/dinov2-small", 126),
    "dinov2-224": ("facebook/dinov2-small", 224),
    "siglip2-224": ("google/siglip2-base-patch16-224", 224),
}


def text(answer):
    return answer if isinstance(answer, str) else json.dumps(answer)


def fields(answer):
    return [str(value) for value in answer.values()] if isinstance(answer, dict) else [answer]


def accuracy(found, expected):
    """In percent, averaged over the fields. Both are lists of `fields`."""
    pairs = [a == b for row in zip(found, expected, strict=True) for a, b in zip(*row, strict=True)]
    return round(100 * statistics.mean(pairs), 2)


def features(paths, probe, cache):
    """The pooled output of the last layer beside the mean of its patches, in PyTorch."""
    import numpy

    if not cache.exists():
        import torch
        import transformers
        from PIL import Image

        name, side = PROBES[probe]
        processor = transformers.AutoImageProcessor.from_pretrained(
            name, size={"height": side, "width": side}, do_center_crop=False, resample=3
        )
        model = transformers.AutoModel.from_pretrained(name, dtype=torch.float32).eval()
        model, rows = getattr(model, "vision_model", model), []
        for path in paths:
            with torch.inference_mode():
                output = model(**processor(Image.open(path).convert("RGB"), return_tensors="pt"))
            patches = output.last_hidden_state[0, int("dinov2" in probe) :]
            rows.append(torch.cat([output.pooler_output[0], patches.mean(0)]).numpy())
        numpy.save(cache, numpy.stack(rows))
    return numpy.load(cache)


def resident_bytes(pid):
    """Of a process and its descendants."""
    try:
        pages = int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1])
        lists = [file.read_text() for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children")]
    except OSError:
        return 0
    return pages * resource.getpagesize() + sum(map(resident_bytes, " ".join(lists).split()))


class Task:
    def __init__(self, name, chosen):
        self.name, self.chosen = name, chosen
        self.data, self.work = chosen.data / name, chosen.work / name
        self.work.mkdir(parents=True, exist_ok=True)
        self.train, self.test = (read_lines(self.data / f"{x}.jsonl") for x in ("train", "test"))
        self.definition = json.loads((self.data / "task.json").read_text())
        self.truth = [fields(row["answer"]) for row in self.test]

    def comd(self, *arguments, watch=None):
        """Returns the peak of the resident memory of all its processes together, in bytes.

        `watch` is called every two seconds.
        """
        command, peak = [self.chosen.comd, *map(str, arguments)], 0
        with (self.work / "log").open("a") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        for tick in itertools.takewhile(lambda _: process.poll() is None, itertools.count()):
            peak = max(peak, resident_bytes(process.pid))
            if watch and tick % 20 == 0:
                watch()
            time.sleep(0.1)
        if process.returncode:
            raise SystemExit(f"comd {arguments[0]} has failed: see {self.work / 'log'}")
        return peak

    def options(self, images="train"):
        options = ["--prompt", self.definition["prompt"], "--images", self.data / images]
        if "choices" in self.definition:
            return [*options, "--choices", ",".join(self.definition["choices"])]
        if "schema" not in self.definition:
            return options
        (self.work / "schema.json").write_text(json.dumps(self.definition["schema"]))
        return [*options, "--schema", self.work / "schema.json"]

    @contextlib.contextmanager
    def teacher(self, wrong):
        if self.chosen.teacher:
            yield ["--teacher", self.chosen.teacher]
            return
        answers = {}
        for index, row in enumerate(self.train):
            draw = random.Random(index)
            source = draw.choice(self.train) if draw.random() < wrong / 100 else row
            answers[(self.data / row["image"]).read_bytes()] = text(source["answer"])
        with stored_teacher.serving(answers, otherwise=text(self.train[0]["answer"])) as url:
            yield ["--teacher", url, "--teacher-model", f"labels-{wrong}"]

    def share_results(self, run):
        """Keeps only features, because the next run would train on all imported answers."""
        keep_features(run, self.work / "shared")

    def predict(self, run, encoder):
        """The student's answers about the test images.

        A frozen encoder computes their features once for all seeds, in a run whose teacher always
        gives the same answer. `comd predict` reuses them for any student in that run's folder.
        """
        student = run / "student"
        if encoder:
            folder = self.work / ("test-" + encoder.replace("/", "-"))
            if not (folder / "student").exists():
                with stored_teacher.serving({}, otherwise=text(self.train[0]["answer"])) as url:
                    options = [*self.options("test"), "--student", encoder, "--dir", folder]
                    self.comd("run", "--teacher", url, *options)
            student = shutil.copytree(student, folder / "tested", dirs_exist_ok=True)
        self.comd("predict", student, self.data / "test", "--out", run / "test.jsonl")
        answers = {line["image"]: line["answer"] for line in read_lines(run / "test.jsonl")}
        return [fields(answers[pathlib.Path(row["image"]).name]) for row in self.test]

    def probes(self, run):
        """The accuracy of logistic regression on each of PROBES, with the run's answers."""
        from sklearn.linear_model import LogisticRegression
        from sklearn.pipeline import make_pipeline
        from sklearn.preprocessing import StandardScaler

        with (run / "review.csv").open() as file:
            rows = [row for row in csv.DictReader(file) if row["split"] == "training"]
        parse = json.loads if "schema" in self.definition else str
        columns = list(zip(*(fields(parse(row["teacher"])) for row in rows), strict=True))
        names = [row["image"] for row in self.train + self.test]
        chosen = [names.index("train/" + row["image"]) for row in rows]
        result = {}
        for probe in PROBES:
            x = features([self.data / name for name in names], probe, self.work / f"{probe}.npy")
            model = make_pipeline(StandardScaler(), LogisticRegression(C=0.1, max_iter=200))
            found = [model.fit(x[chosen], y).predict(x[len(self.train) :]) for y in columns]
            result[probe] = accuracy(zip(*found, strict=True), self.truth)
        return result

    def run(self, seed, wrong):
        arm, _, extra = self.chosen.arm.partition("=")
        run, shared = self.work / f"{arm}-{seed}-{wrong}", self.work / "shared"
        is_fresh = not shared.exists()
        reuse = [] if is_fresh else ["--results-from", shared]
        shutil.rmtree(run, ignore_errors=True)
        with self.teacher(wrong) as teacher:
            before, start = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
            peak = self.comd(
                "run",
                *teacher,
                *self.options(),
                "--seed",
                seed,
                "--dir",
                run,
                *reuse,
                *extra.split(),
            )
            after, seconds = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic() - start
        self.share_results(run)
        verdict = json.loads((run / "report.json").read_text())["verdict"]
        student = verdict.get("classifier", {}).get("chosen", {}).get("student")
        found = self.predict(run, student.rpartition(":")[0] if student else None)
        return {
            "task": self.name,
            "arm": arm,
            "teacher": self.chosen.teacher or f"labels, {wrong} % replaced",
            "seed": seed,
            "student": student,
            "answers": verdict["training_images"],
            "accuracy": accuracy(found, self.truth),
            "probes": self.probes(run) if arm == "default" and not self.chosen.teacher else {},
            "fresh": is_fresh,
            "seconds": round(seconds),
            "cpu_seconds": round(sum(after[:2]) - sum(before[:2])),
            "peak_mb": round(peak / 1e6),
            "folder_mb": round(sum(file.lstat().st_size for file in run.rglob("*")) / 1e6),
            "processor": machine.description()["processor"],
        }


def table():
    """The latest result of each run, as means and ranges over the seeds."""
    groups = collections.defaultdict(dict)
    for row in read_lines(RESULTS):
        groups[row["task"], row["teacher"], row["arm"]][row["seed"]] = row
    lines = ["| task | teacher | arm | seeds | student | comd | " + " | ".join(PROBES) + " |"]
    lines.append("|---|---|---|---:|---|" + "---:|" * (1 + len(PROBES)))
    for key, by_seed in sorted(groups.items()):
        rows = list(by_seed.values())
        scores = [row["accuracy"] for row in rows]
        students = sorted({str(row["student"]).rpartition("/")[2] for row in rows})
        cells = [*key, str(len(rows)), ", ".join(students)]
        spread = f" ({min(scores):.1f}–{max(scores):.1f})" if len(scores) > 1 else ""
        cells.append(f"{statistics.mean(scores):.1f}{spread}")
        for probe in PROBES:
            own = [row["probes"][probe] for row in rows if row["probes"]]
            cells.append(f"{statistics.mean(own):.1f}" if own else "")
        lines.append("| " + " | ".join(cells) + " |")
    return "\n".join(lines)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("classifier-runs"))
    parser.add_argument("--teacher")
    parser.add_argument("--arm", default="default=")
    parser.add_argument("runs", nargs="*")
    chosen = parser.parse_intermixed_args()
    for run in chosen.runs:
        name, seed, wrong = [*run.split(":"), "0"][:3]
        line = json.dumps(Task(name, chosen).run(int(seed), int(wrong)))
        print(line, flush=True)
        with RESULTS.open("a") as file:
            file.write(line + "\n")
    if not chosen.runs:
        page = HERE.parent.parent / "docs/log/results.md"
        page.write_text(MARKS.sub(lambda mark: f"{mark[1]}{table()}\n{mark[2]}", page.read_text()))


if __name__ == "__main__":
    main()
