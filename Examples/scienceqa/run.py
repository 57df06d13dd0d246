#!/usr/bin/env python3
"""Distills SmolVLM-500M into SmolVLM-256M on ScienceQA in four ways, and compares the students.

usage: run.py SCIENCEQA [--comd FILE] [--work DIR] [--requests N] [--questions N] [--seed N]

SCIENCEQA has ScienceQA's test questions in LLaVA's format, as test*.jsonl, and their images: lines
like {"id": "5", "question": "<image>\\nWhich …?\\nA. …\\nB. …", "answer": "B", "image": "5.jpg"}.
They are split by seed into test questions and a pool, so this is not the published split.
--requests is a limit: the paper's arm may use fewer, if few instructions are difficult.
No arm sees a reference answer. Rerun an interrupted command to resume it.
"""

import argparse
import contextlib
import json
import math
import pathlib
import random
import re
import sqlite3
import statistics
import subprocess

TOP = pathlib.Path(__file__).resolve().parent.parent.parent
MODELS = {
    "teacher": "HuggingFaceTB/SmolVLM-500M-Instruct",
    "untrained": "HuggingFaceTB/SmolVLM-256M-Instruct",
}
# The `method` of each arm. The paper samples at 0.5, and does not test its judge. So small a judge
# gives all answers about the same score, and then nothing is difficult: it compares them instead.
ARMS = {
    "plain": {"iterations": 1, "temperature": 0},
    "margin": {
        "iterations": 2,
        "temperature": 0,
        "selection": "margin",
        "candidates_per_answer": 3,
    },
    "paper": {"iterations": 2, "preset": "paper", "check_judge": False, "scores": "preference"},
    "longer": {"iterations": 1, "temperature": 0},
}
FINETUNE = {
    "learning_rate": 3e-4,
    "lora": {"r": 16, "lora_alpha": 32},
    "batch_size": 16,
    "virtual_ranks": 16,
    "warmup_ratio": 0.03,
    "num_train_epochs": 1,
}
# `longer` is `plain` with three epochs instead of one, at the learning rates of a task's student.
LONGER = {"num_train_epochs": 3, "learning_rate": 1e-3, "projector_learning_rate": 1e-4}
# The codes of Sources/Coordinator/Store/Codes.swift.
# Patterns for the names of job arrays in a run's database.
ARRAYS = {
    "answers": "teacher answers",
    "judgments": "judgments *",
    "new instructions": "new instructions *",
}
NORMAL = statistics.NormalDist().inv_cdf(0.975)


def read_lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


def write_lines(path, records):
    path.write_text("".join(json.dumps(record) + "\n" for record in records))


def split(folder, questions, seed):
    """The test questions, and the pool, which has no copy of one of them or of another."""
    files = sorted(folder.glob("test*.jsonl"))
    if not files:
        raise SystemExit(f"{folder} has no test*.jsonl: see --help")
    records = read_lines(files[0])
    random.Random(seed).shuffle(records)

    def content(record):
        return record["question"], record.get("image") and (folder / record["image"]).read_bytes()

    test, rest = records[:questions], records[questions:]
    with_image = sum(bool(record.get("image")) for record in test)
    if not rest or min(with_image, len(test) - with_image) < 2:
        raise SystemExit(
            f"--questions must be below {len(records)}, and give at least two questions with an "
            "image and two without"
        )
    tested, pool = set(map(content, test)), {content(record): record for record in rest}
    return test, [record for key, record in pool.items() if key not in tested]


def instruction(record):
    """In the wording that `comd eval` uses for SmolVLM, so no gain comes from learning that."""
    text = record["question"].removeprefix("<image>\n")
    start = [match.start() for match in re.finditer(r"\nA\. ", text)][-1]
    question, hint = text[:start], ""
    if question.startswith("Context: "):
        context, question = question.removeprefix("Context: ").rsplit("\n", 1)
        hint = f"Hint: {context.strip()}\n"
    prompt = f"{hint}Question: {question}\nChoices:{text[start:]}\nAnswer with the letter."
    image = {"image": record["image"]} if record.get("image") else {}
    return {"id": record["id"], "question": prompt} | image


def config(arm, chosen):
    return {
        "run": f"scienceqa-{arm}",
        "coordinator": {"control": "tcp://127.0.0.1:0", "bulk": "tcp://127.0.0.1:0"},
        "models": {
            "teacher": {"path": "teacher", "resolution": "original"},
            "student": {"path": "untrained", "resolution": "original"},
        },
        "data": {"instructions": "pool.jsonl", "images": str(chosen.data), "validation_size": 0},
        "method": ARMS[arm] | {"max_teacher_requests": chosen.requests, "seed": chosen.seed},
        "max_new_tokens": {"answer": 32, "instruction": 96},
        "finetune": FINETUNE | (LONGER if arm == "longer" else {}),
    }


