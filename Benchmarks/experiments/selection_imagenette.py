#!/usr/bin/env python3
"""Random against margin selection on imagenette, with SmolVLM-500M's stored answers.

usage: selection_imagenette.py DATA [--comd FILE] [--work DIR] [--arms NAME...]

DATA is as for tasks.py. The pool has 900 images: the 600 whose answers tasks.py has stored, and 300
of train/. The students are tested on 600 other images of train/, against their human labels.
Appends each arm to selection_imagenette.jsonl and skips those that it has. Rerun it to resume.
Its students are shrunk, which only comd 2.0 can do: name that version with --comd.
"""

import argparse
import json
import pathlib
import random
import shutil

import common
import report
import run
import stored_teacher
import tasks

RESULTS = run.HERE / "selection_imagenette.jsonl"
ANSWERS, VALIDATION, ITERATIONS = 300, 100, 3
SPARE = 16  # of the limit, which comd keeps back for an endpoint
_, PROMPT, _, CLASSES = tasks.TASKS["imagenette"]


def copy_images(files, folder):
    folder.mkdir(parents=True, exist_ok=True)
    for file in files:
        if not (folder / file.name).exists():
            shutil.copy(file, folder)
    return folder


def make_pool(experiment, extra):
    """Copies the pool's images. Returns {bytes of an image: the teacher's answer}."""
    pool = experiment.work / "pool"
    copy_images((experiment.data / "test").iterdir(), pool / "test")
    copy_images(extra, pool / "train")
    file = tasks.TEACHER_ANSWERS / "imagenette-train.json"
    if not file.exists():
        out, teacher = experiment.work / "teacher.jsonl", experiment.model("teacher")
        options = [*tasks.TASKS["imagenette"], "--out", out, "--threads=1"]
        experiment.call("predict", teacher, pool / "train", *options)
        answers = {line["image"]: line["answer"] for line in report.read(out)}
        document = {"generator": "selection_imagenette.py", "answers": answers}
        file.write_text(json.dumps(document, indent=0, sort_keys=True) + "\n")
    return {
        (pool / part / name).read_bytes(): answer
        for part, stored in (("test", file.with_stem("imagenette")), ("train", file))
        for name, answer in json.loads(stored.read_text())["answers"].items()
    }


def train(experiment, arm, url):
    """Returns the run's folder and its CPU minutes."""
    folder = experiment.work / arm
    folder.mkdir(exist_ok=True)
    settings = {
        "coordinator": run.SHAPES["coordinator"],
        "models": {"teacher": {"endpoint": url, "model": "teacher"}},
        "data": {"images": str(experiment.work / "pool"), "validation_size": VALIDATION},
        "task": {
            "prompt": PROMPT,
            "choices": CLASSES.split(","),
            "max_teacher_requests": ANSWERS + VALIDATION + SPARE,
            "calibration": False,  # the stored answers are calibrated already
        },
        "method": {"iterations": ITERATIONS, "selection": arm},
        # To save CPU time, the three iterations share the default's 60 steps.
        "finetune": {"min_steps": 20},
    }
    if arm == "random":
        # Likewise, 200 images instead of 500.
        original = common.PUBLISHED["original"]
        settings["pretrain"] = {"encoder_teacher": original, "max_images": 200, "min_steps": 0}
        settings["task"]["resolution"] = 256
    else:
        # The vision encoder is distilled once.
        settings["models"]["student"] = {"path": str(experiment.work / "random/run/students/0")}
        settings["task"]["resolution"] = "original"
    (folder / "settings.json").write_text(json.dumps(settings))
    options = [f"--config={folder}/settings.json", f"--dir={folder}/run"]
    command = [experiment.comd, "run", *options, "--workers=1", "--threads=1"]
    return folder / "run", run.execute(command, folder, 600)


def trial(experiment, arm, labels):
    images = sorted((experiment.data / "train").iterdir())
    random.Random(0).shuffle(images)
    extra, test = images[:300], sorted(images[300:900])
    with stored_teacher.serving(answers := make_pool(experiment, extra)) as url:
        folder, minutes = train(experiment, arm, url)
    out, tested = folder.with_name("test.jsonl"), copy_images(test, experiment.work / "test")
    experiment.call("predict", folder / "student", tested, "--out", out, "--threads=1")
    predicted = {line["image"]: line["answer"] for line in report.read(out)}
    found = json.loads((folder / "report.json").read_text())
    trained = [row["image"] for row in tasks.review(folder) if row["split"] == "training"]
    pool = experiment.work / "pool"
    return {
        "arm": arm,
        # One character for each test image, for the paired interval.
        "correct": "".join(str(int(predicted[i.name] == labels[f"train/{i.name}"])) for i in test),
        "answers": len(trained),
        "wrong_answers": sum(answers[(pool / i).read_bytes()] != labels[i] for i in trained),
        "agreement": run.validation_agreement(found),
        "steps": sum(iteration["tuning"]["steps"] for iteration in found["iterations"]),
        "student": {key: found["student"][key] for key in ("iteration", "weights_sha256")},
        "worker_seconds": {cost["phase"]: tasks.busy_seconds(cost) for cost in found["costs"]},
        "minutes": round(minutes, 1),
        "machine": run.machine.description(),
    }


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--comd", default=str(run.TOP / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=run.TOP / "runs/selection-imagenette")
    parser.add_argument("--arms", nargs="+", default=["random", "margin"])
    chosen = parser.parse_args()
    data = chosen.data.resolve() / "imagenette"
    experiment = common.Experiment(chosen.comd, data, chosen.work.resolve())
    records = report.read(data / "train.jsonl") + report.read(data / "test.jsonl")
    labels = {record["image"]: record["answer"] for record in records}
    for arm in chosen.arms:
        if all(line["arm"] != arm for line in report.read(RESULTS)):
            line = json.dumps(trial(experiment, arm, labels))
            with RESULTS.open("a") as file:
                print(line, file=file)


if __name__ == "__main__":
    main()
