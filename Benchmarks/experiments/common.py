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


def word(text):
    """The usual normalization for scene text: lowercase letters and digits."""
    return "".join(character for character in text.lower() if character.isalnum())


def table(header, rows):
    """A Markdown table; empty without rows."""
    lines = [header, ["---"] * len(header), *rows]
    return "".join("| " + " | ".join(map(str, line)) + " |\n" for line in lines) if rows else ""
