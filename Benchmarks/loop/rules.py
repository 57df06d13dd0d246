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
import collections
import functools
import random

import workbench
from benchmarks import Question

IMAGES = 240
QUESTIONS_PER_IMAGE = 4
CANDIDATES_PER_IMAGE = 12


def wrong(answers):
    return [answer.question for answer in answers if not answer.is_correct]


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
        path = self.bench.work / f"{name}.json"
        instructions = self.bench.write_instructions(path, questions, self.bench.truth)
        settings = {
            "learning_rate": learning_rate,
            "projector_learning_rate": learning_rate / 10,
            "batch_size": batch_size,
            "num_train_epochs": epochs,
        }
        run = self.bench.fine_tune(name, student, instructions, settings, answers_per_request=1)
        return run / "student"

    def write_about(self, image, sources, generator, asked=()):
        """A question about the image like each source, and other than those already asked."""
        written = [question.text for question in asked]
        questions = []
        for source in sources:
            example = self.benchmark.question_in(source.text)
            if text := self.benchmark.write_like(example, image, written, generator):
                written.append(text)
                questions.append(Question(image, source.family, text))
        return questions

    def write(self, sources, per_image, generator):
        """Questions about each new image, which are like random ones of the sources."""
        questions = []
        for image in self.images:
            questions += self.write_about(image, generator.sample(sources, per_image), generator)
        return questions

    @functools.cached_property
    def failures(self):
        """The starting questions that the student gets wrong."""
        starting = self.benchmark.starting_questions
        return wrong(self.bench.grade(self.student, starting, f"{self.name}-starting"))

    @functools.cached_property
    def candidates(self):
        """The student's answers to three times as many questions as a rule may pick."""
        starting = self.benchmark.starting_questions
        questions = self.write(starting, CANDIDATES_PER_IMAGE, random.Random(0))
        return self.bench.grade(self.student, questions, f"{self.name}-candidates")

    def candidates_about(self, image):
        return [answer for answer in self.candidates if answer.question.image == image]


def random_sources(trials, generator):
    """The baseline, which does not look at the student."""
    return trials.write(trials.benchmark.starting_questions, QUESTIONS_PER_IMAGE, generator)


def difficult_sources(trials, generator):
    """A question that the student gets wrong is a source five times as often as another."""
    sources = trials.benchmark.starting_questions + 4 * trials.failures
    return trials.write(sources, QUESTIONS_PER_IMAGE, generator)


def contrast_sets(trials, generator):
    """An image's questions are all like one source, so that similar ones have different answers."""
    sources = trials.benchmark.starting_questions + 4 * trials.failures
    questions = []
    for image in trials.images:
        source = generator.choice(sources)
        questions += trials.write_about(image, QUESTIONS_PER_IMAGE * [source], generator)
    return questions


def follow_ups(trials, generator):
    """Half as many images, each with a second request that is modeled on its own failures."""
    questions = []
    for image in trials.images[: IMAGES // 2]:
        answers = trials.candidates_about(image)[:QUESTIONS_PER_IMAGE]
        asked = [answer.question for answer in answers]
        sources = (QUESTIONS_PER_IMAGE * (wrong(answers) or asked))[:QUESTIONS_PER_IMAGE]
        questions += asked + trials.write_about(image, sources, generator, asked)
    return questions


def learning_progress(trials, generator):
    """A family's share grows with what the student has gained on it in its first fine-tuning."""
    bench, starting = trials.bench, trials.benchmark.starting_questions
    untrained = bench.grade(bench.untrained_student(), starting, "untrained-starting")
    gains = collections.Counter(question.family for question in wrong(untrained))
    gains -= collections.Counter(question.family for question in trials.failures)
    sources = [question for question in starting for _ in range(1 + gains[question.family])]
    return trials.write(sources, QUESTIONS_PER_IMAGE, generator)


def least_confident(trials, generator):
    """The candidates whose answers have the lowest probability."""
    questions = []
    for image in trials.images:
        answers = sorted(trials.candidates_about(image), key=lambda answer: answer.logprob)
        questions += [answer.question for answer in answers[:QUESTIONS_PER_IMAGE]]
    return questions


RULES = {
    "random": random_sources,
    "difficult": difficult_sources,
    "least-confident": least_confident,
    "contrast-sets": contrast_sets,
    "follow-ups": follow_ups,
    "progress": learning_progress,
}


def hardest_half(answers, generator):
    """All questions about that half of the images on which the student makes the most errors."""
    errors = collections.Counter(question.image for question in wrong(answers))
    images = sorted({answer.question.image for answer in answers})
    generator.shuffle(images)
    hardest = set(sorted(images, key=lambda image: errors[image])[len(images) // 2 :])
    return [answer.question for answer in answers if answer.question.image in hardest]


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
    parser.add_argument(
        "--replays", type=int, default=0, help="further epochs, each on the hardest half"
    )
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)
    trials = Trials(bench, arguments.learning_rate)
    training = {key: getattr(arguments, key) for key in ("learning_rate", "batch_size", "epochs")}

    for rule in arguments.rules:
        line = {"benchmark": arguments.benchmark, "rule": rule, "seed": arguments.seed, **training}
        name = "-".join(map(str, [rule, arguments.seed, *training.values()]))
        student = bench.untrained_student() if rule == "untrained" else trials.student
        if rule in RULES:
            generator = random.Random(arguments.seed)
            questions = RULES[rule](trials, generator)
            student = trials.fine_tune(name, student, questions, **training)
            line["replays"] = arguments.replays
            for _ in range(arguments.replays):
                name += "-replay"
                answered = bench.benchmark.starting_questions + questions
                hardest = hardest_half(bench.grade(student, answered, f"{name}-before"), generator)
                student = trials.fine_tune(name, student, hardest, **training)
        answers = bench.grade(student, bench.benchmark.development_questions, name)
        line["accuracy"] = workbench.accuracy(answers)
        line["by_family"] = workbench.accuracy_by_family(answers)
        workbench.write_lines(workbench.HERE / "rules.jsonl", [line], mode="a")


if __name__ == "__main__":
    main()
