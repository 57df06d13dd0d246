#!/usr/bin/env python3
"""Checks that no run is a dead end, whatever its teacher's server has done.

Each seed takes one use of comd: a run with instructions, a run with a prompt, or `comd label`. The
command is started a few times against a server that fails, drops connections, rejects requests or
refuses in words. In between it is killed, and its request limit and budget are raised or lowered.

Then the server recovers. Repeating the command, and doing what its messages advise, has to end with
a student or a certified folder. By the server's own count, no command may exceed its limits.

example: scripts/recovery.py --comd .build/release/comd --seeds 1..15
"""

import argparse
import base64
import collections
import http.server
import json
import os
import pathlib
import random
import re
import shutil
import sys
import tempfile
import threading
import time
import typing

import launcher
from damage import seed_range
from damages.data import png

USES = ["instructions", "prompt", "label"]
MODELS = launcher.TOP / "Models/shapes"
PROMPT = "what covers the ground ?"
BRIGHTNESS = {"sand": 205, "grass": 128, "water": 50}
QUESTIONS = [
    f"{start} the {color} {shape} ?"
    for start in ("where is", "what size has")
    for color in ("red", "green", "blue", "yellow", "pink", "white")
    for shape in ("circle", "square", "triangle", "cross", "diamond")
]
IMAGES = 240
LIMITS = [40, 60, 90, 130, 200]
BUDGETS = [None, None, None, 30, 80, 150]
# A command may wait for a faulty server forever, so it is then killed after this many seconds.
PATIENCE = 8
# How often a user follows advice before giving up.
ADVICE_MAX = 8


class Fault(typing.NamedTuple):
    """What the server does to a fraction of a command's requests, after the first few."""

    kind: str | None = None
    fraction: float = 0
    after: int = 0


class Server(http.server.ThreadingHTTPServer):
    """An OpenAI-compatible teacher, whose replies cost one token each.

    Each command has its own API key, by which the server counts. A request may thus arrive after
    its command was killed.
    """

    request_queue_size = 1024

    def __init__(self, answers, seed):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.answers = answers
        self.random = random.Random(seed)
        self.lock = threading.Lock()
        self.faults = {}
        self.requests = collections.Counter()
        self.rejections = collections.Counter()
        self.cost = collections.Counter()
        self.has_refused = False

    def handle_error(self, request, address):
        if not isinstance(sys.exception(), (ConnectionError, json.JSONDecodeError)):
            super().handle_error(request, address)

    def respond(self, key, request):
        """Counts a request. Returns its status and its text; no status drops the connection."""
        fault = self.faults[key]
        is_affected = self.requests[key] >= fault.after and self.random.random() < fault.fraction
        kind = fault.kind if is_affected else None
        status = {"fails": 500, "drops": None, "rejects": 400}.get(kind, 200)
        # As documented, the one-token tests of an endpoint do not count during an outage.
        is_test = request.get("max_tokens") == 1
        if not (is_test and kind in ("fails", "drops")):
            self.requests[key] += 1
        if status == 200:
            self.cost[key] += 1
        if status == 400:
            self.rejections[key] += 1
        if kind == "refuses":
            self.has_refused = True
            return status, "I can't help with that."
        return status, "hello" if is_test else self.answer(request["messages"][-1]["content"])

    def answer(self, parts):
        """Answers a question about an image. Any other text asks for new questions."""
        text = "\n".join(part["text"] for part in parts if "text" in part).strip()
        if text.startswith(PROMPT) or text in QUESTIONS:
            url = next(part["image_url"]["url"] for part in parts if "image_url" in part)
            return self.answers.get(base64.b64decode(url.partition(",")[2]), "sand")
        count = len(re.findall(r"(?m)^\d+\. ", text))
        if count == 0:
            return self.random.choice(QUESTIONS)
        questions = self.random.sample(QUESTIONS, count)
        return "\n".join(f"{number}. {question}" for number, question in enumerate(questions, 1))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        key = self.headers["Authorization"].removeprefix("Bearer ")
        with self.server.lock:
            status, text = self.server.respond(key, request)
        if status is None:
            self.close_connection = True
            return
        reply = {"error": {"message": "something went wrong"}}
        if status == 200:
            choice = {"message": {"role": "assistant", "content": text}, "finish_reason": "stop"}
            reply = {"choices": [choice], "usage": {"prompt_tokens": 1, "completion_tokens": 0}}
        body = json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def write_images(folder, draw):
    """Writes noisy images of three shades. Returns the answer about each file's content."""
    folder.mkdir()
    answers = {}
    for number in range(IMAGES):
        name = draw.choice(list(BRIGHTNESS))
        pixels = bytes(BRIGHTNESS[name] + draw.randint(-50, 50) for _ in range(16 * 16))
        content = png(16, 16, b"".join(b"\0" + pixels[16 * row :][:16] for row in range(16)))
        (folder / f"{number}.png").write_bytes(content)
        answers[content] = name
    return answers


