#!/usr/bin/env python3
"""Measures what the students of compare.py have forgotten.

It counts the instructions of ../following that they obey. With --scienceqa, it also asks 300 of its
questions. SmolVLM was trained on ScienceQA, and no benchmark has multiple-choice questions about
science. It prints a line of JSON for each student.

Example:
  ./forgetting.py indoor DATA/indoor_questions --scienceqa DATA/scienceqa
"""

import argparse
import json
import pathlib
import sys

import workbench

sys.path.append(str(workbench.HERE.parent / "following"))

import forms


def obeyed(bench, student, run, part):
    def ask(pairs):
        records = [{"image": image, "question": text, "answer": "-"} for image, text in pairs]
        replies = bench.ask(student, records, f"{run}-following-{part}", forms.NEW_TOKENS)
        return [reply["answer"] for reply in replies]

    questions = getattr(bench.benchmark, f"{part}_questions")
    images = dict.fromkeys(str(bench.benchmark.images[each.image]) for each in questions)
    return forms.obeyed(part, list(images), ask)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--scienceqa", type=pathlib.Path, help="its folder")
    parser.add_argument("--questions", choices=["test", "development"], default="test")
    parser.add_argument("--runs", nargs="+", default=["untrained", "lists-1", "replay-1"])
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)

    for run in arguments.runs:
        student = bench.untrained_student() if run == "untrained" else bench.work / run / "student"
        line = {"benchmark": arguments.benchmark, "run": run}
        line["obeyed"] = obeyed(bench, student, run, arguments.questions)
        if arguments.scienceqa:
            line |= bench.grade_scienceqa(student, arguments.scienceqa, run)
        print(json.dumps(line))


if __name__ == "__main__":
    main()
