"""Classifiers from Python, and their ONNX export with the code of docs/classifier.md."""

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
    """Returns the documentation's function `classify`, for this student."""
    launcher.call("comd", "export", student, "--out", "student.onnx")
    names = {}
    exec(launcher.code_blocks("docs/classifier.md", "python"), names)
    return names["classify"]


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
        classify = exported(report.student)
        self.assertEqual([classify(file)[0] for file in files], answers)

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
        classify = exported(report.student)
        same = agreement(classify(file)[0] for file in files)
        # 0.953 and 0.997 in w8a8. The margins are for processors with another default precision.
        self.assertGreaterEqual(accuracy, 0.93)
        self.assertGreaterEqual(same, 0.98)
