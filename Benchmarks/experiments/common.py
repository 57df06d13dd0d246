"""What the experiments with real models share."""

import dataclasses
import json
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
sys.path.append(str(HERE.parent))
import machine as machine  # noqa: E402

PROMPT = "What word is written in the image? Answer with the word only."
PUBLISHED = {
    "teacher": "HuggingFaceTB/SmolVLM-500M-Instruct",
    "original": "HuggingFaceTB/SmolVLM-256M-Instruct",
}


def read_lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


def word(text):
    """The usual normalization for scene text: lowercase letters and digits."""
    return "".join(character for character in text.lower() if character.isalnum())


@dataclasses.dataclass
class Experiment:
    comd: str
    data: pathlib.Path
    work: pathlib.Path

    def call(self, *arguments, suffix=""):
        command = [self.comd + suffix, *map(str, arguments)]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def model(self, name):
        """The folder of a model in PUBLISHED, which sees each image as one tile."""
        folder = self.work / name
        if not folder.exists():
            self.call("model", "convert", PUBLISHED[name], "--image-side", 512, "--out", folder)
        return folder
