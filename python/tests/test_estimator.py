"""The scikit-learn methods of `Student`, for each kind of answer, without the program."""

import dataclasses
import math
import unittest

import comd
from comd._evaluation import Comparison, compare_classes
from support import needs

FAILED = comd.Prediction("", error="it is damaged")


class EchoBackend:
    """Takes predictions in the place of images, and returns them."""

    model = "echo"
    prompt = "?"

    def __init__(self, choices):
        self.choices = choices

    def predict(self, images):
        return list(images)

    def compare(self, answer, label):
        return compare_classes(answer, label)


def student(choices=None):
    return comd.Student(EchoBackend(choices))


def answers(*values):
    return [comd.Prediction("", value, "student") for value in values]


@needs("numpy")
class ArrayTests(unittest.TestCase):
    def test_probabilities_are_in_sorted_columns_and_add_up_to_one(self):
        import numpy

        classifier = student(["c", "a", "b"])
        rounded = comd.Prediction("", "c", "student", 0.7, {"c": 0.6667, "a": 0.3334, "b": 0})
        from_fallback = comd.Prediction("", "b", "teacher")
        with self.assertWarns(comd.ImageWarning):
            rows = classifier.predict_proba([rounded, FAILED, from_fallback])
        self.assertEqual(list(classifier.classes_), ["a", "b", "c"])
        expected = [[1 / 3, 0, 2 / 3], [numpy.nan] * 3, [0, 1, 0]]
        numpy.testing.assert_allclose(rows, expected, atol=1e-4)
        self.assertAlmostEqual(rows[0].sum(), 1, places=12)
        self.assertEqual(classifier.predict_proba([]).shape, (0, 3))

    def test_integer_classes_are_integers_in_the_order_of_their_values(self):
        import numpy

        choices = [str(number) for number in range(11, -2, -1)]
        classifier = student(choices)
        labels = numpy.arange(-1, 12)
        images = answers(*map(str, labels))
        numpy.testing.assert_array_equal(classifier.classes_, labels, strict=True)
        numpy.testing.assert_array_equal(classifier.predict(images), labels, strict=True)
        numpy.testing.assert_array_equal(classifier.predict_proba(images), numpy.eye(13))
        rows = classifier.evaluate(images, labels).classes
        self.assertEqual([row.name for row in rows], choices[::-1])
        with self.assertWarns(comd.ImageWarning):
            self.assertEqual(list(classifier.predict([*answers("10"), FAILED])), [10, None])
        self.assertEqual(list(student(["2", "10", "01"]).classes_), ["01", "10", "2"])

    def test_predict_has_one_element_for_each_image_whatever_its_answer_is(self):
        self.assertEqual(student().predict(answers(["a", "b"], ["c", "d"])).shape, (2,))
        with self.assertWarns(comd.ImageWarning):
            found = student().predict([*answers({"a": 1}), FAILED])
        self.assertEqual(list(found), [{"a": 1}, None])

    def test_a_student_without_choices_has_no_classes(self):
        self.assertFalse(hasattr(student(), "classes_"))
        with self.assertRaisesRegex(AttributeError, "free text or JSON"):
            student().predict_proba(answers("text"))

    def test_labels_may_be_numbers_in_an_array(self):
        import numpy

        for digits in (student(["1", "2"]), student()):
            self.assertEqual(digits.score(answers("1", "1"), numpy.array([1.0, 2.0])), 0.5)


class EvaluationTests(unittest.TestCase):
    def test_classes_get_their_metrics_and_a_failed_image_counts_as_wrong(self):
        with self.assertWarns(comd.ImageWarning):
            result = student(["d", "c", "b", "a"]).evaluate(
                [*answers("a", "a", "a", "b", "c"), FAILED], ["a", "a", "b", "b", "b", "b"]
            )
        self.assertEqual((result.accuracy, result.total, result.failed), (0.5, 6, 1))
        self.assertEqual(
            [dataclasses.astuple(row) for row in result.classes],
            [("a", 2 / 3, 1, 0.8, 2), ("b", 1, 0.25, 0.4, 4), ("c", 0, 0, 0, 0)],
        )
        self.assertAlmostEqual(result.macro_f1, 0.4)

    def test_a_document_is_correct_if_all_of_its_fields_are(self):
        found = answers({"kind": "a", "count": 1}, {"kind": "a", "count": 2})
        result = student().evaluate(found, [{"count": 1, "kind": "a"}] * 2)
        self.assertEqual(result.accuracy, 0.5)
        self.assertEqual(result.fields, {"kind": 1, "count": 0.5})
        self.assertIsNone(result.macro_f1)

    def test_an_answer_that_only_a_reader_could_compare_is_not_wrong(self):
        writer = student()
        writer._backend.compare = lambda answer, label: Comparison(None, {})
        result = writer.evaluate(answers("a", "other words"), ["a", "some words"])
        self.assertEqual((result.accuracy, result.undecided), (1, 1))
        self.assertTrue(math.isnan(writer.score(answers("a", "x", "y"), ["a", "b", "c"])))

    def test_the_tags_of_a_classifier_have_no_order(self):
        found = answers({"tags": ["a", "b"]}, {"tags": ["a"]})
        self.assertEqual(student().score(found, [{"tags": ["b", "a"]}] * 2), 0.5)

    def test_labels_that_would_give_a_meaningless_accuracy_are_refused(self):
        for message, labels in {
            "indices of classes": [0, 1],
            "image 1 has no label": ["a", float("nan")],
            "2 images, but 1 labels": ["a"],
            "no labels": [],
        }.items():
            with self.assertRaisesRegex(ValueError, message):
                student(["a", "b"]).evaluate(iter(answers("a", "b")), labels)
        with self.assertRaisesRegex(ValueError, "json.loads"):
            student().evaluate(answers({"a": 1}), ['{"a": 1}'])
