"""The benchmark's questions have the right answers, and its comparison has the right interval."""

import random
import types
import unittest

import families
import summary
import wrong_teacher
from families import Box

SCENE = families.Scene(
    [
        Box("fish", center=(0.2, 0.2), area=0.01, aspect_ratio=2),
        Box("fish", center=(0.9, 0.6), area=0.03, aspect_ratio=0.5),
        Box("shark", center=(0.4, 0.8), area=0.2, aspect_ratio=3),
    ],
    label_counts={"fish": 5, "shark": 2, "penguin": 1},
)
PARSER = families.Parser(SCENE.label_counts)


class FamilyTests(unittest.TestCase):
    def test_each_family_answers_from_the_boxes(self):
        expected = {
            "Can you see any penguins?": "no",
            "Are there both fish and sharks?": "yes",
            "Which can you see: penguins, sharks or both?": "sharks",
            "How many fish are there?": "2",
            "How many sharks are in the top half?": "0",
            "Are there more than 2 fish?": "no",
            "Are there fewer sharks than fish?": "yes",
            "What is the number of object classes?": "2",
            "What is the largest object?": "shark",
            "What is the leftmost object?": "fish",
            "Is the largest fish on the left or on the right?": "right",
            "Is the largest shark at the top or at the bottom?": "bottom",
            "Is any fish below the largest shark?": "no",
            "Is the largest fish small, medium or large?": "medium",
            "Is the largest fish wide or tall?": "tall",
        }
        for family, (question, answer) in zip(families.FAMILIES, expected.items(), strict=True):
            parsed, slots = PARSER.parse(question)
            self.assertEqual((parsed, parsed.answer(SCENE.boxes, **slots)), (family, answer))

    def test_a_written_question_is_recognized_as_its_family(self):
        generator = random.Random(1)
        for family in 20 * families.FAMILIES:
            self.assertEqual(PARSER.parse(SCENE.write(family, generator))[0], family)


class ComparisonTests(unittest.TestCase):
    def test_repeated_questions_about_an_image_do_not_narrow_the_interval(self):
        grades, baseline, images = "1110" * 10, "0011" * 10, list(range(40))
        once = summary.paired_difference([(grades, baseline)], images)
        self.assertEqual(once, summary.paired_difference([(5 * grades, 5 * baseline)], 5 * images))
        # The standard error is sqrt((3/4 - 1/16) / 40) = 0.131.
        for found, expected in zip(once, [0.25, -0.007, 0.507], strict=True):
            self.assertAlmostEqual(found, expected, delta=0.03)


class WrongTeacherTests(unittest.TestCase):
    def test_it_is_wrong_on_the_least_likely_tenth_of_the_students_errors(self):
        questions = [
            types.SimpleNamespace(image=number, family="parity", text="?") for number in range(40)
        ]
        benchmark = types.SimpleNamespace(
            starting_questions=questions, answer=lambda image, _: ["even", "odd"][image % 2]
        )
        # The student is least sure of the last questions, but gets the very last two right.
        answers = [
            types.SimpleNamespace(question=each, is_correct=each.image >= 38, logprob=-each.image)
            for each in questions
        ]
        teacher = wrong_teacher.WrongOnHardest(benchmark, answers)
        wrong = [n for n in range(40) if teacher.answer(n, "?") != benchmark.answer(n, "?")]
        self.assertEqual(wrong, [34, 35, 36, 37])
