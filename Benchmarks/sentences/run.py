#!/usr/bin/env python3
"""Distills sentences and conversations on Flickr8k photographs: see README.md."""

import argparse
import collections
import json
import pathlib
from collections.abc import Iterator
from typing import Any

import scores
from bench import (
    HERE,
    NEW_TOKENS,
    QUESTIONS,
    STUDENT,
    TILE,
    Bench,
    Question,
    read_lines,
    write_lines,
)
from captions import Photograph

from stand_in import StandIn

TEACHER = "HuggingFaceTB/SmolVLM-500M-Instruct"
REQUESTS = 600
# Fixed, so that an interrupted run can resume.
PORT = 8107
# For a million input and output tokens.
PRICES = (2.5, 10)

Result = dict[str, Any]


def real(bench: Bench) -> Iterator[Result]:
    """Two students of the real teacher, whose answers to other photographs are the references."""
    names = bench.split[bench.part]
    teacher = bench.with_one_tile(TEACHER)
    rows = [bench.examples[index % len(bench.examples)] for index in range(len(names))]
    asked = [Question(name, bench.alt_text["question"]) for name in names]
    openings = [Question(name, row["question"]) for name, row in zip(names, rows, strict=True)]
    asked += openings + [
        Question(opening.image, row["follow-up"], ((opening.text, answer),))
        for opening, row, answer in zip(openings, rows, bench.ask(teacher, openings), strict=True)
        if row["follow-up"]
    ]
    references = [[answer] for answer in bench.ask(teacher, asked)]
    images = [question.image for question in asked]
    untrained = bench.ask(bench.with_one_tile(STUDENT), asked)
    before = scores.rouge_l(untrained, references)
    places = collections.defaultdict(list)
    for place, question in enumerate(asked):
        places[question.text].append(place)

    def alt_text_cider(answers: list[str]) -> scores.Scores:
        return scores.cider(answers[: len(names)], [bench.captions[name] for name in names])

    cider = {"teacher": [answer for (answer,) in references], "before": untrained}
    yield {
        "run": "baselines",
        "alt_text_cider": {
            name: scores.estimate(alt_text_cider(answers), names) for name, answers in cider.items()
        },
    }

    for seed in (1, 2):
        # With a higher limit, the second run grows from the first, and so reuses all its answers.
        report = bench.train(
            f"real-{seed}",
            *("--teacher", TEACHER, "--teacher-resolution", TILE, "--max-new-tokens", NEW_TOKENS),
            *("--images", bench.photos(400), "--instructions", QUESTIONS),
            *("--max-teacher-requests", REQUESTS + seed - 1),
            *(("--seed", seed, "--results-from", bench.work / "real-1") if seed > 1 else ()),
        )
        student = bench.work / f"real-{seed}/student"
        answers = bench.ask(student, asked)
        after = scores.rouge_l(answers, references)
        control = scores.rouge_l(bench.ask(student, bench.with_other_images(asked)), references)
        figures = {"before": before, "after": after, "control": control}
        figures |= {"gain": after - before, "over_control": after - control}
        yield {
            "run": f"real-{seed}",
            "answers": training_answers(report),
            "questions": len(asked),
            "rouge_l": {name: scores.estimate(each, images) for name, each in figures.items()},
            "gain_by_question": {
                text: round(float(figures["gain"][each].mean()), 1) for text, each in places.items()
            },
            "alt_text_cider_gain": scores.estimate(
                alt_text_cider(answers) - alt_text_cider(untrained), names
            ),
        }


def speed(bench: Bench) -> Iterator[Result]:
    """The real teacher and its first student write alt text, in alternating rounds."""
    asked = [Question(name, bench.alt_text["question"]) for name in bench.split[bench.part][:16]]
    models = bench.with_one_tile(TEACHER), bench.work / "real-1/student"
    rounds = [[bench.cpu_seconds(model, asked) / len(asked) for model in models] for _ in range(3)]
    yield {
        "run": "speed",
        "teacher_cpu_seconds": [round(teacher, 2) for teacher, _ in rounds],
        "student_cpu_seconds": [round(student, 2) for _, student in rounds],
        "ratio": [round(teacher / student, 2) for teacher, student in rounds],
    }


