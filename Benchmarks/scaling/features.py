#!/usr/bin/env python3
"""Times each feature through the command line, Python and the server, at two sizes.

The models are the tutorial's, so the times show what comd spends around the models' arithmetic.
The larger size is ten times the smaller, and the sizes alternate. See README.md.
"""

import argparse
import collections
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys

import shapes
import timing

FACTOR = 10
# The default run has this many requests for each image.
REQUESTS_PER_IMAGE = 2.25
ENCODER = "models/teacher:48"


def commands(images: int, url: str) -> dict[str, list[object]]:
    """By feature. A command may need the output of those before it."""
    task: list[object] = [
        *("--teacher", "models/teacher", "--images", "shapes/images"),
        *("--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars"),
    ]
    limited = [*task, "--max-teacher-requests", images]
    instructions: list[object] = [
        *("--teacher", url, "--student", "models/student", "--images", "shapes"),
        *("--instructions", "shapes/questions.jsonl", "--set", "finetune.lora=true"),
        *("--max-teacher-requests", int(REQUESTS_PER_IMAGE * images)),
    ]
    python = [sys.executable, pathlib.Path(__file__).with_name("clients.py")]
    classifier, vlm = "out/classifier/student", "out/task/student"
    comd: dict[str, list[object]] = {
        "data check": ["data", "check", *instructions],
        "preview": ["run", *instructions, "--preview", "--dir", "out/preview"],
        "classifier": ["run", *limited, "--student", ENCODER, "--dir", "out/classifier"],
        "task with a VLM": ["run", *limited, "--student", "models/student", "--dir", "out/task"],
        "label": [
            *("label", *task, "--student", ENCODER),
            *("--dir", "out/label", "--out", "out/labels.jsonl"),
        ],
        "open-ended run": ["run", *instructions, "--dir", "out/open"],
        "resume": ["run", *instructions, "--dir", "out/open"],
        "report": ["report", "--dir", "out/open"],
        "export answers": ["export", "--dir", "out/open", "--answers", "--out", "out/dataset"],
        "export ONNX": ["export", classifier, "--out", "out/student.onnx"],
        "eval": [
            "eval",
            "shapes/questions.jsonl",
            "--model",
            "models/teacher",
            "--answers",
            "out/eval",
        ],
        "predict, classifier": ["predict", classifier, "shapes/images", "--out", "out/1.jsonl"],
        "predict, VLM": ["predict", vlm, "shapes/images", "--out", "out/2.jsonl"],
    }
    return {name: ["comd", *words] for name, words in comd.items()} | {
        "Python: run": [*python, "run", ENCODER],
        "Python: load, classifier": [*python, "load", classifier],
        "Python: load, VLM": [*python, "load", vlm],
        "Python: predict": [*python, "predict", classifier],
        "Python: evaluate": [*python, "evaluate", "models/teacher"],
        "server, classifier": [*python, "serve", classifier],
        "server, VLM": [*python, "serve", vlm],
    }


def arithmetic_seconds(folder: pathlib.Path, images: int) -> dict[str, float]:
    """By feature, the CPU seconds that the models' matmuls take at the processor's peak in f32."""
    runs = {"classifier": "classifier", "task with a VLM": "task", "label": "label"}
    runs |= {"open-ended run": "open", "Python: run": "python-run"}
    costs = {name: timing.costs(folder / "out" / run) for name, run in runs.items()}
    flops = {name: sum(cost["operations"] for cost in costs[name]) for name in runs}
    timed = [cost for cost in costs["open-ended run"] if cost["peak_operations"] > 0]
    seconds = sum(value for cost in timed for key, value in cost.items() if key in WORK_SECONDS)
    peak = sum(cost["peak_operations"] for cost in timed) / seconds

    def per_image(model: str) -> float:
        output = subprocess.check_output(["comd", "model", "info", folder / model, "--json"])
        return 1e9 * float(json.loads(output)["image_gflop"])

    classifier, vlm = per_image("out/classifier/student"), per_image("out/task/student")
    for name in ("predict, ", "Python: load, ", "server, "):
        flops |= {name + "classifier": images * classifier, name + "VLM": images * vlm}
    flops["Python: predict"] = images * classifier
    flops["eval"] = flops["Python: evaluate"] = 3 * images // 4 * per_image("models/teacher")
    return {name: count / peak for name, count in flops.items()}


# Together, they are a worker's time. Those of a run with tiny models have one thread.
WORK_SECONDS = {
    f"{part}_seconds" for part in ("prefill", "decode", "head", "tower", "training", "exchange")
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--comd", type=pathlib.Path, default=timing.TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=timing.TOP / "runs/scaling")
    parser.add_argument("--images", type=int, default=400, help="of the smaller size")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    os.environ["PATH"] = f"{options.comd.resolve().parent}:{os.environ['PATH']}"
    os.environ["PYTHONPATH"] = str(timing.TOP / "python")

    sizes = [options.images, FACTOR * options.images]
    usages: dict[str, dict[int, list[timing.Usage]]] = collections.defaultdict(
        lambda: collections.defaultdict(list)
    )
    for images in sizes * options.rounds:
        folder = options.work.resolve() / str(images)
        shapes.write_inputs(options.comd, folder, images)
        shutil.rmtree(folder / "out", ignore_errors=True)
        (folder / "out").mkdir()
        with shapes.serving(shapes.Teacher(folder)) as url:
            for name, command in commands(images, url).items():
                usages[name][images].append(timing.measure(*command, folder=folder))
                print(f"{name}, {images} images: {usages[name][images][-1]}", file=sys.stderr)
    limits = arithmetic_seconds(folder, sizes[1])

    def medians(measured: list[timing.Usage]) -> str:
        wall = statistics.median(usage.wall_seconds for usage in measured)
        cpu = statistics.median(usage.cpu_seconds for usage in measured)
        return f"{wall:.2f}, {cpu:.2f}, {statistics.median(u.megabytes for u in measured):.0f}"

    rows = []
    for name, by_size in usages.items():
        small, large = (by_size[images] for images in sizes)
        ratios = [b.wall_seconds / a.wall_seconds for a, b in zip(small, large, strict=True)]
        limit = f"{limits[name]:.2f}" if name in limits else ""
        rows.append([name, medians(small), medians(large), limit, timing.spread(ratios)])
    columns = [f"{images} images: wall s, CPU s, MB" for images in sizes]
    timing.print_table(["feature", *columns, "arithmetic, CPU s", "ratio of wall times"], rows)


if __name__ == "__main__":
    main()
