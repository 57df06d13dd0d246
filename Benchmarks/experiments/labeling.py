#!/usr/bin/env python3
"""The requests that it takes to label a folder at a stated agreement, and whether that holds.

usage: labeling.py DATA [--comd FILE] [--work DIR] [--student ENCODER] [--scores FILE] RUN...

A RUN is METHOD:AGREEMENT:SEEDS, or METHOD:AGREEMENT:SEEDS:FOLDER, such as margin:0.95:1-10.
  margin    comd label
  random    comd label --selection random
  fixed     comd run with 1,000 requests, then comd predict --fallback for the other images
The teacher answers with the labels of DATA/catalogue, and counts every request, also probes.
FOLDER is `all` of its 6,000 images, or 1,500 of them: `balanced` (no class has over 7 %), `skewed`
(two classes have 97 %) or `noisy` (5 % of the answers are those of another image).

The first run computes the features of all images; the others reuse them, but no answer. Each result
is printed as a line of JSON.
--scores writes the scores of the last student in --work, which `CertificateSimulationTests` uses.
"""

import argparse
import collections
import contextlib
import csv
import json
import pathlib
import random
import shutil
import sqlite3
import subprocess
import time

import stored_teacher
from common import read_lines

HERE = pathlib.Path(__file__).resolve().parent


class Counting(dict):
    """The answers of `stored_teacher`, which counts the requests with an image."""

    requests = 0

    def get(self, *arguments):
        self.requests += 1
        return super().get(*arguments)


def keep_features(run, folder):
    """Keeps a run's features in a folder for `--results-from`, but not its answers."""
    folder.mkdir(exist_ok=True)
    shutil.copy(run / "run.sqlite", folder)
    with contextlib.closing(sqlite3.connect(folder / "run.sqlite")) as db, db:
        db.execute("DELETE FROM results WHERE coalesce(length(probabilities), 0) < 1000")


