#!/usr/bin/env python3
"""Small whole runs with servers and trainers of others, by the settings in Examples/engines.

usage: engines.py --comd FILE [--model FOLDER] [--gguf FILE] [--work FOLDER] [--only WORD]

A run has one iteration, six questions and short answers. FOLDER is a language model in safetensors
with a chat template, FILE a GGUF of a model that comd can train. By default FILE is SmolLM2-135M in
$COMD_MODELS_DIR, where Examples/real-small/fetch.py can put it, and FOLDER is made from FILE.
Prints a table; situations for which this Python lacks packages are skipped.
"""

import argparse
import importlib.util
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

TOP = pathlib.Path(__file__).resolve().parent.parent
MODEL = "SmolLM2-135M-Instruct.Q4_1.gguf"
RUN_SECONDS_MAX = 1200
QUESTIONS = [
    "How many legs does a horse have?",
    "Which is larger, the sun or the moon?",
    "Name three colours of the rainbow.",
    "What do bees make?",
    "Why does ice float on water?",
    "Which month comes after March?",
]
# Added to the settings of an example, to make the run short.
SHORT = """
coordinator: {{ dashboard: none }}
method: {{ iterations: 1, seed: 1, scores: {scores} }}
tokens_max: {{ answer: 24, judge: 8, instruction: 24 }}
"""
ENDPOINT = """
run: endpoint
models:
  teacher: {{ endpoint: "http://127.0.0.1:{port}/v1", model: teacher }}
  student: {{ path: ../../models/student, conversation: chatml }}
data: {{ instructions: ../../data/instructions.json, images: ../../data/images }}
tune: {{ batch: 16, learning_rate: 2e-5 }}
"""


class Skipped(Exception):
    """The packages are not there."""


class Failed(Exception):
    """The run did not end as it must."""


