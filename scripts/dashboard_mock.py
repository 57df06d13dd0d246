"""A mock coordinator with synthetic data, for dashboard.py and for dashboard development.

usage: dashboard_mock.py [--port 7790] [--data usual|begun|many|odd|finished] [--key KEY]
"""

import argparse
import contextlib
import functools
import hashlib
import http.server
import json
import pathlib
import random
import struct
import time
import urllib.parse
import zlib

FILES = pathlib.Path(__file__).resolve().parent.parent / "Sources/CommandLine/CPages/files"
SCREENS = ["/", "/examples", "/workers", "/history"]
TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript",
         ".svg": "image/svg+xml", ".txt": "text/plain"}  # fmt: skip
POLICY = (
    "default-src 'none'; connect-src 'self'; img-src 'self' blob:; script-src 'self'; "
    "style-src 'self'; frame-ancestors 'none'"
)
PAGE = 20
HOUR = 3600
TASKS = ["conversation", "detail", "reasoning"]
KINDS = ["adversarial", "popular", "random"]
SUBJECTS = ["the dog", "the red car", "the woman with the umbrella", "the sign", "the bicycle"]
QUESTION_TEMPLATES = [
    "What is {} doing?",
    "How many others are beside {}?",
    "Is {} left of the tree?",
    "Describe {} and what is around it.",
    "Why might {} be here?",
]
LOST = "left: silent for 6.1 s"
ODD = "x" * 300
ARABIC = "ما لون السيارة التي تقف أمام المبنى؟"


@functools.cache
def image(digest):
    """A PNG of a disc on a colored background, different for each digest."""
    red, green, blue, x, y, radius = bytes.fromhex(digest)[:6]
    width, height = 240, 180
    x, y, radius = 40 + x % 160, 40 + y % 100, 20 + radius % 40
    rows = []
    for row in range(height):
        ground = bytes([red // 2 + 90, green // 2 + 90, blue // 2 + row // 2])
        half = int(max(0, radius**2 - (row - y) ** 2) ** 0.5)
        disc = bytes([blue, red, green]) * (2 * half)
        line = ground * (x - half) + disc + ground * (width - x - half)
        rows.append(b"\0" + line[: 3 * width])

    def chunk(kind, data):
        return (
            struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))
        )

    head = struct.pack(">2I5B", width, height, 8, 2, 0, 0, 0)
    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", head)
            + chunk(b"IDAT", zlib.compress(b"".join(rows))) + chunk(b"IEND", b""))  # fmt: skip


