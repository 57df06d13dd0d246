"""The tutorial's task, for tests of the Python module. Run them with `make test-package`."""

import contextlib
import importlib.util
import io
import os
import shutil
import tempfile
import unittest

import launcher

PROMPT = "what covers the ground ?"
CHOICES = ["sand", "water", "grass", "stars"]
TASK = {
    "teacher": "teacher",
    "student": "student",
    "images": "new-photos",
    "prompt": PROMPT,
    "choices": CHOICES,
    "learning_rate": 1e-3,
    "workers": 1,
}
CLASSIFIER_TASK = TASK | {"student": "teacher:48", "learning_rate": None}

thorough = unittest.skipUnless(os.environ.get("COMD_THOROUGH"), "slow: run with THOROUGH=1")


def needs(package):
    reason = f"{package} is not installed: run `make test-tools`"
    return unittest.skipUnless(importlib.util.find_spec(package), reason)


def pixels_of(path):
    import numpy
    from PIL import Image

    with Image.open(path) as image:
        return numpy.asarray(image.convert("RGB"))


@contextlib.contextmanager
def scratch_run():
    with tempfile.TemporaryDirectory() as folder, launcher.Run(shutil.which("comd"), folder) as run:
        yield run


class Log(io.StringIO):
    """Standard error, which interrupts its writer once at a given text, as a notebook would."""

    interrupt_at = None

    def write(self, text):
        if self.interrupt_at and self.interrupt_at in text:
            self.interrupt_at = None
            raise KeyboardInterrupt
        return super().write(text)


class TaskTestCase(unittest.TestCase):
    """Each test runs in a new folder with the tutorial's files."""

    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.log = self.enterContext(contextlib.redirect_stderr(Log()))
        launcher.call("comd", "shapes", "tutorial", "--out", ".")
