#!/usr/bin/env python3
"""Full runs of `comd run --prompt` with default settings, tested on images that they never saw.

usage: tasks.py DATA [--comd FILE] [--work DIR] [--student DIR] STEP...

DATA has the folders scene_words and imagenette, each with train/, test/ and test.jsonl (lines like
{"image": "test/0.jpg", "answer": "church"}), and flickr8k_1000/images.

A STEP is `report`, which updates docs/log/results.md, or TASK:WHAT. TASK is a name in TASKS;
WHAT is:
  run        trains the student, and records its verdict
  test       accuracy of teacher and student on the test images, and their agreement
  fallback   `comd predict --fallback` for 95 % agreement, with the teacher's stored answers
  speed      images per second of both, in turns; needs an idle machine
  probe      a linear probe on DINOv2-small, trained on the same answers; needs transformers
  endpoint   a run on 100 test images, with the teacher behind llama.cpp's server; needs xllamacpp
--student, relative to --work, is the model that `speed` times or that `endpoint` fine-tunes.
Each result is appended to tasks.jsonl. Rerun an interrupted command to resume it.
Its students are shrunk, which only comd 2.0 can do: name that version with --comd.
"""

import argparse
import csv
import dataclasses
import json
import pathlib
import random
import shutil
import statistics
import sys
import time

import common
import stored_teacher
import tasks_report
from common import machine, read_lines, word

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent.parent
RESULTS = HERE / "tasks.jsonl"
TEACHER_ANSWERS = HERE / "teacher-answers"
CLASSES = (
    "tench,English springer,cassette player,chain saw,church,French horn,garbage truck,gas pump,"
    "golf ball,parachute"
)
TASKS = {
    "scene_words": ["--prompt", common.PROMPT],
    "imagenette": [
        *("--prompt", "What is in the image? Answer with the name of the object only."),
        *("--choices", CLASSES),
    ],
    "flickr": [
        "--prompt",
        "Describe the photograph as JSON: its main subject, the ground, and the subject's action.",
        *("--schema", TOP / "Examples/photograph.schema.json"),
    ],
    "pasted_words": ["--prompt", common.PROMPT],
}
VLM = ("--student", "HuggingFaceTB/SmolVLM-256M-Instruct", "--resolution", "256")
MEASURES = ("run", "test", "fallback", "speed", "probe", "endpoint")
LLAMA_PORT = 8099  # fixed, so that an interrupted run can resume


def paste_words(data, folder):
    """Pastes 200 words, 20 pixels high, into photographs of 512 pixels."""
    from PIL import Image, ImageOps

    words = sorted((data / "scene_words/train").iterdir())[:200]
    photographs = sorted((data / "flickr8k_1000/images").iterdir())
    generator = random.Random(0)
    for source, photograph in zip(words, photographs, strict=False):
        image = ImageOps.fit(Image.open(photograph).convert("RGB"), (512, 512))
        small = ImageOps.contain(Image.open(source).convert("RGB"), (200, 20))
        image.paste(small, [generator.randrange(512 - side) for side in small.size])
        image.save(folder / source.name, quality=95)


