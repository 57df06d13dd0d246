#!/usr/bin/env python3
"""Evaluates replay strategies for earlier data, in PyTorch. Appends results to replay.jsonl.

usage: replay.py TRIAL [--ways NAME...] [--seeds N...] [--epochs N]    (same packages as losses.py)

TRIAL is the folder of a trial of the arm `rounds` from run.py. Its student after projector
pretraining is fine-tuned on the same iterations again, with each strategy for as many steps as in
comd:

  all         all samples so far, with a new optimizer and schedule per iteration (as in comd)
  one-course  the same, with one optimizer and one schedule for all iterations
  half        the iteration's new instructions, and a random half of the earlier ones
  difficult   the iteration's new instructions, and the earlier half with the highest loss
"""

import argparse
import collections
import hashlib
import json
import math
import pathlib
import random
import sqlite3
import time

import torch
import transformers

import losses
import report

LINES = report.HERE / "replay.jsonl"
WAYS = ["all", "one-course", "half", "difficult"]
ANSWERS = """
    SELECT coalesce(written, 0), image, instructions.text, results.text FROM instructions
    JOIN jobs ON array = 'teacher answers' AND item = instructions.id JOIN results USING (address)
    ORDER BY instructions.id"""


def read_iterations(trial, settings):
    """The teacher's answers to each iteration's new instructions."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(settings["models"]["teacher"]["path"])
    files = pathlib.Path(settings["data"]["images"]).rglob("*.png")
    images = {hashlib.sha256(file.read_bytes()).digest(): file for file in files}
    iterations = collections.defaultdict(list)
    for number, image, *texts in sqlite3.connect(
        f"file:{trial}/run/run.sqlite?mode=ro", uri=True
    ).execute(ANSWERS):
        tokens = (
            (*tokenizer.encode(text, add_special_tokens=False), tokenizer.eos_token_id)
            for text in texts
        )
        iterations[number].append(losses.Answer(images[image], *tokens))
    return [iterations[number] for number in sorted(iterations)]


def replayed(way, student, earlier):
    if way == "half":
        return random.sample(earlier, len(earlier) // 2)
    if way == "difficult":
        logits = student.all_logits(earlier)
        return sorted(earlier, key=lambda one: losses.cross_entropy(logits, [one]).item())[
            len(earlier) // 2 :
        ]
    return earlier


def train(way, student, iterations, finetune, epochs):
    """Trains the student, and returns the number of steps."""
    weights = [weight for weight in student.llava.parameters() if weight.requires_grad]
    so_far = [losses.concatenated(iterations[:number]) for number in range(len(iterations) + 1)]
    steps = [
        epochs * math.ceil(len(losses.by_image(answers)) / finetune["batch_size"])
        for answers in so_far[1:]
    ]
    for earlier, new, count in zip(so_far, iterations, steps, strict=False):
        if way != "one-course" or not earlier:
            length = sum(steps) if way == "one-course" else count
            optimizer = torch.optim.AdamW(
                weights, finetune["learning_rate"], weight_decay=0, fused=True
            )
            schedule = transformers.get_cosine_schedule_with_warmup(
                optimizer, math.ceil(0.03 * length), length
            )
        samples, batches = losses.by_image(replayed(way, student, earlier) + new), []
        while len(batches) < count:
            batches += losses.batches(random.sample(samples, len(samples)), finetune["batch_size"])
        for batch in batches[:count]:
            losses.batch_loss("text", student, losses.concatenated(batch), {}, {}).backward()
            torch.nn.utils.clip_grad_norm_(weights, 1)
            optimizer.step()
            schedule.step()
            optimizer.zero_grad()
    return sum(steps)


def main():
    parser = argparse.ArgumentParser(description="Evaluates replay strategies for earlier data.")
    parser.add_argument("trial", type=pathlib.Path, help="such as runs/experiments/rounds-1")
    parser.add_argument("--ways", nargs="+", choices=WAYS, default=WAYS)
    parser.add_argument(
        "--seeds", nargs="+", type=int, default=[1, 2], help="seeds for shuffling the samples"
    )
    parser.add_argument("--epochs", type=int, default=1)
    chosen = parser.parse_args()
    torch.set_flush_denormal(True)
    settings = json.loads((chosen.trial / "settings.json").read_text())
    iterations, (_, expected), features = (
        read_iterations(chosen.trial, settings),
        losses.read(chosen.trial, settings),
        {},
    )
    print("new instructions per iteration:", *map(len, iterations))
    for seed, way in ((seed, way) for seed in chosen.seeds for way in chosen.ways):
        line = {"way": way, "epochs": chosen.epochs, "seed": seed}
        if any(line.items() <= done.items() for done in report.read(LINES)):
            continue
        transformers.set_seed(seed)
        student, began = losses.Model(chosen.trial / "run/students/0"), time.process_time()
        student.features = features
        line["steps"] = train(way, student, iterations, settings["finetune"], chosen.epochs)
        line |= {
            "minutes": round((time.process_time() - began) / 60, 1),
            "accuracy": losses.accuracy(student, expected),
        }
        with LINES.open("a") as file:
            print(json.dumps(line), file=file)
        print(f"{way}: accuracy {100 * line['accuracy']:.1f} %, {line['minutes']} CPU minutes")


if __name__ == "__main__":
    main()
