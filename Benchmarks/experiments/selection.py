#!/usr/bin/env python3
"""Compares selection rules on Shapes, at equal requests to teacher, judge and augmentor together.

usage: selection.py [--comd FILE] [--work DIR] [--seeds N...] [--arms NAME...]

Appends each trial to selection.jsonl and skips those that it has.
"""

import argparse
import itertools
import json
import pathlib
import sqlite3

import report
import run

RESULTS = run.HERE / "selection.jsonl"
# One question per image, so that equal numbers of answers give equal numbers of steps.
SIZE = {"count": 20000, "questions": 1, "captions": 4200, "evaluation": 60}
BUDGET, ITERATIONS, VALIDATION, TEST = 4000, 5, 500, 2160
LIMIT = {"method.max_teacher_requests": BUDGET + VALIDATION + TEST, "method.scores": "agreement"}
# The paper's rule is given only the first iteration's instructions.
OPEN = {"data.max_instructions": BUDGET // ITERATIONS + VALIDATION}
# A run with a judge cannot have a limit, so its result is read off its curve at the budget.
PAPER = OPEN | {
    "method.min_new_instructions": 0,
    "method.iterations": 4,
    "method.scores": "expected",
}
ARMS = {
    "random": LIMIT | {"method.selection": "random"},
    "margin": LIMIT | {"method.selection": "margin"},
    "augment-paper": PAPER,
}
# The requests on which the student of an iteration depends. Equal requests are sent only once.
# The first number in an array's name is its iteration; the judge's trial belongs to the first.
REQUESTS = """
    SELECT count(DISTINCT address) FROM jobs
    WHERE array = 'teacher answers' AND item IN (SELECT id FROM instructions WHERE tuning <= :n)
    OR array = 'judge trial' AND 1 < :n
    OR (array GLOB 'judgments *' OR array GLOB 'new instructions *')
        AND CAST(ltrim(array, 'abcdefghijklmnopqrstuvwxyz ') AS INTEGER) < :n"""


def trial(chosen, arm, seed):
    folder = chosen.work / f"{arm}-{seed}"
    folder.mkdir(parents=True, exist_ok=True)
    changes = run.places(chosen.comd, chosen.work, SIZE) | {
        "data.validation_size": VALIDATION,
        "method.iterations": ITERATIONS,
        "method.seed": seed,
        "finetune.num_train_epochs": 3,
        "finetune.virtual_ranks": 1,
        "finetune.save_steps": 1000,
    }
    (folder / "settings.json").write_text(json.dumps(run.patched(run.SHAPES, changes | ARMS[arm])))
    command = [chosen.comd, "run", f"--config={folder}/settings.json", f"--dir={folder}/run"]
    minutes = run.execute([*command, "--workers=1", "--threads=1"], folder, 240)
    found = json.loads((folder / "run/report.json").read_text())
    results, iterations = run.results(found), found["iterations"]
    database = sqlite3.connect(f"file:{folder}/run/run.sqlite?mode=ro", uri=True)
    return {
        "arm": arm,
        "seed": seed,
        "requests": [
            database.execute(REQUESTS, {"n": i["index"]}).fetchone()[0] for i in iterations
        ],
        "accuracy": [round(value, 4) for value in results["accuracy"][1:]],
        "agreement": run.validation_agreement(found),
        "steps": results["steps"],
        "minutes": round(minutes, 1),
        "machine": run.machine.description(),
    }


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", default=str(run.TOP / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=run.TOP / "runs/selection")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2])
    parser.add_argument("--arms", nargs="+", choices=ARMS, default=list(ARMS))
    chosen = parser.parse_args()
    chosen.work = chosen.work.resolve()
    for seed, arm in itertools.product(chosen.seeds, chosen.arms):
        if all((line["arm"], line["seed"]) != (arm, seed) for line in report.read(RESULTS)):
            line = json.dumps(trial(chosen, arm, seed))
            with RESULTS.open("a") as file:
                print(line, file=file)
            print(line, flush=True)


if __name__ == "__main__":
    main()
