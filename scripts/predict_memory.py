#!/usr/bin/env python3
"""Checks that the memory of `comd predict` does not grow with the number of images.

Predicts a folder of tiny, distinct images with a tiny model, and prints the resident memory of the
command and of its workers after each fifth. Fails if the peak grows by more than 32 MiB after the
first fifth. Further arguments go to `comd predict`.

example: scripts/predict_memory.py --comd .build/release/comd --images 100000 --workers 1
"""

import argparse
import pathlib
import struct
import subprocess
import sys
import tempfile
import time

MODEL = pathlib.Path(__file__).resolve().parent.parent / "Tests/Fixtures/Transformer/smolvlm"
GROWTH_MAX_MIB = 32


def bitmap(number):
    """A BMP file of one pixel, whose color is the number."""
    header = struct.pack("<2sI4xIIiiHH24x", b"BM", 58, 54, 40, 1, 1, 1, 24)
    return header + struct.pack("<I", number)


def peak_mib(process):
    """The peak resident memory of a process, and then of its children."""
    status = pathlib.Path(f"/proc/{process}/status").read_text()
    children = [
        child
        for file in pathlib.Path(f"/proc/{process}/task").glob("*/children")
        for child in file.read_text().split()
    ]
    own = int(status.split("VmHWM:")[1].split()[0]) // 1024
    return [own] + [mib for child in children for mib in peak_mib(child)]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--images", type=int, default=100_000)
    chosen, others = parser.parse_known_args()
    with tempfile.TemporaryDirectory() as scratch:
        images, out = pathlib.Path(scratch, "images"), pathlib.Path(scratch, "out.jsonl")
        images.mkdir()
        out.touch()
        for number in range(chosen.images):
            (images / f"{number}.bmp").write_bytes(bitmap(number))
        task = ["--prompt", "What?", "--choices", "red,blue", "--out", out]
        command = [chosen.comd, "predict", MODEL, images, *task, *others]
        peaks, done = [], 0
        with subprocess.Popen(command) as process, out.open("rb") as answers:
            while process.poll() is None:
                done += answers.read().count(b"\n")
                if len(peaks) < 5 and done >= 0.195 * chosen.images * (len(peaks) + 1):
                    peaks.append(peak_mib(process.pid))
                    print(f"{done} images: {peaks[-1]} MiB", flush=True)
                time.sleep(0.05)
    if process.returncode != 0 or len(peaks) < 5:
        sys.exit(f"exit status {process.returncode} after {len(peaks)} of 5 measurements")
    growth = max(last - first for first, last in zip(peaks[0], peaks[-1], strict=True))
    if growth > GROWTH_MAX_MIB:
        sys.exit(f"the memory grew by {growth} MiB")


if __name__ == "__main__":
    main()
