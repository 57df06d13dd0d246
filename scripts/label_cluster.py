#!/usr/bin/env python3
"""Checks `comd label --cluster` with many workers, and measures the coordinator's CPU time.

Labels a folder of 50 kB images with the built-in models: with one worker, and then with --workers,
half of which join late, while others are drained or killed and come back. Fails unless the two
files are equal, or if the coordinator takes more than 0.5 ms of CPU time for an image.
Requires root and iproute2: each process has its own network namespace.

example: scripts/label_cluster.py --comd .build/release/comd --workers 32
"""

import argparse
import os
import pathlib
import random
import re
import signal
import struct
import sys
import tempfile
import time

import chaos
import launcher
from label_scale import command

SIDE = 129
MILLISECONDS_MAX = 0.5


def bitmap(draw):
    """A BMP file of 50 kB: one color, and a row of noise."""
    row = (draw.randbytes(3) * (SIDE + 1))[: (3 * SIDE + 3) // 4 * 4]
    pixels = draw.randbytes(len(row)) + row * (SIDE - 1)
    return (
        struct.pack("<2sI4xIIiiHH24x", b"BM", 54 + len(pixels), 54, 40, SIDE, SIDE, 1, 24) + pixels
    )


def cpu_seconds(process):
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def label(run, network, images, count, workers):
    """Returns the output, and the coordinator's CPU milliseconds for an image."""
    run.init(workers, network.address(0))
    options = ["--iterations", 1, "--agreement", 0.8, "--cluster", run.config, "--verbose"]
    words = [*command(run.comd, images, run.folder / "out.jsonl"), *options]
    coordinator = run.start(launcher.COORDINATOR, *words, prefix=network.inside(0))
    draw, lines, marks = random.Random(1), run.folder / "out.run/label/student.jsonl", []

    def start(node):
        run.start_worker(f"w{node}", prefix=network.inside(node))

    for node in range(1, (workers + 3) // 2):
        start(node)
    run.wait_until("the student", lines.exists, timeout=600)
    with lines.open("rb") as file:
        done, away = 0, []

        def reaches(target):
            nonlocal done
            done += file.read().count(b"\n")
            return done >= target

        for tenth in range(1, 10):
            run.wait_until(
                f"{tenth}0 % of the images", lambda t=tenth: reaches(count * t / 10), 600
            )
            marks.append((done, cpu_seconds(coordinator), time.monotonic()))
            for node in away:
                start(node)
            away = [node for node in range(1, workers + 1) if f"w{node}" not in run.processes]
            leaving = draw.sample(range(1, workers // 2 + 1), workers // 8)
            for node, how in zip(leaving, [signal.SIGTERM, signal.SIGKILL] * workers, strict=False):
                run.processes[f"w{node}"].send_signal(how)
            away += leaving
    if coordinator.wait(1200):
        raise run.error("`comd label` has failed")
    done, cpu, seconds = (last - first for first, last in zip(marks[0], marks[-1], strict=True))
    log = run.log().partition("waiting for workers")[2]
    joined, left = (len(re.findall(rf"w\d+\S* {word}", log)) for word in ("joined", "left"))
    print(
        f"{workers} workers ({joined} joins, {left} departures): {done / seconds:.0f} images/s, "
        f"{1000 * cpu / done:.2f} ms of the coordinator's CPU time for each",
        flush=True,
    )
    return (run.folder / "out.jsonl").read_bytes(), 1000 * cpu / done


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--images", type=int, default=30_000)
    parser.add_argument("--workers", type=int, default=32)
    chosen = parser.parse_args()
    network, draw, results = chaos.Network(chosen.workers + 1), random.Random(1), []
    with tempfile.TemporaryDirectory() as scratch:
        images = pathlib.Path(scratch, "images")
        images.mkdir()
        for number in range(chosen.images):
            (images / f"{number}.bmp").write_bytes(bitmap(draw))
        try:
            network.open()
            for workers in (1, chosen.workers):
                with launcher.Run(chosen.comd, f"{scratch}/{len(results)}") as run:
                    results.append(label(run, network, images, chosen.images, workers))
        finally:
            network.close()
    (one, alone), (many, together) = results
    is_same = one == many and one.count(b"\n") == chosen.images
    print("the same file" if is_same else "ANOTHER file")
    sys.exit(0 if is_same and max(alone, together) <= MILLISECONDS_MAX else 1)


if __name__ == "__main__":
    main()
