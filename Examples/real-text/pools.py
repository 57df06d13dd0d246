#!/usr/bin/env python3
"""Converts ScienceQA's text-only questions to the datasets of the real-text example.

usage: pools.py DATA OUT [CHARACTERS]      (DATA holds scienceqa/test_4241.jsonl)

A third becomes the evaluation set, and the rest the instruction pool. The split is stratified by
kind, which is identified by a question's first line ("Which word does not rhyme?"). Duplicates stay
in the same split, even if their choices are reordered. Questions longer than CHARACTERS are
skipped.
"""

import collections
import json
import pathlib
import random
import re
import sys

ENDING = "\nAnswer with the option's letter from the given choices directly."


def kind(question):
    """The first line, without numbers and names, which differ within a kind."""
    line = question.removeprefix("Context: N/A\n").split("\n")[0]
    return re.sub(r"[A-Z]?\w*\d\w*|\b[A-Z]\w+", "", line[1:]).lower()


def content(question):
    """A question's text and choices, independent of the choices' order."""
    text, *choices = re.split(r"\n[A-J]\. ", question)
    return text, tuple(sorted(choices))


def main():
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    data, out = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
    with open(data / "scienceqa" / "test_4241.jsonl", encoding="utf-8") as lines:
        records = [record for record in map(json.loads, lines) if not record.get("image")]
    same = collections.defaultdict(list)
    for record in records:
        same[content(record["question"])].append(record)
    kinds = collections.defaultdict(list)
    for (text, _), group in same.items():
        kinds[kind(text)].append(group)
    draw = random.Random(1)
    pool, evaluation = [], []
    for _, groups in sorted(kinds.items()):
        draw.shuffle(groups)
        for group in groups:
            # Draw per group, so that a third of the rare kinds goes to evaluation, too.
            (evaluation if draw.random() < 1 / 3 else pool).extend(group)
    if sys.argv[3:]:
        pool, evaluation = (
            [record for record in side if len(record["question"]) <= int(sys.argv[3])]
            for side in (pool, evaluation)
        )
    out.mkdir(parents=True, exist_ok=True)
    (out / "images").mkdir(exist_ok=True)
    (out / "instructions.json").write_text(
        json.dumps(
            [
                {
                    "id": record["id"],
                    "type": "school",
                    "conversations": [{"from": "human", "value": record["question"] + ENDING}],
                }
                for record in sorted(pool, key=lambda record: int(record["id"]))
            ]
        )
    )
    with open(out / "test.jsonl", "w", encoding="utf-8") as lines:
        for record in sorted(evaluation, key=lambda record: int(record["id"])):
            lines.write(
                json.dumps({key: record[key] for key in ("id", "question", "answer")}) + "\n"
            )
    # The same set for `exact-match`, which sends one request per question; `scienceqa` also
    # requests the most likely letter.
    with open(out / "letters.jsonl", "w", encoding="utf-8") as lines:
        for record in sorted(evaluation, key=lambda record: int(record["id"])):
            lines.write(
                json.dumps({"question": record["question"] + ENDING, "answer": record["answer"]})
                + "\n"
            )
    print(f"{len(pool)} instructions, {len(evaluation)} evaluation questions")


main()