def letters(model, name, test, chosen):
    """The model's most likely letter for each test question."""
    folder = chosen.work / "answers" / name
    folder.mkdir(parents=True, exist_ok=True)
    command = [chosen.comd, "eval", "scienceqa", "--data", chosen.work / "test", "--model", model]
    command += ["--precision", "w8a8", "--max-new-tokens", "4", "--answers", folder]
    if name != "teacher":  # the students have the same vision tower
        command += ["--features", chosen.work / "features"]
    subprocess.run(command, check=True)
    saved = read_lines(next(folder.glob("*.answers.jsonl")))
    choices = {line["id"]: line.get("choice") or "-" for line in saved}
    return "".join(choices[record["id"]] for record in test)


def requests(run):
    """What the requests of a finished run were for. Its report does not count the judge's."""
    with contextlib.closing(sqlite3.connect(run / "run.sqlite")) as database:
        query = "SELECT count(*) FROM jobs WHERE array GLOB ?"
        jobs = {
            what: database.execute(query, [name]).fetchone()[0] for what, name in ARRAYS.items()
        }
    return {what: count for what, count in jobs.items() if count}


def cell(right, baseline):
    """The accuracy, and its paired difference from the baseline with a 95 % interval."""
    text = f"{100 * statistics.mean(right):.1f}"
    if right == baseline:
        return text
    gains = [100 * (a - b) for a, b in zip(right, baseline, strict=True)]
    half = NORMAL * statistics.stdev(gains) / math.sqrt(len(gains))
    return f"{text} ({statistics.mean(gains):+.1f} ± {half:.1f})"


def table(answers, test, baseline):
    results = {
        name: [letter == record["answer"] for letter, record in zip(given, test, strict=True)]
        for name, given in answers.items()
    }
    groups = {
        "all": range(len(test)),
        "with an image": [i for i, record in enumerate(test) if record.get("image")],
        "without": [i for i, record in enumerate(test) if not record.get("image")],
    }
    rows = [[f"accuracy, % (against {baseline})", *(f"{k} ({len(v)})" for k, v in groups.items())]]
    rows.append(["---", *["---:"] * len(groups)])
    for name, right in results.items():
        parts = [
            ([right[i] for i in v], [results[baseline][i] for i in v]) for v in groups.values()
        ]
        rows.append([name, *(cell(*part) for part in parts)])
    return "".join("| " + " | ".join(row) + " |\n" for row in rows)


def options(usage):
    parser = argparse.ArgumentParser(usage=usage)
    parser.add_argument("data", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=TOP / "runs/scienceqa")
    parser.add_argument("--requests", type=int, default=1000)
    parser.add_argument("--questions", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    return parser


def prepare(chosen):
    """Writes the questions and the models into --work. Returns the test questions and the pool."""
    work = chosen.work
    test, pool = split(chosen.data, chosen.questions, chosen.seed)
    print(f"{len(test)} test questions, {len(pool)} in the pool", flush=True)
    (work / "test").mkdir(parents=True, exist_ok=True)
    write_lines(work / "pool.jsonl", map(instruction, pool))
    located = [
        record | {"image": str(chosen.data / record["image"])} if record.get("image") else record
        for record in test
    ]
    write_lines(work / "test/test.jsonl", located)
    for name, model in MODELS.items():
        if not (work / name).exists():  # one tile is more than these images have
            convert = ["model", "convert", model, "--image-side", "512", "--out", work / name]
            subprocess.run([chosen.comd, *convert], check=True)
    return test, pool


def distill(arm, chosen):
    """Runs one arm, and returns the folder of its student."""
    work = chosen.work
    (work / f"{arm}.yaml").write_text(json.dumps(config(arm, chosen), indent=2))
    command = [chosen.comd, "run", "--config", work / f"{arm}.yaml", "--dir", work / arm]
    if arm != "plain" and (work / "plain").exists():  # a reused answer counts toward the limit too
        command += ["--results-from", work / "plain"]
    subprocess.run(command, check=True)
    return work / arm / "student"


def main():
    chosen = options(__doc__).parse_args()
    test, _ = prepare(chosen)
    models = {name: letters(chosen.work / name, name, test, chosen) for name in MODELS}
    arms = {arm: letters(distill(arm, chosen), arm, test, chosen) for arm in ARMS}
    print(table(models | arms, test, "untrained"), table(arms, test, "plain"), sep="\n")
    for arm in ARMS:
        counts = requests(chosen.work / arm)
        parts = ", ".join(f"{count} for {what}" for what, count in counts.items())
        print(f"{arm}: {sum(counts.values())} requests ({parts})")


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"comd {error.cmd[1]} has failed: fix the error above and rerun") from None