def arguments_of(use, folder, draw):
    """The arguments that choose a use, and at random one of its variants."""
    classifier = ["--student", f"{MODELS}/teacher:16:1"]
    vlm = ["--student", MODELS / "student", "--max-new-tokens", 8]
    task = ["--prompt", PROMPT, "--choices", ",".join(BRIGHTNESS), "--no-calibration"]
    iterations = ["--iterations", draw.choice([1, 2])]
    if use == "label":
        return ["label", *task, *classifier, "--agreement", 0.9]
    if use == "prompt":
        selection = ["--selection", draw.choice(["random", "margin"])]
        return ["run", *task, *draw.choice([classifier, vlm]), *iterations, *selection]
    count = draw.choice([0, 20, IMAGES])
    if count == 0:
        return ["run", *vlm, *iterations]
    records = [{"image": f"{n}.png", "question": draw.choice(QUESTIONS)} for n in range(count)]
    (folder / "instructions.json").write_text(json.dumps(records))
    return ["run", *vlm, *iterations, "--instructions", "instructions.json"]


class Command(typing.NamedTuple):
    """A start of comd. Its key also names its log."""

    key: str
    dir: str
    limit: int
    budget: int | None


class User:
    """Repeats one command in a folder, with the limits and the --dir that it has at the time."""

    def __init__(self, run, server, arguments, draw):
        self.run = run
        self.server = server
        self.arguments = arguments
        self.draw = draw
        self.dir = "run"
        self.results_from = None
        self.commands = []
        self.story = []
        self.change_limits()

    def change_limits(self):
        self.limit = self.draw.choice(LIMITS)
        self.budget = self.draw.choice(BUDGETS)

    def start(self, fault):
        command = Command(f"command-{len(self.commands) + 1}", self.dir, self.limit, self.budget)
        self.commands.append(command)
        self.server.faults[command.key] = fault
        words = [*self.arguments, "--images", "images", "--dir", self.dir, "--workers", 1]
        words += ["--teacher", self.server.url, "--teacher-model", "m"]
        words += ["--teacher-api-key", "env:TEACHER_KEY", "--teacher-price", "1e6,0"]
        words += ["--max-teacher-requests", self.limit]
        if self.budget:
            words += ["--budget", self.budget]
        if self.results_from:
            words += ["--results-from", self.results_from]
        if self.is_labeling:
            words += ["--out", f"{self.dir}.jsonl"]
        else:
            words += ["--threads", 1]
        environment = os.environ | {"TEACHER_KEY": command.key}
        return self.run.start(command.key, self.run.comd, *words, env=environment)

    @property
    def is_labeling(self):
        return self.arguments[0] == "label"

    @property
    def key(self):
        return self.commands[-1].key

    def suffer(self):
        """Runs the command against a faulty server, and perhaps kills it."""
        kind = self.draw.choice(["fails", "drops", "rejects", "rejects", "refuses", None])
        fault = Fault(kind, self.draw.choice([0.1, 0.4, 1, 1]), self.draw.randrange(60))
        last_request = self.draw.choice([self.draw.randrange(1, 80), sys.maxsize])
        deadline = time.monotonic() + self.draw.choice([PATIENCE * self.draw.random(), PATIENCE])
        process = self.start(fault)

        def is_over():
            return (
                process.poll() is not None
                or self.server.requests[self.key] >= last_request
                or time.monotonic() > deadline
            )

        self.run.wait_until("the kill", is_over, name=self.key, interval=0.002)
        code = process.poll()
        self.run.kill(self.key)
        self.story.append(f"{kind or 'healthy'}: {'killed' if code is None else f'exit {code}'}")
        # The code 2 would mean that the new limits are not accepted.
        if code not in (None, 0, 1):
            raise self.run.error(f"exit code {code}", self.key)

    def recover(self):
        """Runs the command against a healthy server, for as long as it prints advice."""
        for _ in range(ADVICE_MAX):
            process = self.start(Fault())
            self.run.wait_until(
                "the end", lambda p=process: p.poll() is not None, timeout=600, name=self.key
            )
            if process.returncode == 0:
                self.check_output()
            action = self.follow_advice(self.run.log(self.key), has_failed=process.returncode != 0)
            self.story.append(f"exit {process.returncode}" + (f", {action}" if action else ""))
            if action:
                continue
            if process.returncode != 0:
                raise self.run.error("a dead end", self.key)
            return
        raise self.run.error("following the advice does not help", self.key)

    def follow_advice(self, log, has_failed):
        """Does what the error or the summary says. Returns what that is, or None."""
        message = " ".join((log.rpartition("error: ")[2] if has_failed else log).split())
        if not has_failed and "short of the target" not in message:
            if "with a higher limit, another --dir and `--results-from" not in message:
                return None
            self.results_from = self.dir
            self.dir += "-next"
            self.raise_limit()
            self.budget = None
            return "next run"
        if least := re.search(r"max_teacher_requests: .* raise it to at least (\d+)", message):
            self.limit = int(least[1])
            return "higher limit"
        if "raise --max-teacher-requests" in message:
            self.raise_limit()
            if "or --budget" in message:
                self.raise_budget()
            return "higher limit"
        if "raise --budget" in message:
            self.raise_budget()
            return "higher budget"
        if "delete their lines from label/teacher.jsonl" in message:
            (self.run.folder / self.dir / "label/teacher.jsonl").write_text("")
            return "lines deleted"
        # A refusal in words is stored like any reply. Nothing else justifies starting over.
        if self.server.has_refused and re.search("a new --dir|[Ss]tart a new run", message):
            self.server.has_refused = False
            self.dir += "-new"
            return "new run"
        return None

    def raise_limit(self):
        self.limit = 2 * max(self.limit, self.server.requests.total())

    def raise_budget(self):
        if self.budget:
            self.budget = 2 * max(self.budget, self.server.cost.total())

    def check_output(self):
        folder = self.run.folder / self.dir
        if not (folder / "student/model.safetensors").exists():
            raise self.run.error("there is no student", self.key)
        if self.is_labeling:
            lines = folder.with_suffix(".jsonl").read_text().splitlines()
            if sum(json.loads(line)["answer"] in BRIGHTNESS for line in lines) != IMAGES:
                raise self.run.error("not every image has a label", self.key)

    def check_limits(self):
        """A limit covers all commands on a run. Below what was used before, it allows nothing."""
        requests = collections.Counter()
        cost = collections.Counter()
        for key, folder, limit, budget in self.commands:
            # A rejected request has not reached the model.
            counted = self.server.requests[key] - self.server.rejections[key]
            requests[folder] += counted
            cost[folder] += self.server.cost[key]
            if counted and requests[folder] > limit:
                raise self.run.error(f"{requests[folder]} requests exceed {limit}", key)
            if budget and self.server.cost[key] and cost[folder] > budget:
                raise self.run.error(f"a cost of {cost[folder]} exceeds {budget}", key)