@dataclasses.dataclass
class Task:
    name: str
    experiment: common.Experiment
    other_student: str | None

    def __post_init__(self):
        self.call, self.data = self.experiment.call, self.experiment.data
        self.teacher = self.experiment.model("teacher")
        self.work = self.experiment.work / self.name
        self.student = self.work / "run/student"

    def images(self, split):
        if (self.data / self.name).exists():
            return self.data / self.name / split
        folder, partial = self.work / split, self.work / "partial"
        if not folder.exists():
            partial.mkdir(parents=True, exist_ok=True)
            if self.name == "pasted_words":
                paste_words(self.data, partial)
            else:
                photographs = sorted((self.data / "flickr8k_1000/images").iterdir())
                for image in photographs[:300] if split == "train" else photographs[-100:]:
                    shutil.copy(image, partial)
            partial.rename(folder)
        return folder

    def sample(self, count):
        """A folder of random test images."""
        folder = self.work / f"sample-{count}"
        folder.mkdir(exist_ok=True)
        for image in random.Random(0).sample(sorted(self.images("test").iterdir()), count):
            shutil.copy(image, folder)
        return folder

    def predict(self, model, name, *options):
        """{file name: its line} for the test images."""
        out = self.work / f"{name}.jsonl"
        self.call("predict", model, self.images("test"), "--out", out, *options)
        return {line["image"]: line for line in read_lines(out)}

    def teacher_answers(self):
        """{file name: answer} for the test images. They are computed once, and committed."""
        file = TEACHER_ANSWERS / f"{self.name}.json"
        if not file.exists():
            lines = self.predict(self.teacher, "teacher", *TASKS[self.name])
            answers = {image: line["answer"] for image, line in lines.items()}
            TEACHER_ANSWERS.mkdir(exist_ok=True)
            document = {"generator": f"tasks.py {self.name}:test", "answers": answers}
            file.write_text(json.dumps(document, indent=0, sort_keys=True) + "\n")
        return json.loads(file.read_text())["answers"]

    def labels(self):
        file = self.data / self.name / "test.jsonl"
        records = read_lines(file) if file.exists() else []
        return {pathlib.Path(record["image"]).name: record["answer"] for record in records}

    def run(self):
        return self.train("run", "--teacher", self.teacher, "--images", self.images("train"), *VLM)

    def train(self, name, *options):
        # The number of workers does not change the weights.
        options += ("--dir", self.work / name, "--workers", 1)
        print(self.call("run", *options, *TASKS[self.name]))
        report = json.loads((self.work / name / "report.json").read_text())
        verdict = {key: value for key, value in report["verdict"].items() if key != "disagreements"}
        seconds = {cost["phase"]: busy_seconds(cost) for cost in report["costs"]}
        return {"verdict": verdict, "worker_seconds": seconds, "machine": machine.description()}

    def test(self):
        teacher, lines = self.teacher_answers(), self.predict(self.student, "student")
        student = {image: line["answer"] for image, line in lines.items()}
        result = {"images": len(teacher), "answered": len(student)}
        if labels := self.labels():
            return result | compare(student, teacher, labels)
        fields = {}
        for field in next(iter(teacher.values())):
            values = [answer[field] for answer in teacher.values()]
            majority = statistics.mode(json.loads(text)[field] for _, text in self.training())
            agreed = sum(student[image][field] == teacher[image][field] for image in teacher)
            fields[field] = {"student": agreed, "majority": values.count(majority)}
        return result | {"fields": fields}

    def training(self):
        """The run's training images, with the teacher's answers."""
        rows = [row for row in review(self.work / "run") if row["split"] == "training"]
        return [(self.images("train") / row["image"], row["teacher"]) for row in rows]

    def fallback(self):
        teacher, alone = self.teacher_answers(), self.predict(self.student, "student")
        stored = {(self.images("test") / name).read_bytes(): teacher[name] for name in teacher}
        with stored_teacher.serving(stored) as url:
            lines = self.predict(self.student, "fallback", "--fallback", url)
        answers = {image: line["answer"] for image, line in lines.items()}
        # In hindsight: how many of the least confident images have to go to the teacher.
        order = sorted(alone, key=lambda image: alone[image]["confidence"])
        errors = [
            rank
            for rank, image in enumerate(order, 1)
            if word(alone[image]["answer"]) != word(teacher[image])
        ]
        excess = len(errors) - len(order) // 20
        return compare(answers, teacher, self.labels()) | {
            "images": len(lines),
            "sent": sum(line["source"] == "teacher" for line in lines.values()),
            "least": errors[excess - 1] if excess > 0 else 0,
        }

    def speed(self):
        """The whole command, with loading the model, on 96 images."""
        folder = self.sample(96)
        models = {
            "teacher": [self.teacher, *TASKS[self.name], "--no-calibration"],
            "student": [self.experiment.work / (self.other_student or self.student)],
        }
        rates = {name: [] for name in models}
        for name in list(models) * 3:
            for stale in self.work.glob("timed.jsonl*"):
                stale.unlink()
            out, start = self.work / "timed.jsonl", time.monotonic()
            self.call("predict", *models[name], folder, "--precision", "w8a8", "--out", out)
            rates[name].append(round(len(read_lines(out)) / (time.monotonic() - start), 3))
        return rates | {"other_student": self.other_student, "machine": machine.description()}

    def endpoint(self):
        import xllamacpp

        gguf = self.experiment.work / "teacher-gguf"
        if not gguf.exists():
            self.call("model", "convert", self.teacher, "--gguf", "--precision=f16", "--out", gguf)
        settings = xllamacpp.CommonParams()
        settings.model.path, settings.mmproj.path = f"{gguf}/model.gguf", f"{gguf}/mmproj.gguf"
        settings.n_ctx, settings.n_parallel, settings.verbosity = 4096, 4, 1
        settings.port = LLAMA_PORT
        server = xllamacpp.Server(settings)
        options = ["--teacher", server.listening_address + "/v1", "--images", self.sample(100)]
        if self.other_student:
            options += ["--student", self.experiment.work / self.other_student]
        else:
            options += VLM
        run = self.train("endpoint", *options) | {"other_student": self.other_student}
        answers = {row["image"]: row["teacher"] for row in review(self.work / "endpoint")}
        teacher, labels = self.teacher_answers(), self.labels()
        teacher, labels = ({image: each[image] for image in answers} for each in (teacher, labels))
        return compare(answers, teacher, labels) | {"images": len(answers)} | run

    def probe(self):
        import linear_probe

        teacher = self.teacher_answers()
        images = [self.images("test") / name for name in teacher]
        answers, rate = linear_probe.classify(self.training(), images)
        result = compare(dict(zip(teacher, answers, strict=True)), teacher, self.labels())
        return result | {"images": len(images), "images_per_second": round(rate, 1)}


