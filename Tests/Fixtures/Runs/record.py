#!/usr/bin/env python3
"""Records interrupted runs of a release, which EarlierRunTests resumes with every later version.

    Tests/Fixtures/Runs/record.py .build/release/comd

Writes MAJOR.MINOR-interrupted.tar.xz beside this file. For each scenario, the archive has the
interrupted run folder and `expected.json`: what the recording version itself did when it resumed
that run. Where they can, the configs use the setting names of 1.0, which every 1.x accepts.
"""

import http.server
import json
import shutil
import signal
import sqlite3
import subprocess
import sys
import tarfile
import threading
from contextlib import closing
from dataclasses import dataclass
from os import environ
from pathlib import Path

HERE = Path(__file__).resolve().parent
# Runs store absolute paths. The test replaces this one in their configs.
ROOT = Path("/tmp/comd-recorded")
PHASE_LINE = "durable: phase "

COMMON = """\
run: tiny
coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
"""
STUDENT = "student: { path: ../student, conversation: plain }"
TEACHER = "teacher: { path: ../teacher, conversation: plain }"
DEFAULTS = """\
data: { instructions: ../data/instructions.json, images: ../data/images }
tokens_max: { answer: 12, judge: 2, instruction: 6 }
tune: { batch: 8, learning_rate: 1e-2, virtual_ranks: 4 }
"""
# Nearly every setting that a run pins, none at its default.
UNUSUAL = """\
models:
  teacher: { path: ../teacher, conversation: plain, precision: int8 }
  judge: { path: ../teacher, conversation: plain, precision: bf16 }
  augmentor: { path: ../teacher, conversation: plain }
  student: { path: ../student, conversation: plain }
data: { instructions: ../data/instructions.json, images: ../data/images,
        captions: ../data/captions.json, instructions_limit: 56, captions_limit: 24, held_out: 4,
        bad_records: 0.1, encoding: windows-1252, picture_roots: [../data] }
method: { iterations: 2, threshold: 0.2, new_questions: 8, rouge_l_max: 0.8, temperature: 0.7,
          scores: preference, judge_attempts: 2, taught: new, samples: dialogues, pictures: same,
          seed: 3, turns_max: 3, instruction_characters_max: 300 }
tokens_max: { answer: 12, judge: 2, instruction: 6 }
pretrain: { batch: 8, learning_rate: 1e-2, virtual_ranks: 4, optimizer: lion, clip_norm: 0.5 }
tune: { batch: 8, learning_rate: 1e-2, warmup_ratio: 0.1, epochs: 2, weight_decay: 0.01,
        betas: [0.8, 0.99], epsilon: 1e-6, clip_norm: 2, virtual_ranks: 4, checkpoint_every: 3,
        optimizer_replicas: 1, gradient_checkpointing: true, gradient_dtype: bf16,
        lora: { rank: 2, alpha: 4, targets: [q_proj, up_proj] } }
prompts: ../prompts
evaluate: [ { name: exact-match, path: ../data/evaluation.jsonl, limit: 4, temperature: 0.1 } ]
"""
PREFERENCE = "which is better {picture} {question} a {answer_1} b {answer_2}"
FROM_OPTIONS = (
    "--student {folder}/student --teacher {endpoint} --teacher-model scripted"
    " --teacher-key env:RECORDED_KEY --images {folder}/photos --questions-each 2"
)


@dataclass
class Scenario:
    """A run that is interrupted in `phase`."""

    name: str
    phase: str
    config: str | None = None
    # The endpoint answers this many requests, and then holds the others.
    requests: int | None = None


SCENARIOS = [
    Scenario(
        "answering",
        "answering 1",
        f"models:\n  {TEACHER}\n  {STUDENT}\nmethod: {{ iterations: 1 }}\n{DEFAULTS}",
    ),
    Scenario(
        "judging",
        "assessing 2",
        # A model with random weights writes no usable instruction.
        'models:\n  augmentor: { endpoint: "{endpoint}", model: scripted }\n'
        f"  {TEACHER}\n  {STUDENT}\n{DEFAULTS}"
        # The last iteration assesses only a sample, and a random judge would fail its test.
        "method: { iterations: 3, new_questions: 8, check_judge: false }\n",
    ),
    Scenario("int8", "answering 1", UNUSUAL),
    Scenario(
        "endpoint",
        "answering 1",
        'models:\n  teacher: { endpoint: "{endpoint}", model: scripted, key: env:RECORDED_KEY,\n'
        "             requests_max: 4, options: { top_k: 5 } }\n"
        f"  {STUDENT}\nmethod: {{ iterations: 2, scores: written, new_questions: 8 }}\n{DEFAULTS}",
        requests=20,
    ),
    Scenario("images", "answering 1", requests=12),
    Scenario("first-instructions", "bootstrapping", requests=3),
]


