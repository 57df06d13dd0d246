#!/usr/bin/env python3
"""The text-only baseline: a model that learns from a run's answers, and never sees an image.

compare.py records it with each run. As a script, this adds it to the recorded runs that lack it, by
replaying their requests with the tiny Shapes student. That works for the arms whose questions do
not depend on the student, and a replay counts only if it has as many training answers.

Examples:
  ./text_only.py annotated DATA/aquarium DATA/hard_hats DATA/street_clothing
  ./text_only.py indoor DATA/indoor_questions
"""

import argparse
import contextlib
import hashlib
import pathlib
import sqlite3
import statistics

import benchmarks
import workbench

REPLAYABLE_ARMS = ("plain", "random-sources")


def training_questions(bench, run_folder):
    """The questions on whose answers a run's student was fine-tuned."""
    names = {
        hashlib.sha256(bench.benchmark.images[name].read_bytes()).digest(): name
        for name in bench.benchmark.training_images
    }
    with contextlib.closing(sqlite3.connect(run_folder / "run.sqlite")) as database:
        rows = database.execute("SELECT image, text FROM instructions ORDER BY id").fetchall()
    return [benchmarks.Question(names[image], "", text) for image, text in rows]


def question_text(question):
    return question.text


def text_and_dataset(question):
    """Each word also occurs with the dataset's name, so each dataset can have its own answers."""
    dataset = question.image.partition("/")[0]
    return " ".join([question.text, *(f"{dataset}_{word}" for word in question.text.split())])


def predictions(training, answers, questions, features):
    """The answers of a logistic regression on the words and word pairs of `features(question)`."""
    from sklearn.feature_extraction.text import TfidfVectorizer
    from sklearn.linear_model import LogisticRegression
    from sklearn.pipeline import make_pipeline

    model = make_pipeline(
        TfidfVectorizer(ngram_range=(1, 2), token_pattern=r"\w+", sublinear_tf=True),
        LogisticRegression(C=10, max_iter=200),
    )
    model.fit([features(question) for question in training], answers)
    return list(model.predict([features(question) for question in questions]))


def grades(bench, run_folder, questions):
    """The baseline's results on the questions, graded as a student's are.

    With several datasets, `with_dataset` is a second baseline that is told which of them an image
    is from. A student can see that much at a glance.
    """
    training = [
        question for question in training_questions(bench, run_folder) if bench.truth(question)
    ]
    answers = [bench.truth(question) for question in training]

    def correct(features):
        replies = predictions(training, answers, questions, features)
        pairs = zip(replies, questions, strict=True)
        return [workbench.matches(reply, bench.truth(question)) for reply, question in pairs]

    own = correct(question_text)
    result = {
        "accuracy": round(statistics.fmean(own), 4),
        "correct": "".join(str(int(is_correct)) for is_correct in own),
    }
    if len({question.image.partition("/")[0] for question in training}) > 1:
        result["with_dataset"] = round(statistics.fmean(correct(text_and_dataset)), 4)
    return result


def replay(bench, line):
    """Sends a recorded run's requests again, and returns the folder with its questions."""
    import compare

    key = {"arm": line["arm"], "seed": line["seed"], "finetune": {}}
    name = f"{compare.run_name(key)}-replay"
    report = compare.train(bench, key, name, student=workbench.TOP / "Models/shapes/student")
    found = compare.costs(report)
    # The teacher's requests may differ, because they include retries.
    counts = [(run["requests"]["augmentor"], run["training_answers"]) for run in (found, line)]
    if counts[0] != counts[1]:
        raise SystemExit(f"{name}: has (lists, answers) {counts[0]}, but the run had {counts[1]}")
    return bench.work / name


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--results", type=pathlib.Path, default=workbench.HERE / "results.jsonl")
    arguments = parser.parse_args()
    bench = workbench.Workbench(arguments)
    datasets = sorted(folder.resolve().name for folder in arguments.folders)
    lines = benchmarks.read_lines(arguments.results)
    for line in lines:
        is_wanted = line["datasets"] == datasets and line["arm"] in REPLAYABLE_ARMS
        if is_wanted and "text_only" not in line:
            questions = getattr(bench.benchmark, f"{line['questions']}_questions")
            line["text_only"] = grades(bench, replay(bench, line), questions)
            workbench.write_lines(arguments.results, lines)
            print(line["arm"], line["seed"], line["questions"], line["text_only"]["accuracy"])


if __name__ == "__main__":
    main()
