"""Classifiers from Python, in the program and as ONNX files."""

import json
import os
import shutil
import statistics
import unittest
import urllib.request
from pathlib import Path

import comd
import launcher
import stored_teacher
from support import CLASSIFIER_TASK, TaskTestCase, needs

ENCODER = "facebook/dinov2-small"


def exported(student):
    launcher.call("comd", "export", student, "--out", "student.onnx")
    return comd.load("student.onnx")


def is_hub_reachable():
    hub = os.environ.get("HF_ENDPOINT", "https://huggingface.co")
    try:
        urllib.request.urlopen(f"{hub}/{ENCODER}/resolve/main/config.json", timeout=30).close()
    except OSError:
        return False
    return True


def records(file):
    lines = map(json.loads, file.read_text().splitlines())
    return {file.parent / line["image"]: line["answer"] for line in lines}


@needs("onnxruntime")
class ClassifierTests(TaskTestCase):
    def test_a_classifier_answers_alike_in_a_program_in_a_file_and_in_onnx_runtime(self):
        report = comd.run(**CLASSIFIER_TASK)
        predictions = comd.predict(report.student, "photos", out="answers.jsonl")[:100]
        files = [f"photos/{prediction.image}" for prediction in predictions]
        answers = [prediction.answer for prediction in predictions]
        self.assertEqual(len(set(answers)), 4)
        with comd.load(report.student) as student:
            self.assertEqual([prediction.answer for prediction in student(files)], answers)
        self.assertEqual(list(exported(report.student).predict(files)), answers)

    @unittest.skipUnless(shutil.which("curl"), "curl is not installed")
    def test_an_upload_gets_the_line_of_predict_and_a_bad_one_its_reason(self):
        student = comd.run(**CLASSIFIER_TASK).student
        expected = json.loads(launcher.call("comd", "predict", student, "photos/000.png").stdout)
        del expected["image"], expected["digest"]
        with launcher.Run(shutil.which("comd"), ".") as processes:

            def upload(url, *options):
                command = ["curl", "--silent", url.replace("/v1", "/predict"), *options]
                return json.loads(launcher.call(*command).stdout)

            url = processes.serve(student)
            self.assertEqual(upload(url, "-F", "image=@photos/000.png"), expected)
            self.assertEqual(upload(url, "--data-binary", "@photos/000.png"), expected)
            for form, reason in [("a=@labels.csv", "JPEG"), ("a=photos/000.png", "no file")]:
                error = upload(url, "-F", form)["error"]
                self.assertEqual(error["code"], 400)
                self.assertIn(reason, error["message"])
            processes.kill("server")
            Path("server.log").unlink()
            error = upload(processes.serve("teacher"), "-F", "image=@photos/000.png")["error"]
            self.assertIn("no task of its own", error["message"])

    @unittest.skipUnless(os.environ.get("COMD_DATA_DIR"), "COMD_DATA_DIR is not set")
    def test_the_smallest_default_encoder_learns_imagenette_from_200_images(self):
        if not is_hub_reachable():
            self.skipTest("the Hugging Face Hub cannot be reached")
        data = Path(os.environ["COMD_DATA_DIR"], "imagenette")
        train, test = (records(data / f"{name}.jsonl") for name in ("train", "test"))
        answers = {file.read_bytes(): answer for file, answer in train.items()}
        with stored_teacher.serving(answers, otherwise="church") as url:
            report = comd.run(
                teacher=url,
                images=data / "train",
                student=ENCODER + ":126",
                max_teacher_requests=200,
                **json.loads((data / "task.json").read_text()),
            )
        files = sorted(test)[:300]
        Path("test").mkdir()
        for file in files:
            shutil.copy(file, "test")
        found = [line.answer for line in comd.predict(report.student, "test", out="test.jsonl")]

        def agreement(others):
            return statistics.mean(a == b for a, b in zip(found, others, strict=True))

        accuracy = agreement(test[file] for file in files)
        same = agreement(exported(report.student).predict(files))
        # 0.953 and 0.997 in w8a8. The margins are for processors with another default precision.
        self.assertGreaterEqual(accuracy, 0.93)
        self.assertGreaterEqual(same, 0.98)
