#!/usr/bin/env python3
"""Tries ways to teach position, size and shape, which the default student hardly learns.

Each lever fine-tunes a student on the same 15 questions about each of 200 images of one dataset.
The dataset's other training images give the development questions, so no test question is used.
Each trial adds a line to levers.jsonl, and the table compares it with `none`.

Example:
  ./levers.py annotated DATA/aquarium --work runs/levers
"""

import argparse
import json
import pathlib
import random

import benchmarks
import families
import summary
import text_only
import workbench
from benchmarks import Question

TRAINING_IMAGES = 200
SPATIAL_FAMILIES = ("horizontal position", "vertical position", "relation", "size", "shape")
LEVERS = ("none", "object-lists", "larger-student")
LARGER_STUDENT = "HuggingFaceTB/SmolVLM-500M-Instruct"
# comd's defaults for lists of answers.
FINE_TUNING = {"learning_rate": 5e-4, "batch_size": 2, "num_train_epochs": 1}

OBJECT_LIST = "List the largest objects, each with its place, its size and its shape."
LISTED_OBJECTS = 5


def object_list(scene):
    """Such as "fish: left, top, large, wide; shark: right, top, small, wide"."""
    largest = sorted(scene.boxes, key=lambda box: -box.area)[:LISTED_OBJECTS]
    entries = []
    for box in largest:
        attributes = [
            "right" if box.center[0] > 0.5 else "left",
            "bottom" if box.center[1] > 0.5 else "top",
            families.size([box], box.label),
            "wide" if box.aspect_ratio > 1 else "tall",
        ]
        entries.append(f"{box.label}: {', '.join(attributes)}")
    return "; ".join(entries)


def write_questions(benchmark, images):
    """One question of each family about each image."""
    generator = random.Random("levers")
    return [
        Question(image, family.name, benchmark.scenes[image].write(family, generator))
        for image in images
        for family in families.FAMILIES
    ]


def measure(bench, lever, name, training, development):
    def answer(question):
        if question.text == OBJECT_LIST:
            return object_list(bench.benchmark.scenes[question.image])
        return bench.truth(question)

    questions = list(training)
    if lever == "object-lists":
        images = dict.fromkeys(question.image for question in training)
        questions += [Question(image, "object list", OBJECT_LIST) for image in images]
    instructions = bench.write_instructions(bench.work / f"{name}.json", questions, answer)
    student = bench.untrained_student(
        LARGER_STUDENT if lever == "larger-student" else workbench.STUDENT
    )
    before = workbench.cpu_minutes()
    run = bench.fine_tune(name, student, instructions, FINE_TUNING, answers_per_request=15)
    line = {
        "cpu_minutes": round(workbench.cpu_minutes() - before, 1),
        "training_answers": len(questions),
        "training_tokens": workbench.training_tokens(json.loads((run / "report.json").read_text())),
    }
    if lever == "none":
        line["text_only"] = text_only.grades(bench, run, development)
    return line | workbench.grades(bench.grade(run / "student", development, name))


def table(lines, development):
    """Each lever's accuracy, and its paired gain, on the spatial families and on the others."""
    grades = {}
    for line in lines:
        grades[line["lever"]] = line["correct"]
        if "text_only" in line:
            grades["text only"] = line["text_only"]["correct"]
    rows = [["lever", "spatial (%)", "gain", "other families (%)", "gain"], ["---"] * 5]
    for name, correct in grades.items():
        cells = [name]
        for is_spatial in (True, False):
            kept = [
                index
                for index, question in enumerate(development)
                if (question.family in SPATIAL_FAMILIES) == is_spatial
            ]
            own = [correct[index] for index in kept]
            baseline = [grades["none"][index] for index in kept]
            images = [development[index].image for index in kept]
            cells.append(f"{100 * own.count('1') / len(own):.1f}")
            cells.append(summary.gain_cell(own, baseline, images) if name != "none" else "")
        rows.append(cells)
    return "\n".join("| " + " | ".join(cells) + " |" for cells in rows)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--levers", nargs="+", choices=LEVERS, default=LEVERS)
    parser.add_argument("--results", type=pathlib.Path, default=workbench.HERE / "levers.jsonl")
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)
    images = bench.benchmark.training_images
    training = write_questions(bench.benchmark, images[:TRAINING_IMAGES])
    development = write_questions(bench.benchmark, images[TRAINING_IMAGES:])
    datasets = sorted(folder.resolve().name for folder in arguments.folders)

    def recorded():
        lines = benchmarks.read_lines(arguments.results) if arguments.results.exists() else []
        return [line for line in lines if line["datasets"] == datasets]

    for lever in arguments.levers:
        if lever not in [line["lever"] for line in recorded()]:
            line = {"datasets": datasets, "lever": lever}
            line |= measure(bench, lever, "-".join([*datasets, lever]), training, development)
            workbench.write_lines(arguments.results, [line], mode="a")
    if "none" in [line["lever"] for line in recorded()]:
        print(table(recorded(), development))


if __name__ == "__main__":
    main()
