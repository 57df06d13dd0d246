#!/usr/bin/env python3
"""Compares the students of the native engine and of the PyTorch engine, after the same run.

$COMD_PYTHON must be a Python that has `comd[torch]`. Options after `--` go to `comd run`.
"""

import argparse
import json
import sys
from typing import Any

import summary
import text_only
import workbench

DEVICES = ("torch-cpu", "cpu")


def measure(bench: Any, device: str, options: list[object], questions: list[Any]) -> Any:
    name = f"engine-{device}"
    run = bench.run(name, *options, "--device", device)
    report = json.loads((run / "report.json").read_text())
    return workbench.grades(bench.grade(run / "student", questions, name)) | {
        "text_only": text_only.grades(bench, run, questions),
        "training_answers": report["iterations"][-1]["pools"]["cache"],
        "cpu_minutes": bench.cpu_minutes(name),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    workbench.add_arguments(parser)
    parser.add_argument("--test-images", type=int, help="default: all")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    arguments = parser.parse_args(sys.argv[1:split])
    bench = workbench.Workbench(arguments)
    questions = bench.benchmark.test_questions
    graded = list(dict.fromkeys(each.image for each in questions))[: arguments.test_images]
    questions = [each for each in questions if each.image in graded]
    images = [each.image for each in questions]
    instructions = bench.work / "starting-questions.json"
    bench.write_instructions(instructions, bench.benchmark.starting_questions)
    options = [
        *("--teacher", bench.url, "--images", bench.images, "--instructions", instructions),
        *("--seed", 1, "--resolution", workbench.RESOLUTION, *sys.argv[split + 1 :]),
    ]

    lines = {device: measure(bench, device, options, questions) for device in DEVICES}
    for device, line in lines.items():
        print(
            f"{device}: {summary.accuracy_with_interval(line, images)} %, "
            f"text only {summary.text_only_cells(line, images)[0]}, "
            f"{line['training_answers']} answers, {line['cpu_minutes']} CPU minutes"
        )
    gain = summary.gain_cell(lines["torch-cpu"]["correct"], lines["cpu"]["correct"], images)
    print(f"PyTorch minus native: {gain} points, on {len(questions)} questions")
    untrained = workbench.grades(bench.grade(bench.untrained_student(), questions, "engine-none"))
    print(f"untrained: {summary.accuracy_with_interval(untrained, images)} %")


if __name__ == "__main__":
    main()
