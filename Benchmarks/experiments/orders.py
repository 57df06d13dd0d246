#!/usr/bin/env python3
"""Compares judging in one answer order with judging in both.

usage: orders.py TRIAL...      (folders of Shapes trials from run.py)

Uses the first iteration's instructions for which exactly one model's answer matches the reference.
"""

import json
import pathlib
import sqlite3
import sys

import report

THRESHOLD = 0.33
JUDGED = """
    WITH answers AS (SELECT array, item, trim(text) AS text FROM jobs JOIN results USING (address))
    SELECT record, turn, teacher.text, student.text,
           first_teacher, first_student, second_teacher, second_student
    FROM assessments JOIN instructions ON id = assessments.instruction
    JOIN answers teacher ON teacher.item = id AND teacher.array = 'teacher answers'
    JOIN answers student ON student.item = id AND student.array = 'student answers 1'
    WHERE iteration = 1 AND difficulty IS NOT NULL"""


def judged(trial):
    """Yields the scores of the correct and the wrong answer: in each order, and their means."""
    settings = json.loads((trial / "settings.json").read_text())
    records = json.loads(pathlib.Path(settings["data"]["instructions"]).read_text())
    answers = {record["id"]: record["conversations"][1::2] for record in records}
    database = sqlite3.connect(f"file:{trial}/run/run.sqlite?mode=ro", uri=True)
    for record, turn, teacher, student, *scores in database.execute(JUDGED):
        correct = answers[record][turn]["value"]
        if (teacher == correct) != (student == correct):
            pairs = [scores[:2], scores[2:], [sum(scores[::2]) / 2, sum(scores[1::2]) / 2]]
            yield [pair if teacher == correct else pair[::-1] for pair in pairs]


def is_difficult(pair):
    """Li et al. 2023, eq. 6."""
    return (max(pair) - min(pair) + 1) / max(pair) >= THRESHOLD


def share(facts):
    return "{:.1f} ({:.1f}–{:.1f})".format(
        *(100 * x for x in report.interval([sum(facts) / len(facts)], len(facts)))
    )


if __name__ == "__main__":
    trials = list(map(pathlib.Path, sys.argv[1:]))
    if not trials or not all((trial / "run/run.sqlite").exists() for trial in trials):
        sys.exit(__doc__)
    instructions = [scores for trial in trials for scores in judged(trial)]
    print(
        f"| % of {len(instructions)} instructions | the correct answer scores higher "
        "| the instruction counts as difficult |"
    )
    print("|---|---|---|")
    for name, pairs in zip(
        ["the teacher's answer first", "the student's first", "both orders"],
        zip(*instructions, strict=True),
        strict=True,
    ):
        higher, difficult = [a > b for a, b in pairs], list(map(is_difficult, pairs))
        print(f"| {name} | {share(higher)} | {share(difficult)} |")
