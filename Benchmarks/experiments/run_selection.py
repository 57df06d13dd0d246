#!/usr/bin/env python3
"""Whether `comd run` gets a better classifier for the same requests if it selects by margin.

usage: run_selection.py DATA [--comd FILE] [--work DIR] [--student ENCODER] [--seeds 5] REQUESTS...

The folder has 4,500 images of DATA/catalogue, and the accuracy is measured on the other 1,500. The
teacher answers with the labels; with `noise`, 10 % of its answers are those of another image.
Features are shared as in labeling.py. Each result is appended to run_selection.jsonl.
"""

import argparse
import json
import pathlib
import random
import shutil
import statistics

import stored_teacher
from common import read_lines
from labeling import HERE, Counting, Experiment

ARMS = {"random": ["--iterations", 1], "margin": ["--iterations", 4, "--selection", "margin"]}


def accuracy(experiment, arm, requests, noise, seed):
    work, draw = experiment.work, random.Random(seed)
    rows = draw.sample(experiment.rows, len(experiment.rows))
    pool, test = rows[:4500], rows[4500:]
    answers = Counting()
    for row in pool:
        taught = draw.choice(pool) if draw.random() < noise else row
        answers[(experiment.data / row["image"]).read_bytes()] = taught["answer"]
    for name in ("run", "out"):
        shutil.rmtree(work / name, ignore_errors=True)
    options = [*experiment.task, "--images", experiment.link(work / "images", pool), *ARMS[arm]]
    options += ["--student", experiment.chosen.student, "--results-from", work / "shared"]
    options += ["--max-teacher-requests", requests, "--seed", seed, "--dir", work / "run"]
    with stored_teacher.serving(answers, otherwise=pool[0]["answer"]) as url:
        experiment.comd("run", *options, "--teacher", url, "--teacher-model", "labels")
    out = work / "out/test.jsonl"
    experiment.comd(
        "predict", work / "run/student", experiment.link(work / "rest", test), "--out", out
    )
    given = {line["image"]: line["answer"] for line in read_lines(out)}
    right = sum(given[pathlib.Path(row["image"]).name] == row["answer"] for row in test)
    return round(100 * right / len(test), 2)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("labeling-runs"))
    parser.add_argument("--student", default="facebook/dinov2-small:126")
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("requests", type=int, nargs="+")
    chosen = parser.parse_intermixed_args()
    experiment = Experiment(chosen)
    if not (chosen.work / "shared").exists():
        experiment.run("margin", 0.9, 1, "all")
    for requests in chosen.requests:
        for noise in (0, 0.1):
            gains = []
            for seed in range(1, chosen.seeds + 1):
                row = {
                    "student": chosen.student,
                    "requests": requests,
                    "noise": noise,
                    "seed": seed,
                }
                row |= {arm: accuracy(experiment, arm, requests, noise, seed) for arm in ARMS}
                gains.append(row["margin"] - row["random"])
                with (HERE / "run_selection.jsonl").open("a") as file:
                    print(json.dumps(row), file=file)
            print(
                f"{requests} requests, noise {noise}: {statistics.median(gains):+.1f} points "
                f"({min(gains):+.1f} to {max(gains):+.1f})",
                flush=True,
            )


if __name__ == "__main__":
    main()
