#!/usr/bin/env python3
"""Tests the page of `comd review` in a real browser.

usage: review.py --comd FILE [--screenshot FILE] [--run DIR --labels FILE [OPTION...]]

Without --run, it trains a student of the built-in models, and tests the keys. With --run, it plays
the person: it decides from --labels (JSON Lines with `image` and `answer`) until the result is
clear, at most --decisions times, and prints the result. Further options go to `comd review`.

Requires what dashboard.py does.
"""

import argparse
import contextlib
import hashlib
import json
import pathlib
import signal
import subprocess
import sys
import tempfile

from dashboard import CHROMIUM, WAIT, Axe, check, failures, sync_playwright

MODELS = pathlib.Path(__file__).resolve().parent.parent / "Models/shapes"
CHOICES = ["one", "two", "three", "four"]


@contextlib.contextmanager
def reviewing(comd, run, *options):
    """Yields a page, and the process that serves it."""
    command = [comd, "review", run, *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            with sync_playwright() as playwright:
                browser = playwright.chromium.launch(executable_path=CHROMIUM)
                page = browser.new_page(viewport={"width": 1000, "height": 760})
                page.set_default_timeout(10 * WAIT)
                page.on("pageerror", lambda error: check("the page has no error", False, error))
                page.goto(process.stdout.readline().strip())
                yield page, process
        finally:
            process.send_signal(signal.SIGINT)
            print(process.stdout.read())


def shown(page):
    """The digest of the image and both answers; None once the page shows the result."""
    page.wait_for_selector(".image img, #result")
    if page.locator("#result").count():
        return None
    answers = [text[1:] for text in page.locator(".pair button").all_text_contents()]
    return page.locator(".image").evaluate("element => element.key"), answers


def press(page, key, decided):
    page.keyboard.press(key)
    page.locator("#count").get_by_text(f"{decided} decided and saved").wait_for()


def enter(page, label, decided):
    page.keyboard.press("n")
    page.keyboard.type(label)
    press(page, "Enter", decided)


def answers_by_digest(labels, images):
    rows = map(json.loads, labels.read_text().splitlines())
    return {
        hashlib.sha256((images / row["image"]).read_bytes()).hexdigest(): row["answer"]
        for row in rows
    }


def play(chosen, options):
    truth = answers_by_digest(chosen.labels, chosen.labels.parent)
    with reviewing(chosen.comd, chosen.run, *options) as (page, _):
        for decided in range(1, chosen.decisions + 1):
            if not (item := shown(page)):
                break
            if chosen.screenshot and decided == 1:
                page.screenshot(path=chosen.screenshot)
            label, answers = truth[item[0]], item[1]
            if label in answers:
                press(page, str(answers.index(label) + 1), decided)
            else:
                enter(page, label, decided)


def test(chosen, folder):
    def comd(*arguments):
        subprocess.run([chosen.comd, *map(str, arguments)], check=True, capture_output=True)

    def labels():
        lines = (run / "review-labels.jsonl").read_text().splitlines()
        return [json.loads(line)["label"] for line in lines]

    run, teacher = folder / "run", MODELS / "teacher"
    comd("shapes", "sample", "--count", 600, "--captions", 0, "--evaluation", 0, "--out", folder)
    # With 12 training images, the student often disagrees.
    task = [
        "--prompt",
        "how many objects are there ?",
        "--choices",
        ",".join(CHOICES),
        "--dir",
        run,
    ]
    task += ["--student", f"{teacher}:16:1", "--max-teacher-requests", 48, "--validation-size", 20]
    comd("run", "--teacher", teacher, "--images", folder / "images", *task)
    with reviewing(chosen.comd, run, "--teacher", teacher) as (page, process):
        first = shown(page)
        text = page.locator("main").inner_text()
        check("it does not say whose answer is which", not {"teacher", "student"} & {*text.split()})
        check("it has no accessibility violation", not Axe().run(page).violations_count)
        press(page, "2", 1)
        check("a key saves its answer as a label at once", labels() == [first[1][1]], labels())
        check("the next image follows", shown(page) != first)
        press(page, "u", 0)
        check(
            "undo returns to the image, and removes its label",
            (shown(page), labels()) == (first, []),
        )
        page.keyboard.press("n")
        page.keyboard.type("lava\n")
        check("an invalid answer is refused", "not one of" in page.locator(".notice").inner_text())
        page.keyboard.press("Escape")
        other = next(name for name in CHOICES if name not in first[1])
        enter(page, other, 1)
        check("a third answer can be typed", labels() == [other], labels())
        second = shown(page)
        page.reload()
        check("a reload keeps the image and the order of its answers", shown(page) == second)
        check("choices cannot both be right", not page.get_by_text("Both are right").count())
        press(page, "t", 2)
        check("an image that nobody can tell gets no label", labels() == [other], labels())
        page.keyboard.press("r")
        result = page.locator("#result").inner_text()
        check("the result counts the decisions", "decided 2 " in result, result)
        check("it says where the person could not tell", "could not tell on 1 " in result, result)
        with page.expect_response("**/suspects/state"):
            page.keyboard.press("w")
        stranger = page.context.browser.new_page()
        stranger.goto(page.url)
        refusal = stranger.locator(".notice").inner_text()
        check("nobody sees the review without a key", "key is missing" in refusal, refusal)
        process.kill()
    with reviewing(chosen.comd, run) as (page, _):
        count = page.locator("#count").get_by_text("decided").inner_text()
        check("the decisions survive kill -9", count.startswith("2 decided"), count)
    review = json.loads((run / "report.json").read_text())["verdict"].get("review", {})
    check("the report has the review", review.get("decisions") == 2, review)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--run")
    parser.add_argument("--labels", type=pathlib.Path)
    parser.add_argument("--decisions", type=int, default=60)
    parser.add_argument("--screenshot")
    chosen, options = parser.parse_known_args()
    if chosen.run:
        play(chosen, options)
    else:
        with tempfile.TemporaryDirectory() as folder:
            test(chosen, pathlib.Path(folder))
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
