#!/usr/bin/env python3
"""Tests of report.py and run.py that need no comd binary. Run with `make test-python`."""

import json
import pathlib
import tempfile
import unittest
import xml.etree.ElementTree

import report
import run
import selection_report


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


class Pages(unittest.TestCase):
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

    def test_the_plot_is_xml_and_names_each_arm(self):
        root = xml.etree.ElementTree.fromstring(report.plot(report.summary(self.lines)))
        names = [text.text for text in root.iterfind(".//*[@class='name']")]
        self.assertEqual(sorted(names), ["a<b", "b"])

    def test_a_single_accuracy_can_be_plotted(self):
        for share in (0, 0.5, 1):
            report.plot(report.summary([line("a", 1, [share]), line("a", 2, [share])]))

    def test_labels_keep_their_order_and_a_distance(self):
        gap = report.LABEL_GAP
        self.assertEqual(report.apart([50, 10, 51], 200), [50, 10, 50 + gap])
        self.assertEqual(report.apart([199, 200], 200), [200 - gap, 200])

    def test_output_is_deterministic_and_preserves_the_rest_of_the_page(self):
        with tempfile.TemporaryDirectory() as folder:
            docs = pathlib.Path(folder)
            page = docs / "results.md"
            page.write_text("before\n<!-- trials rounds: b -->\nold\n<!-- end -->\nafter\n")
            report.write(self.lines, docs)
            first = page.read_text(), (docs / "results/rounds.svg").read_text()
            report.write(self.lines, docs)
            self.assertEqual(first, (page.read_text(), (docs / "results/rounds.svg").read_text()))
            self.assertTrue(first[0].startswith("before\n") and first[0].endswith("\nafter\n"))
            self.assertNotIn("old", first[0])

    def test_each_table_has_the_arms_that_its_mark_names(self):
        with tempfile.TemporaryDirectory() as folder:
            page = pathlib.Path(folder) / "results.md"
            page.write_text(
                "<!-- trials one: b -->\n<!-- end -->\n<!-- trials two: a<b b -->\n<!-- end -->\n"
            )
            report.write(self.lines, page.parent)
            rows = [row.split()[1] for row in page.read_text().splitlines() if "| tries" in row]
            self.assertEqual(rows, ["b", "a<b", "b"])

    def test_a_page_with_missing_marks_or_trials_is_left_alone(self):
        whole = "<!-- trials one: b -->\n<!-- end -->\n"
        for text in (
            "mine\n",
            "<!-- trials two: b -->\nmine\n" + whole,
            whole.replace(": b", ": c"),
        ):
            with tempfile.TemporaryDirectory() as folder:
                page = pathlib.Path(folder) / "results.md"
                page.write_text(text)
                with self.assertRaises(SystemExit):
                    report.write(self.lines, page.parent)
                self.assertEqual(page.read_text(), text)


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

    def test_renamed_settings_match_their_recorded_names(self):
        arms = {"a": {"settings": {"finetune.num_train_epochs": 8}}}
        recorded = line("a", 1, [0.5], settings={"tune.epochs": 8})
        self.assertIsNone(run.incomparable(arms, [recorded]))

    def test_the_eta_uses_the_same_arm_or_else_all_arms(self):
        lines = [line("a", 1, [0.5], minutes=10), line("b", 1, [0.5], minutes=20)]
        self.assertEqual(run.time_left([("a", 2), ("new", 1)], lines), "about 25 min of CPU time")
        self.assertEqual(run.time_left([("a", 2)], []), "time unknown")


class SelectionReport(unittest.TestCase):
    def test_the_share_of_answers_is_interpolated_where_the_curve_first_reaches_the_target(self):
        baseline = [(100, 0.5), (400, 0.7)]
        points = [(100, 0.5), (200, 0.6), (300, 0.8), (400, 0.6)]
        self.assertAlmostEqual(selection_report.share_needed(points, baseline), 250 / 400)
        self.assertIsNone(selection_report.share_needed(points[:2], baseline))


if __name__ == "__main__":
    unittest.main()
