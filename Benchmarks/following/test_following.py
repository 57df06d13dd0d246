"""The checks tell the forms apart, and the two files hold the instructions they should."""

import re
import unittest
from collections import Counter

import forms

THIRTY = [f"word{index}" for index in range(30)]
# form: argument, replies that obey, replies that do not
REPLIES = {
    "one-word": ("", ["Fish", " blue.\n", "close-up", "3.5"], ["a fish", "red,green", "?"]),
    "few-words": ("3", ["Fish", "A man's hat."], ["A big red hat", "..."]),
    "one-sentence": (
        "",
        ["A dog runs fast.", "a dog runs fast", "Mr. Lee is 1.8 m tall.", "I see sand, sea, sky."],
        [
            "A dog runs.",
            "A dog runs. It is brown.",
            "A dog runs\nA cat sits",
            "A dog runs across the",
            "dog, cat, tree, car",
            '{"subject": "a brown dog"}',
        ],
    ),
    "long": (
        "",
        [" ".join(THIRTY), " ".join((THIRTY[:12] * 3)[:30])],
        [" ".join(THIRTY[:29]), " ".join((THIRTY[:11] * 3)[:30]), "a fish and " * 20],
    ),
    "yes-no": ("", ["Yes.", " NO\n"], ["Yes, it is.", "maybe", "yes no", "nope"]),
    "number": (
        "",
        ["0", "12.", "2.5", "1,000", "Seven.", "eighteen", "forty-two"],
        ["3 fish", "many", "none", "1,2,3", "50%", "one hundred"],
    ),
    "letter": (
        "ABC",
        ["B", "b.", "(B)", "B)", "[B]", "Answer: B", "B. option text", "(A) a cat", "C - calm"],
        ["D", "AB", "A dog runs.", "A or B", "cat", "A. cat\nB. dog", "A. cat B. dog"],
    ),
    "choice": ("day|night", ["Day.", " night "], ["dusk", "It is day.", "day|night", "days"]),
    "list": (
        "",
        [
            "fish,rock,plant",
            "A fish, a big rock, and a green plant.",
            "Colors: red, green, blue",
            "- fish\n- rock\n- plant",
            "Here they are:\n\n1. Fish\n2. A rock on the sand\n3. Plant\n4.",
        ],
        [
            "fish, rock",
            "fish, fish, fish",
            "- fish\n- rock",
            "fish\nrock\nplant",
            "1.\n2.\n3.",
            "I see fish, rocks, and plants.",
            "A man walks down the street, holding a bag, and smiles.",
            "- fish\n- rock\n- a plant sways in the current behind the rock",
        ],
    ),
    "json": (
        "",
        ['{"fish": 2}', '["a", "b"].', '```json\n{"a": true}\n```', "```\n[1]\n```"],
        ["2", '"fish"', "{'a': 1}", '{"a": True}', '{"a": 1', 'Here: {"a": 1}', "```json\n[1]"],
    ),
}


class Replies(unittest.TestCase):
    def test_replies_that_obey(self) -> None:
        for form, (argument, replies, _) in REPLIES.items():
            for reply in replies:
                with self.subTest(form=form, reply=reply):
                    self.assertTrue(forms.obeys(forms.Check(form, argument, ""), reply))

    def test_replies_that_do_not_obey(self) -> None:
        for form, (argument, _, replies) in REPLIES.items():
            for reply in [*replies, "", " . "]:
                with self.subTest(form=form, reply=reply):
                    self.assertFalse(forms.obeys(forms.Check(form, argument, ""), reply))

    def test_an_unknown_form_is_an_error(self) -> None:
        with self.assertRaises(ValueError):
            forms.obeys(forms.Check("poem", "", ""), "fish")


class Instructions(unittest.TestCase):
    """Failures show counts and row numbers, so that they give no test wording away."""

    def test_counts(self) -> None:
        for part, count in [("test", 20), ("development", 10)]:
            found = Counter(check.form for check in forms.read(part))
            self.assertEqual(found, dict.fromkeys(REPLIES, count))

    def test_no_instruction_occurs_twice(self) -> None:
        checks = forms.read("test") + forms.read("development")
        wordings = {tuple(re.findall(r"\w+", check.instruction.lower())) for check in checks}
        self.assertEqual(len(wordings), 300)

    def test_arguments_agree_with_their_instructions(self) -> None:
        limits = {"3": "three", "4": "four", "5": "five", "6": "six"}
        for part in ("test", "development"):
            for row, (form, argument, instruction) in enumerate(forms.read(part), 1):
                words = set(re.findall(r"\w+", instruction.lower()))
                with self.subTest(part=part, row=row):
                    if form == "few-words":
                        self.assertTrue(words & {argument, limits[argument]})
                    elif form in ("letter", "choice"):
                        options = set(argument.lower() if form == "letter" else argument.split("|"))
                        self.assertTrue(len(options) >= 2 and options <= words)
                    else:
                        self.assertEqual(argument, "")

    def test_an_unknown_part_is_an_error(self) -> None:
        with self.assertRaises(ValueError):
            forms.read("train")


if __name__ == "__main__":
    unittest.main()
