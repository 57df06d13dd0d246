#!/usr/bin/env python3
"""Times each phase of one iteration, alternating with a pipeline of third-party tools.

usage: iteration.py text|images [--questions N] [--turns N] [--comd FILE] [--before FILE]
                    [--record FILE]

  text    distills Qwen2.5-Coder-1.5B (Q4_K_M, from $COMD_MODELS_DIR) into SmolLM2-135M
  images  teacher and student are SmolLM2-135M with the vision tower facebook/dinov2-small

The questions come from ScienceQA in $COMD_DATA_DIR. `--before` adds another comd build to the
comparison. The pipeline (peers/pipeline.py, run by $COMD_PYTHON) gets the prompts of comd's run and
generates the same number of tokens for each; with images, it uses only transformers. Timing runs
from process start to the last generated instruction. `starting` covers comd's input validation and
Python's imports.

A turn takes about half an hour on two cores. `--record` saves each turn, so that rerunning the
command resumes.
"""

import argparse
import hashlib
import itertools
import json
import os
import pathlib
import signal
import sqlite3
import statistics
import struct
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent
STUDENT, TOWER = "HuggingFaceTB/SmolLM2-135M-Instruct", "facebook/dinov2-small"
TEACHER = "Qwen2.5-Coder-1.5B-Instruct.Q4_K_M.gguf"
PHASES = ["starting", "answering", "tuning", "assessing", "augmenting"]
ROLES = ["teacher", "student", "judge", "augmentor"]


def make_models(comd, work):
    """Teacher and student, as in cluster.yaml."""

    def made(name, *command):
        folder = TOP / ".build/bench" / name
        if not folder.exists():
            folder.parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(
                [comd, "model", *command, f"--out={folder}"], check=True, stdout=sys.stderr
            )
        return {"path": str(folder), "chat_template": "chatml"}

    if work == "text":
        teacher = pathlib.Path(os.environ.get("COMD_MODELS_DIR", TOP / "models"), TEACHER).resolve()
        return {
            "teacher": {"path": str(teacher), "precision": "int8"},
            "student": made("smollm2", "convert", STUDENT),
        }
    # The projectors are untrained, which does not affect the timing.
    parts = [
        "assemble",
        f"--language={STUDENT}",
        f"--vision={TOWER}",
        "--image-token=<|endoftext|>",
    ]
    # Use different layers, or the student would get cache hits on the teacher's image features.
    return {
        role: made(f"seeing-{role}", *parts, f"--feature-layer={layer}")
        for role, layer in [("teacher", -1), ("student", -2)]
    }


def write_settings(chosen, folder):
    """Writes the questions and cluster.yaml. Returns the models, and the image paths by digest."""
    data = pathlib.Path(os.environ.get("COMD_DATA_DIR", TOP / "data"), "scienceqa").resolve()
    items = map(json.loads, (data / "test_4241.jsonl").read_text().splitlines())
    items = [item for item in items if bool(item.get("image")) == (chosen.work == "images")][
        : chosen.questions
    ]
    questions = [
        {"conversations": [{"from": "human", "value": item["question"]}]}
        | {key: item[key] for key in ["image"] if item.get(key)}
        for item in items
    ]
    (folder / "questions.json").write_text(json.dumps(questions))
    models = make_models(chosen.comd, chosen.work)
    (folder / "cluster.yaml").write_text(
        json.dumps(
            {
                "coordinator": {
                    "control": "tcp://127.0.0.1:0",
                    "bulk": "tcp://127.0.0.1:0",
                    "dashboard": "none",
                },
                "models": {
                    role: model | {"resolution": "original"} for role, model in models.items()
                },
                "data": {
                    "instructions": "questions.json",
                    "images": str(data),
                    "validation_size": 0,
                },
                # The peers replay single requests, and judge every answer.
                "method": {
                    "iterations": 2,
                    "max_teacher_requests": "none",
                    "preset": "small-teacher",
                    "scores": "expected",
                },
                "max_new_tokens": {"answer": 128, "instruction": 64},
                "finetune": {"lora": False},
                "verify": 0,
            }
        )
    )
    files = [data / item["image"] for item in items if item.get("image")]
    return models, {hashlib.sha256(file.read_bytes()).digest(): str(file) for file in files}


def run_comd(comd, settings, run):
    """Runs comd through the first augmentation, and returns the seconds of each phase."""
    command = [comd, "run", f"--config={settings}", f"--dir={run}", "--workers=1", "--verbose"]
    started = time.time()
    process = subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
    )
    lines = []
    for line in process.stderr:
        lines.append(line)
        if "phase: answering 2" in line:
            process.send_signal(signal.SIGTERM)
    process.wait()
    with sqlite3.connect(run / "run.sqlite") as store:
        begun = store.execute(
            "SELECT subject, at FROM events WHERE kind = 'phase' ORDER BY id"
        ).fetchall()
    seconds = {name: (end - start) / 1000 for (name, start), (_, end) in itertools.pairwise(begun)}
    if "augmenting 1" not in seconds:
        sys.exit("".join(lines[-20:]))
    seconds["starting 1"] = round(dict(begun)["answering 1"] / 1000 - started, 3)
    return {phase: seconds[f"{phase} 1"] for phase in PHASES}


def prompt_of(request, images):
    """Decodes a request's canonical bytes into its prompt, with <image>, and its image path."""
    place = len("comd-request-1") + 32
    (count,) = struct.unpack_from(">Q", request, place)
    text, image, place = "", None, place + 8
    for _ in range(count):
        kind, length = struct.unpack_from(">BQ", request, place)
        part, place = request[place + 9 : place + 9 + length], place + 9 + length
        text += "<image>" if kind == 2 else part.decode()
        image = images[part] if kind == 2 else image
    return {"prompt": text, "image": image}


