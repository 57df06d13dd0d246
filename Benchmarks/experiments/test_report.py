#!/usr/bin/env python3
"""Tests of report.py and run.py that need no comd binary. Run with `make test-python`."""

import json
import unittest

import report
import run


def line(arm, seed, accuracy, **others):
    return {
        "arm": arm,
        "tries": f"tries {arm}",
        "seed": seed,
        "settings": {},
        "base": run.BASE,
        "steps": 70,
        "minutes": 10,
        "reused": 0.25,
        "accuracy": accuracy,
        "evaluation_questions": 100,
        "teacher": 0.98,
    } | others


class Intervals(unittest.TestCase):
    def check(self, found, expected):
        for one, other in zip(found, expected, strict=True):
            self.assertAlmostEqual(one, other, places=4)

    def test_several_seeds_use_the_t_interval(self):
        # 0.02 / sqrt(3) * 4.303
        self.check(report.interval([0.48, 0.5, 0.52], 100), (0.5, 0.4503, 0.5497))

    def test_one_seed_uses_the_wilson_interval(self):
        # Newcombe 1998, table I: 81 of 263.
        self.check(report.interval([81 / 263], 263), (0.3080, 0.2553, 0.3662))

    def test_intervals_are_clamped_to_0_and_1(self):
        self.assertEqual(report.interval([0.9, 1.0], 100)[2], 1)
        self.assertEqual(report.interval([0.0, 0.1], 100)[1], 0)

    def test_more_seeds_than_the_table_has_take_its_last_value(self):
        # 0.1026 / sqrt(20) * 2.228
        self.check(report.interval([0.4, 0.6] * 10, 100), (0.5, 0.4489, 0.5511))


class Tables(unittest.TestCase):
    lines = (
        line("b", 1, [0.3, 0.5, 0.6]),
        line("a<b", 1, [0.3, 0.4]),
        line("b", 2, [0.3, 0.5, 0.7], minutes=20),
    )

    def test_the_table_has_a_row_for_each_arm_in_the_order_of_trials(self):
        rows = report.table(report.summary(self.lines)).splitlines()
        self.assertEqual(
            rows[2:],
            [
                "| b | tries b | 2 | 30.0 (30–30) | 50.0 (50–50) | 65.0 (1–100) | 70 | 15 | 25 % |",
                "| a<b | tries a<b | 1 | 30.0 (22–40) | 40.0 (31–50) | – | 70 | 10 | 25 % |",
            ],
        )


class Trials(unittest.TestCase):
    def test_a_patch_changes_a_copy_under_dotted_keys(self):
        settings = {"finetune": {"num_train_epochs": 4, "batch_size": 16}}
        changed = run.patched(
            settings, {"finetune.num_train_epochs": 8, "data.images": "a", "prompts": "b"}
        )
        self.assertEqual(
            changed,
            {
                "finetune": {"num_train_epochs": 8, "batch_size": 16},
                "data": {"images": "a"},
                "prompts": "b",
            },
        )
        self.assertEqual(settings, {"finetune": {"num_train_epochs": 4, "batch_size": 16}})

    def test_null_in_a_patch_removes_a_key(self):
        self.assertEqual(
            run.patched({"data": {"a": 1, "b": 2}}, {"data.a": None}), {"data": {"b": 2}}
        )

    def test_a_record_has_only_the_students_scores(self):
        def scores(*accuracies):
            subjects = zip(("student-blind", "student", "teacher"), accuracies, strict=False)
            return [
                {
                    "subject": subject,
                    "accuracy": share,
                    "items": 8,
                    "by_category": {"count": share / 2},
                }
                for subject, share in subjects
            ]

        found = run.results(
            {
                "first_evaluations": scores(0.1, 0.3, 0.9),
                "iterations": [
                    {"evaluations": scores(0.1, 0.5), "tuning": {"instructions": 400, "steps": 25}},
                    {"evaluations": scores(0.1, 0.6), "tuning": {"instructions": 200, "steps": 13}},
                ],
                "pretraining": {"steps": 38},
                "jobs": {"accepted": 75, "reused": 25},
                "student": {"weights_sha256": "3bb6"},
                "version": "0.1.0",
            }
        )
        self.assertEqual(found["accuracy"], [0.3, 0.5, 0.6])
        self.assertEqual(found["by_kind"], {"count": [0.15, 0.25, 0.3]})
        self.assertEqual((found["teacher"], found["steps"], found["reused"]), (0.9, 76, 0.25))
        self.assertEqual(found["questions"], [400, 200])

    def test_trials_with_other_settings_are_not_mixed(self):
        arms = {"a": {"settings": {}}}
        gone = line("gone", 1, [0.5], settings={"x": 1})
        self.assertIsNone(run.incomparable(arms, [line("a", 1, [0.5]), gone]))
        self.assertIn(
            "another name", run.incomparable(arms, [line("a", 1, [0.5], settings={"x": 1})])
        )
        self.assertIn("SHAPES", run.incomparable(arms, [gone | {"base": "other"}]))

    def test_the_recorded_trials_are_comparable_with_the_current_arms(self):
        arms = json.loads((run.HERE / "arms.json").read_text())
        self.assertIsNone(run.incomparable(arms, report.read(report.TRIALS)))

    def test_the_eta_uses_the_same_arm_or_else_all_arms(self):
        lines = [line("a", 1, [0.5], minutes=10), line("b", 1, [0.5], minutes=20)]
        self.assertEqual(run.time_left([("a", 2), ("new", 1)], lines), "about 25 min of CPU time")
        self.assertEqual(run.time_left([("a", 2)], []), "time unknown")


if __name__ == "__main__":
    unittest.main()
