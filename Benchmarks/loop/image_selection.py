#!/usr/bin/env python3
"""Tries letting the student choose the images and skills about which the teacher writes lists.

comd has no such rule: this trial decides whether it should. Every rule gets the lists that comd's
default run sends on the annotated photographs, in three iterations. Before the second and the
third, the student answers a few paid questions about each unused image, and its uncertainty guides
the next lists. The graded student is then fine-tuned from the start on all answers, with comd's
default settings, so that only the data differ between the rules. A seed changes only the data.

Two things favor the rules. An image is scored with questions about its own dataset, and a skill is
a true family of questions. comd would have to estimate both.

Each trial adds a line to image_selection.jsonl.

Example:
  ./image_selection.py annotated DATA/aquarium DATA/hard_hats DATA/street_clothing
"""

import argparse
import collections
import json
import math
import pathlib
import random
import statistics

import benchmarks
import levers
import summary
import text_only
import workbench
from benchmarks import Question

RULES = ("random", "images", "images-and-skills")
IMAGES = 1000
ITERATIONS = 3
# With the starting questions, these have the 7,200 answers of a default run.
LISTS = 460
QUESTIONS_PER_LIST = 15
PROBES_PER_IMAGE = 4
RANDOM_SHARE = 1 / 8


def mean_uncertainty(answers, key):
    """For each `key(question)`, the mean probability that the student gives to other answers."""
    groups = collections.defaultdict(list)
    for answer in answers:
        groups[key(answer.question)].append(1 - math.exp(answer.logprob))
    return {name: statistics.fmean(group) for name, group in groups.items()}


class Trial:
    def __init__(self, bench, rule, seed):
        self.bench = bench
        self.benchmark = bench.benchmark
        self.rule = rule
        self.seed = seed
        self.generator = random.Random(f"image selection {seed}")
        self.paid = list(self.benchmark.starting_questions)
        used = {question.image for question in self.paid}
        self.unused = [name for name in self.benchmark.training_images if name not in used]
        self.generator.shuffle(self.unused)

    def run(self):
        """Chooses all lists, and returns the folder of the run that has trained on them."""
        student = self.bench.untrained_student()
        trained = 0
        for iteration in range(ITERATIONS):
            count = LISTS * (iteration + 1) // ITERATIONS - LISTS * iteration // ITERATIONS
            if iteration == 0 or self.rule == "random":
                self.write_lists(self.unused[:count])
                continue
            # The first iteration is the same for all rules, so they share its student.
            name = f"{'first' if iteration == 1 else self.rule}-{self.seed}-selector"
            student = self.fine_tune(name, student, self.paid[trained:]) / "student"
            trained = len(self.paid)
            self.select(count, self.bench.grade(student, self.probes(), name))
        name = f"{self.rule}-{self.seed}-selected"
        return self.fine_tune(name, self.bench.untrained_student(), self.paid)

    def probes(self):
        """For each unused image, random paid questions about other images of its dataset."""
        by_dataset = collections.defaultdict(list)
        for question in self.paid:
            by_dataset[workbench.dataset(question.image)].append(question)
        return [
            question._replace(image=image)
            for image in self.unused
            for question in self.generator.sample(
                by_dataset[workbench.dataset(image)], PROBES_PER_IMAGE
            )
        ]

    def select(self, count, answers):
        """Writes lists about a random share, and about the least certain images."""
        share = math.ceil(RANDOM_SHARE * count)
        self.write_lists(self.unused[:share])
        by_image = mean_uncertainty(answers, lambda question: question.image)
        by_family = mean_uncertainty(answers, lambda question: question.family)
        chosen = sorted(self.unused, key=by_image.get, reverse=True)[: count - share]
        self.write_lists(chosen, by_family if self.rule == "images-and-skills" else None)

    def write_lists(self, images, family_weights=None):
        """Pays for a list about each image, with questions like random starting ones."""
        starting = self.benchmark.starting_questions
        weights = family_weights and [family_weights[question.family] for question in starting]
        for image in images:
            written = []
            for source in self.generator.choices(starting, weights, k=QUESTIONS_PER_LIST):
                example = self.benchmark.question_in(source.text)
                if text := self.benchmark.write_like(example, image, written, self.generator):
                    written.append(text)
                    family, _ = self.benchmark.question_in(text)
                    self.paid.append(Question(image, family.name, text))
            self.unused.remove(image)

    def fine_tune(self, name, student, questions):
        path = self.bench.work / f"{name}.json"
        instructions = self.bench.write_instructions(path, questions, self.bench.truth)
        return self.bench.fine_tune(
            name, student, instructions, levers.FINE_TUNING, QUESTIONS_PER_LIST
        )


def measure(bench, key, questions):
    before = workbench.cpu_minutes()
    trial = Trial(bench, key["rule"], key["seed"])
    run = trial.run()
    images = {question.image for question in trial.paid}
    line = {
        "cpu_minutes": round(workbench.cpu_minutes() - before, 1),
        "training_answers": len(trial.paid),
        "training_tokens": workbench.training_tokens(json.loads((run / "report.json").read_text())),
        "images": collections.Counter(map(workbench.dataset, sorted(images))),
        "text_only": text_only.grades(bench, run, questions),
    }
    answers = bench.grade(run / "student", questions, f"{run.name}-{key['questions']}")
    return line | workbench.grades(answers)


def comparisons(lines, default_runs, images):
    """Yields each rule's gain over random images, and over comd's default runs on 402 images."""
    grades = collections.defaultdict(dict)
    for line in lines:
        grades[line["rule"]][line["seed"]] = line["correct"]
    baselines = {
        "random": grades["random"],
        "the default on 402 images": {line["seed"]: line["correct"] for line in default_runs},
    }
    for rule in RULES:
        for name, baseline in baselines.items():
            if rule != name and (gain := summary.gain_over_seeds(grades[rule], baseline, images)):
                yield f"{rule} minus {name}, {gain}"


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--rules", nargs="+", choices=RULES, default=RULES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[1])
    parser.add_argument("--questions", choices=["test", "development"], default="development")
    parser.add_argument(
        "--results", type=pathlib.Path, default=workbench.HERE / "image_selection.jsonl"
    )
    parser.set_defaults(images=IMAGES)
    arguments = parser.parse_args()
    if arguments.images != IMAGES:
        parser.error(f"the trial has {IMAGES} images")
    bench = workbench.Workbench(arguments)
    questions = getattr(bench.benchmark, f"{arguments.questions}_questions")
    datasets = sorted(folder.resolve().name for folder in arguments.folders)
    scope = {"datasets": datasets, "questions": arguments.questions}

    def recorded(key, path=arguments.results):
        lines = benchmarks.read_lines(path) if path.exists() else []
        return [line for line in lines if line | key == line]

    for seed in arguments.seeds:
        for rule in arguments.rules:
            key = scope | {"rule": rule, "seed": seed}
            if not recorded(key):
                line = key | measure(bench, key, questions)
                workbench.write_lines(arguments.results, [line], mode="a")

    all_runs = recorded(scope, workbench.HERE / "results.jsonl")
    default_runs = [line for line in all_runs if summary.name(line) == "lists"]
    images = [question.image for question in questions]
    for line in recorded(scope):
        accuracy = summary.accuracy_with_interval(line, images)
        print(f"{line['rule']}, seed {line['seed']}: {accuracy} %")
    print("\n".join(comparisons(recorded(scope), default_runs, images)))


if __name__ == "__main__":
    main()
