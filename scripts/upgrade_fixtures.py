#!/usr/bin/env python3
"""Has a release of comd write the folders with which python/tests/test_upgrades.py tests upgrades.

Each run has a stand-in teacher on loopback, whose answers are invented. Some runs are killed. All
are packed into one archive, with their inputs and with a list of the requests that each has paid
for. The commands name every file below /proc/self/cwd, so the runs have no path of this machine,
and resume wherever the archive is unpacked.

example: scripts/upgrade_fixtures.py --comd old/.build/release/comd
"""

import argparse
import base64
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import random
import re
import shutil
import signal
import sqlite3
import subprocess
import tarfile
import tempfile
import threading
import time
import typing
from collections.abc import Callable, Iterator

import launcher
from damages.data import png

FIXTURES = launcher.TOP / "Tests/Fixtures/EarlierVersions"
HERE = "/proc/self/cwd"
# Stands for the unpacked archive's folder in the few files for which comd resolves links.
PLACEHOLDER = "{folder}"
PROMPT = "what covers the ground ?"
BRIGHTNESS = {"sand": 205, "grass": 128, "water": 50}
# An answer that 4.0 has cut short in its lists.
SIGN = ("what does the sign say ?", "DANGER: deep water")
QUESTIONS = [PROMPT, "what is at the top ?", "what is in the corner ?", SIGN[0]]
WORDS = ["red", "green", "blue", "yellow", "pink", "white", "circle"]
WORDS += ["square", "cross", "star", "ring", "line", "dot", "box"]

TEACHER = ["--teacher", "env:TEACHER_URL", "--teacher-model", "m"]
COMMON = [*TEACHER, "--images", f"{HERE}/images", "--workers", "1"]
CHOICES = ["--prompt", PROMPT, "--choices", ",".join(BRIGHTNESS), "--no-calibration"]
CLASSIFIER = ["--student", f"{HERE}/model:8:1"]
VLM = ["--student", f"{HERE}/model", "--max-new-tokens", "8", "--resolution", "original"]
TASK = ["run", *COMMON, *CHOICES, *CLASSIFIER, "--max-teacher-requests", "60"]
VLM_TASK = ["run", *COMMON, *CHOICES, *VLM, "--max-teacher-requests", "60"]
VLM_TASK += ["--validation-size", "24"]
LABEL = ["label", *COMMON, *CHOICES, *CLASSIFIER, "--agreement", "0.97"]
ONLY_IMAGES = ["run", *COMMON, *VLM, "--max-teacher-requests", "120"]
OPEN_ENDED = [*ONLY_IMAGES, "--instructions", f"{HERE}/instructions.json"]
CONFIG = f"""\
models:
  teacher: {{endpoint: "env:TEACHER_URL", model: m}}
  student: {{path: model}}
data: {{images: images}}
task: {{prompt: "{PROMPT}", choices: [sand, grass, water], calibration: false}}
finetune: {{save_steps: 5}}
"""


class Scenario(typing.NamedTuple):
    """A command, and a query of its run's database that becomes true when it is to be killed."""

    arguments: list[str]
    kill_when: str | None = None

    def command(self, name: str) -> list[str]:
        out = ["--out", f"{HERE}/{name}.jsonl"] if self.arguments[0] == "label" else []
        return [*self.arguments, "--dir", f"{HERE}/{name}", *out]


def answered(count: int, phase: str) -> str:
    """True once the teacher has answered so many jobs of a phase."""
    return f"""
        SELECT count(*) >= {count} FROM run, jobs JOIN results USING (address)
        WHERE {phase} AND jobs.id >= phase_start AND role <> 'student'"""


# 3.0 certifies after its run has finished, and without jobs.
CERTIFYING = """
    SELECT count(*) >= 5 FROM charges WHERE at > (
        SELECT min(at) FROM events WHERE subject IN ('finished', 'certifying'))"""
ANSWERING = "phase = 'answering' AND iteration = 1"
HAS_CHECKPOINT = "SELECT count(*) FROM checkpoints"
SCENARIOS = {
    "task-finished": Scenario(TASK),
    "task-answering": Scenario(TASK, answered(10, ANSWERING)),
    "vlm-task-finished": Scenario(VLM_TASK),
    "vlm-task-training": Scenario(
        ["run", "--config", f"{HERE}/task.yaml", "--workers", "1"], HAS_CHECKPOINT
    ),
    "label-finished": Scenario(LABEL),
    "label-answering": Scenario(LABEL, answered(10, ANSWERING)),
    "label-certifying": Scenario(LABEL, CERTIFYING),
    "open-finished": Scenario(OPEN_ENDED),
    "open-answering": Scenario(OPEN_ENDED, answered(4, ANSWERING)),
    "open-training": Scenario(OPEN_ENDED, "SELECT count(*) FROM steps"),
    "open-bootstrapping": Scenario(ONLY_IMAGES, answered(5, "phase = 'bootstrapping'")),
    "open-augmenting": Scenario(ONLY_IMAGES, answered(4, "phase = 'augmenting'")),
    "open-iterating": Scenario(
        [*OPEN_ENDED, "--iterations", "2"], "SELECT count(*) FROM trainings WHERE iteration = 2"
    ),
}
PREDICT = ["predict", f"{HERE}/vlm-task-finished/student", f"{HERE}/images"]
FALLBACK = [*PREDICT, "--fallback", "env:TEACHER_URL", "--teacher-model", "m"]
FALLBACK += ["--agreement", "0.8", "--out", f"{HERE}/predictions.jsonl"]


