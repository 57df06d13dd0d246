#!/usr/bin/env python3
"""Measures the PyTorch engine on the CPU. Run it in a Python that has `comd[torch]`.

    torch_engine.py overhead DATA/steel_defects   what comd adds to a step, on one and four workers
    torch_engine.py idle DATA/steel_defects       how long a fast device waits, with 12 megapixels
    torch_engine.py accuracy DATA/steel_defects   beside the native engine, on the test images

The task needs choices, and its labels are the teacher's answers. The student is SmolVLM-256M with
one tile. For `overhead`, a stand-in with 40 million trained parameters takes its place, which only
sleeps. For `idle`, the student is a tiny SmolVLM, and each enlarged image has 15 made-up answers.
Each result is appended to torch_engine.jsonl.
"""

import argparse
import collections
import contextlib
import csv
import functools
import itertools
import json
import os
import pathlib
import random
import shlex
import shutil
import statistics
import sys
import tempfile

import stored_teacher
import torch_children
from common import HERE, TOP, machine, read_lines

sys.path.append(str(TOP / "scripts"))
import launcher

STUDENT = "HuggingFaceTB/SmolVLM-256M-Instruct"
TIMEOUT = 7200
TRAINING_IMAGES = 400
VALIDATION_IMAGES = 30
HELD_OUT_IMAGES = 300
IDLE_IMAGES = 40
DEFAULT_SEED = 1
ARMS = ["cpu:auto", "cpu:f32", "torch-cpu:f32"]


def write_config(
    run, task, url, device, validation_size, precision="auto", seed=DEFAULT_SEED, **finetune
):
    control, bulk = (f"tcp://127.0.0.1:{port}" for port in launcher.free_ports(2))
    config = {
        "device": device,
        "coordinator": {"control": control, "bulk": bulk, "dashboard": "none"},
        "models": {
            "teacher": {"endpoint": url, "model": "labels", "resolution": "original"},
            "student": {"path": STUDENT, "resolution": 512, "precision": precision},
        },
        "data": {"images": str(task / "train"), "validation_size": validation_size},
        "method": {"max_teacher_requests": TRAINING_IMAGES + validation_size, "seed": seed},
        "task": json.loads((task / "task.json").read_text()) | {"group_by": "none"},
        "finetune": {"num_train_epochs": 1, "batch_size": 8} | finetune,
    }
    run.config.write_text(json.dumps(config))


def step_seconds(path):
    """The time from the start of each step to that of the next, without the first step."""
    starts = [line["start"] for line in read_lines(path)]
    return [later - earlier for earlier, later in itertools.pairwise(starts[1:])]


def time_steps(run, child, workers, threads, steps):
    """Runs a cluster until each worker has started this many steps. Returns one worker's times."""
    interpreter = run.folder / "python"
    command = shlex.join([sys.executable, torch_children.__file__, child, str(run.folder)])
    interpreter.write_text(f"#!/bin/sh\nexec {command}\n")
    interpreter.chmod(0o700)
    run.init(workers)
    run.start_coordinator()
    for name in (f"w{number + 1}" for number in range(workers)):
        command = [run.comd, "worker", "--access", run.access(name), "--dir", run.folder / name]
        options = ["--threads", threads, "--device", "torch-cpu"]
        run.start(name, *command, *options, env=os.environ | {"COMD_PYTHON": str(interpreter)})

    def files():
        return list(run.folder.glob(f"{child}-*.jsonl"))

    def has_all_steps():
        counts = [file.read_bytes().count(b"\n") for file in files()]
        return len(counts) == workers and min(counts) >= steps

    run.wait_until(f"{steps} steps", has_all_steps, TIMEOUT, interval=0.5)
    for name in list(run.processes):
        run.kill(name)
    return step_seconds(min(files(), key=lambda file: file.stat().st_size))


def spread(seconds):
    summary = {"median": statistics.median(seconds), "min": min(seconds), "max": max(seconds)}
    return {name: round(value, 3) for name, value in summary.items()} | {"steps": len(seconds)}


