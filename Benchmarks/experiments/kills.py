#!/usr/bin/env python3
"""Kills `comd run`, `predict` and `serve` at random moments, and checks the teacher's bill.

usage: kills.py [--comd FILE] [--kills 50] [--seed 1]

The teacher is a server that counts every request, probes too. After each kill:
- comd's ledger has at least as many requests as the server has got;
- neither the limit on requests nor the budget is exceeded;
- a request is sent again only if it was in flight: its reply had not been sent, or was so recent
  that it may not have been read and stored. The oldest such reply is reported.
"""

import argparse
import base64
import collections
import concurrent.futures
import contextlib
import hashlib
import http.client
import http.server
import json
import os
import pathlib
import random
import re
import signal
import sqlite3
import subprocess
import tempfile
import threading
import time
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
CHOICES = ["sand", "water", "grass", "stars"]
TASK = ["--prompt", "what covers the ground ?", "--choices", ",".join(CHOICES), "--no-calibration"]
# A reply that is older than this at a kill has to be in the ledger.
STORING_SECONDS = 0.25


class Teacher(http.server.ThreadingHTTPServer):
    """Each request costs 1 at the price `1e5,0`. `replied` has, for each image, the number of
    the process that asked last and the time of the reply; `kills` has when each process ended."""

    daemon_threads, request_queue_size = True, 1024

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.lock, self.requests = threading.Lock(), 0
        self.asked, self.replied, self.ages = collections.Counter(), {}, []
        self.kills = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        pass


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        teacher, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        found = re.search(rb'base64,([^"]*)', body)
        image = hashlib.sha256(found[1]).digest() if found and b"Hello" not in body[-300:] else None
        with teacher.lock:
            teacher.requests += 1
            if image and teacher.asked[image]:
                # How long before its process ended was the last reply sent?
                start, replied = teacher.replied[image]
                teacher.ages.append([*teacher.kills, float("inf")][start] - replied)
            delay = random.uniform(0.05, 0.4)
            teacher.asked[image] += 1
            teacher.replied[image] = (len(teacher.kills), time.monotonic() + delay)
        time.sleep(delay)
        message = {"content": CHOICES[image[0] % 4] if image else "Hi"}
        usage = {"prompt_tokens": 10, "completion_tokens": 1}
        reply = json.dumps({"choices": [{"message": message}], "usage": usage}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


def ledger_requests(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        return db.execute("SELECT coalesce(sum(requests), 0) FROM totals").fetchone()[0]


def be_clients(process, log, images):
    """Asks `comd serve` about every image, then stops it."""
    while not (found := re.search(r"serving .* at (\S+)", log.read_text())):
        if process.poll() is not None:
            return
        time.sleep(0.02)

    def ask(image):
        url = "data:image/png;base64," + base64.b64encode(image.read_bytes()).decode()
        content = [{"type": "image_url", "image_url": {"url": url}}]
        body = json.dumps({"messages": [{"role": "user", "content": content}]}).encode()
        with contextlib.suppress(OSError, http.client.HTTPException):
            urllib.request.urlopen(found[1] + "/chat/completions", body, timeout=60).read()

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(ask, images))
    process.send_signal(signal.SIGINT)


def trial(comd, name, kills, draw):
    """Runs one command in the current folder until it ends by itself, and returns the findings."""
    teacher, limit = Teacher(), 500
    endpoint = ["--teacher-model", "m", "--teacher-price", "1e5,0"]
    by_count, by_cost = ["--max-teacher-requests", str(limit)], ["--budget", str(limit + 0.5)]
    fallback = ["unsure", "--fallback", teacher.url, "--threads", "1"]
    training = ["--student", "student", "--images", "photos", "--dir", "run", "--workers", "1"]
    arguments, ledger = {
        "run": (["run", "--teacher", teacher.url, *training, *TASK, *by_count], "run/run.sqlite"),
        "predict": (
            ["predict", teacher.url, "photos", *TASK, "--out", "a.jsonl", *by_cost],
            "a.teacher.ledger",
        ),
        "predict --fallback": (
            ["predict", *fallback, "photos", "--out", "b.jsonl", *by_count],
            "b.teacher.ledger",
        ),
        "serve": (["serve", *fallback, "--port", "0", *by_cost], "teacher-answers.ledger"),
    }[name]
    log, signals = pathlib.Path("log"), collections.Counter()
    while True:
        with log.open("w") as file:
            process = subprocess.Popen(
                [comd, *arguments, *endpoint], stdout=file, stderr=file, process_group=0
            )
        if name == "serve":
            images = sorted(pathlib.Path("photos").iterdir())
            threading.Thread(target=be_clients, args=(process, log, images), daemon=True).start()
        is_last = len(teacher.kills) == kills
        target = teacher.requests + draw.randint(1, 3 * limit // (2 * kills + 4))
        deadline = time.monotonic() + 300
        while process.poll() is None and (is_last or teacher.requests < target):
            assert time.monotonic() < deadline, f"{name} hangs: {log.read_text()[-500:]}"
            time.sleep(0.002)
        if process.poll() is None:
            time.sleep(draw.uniform(0, 0.1))
            chosen = draw.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGHUP, signal.SIGINT])
            os.killpg(process.pid, chosen)
            signals[chosen.name] += 1
        else:
            is_last = True
        status = process.wait(60)
        ended = time.monotonic()
        time.sleep(0.5)  # for what it sent last
        teacher.kills.append(ended)
        assert teacher.requests <= ledger_requests(ledger) <= limit, (name, teacher.requests)
        if is_last:
            break
    assert max(teacher.ages, default=0) < STORING_SECONDS, (name, sorted(teacher.ages)[-5:])
    return {
        "command": name,
        "signals": dict(signals),
        "limit": limit,
        "server": teacher.requests,
        "ledger": ledger_requests(ledger),
        "repeated": len(teacher.ages),
        "of_them_replied": sum(age > 0 for age in teacher.ages),
        "oldest_reply_ms": round(1000 * max([0, *teacher.ages])),
        "status": status,
    }


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", default=HERE.parent.parent / ".build/release/comd")
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--seed", type=int, default=1)
    chosen = parser.parse_args()
    comd, draw = pathlib.Path(chosen.comd).resolve(), random.Random(chosen.seed)
    names = ["serve", "run", "predict", "predict --fallback"]
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        subprocess.run([comd, "shapes", "tutorial", "--out", "."], check=True, capture_output=True)
        # With this card, the fallback gets every image.
        card = {"prompt": TASK[1], "choices": CHOICES, "max_new_tokens": 8, "precision": "f32"}
        validation = {"agreed": [1] * 80, "disagreed": [1] * 20}
        card |= {"teacher_calibration": False, "validation": validation}
        subprocess.run(["cp", "-r", "student", "unsure"], check=True)
        pathlib.Path("unsure/comd_task.json").write_text(json.dumps(card))
        for place, name in enumerate(names):
            kills = len(range(place, chosen.kills, len(names)))
            print(json.dumps(trial(comd, name, kills, draw)), flush=True)


if __name__ == "__main__":
    main()