class Site:
    """The folder of one run, and all processes that were started for it."""

    def __init__(self, options, folder):
        self.options, self.folder, self.run = options, folder, folder / "run"
        self.processes = []
        (folder / "images").mkdir(parents=True)
        questions = [{"question": question} for question in QUESTIONS]
        (folder / "instructions.json").write_text(json.dumps(questions))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for sent, seconds in ((signal.SIGTERM, 30), (signal.SIGKILL, 10)):
            running = [process for process in self.processes if process.poll() is None]
            for process in running:
                os.killpg(process.pid, sent)
            end = time.monotonic() + seconds
            while any(process.poll() is None for process in running) and time.monotonic() < end:
                time.sleep(0.1)

    def start(self, name, *command):
        """Starts a process in a group of its own, which Ctrl-C does not reach."""
        with open(self.folder / f"{name}.log", "ab") as log:
            process = subprocess.Popen(command, cwd=TOP, stdin=subprocess.DEVNULL, stdout=log,
                                       stderr=log, start_new_session=True)  # fmt: skip
        self.processes.append(process)
        return process

    def begin(self, settings, scores="preference"):
        """Starts a run by an example's settings, with these models and questions."""
        places = {
            "models/teacher.gguf": self.options.gguf,
            "models/teacher": self.options.model,
            "models/student": self.options.model,
            "data/images": self.folder / "images",
            "data/instructions.json": self.folder / "instructions.json",
        }
        for place, here in places.items():
            settings = settings.replace(f"../../{place}", str(here))
        settings = re.sub(r"batch: \d+", "batch: 2, virtual_ranks: 2", settings)
        config = self.folder / "cluster.yaml"
        config.write_text(settings + SHORT.format(scores=scores))
        return self.start("run", self.options.comd, "run", "--config", str(config),
                          "--dir", str(self.run), "--workers", "1")  # fmt: skip

    def answers(self):
        """How many requests the models' servers have answered so far."""
        status = subprocess.run([self.options.comd, "status", "--json", "--dir", str(self.run)],
                                capture_output=True, text=True, timeout=60)  # fmt: skip
        servers = json.loads(status.stdout).get("servers") if status.returncode == 0 else None
        return sum(server["requests"] for server in servers or [])

    def finish(self, run):
        """Waits for the run's end and gives its report."""
        try:
            code = run.wait(RUN_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            raise Failed(f"no end after {RUN_SECONDS_MAX} s") from None
        if code:
            raise Failed(f"ended with exit code {code}")
        return json.loads((self.run / "report.json").read_text())


# Each situation gets a site and gives the run's report.


def example(name, scores="preference"):
    """A run by the settings in one of the example files."""
    settings = (TOP / f"Examples/engines/{name}.yaml").read_text()
    return lambda site: site.finish(site.begin(settings, scores))


def killed(site):
    """The teacher's server is killed while it answers, and started again."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    command = [sys.executable, "Examples/engines/llama_server.py", str(site.options.gguf),
               "--port", str(port)]  # fmt: skip
    server = site.start("server", *command)
    run = site.begin(ENDPOINT.format(port=port))
    end = time.monotonic() + RUN_SECONDS_MAX
    while not site.answers():
        if run.poll() is not None or time.monotonic() > end:
            raise Failed("the teacher gave no answer")
        time.sleep(0.2)
    server.kill()
    server.wait(10)
    site.start("server", *command)
    return site.finish(run)


# The packages that each needs, as pip knows them. `transformers serve` tells no probabilities, and
# without them so small a model cannot be the judge.
SITUATIONS = {
    "transformers serve, TRL": (
        ["transformers[serving]", "trl"],
        example("transformers", scores="agreement"),
    ),
    "vLLM, TRL": (["vllm", "trl"], example("vllm-trl")),
    "llama.cpp, comd's own training": (["xllamacpp"], example("llama-server")),
    "teacher at llama.cpp's server, killed": (["xllamacpp"], killed),
}


def attempt(situation, packages, site):
    """The figures of the run's jobs, and what became of it."""
    missing = [name for name in packages if not importlib.util.find_spec(name.split("[")[0])]
    if missing:
        return {}, f"skipped: pip install {' '.join(missing)}"
    try:
        report = situation(site)
    except Failed as failure:
        return {}, f"failed: {failure}"
    jobs = report["jobs"]
    if not report["finished"] or not report["student"]["weights_sha256"]:
        return jobs, "failed: there is no student"
    if jobs["lost"] or jobs["attempts"] != jobs["accepted"]:
        return jobs, "failed: jobs were lost or done twice"
    return jobs, "passed"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    models = pathlib.Path(os.environ.get("COMD_MODELS_DIR", TOP / "models"))
    parser.add_argument("--comd", required=True)
    parser.add_argument("--model", type=pathlib.Path)
    parser.add_argument("--gguf", type=pathlib.Path, default=models / MODEL)
    parser.add_argument("--work", type=pathlib.Path, help="a new folder, which is kept")
    parser.add_argument("--only", default="", help="situations whose name contains this")
    options = parser.parse_args()
    if not options.gguf.exists():
        parser.error(f"{options.gguf} is not there; see --help")
    place = (options.work or pathlib.Path(tempfile.mkdtemp(prefix="comd-engines-"))).resolve()
    options.comd = str(pathlib.Path(options.comd).resolve())
    options.gguf = options.gguf.resolve()
    # Where the examples' commands find python, transformers and comd.
    folders = [os.path.dirname(sys.executable), os.path.dirname(options.comd), os.environ["PATH"]]
    os.environ["PATH"] = os.pathsep.join(folders)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if options.model:
        options.model = options.model.resolve()
    else:
        options.model = place / "model"
        convert = [options.comd, "model", "convert", options.gguf, "--out", options.model]
        subprocess.run(convert, check=True, stdout=subprocess.DEVNULL, timeout=RUN_SECONDS_MAX)
    row = "{:38} {:>7} {:>8} {:>8} {:>4}  {}"
    print(row.format("what ran", "seconds", "accepted", "attempts", "lost", "result"), flush=True)
    good = True
    for number, (name, (packages, situation)) in enumerate(SITUATIONS.items()):
        if options.only not in name:
            continue
        begun = time.monotonic()
        with Site(options, place / f"{number}") as site:
            jobs, result = attempt(situation, packages, site)
        good = good and not result.startswith("failed")
        figures = [jobs.get(key, "") for key in ("accepted", "attempts", "lost")]
        print(row.format(name, round(time.monotonic() - begun), *figures, result), flush=True)
    if good and not options.work:
        shutil.rmtree(place)
    else:
        print(f"logs and runs are in {place}")
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
