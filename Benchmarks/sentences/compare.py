#!/usr/bin/env python3
"""Compares a default run on sentences with one without replay, and with the loop: see README.md."""

import argparse
import json
import pathlib
from typing import Any

import scores
from bench import QUESTIONS, REQUESTS, STUDENT, TILE, Bench, add_arguments
from teachers import PORT, RealTeacher, Result, StandInTeacher

ARMS: dict[str, tuple[object, ...]] = {
    "default": (),
    "no-replay": ("--set", "method.replay=false"),
    "loop": ("--iterations", 3),
    "paper": ("--preset", "paper"),
}


class Comparison:
    """The runs of one teacher, whose answers about held-out photographs are the references."""

    def __init__(self, bench: Bench, teacher: str, port: int) -> None:
        self.bench, self.name = bench, teacher
        self.teacher = RealTeacher(bench) if teacher == "real" else StandInTeacher(bench, port)
        self.asked = bench.held_out_questions(self.teacher.answers)
        self.references = [[answer] for answer in self.teacher.answers(self.asked)]

    def run(self, arm: str, seed: int) -> str:
        return f"{self.name}-{arm}-{seed}"

    def student(self, arm: str, seed: int) -> pathlib.Path:
        return self.bench.work / self.run(arm, seed) / "student"

    def score(self, model: pathlib.Path, has_other_images: bool = False) -> list[scores.Scores]:
        """ROUGE-L against the teacher, and the CIDEr of alt text against the human captions."""
        bench, names = self.bench, self.bench.split[self.bench.part]
        asked = bench.with_other_images(self.asked) if has_other_images else self.asked
        answers = bench.ask(model, asked)
        return [
            scores.rouge_l(answers, self.references),
            scores.cider(answers[: len(names)], [bench.captions[name] for name in names]),
        ]

    def estimates(self, own: list[scores.Scores], base: list[scores.Scores] | None = None) -> Any:
        """The mean scores, or their paired differences from `base`."""
        rouge_l, cider = [a - b for a, b in zip(own, base, strict=True)] if base else own
        images = [question.image for question in self.asked]
        return {
            "rouge_l": scores.estimate(rouge_l, images),
            "alt_text_cider": scores.estimate(cider, images[: len(cider)]),
        }

    def untrained(self) -> Result:
        model = self.bench.with_one_tile(STUDENT)
        figures = {"scores": self.estimates(self.score(model)), "obeyed": self.bench.obeyed(model)}
        return {"run": f"{self.name}-untrained"} | figures

    def requests(self, arm: str) -> int:
        """The limit at which an arm costs about as much as the default."""
        # The paper asks one question in a request. The stand-in's default asks several.
        return 2 * REQUESTS if arm == "paper" and self.name == "stand-in" else REQUESTS

    def train(self, arm: str, seed: int) -> Result:
        default = self.student("default", seed)
        options = [
            *("--images", self.bench.photos(400), "--instructions", QUESTIONS),
            *("--resolution", TILE, "--max-teacher-requests", self.requests(arm)),
            *("--seed", seed, *ARMS[arm]),
        ]
        # Both arms send the same requests, which take the real teacher minutes.
        if arm == "no-replay" and self.name == "real" and default.exists():
            options += ["--results-from", default.parent]
        return self.teacher.train(self.run(arm, seed), *options)

    def trained(self, arm: str, seed: int) -> Result:
        """Trains a student, and compares it with the default one of its seed, if that exists."""
        bench = self.bench
        student = self.student(arm, seed)
        default = self.student("default", seed)
        result = self.train(arm, seed)
        verdict = json.loads((student.parent / "report.json").read_text())["instruction_verdict"]
        own = self.score(student)
        result |= {
            "cpu_minutes": bench.cpu_minutes(self.run(arm, seed)),
            "lost": [each["form"] for each in verdict["following"]["forms"] if each["is_lost"]],
            "obeyed": bench.obeyed(student),
            "scores": self.estimates(own),
            "gain": self.estimates(own, self.score(bench.with_one_tile(STUDENT))),
        }
        if arm == "default":
            result["control"] = self.estimates(self.score(student, has_other_images=True))
        elif default.exists():
            result["over_default"] = self.estimates(own, self.score(default))
        return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_arguments(parser)
    parser.add_argument("--teacher", choices=["stand-in", "real"], default="stand-in")
    parser.add_argument("--arms", nargs="+", choices=ARMS, default=list(ARMS))
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2])
    parser.add_argument("--port", type=int, default=PORT, help="of the stand-in")
    options = parser.parse_args()
    bench = Bench(options.data, options.work, options.comd, options.part)
    comparison = Comparison(bench, options.teacher, options.port)
    print(json.dumps(comparison.untrained() | {"part": options.part}), flush=True)
    for seed in options.seeds:
        for arm in options.arms:
            print(json.dumps(comparison.trained(arm, seed) | {"part": options.part}), flush=True)


if __name__ == "__main__":
    main()
