"""Times commands, and summarizes repeated measurements."""

import dataclasses
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterable, Sequence
from typing import Any

TOP = pathlib.Path(__file__).resolve().parents[2]


@dataclasses.dataclass
class Usage:
    wall_seconds: float
    cpu_seconds: float  # of the process and its children
    megabytes: float  # the peak resident memory of the largest of them


def _wait(process: subprocess.Popen[bytes], start: float) -> Usage:
    """Waits for a process that was started at this `time.monotonic()`."""
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return Usage(time.monotonic() - start, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def measure(*command: object, folder: pathlib.Path | None = None) -> Usage:
    """Runs a command to its end. Its output is shown only if it fails."""
    words = [str(word) for word in command]
    with tempfile.TemporaryFile("w+") as output:
        start = time.monotonic()
        process = subprocess.Popen(
            words, cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        usage = _wait(process, start)
        if process.returncode != 0:
            output.seek(0)
            raise SystemExit(f"{' '.join(words)} has failed:\n{output.read()[-2000:]}")
    return usage


def spread(values: Iterable[float]) -> str:
    """The median, and the range if there are several values."""
    ordered = sorted(values)
    median = f"{statistics.median(ordered):.2f}"
    return median if len(ordered) == 1 else f"{median} ({ordered[0]:.2f}–{ordered[-1]:.2f})"


def print_table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    for row in [header, ["---"] * len(header), *rows]:
        print("| " + " | ".join(map(str, row)) + " |", flush=True)


def costs(run: pathlib.Path, phase: str = "") -> list[dict[str, Any]]:
    """What the workers have spent on each model, in the phases whose names begin like this."""
    phases = json.loads((run / "report.json").read_text()).get("costs", [])
    chosen = [entry for entry in phases if entry["phase"].startswith(phase)]
    return [cost for entry in chosen for cost in entry["models"].values()]
