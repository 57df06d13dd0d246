#!/usr/bin/env python3
"""Checks that comd for arm64, under QEMU, gives bit-identical results to this machine's comd.

`make arm64` builds that program, and starts this script where it can be executed.

tutorial:    both run the commands of docs/tutorial.md, and get the same student and answers.
classifier:  both predict 20 JPEG files in w8a8, arm64 with and without dot product instructions.
cluster:     one worker of each architecture computes ranks in each of over 20 training steps,
             and the student is that of a single worker.
"""

import argparse
import collections
import json
import os
import re
import shutil
import signal
import tempfile
import time
from pathlib import Path

import launcher

TASK = ["--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars"]
JPEG_FILES = 20
STEPS_MIN = 20
# The native worker of the cluster is paused again and again, until it is as slow as the other.
EMULATION_SLOWDOWN = 40
PAUSE_SECONDS = 0.2
TIMEOUT_SECONDS = 3 * 3600


def require(condition, problem):
    if not condition:
        raise SystemExit(f"FAILED: {problem}")


def require_equal_files(first, second):
    require(first.read_bytes() == second.read_bytes(), f"{first} and {second} differ")


def tutorial(arguments, folder):
    commands = launcher.code_blocks("docs/tutorial.md", "sh")
    for name, comd in (("native", arguments.comd), ("arm64", arguments.arm64)):
        with launcher.Run(comd, folder / name) as run:
            output = run.shell(f"PATH={comd.parent}:$PATH\n{commands}", TIMEOUT_SECONDS)
        require("The student is good enough" in output, f"{name}: the verdict differs")
        require('"content":"' in output, f"{name}: the server gave no answer")
    for file in ("runs/first/student/model.safetensors", "answers.jsonl", "checked.jsonl"):
        require_equal_files(folder / "native/tutorial" / file, folder / "arm64/tutorial" / file)
    report = json.loads((folder / "arm64/tutorial/runs/first/report.json").read_text())
    return f"the same student ({report['student']['weights_sha256'][:16]}) and the same answers"


def built_in_classifier(comd, folder):
    """Trains a classifier on the tutorial's images. Returns it, and JPEG files of other images."""
    from PIL import Image

    launcher.call(comd, "shapes", "tutorial", "--out", folder)
    models = ["--teacher", "teacher", "--student", "teacher:48"]
    launcher.call(comd, "run", *models, "--images", "new-photos", *TASK, cwd=folder)
    files = []
    for number, source in enumerate(sorted((folder / "photos").iterdir())[:JPEG_FILES]):
        # The larger ones are decoded at a reduced scale.
        image = Image.open(source).resize((48 + 23 * number, 48 + 19 * number))
        files.append(folder / f"{source.stem}.jpg")
        image.save(files[-1], subsampling=number % 3, progressive=number % 2)
    return folder / "runs/first/student", files


def classifier(arguments, folder):
    if arguments.student:
        student, files = arguments.student, sorted(arguments.images.glob("*.jp*g"))[:JPEG_FILES]
    else:
        student, files = built_in_classifier(arguments.comd, folder)
    # Outside its run's folder, the student finds no stored features.
    student = shutil.copytree(student, folder / "classifier")

    def predict(comd, cpu=""):
        command = [comd, "predict", student, *files, "--precision", "w8a8"]
        return launcher.call(*command, env=os.environ | {"QEMU_CPU": cpu}).stdout

    expected = predict(arguments.comd)
    require(len(expected.splitlines()) == JPEG_FILES, f"expected {JPEG_FILES} JPEG files")
    for cpu in ("neoverse-n1", "cortex-a72"):
        require(predict(arguments.arm64, cpu) == expected, f"the output on {cpu} differs")
    return f"identical output for {JPEG_FILES} JPEG files, on Neoverse N1 and on Cortex-A72"