class Run:
    """The API responses for a mock run."""

    def __init__(self, data):
        self.data = data
        self.began = time.time() - 2.2 * HOUR
        self.paused = False
        self.commands = []
        self.examples = {iteration: self.judged(iteration) for iteration in (1, 2)}

    def judged(self, iteration):
        chance = random.Random(iteration)
        found = []
        for place in range(87):
            id = 100 * iteration + place
            question = chance.choice(QUESTION_TEMPLATES).format(chance.choice(SUBJECTS))
            example = {
                "id": id, "question": question, "task": TASKS[place % 3],
                "pictures": [hashlib.sha256(question.encode()).hexdigest()],
                "written": [], "written_ids": [],
                "teacher": "It stands beside the road and looks at the people who cross it. " * 3,
                "student": "It is near the road.",
                "teacher_first": [chance.randint(5, 10), chance.randint(2, 9)],
                "student_first": [chance.randint(4, 10), chance.randint(2, 10)]}  # fmt: skip
            example["difficulty"] = round(chance.random() * 0.6, 3)
            example["is_difficult"] = example["difficulty"] >= 0.3
            if iteration == 1 and example["is_difficult"]:
                example |= {"written": ["What could happen next?"], "written_ids": [id + 100]}
            if iteration == 2 and place < 60:
                example |= {"parent": "What is the dog doing?", "parent_id": id - 100}
            found.append(example)
        if self.data == "odd":
            found[0] |= {"question": ODD, "teacher": ODD, "student": None, "pictures": ["0" * 64]}
            found[1] |= {"question": ARABIC, "teacher": ARABIC, "student": ARABIC}
            found[2] |= {"question": "<img src=x onerror=alert(1)>", "pictures": []}
        return found

    def status(self):
        if self.data == "begun":
            return self.begun()
        done = 600 + int(time.time() * 3) % 300
        status = {
            "run": "flickr", "phase": "assessing 2", "iterations": 4, "paused": self.paused,
            "jobs": {"waiting": 984 - done, "leased": 16, "done": done, "quarantined": 1,
                     "speculated": 2, "reassigned": 3},
            "jobs_per_second": 3.2, "eta_seconds": (1000 - done) / 3.2, "run_eta_seconds": 9300,
            "run_progress": 0.41, "tuning_pool": 400, "cache_pool": 900, "judged": 310,
            "difficult": 95, "workers": self.workers(),
            "away": [{"name": "w3", "doing": "has left: silent for 6.1 s"}],
            "waiting_for": f"{984 - done} jobs queued, 16 leased",
            "troubles": ["w5 cannot read an image of job 4711: no space left on device"],
            "recent": [{"at": self.began + 1000 * place, "what": what} for place, what in enumerate(
                ["w3 joined", "tuning 1 ended", f"w3 {LOST}", "assessing 2 began"])],
            "servers": [{"role": "teacher", "requests": 3210, "prompt_tokens": 1_234_000,
                         "reply_tokens": 345_000, "cost": 1.27}]}  # fmt: skip
        if self.data == "finished":
            for name in ["run_eta_seconds", "eta_seconds", "jobs_per_second", "troubles"]:
                del status[name]
            status |= {
                "phase": "finished",
                "run_progress": 1,
                "waiting_for": "4 iterations are done",
            }
        if self.data == "odd":
            status |= {"run": ODD, "troubles": [ODD], "waiting_for": ODD, "away": None,
                       "servers": None}  # fmt: skip
            del status["run_eta_seconds"], status["run_progress"], status["eta_seconds"]
        return status

    def begun(self):
        return {
            "run": "flickr", "phase": "preparing", "iterations": 4, "paused": False,
            "jobs": dict.fromkeys(
                ["waiting", "leased", "done", "quarantined", "speculated", "reassigned"], 0),
            "tuning_pool": 0, "cache_pool": 0, "judged": 0, "difficult": 0, "workers": [],
            "waiting_for": "loading models and data", "recent": []}  # fmt: skip

    def workers(self):
        last = 1000 if self.data == "many" else 8
        names = [f"w{place}" for place in range(1, last + 1) if place != 3]
        workers = []
        for place, name in enumerate(names):
            chance = random.Random(name)
            workers.append({
                "name": name, "incarnation": f"{place + 30:x}", "health": "alive",
                "silent_seconds": round(time.time() * 3 % 1, 1), "threads": 8,
                "memory_bytes": 32 << 30, "holding": 2, "accepted": 400 + chance.randint(0, 99),
                "busy_seconds": 6100 + place, "dropped": 0, "doing": "holds 2 jobs",
                "speed": round(0.9 + chance.random() / 5, 2)})  # fmt: skip
        workers[5] |= {"threads": 2, "speed": 0.24, "accepted": 102}
        workers[3] |= {
            "health": "suspect",
            "silent_seconds": 4.2,
            "doing": "no heartbeat for 4.2 s",
        }
        if self.data == "odd":
            workers[0] |= {"name": ODD, "doing": ODD, "speed": None, "memory_bytes": None}
        return workers

    def history(self):
        if self.data == "begun":
            began = time.time() - 5
            return {"phases": [{"name": "preparing", "at": began}], "events": [], "throughput": [],
                    "interval_seconds": 0, "loss": []}  # fmt: skip
        lengths = [("preparing", 60), ("evaluating 0", 400), ("answering 1", 900),
                   ("tuning 1", 1500), ("evaluating 1", 420), ("assessing 1", 1100),
                   ("augmenting 1", 500), ("answering 2", 600), ("tuning 2", 1300),
                   ("evaluating 2", 430)]  # fmt: skip
        phases, at = [], self.began
        for name, seconds in lengths:
            phases.append({"name": name, "at": at, "seconds": seconds})
            at += seconds
        phases.append({"name": "finished" if self.data == "finished" else "assessing 2", "at": at})
        events = [(20 + 9 * place, "worker", f"w{place}", "joined") for place in range(1, 9)]
        events += [
            (2300, "worker", "w3", LOST),
            (2900, "worker", "w3", "joined"),
            (5200, "worker", "w3", LOST),
        ]
        for name, start in [("tuning 1", 1360), ("tuning 2", 5480)]:
            events += [
                (start + 400 * epoch, "training", name, f"epoch {epoch} ended")
                for epoch in (1, 2, 3)
            ]
        chance = random.Random(1)
        first = self.began // 60 * 60
        moments = range(int(first), int(time.time()), 60)
        throughput = [{"at": at, "jobs": self.speed(phases, at, chance)} for at in moments]
        return {
            "phases": phases,
            "events": [{"at": self.began + at, "kind": kind, "subject": subject, "what": what}
                       for at, kind, subject, what in sorted(events)],
            "throughput": [each for each in throughput if each["jobs"]], "interval_seconds": 60,
            "loss": [{"training": iteration, "step": step, "loss": round(
                2 / (1 + step / 12) + 0.6 - iteration / 10 + chance.random() / 9, 3)}
                for iteration in (1, 2) for step in range(1, 61)]}  # fmt: skip

    def speed(self, phases, at, chance):
        phase = [phase["name"] for phase in phases if phase["at"] <= at + 30][-1:]
        idle = not phase or phase[0].split()[0] in ("preparing", "tuning", "finished")
        return 0 if idle else chance.randint(150, 200)

    def report(self):
        if self.data == "begun":
            return {}

        def result(set, subject, *accuracies):
            names = KINDS if set == "pope" else ["counting", "text", "colours"]
            shares = {name: part / 100 for name, part in zip(names, accuracies, strict=True)}
            return {"set": set, "subject": subject, "accuracy": sum(accuracies) / 300, "items": 300,
                    "by_category": shares}  # fmt: skip

        def iteration(index, tuning, cache, difficult, written, loss, *evaluations):
            return {"index": index, "pools": {"tuning": tuning, "cache": cache},
                    "assessment": {"judged": 87, "difficult": difficult, "order_consistent": 0.92},
                    "augmentation": {"accepted": written}, "tuning": {"loss_last": loss},
                    "evaluations": evaluations}  # fmt: skip

        return {
            "first_evaluations": [
                result("pope", "student", 52, 50, 51), result("mme", "student", 22, 9, 35),
                result("pope", "student-blind", 50, 49, 52),
                result("mme", "student-blind", 2, 8, 3),
                result("pope", "teacher", 81, 86, 90), result("mme", "teacher", 70, 80, 91)],
            "iterations": [
                iteration(1, 200, 500, 41, 300, 0.81, result("pope", "student", 66, 62, 70),
                          result("pope", "student-blind", 51, 50, 49),
                          result("mme", "student", 31, 22, 52)),
                iteration(2, 400, 900, 38, 400, 0.66, result("pope", "student", 48, 68, 77),
                          result("pope", "student-blind", 49, 53, 50),
                          result("mme", "student", 28, 41, 60))]}  # fmt: skip

    def chosen(self, query):
        if self.data == "begun":
            return {}
        iteration = int(query.get("iteration", 2))
        found = self.examples.get(iteration, [])
        if "id" in query:
            found = [each for each in found if each["id"] == int(query["id"])]
        if "difficult" in query:
            found = [each for each in found if each["is_difficult"]]
        found = [each for each in found if query.get("task", each["task"]) == each["task"]
                 and query.get("text", "").lower() in each["question"].lower()]  # fmt: skip
        if query.get("order") == "difficulty":
            found = sorted(found, key=lambda each: -each["difficulty"])
        if query.get("order") == "disagreement":
            found = sorted(
                found,
                key=lambda each: -abs(lead(each["teacher_first"]) - lead(each["student_first"])),
            )
        offset = int(query.get("offset", 0))
        return {"examples": found[offset : offset + PAGE], "total": len(found),
                "iteration": iteration, "newest": 2, "tasks": TASKS}  # fmt: skip

    def command(self, asked):
        self.commands.append(asked)
        if asked["command"] in ("pause", "resume"):
            self.paused = asked["command"] == "pause"
        return {"done": True}


