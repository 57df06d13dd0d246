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
    QUESTIONS,
    REQUESTS,
    STUDENT,
    TILE,
    Bench,
    Question,
    add_arguments,
    read_lines,
    write_lines,
)
from teachers import REAL_MODEL, RealTeacher, Result, StandInTeacher

# The recorded figures of these experiments are those of students without replay.
WITHOUT_REPLAY = ("--set", "method.replay=false")


def real(bench: Bench) -> Iterator[Result]:
    """Two students of the real teacher, whose answers to other photographs are the references."""
    names = bench.split[bench.part]
    teacher = RealTeacher(bench)
    asked = bench.held_out_questions(teacher.answers)
    references = [[answer] for answer in teacher.answers(asked)]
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
        result = teacher.train(
            f"real-{seed}",
            *("--images", bench.photos(400), "--instructions", QUESTIONS, *WITHOUT_REPLAY),
            *("--max-teacher-requests", REQUESTS + seed - 1),
            *(("--seed", seed, "--results-from", bench.work / "real-1") if seed > 1 else ()),
        )
        student = bench.work / f"real-{seed}/student"
        answers = bench.ask(student, asked)
        after = scores.rouge_l(answers, references)
        control = scores.rouge_l(bench.ask(student, bench.with_other_images(asked)), references)
        figures = {"before": before, "after": after, "control": control}
        figures |= {"gain": after - before, "over_control": after - control}
        yield result | {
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
    models = bench.with_one_tile(REAL_MODEL), bench.work / "real-1/student"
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
        self.teacher = StandInTeacher(bench)

    def train(self, name: str, *options: object) -> Result:
        return self.teacher.train(name, *options, *WITHOUT_REPLAY)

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
            row, photograph = rows[index % len(rows)], self.teacher.known[name]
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
        for request in read_lines(runs.teacher.log(name))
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


def main() -> None:
    experiments = {
        "real": real,
        "speed": speed,
        "stand-in": stand_in,
        "default-limit": default_limit,
        "growth": growth,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    add_arguments(parser)
    parser.add_argument("experiments", nargs="+", choices=experiments)
    options = parser.parse_args()
    bench = Bench(options.data, options.work, options.comd, options.part)
    for name in options.experiments:
        for result in experiments[name](bench):
            print(json.dumps(result | {"part": options.part}), flush=True)


if __name__ == "__main__":
    main()