def cluster_config(data, coordinator):
    """The tutorial's task, with enough training images for two epochs of eleven steps."""
    return f"""
coordinator: {coordinator}
models:
  teacher: {{ path: {data}/teacher, chat_template: plain }}
  student: {{ path: {data}/student, chat_template: plain }}
data: {{ images: {data}/photos }}
task:
  prompt: what covers the ground ?
  choices: [sand, water, grass, stars]
method: {{ max_teacher_requests: 220 }}
finetune: {{ batch_size: 16, virtual_ranks: 16, learning_rate: 1e-3, num_train_epochs: 2 }}
timing: {{ suspect_after: 20s, gone_after: 30s, lease: 60s }}
"""


def cluster(arguments, folder):
    data = folder / "data"
    launcher.call(arguments.comd, "shapes", "tutorial", "--out", data)
    control, bulk = (f"tcp://127.0.0.1:{port}" for port in launcher.free_ports(2))
    config = cluster_config(data, f'{{ control: "{control}", bulk: "{bulk}", dashboard: none }}')
    with launcher.Run(arguments.comd, folder / "single") as run:
        run.config.write_text(config)
        run.start_local(workers=1)
        expected = run.finish(TIMEOUT_SECONDS)["student"]["weights_sha256"]

    with launcher.Run(arguments.comd, folder / "mixed") as run:
        run.config.write_text(config)
        run.init(workers=2)
        native = run.start_worker("w1")
        options = ["--access", run.access("w2"), "--dir", run.folder / "w2", "--threads", 1]
        run.start("w2", arguments.arm64, "worker", *options)
        run.start_coordinator(env=os.environ | {"COMD_LOG": "trace"})
        # Ranks are assigned by speed, so at its full speed the native worker would get them all.
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while run.is_running() and time.monotonic() < deadline:
            native.send_signal(signal.SIGSTOP)
            time.sleep(PAUSE_SECONDS)
            native.send_signal(signal.SIGCONT)
            time.sleep(PAUSE_SECONDS / EMULATION_SLOWDOWN)
        found = run.finish(timeout=0)["student"]["weights_sha256"]
        ranks = ranks_by_step(run.log())
    require(len(ranks) >= STEPS_MIN, f"there were only {len(ranks)} steps")
    for step, shares in ranks.items():
        require(shares.get("w1") and shares.get("w2"), f"step {step} had the ranks {shares}")
    require(found == expected, f"the weights are {found}, and {expected} with a single worker")
    on_arm64 = [shares["w2"] for shares in ranks.values()]
    return (
        f"{len(ranks)} steps, in which the arm64 worker computed {min(on_arm64)} to "
        f"{max(on_arm64)} of 16 ranks; the weights are those of a single worker ({found[:16]})"
    )


def ranks_by_step(log):
    """Returns the ranks of each worker in the last attempt at each step that has any."""
    pattern = r"step (\d+), attempt (\d+) opened for (w\d)\S*, which computes (\d+) ranks"
    attempts = collections.defaultdict(dict)
    for step, attempt, worker, count in re.findall(pattern, log):
        attempts[int(step), int(attempt)][worker] = int(count)
    return {step: shares for (step, _), shares in sorted(attempts.items()) if any(shares.values())}


def main():
    checks = {check.__name__: check for check in (classifier, cluster, tutorial)}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", type=Path, required=True, help="the program for this machine")
    parser.add_argument("--arm64", type=Path, required=True, help="the program for arm64")
    parser.add_argument("--only", choices=checks, action="append", help="a check; may be repeated")
    parser.add_argument("--student", type=Path, help="a classifier in place of a built-in one")
    parser.add_argument("--images", type=Path, help="a folder of JPEG files for --student")
    arguments = parser.parse_args()
    if bool(arguments.student) != bool(arguments.images):
        parser.error("--student and --images go together")
    for name in arguments.only or checks:
        # After a failure, the folder stays, because the message names its files.
        folder = Path(tempfile.mkdtemp(prefix=f"comd-arm64-{name}-"))
        start = time.monotonic()
        outcome = checks[name](arguments, folder)
        print(f"{name}: {outcome} ({time.monotonic() - start:.0f} s)", flush=True)
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