def lead(scores):
    return scores[0] - scores[1]


def serve(data="usual", key=None, port=0):
    """Returns a local server for a mock run, which is available as `server.run`.

    With `key`, requests must be authenticated, as those to a real dashboard must.
    """
    run = Run(data)

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def log_message(self, *_):
            pass

        def reply(self, body, kind="application/json", code=200):
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
            self.send_response(code)
            self.send_header("Content-Type", f"{kind}; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Content-Security-Policy", POLICY)
            with contextlib.suppress(ConnectionError):  # The browser disconnected.
                self.end_headers()
                self.wfile.write(body)

        def do_GET(self):
            path, _, query = self.path.partition("?")
            query = dict(urllib.parse.parse_qsl(query))
            file = FILES / ("index.html" if path in SCREENS else path[1:])
            if "/" not in path[1:] and file.is_file():
                return self.reply(file.read_bytes(), TYPES[file.suffix])
            if key and self.headers["Authorization"] != f"Bearer {key}":
                return self.reply({"error": "a key is required"}, code=401)
            if path.startswith("/picture/") and int(path[9:], 16):
                return self.reply(image(path[9:]), "image/png")
            answers = {
                "/status.json": run.status,
                "/history.json": run.history,
                "/report.json": run.report,
                "/examples.json": lambda: run.chosen(query),
                "/explain.json": lambda: {"lines": [f"{query['subject']}: holds 2 jobs"]},
            }
            if path not in answers:
                return self.reply({"error": "not found"}, code=404)
            self.reply(answers[path]())

        def do_POST(self):
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if not self.headers["Authorization"]:
                return self.reply({"error": "a key is required"}, code=401)
            self.reply(run.command(asked))

    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    server.daemon_threads = True
    server.run = run
    return server


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__.split("usage: ")[1])
    parser.add_argument("--port", type=int, default=7790)
    parser.add_argument("--data", default="usual")
    parser.add_argument("--key")
    given = parser.parse_args()
    print(f"http://localhost:{given.port}/", flush=True)
    serve(given.data, given.key, given.port).serve_forever()
