"""Tests of `comd.load` and of the Swift example, against the real program."""

import concurrent.futures
import contextlib
import dataclasses
import io
import json
import multiprocessing
import os
import pickle
import shutil
import signal
import subprocess
import tempfile
import unittest
import warnings
from pathlib import Path
from unittest import mock

import comd
import launcher
from support import CHOICES, PROMPT, TASK, Log, needs, pixels_of


def server_process(student):
    student([])
    return student._backend.server.process.pid


class StudentTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.enterClassContext(contextlib.chdir(folder))
        cls.log = cls.enterClassContext(contextlib.redirect_stderr(Log()))
        launcher.call("comd", "shapes", "tutorial", "--out", ".")
        cls.model = comd.run(**TASK).student
        cls.expected = comd.predict(cls.model, "new-photos", out="answers.jsonl")
        cls.paths = [Path("new-photos", prediction.image) for prediction in cls.expected]
        cls.first_image = cls.paths[0].read_bytes()

    def setUp(self):
        self.student = self.enterContext(comd.load(self.model, threads=1))

    def assert_same(self, found, expected):
        def unnamed(predictions):
            return [dataclasses.replace(prediction, image="") for prediction in predictions]

        self.assertEqual(unnamed(found), unnamed(expected))

    def test_paths_and_bytes_get_the_answers_of_predict_from_one_process(self):
        process = self.student._backend.server.process
        self.assertEqual((self.student.prompt, self.student.choices), (PROMPT, CHOICES))
        self.assertGreater(len(self.paths), comd._server.WINDOW)
        self.assert_same(self.student(self.paths), self.expected)
        self.assert_same(self.student(path.read_bytes() for path in self.paths), self.expected)
        one = self.student(str(self.paths[3]))
        self.assertEqual(one, dataclasses.replace(self.expected[3], image=str(self.paths[3])))
        self.assertEqual(self.student([]), [])
        self.assertIs(self.student._backend.server.process, process)

    def test_a_file_object_gets_the_answer_of_its_file(self):
        written = io.BytesIO()
        written.write(self.paths[1].read_bytes())
        with self.paths[0].open("rb") as opened:
            self.assert_same([self.student(opened)], self.expected[:1])
            self.assert_same(self.student([opened, written]), self.expected[:2])
        with self.paths[0].open() as text, self.assertRaisesRegex(TypeError, "text mode"):
            self.student(text)

    def test_a_pickled_student_gives_the_same_answers_in_any_process(self):
        with contextlib.chdir("/"), pickle.loads(pickle.dumps(self.student)) as copy:
            self.assertEqual((copy.prompt, copy.choices), (PROMPT, CHOICES))
            self.assert_same([copy(self.first_image)], self.expected[:1])
        for method in ("fork", "spawn"):
            with multiprocessing.get_context(method).Pool(1) as pool:
                self.assert_same(pool.map(self.student, self.paths[:4]), self.expected[:4])
                processes = pool.map(server_process, [self.student] * 2, chunksize=1)
                self.assertEqual(processes[0], processes[1])

    def test_a_student_with_a_secret_is_not_pickled(self):
        url = "http://127.0.0.1:1/v1"
        common = {"teacher_model": "m", "agreement": 0.5, "threads": 1}
        urls = [url + "?key=1", url.replace("//", "//:word@"), url.replace("v1", "a1b2c3d4e5/v1")]
        for options in [
            {"fallback": url, "teacher_api_key": "k"},
            *({"fallback": u} for u in urls),
        ]:
            with (
                comd.load(self.model, **common, **options) as student,
                self.assertRaisesRegex(pickle.PicklingError, "env:NAME"),
            ):
                pickle.dumps(student)

    @needs("PIL")
    def test_a_pil_image_gets_the_answer_of_its_file(self):
        from PIL import Image

        files = []
        with Image.open(self.paths[0]) as image:
            for mode in ["RGB", "L", "P", "RGBA"]:
                converted = image.convert(mode)
                if mode == "RGBA":
                    converted.putalpha(90)
                converted.save(f"{mode}.png")
                files.append(f"{mode}.png")
            exif = Image.Exif()
            exif[0x0112] = 6
            image.convert("RGB").save("turned.jpg", exif=exif)
        files.append("turned.jpg")
        opened = [self.enterContext(Image.open(file)) for file in files]
        self.assert_same(self.student(opened), self.student(files))

    @needs("PIL")
    @needs("numpy")
    def test_an_array_gets_the_answer_of_a_file_with_its_pixels(self):
        import numpy
        from PIL import Image

        pixels = numpy.stack([pixels_of(path) for path in self.paths[:3]])
        self.assert_same(self.student(pixels), self.expected[:3])
        self.assert_same([self.student(pixels[1])], self.expected[1:2])
        rgb = pixels[0]
        gray = rgb[:, :, 1]
        alpha = numpy.full_like(gray, 90)
        # Pillow writes the files to compare with. The last array is not contiguous in memory.
        arrays = [gray, gray > 99, numpy.dstack([gray, alpha]), numpy.dstack([rgb, alpha])]
        arrays += [gray.astype("uint16") * 256 + 7, rgb[::-1, ::2]]
        expected = self.student([Image.fromarray(array) for array in arrays])
        self.assert_same(self.student(arrays), expected)
        # Pillow has no 16-bit color. This student keeps the upper 8 bits, whatever the byte order.
        deep = rgb.astype("uint16") * 256 + 7
        self.assert_same(self.student([deep, deep.astype(">u2")]), self.expected[:1] * 2)

    @needs("numpy")
    def test_an_array_whose_meaning_would_be_a_guess_is_refused_with_the_remedy(self):
        import numpy

        for shape, dtype, error, remedy in [
            ((8, 8, 3), "float32", TypeError, r"array \* 255"),
            ((8, 8, 3), "int64", TypeError, "uint8"),
            ((2, 8, 8, 3), "float64", TypeError, "uint8"),
            ((3, 8, 8), "uint8", ValueError, "moveaxis"),
            ((2, 3, 8, 8), "uint8", ValueError, "moveaxis"),
            ((5, 8, 8), "uint8", ValueError, "grayscale"),
            ((1, 2, 8, 8, 3), "uint8", ValueError, "an image has the shape"),
        ]:
            with self.assertRaisesRegex(error, remedy):
                self.student(numpy.zeros(shape, dtype))
        with self.assertRaisesRegex(ValueError, "flattened"):
            self.student.predict(numpy.zeros((5, 64), "uint8"))
        with self.assertRaisesRegex(TypeError, "comd.predict"):
            self.student.predict("new-photos")

    @needs("numpy")
    def test_predict_and_predict_proba_give_the_answers_of_a_call(self):
        answers = [prediction.answer for prediction in self.expected[:8]]
        self.assertEqual(list(self.student.predict(self.paths[:8])), answers)
        probabilities = self.student.predict_proba(self.paths[:8])
        self.assertEqual(list(self.student.classes_[probabilities.argmax(axis=1)]), answers)
        self.assertEqual(self.student.score(self.paths[:8], answers), 1)

    def test_free_text_is_scored_by_the_rules_of_a_verdict(self):
        writer = Path(shutil.copytree(self.model, "writer"))
        task = json.loads((writer / "comd_task.json").read_text())
        del task["choices"]
        (writer / "comd_task.json").write_text(json.dumps(task))
        student = self.enterContext(comd.load(writer, threads=1))
        images = self.paths[:4]
        answers = [prediction.answer for prediction in student(images)]
        self.assertEqual(student.score(images, [f"It is {answer}." for answer in answers]), 1)
        self.assertEqual(student.score(images, [f"It is not {answer}." for answer in answers]), 0)
        with self.assertRaisesRegex(TypeError, "bytes"):
            student.score(images, [answer.encode() for answer in answers])

    def test_a_bad_image_is_reported_and_the_others_keep_their_answers(self):
        bad = [b"text", self.first_image[:60], "no.png", ".", None, "\udcff.png"]
        with self.assertWarnsRegex(comd.ImageWarning, "(?s)6 of 107 .*image 1: .*no.png.*3 more"):
            predictions = self.student([self.paths[0], *bad, *self.paths])
        self.assert_same(predictions[:1] + predictions[7:], self.expected[:1] + self.expected)
        for prediction in predictions[1:7]:
            self.assertIsNone(prediction.answer)
            self.assertTrue(prediction.error)
        for image in bad:
            self.assertRaises(comd.ImageError, self.student, image)
        with self.assertRaisesRegex(TypeError, "got int"):
            self.student([1])

    def test_every_batch_of_a_loop_warns_at_the_line_of_its_call(self):
        with warnings.catch_warnings(record=True, action="default") as caught:
            for _ in range(2):
                self.student([b"text"])
        self.assertEqual([warning.filename for warning in caught], [__file__] * 2)

    def test_predict_without_a_file_gives_the_same_answers_and_leaves_nothing(self):
        temporary = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch("tempfile.tempdir", temporary))
        before = os.listdir()
        self.assertEqual(comd.predict(self.model, "new-photos"), self.expected)
        self.assertRaises(comd.ComdError, comd.predict, self.model, "nowhere")
        self.assertEqual(os.listdir(temporary), [])
        self.assertEqual(os.listdir(), before)

    def test_an_interrupted_predict_without_a_file_says_how_to_resume(self):
        self.log.interrupt_at = "wrote 100 answers"
        with self.assertWarnsRegex(UserWarning, "out='") as caught:
            self.assertRaises(KeyboardInterrupt, comd.predict, self.model, "new-photos")
        out = Path(str(caught.warning).split("'")[1])
        self.addCleanup(shutil.rmtree, out.parent)
        self.assertEqual(comd.predict(self.model, "new-photos", out=out), self.expected)
        self.assertIn(f"{out} already has 100", self.log.getvalue())

    def test_predict_returns_a_prediction_for_each_image_of_a_list(self):
        images = [self.paths[2], "no.png", self.first_image[:60], self.first_image]
        with warnings.catch_warnings(record=True, action="always") as caught:
            predictions = comd.predict(self.model, images)
        self.assertEqual([warning.category for warning in caught], [comd.ImageWarning] * 2)
        self.assertEqual(
            [(found.row, found.image, found.answer, bool(found.error)) for found in predictions],
            [
                (0, str(self.paths[2]), self.expected[2].answer, False),
                (1, "no.png", None, True),
                (2, "2", None, True),
                (3, "3", self.expected[0].answer, False),
            ],
        )

    def test_many_failed_calls_do_not_fill_the_pipes(self):
        for _ in range(100):
            with self.assertRaises(TypeError):
                self.student([*self.paths[:20], 1])
        self.assertLessEqual(self.student._backend.server.unread_replies, comd._server.WINDOW)
        self.assert_same(self.student(self.paths[5:8]), self.expected[5:8])

    def test_a_call_from_within_a_call_is_refused(self):
        with self.assertRaisesRegex(RuntimeError, "pass a list"):
            self.student(path for path in self.paths if self.student(path))

    def test_threads_get_their_own_answers(self):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assert_same(list(pool.map(self.student, self.paths)), self.expected)

    def test_a_lost_process_fails_the_call_and_is_replaced_for_the_next(self):
        process = self.student._backend.server.process

        def images():
            process.send_signal(signal.SIGKILL)
            process.wait()
            yield self.paths[0]

        with self.assertRaisesRegex(comd.ComdError, "killed by signal 9"):
            self.student(images())
        self.assert_same([self.student(self.paths[0])], self.expected[:1])

    def test_the_process_ends_with_the_object(self):
        student = comd.load(self.model)
        process = student._backend.server.process
        del student
        self.assertEqual(process.returncode, 0)

    def test_a_model_without_a_task_is_refused_with_the_reason(self):
        for model, message in [("teacher", "no task of its own"), ("runs/first", "first/student")]:
            with self.assertRaisesRegex(comd.ComdError, message) as caught:
                comd.load(model)
            self.assertEqual(caught.exception.returncode, 2)

    @unittest.skipUnless(os.environ.get("COMD_EXAMPLE"), "`make test` builds Examples/predict")
    def test_the_swift_example_prints_the_answers_of_predict_and_nothing_else(self):
        program = os.environ["COMD_EXAMPLE"]
        done = subprocess.run([program, self.model, *self.paths], capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        rows = [line.split() for line in done.stdout.splitlines()]
        self.assertEqual([row[1] for row in rows], [line.answer for line in self.expected])
        for row, line in zip(rows, self.expected, strict=True):
            self.assertAlmostEqual(float(row[2]), line.confidence, places=3)
