#!/usr/bin/env python3
"""Tests small runs with external servers and trainers, using the configs in Examples/engines.

usage: engines.py --comd FILE [--model FOLDER] [--gguf FILE] [--work FOLDER] [--only WORD]

Each run has one iteration, six instructions and short answers. --model is a safetensors language
model with a chat template, and --gguf a GGUF model that comd can train. By default, --gguf is
SmolLM2-135M in $COMD_MODELS_DIR (Examples/real-small/fetch.py downloads it), and --model is
converted from it. Prints a table. Situations whose Python packages are missing are skipped.
"""

import argparse
import importlib.util
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import launcher
from launcher import TOP, RunError

MODEL = "SmolLM2-135M-Instruct.Q4_1.gguf"
RUN_SECONDS_MAX = 1200
INSTRUCTIONS = [
    "How many legs does a horse have?",
    "Which is larger, the sun or the moon?",
    "Name three colours of the rainbow.",
    "What do bees make?",
    "Why does ice float on water?",
    "Which month comes after March?",
]
# Appended to an example's config to shorten the run.
SHORT = """
coordinator: { dashboard: none }
method: { iterations: 1, turns: split, seed: 1, scores: preference, max_teacher_requests: none }
max_new_tokens: { answer: 24, judge: 8, instruction: 24 }
"""
ENDPOINT = """
run: endpoint
models:
  teacher: {{ endpoint: "http://127.0.0.1:{port}/v1", model: teacher }}
  student: {{ path: ../../models/student, chat_template: chatml }}
data: {{ instructions: ../../data/instructions.json, images: ../../data/images }}
finetune: {{ batch_size: 16, learning_rate: 2e-5, lora: false }}
"""


def begin(run, options, settings):
    """Starts a run from an example's config, with this script's models and instructions."""
    images, instructions = run.folder / "images", run.folder / "instructions.json"
    images.mkdir()
    instructions.write_text(json.dumps([{"question": question} for question in INSTRUCTIONS]))
    places = {
        "models/teacher.gguf": options.gguf,
        "models/teacher": options.model,
        "models/student": options.model,
        "data/images": images,
        "data/instructions.json": instructions,
    }
    for place, here in places.items():
        settings = settings.replace(f"../../{place}", str(here))
    settings = re.sub(r"batch_size: \d+", "batch_size: 2, virtual_ranks: 2", settings)
    settings = re.sub(r"(?m)^method: .*\n", "", settings)
    run.config.write_text(settings + SHORT)
    run.start_local(1, cwd=TOP)


# Each situation takes a Run and the options, and starts the run.


def example(name):
    """A run with one of the example config files."""
    settings = (TOP / f"Examples/engines/{name}.yaml").read_text()
    return lambda run, options: begin(run, options, settings)


def trainer_alone(run, options):
    """The example for GPUs, without vLLM and FSDP."""
    settings = (TOP / "Examples/engines/vllm-trl.yaml").read_text()
    settings = re.sub(r"(?m)^  serve: .*\n", "", settings)
    begin(run, options, re.sub(r"torchrun .*", "python", settings))


def killed(run, options):
    """The teacher's server is killed while it serves requests, and restarted."""
    (port,) = launcher.free_ports(1)
    server = [sys.executable, TOP / "Examples/engines/llama_server.py", options.gguf]
    run.start("server", *server, "--port", port)
    begin(run, options, ENDPOINT.format(port=port))

    def has_answered():
        return any(each["requests"] for each in run.status().get("servers") or [])

    run.wait_until("the teacher's first answer", has_answered, RUN_SECONDS_MAX, interval=0.2)
    run.kill("server")
    run.start("server", *server, "--port", port)


# Each situation with the pip packages that it requires.
SITUATIONS = {
    "built-in inference, TRL": (["trl"], trainer_alone),
    "vLLM, TRL": (["vllm", "trl"], example("vllm-trl")),
    "llama.cpp, built-in training": (["xllamacpp"], example("llama-server")),
    "llama.cpp teacher endpoint, killed": (["xllamacpp"], killed),
}


def attempt(situation, packages, run, options):
    """Runs a situation, and returns its job counts and result."""
    missing = [name for name in packages if not importlib.util.find_spec(name)]
    if missing:
        return {}, f"skipped: pip install {' '.join(missing)}"
    try:
        situation(run, options)
        report = run.finish(RUN_SECONDS_MAX)
    except RunError as failure:
        return {}, f"failed: {failure}"
    jobs = report["jobs"]
    if not report["finished"] or not report["student"]["weights_sha256"]:
        return jobs, "failed: the run produced no student"
    if jobs["lost"] or jobs["attempts"] != jobs["accepted"]:
        return jobs, "failed: jobs were lost or repeated"
    return jobs, "passed"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    models = pathlib.Path(os.environ.get("COMD_MODELS_DIR", TOP / "models"))
    parser.add_argument("--comd", required=True)
    parser.add_argument("--model", type=pathlib.Path)
    parser.add_argument("--gguf", type=pathlib.Path, default=models / MODEL)
    parser.add_argument(
        "--work", type=pathlib.Path, help="a new folder in which to keep logs and runs"
    )
    parser.add_argument("--only", default="", help="situations whose name contains this")
    options = parser.parse_args()
    if not options.gguf.exists():
        parser.error(f"{options.gguf} does not exist; see --help")
    place = (options.work or pathlib.Path(tempfile.mkdtemp(prefix="comd-engines-"))).resolve()
    options.comd = str(pathlib.Path(options.comd).resolve())
    options.gguf = options.gguf.resolve()
    # The examples' commands find python and comd on PATH.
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
    print(row.format("situation", "seconds", "accepted", "attempts", "lost", "result"), flush=True)
    good = True
    for number, (name, (packages, situation)) in enumerate(SITUATIONS.items()):
        if options.only not in name:
            continue
        begun = time.monotonic()
        with launcher.Run(options.comd, place / f"{number}") as run:
            jobs, result = attempt(situation, packages, run, options)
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