class Endpoint(http.server.ThreadingHTTPServer):
    """A teacher whose reply follows from the request's seed. EarlierRunTests has its twin."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.lock = threading.Lock()
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self, limit=None):
        self.seeds, self.limit = [], limit
        self.holding, self.released = threading.Event(), threading.Event()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        server, seed = self.server, json.loads(body).get("seed", 0)
        # "Hello" is the health check.
        if b"Hello" not in body:
            with server.lock:
                is_held = len(server.seeds) == server.limit
                if not is_held:
                    server.seeds.append(seed)
            if is_held:
                server.holding.set()
                server.released.wait(60)
                return
        message = {"role": "assistant", "content": f"{1 + seed % 10} {1 + seed % 7}"}
        reply = json.dumps({"choices": [{"message": message, "finish_reason": "stop"}]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


def start(comd, arguments):
    return subprocess.Popen(
        [comd, *arguments],
        env={**environ, "COMD_LOG": "trace", "RECORDED_KEY": "not-a-secret"},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )


def interrupt(process, scenario, endpoint):
    """Stops the run once its phase has stored results. Returns whether it was still in it."""
    if scenario.requests:

        def stop_when_held():
            endpoint.holding.wait(60)
            # The replies before the held one have to reach the disk.
            threading.Timer(2, process.send_signal, [signal.SIGTERM]).start()

        threading.Thread(target=stop_when_held, daemon=True).start()
    phase, accepted = None, 0
    for line in process.stderr:
        if PHASE_LINE in line:
            phase, accepted = line.split(PHASE_LINE)[1].strip(), 0
        elif "durable: attempt" in line and " accepted " in line:
            accepted += 1
            # An assessment begins with about 80 answers of the student; judgments follow.
            enough = 110 if phase.startswith("assessing") else 5
            if phase == scenario.phase and accepted == enough and not scenario.requests:
                process.send_signal(signal.SIGTERM)
    endpoint.released.set()
    return process.wait() != 0 and phase == scenario.phase


def finish(comd, arguments, run, endpoint):
    """Runs to the end. Returns the outcome, and the work that it took."""
    endpoint.reset()
    process = start(comd, arguments)
    log = process.communicate(timeout=300)[1].splitlines()
    assert process.returncode == 0, "\n".join(log[-10:])
    with closing(sqlite3.connect(run / "run.sqlite")) as database:
        addresses = sorted(row[0].hex() for row in database.execute("SELECT address FROM jobs"))
    student = json.loads((run / "report.json").read_text())["student"]["weights_sha256"]
    jobs = sum("durable: attempt" in line and " accepted " in line for line in log)
    return {"student": student, "addresses": addresses}, {"jobs": jobs, "seeds": endpoint.seeds}


def record(comd, scenario, endpoint):
    folder = ROOT / scenario.name
    run, kept = folder / "run", folder / "kept"
    folder.mkdir()
    options = FROM_OPTIONS
    if scenario.config:
        text = COMMON + scenario.config.replace("{endpoint}", endpoint.url)
        (folder / "cluster.yaml").write_text(text)
        options = f"--config {{folder}}/{scenario.name}/cluster.yaml"
    command = f"run {options} --dir {{folder}}/{scenario.name}/run --workers 1"
    arguments = command.format(folder=ROOT, endpoint=endpoint.url).split()

    whole, whole_work = finish(comd, arguments, run, endpoint)
    for _ in range(10):
        shutil.rmtree(run)
        endpoint.reset(scenario.requests)
        if interrupt(start(comd, arguments), scenario, endpoint):
            break
    else:
        sys.exit(f"{scenario.name}: could not interrupt the run in {scenario.phase}")
    for private in ["keys", "workers"]:
        shutil.rmtree(run / private, ignore_errors=True)
    shutil.copytree(run, kept)
    resumed, work = finish(comd, arguments, run, endpoint)
    shutil.rmtree(run)
    kept.rename(run)
    print(
        f"{scenario.name}: resuming took {work['jobs']} of {whole_work['jobs']} jobs,"
        f" {len(work['seeds'])} of {len(whole_work['seeds'])} requests"
    )
    assert resumed == whole, f"{scenario.name}: resuming changed the run"
    expected = {"command": command, "folder": str(ROOT), "endpoint": endpoint.url, **resumed}
    expected |= {"jobs": work["jobs"], "seeds": sorted(work["seeds"])}
    (folder / "expected.json").write_text(json.dumps(expected))


def write_inputs(comd):
    with tarfile.open(HERE / "1.0.tar.gz") as archive:
        models = [m for m in archive if m.name.startswith(("./teacher", "./student"))]
        archive.extractall(ROOT, models)
    sample = "shapes sample --count 30 --questions 2 --captions 30 --evaluation 1 --out"
    subprocess.run([comd, *sample.split(), ROOT / "data"], check=True, capture_output=True)
    (ROOT / "photos").mkdir()
    for image in sorted((ROOT / "data/images").iterdir())[:4]:
        shutil.copy(image, ROOT / "photos")
    (ROOT / "prompts").mkdir()
    (ROOT / "prompts/preference.txt").write_text(PREFERENCE)


def main(comd):
    version = subprocess.check_output([comd, "--version"], text=True).split()[-1]
    archive = HERE / f"{version.rpartition('.')[0]}-interrupted.tar.xz"
    if archive.exists():
        sys.exit(f"{archive} exists; recorded runs are never replaced")
    ROOT.mkdir()
    try:
        write_inputs(comd)
        endpoint = Endpoint()
        for scenario in SCENARIOS:
            record(comd, scenario, endpoint)
        subprocess.run(
            ["tar", "-cJf", archive, "-C", ROOT, "--owner=0", "--group=0", "."], check=True
        )
    finally:
        shutil.rmtree(ROOT)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
