#!/usr/bin/env python3
"""Prints the table of the trials that run.py has recorded."""

import dataclasses
import json
import math
import pathlib
import statistics
import sys

HERE = pathlib.Path(__file__).resolve().parent
TRIALS = HERE / "trials.jsonl"
# Student's t for 95 %, starting at 1 degree of freedom. The last value is also used for more seeds,
# which makes their intervals slightly too wide.
STUDENT_T = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228]
NORMAL = 1.96


@dataclasses.dataclass
class Arm:
    name: str
    tries: str
    seeds: int
    steps: float
    minutes: float
    reused: float
    iterations: list  # (mean, lower bound, upper bound); index 0 is before the first iteration


def read(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def interval(accuracies, questions):
    """The mean and 95 % confidence interval of the seeds' accuracies.

    For a single seed, this is the Wilson interval for the number of evaluation questions.
    """
    mean = statistics.mean(accuracies)
    if len(accuracies) > 1:
        t = STUDENT_T[min(len(accuracies) - 1, len(STUDENT_T)) - 1]
        middle, half = mean, t * statistics.stdev(accuracies) / math.sqrt(len(accuracies))
    else:
        weight = NORMAL**2 / questions
        middle = (mean + weight / 2) / (1 + weight)
        half = math.sqrt(weight * mean * (1 - mean) + weight**2 / 4) / (1 + weight)
    return mean, max(0, middle - half), min(1, middle + half)


def summary(lines):
    """The arms in the order of their first trials."""
    arms = []
    for name in dict.fromkeys(line["arm"] for line in lines):
        own = [line for line in lines if line["arm"] == name]
        costs = (
            statistics.mean(line[key] for line in own) for key in ("steps", "minutes", "reused")
        )
        by_iteration = zip(*(line["accuracy"] for line in own), strict=False)
        iterations = [
            interval(accuracies, own[0]["evaluation_questions"]) for accuracies in by_iteration
        ]
        arms.append(Arm(name, own[-1]["tries"], len(own), *costs, iterations))
    return arms


def table(arms):
    iterations = max(len(arm.iterations) for arm in arms)
    head = [
        "arm",
        "description",
        "seeds",
        "before",
        *(f"iteration {n}" for n in range(1, iterations)),
    ]
    rows = [[*head, "steps", "minutes", "reused"], ["---"] * (len(head) + 3)]
    for arm in arms:
        cells = [
            f"{100 * mean:.1f} ({100 * low:.0f}–{100 * high:.0f})"
            for mean, low, high in arm.iterations
        ]
        cells += ["–"] * (iterations - len(cells))
        cells += [f"{arm.steps:.0f}", f"{arm.minutes:.0f}", f"{100 * arm.reused:.0f} %"]
        rows.append([arm.name, arm.tries.replace("|", "/"), str(arm.seeds), *cells])
    return "\n".join("| " + " | ".join(cells) + " |" for cells in rows)


if __name__ == "__main__":
    trials = read(TRIALS)
    if not trials:
        sys.exit("trials.jsonl has no trials yet; run run.py first")
    # Use the arms' current descriptions, not those recorded with the trials.
    arms = json.loads((HERE / "arms.json").read_text())
    for trial in trials:
        trial["tries"] = arms.get(trial["arm"], trial)["tries"]
    questions = trials[0]["evaluation_questions"]
    teacher = 100 * statistics.mean(trial["teacher"] for trial in trials)
    print(f"Accuracy (%) on {questions:,} questions; the teacher scores {teacher:.1f} %.\n")
    print(table(summary(trials)))
