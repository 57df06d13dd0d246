#!/usr/bin/env python3
"""Compares the memory estimates of `comd model info` with the measured peak memory.

usage: memory.py MODEL [COMD]
       memory.py --image FILE projector-and-language|lora MODEL [COMD]

Without --image, MODEL is a language model with the chat template chatml, such as SmolLM2-135M. It
is its own teacher, for two steps on 16 short instructions. The estimate includes the teacher's
weights, which a worker keeps loaded during training. Inference is measured in one comd-dev process,
because it does not depend on the number of workers.

With --image, MODEL is a VLM, and the image should have the model's maximum resolution. One worker
trains for two steps with a tiny teacher, and is stopped before it saves the student.
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parent.parent
# Approximate length of a sample.
SAMPLE_TOKENS = 16


def measured(comd, model, finetune, workers, folder):
    """The peak resident memory of the run's largest process, in bytes."""
    instructions = [
        {"conversations": [{"from": "human", "value": f"What is {n}?"}]} for n in range(16)
    ]
    (folder / "questions.json").write_text(json.dumps(instructions))
    (folder / "system.txt").write_text("")
    (folder / "cluster.yaml").write_text(
        json.dumps(
            {
                "coordinator": {
                    "control": "tcp://127.0.0.1:0",
                    "bulk": "tcp://127.0.0.1:0",
                    "dashboard": "none",
                },
                "models": {
                    role: {"path": model, "chat_template": "chatml"}
                    for role in ("teacher", "student")
                },
                "data": {"instructions": "questions.json", "images": "."},
                "prompts": ".",
                "method": {
                    "iterations": 1,
                    "scores": "agreement",
                    "max_teacher_requests": "none",
                    "answers_per_request": 1,
                },
                "max_new_tokens": {"answer": 2, "instruction": 2},
                "finetune": {"num_train_epochs": 2, "lora": False} | finetune,
            }
        )
    )
    command = [
        comd,
        "run",
        f"--config={folder}/cluster.yaml",
        f"--dir={folder}/run",
        f"--workers={workers}",
    ]
    return peak(command, folder)


def peak(command, folder):
    with open(folder / "log", "w") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)
    _, status, used = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit((folder / "log").read_text())
    return 1024 * used.ru_maxrss


def show(trained, workers, estimated, taken):
    error = estimated / taken - 1
    print(
        f"| {trained} | {workers} | {estimated >> 20} | {taken >> 20} | {error:+.0%} |", flush=True
    )


def main(model, comd=TOP / ".build/release/comd"):
    print("| trained | workers | estimate, MiB | measured | |\n|---|---:|---:|---:|---:|")
    info = json.loads(
        subprocess.check_output(
            [comd, "model", "info", model, "--batch-size=8", "--max-model-len=256", "--json"]
        )
    )
    decode = [
        f"{comd}-dev",
        "bench",
        "decode",
        f"--model={model}",
        "--requests=8",
        "--prompt=240",
        "--generate=16",
    ]
    with tempfile.TemporaryDirectory() as folder:
        show(
            "nothing: 8 requests",
            1,
            info["generation"]["total_bytes"],
            peak([*decode, "--runs=1"], pathlib.Path(folder)),
        )
    for trained, finetune in {"all": {}, "lora": {"lora": {"r": 16}}}.items():
        command = [
            comd,
            "model",
            "info",
            model,
            f"--train={trained}",
            f"--train-tokens={SAMPLE_TOKENS}",
            "--json",
        ]
        info = json.loads(subprocess.check_output(command))
        for row in info["training"]["workers"][:3]:
            workers, estimated = (
                row["workers"],
                row["bytes_per_worker"] + info["generation"]["weight_bytes"],
            )
            with tempfile.TemporaryDirectory() as folder:
                taken = measured(
                    comd, os.path.abspath(model), finetune, workers, pathlib.Path(folder)
                )
            show(trained, workers, estimated, taken)


def measured_vlm(comd, model, image, finetune, folder):
    """The peak resident memory of a worker, in bytes."""
    (folder / "questions.json").write_text(
        json.dumps([{"image": image.name, "conversations": [{"from": "human", "value": "a"}]}])
    )
    (folder / "system.txt").write_text("")
    (folder / "cluster.yaml").write_text(
        json.dumps(
            {
                "coordinator": {
                    "control": "tcp://127.0.0.1:0",
                    "bulk": "tcp://127.0.0.1:0",
                    "dashboard": "none",
                },
                "models": {
                    "teacher": {"path": str(TOP / "Tests/Fixtures/Transformer/smolvlm")},
                    "student": {"path": model, "resolution": "original"},
                },
                "data": {"instructions": "questions.json", "images": str(image.parent)},
                "prompts": ".",
                "verify": 0,
                "method": {
                    "iterations": 1,
                    "scores": "agreement",
                    "max_teacher_requests": "none",
                    "answers_per_request": 1,
                },
                "max_new_tokens": {"answer": 4, "instruction": 2},
                "finetune": {"num_train_epochs": 1000, "lora": False} | finetune,
            }
        )
    )
    command = [comd, "run", f"--config={folder}/cluster.yaml", f"--dir={folder}/run", "--workers=1"]
    process = subprocess.Popen(
        command, stderr=subprocess.PIPE, text=True, env=os.environ | {"COMD_LOG": "trace"}
    )
    taken, lines = None, []
    for line in process.stderr:
        lines.append(line)
        if taken is None and "fine-tuning 1 step 1 committed" in line:
            worker = re.search(r'"w1": *(\d+)', (folder / "run/pids.json").read_text())[1]
            taken = 1024 * int(
                re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{worker}/status").read_text())[1]
            )
            process.send_signal(signal.SIGTERM)
    process.wait()
    return taken or sys.exit("".join(lines[-20:]))


def main_vlm(image, trained, model, comd=TOP / ".build/release/comd"):
    def forecast(*options):
        return json.loads(
            subprocess.check_output(
                [comd, "model", "info", model, f"--train={trained}", "--json", *options]
            )
        )

    tokens = forecast()["image_tokens"] + SAMPLE_TOKENS
    info = forecast(f"--train-tokens={tokens}", f"--max-model-len={tokens}")
    prefill = [
        f"{comd}-dev",
        "bench",
        "prefill",
        f"--model={model}",
        f"--image={image}",
        f"--length={SAMPLE_TOKENS}",
        "--runs=1",
    ]
    with tempfile.TemporaryDirectory() as folder:
        folder, finetune = pathlib.Path(folder), {"lora": {"r": 16}} if trained == "lora" else {}
        # One image does not fill the feature cache.
        estimated = info["generation"]["total_bytes"] - info["generation"]["feature_bytes"]
        show("nothing: 1 request", 1, estimated, peak(prefill, folder))
        taken = measured_vlm(
            comd, os.path.abspath(model), pathlib.Path(image).resolve(), finetune, folder
        )
    show(trained, 1, info["training"]["workers"][0]["bytes_per_worker"], taken)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--image"] and len(sys.argv) in (5, 6):
        main_vlm(*sys.argv[2:])
    elif len(sys.argv) in (2, 3):
        main(*sys.argv[1:])
    else:
        sys.exit(__doc__)
