#!/usr/bin/env python3
"""Compares rules for choosing training data, before one of them is built into comd.

A trial is a single step of the loop. All trials continue from one student, which was fine-tuned on
the starting questions. A rule picks four questions about each of 240 new images, the student is
fine-tuned on their answers for one epoch, and it is graded on the development questions. No test
question is used. Each trial adds a line to rules.jsonl. The rule `none` grades that first student,
and `untrained` the published one.

Example:
  ./rules.py annotated DATA/aquarium DATA/hard_hats DATA/street_clothing --rules random difficult
"""

import argparse
import functools
import json
import random

import workbench
from benchmarks import Question

IMAGES = 240
QUESTIONS_PER_IMAGE = 4
CANDIDATES_PER_IMAGE = 12


class Trials:
    def __init__(self, bench, learning_rate):
        self.name = f"first-{learning_rate}"
        self.bench = bench
        self.benchmark = bench.benchmark
        starting = self.benchmark.starting_questions
        used = {question.image for question in starting}
        self.images = [name for name in self.benchmark.training_images if name not in used][:IMAGES]
        self.student = self.fine_tune(self.name, bench.untrained_student(), starting, learning_rate)

    def fine_tune(self, name, student, questions, learning_rate, batch_size=4, epochs=1):
        work = self.bench.work
        if (work / name / "student").exists():
            return work / name / "student"
        instructions = self.bench.write_instructions(work / f"{name}.json", questions, True)
        settings = {
            "models": {
                "teacher": {"endpoint": workbench.URL, "model": "stand-in"},
                "student": {"path": str(student)},
            },
            "data": {
                "instructions": str(instructions),
                "images": str(self.bench.images),
                "validation_size": 0,
            },
            "method": {"iterations": 1, "answers": "references", "scores": "agreement"},
            "max_new_tokens": {"answer": 12},
            "finetune": {
                "lora": {"r": 16},
                "learning_rate": learning_rate,
                "projector_learning_rate": learning_rate / 10,
                "warmup_ratio": 0.05,
                "batch_size": batch_size,
                "virtual_ranks": 2,
                "num_train_epochs": epochs,
            },
        }
        config = work / f"{name}.yaml"
        config.write_text(json.dumps(settings))
        self.bench.run(name, "--config", config, "--workers", 1)
        return work / name / "student"

    def write(self, sources, per_image, generator):
        """Questions about each new image, which are like random ones of the sources."""
        questions = []
        for image in self.images:
            written = []
            for source in generator.sample(sources, per_image):
                example = self.benchmark.question_in(source.text)
                if text := self.benchmark.write_like(example, image, written, generator):
                    written.append(text)
                    questions.append(Question(image, source.family, text))
        return questions

    @functools.cached_property
    def candidates(self):
        """The student's answers to three times as many questions as a rule may pick."""
        starting = self.benchmark.starting_questions
        questions = self.write(starting, CANDIDATES_PER_IMAGE, random.Random(0))
        return self.bench.grade(self.student, questions, f"{self.name}-candidates")

    def first_of_each_image(self, answers):
        """The questions of the first few answers about each image."""
        questions = []
        for image in self.images:
            own = [answer.question for answer in answers if answer.question.image == image]
            questions += own[:QUESTIONS_PER_IMAGE]
        return questions


def random_sources(trials, generator):
    """The baseline, which does not look at the student."""
    return trials.write(trials.benchmark.starting_questions, QUESTIONS_PER_IMAGE, generator)


def difficult_sources(trials, generator):
    """A question that the student gets wrong is a source five times as often as another."""
    starting = trials.benchmark.starting_questions
    answers = trials.bench.grade(trials.student, starting, f"{trials.name}-starting")
    wrong = [answer.question for answer in answers if not answer.is_correct]
    return trials.write(starting + 4 * wrong, QUESTIONS_PER_IMAGE, generator)


def least_confident(trials, generator):
    """The candidates whose answers have the lowest probability."""
    return trials.first_of_each_image(sorted(trials.candidates, key=lambda answer: answer.logprob))


RULES = {
    "random": random_sources,
    "difficult": difficult_sources,
    "least-confident": least_confident,
}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--rules", nargs="+", choices=["untrained", "none", *RULES], required=True)
    parser.add_argument("--learning-rate", type=float, default=5e-4)
    parser.add_argument("--batch-size", type=int, default=4)
    parser.add_argument("--epochs", type=int, default=1)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)
    trials = Trials(bench, arguments.learning_rate)
    training = {key: getattr(arguments, key) for key in ("learning_rate", "batch_size", "epochs")}

    for rule in arguments.rules:
        line = {"benchmark": arguments.benchmark, "rule": rule, "seed": arguments.seed, **training}
        name = "-".join(map(str, [rule, arguments.seed, *training.values()]))
        student = bench.untrained_student() if rule == "untrained" else trials.student
        if rule in RULES:
            questions = RULES[rule](trials, random.Random(arguments.seed))
            student = trials.fine_tune(name, student, questions, **training)
        answers = bench.grade(student, bench.benchmark.development_questions, name)
        line["accuracy"] = workbench.accuracy(answers)
        line["by_family"] = workbench.accuracy_by_family(answers)
        workbench.write_lines(workbench.HERE / "rules.jsonl", [line], mode="a")


if __name__ == "__main__":
    main()
