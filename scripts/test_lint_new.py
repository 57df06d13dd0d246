"""Tests of lint_new.py in a temporary repository. Run with `make test-python`."""

import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock

import lint_new


class LintNewTests(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.passes = self.enterContext(mock.patch("lint_new.passes", return_value=True))
        self.write({lint_new.EXEMPT: "# A comment.\nold.c\nold.py\n", ".gitignore": "ignored.py"})
        self.write({"old.c": "int old;\n", "old.py": "old = 1\n"})
        self.git("init")
        self.git("add", ".")
        self.git("-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", "Begin")

    def write(self, files):
        for path, text in files.items():
            (self.top / path).parent.mkdir(parents=True, exist_ok=True)
            (self.top / path).write_text(text)

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.top, check=True, capture_output=True)

    def checked(self):
        self.assertEqual(lint_new.check(self.top, "python3"), [])
        return {call.args[1]: call.args[2] for call in self.passes.call_args_list}

    def test_a_new_file_goes_to_the_linter_of_its_suffix_or_interpreter(self):
        self.write(dict.fromkeys(["a b.py", "a.c", "a.h", "a.js", "a.md", "tests/a.sh"], ""))
        self.write({"job.sbatch": "#!/bin/bash -l\n", "tool": "#!/usr/bin/env python3\n"})
        self.write({"other": "#!/usr/bin/fish\n"})
        expected = {
            "mypy": ["a b.py", "tool"],
            "cppcheck": ["a.c", "a.h"],
            "shellcheck": ["job.sbatch", "tests/a.sh"],
            "eslint": ["a.js"],
        }
        self.assertEqual(self.checked(), expected)

    def test_exempt_ignored_and_generated_files_and_python_tests_are_not_checked(self):
        tests = ["scripts/test_a.py", "python/tests/a.py", "Tests/Fixtures/a.py"]
        self.write(dict.fromkeys([*tests, "ignored.py", "Sources/Protocol/CProtocol/a.c"], ""))
        self.assertEqual(self.checked(), {})

    def test_every_linter_that_fails_is_reported(self):
        self.write({"a.py": "", "a.sh": ""})
        self.passes.return_value = False
        self.assertEqual(
            lint_new.check(self.top, "python3"),
            ["mypy has found errors", "shellcheck has found errors"],
        )

    def test_an_exemption_without_a_file_is_an_error(self):
        (self.top / "old.c").unlink()
        [problem] = lint_new.check(self.top, "python3")
        self.assertIn("lists old.c", problem)

    def test_an_update_follows_moves_drops_deleted_files_and_adds_nothing(self):
        self.git("mv", "old.py", "moved.py")
        self.git("rm", "old.c")
        self.write({"new.py": "new = 2\n"})
        self.git("add", ".")
        for _ in range(2):
            lint_new.update(self.top, "HEAD")
            self.assertEqual(lint_new.exempt(self.top), {"moved.py"})