class Experiment:
    def __init__(self, chosen):
        self.chosen, self.data, self.work = chosen, chosen.data / "catalogue", chosen.work
        self.rows = read_lines(self.data / "train.jsonl")
        task = json.loads((self.data / "task.json").read_text())
        self.task = ["--prompt", task["prompt"], "--choices", ",".join(task["choices"])]
        self.work.mkdir(parents=True, exist_ok=True)

    def comd(self, *arguments):
        with (self.work / "log").open("a") as log:
            command = [self.chosen.comd, *map(str, arguments)]
            subprocess.run(command, stdout=log, stderr=log, check=True)

    def link(self, folder, rows):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        for row in rows:
            (folder / pathlib.Path(row["image"]).name).symlink_to(self.data / row["image"])
        return folder

    def sample(self, kind, draw):
        """The folder's rows, with the answers that its teacher gives."""
        if kind == "all":
            return self.rows
        counts = collections.Counter(row["answer"] for row in self.rows)
        common = [name for name, _ in counts.most_common(2)]
        rare = sum(counts.values()) - sum(counts[name] for name in common)
        weight = {
            "balanced": lambda name: 1 / counts[name] ** 2,
            "skewed": lambda name: 1 if name in common else 40 / rare,
            "noisy": lambda name: 1,
        }[kind]
        keyed = sorted(self.rows, key=lambda row: draw.expovariate(weight(row["answer"])))
        return [
            row | {"answer": draw.choice(self.rows)["answer"]}
            if kind == "noisy" and draw.random() < 0.05
            else row
            for row in keyed[:1500]
        ]

    def fixed(self, options, rows, teacher, target):
        """Returns the answers by name, and nothing certified."""
        run, out = self.work / "run", self.work / "out/a.jsonl"
        self.comd("run", *options, "--iterations", 1, "--dir", run)
        with (run / "review.csv").open() as file:
            answers = {row["image"]: row["teacher"] for row in csv.DictReader(file)}
        rest = [row for row in rows if pathlib.Path(row["image"]).name not in answers]
        # The answers of the run count as agreeing, so the others need a little less.
        needed = 1 - (1 - target) * len(rows) / len(rest)
        fallback = ["--fallback", *teacher[1:], "--agreement", round(needed, 4)]
        folder = self.link(self.work / "rest", rest)
        self.comd("predict", run / "student", folder, "--out", out, *fallback)
        return answers | {line["image"]: line["answer"] for line in read_lines(out)}, {}

    def label(self, options, method, target):
        run, out = self.work / "run", self.work / "out/a.jsonl"
        options = [*options, "--selection", method, "--agreement", target]
        self.comd("label", *options, "--dir", run, "--out", out)
        keep_features(run, self.work / "shared")
        certificate = json.loads((run / "label/summary.json").read_text())["certificates"][0]
        found = {"certified": round(100 * certificate["agreement"], 2)}
        found |= {name: certificate[name] for name in ("chosen", "drawn")}
        return {line["image"]: line["answer"] for line in read_lines(out)}, found

    def scores(self):
        """For each image that the last run has not used."""
        truth = {pathlib.Path(row["image"]).name: row["answer"] for row in self.rows}
        ranks = [name for name, _ in collections.Counter(truth.values()).most_common()]
        with (self.work / "run/review.csv").open() as file:
            used = {row["image"] for row in csv.DictReader(file)}
        yield "# Generated by Benchmarks/experiments/labeling.py: class, confidence, is right.\n"
        for line in read_lines(self.work / "run/label/student.jsonl"):
            if (name := line["image"]) not in used:
                right, confidence = line["answer"] == truth[name], line["probabilities"]
                yield f"{ranks.index(truth[name])} {max(confidence.values())} {right:d}\n"

    def run(self, method, target, seed, kind):
        rows = self.sample(kind, random.Random(seed))
        answers = Counting({(self.data / x["image"]).read_bytes(): x["answer"] for x in rows})
        for name in ("run", "out"):
            shutil.rmtree(self.work / name, ignore_errors=True)
        options = [*self.task, "--images", self.link(self.work / "images", rows), "--seed", seed]
        options += ["--student", self.chosen.student]
        if (self.work / "shared").exists():
            options += ["--results-from", self.work / "shared"]
        start = time.monotonic()
        with stored_teacher.serving(answers, otherwise=rows[0]["answer"]) as url:
            teacher = ["--teacher", url, "--teacher-model", "labels"]
            if method == "fixed":
                given, found = self.fixed(options + teacher, rows, teacher, target)
            else:
                given, found = self.label(options + teacher, method, target)
        agreed = sum(given[pathlib.Path(row["image"]).name] == row["answer"] for row in rows)
        verdict = json.loads((self.work / "run/report.json").read_text())["verdict"]
        return {"method": method, "target": target, "folder": kind, "seed": seed} | {
            "asked_for": self.chosen.student,
            "student": verdict["classifier"]["chosen"]["student"],
            "requests": answers.requests,
            "agreement": round(100 * agreed / len(rows), 2),
            "trained": verdict["training_images"],
            **found,
            "seconds": round(time.monotonic() - start),
        }


def main():
    parser = argparse.ArgumentParser(usage=__doc__.replace("%", "%%"))
    parser.add_argument("data", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("labeling-runs"))
    parser.add_argument("--student", default="auto")
    parser.add_argument("--scores", type=pathlib.Path)
    parser.add_argument("runs", nargs="*")
    chosen = parser.parse_intermixed_args()
    for run in chosen.runs:
        method, target, seeds, kind = [*run.split(":"), "all"][:4]
        first, _, last = seeds.partition("-")
        for seed in range(int(first), int(last or first) + 1):
            line = json.dumps(Experiment(chosen).run(method, float(target), seed, kind))
            print(line, flush=True)
    if chosen.scores:
        chosen.scores.write_text("".join(Experiment(chosen).scores()))


if __name__ == "__main__":
    main()
