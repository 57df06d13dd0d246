#!/usr/bin/env python3
"""Records the arms of Examples/scienceqa/run.py one at a time, as each can take an hour.

usage: scienceqa.py SCIENCEQA [--comd FILE] [--work DIR] [--seed N] [MODEL...]

A MODEL is teacher, untrained, or an arm of the example.
Each model's letters are appended to scienceqa.jsonl. The table is of all models in that file.
"""

import importlib.util
import json
import pathlib

HERE = pathlib.Path(__file__).resolve().parent
RESULTS = HERE / "scienceqa.jsonl"

# This folder has a run.py of its own.
source = importlib.util.spec_from_file_location("example", HERE / "../../Examples/scienceqa/run.py")
example = importlib.util.module_from_spec(source)
source.loader.exec_module(example)


def main():
    parser = example.options(__doc__)
    parser.add_argument("models", nargs="*")
    chosen = parser.parse_intermixed_args()
    if unknown := set(chosen.models) - {*example.MODELS, *example.ARMS}:
        parser.error(f"unknown models: {', '.join(sorted(unknown))}")
    if (chosen.requests, chosen.questions) != (1000, 1000):
        parser.error(f"{RESULTS.name} is for 1,000 requests and 1,000 questions")
    test, _ = example.split(chosen.data, chosen.questions, chosen.seed)
    if chosen.models:
        example.prepare(chosen)
    for name in chosen.models:
        line = {"source": "scienceqa.py", "seed": chosen.seed, "model": name}
        model = chosen.work / name
        if name not in example.MODELS:
            model = example.distill(name, chosen)
            line["requests"] = example.requests(model.parent)
        line["letters"] = example.letters(model, name, test, chosen)
        with RESULTS.open("a") as file:
            print(json.dumps(line), file=file)
    lines = example.read_lines(RESULTS)
    answers = {line["model"]: line["letters"] for line in lines if line["seed"] == chosen.seed}
    if {"teacher", "untrained"} <= answers.keys():
        print(example.table(answers, test, "untrained"))
        for name, given in answers.items():
            equal = sum(a == b for a, b in zip(given, answers["teacher"], strict=True))
            print(f"{name} agrees with the teacher on {100 * equal / len(test):.1f} %")


if __name__ == "__main__":
    main()
