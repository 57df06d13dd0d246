"""Tests of `comd.load` and of the Swift example, against the real program."""

import concurrent.futures
import contextlib
import dataclasses
import io
import multiprocessing
import os
import pickle
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import comd
import launcher
from support import CHOICES, PROMPT, TASK, needs


def server_process(student):
    student([])
    return student._server.process.pid


class StudentTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.enterClassContext(contextlib.chdir(folder))
        cls.log = cls.enterClassContext(contextlib.redirect_stderr(io.StringIO()))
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
        process = self.student._server.process
        self.assertEqual((self.student.prompt, self.student.choices), (PROMPT, CHOICES))
        self.assertGreater(len(self.paths), comd._student.WINDOW)
        self.assert_same(self.student(self.paths), self.expected)
        self.assert_same(self.student(path.read_bytes() for path in self.paths), self.expected)
        one = self.student(str(self.paths[3]))
        self.assertEqual(one, dataclasses.replace(self.expected[3], image=str(self.paths[3])))
        self.assertEqual(self.student([]), [])
        self.assertIs(self.student._server.process, process)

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

    def test_a_damaged_image_is_named_and_does_not_disturb_the_next_call(self):
        for damaged, message in [(b"text", "image 1: the image"), ("no.png", "no.png"), (".", "")]:
            with self.assertRaisesRegex(comd.ImageError, message) as caught:
                self.student([self.paths[0], damaged, *self.paths])
            self.assertEqual(caught.exception.index, 1)
            self.assert_same(self.student(self.paths[5:8]), self.expected[5:8])
        with self.assertRaisesRegex(TypeError, "got int"):
            self.student([1])

    def test_many_failed_calls_do_not_fill_the_pipes(self):
        for _ in range(100):
            with self.assertRaises(TypeError):
                self.student([*self.paths[:20], 1])
        self.assertLessEqual(self.student._server.unread, comd._student.WINDOW)
        self.assert_same(self.student(self.paths[5:8]), self.expected[5:8])

    def test_a_call_from_within_a_call_is_refused(self):
        with self.assertRaisesRegex(RuntimeError, "pass a list"):
            self.student(path for path in self.paths if self.student(path))

    def test_threads_get_their_own_answers(self):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assert_same(list(pool.map(self.student, self.paths)), self.expected)

    def test_a_lost_process_fails_the_call_and_is_replaced_for_the_next(self):
        process = self.student._server.process

        def images():
            process.send_signal(signal.SIGKILL)
            process.wait()
            yield self.paths[0]

        with self.assertRaisesRegex(comd.ComdError, "killed by signal 9"):
            self.student(images())
        self.assert_same([self.student(self.paths[0])], self.expected[:1])

    def test_the_process_ends_with_the_object(self):
        student = comd.load(self.model)
        process = student._server.process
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