def review(run):
    with (run / "review.csv").open(newline="") as file:
        return list(csv.DictReader(file))


def busy_seconds(cost):
    """The workers' time in one phase of report.json, without interruptions."""
    parts = [part for model in cost["models"].values() for part in model.items()]
    return round(sum(value for key, value in parts if key.endswith("_seconds")))


def compare(answers, teacher, labels):
    """Counts of correct answers, for the paired interval, and of agreement with the teacher."""
    right = [
        {image for image, label in labels.items() if word(given[image]) == word(label)}
        for given in (answers, teacher)
    ]
    result = {
        "correct": len(right[0]),
        "teacher_correct": len(right[1]),
        "only_one_correct": len(right[0] ^ right[1]),
        "agreed": sum(word(answers[image]) == word(teacher[image]) for image in teacher),
    }
    if set(labels.values()) == set(CLASSES.split(",")):
        result["teacher_by_class"] = {
            name: round(statistics.mean(i in right[1] for i in labels if labels[i] == name), 3)
            for name in CLASSES.split(",")
        }
    return result


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("steps", nargs="+")
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=TOP / ".build/tasks")
    parser.add_argument("--student")
    chosen = parser.parse_args()
    chosen.work.mkdir(parents=True, exist_ok=True)
    experiment = common.Experiment(chosen.comd, chosen.data.resolve(), chosen.work.resolve())
    for step in chosen.steps:
        if step == "report":
            tasks_report.write(read_lines(RESULTS), TOP / "docs/log/results.md")
            continue
        name, _, what = step.partition(":")
        if name not in TASKS or what not in MEASURES:
            sys.exit(f"unknown step {step}; see --help")
        task, start = Task(name, experiment, chosen.student), time.monotonic()
        task.work.mkdir(exist_ok=True)
        result = getattr(task, what)() | {"seconds": round(time.monotonic() - start)}
        line = json.dumps({"task": name, "measure": what} | result)
        with RESULTS.open("a") as file:
            print(line, file=file)
        print(line, flush=True)


if __name__ == "__main__":
    main()
