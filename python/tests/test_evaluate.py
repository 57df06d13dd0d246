"""`comd.evaluate`, against the real program."""

import unittest
from pathlib import Path

import comd
import launcher
from support import scratch_run

RECORDS = [
    {"question": "How many cups are there?", "answer": ["3", "4"]},
    {"question": "How many dogs are there?", "answer": "2", "id": "dogs"},
    {"question": "Why is the street wet?", "answer": "It has rained, since people have umbrellas."},
]


class EvaluateTests(unittest.TestCase):
    def test_records_are_scored_and_an_unmeasured_answer_is_not_wrong(self):
        predictions = ["Four.", "5", "The umbrellas suggest recent rain."]
        [scores] = comd.evaluate(RECORDS, predictions=predictions)
        self.assertEqual((scores.accuracy, scores.undecided, scores.judge), (0.5, 1, None))
        self.assertEqual(scores.accuracy_bounds, [1 / 3, 2 / 3])
        self.assertGreater(scores.similarity.rouge_l, 0)
        with self.assertRaisesRegex(ValueError, "3 questions, but 2 predictions"):
            comd.evaluate(RECORDS, predictions=predictions[:2])

    def test_captions_get_a_similarity_and_the_scores_of_a_local_judge(self):
        folder = self.enterContext(scratch_run()).folder
        launcher.call("comd", "shapes", "tutorial", "--out", folder)
        captions = Path(folder, "captions.csv")
        captions.write_text("image,caption\n000.png,a red circle\n001.png,a blue square\n")
        [scores] = comd.evaluate(
            captions,
            predictions={"000.png": "a red circle", "001.png": "a blue square"},
            images=folder / "photos",
            judge=folder / "teacher",
            answers=folder,
            threads=1,
        )
        self.assertEqual((scores.accuracy, scores.similarity.rouge_l), (None, 1))
        self.assertEqual((scores.judge.relative_score, scores.judge.judged), (1, 2))
