"""What the experiments with real models share."""

import json
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
sys.path.append(str(HERE.parent))
import machine as machine  # noqa: E402


def read_lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]