def try_seed(comd, use, seed, folder):
    """Returns what has happened, as one line. Raises a RunError if comd is at fault."""
    draw = random.Random(f"{use} {seed}")
    with launcher.Run(comd, folder) as run:
        server = Server(write_images(run.folder / "images", draw), seed)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            user = User(run, server, arguments_of(use, run.folder, draw), draw)
            for _ in range(draw.randint(1, 3)):
                user.suffer()
                if draw.random() < 0.6:
                    user.change_limits()
            user.recover()
        finally:
            server.shutdown()
            server.server_close()
    user.check_limits()
    return "; ".join(user.story)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", required=True, help="path to the comd binary")
    parser.add_argument("--seeds", type=seed_range, default=range(1, 16), help="1..15")
    parser.add_argument("--use", choices=USES, help="try only this use")
    options = parser.parse_args()
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-recovery-"))
    trials = [(use, seed) for seed in options.seeds for use in USES if options.use in (None, use)]
    failures = 0
    for use, seed in trials:
        folder = place / f"{use}-{seed}"
        try:
            print(f"{use} {seed}: {try_seed(options.comd, use, seed, folder)}", flush=True)
            shutil.rmtree(folder)
        except launcher.RunError as error:
            failures += 1
            print(f"{use} {seed} FAILED: {error}", flush=True)
    if failures:
        sys.exit(f"{failures} of {len(trials)} trials failed; their files are in {place}")
    place.rmdir()
    print(f"all {len(trials)} trials recovered")


if __name__ == "__main__":
    main()
