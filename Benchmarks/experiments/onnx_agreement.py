#!/usr/bin/env python3
"""Measures how often an exported classifier, in the pure Python package, gives comd's answer.

For each encoder, it trains a student at full depth on a task's human labels, and exports it. A new
virtual environment gets only the pure wheel with its extra `onnx`, and no program on its PATH. Its
answers are compared with those of `comd predict --precision f32`: on test images as they are, on
some that are enlarged to 12 megapixels and, with --webgpu, on that provider without CPU fallback.

It prints a line of JSON for each comparison, and needs Pillow and NumPy.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy
from PIL import Image

import stored_teacher

ENCODERS = ["facebook/dinov2-small:224:12", "google/siglip2-base-patch16-224:224:12"]
PREDICT = """
import comd, dataclasses, json, sys
file, options, *images = sys.argv[1:]
for prediction in comd.load(file, **json.loads(options))(images):
    print(json.dumps(dataclasses.asdict(prediction)))
"""


def output_of(*command, **options):
    return subprocess.check_output([str(word) for word in command], text=True, **options)


def parsed(lines):
    return [json.loads(line) for line in lines.splitlines()]


def train(comd, encoder, data, folder):
    task = json.loads((data / "task.json").read_text())
    rows = parsed((data / "train.jsonl").read_text())
    answers = {(data / row["image"]).read_bytes(): row["answer"] for row in rows}
    with stored_teacher.serving(answers, otherwise=task["choices"][0]) as url:
        models = ["--teacher", url, "--student", encoder, "--max-teacher-requests", 200]
        asked = ["--prompt", task["prompt"], "--choices", ",".join(task["choices"])]
        output_of(comd, "run", *models, *asked, "--images", data / "train", "--dir", folder)
    return folder / "student"


def enlarged(files, folder):
    """Returns copies of 4000 x 3000 pixels. With a sensor's noise, they have a camera's size."""
    folder.mkdir()
    noise = numpy.random.default_rng(0).normal(0, 4, (3000, 4000, 1)).astype(numpy.int16)
    for file in files:
        large = numpy.asarray(Image.open(file).convert("RGB").resize((4000, 3000), Image.BILINEAR))
        noisy = Image.fromarray((large + noise).clip(0, 255).astype(numpy.uint8))
        noisy.save(folder / file.name, quality=92)
    return [folder / file.name for file in files]


def comparison(expected, found):
    pairs = list(zip(expected, found, strict=True))
    gap = max(abs(a["confidence"] - b["confidence"]) for a, b in pairs)
    same = sum(a["answer"] == b["answer"] for a, b in pairs)
    return {"images": len(pairs), "same_answer": same, "largest_confidence_gap": round(gap, 4)}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", type=Path, default=Path(".build/release/comd"))
    parser.add_argument("--wheel", type=Path, required=True, help="of `make pure-wheel`")
    parser.add_argument("--webgpu", action="store_true", help="needs a GPU, or Mesa's lavapipe")
    parser.add_argument(
        "--work", type=Path, help="keeps the students (default: a temporary folder)"
    )
    parser.add_argument("task", type=Path, help="a folder with task.json, train/ and test/")
    arguments = parser.parse_args()
    work = arguments.work or Path(tempfile.mkdtemp())
    python = work / "venv/bin/python"
    output_of(sys.executable, "-m", "venv", "--clear", work / "venv")
    packages = [f"{arguments.wheel}[onnx]"] + ["onnxruntime-ep-webgpu"] * arguments.webgpu
    output_of(python, "-m", "pip", "install", "--quiet", *packages)

    def in_onnx(file, images, **options):
        environment = os.environ | {"PATH": "", "PYTHONPATH": ""}
        command = [python, "-c", PREDICT, file, json.dumps(options), *images]
        return parsed(output_of(*command, env=environment))

    files = sorted((arguments.task / "test").iterdir())[:300]
    shutil.rmtree(work / "large", ignore_errors=True)
    samples = {"as they are": files, "12 megapixels": enlarged(files[:30], work / "large")}
    for encoder in ENCODERS:
        folder = work / encoder.split("/")[-1].split(":")[0]
        student = train(arguments.comd, encoder, arguments.task, folder)
        for name, options in (("student.onnx", []), ("gpu.onnx", ["--no-resize"])):
            (folder / name).unlink(missing_ok=True)
            output_of(arguments.comd, "export", student, "--out", folder / name, *options)
        expected = {}
        for name, images in samples.items():
            command = [arguments.comd, "predict", student, *images, "--precision", "f32"]
            expected[name] = parsed(output_of(*command))
            result = comparison(expected[name], in_onnx(folder / "student.onnx", images))
            print(json.dumps({"encoder": encoder, "sample": name} | result), flush=True)
        if arguments.webgpu:
            options = {"providers": ["WebGpuExecutionProvider"], "cpu_fallback": False}
            found = in_onnx(folder / "gpu.onnx", files[:20], **options)
            result = comparison(expected["as they are"][:20], found)
            print(json.dumps({"encoder": encoder, "sample": "WebGPU"} | result), flush=True)
    if not arguments.work:
        shutil.rmtree(work)


if __name__ == "__main__":
    main()
