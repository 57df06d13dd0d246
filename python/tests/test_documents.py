"""Runs the commands of README and the tutorial, with the `comd` on PATH and its built-in models."""

import csv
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

    def test_the_readme_trains_a_student_and_predicts_with_it(self):
        output = self.processes.shell(launcher.code_blocks("README.md", "sh"))
        self.assertIn("The student is good enough", output)
        self.answers("answers.jsonl")

    @unittest.skipUnless(shutil.which("ffmpeg"), "ffmpeg is not installed: run `make test-tools`")
    def test_the_guide_to_video_labels_each_second_of_each_video(self):
        launcher.call("comd", "shapes", "tutorial", "--out", self.folder)
        (self.folder / "videos").mkdir()
        # Each video shows 20 consecutive images of the tutorial, for one second each.
        starts = {f"videos/clip {number}.mp4": 20 * number for number in range(5)}
        for video, start in starts.items():
            source = ["-framerate", 1, "-start_number", start, "-i", "photos/%03d.png"]
            output = ["-r", 10, "-t", 20, "-crf", 0, video]
            launcher.call("ffmpeg", "-nostdin", *source, *output, cwd=self.folder)
        commands = launcher.code_blocks("docs/data.md", "sh")
        commands = commands[commands.index("for video in") :]
        for real, built_in in {
            "http://gpu-box:8000/v1": "teacher --student teacher:48",
            "Which material is this?": PROMPT,
            "glass,paper,metal": ",".join(CHOICES),
        }.items():
            self.assertIn(real, commands)
            commands = commands.replace(real, built_in)
        self.processes.shell(commands)

        def rows(name):
            return list(csv.DictReader((self.folder / name).read_text().splitlines()))

        frames = [f"clip {number}/{second:06}.jpg" for number in range(5) for second in range(20)]
        self.assertEqual([row["image"] for row in rows("frames.csv")], frames)
        found = [row["answer"] for row in rows("frames.csv")]
        labels = [row["label"] for row in rows("labels.csv")[:100]]
        self.assertGreater(sum(a == b for a, b in zip(found, labels, strict=True)), 83)

    def test_the_references_are_those_of_this_program(self):
        script = launcher.TOP / "scripts/references.py"
        launcher.call(sys.executable, script, "--comd=comd", "--check")
