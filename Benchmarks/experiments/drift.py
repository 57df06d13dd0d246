#!/usr/bin/env python3
"""How soon `comd predict --fallback` reports that a real student has become worse.

usage: drift.py DATA [--comd FILE] [--work DIR] [--seeds 10] TASK=STUDENT...

STUDENT is an encoder, as MODEL:PIXELS:LAYERS. The task's test images are darkened, blurred and
shifted in color; the teacher gives the original's label. Each seed trains a student with its own
split. A replay is a folder of links to test images, drawn with replacement, of which as many are
changed as make the student's agreement fall by 30 or 10 points. Features are computed only once.

The fall is measured in two ways: of the student alone, and of student and fallback together at the
validated threshold. If all changed images together do not make it that large, it is not replayed.
Each result is appended to drift.jsonl. It needs Pillow.
"""

import argparse
import json
import pathlib
import random
import shutil
import subprocess

from PIL import Image, ImageFilter

import stored_teacher
from classifier import Task, text
from common import read_lines

HERE = pathlib.Path(__file__).resolve().parent
CHANGES = {
    "dark": lambda image: image.point(lambda value: value // 8),
    "blurred": lambda image: image.filter(ImageFilter.GaussianBlur(5)),
    "color": lambda image: Image.merge(
        "RGB", [band.point(lambda v, k=k: v * 0.5**k) for k, band in enumerate(image.split())]
    ),
}
CHANGED_IMAGES = 150
WARNINGS = {"audit": "but disagreed", "confidence": "confidence is", "appearance": "are unlike"}
WARNINGS["corrections"] = "has corrected"


class Replays:
    def __init__(self, task, student):
        self.task, self.student, self.pool = task, student, task.work / "drift/images"
        self.truth = {}
        self.pool.mkdir(parents=True, exist_ok=True)
        for place, row in enumerate(random.Random(0).sample(task.test, len(task.test))):
            source = task.data / row["image"]
            shutil.copy(source, self.pool / f"same-{source.name}")
            self.truth[f"same-{source.name}"] = row["answer"]
            for kind, change in CHANGES.items() if place < CHANGED_IMAGES else []:
                change(Image.open(source).convert("RGB")).save(self.pool / f"{kind}-{source.name}")
                self.truth[f"{kind}-{source.name}"] = row["answer"]
        self.answers = {(self.pool / name).read_bytes(): text(x) for name, x in self.truth.items()}
        # `comd predict` reuses the features of the run in whose folder a student is.
        self.features = task.work / "drift/features"
        if not (self.features / "student").exists():
            with stored_teacher.serving({}, otherwise=text(task.train[0]["answer"])) as url:
                options = [*task.options(), "--images", self.pool, "--group-by", "none"]
                options += ["--student", student, "--dir", self.features]
                task.comd("run", "--teacher", url, "--max-teacher-requests", 2000, *options)

    def train(self, seed):
        task, run = self.task, self.task.work / "drift/run"
        for folder in (run, self.features / "tested"):
            shutil.rmtree(folder, ignore_errors=True)
        options = ["--student", self.student, "--seed", seed, "--dir", run]
        if (task.work / "shared").exists():
            options += ["--results-from", task.work / "shared"]
        with task.teacher(0) as teacher:
            task.comd("run", *teacher, *task.options(), *options)
        task.share_results(run)
        shutil.copytree(run / "student", self.features / "tested")

    def predict(self, names, url=None):
        """Returns the lines in the order of the names, and the kinds of warnings."""
        folder = self.task.work / "drift/replay"
        shutil.rmtree(folder, ignore_errors=True)
        (folder / "images").mkdir(parents=True)
        for place, name in enumerate(names):
            (folder / f"images/{place:05}.jpg").symlink_to((self.pool / name).resolve())
        command = [self.task.chosen.comd, "predict", self.features / "tested", folder / "images"]
        command += ["--out", folder / "a.jsonl", *(["--fallback", url] if url else [])]
        log = subprocess.run(command, check=True, capture_output=True, text=True).stderr
        return read_lines(folder / "a.jsonl"), [k for k, words in WARNINGS.items() if words in log]

    def errors(self, url):
        """For each way to measure, whether each image of the pool ends with a wrong answer."""
        names = sorted(self.truth)
        lines = dict(zip(names, self.predict(names)[0], strict=True))
        alone = {name: line["answer"] != self.truth[name] for name, line in lines.items()}
        # The threshold is about the lowest confidence of an answer that the student may keep.
        same = [name for name in names if name.startswith("same")]
        kept = [line for line in self.predict(same, url)[0] if line["source"] == "student"]
        self.threshold = min(line["confidence"] for line in kept)
        self.confidences = {name: line["confidence"] for name, line in lines.items()}
        together = {n: alone[n] and self.confidences[n] >= self.threshold for n in names}
        return {"student": alone, "with fallback": together}

    def replay(self, seed, url):
        same = [name for name in self.truth if name.startswith("same")]
        draw, errors = random.Random(seed), self.errors(url)
        names = draw.choices(same, k=3000)
        lines, warnings = self.predict(names, url)
        audited = [
            line["source"] == "teacher" and self.confidences[name] >= self.threshold
            for name, line in zip(names, lines, strict=True)
        ]
        wrong = sum(line["answer"] != self.truth[n] for n, line in zip(names, lines, strict=True))
        yield {"change": "none", "warnings": warnings, "agreement": round(100 - wrong / 30, 1)} | {
            "sent": round(sum(line["source"] == "teacher" for line in lines) / 30, 1),
            "audited": [sum(audited[:300]), sum(audited[300:])],
        }
        for measure, is_wrong in errors.items():
            for kind in CHANGES:
                changed = [name for name in self.truth if name.startswith(kind)]
                rates = [sum(map(is_wrong.get, part)) / len(part) for part in (same, changed)]
                for fall, count in ((30, 300), (10, 3000)):
                    result = {"change": kind, "measure": measure, "fall": fall}
                    if 100 * (rates[1] - rates[0]) < fall:
                        yield result | {"largest_fall": round(100 * (rates[1] - rates[0]), 1)}
                        continue
                    share = fall / 100 / (rates[1] - rates[0])
                    parts = (changed if draw.random() < share else same for _ in range(count))
                    warnings = self.predict([draw.choice(part) for part in parts], url)[1]
                    yield result | {"changed": round(share, 2), "warnings": warnings}


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("classifier-runs"))
    parser.add_argument("--seeds", type=int, default=10)
    parser.add_argument("tasks", nargs="+")
    chosen = parser.parse_intermixed_args()
    chosen.teacher = None
    for name, _, student in (task.partition("=") for task in chosen.tasks):
        replays = Replays(Task(name, chosen), student)
        with stored_teacher.serving(replays.answers) as url:
            for seed in range(1, chosen.seeds + 1):
                replays.train(seed)
                for result in replays.replay(seed, url):
                    line = json.dumps({"task": name, "student": student, "seed": seed} | result)
                    print(line, flush=True)
                    with (HERE / "drift.jsonl").open("a") as file:
                        file.write(line + "\n")


if __name__ == "__main__":
    main()
