#!/usr/bin/env python3
"""Times a default run on the annotated photographs, from the command to the verdict.

The teacher is the stand-in of ../loop, which here takes 2 to 5 seconds for a reply. With --before,
that binary and --comd alternate. Options after `--` go to `comd run`. See README.md.
"""

import argparse
import dataclasses
import json
import pathlib
import random
import sys
import time
from typing import Any

import timing

sys.path.append(str(timing.TOP / "Benchmarks/loop"))
import list_stand_in
import stand_in
import workbench

RATIOS = ("wall_seconds", "cpu_seconds", "megabytes", "training_seconds")


class SlowTeacher:
    def __init__(self, teacher: Any, latency: tuple[float, float]) -> None:
        self.teacher = teacher
        self.latency = latency

    def reply(self, prompt: str, image: bytes | None, seed: int | None) -> str:
        end = time.monotonic() + random.uniform(*self.latency)
        text: str = self.teacher.reply(prompt, image, seed)
        time.sleep(max(0, end - time.monotonic()))
        return text


def run(bench: Any, comd: pathlib.Path, name: str, options: list[object], url: str) -> Any:
    """The figures of a run. They are kept in the work folder, so it is not repeated."""
    folder, record = bench.work / name, bench.work / f"{name}.json"
    if not record.exists():
        if folder.exists():
            raise SystemExit(f"{folder} is unfinished, and would only resume: remove it")
        usage = timing.measure(comd, "run", "--teacher", url, "--dir", folder, *options)
        training = timing.costs(folder, "tuning")
        seconds = sum(cost["training_seconds"] for cost in training)
        figures = dataclasses.asdict(usage) | {"training_seconds": seconds}
        record.write_text(json.dumps(figures))
    return json.loads(record.read_text())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    workbench.add_arguments(parser)
    parser.add_argument("--before", type=pathlib.Path, help="another binary of comd")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2])
    parser.add_argument("--latency", type=float, nargs=2, default=(2, 5), help="least and most")
    parser.add_argument("--name", default="timed", help="with which the runs' folders begin")
    parser.add_argument("--questions", choices=["development", "test", "none"], default="test")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    options = parser.parse_args(sys.argv[1:split])
    bench = workbench.Workbench(options)
    instructions = bench.work / "starting-questions.json"
    bench.write_instructions(instructions, bench.benchmark.starting_questions)
    inputs = ["--images", bench.images, "--instructions", instructions, *sys.argv[split + 1 :]]
    binaries = ({"before": options.before} if options.before else {}) | {"after": options.comd}
    names = {
        (seed, side): f"{options.name}-{side}-{seed}" for seed in options.seeds for side in binaries
    }

    teacher = SlowTeacher(list_stand_in.ListStandIn(bench.teacher), options.latency)
    with stand_in.serving(teacher, bench.port) as url:
        results = {
            (seed, side): run(bench, binaries[side], name, [*inputs, "--seed", seed], url)
            for (seed, side), name in names.items()
        }
    for key, name in names.items():
        if options.questions != "none":
            questions = getattr(bench.benchmark, f"{options.questions}_questions")
            answers = bench.grade(
                bench.work / name / "student", questions, f"{name}-{options.questions}"
            )
            results[key]["accuracy"] = workbench.accuracy(answers)
        print(name, json.dumps(results[key]), flush=True)
    for figure in RATIOS if options.before else ():
        ratios = [results[s, "after"][figure] / results[s, "before"][figure] for s in options.seeds]
        print(f"{figure}, after / before: {timing.spread(ratios)}")


if __name__ == "__main__":
    main()