def requests_of(run, images):
    """The first iteration's requests and answers, by role."""
    with sqlite3.connect(run / "run.sqlite") as store:
        rows = store.execute(
            """SELECT j.role, j.item, j.request, r.prompt_tokens,
                length(r.tokens) / 4, r.text
            FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
            JOIN instructions i ON i.id = j.item
            WHERE i.parent IS NULL AND (
                j.array IN ('teacher answers', 'student answers 1', 'new instructions 1')
                OR j.array GLOB 'judgments 1, *')
            ORDER BY j.id"""
        ).fetchall()
    requests = {role: [] for role in ROLES}
    for role, question, request, read, written, text in rows:
        asked = prompt_of(request, images) | {
            "question": question,
            "read": read,
            "written": written,
            "answer": text,
        }
        requests[role].append(asked)
    return requests


def run_pipeline(models, requests, folder):
    file = folder / "requests.json"
    file.write_text(
        json.dumps(
            {
                "models": {role: model["path"] for role, model in models.items()},
                "requests": requests,
            }
        )
    )
    python = os.environ.get("COMD_PYTHON", TOP / ".build/peers/bin/python")
    started = time.time()
    output = subprocess.check_output(
        [python, HERE / "peers/pipeline.py", file, folder / "finetuned"], text=True
    )
    seconds = json.loads(output.splitlines()[-1])
    return {"starting": round(seconds.pop("begun") - started, 3)} | seconds


def tokens_of(requests):
    """Prompt and generated tokens of each phase, including cached ones."""
    tokens = {role: sum(one["read"] + one["written"] for one in requests[role]) for role in ROLES}
    trained = sum(one["read"] for one in requests["student"]) + sum(
        one["written"] for one in requests["teacher"]
    )
    return dict(
        zip(
            PHASES,
            [
                0,
                tokens["teacher"],
                trained,
                tokens["student"] + tokens["judge"],
                tokens["augmentor"],
            ],
            strict=True,
        )
    )


def run_turn(chosen):
    """For each side: its seconds and tokens by phase, and the tables of comd's report."""
    builds = ({"comd before": chosen.before} if chosen.before else {}) | {"comd": chosen.comd}
    turn = {}
    with tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        models, images = write_settings(chosen, folder)
        for side, comd in builds.items():
            seconds = run_comd(comd, folder / "cluster.yaml", folder / side)
            requests = requests_of(folder / side, images)
            report = subprocess.check_output([comd, "report", f"--dir={folder / side}"], text=True)
            tables = [
                part for part in report.split("\n\n") if part.startswith(("phase ", "seconds "))
            ]
            turn[side] = {"seconds": seconds, "tokens": tokens_of(requests), "tables": tables}
            print(f"{side}: {seconds}", file=sys.stderr, flush=True)
        turn["pipeline"] = {
            "seconds": run_pipeline(models, requests, folder),
            "tokens": tokens_of(requests),
            "tables": [],
        }
        print(f"pipeline: {turn['pipeline']['seconds']}", file=sys.stderr, flush=True)
    return turn


def print_table(turns):
    """Prints medians and ranges, then comd's time breakdown for the last turn."""
    print("| phase |", " | ".join(turns[0]), "|\n|---|" + "---:|" * len(turns[0]))
    for name, phases in [(phase, [phase]) for phase in PHASES] + [("all", PHASES)]:
        cells = []
        for side, first in turns[0].items():
            seconds = [sum(turn[side]["seconds"][phase] for phase in phases) for turn in turns]
            middle, tokens = (
                statistics.median(seconds),
                sum(first["tokens"][phase] for phase in phases),
            )
            spread = f" ({min(seconds):.0f}–{max(seconds):.0f})" if len(seconds) > 1 else ""
            cells.append(
                f"{middle:.0f} s{spread}" + (f", {tokens / middle:.0f} tok/s" if tokens else "")
            )
        print(f"| {name} |", " | ".join(cells), "|")
    for side, last in turns[-1].items():
        if last["tables"]:
            print(f"\n{side}:", *last["tables"], sep="\n\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("work", choices=["text", "images"])
    parser.add_argument("--questions", type=int, default=32)
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument("--before", help="another build of comd")
    parser.add_argument(
        "--record",
        type=pathlib.Path,
        help="JSON Lines file; turns recorded for the same programs are skipped",
    )
    chosen = parser.parse_args()
    lines = (
        chosen.record.read_text().splitlines() if chosen.record and chosen.record.exists() else []
    )
    files = [chosen.before, chosen.comd, HERE / "peers/pipeline.py"]
    programs = [
        hashlib.sha256(pathlib.Path(file).read_bytes()).hexdigest()[:12] for file in files if file
    ]
    workload = {"work": chosen.work, "questions": chosen.questions, "programs": programs}
    turns = [record["sides"] for record in map(json.loads, lines) if record["workload"] == workload]
    while len(turns) < chosen.turns:
        print(f"turn {len(turns) + 1} of {chosen.turns}", file=sys.stderr, flush=True)
        turns.append(run_turn(chosen))
        if chosen.record:
            with chosen.record.open("a") as file:
                print(
                    json.dumps(
                        {
                            "generator": "Benchmarks/iteration.py",
                            "workload": workload,
                            "sides": turns[-1],
                        }
                    ),
                    file=file,
                )
    print_table(turns)


if __name__ == "__main__":
    main()
