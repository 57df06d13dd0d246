#!/usr/bin/env python3
"""Times an open-ended run on clusters of several sizes, whose workers stand in for machines.

The coordinator, the transport and the workers are real, but the student is tiny. Each worker sleeps
until it has taken as long as SmolVLM-256M would. The teacher answers at once. See README.md.
"""

import argparse
import contextlib
import json
import pathlib
import shutil
import subprocess
import time

import shapes
import timing

# The seconds of SmolVLM-256M on one Ice Lake thread, from the costs in a report of default_run.py.
SECONDS = {"encode": 0.85, "answer": 0.04, "train-image": 0.3, "train-answer": 0.08}
# Its projector and its adapters.
TRAINED_PARAMETERS = 11_962_368


def run(options: argparse.Namespace, folder: pathlib.Path, url: str, workers: int) -> float:
    """The seconds from the coordinator's start to its verdict, in a run in `folder / "out"`."""
    out = folder / "out"
    shutil.rmtree(out, ignore_errors=True)
    settings = [
        f"--set=coordinator.control=tcp://127.0.0.1:{options.port}",
        f"--set=coordinator.bulk=tcp://127.0.0.1:{options.port + 1}",
        "--set=coordinator.dashboard=none",
    ]
    timing.measure(options.comd, "init", "--dir", out, "--workers", workers, *settings)
    sleeps = [f"--{name}={seconds * options.scale}" for name, seconds in SECONDS.items()]
    with contextlib.ExitStack() as stack:
        for number in range(1, workers + 1):
            access = out / f"keys/workers/w{number}.access"
            command = [f"{options.comd}-dev", "bench", "sleeping-worker", *sleeps]
            worker = subprocess.Popen([*command, f"--access={access}", f"--dir={out}/w{number}"])
            stack.enter_context(worker)
            stack.callback(worker.terminate)
        start = time.monotonic()
        timing.measure(
            *(options.comd, "coordinator", "--config", out / "cluster.yaml", "--dir", out / "run"),
            *(
                "--teacher",
                url,
                "--student",
                folder / "models/student",
                "--images",
                folder / "shapes",
            ),
            *("--instructions", folder / "shapes/questions.jsonl", "--set", "finetune.lora=true"),
            *("--max-teacher-requests", options.limit),
        )
        return time.monotonic() - start


def network_seconds(comd: pathlib.Path, run: pathlib.Path, workers: int) -> float:
    """The time in which gigabit Ethernet would carry all steps of a run of SmolVLM-256M."""
    iterations = json.loads((run / "report.json").read_text())["iterations"]
    steps: int = sum(iteration["tuning"]["steps"] for iteration in iterations)
    # This is an upper bound if the batch is too small for all workers.
    command = [f"{comd}-dev", "plan", "--json", "--gigabits=1", f"--workers={workers}"]
    command += [f"--parameters={TRAINED_PARAMETERS}", f"--virtual-ranks={workers}"]
    (traffic,) = json.loads(subprocess.check_output(command))
    return steps * float(traffic["sending_seconds"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--comd", type=pathlib.Path, default=timing.TOP / ".build/release/comd")
    parser.add_argument("--work", type=pathlib.Path, default=timing.TOP / "runs/cluster")
    parser.add_argument("--images", type=int, default=4000)
    parser.add_argument("--limit", type=int, default=9000, help="on requests")
    parser.add_argument("--workers", type=int, nargs="+", default=[1, 8, 16])
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sleeps")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=7610, help="the first of the coordinator's two")
    options = parser.parse_args()
    folder = options.work.resolve() / str(options.images)
    shapes.write_inputs(options.comd, folder, options.images)

    seconds: dict[int, list[float]] = {workers: [] for workers in options.workers}
    network = {}
    with shapes.serving(shapes.Teacher(folder)) as url:
        for workers in options.workers * options.rounds:
            seconds[workers].append(run(options, folder, url, workers))
            network[workers] = options.scale * network_seconds(
                options.comd, folder / "out/run", workers
            )
            print(f"{workers} workers: {seconds[workers][-1]:.0f} s", flush=True)

    def speedup(workers: int, added: float) -> str:
        pairs = zip(seconds[options.workers[0]], seconds[workers], strict=True)
        return timing.spread(first / (own + added) for first, own in pairs)

    timing.print_table(
        ["workers", "seconds", "speedup", "seconds of gigabit Ethernet", "speedup with those"],
        [
            [n, timing.spread(seconds[n]), speedup(n, 0), f"{added:.0f}", speedup(n, added)]
            for n, added in network.items()
        ],
    )


if __name__ == "__main__":
    main()
