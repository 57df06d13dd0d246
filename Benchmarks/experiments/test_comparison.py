"""Tests of the arithmetic behind the comparison with the alternatives."""

import unittest

import comparison
import comparison_report


class Comparison(unittest.TestCase):
    def test_fields_count_by_name_whether_the_answer_is_an_object_or_its_text(self):
        label = {"rank": "six", "suit": "clubs"}
        answers = [{"suit": "clubs", "rank": "six"}, ' {"rank": "six"}', '{"rank": "six"', None]
        self.assertEqual(comparison.right_fields(answers, [label] * 4), [2, 1, 0, 0])

    def test_a_class_is_one_field(self):
        answers = ["glass", {"answer": "glass"}, "paper"]
        self.assertEqual(comparison.right_fields(answers, ["glass"] * 3), [1, 1, 0])

    def test_the_time_to_start_is_not_part_of_the_speed(self):
        result = {"right": "1" * 41, "all_images": {"seconds": 30}, "one_image": {"seconds": 10}}
        self.assertEqual(comparison_report.speed(result), 2)

    def test_differences_are_paired_by_image(self):
        ours, theirs = ({"fields": 2, "right": right} for right in ("2121", "1010"))
        self.assertEqual(comparison_report.difference(theirs, ours), (-50, 0))

    def test_an_exact_match_has_all_fields_right(self):
        self.assertEqual(comparison_report.exact_match({"fields": 3, "right": "3210"}), 25)
