#!/usr/bin/env python3
"""Does another learning rate, or training all weights, give a better VLM student?

usage: finetuning.py DATA [--comd FILE] [--work DIR] [--threads COUNT] [TASK:ARM...]

Each arm is one epoch of `comd run` on a subset of a task, with the labels as the teacher's answers.
All have the validation images of the arm `default`, which must run first. No test image is used.
The table also has the arms `augmented` and `repeated`, which only version 3.0.0 can run.

Each result is appended to finetuning.jsonl, and the table of all results is printed.
"""

import argparse
import csv
import json
import pathlib
import statistics

import classifier
import stored_teacher
from common import machine, read_lines, table
from comparison import right_fields
from reading import edit_distance

HERE = pathlib.Path(__file__).resolve().parent
RESULTS = HERE / "finetuning.jsonl"
# Training images, validation images and resolution.
TASKS = {"receipts": (64, 40, "1024:trimmed"), "handwritten_lines": (96, 64, "512:padded")}
# Keys of `finetune`.
ARMS = {
    "default": {},
    "3e-4": {"learning_rate": 3e-4},
    "3e-3": {"learning_rate": 3e-3},
    "all-weights": {"lora": False},
}


def link_features(source, target):
    """Adds the entries of one feature cache to another, if both exist."""
    for file in source.glob("[0-9a-f]" * 64):
        try:
            (target / file.name).hardlink_to(file)
        except (FileExistsError, FileNotFoundError):
            continue


class Task(classifier.Task):
    def rows(self, arm, split):
        with (self.work / arm / "review.csv").open(newline="") as file:
            rows = [row for row in csv.DictReader(file) if row["split"] == split]
        return sorted(rows, key=lambda row: row["image"])

    def images(self):
        """{name: (bytes, answer)}"""
        images = {}
        for row in self.train[: sum(TASKS[self.name][:2])]:
            path = self.data / row["image"]
            images[path.name] = path.read_bytes(), classifier.text(row["answer"])
        return images

    def config(self, arm, url):
        _, validation, resolution = TASKS[self.name]
        task = {"prompt": self.definition["prompt"], "group_by": "none"}
        if "--schema" in self.options():  # writes the file
            task["schema"] = "schema.json"
        return {
            "models": {
                "teacher": {"endpoint": url, "model": "labels", "resolution": "original"},
                "student": {"resolution": resolution},
            },
            "data": {"images": f"{arm}-images", "validation_size": validation},
            "task": task,
            "finetune": {"num_train_epochs": 1, "batch_size": 4} | ARMS[arm],
        }

    def run(self, arm):
        images, folder, config = self.images(), self.work / arm, self.work / f"{arm}.yaml"
        kept, cache = self.work / "features", folder / "workers/shared/features"
        for made in (kept, self.work / f"{arm}-images"):
            made.mkdir(exist_ok=True)
        for name, (data, _) in images.items():
            (self.work / f"{arm}-images" / name).write_bytes(data)
        with stored_teacher.serving(dict(images.values())) as url:
            config.write_text(json.dumps(self.config(arm, url)))
            self.comd(
                *("run", "--config", config, "--dir", folder, "--workers", 1),
                *("--threads", self.chosen.threads),
                *(() if arm == "default" else ("--results-from", self.work / "default")),
                # A run deletes its cache at the end, but the vision encoder is most of an arm.
                watch=lambda: (link_features(cache, kept), link_features(kept, cache)),
            )

    def result(self, arm):
        """For each validation image, `errors` counts wrong fields or edits, out of `sizes`."""
        rows = self.rows(arm, "validation")
        if [x["image"] for x in rows] != [x["image"] for x in self.rows("default", "validation")]:
            raise SystemExit(f"{arm} has other validation images than the arm `default`")
        answers, labels = ([row[model] for row in rows] for model in ("student", "teacher"))
        if "schema" in self.definition:
            sizes = right_fields(labels, labels)
            errors = [a - b for a, b in zip(sizes, right_fields(answers, labels), strict=True)]
        else:
            sizes, errors = list(map(len, labels)), list(map(edit_distance, answers, labels))
        iterations = json.loads((self.work / arm / "report.json").read_text())["iterations"]
        tuning = iterations[-1]["tuning"]
        return {
            "task": self.name,
            "arm": arm,
            "training_images": tuning["instructions"],
            "validation_loss": round(tuning["validation_losses"][-1], 4),
            "errors": errors,
            "sizes": sizes,
            "processor": machine.description()["processor"],
        }


def report(lines):
    """Differences are paired, in points, with half the width of their 95 % interval."""
    results, rows = {(line["task"], line["arm"]): line for line in lines}, []
    for (task, arm), line in results.items():
        control = "repeated" if arm == "augmented" and (task, "repeated") in results else "default"
        scale = 100 / statistics.mean(line["sizes"])
        pairs = zip(line["errors"], results[task, control]["errors"], strict=True)
        changes = [scale * (a - b) for a, b in pairs]
        margin = 1.96 * statistics.stdev(changes) / len(changes) ** 0.5
        change = f"{statistics.mean(changes):+.1f} ± {margin:.1f} against {control}"
        figures = f"{line['validation_loss']:.3f}", f"{scale * statistics.mean(line['errors']):.1f}"
        # One long wrong answer can decide a mean.
        signs = f"{sum(x < 0 for x in changes)} : {sum(x > 0 for x in changes)}"
        rows.append([task, arm, *figures, *(("", "") if arm == control else (change, signs))])
    columns = "validation loss", "error rate, %", "difference", "images better : worse"
    return table(["task", "arm", *columns], rows)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=HERE.parent.parent / "runs/finetuning")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("steps", nargs="*")
    chosen = parser.parse_intermixed_args()
    for name, _, arm in (step.partition(":") for step in chosen.steps):
        if name not in TASKS or arm not in ARMS:
            parser.error(f"TASK is one of {', '.join(TASKS)}, and ARM one of {', '.join(ARMS)}")
        task = Task(name, chosen)
        if not (task.work / arm / "review.csv").exists():
            task.run(arm)
        line = json.dumps(task.result(arm))
        with RESULTS.open("a") as file:
            print(line, file=file)
    print(report(read_lines(RESULTS)), end="")


if __name__ == "__main__":
    main()
