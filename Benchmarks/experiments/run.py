#!/usr/bin/env python3
"""Repeats the paper's ablations on Shapes. Appends each trial's result to trials.jsonl.

usage: run.py [--comd FILE] [--arms NAME...] [--seeds N...] [--workers N] [--minutes-max M]
              [--work DIR]

Each arm in arms.json has a description and overrides for the config of Shapes, as dotted keys; null
removes a key. A trial is an arm with a seed. Recorded trials are skipped.
report.py prints their table.

You can press Ctrl-C at any time and rerun the command to resume. If a trial fails, the others still
run, the exit code is 1, and the next invocation retries it. DIR/ARM-SEED holds a trial's config,
log and run. You can delete it once the trial is recorded, but later trials with the same seed reuse
the inference results of the first such folder that still exists.
"""

import argparse
import copy
import hashlib
import json
import os
import pathlib
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import time

import report

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
sys.path.append(str(HERE.parent))
import machine  # noqa: E402

# The options of `comd shapes sample`; `evaluation` is the number of questions of each kind.
SIZE = {"count": 1050, "questions": 6, "captions": 4200, "evaluation": 120}
# The config of Examples/shapes/cluster.yaml; `places` adds the paths.
TRAINING = {"batch_size": 16, "virtual_ranks": 8, "save_steps": 50}
SHAPES = {
    "run": "shapes",
    "coordinator": {
        "control": "tcp://127.0.0.1:0",
        "bulk": "tcp://127.0.0.1:0",
        "dashboard": "none",
    },
    "models": {"teacher": {"chat_template": "plain"}, "student": {"chat_template": "plain"}},
    # No validation set: the evaluation set measures each iteration.
    "data": {"validation_size": 0},
    "method": {
        "iterations": 3,
        "min_new_instructions": 12600,
        "turns": "split",
        "max_teacher_requests": "none",
    },
    "filters": {"repetition": False},
    "max_new_tokens": {"answer": 72, "judge": 8, "instruction": 32},
    "pretrain": TRAINING | {"learning_rate": 2e-3, "num_train_epochs": 1},
    "finetune": TRAINING | {"learning_rate": 1e-3, "num_train_epochs": 4},
}
# A hash of the config. Only trials with the same hash are comparable.
RECORDED_CONFIG = json.dumps([SHAPES, SIZE], sort_keys=True)
BASE = hashlib.sha256(RECORDED_CONFIG.encode()).hexdigest()[:12]


class Failure(Exception):
    """A trial produced no result."""


def say(line):
    print(line, file=sys.stderr, flush=True)


def places(comd, work, size=SIZE):
    """The settings that are file paths."""
    data = make_data(comd, work, size)
    models = {
        f"models.{role}.path": f"{TOP}/Models/shapes/{role}" for role in ("teacher", "student")
    }
    return models | {
        "data.instructions": f"{data}/instructions.json",
        "data.images": f"{data}/images",
        "data.captions": f"{data}/captions.json",
        "prompts": f"{TOP}/Examples/shapes/prompts",
        "evaluate": [{"name": "exact-match", "path": f"{data}/evaluation.jsonl"}],
    }


def patched(settings, patch):
    """A copy of the settings with the patch's values under its dotted keys; None removes a key."""
    settings = copy.deepcopy(settings)
    for key, value in patch.items():
        *sections, last = key.split(".")
        section = settings
        for name in sections:
            section = section.setdefault(name, {})
        if value is None:
            section.pop(last, None)
        else:
            section[last] = value
    return settings


def make_data(comd, work, size):
    """Creates the Shapes dataset that all trials share, and returns its folder."""
    data = work / "-".join(["data", *map(str, size.values())])
    # evaluation.jsonl is written last, so it is missing after an interruption.
    if not (data / "evaluation.jsonl").exists():
        shutil.rmtree(data, ignore_errors=True)
        options = [f"--{name}={value}" for name, value in size.items()]
        try:
            subprocess.run([comd, "shapes", "sample", *options, "--out", str(data)], check=True)
        except (OSError, subprocess.CalledProcessError) as problem:
            sys.exit(f"cannot create the dataset: {problem}")
    return data


def write(path, text):
    """Replaces a file atomically."""
    unfinished = path.with_suffix(".new")
    unfinished.write_text(text)
    os.replace(unfinished, path)


def cpu_minutes():
    """The CPU time of all child processes that have exited."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (used.ru_utime + used.ru_stime) / 60


def execute(command, folder, minutes_max):
    """Runs comd to completion, and returns its CPU minutes, including interrupted attempts.

    CPU time measures a trial's cost even if other programs share the machine.
    """
    clock, log = folder / "processor-minutes", folder / "log"
    before = (float(clock.read_text()) if clock.exists() else 0.0) - cpu_minutes()
    with log.open("a") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        process.wait(60 * minutes_max)
    except subprocess.TimeoutExpired:
        reason = f"not finished after {minutes_max:.0f} minutes; increase --minutes-max"
        raise Failure(reason) from None
    finally:
        # After Ctrl-C, comd is already stopping and ignores an immediate SIGTERM.
        process.terminate()
        try:
            process.wait(60)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        minutes = before + cpu_minutes()
        write(clock, f"{minutes:.3f}")
    if process.returncode != 0:
        said = log.read_text(errors="replace").strip().splitlines()
        raise Failure(said[-1] if said else f"exit code {process.returncode}")
    return minutes


def results(run):
    """A trial's results from report.json. The first accuracy is before the first iteration."""

    def score(evaluations, subject):
        return next(one for one in evaluations if one["subject"] == subject)

    first, iterations, jobs = run["first_evaluations"], run["iterations"], run["jobs"]
    scores = [
        score(first, "student"),
        *(score(one["evaluations"], "student") for one in iterations),
    ]
    return {
        "accuracy": [one["accuracy"] for one in scores],
        "by_kind": {
            kind: [one["by_category"][kind] for one in scores] for kind in scores[0]["by_category"]
        },
        "evaluation_questions": scores[0]["items"],
        "teacher": score(first, "teacher")["accuracy"],
        "questions": [one["tuning"]["instructions"] for one in iterations],
        "steps": (run.get("pretraining") or {}).get("steps", 0)
        + sum(one["tuning"]["steps"] for one in iterations),
        "reused": jobs["reused"] / (jobs["reused"] + jobs["accepted"]),
        "student_sha256": run["student"]["weights_sha256"],
        "version": run["version"],
    }


