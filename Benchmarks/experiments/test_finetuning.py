"""Tests of the arithmetic behind the trials of the fine-tuning recipe."""

import unittest

import finetuning


def line(arm, errors):
    return {"task": "t", "arm": arm, "validation_loss": 1, "errors": errors, "sizes": [2] * 4}


class Report(unittest.TestCase):
    def test_differences_are_paired_by_image(self):
        report = finetuning.report([line("default", [2, 1, 2, 1]), line("3e-3", [1, 0, 1, 0])])
        self.assertIn("| 25.0 | -50.0 ± 0.0 against default | 4 : 0 |", report)

    def test_augmentation_is_compared_with_as_many_steps_without_it(self):
        arms = {"default": [2] * 4, "repeated": [1] * 4, "augmented": [1, 1, 1, 0]}
        report = finetuning.report([line(*arm) for arm in arms.items()])
        self.assertIn("-12.5 ± 24.5 against repeated", report)
