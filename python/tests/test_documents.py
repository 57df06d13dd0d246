"""Runs the commands of README and the tutorial, with the `comd` on PATH and its built-in models."""

import json
import shutil
import sys
import unittest

import launcher
from support import CHOICES, PROMPT, scratch_run


class DocumentTests(unittest.TestCase):
    def setUp(self):
        self.processes = self.enterContext(scratch_run())
        self.folder = self.processes.folder

    def answers(self, name):
        lines = (self.folder / name).read_text().splitlines()
        self.assertEqual(len(lines), 100)
        return [json.loads(line) for line in lines]

    @unittest.skipUnless(shutil.which("curl"), "curl is not installed")
    def test_the_tutorial_serves_a_good_student_and_python_trains_the_same(self):
        output = self.processes.shell(launcher.code_blocks("docs/tutorial.md", "sh"))
        self.assertIn("The student is good enough", output)
        answers = self.answers("tutorial/answers.jsonl")
        self.assertIn(f'"content":"{answers[0]["answer"]}"', output)
        code = launcher.code_blocks("docs/tutorial.md", "python")
        printed = launcher.call(sys.executable, "-c", code, cwd=self.folder / "tutorial").stdout
        self.assertEqual(printed.splitlines()[0], "good-enough")
        self.assertEqual(self.answers("tutorial/python.jsonl"), answers)

    def test_the_readme_trains_labels_and_predicts_from_the_shell_and_from_python(self):
        launcher.call("comd", "shapes", "tutorial", "--out", self.folder)
        for image in sorted((self.folder / "photos").iterdir())[200:]:
            image.unlink()
        url = self.processes.serve("teacher")
        shell, python = (launcher.code_blocks("README.md", name) for name in ("sh", "python"))
        for real, built_in in {
            "http://gpu-box:8000/v1": url,
            "HuggingFaceTB/SmolVLM-500M-Instruct": "teacher",
            "Which material is this?": PROMPT,
            "glass,paper,metal": ",".join(CHOICES) + " --student student",
            '["glass", "paper", "metal"]': f"{CHOICES}, student='student'",
        }.items():
            self.assertIn(real, shell + python)
            shell, python = shell.replace(real, built_in), python.replace(real, built_in)
        self.processes.shell(shell)
        launcher.call(sys.executable, "-c", python, cwd=self.folder)
        self.assertEqual(len((self.folder / "labels.jsonl").read_text().splitlines()), 200)
        self.assertEqual(self.answers("from-python.jsonl"), self.answers("materials.jsonl"))

    def test_the_references_are_those_of_this_program(self):
        script = launcher.TOP / "scripts/references.py"
        launcher.call(sys.executable, script, "--comd=comd", "--check")