def overhead(new_run, task, url):
    for workers in (1, 4):
        with new_run() as run:
            write_config(run, task, url, "torch-cpu", 1, virtual_ranks=workers)
            threads = max(1, os.cpu_count() // workers)
            seconds = time_steps(run, "sleeping", workers, threads, steps=32)
        added = [each - torch_children.SLEEP_SECONDS for each in seconds]
        yield {"workers": workers, "overhead_seconds": spread(added)}


def idle(new_run, task, url):
    from PIL import Image

    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        records = []
        for path in sorted((task / "train").iterdir())[:IDLE_IMAGES]:
            Image.open(path).convert("RGB").resize((4032, 3024)).save(
                folder / path.name, quality=95
            )
            for number in range(15):
                question = f"How many marks are in part {number} of this surface?"
                records.append({"image": path.name, "question": question, "answer": str(number)})
        (folder / "questions.json").write_text(json.dumps(records))
        for _ in range(3):
            with new_run() as run:
                write_config(
                    run,
                    task,
                    url,
                    "torch-cpu",
                    2,
                    batch_size=2,
                    virtual_ranks=1,
                    num_train_epochs=4,
                )
                config = json.loads(run.config.read_text())
                del config["task"]
                config["models"]["student"] = {
                    "path": str(TOP / "Tests/Fixtures/Transformer/smolvlm")
                }
                config["data"] |= {"images": name, "instructions": f"{name}/questions.json"}
                config["method"] = {"answers": "references", "iterations": 1, "replay": False}
                config["method"]["max_teacher_requests"] = "none"
                run.config.write_text(json.dumps(config))
                time_steps(run, "paced", 1, 1, steps=IDLE_IMAGES + 10)
                (file,) = run.folder.glob("paced-*.jsonl")
                before, *steps = read_lines(file)[IDLE_IMAGES // 2 :]
            busy = sum(step["busy"] for step in steps)
            share = 1 - busy / (steps[-1]["start"] - before["start"])
            yield {
                "idle_share": round(share, 3),
                "busy_seconds": round(busy / len(steps), 3),
                "steps": len(steps),
            }


def with_interval(values):
    """The mean in percent, and the ends of its 95 % interval from resampling."""
    generator = random.Random(0)
    means = [statistics.fmean(generator.choices(values, k=len(values))) for _ in range(4000)]
    lower, *_, upper = statistics.quantiles(means, n=40)
    return [round(100 * value, 1) for value in (statistics.fmean(values), lower, upper)]


def labels_of(task, part):
    return {pathlib.Path(x["image"]).name: x["answer"] for x in read_lines(task / f"{part}.jsonl")}


def held_out_images(run, task):
    """Copies the first training images that the run has not used to a folder, and returns that."""
    with (run.dir / "review.csv").open(encoding="utf-8-sig") as table:
        used = {pathlib.Path(row["image"]).name for row in csv.DictReader(table)}
    folder = run.folder / "held-out"
    folder.mkdir()
    for name in sorted(labels_of(task, "train").keys() - used)[:HELD_OUT_IMAGES]:
        shutil.copy(task / "train" / name, folder)
    return folder


def accuracy(new_run, task, url, arms, seeds, image_sets):
    environment = os.environ | {"COMD_PYTHON": sys.executable}

    def grade(run, device, image_set):
        is_test = image_set == "test"
        labels = labels_of(task, "test" if is_test else "train")
        folder = task / "test" if is_test else held_out_images(run, task)
        out = run.folder / f"{image_set}.jsonl"
        command = [run.comd, "predict", run.dir / "student", folder, "--out", out]
        launcher.call(*command, "--device", device, env=environment)
        answers = {line["image"]: line["answer"] for line in read_lines(out)}
        labels = {name: label for name, label in labels.items() if (folder / name).exists()}
        grades = [int(answers[name] == label) for name, label in labels.items()]
        majority = max(collections.Counter(labels.values()).values()) / len(labels)
        return {
            "images": image_set,
            "accuracy": with_interval(grades),
            "majority": round(100 * majority, 1),
            "correct": "".join(map(str, grades)),
        }

    for seed, (device, precision) in itertools.product(seeds, arms):
        with new_run() as run:
            write_config(run, task, url, device, VALIDATION_IMAGES, precision, seed, min_steps=0)
            run.start_local(1, env=environment)
            tuning = run.finish(TIMEOUT)["iterations"][0]["tuning"]
            arm = {"device": device, "precision": precision, "seed": seed, "tuning": tuning}
            for image_set in image_sets:
                yield arm | grade(run, device, image_set)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("measurement", choices=["overhead", "idle", "accuracy"])
    parser.add_argument("task", type=pathlib.Path)
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, help="a folder in which to keep the runs")
    parser.add_argument("--arms", nargs="+", default=ARMS, metavar="DEVICE:PRECISION")
    parser.add_argument("--seeds", nargs="+", type=int, default=[DEFAULT_SEED], metavar="SEED")
    parser.add_argument("--images", nargs="+", choices=["test", "held-out"], default=["test"])
    arguments = parser.parse_args()
    arms = [arm.rsplit(":", 1) for arm in arguments.arms]
    measurements = {
        "overhead": overhead,
        "idle": idle,
        "accuracy": functools.partial(
            accuracy, arms=arms, seeds=arguments.seeds, image_sets=arguments.images
        ),
    }
    task = arguments.task.resolve()
    rows = read_lines(task / "train.jsonl")
    answers = {(task / row["image"]).read_bytes(): row["answer"] for row in rows}

    with contextlib.ExitStack() as stack:
        work = arguments.work or stack.enter_context(tempfile.TemporaryDirectory())
        url = stack.enter_context(stored_teacher.serving(answers, otherwise=rows[0]["answer"]))

        def new_run():
            return launcher.Run(arguments.comd, tempfile.mkdtemp(dir=work))

        for result in measurements[arguments.measurement](new_run, task, url):
            line = {"measurement": arguments.measurement, "task": task.name} | result
            print(json.dumps(line), flush=True)
            with (HERE / "torch_engine.jsonl").open("a") as results:
                print(json.dumps(line | {"machine": machine.description()}), file=results)


if __name__ == "__main__":
    main()
