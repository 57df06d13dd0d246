#!/usr/bin/env python3
"""Measures how long `comd coordinator` takes to resume a large run, and how much memory it needs.

The run is the paper's loop, with the real command and the real recipe. Workers that compute nothing
answer its instructions, and the coordinator is killed when --requests of them are finished. It is
then restarted several times, and timed until a worker receives a job.

Each argument is a folder that has `comd` and `comd-dev`. Several builds are restarted in turns.

example: scripts/resume_scale.py .build/release ../comd-2.0.0/.build/release
"""

import argparse
import contextlib
import json
import pathlib
import re
import sqlite3
import statistics
import tempfile
import time

from launcher import COORDINATOR, TOP, Run, free_ports
from predict_memory import bitmap

WORKERS = ["w1", "w2", "w3", "w4"]
# These remain unanswered, so that the resumed coordinator has work to assign.
SPARE_INSTRUCTIONS = 30_000
CONFIG = """\
run: scale
coordinator:
  control: tcp://127.0.0.1:{control}
  bulk: tcp://127.0.0.1:{bulk}
  dashboard: none
models:
  teacher: {{ path: {models}/teacher, chat_template: plain }}
  student: {{ path: {models}/student, chat_template: plain }}
data: {{ instructions: {data}/instructions.jsonl, images: {data}/images, validation_size: 0 }}
prompts: {prompts}
method: {{ iterations: 4, max_teacher_requests: none }}
max_new_tokens: {{ answer: 16, judge: 8, instruction: 32 }}
# These workers send no heartbeats while they wait for the first job.
timing: {{ suspect_after: 500s, gone_after: 600s }}
"""


def write_dataset(folder, instructions, images):
    """Writes distinct instructions about tiny, distinct images."""
    (folder / "images").mkdir(parents=True)
    for number in range(images):
        (folder / f"images/{number}.bmp").write_bytes(bitmap(number))
    with open(folder / "instructions.jsonl", "w") as file:
        for number in range(instructions):
            question = {"from": "human", "value": f"<image>\nwhat covers the ground ? {number}"}
            image = f"{number * images // instructions}.bmp"
            record = {"id": str(number), "image": image, "conversations": [question]}
            print(json.dumps(record), file=file)


def finished_requests(run):
    """Reads the count from the database, because `comd status` would add to the measured work."""
    try:
        address = f"file:{run.dir}/run.sqlite?mode=ro"
        with contextlib.closing(sqlite3.connect(address, uri=True)) as database:
            return database.execute("SELECT max(id) FROM results").fetchone()[0] or 0
    except sqlite3.OperationalError:
        return 0  # The coordinator has not created its tables yet.


def peak_memory_mib(run):
    status = pathlib.Path(f"/proc/{run.processes[COORDINATOR].pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+) kB", status)[1]) / 1024


def start_workers(run, benchmark, *flags):
    for name in WORKERS:
        access = ["--member-access", run.access(name)]
        run.start(name, run.comd.with_name("comd-dev"), "bench", benchmark, *access, *flags)


def kill_all(run):
    for name in [COORDINATOR, *WORKERS]:
        run.kill(name)


def fill(run, data, requests):
    """Runs until `requests` are finished. Returns the coordinator's peak memory in MiB."""
    control, bulk = free_ports(2)
    paths = {"models": TOP / "Models/shapes", "prompts": TOP / "Examples/shapes/prompts"}
    run.config.write_text(CONFIG.format(control=control, bulk=bulk, data=data, **paths))
    run.init(workers=len(WORKERS))
    run.start_coordinator()
    start_workers(run, "dispatch")
    run.wait_until(
        "the answers", lambda: finished_requests(run) >= requests, timeout=3600, interval=0.2
    )
    memory = peak_memory_mib(run)
    kill_all(run)
    return memory


def resume(run):
    """Returns the seconds until the first assignment, and the peak memory in MiB."""
    assigned = run.folder / "assigned"
    assigned.unlink(missing_ok=True)
    start_workers(run, "restart", "--assigned", assigned)
    start = time.time()
    run.start_coordinator()
    run.wait_until("an assignment", assigned.exists, timeout=600)
    seconds = float(assigned.read_text()) - start
    memory = peak_memory_mib(run)
    kill_all(run)
    return seconds, memory


def median_and_range(values):
    return f"{statistics.median(values):.1f} ({min(values):.1f} to {max(values):.1f})"


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("builds", nargs="+", type=pathlib.Path)
    parser.add_argument("--requests", type=int, default=1_000_000)
    parser.add_argument("--images", type=int, default=10_000)
    parser.add_argument("--restarts", type=int, default=5)
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        write_dataset(folder / "data", options.requests + SPARE_INSTRUCTIONS, options.images)
        runs = {}
        for number, build in enumerate(options.builds):
            runs[build] = stack.enter_context(Run(build / "comd", folder / str(number)))
            memory = fill(runs[build], folder / "data", options.requests)
            print(f"{build}: at most {memory:.0f} MiB before the interruption", flush=True)
        restarts = {build: [] for build in runs}
        for _ in range(options.restarts):
            for build, run in runs.items():
                restarts[build].append(resume(run))
        for build, measurements in restarts.items():
            seconds, memory = map(median_and_range, zip(*measurements, strict=True))
            print(f"{build}: resumes in {seconds} s, with {memory} MiB")


if __name__ == "__main__":
    main()
