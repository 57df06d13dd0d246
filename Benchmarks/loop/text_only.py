"""The text-only baseline: a model that learns from a run's answers, and never sees an image."""

import contextlib
import hashlib
import sqlite3
import statistics

import benchmarks
import workbench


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
