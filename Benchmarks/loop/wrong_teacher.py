"""A teacher that is wrong exactly where the student needs it most."""

import collections
import random


class WrongOnHardest:
    """A benchmark whose `answer` is wrong on a tenth of its starting questions.

    That tenth is the hardest for the untrained student: of the questions that it gets wrong, those
    whose answer has the lowest logprob. Each gets the answer to another question of its family.
    """

    def __init__(self, benchmark, untrained_answers):
        self._benchmark = benchmark
        by_family = collections.defaultdict(list)
        for question in benchmark.starting_questions:
            by_family[question.family].append(benchmark.answer(question.image, question.text))

        hardest = sorted(untrained_answers, key=lambda answer: (answer.is_correct, answer.logprob))
        generator = random.Random("wrong answers")
        self.wrong_answers = {}
        for answer in hardest[: len(hardest) // 10]:
            question = answer.question
            truth = benchmark.answer(question.image, question.text)
            others = [other for other in by_family[question.family] if other != truth]
            self.wrong_answers[question.image] = generator.choice(others)

    def answer(self, image, text):
        truth = self._benchmark.answer(image, text)
        return truth and self.wrong_answers.get(image, truth)

    def __getattr__(self, name):
        return getattr(self._benchmark, name)