def execute_trial(chosen, name, arm, seed, lines):
    """Runs a trial, and returns its record for trials.jsonl."""
    folder = chosen.work / f"{name}-{seed}"
    folder.mkdir(parents=True, exist_ok=True)
    paths = places(chosen.comd, chosen.work)
    changes = paths | arm["settings"] | {"method.seed": seed}
    settings = patched(SHAPES, changes)
    # JSON is valid YAML.
    write(folder / "settings.json", json.dumps(settings, indent=2, ensure_ascii=False))
    command = [chosen.comd, "run", f"--config={folder}/settings.json", f"--dir={folder}/run"]
    command.append(f"--workers={chosen.workers}")
    alike = [line for line in lines if (line["seed"], line["base"]) == (seed, BASE)]
    earlier = [chosen.work / f"{line['arm']}-{seed}/run" for line in alike]
    known = [f"--results-from={run}" for run in earlier if (run / "run.sqlite").exists()]
    minutes = execute(command + known[:1], folder, chosen.minutes_max)
    found = results(json.loads((folder / "run/report.json").read_text()))
    return {
        "arm": name, "tries": arm["tries"], "seed": seed, "settings": arm["settings"],
        "base": BASE, "minutes": round(minutes, 1), **found,
        "machine": machine.description(), "date": time.strftime("%Y-%m-%d", time.gmtime()),
    }  # fmt: skip


def incomparable(arms, lines):
    """The reason why new trials would not be comparable with the recorded ones, or None."""
    for line in lines:
        if line["base"] != BASE:
            return "trials.jsonl has trials with different SHAPES or SIZE: move it first"
        if line["arm"] in arms and arms[line["arm"]]["settings"] != line["settings"]:
            return f"{line['arm']} has different settings in trials.jsonl: give it another name"
    return None


def time_left(trials, lines):
    """Estimates the remaining time from the mean of each arm's trials, or of all trials."""
    if not lines:
        return "time unknown"
    every = [line["minutes"] for line in lines]
    own = {name: [line["minutes"] for line in lines if line["arm"] == name] for name, _ in trials}
    minutes = sum(statistics.mean(own[name] or every) for name, _ in trials)
    return f"about {minutes:.0f} min of CPU time"


def main():
    parser = argparse.ArgumentParser(description="Compares distillation recipes.")
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument(
        "--arms", nargs="+", metavar="NAME", help="arms from arms.json (default: all)"
    )
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3], metavar="N")
    parser.add_argument(
        "--workers", type=int, default=2, metavar="N", help="results do not depend on it"
    )
    parser.add_argument(
        "--minutes-max", type=float, default=240, metavar="M", help="timeout per trial"
    )
    parser.add_argument(
        "--work", type=pathlib.Path, default=TOP / "runs/experiments", metavar="DIR"
    )
    chosen = parser.parse_args()
    chosen.work = chosen.work.resolve()
    arms = json.loads((HERE / "arms.json").read_text())
    names = chosen.arms or list(arms)
    if unknown := [name for name in names if name not in arms]:
        parser.error(f"arms.json has no {', '.join(unknown)}")
    if problem := incomparable(arms, report.read(report.TRIALS)):
        sys.exit(problem)
    # Seed by seed, so that all arms can be compared early.
    trials = [(name, seed) for seed in chosen.seeds for name in names]
    failed = 0
    for index, (name, seed) in enumerate(trials):
        lines = report.read(report.TRIALS)
        done = [(line["arm"], line["seed"]) for line in lines]
        waiting = [trial for trial in trials[index:] if trial not in done]
        if (name, seed) not in waiting:
            continue
        say(f"{name}, seed {seed}; trials left: {len(waiting)}, {time_left(waiting, lines)}")
        try:
            line = execute_trial(chosen, name, arms[name], seed, lines)
        except (Failure, OSError) as problem:
            failed += 1
            say(f"  failed: {problem}\n  its log: {chosen.work}/{name}-{seed}/log")
            continue
        with report.TRIALS.open("a") as file:
            file.write(json.dumps(line, ensure_ascii=False) + "\n")
        say(f"  accuracy {100 * line['accuracy'][-1]:.1f} %, {line['minutes']:.0f} CPU minutes")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    # Treat SIGTERM like Ctrl-C, so that comd is stopped, too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        say("stopped; rerun the command to resume")
        sys.exit(130)