class StandInRuns:
    """Runs of the stand-in, and the scores of their students."""

    def __init__(self, bench: Bench) -> None:
        self.bench = bench
        self.names = bench.split[bench.part]
        self.known = {
            name: Photograph(bench.captions[name]) for name in bench.split["train"] + self.names
        }

    def log(self, name: str) -> pathlib.Path:
        return self.bench.work / f"{name}.requests.jsonl"

    def train(self, name: str, *options: object) -> Result:
        """Previews a run, and then trains its student."""
        bench = self.bench
        photographs = {bench.images / image: self.known[image] for image in bench.split["train"]}
        preview = bench.work / f"{name}.preview.json"
        with StandIn(photographs, self.log(name)).serving(PORT) as url:
            options += ("--teacher", url, "--teacher-price", ",".join(map(str, PRICES)))
            if not preview.exists():
                folder = bench.work / name
                preview.write_text(
                    bench.call("run", "--dir", folder, *options, "--preview", "--json")
                )
            report = bench.train(name, *options)
        requests = read_lines(self.log(name))
        cost = sum(
            PRICES[0] * request["prompt_tokens"] + PRICES[1] * request["completion_tokens"]
            for request in requests
        )
        return {
            "run": name,
            "answers": training_answers(report),
            "requests": len(requests),
            "cost": round(cost / 1e6, 3),
            "previewed_cost": round(read_lines(preview)[-1]["teacher_cost"], 3),
        }

    def on_photos(self, name: str, count: int, *options: object) -> Result:
        return self.train(
            name,
            *("--images", self.bench.photos(count), "--instructions", QUESTIONS),
            *("--max-teacher-requests", REQUESTS * count // 400, *options),
        )

    def student(self, name: str) -> pathlib.Path:
        return self.bench.work / name / "student"

    def exported(self, name: str) -> list[Any]:
        folder = self.bench.work / f"{name}-answers"
        if not folder.exists():
            self.bench.call("export", "--dir", self.bench.work / name, "--answers", "--out", folder)
        return [line for line in read_lines(folder / "train.jsonl") if not line["replayed"]]

    def alt_text(self, model: pathlib.Path, has_other_images: bool = False) -> scores.Scores:
        """CIDEr against the five human captions."""
        asked = [Question(name, self.bench.alt_text["question"]) for name in self.names]
        answers = self.bench.ask(
            model, self.bench.with_other_images(asked) if has_other_images else asked
        )
        return scores.cider(answers, [self.bench.captions[name] for name in self.names])

    def follow_ups(self, model: pathlib.Path) -> scores.Scores:
        """ROUGE-L against the stand-in, on one follow-up about each photograph."""
        rows = [row for row in self.bench.examples if row["follow-up"]]
        asked, references = [], []
        for index, name in enumerate(self.names):
            row, photograph = rows[index % len(rows)], self.known[name]
            history = ((row["question"], photograph.answer([row["question"]])),)
            asked.append(Question(name, row["follow-up"], history))
            references.append([photograph.answer([row["question"], row["follow-up"]])])
        return scores.rouge_l(self.bench.ask(model, asked), references)

    def alt_text_results(self, name: str) -> Result:
        student = self.student(name)
        before, after = self.alt_text(self.bench.with_one_tile(STUDENT)), self.alt_text(student)
        control = self.alt_text(student, has_other_images=True)
        cider = self.estimates(before=before, after=after, gain=after - before, control=control)
        return {"alt_text_cider": cider}

    def estimates(self, **figures: scores.Scores) -> Result:
        return {name: scores.estimate(each, self.names) for name, each in figures.items()}


def stand_in(bench: Bench) -> Iterator[Result]:
    """A student of the stand-in, and one that learns the same turns without their context."""
    runs = StandInRuns(bench)
    yield runs.on_photos("stand-in", 400) | runs.alt_text_results("stand-in")

    untrained, student = bench.with_one_tile(STUDENT), runs.student("stand-in")
    records = [
        {
            "image": record["images"][0],
            "question": text_of(record["prompt"][-1]),
            "answer": text_of(record["completion"][0]),
        }
        for record in runs.exported("stand-in")
    ]
    write_lines(bench.work / "alone.jsonl", records)
    result = runs.train(
        "no-context",
        *("--images", bench.work / "stand-in-answers", "--validation-size", 0),
        *("--instructions", bench.work / "alone.jsonl", "--resolution", TILE),
        # The lowest limit, so that the teacher adds hardly any answers to those of the file.
        *("--set", "method.answers=references", "--set", "method.answers_per_request=1"),
        *("--max-teacher-requests", 40),
    )
    own, alone = runs.follow_ups(student), runs.follow_ups(runs.student("no-context"))
    rouge_l = runs.estimates(
        before=runs.follow_ups(untrained), context=own, no_context=alone, gain=own - alone
    )
    yield {"run": "no-context", "answers": result["answers"], "follow_up_rouge_l": rouge_l}


def default_limit(bench: Bench) -> Iterator[Result]:
    """A student of the stand-in with comd's default limit, which gives the judge more requests."""
    runs = StandInRuns(bench)
    result = runs.train("default-limit", "--images", bench.photos(400), "--instructions", QUESTIONS)
    yield result | runs.alt_text_results("default-limit")


def forgetting(bench: Bench) -> Iterator[Result]:
    """The instructions that students of the stand-in obey, with and without replay."""
    runs = StandInRuns(bench)
    yield {"run": "untrained", "obeyed": bench.obeyed(bench.with_one_tile(STUDENT))}
    for name in ("stand-in", "replay"):
        result = runs.on_photos(name, 400) | runs.alt_text_results(name)
        yield result | {"obeyed": bench.obeyed(runs.student(name))}


def growth(bench: Bench) -> Iterator[Result]:
    """A run that grows from 200 to 400 photographs, beside one that has 400 from the start."""
    runs = StandInRuns(bench)
    runs.on_photos("stand-in", 400)
    yield runs.on_photos("small", 200)
    result = runs.on_photos("grown", 400, "--results-from", bench.work / "small")

    def turns(name: str) -> set[str]:
        return {json.dumps([r["images"], r["sharegpt"]]) for r in runs.exported(name)}

    sent = collections.Counter(
        json.dumps([request["images"], request["texts"]])
        for name in ("small", "grown")
        for request in read_lines(runs.log(name))
        # Each start of comd checks the endpoint with one word and no image.
        if request["images"]
    )
    result["lost_answers"] = len(turns("small") - turns("grown"))
    result["repeated_requests"] = sent.total() - len(sent)
    result |= runs.alt_text_results("grown")
    for name, score in (("cider", runs.alt_text), ("follow_up_rouge_l", runs.follow_ups)):
        grown, whole = score(runs.student("grown")), score(runs.student("stand-in"))
        result[name] = runs.estimates(grown=grown, from_start=whole, difference=grown - whole)
    yield result


def text_of(message: dict[str, Any]) -> str:
    return " ".join(part["text"] for part in message["content"] if part["type"] == "text")


def training_answers(report: Result) -> int:
    return int(report["iterations"][0]["tuning"]["instructions"])


def main() -> None:
    experiments = {
        "real": real,
        "speed": speed,
        "stand-in": stand_in,
        "default-limit": default_limit,
        "growth": growth,
        "forgetting": forgetting,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=pathlib.Path, help="a folder with images/ and captions.txt")
    parser.add_argument("experiments", nargs="+", choices=experiments)
    parser.add_argument("--part", choices=["test", "development"], default="test")
    parser.add_argument("--comd", default=str(HERE.parent.parent / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=HERE.parent.parent / "runs/sentences")
    options = parser.parse_args()
    bench = Bench(options.data, options.work, options.comd, options.part)
    for name in options.experiments:
        for result in experiments[name](bench):
            print(json.dumps(result | {"part": options.part}), flush=True)


if __name__ == "__main__":
    main()
