#!/usr/bin/env python3
"""Tests `--teacher human` in a real browser.

usage: human_teacher.py --comd FILE [--screenshot FILE]
       human_teacher.py --comd FILE --labels FILE [--kill-after N,N] label|run OPTION...

Without --labels, it tests the keys on the built-in images. With --labels (JSON Lines with `image`
and `answer`), it plays the person for a command of yours, kills comd after so many answers, starts
it again, and prints the number of decisions.

Requires what dashboard.py does.
"""

import argparse
import contextlib
import json
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

from dashboard import CHROMIUM, WAIT, Axe, check, failures, sync_playwright
from review import MODELS, answers_by_digest

DECISIONS_MAX = 5_000


class Person:
    """Keeps one tab open while a command is started, killed and started again."""

    def __init__(self, page, command, log):
        self.page = page
        self.command = [*map(str, command), "--teacher", "human"]
        self.log = log
        self.url = None

    def start(self):
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self.command, stdout=subprocess.PIPE, stderr=log, text=True
            )
        while not (found := re.search(r"open (http\S+)\n", self.log.read_text())):
            if self.process.poll() is not None:
                sys.exit(self.log.read_text())
            time.sleep(0.1)
        # It changes only if another program has the dashboard's port.
        if found[1] != self.url:
            self.url = found[1]
            self.page.goto(self.url)

    def restart(self):
        self.process.kill()
        self.process.wait()
        notice = self.page.get_by_text("unreachable")
        notice.wait_for()
        self.start()
        notice.wait_for(state="detached")

    def shown(self):
        """Waits for the next image, and returns its digest; None once comd has ended."""
        self.page.wait_for_selector(".image img, #result, .notice:has-text('unreachable')")
        if not self.page.locator(".image img").count():
            return None
        return self.page.locator(".image").evaluate("element => element.key")

    def press(self, key, answered):
        """Returns the line with the count and the last answer."""
        self.page.keyboard.press(key)
        self.page.wait_for_function(
            "start => document.querySelector('#count').textContent.startsWith(start)",
            arg=f"{answered} answered",
        )
        return self.page.locator("#count").inner_text()

    def play(self, truth, kill_after=()):
        """Types each image's label, and returns comd's output."""
        seen, delays = [], []
        image = self.shown()
        while image and len(seen) < DECISIONS_MAX:
            seen.append(image)
            self.page.keyboard.type(truth[image])
            start = time.monotonic()
            self.press("Enter", len(seen))
            if len(seen) in kill_after:
                self.restart()
            image = self.shown()
            delays.append(time.monotonic() - start)
        output = self.process.communicate()[0]
        check("comd succeeds", self.process.returncode == 0, self.log.read_text()[-1000:])
        check("no image is shown twice", len(set(seen)) == len(seen))
        pauses = [round(delay) for delay in delays if delay > 1]
        print(f"{len(seen)} decisions; pauses in seconds: {pauses}")
        print(f"median time from a key to the next image: {statistics.median(delays):.3f} s")
        return output


@contextlib.contextmanager
def teaching(*command):
    with sync_playwright() as playwright, tempfile.TemporaryDirectory() as folder:
        browser = playwright.chromium.launch(executable_path=CHROMIUM)
        page = browser.new_page(viewport={"width": 1000, "height": 760})
        page.set_default_timeout(30 * WAIT)
        page.on("pageerror", lambda error: check("the page has no error", False, error))
        person = Person(page, command, pathlib.Path(folder) / "log")
        person.start()
        try:
            yield person
        finally:
            person.process.kill()
            person.process.wait()


def test_keys(person, screenshot):
    page = person.page
    first = person.shown()
    check("it has no accessibility violation", not Axe().run(page).violations_count)
    check("a digit chooses its class", person.press("2", 1).endswith("water"))
    check("the next image follows", person.shown() != first)
    person.press("ArrowLeft", 0)
    check("undo returns to the image", person.shown() == first)
    page.keyboard.type("\nlava\n")
    check("an unknown class is not saved", page.get_by_text("No class matches").is_visible())
    page.keyboard.press("Escape")
    page.keyboard.type("s")
    if screenshot:
        page.screenshot(path=screenshot)
    page.keyboard.press("ArrowDown")
    check("letters and arrows choose a class", person.press("Enter", 1).endswith("stars"))
    person.shown()
    check("the person may not be able to tell", person.press("?", 2).endswith("can't tell"))
    stranger = page.context.browser.new_page()
    stranger.goto(page.url)
    refusal = stranger.locator(".notice").inner_text()
    check("nobody sees the images without the operator key", "key is missing" in refusal, refusal)
    stranger.close()
    person.press("Control+z", 1)
    person.press("Control+z", 0)


def test(chosen, folder):
    def comd(*arguments):
        subprocess.run([chosen.comd, *map(str, arguments)], check=True, capture_output=True)

    images, model = folder / "images", MODELS / "teacher"
    prompt = ["--prompt", "what covers the ground ?"]
    choices = ["--choices", "sand,water,grass,stars"]
    comd("shapes", "sample", "--count", 400, "--captions", 0, "--evaluation", 0, "--out", folder)
    comd("predict", model, images, *prompt, *choices, "--out", folder / "truth.jsonl")
    truth = answers_by_digest(folder / "truth.jsonl", images)
    task = [*prompt, "--images", images, "--student", f"{model}:48"]

    with teaching(chosen.comd, "label", *task, *choices, "--out", folder / "a.jsonl") as person:
        test_keys(person, chosen.screenshot)
        output = person.play(truth, kill_after=(30, 115))
    check("the certificate is about accuracy", "accuracy is at least" in output, output)

    limit = ["--max-teacher-requests", 100]
    with teaching(chosen.comd, "run", *task, *choices, *limit, "--dir", folder / "run") as person:
        output = person.play(truth)
    check("the verdict is about accuracy", "Its accuracy is" in output, output)

    fields = {"stars": {"type": "integer", "minimum": 0, "maximum": 3}, "wet": {"type": "boolean"}}
    schema = folder / "schema.json"
    schema.write_text(json.dumps({"type": "object", "properties": fields}))
    with teaching(chosen.comd, "run", *task, "--schema", schema, "--dir", folder / "two") as person:
        person.shown()
        person.page.keyboard.type("2tr")
        line = person.press("Enter", 1)
    answer = json.loads(line.partition("answer: ")[2])
    check("a schema is answered field by field", answer == {"stars": 2, "wet": True}, answer)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--labels", type=pathlib.Path)
    parser.add_argument("--kill-after", type=lambda text: [*map(int, text.split(","))], default=[])
    parser.add_argument("--screenshot")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    chosen = parser.parse_args()
    if chosen.labels:
        truth = answers_by_digest(chosen.labels, chosen.labels.parent)
        with teaching(chosen.comd, *chosen.command) as person:
            print(person.play(truth, chosen.kill_after))
    else:
        with tempfile.TemporaryDirectory() as folder:
            test(chosen, pathlib.Path(folder))
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