class Teacher(http.server.ThreadingHTTPServer):
    """An OpenAI-compatible endpoint that lists what it is paid for, and can stop answering."""

    request_queue_size = 1024

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder = folder
        self.classes = {
            path.read_bytes(): path.stem.partition("-")[2] for path in (folder / "images").iterdir()
        }
        self.lock = threading.Lock()
        self.replies = 0
        # A digest of each request's images and text, whatever its seed or its format of reply.
        self.paid: list[str] = []
        self.is_silent: Callable[[], bool] = lambda: False

    def start(self, comd: str, arguments: list[str], **options: typing.Any) -> subprocess.Popen:
        url = f"http://127.0.0.1:{self.server_port}/v1"
        return subprocess.Popen(
            [comd, *arguments],
            cwd=self.folder,
            env=os.environ | {"TEACHER_URL": url},
            start_new_session=True,
            **options,
        )

    def handle_error(self, request: object, address: object) -> None:
        """Killed commands leave their connections."""

    def reply(self, request: dict[str, typing.Any]) -> str:
        self.replies += 1
        if request.get("max_tokens") == 1:
            return "hello"
        parts = request["messages"][-1]["content"]
        text = "\n".join(part["text"] for part in parts if "text" in part).strip()
        urls = [part["image_url"]["url"] for part in parts if "image_url" in part]
        digest = hashlib.sha256("".join([text, *urls]).encode()).hexdigest()[:16]
        self.paid.append(digest)
        ground = self.classes.get(base64.b64decode(urls[0].partition(",")[2]), "sand")
        draw = random.Random(digest)

        def answer(question: str) -> str:
            return SIGN[1] if question == SIGN[0] else ground

        def new_question() -> str:
            return "what is beside the {} {} {} ?".format(*draw.sample(WORDS, 3))

        if text.startswith("what "):
            return answer(text)
        lines = re.findall(r"(?m)^\d+\. (.*)", text)
        if "Write the answer to each" in text:
            lines = [answer(question) for question in lines]
        elif '"Answer:"' in text:
            lines = [f"{new_question()} Answer: {ground}" for _ in lines]
        else:
            lines = [new_question() for _ in lines]
        return "\n".join(f"{n}. {line}" for n, line in enumerate(lines, 1)) or new_question()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Teacher

    def log_message(self, *_: object) -> None:
        pass

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with self.server.lock:
            text = None if self.server.is_silent() else self.server.reply(request)
        if text is None:
            self.rfile.read()
            self.close_connection = True
            return
        choice = {"message": {"role": "assistant", "content": text}, "finish_reason": "stop"}
        usage = {"prompt_tokens": 1, "completion_tokens": 1}
        body = json.dumps({"choices": [choice], "usage": usage}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def serving(folder: pathlib.Path) -> Iterator[Teacher]:
    with Teacher(folder) as teacher:
        threading.Thread(target=teacher.serve_forever, daemon=True).start()
        try:
            yield teacher
        finally:
            teacher.shutdown()


def write_inputs(folder: pathlib.Path) -> None:
    """Writes noisy images of three shades, questions about some, and a tiny untrained model."""
    draw = random.Random(1)
    (folder / "images").mkdir()
    names = [f"{number:03}-{draw.choice(list(BRIGHTNESS))}" for number in range(200)]
    for name in names:
        pixels = bytes(BRIGHTNESS[name[4:]] + draw.randint(-50, 50) for _ in range(8 * 8))
        rows = b"".join(b"\0" + pixels[8 * row :][:8] for row in range(8))
        (folder / f"images/{name}.png").write_bytes(png(8, 8, rows))
    records = [{"image": f"{name}.png", "question": q} for name in names[:10] for q in QUESTIONS]
    (folder / "instructions.json").write_text(json.dumps(records))
    (folder / "task.yaml").write_text(CONFIG)
    shutil.copytree(FIXTURES / "shrunk-smolvlm", folder / "model")


def query(run: pathlib.Path, sql: str) -> int:
    """The number that a query of a running command's database returns; 0 if it has no tables."""
    try:
        with contextlib.closing(sqlite3.connect(f"file:{run}/run.sqlite?mode=ro", uri=True)) as db:
            return int(db.execute(sql).fetchone()[0])
    except sqlite3.OperationalError:
        return 0


def run_until_killed(comd: str, name: str, scenario: Scenario, teacher: Teacher) -> None:
    """Kills a command when its moment has come, and it has stored every reply that it was sent."""
    run = teacher.folder / name
    process = teacher.start(comd, scenario.command(name))

    def is_due() -> bool:
        return query(run, scenario.kill_when or "") > 0

    def is_silent() -> bool:
        # One reply at a time, so that the moment is not overrun.
        while query(run, "SELECT count(*) FROM charges") < teacher.replies:
            time.sleep(0.002)
        return is_due()

    teacher.is_silent = is_silent
    while not is_due() or query(run, "SELECT count(*) FROM charges") < teacher.replies:
        if process.poll() is not None:
            raise SystemExit(f"{name} has ended before it could be killed")
        time.sleep(0.005)
    workers = json.loads((run / "pids.json").read_text())["workers"].values()
    for pid in [process.pid, *workers]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    process.wait()


def record(comd: str, folder: pathlib.Path) -> None:
    paid = {}
    for name, scenario in [*SCENARIOS.items(), ("predictions", None)]:
        print(f"== {name}", flush=True)
        with serving(folder) as teacher:
            if scenario and scenario.kill_when:
                run_until_killed(comd, name, scenario, teacher)
            elif teacher.start(comd, scenario.command(name) if scenario else FALLBACK).wait():
                raise SystemExit(f"{name} has failed")
            paid[name] = teacher.paid
    (folder / "paid.json").write_text(json.dumps(paid))


def remove_machine(folder: pathlib.Path) -> None:
    """Removes private keys, logs and workers' caches, and checks that no file names the folder."""
    for pattern in ["*/keys", "*/workers"]:
        for path in folder.glob(pattern):
            shutil.rmtree(path)
    for pattern in [
        "*/coordinator.log",
        "*/coordinator.json",
        "*/pids.json",
        "*/lock.owner",
        "*/dashboard.json",
    ]:
        for path in folder.glob(pattern):
            path.unlink()
    for path in folder.rglob("*.settings"):
        path.write_text(path.read_text().replace(str(folder), PLACEHOLDER))
    for path in folder.rglob("*"):
        content = path.read_bytes() if path.is_file() else b""
        if any(os.fsencode(own) in content for own in (folder, pathlib.Path.home() / ".cache")):
            raise SystemExit(f"{path} has a path of this machine")


def pack(folder: pathlib.Path, archive: pathlib.Path) -> None:
    def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = ""
        return entry

    with tarfile.open(archive, "w:xz") as tar:
        for path in sorted(folder.iterdir()):
            tar.add(path, path.name, filter=without_owner)


def unpack(archive: pathlib.Path, folder: pathlib.Path) -> None:
    """Also moves the files of predictions, which identify images and models by their real paths."""
    with tarfile.open(archive) as tar:
        tar.extraction_filter = lambda entry, _: entry
        tar.extractall(folder)
    for path in folder.rglob("*.settings"):
        settings = json.loads(path.read_text().replace(PLACEHOLDER, str(folder.resolve())))
        if "the model" in settings:
            run = path.parents[1] if path.parent.name == "label" else folder / "vlm-task-finished"
            settings["the model"] = model_identity(run.resolve() / "student")
        path.write_text(json.dumps(settings))


def model_identity(model: pathlib.Path) -> str:
    """What both releases would have written for a model in this place: see `Digest(ofModelAt:)`."""
    names = ["config.json", "generation_config.json", "tokenizer.json", "tokenizer_config.json"]
    names += ["chat_template.jinja", "preprocessor_config.json", "processor_config.json"]
    files = [model / name for name in [*names, "model.safetensors"] if (model / name).exists()]
    for file in files:
        os.utime(file, (1e9, 1e9))
    text = "\n".join(f"{file} {file.stat().st_size} {1e9}" for file in files)
    return hashlib.sha256(text.encode()).hexdigest()


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", required=True, help="the program of the release")
    comd = os.path.abspath(parser.parse_args().comd)
    version = subprocess.check_output([comd, "--version"], text=True).split()[-1]
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(scratch).resolve()
        write_inputs(folder)
        record(comd, folder)
        remove_machine(folder)
        pack(folder, FIXTURES / f"comd-{version}.tar.xz")


if __name__ == "__main__":
    main()
