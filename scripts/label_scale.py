#!/usr/bin/env python3
"""Checks the memory of `comd label`, and that it gives the same file after kill -9.

Labels folders of tiny, distinct images with the built-in models: a fifth of --images, and then all.
Fails if the peak memory of the command, in its run or after it, grows by more than 100 bytes an
image. The larger folder is then labeled again, with a kill while it is predicted and another while
it is certified. The run samples 40,000 names, so its memory is constant only for more images.

example: scripts/label_scale.py --comd .build/release/comd
"""

import argparse
import contextlib
import filecmp
import pathlib
import resource
import sqlite3
import subprocess
import sys
import tempfile
import time

from predict_memory import bitmap

TEACHER = pathlib.Path(__file__).resolve().parent.parent / "Models/shapes/teacher"
BYTES_MAX = 100
TASK = ["--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars"]


def command(comd, images, out):
    models = ["--teacher", TEACHER, "--student", f"{TEACHER}:16:1"]
    return [comd, "label", *models, *TASK, "--images", images, "--out", out]


def label(comd, folder, name, stops=lambda: False):
    """Returns the peak resident memory in bytes: until the student is saved, and after that."""
    words = [*command(comd, folder / "images", folder / f"{name}.jsonl"), "--agreement", "0.9"]
    peaks, start = [0, 0], time.monotonic()
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as process:
        while process.poll() is None:
            pages = pathlib.Path(f"/proc/{process.pid}/statm").read_text().split()[1]
            stage = (folder / f"{name}.run/label").exists()
            peaks[stage] = max(peaks[stage], int(pages) * resource.getpagesize())
            if stops():
                process.kill()
            time.sleep(0.02)
    seconds, (run, rest) = time.monotonic() - start, (peak >> 20 for peak in peaks)
    print(f"exit code {process.returncode}, {seconds:.0f} s, {run} and {rest} MiB", flush=True)
    return peaks


def certificate_jobs(run):
    """The number of images that a run has sent to its teacher for the certificate."""
    with contextlib.closing(sqlite3.connect(f"file:{run}/run.sqlite?mode=ro", uri=True)) as db:
        query = "SELECT count(*) FROM jobs WHERE array = 'answers for certificates'"
        return db.execute(query).fetchone()[0]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--images", type=int, default=1_000_000)
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        folder, sizes, peaks = pathlib.Path(scratch), [0, chosen.images // 5, chosen.images], []
        for name, start, end in zip("ab", sizes, sizes[1:], strict=False):
            for number in range(start, end):
                path = folder / f"images/{number // 10_000}/{number}.bmp"
                path.parent.mkdir(parents=True, exist_ok=True)
                # An odd factor permutes the colors.
                path.write_bytes(bitmap(number * 10_368_889 % (1 << 24)))
            peaks.append(label(chosen.comd, folder, name))
        growth = max(large - small for small, large in zip(*peaks, strict=True))
        growth /= sizes[2] - sizes[1]
        print(f"{growth:.0f} bytes for each further image")

        size = (folder / "b.run/label/student.jsonl").stat().st_size
        asked = certificate_jobs(folder / "b.run")
        own = folder / "c.run/label/student.jsonl"
        label(chosen.comd, folder, "c", lambda: own.exists() and own.stat().st_size > size / 2)
        label(chosen.comd, folder, "c", lambda: certificate_jobs(folder / "c.run") > asked / 2)
        label(chosen.comd, folder, "c")
        is_same = filecmp.cmp(folder / "b.jsonl", folder / "c.jsonl", shallow=False)
        print("the same file after kills" if is_same else "ANOTHER file after kills")
    sys.exit(0 if is_same and growth <= BYTES_MAX else 1)


if __name__ == "__main__":
    main()
