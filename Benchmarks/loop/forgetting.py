#!/usr/bin/env python3
"""Measures what the students of compare.py have forgotten, on 300 questions of ScienceQA.

SmolVLM was trained on ScienceQA, and neither benchmark has multiple-choice questions about science.
It prints a line of JSON for each student.

Example:
  ./forgetting.py indoor DATA/indoor_questions --scienceqa DATA/scienceqa
"""

import argparse
import json
import pathlib

import workbench


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--scienceqa", type=pathlib.Path, required=True, help="its folder")
    parser.add_argument("--runs", nargs="+", default=["untrained", "lists-1"])
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)

    for run in arguments.runs:
        student = bench.untrained_student() if run == "untrained" else bench.work / run / "student"
        line = {"benchmark": arguments.benchmark, "run": run}
        line |= bench.grade_scienceqa(student, arguments.scienceqa, run)
        print(json.dumps(line))


if __name__ == "__main__":
    main()
