#!/usr/bin/env python3
"""Checks the memory of `comd label`, and that it gives the same file after kill -9.

Labels folders of tiny, distinct images with the built-in models: a fifth of --images, and then all.
Fails if the peak memory of the command, after its run, grows by more than 100 bytes an image. The
larger folder is then labeled again from its student's predictions, with kills on the way.

example: scripts/label_scale.py --comd .build/release/comd --images 1000000
"""

import argparse
import filecmp
import pathlib
import resource
import shutil
import subprocess
import sys
import tempfile
import time

from predict_memory import bitmap

TEACHER = pathlib.Path(__file__).resolve().parent.parent / "Models/shapes/teacher"
BYTES_MAX = 100
TASK = ["--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars"]


def label(comd, folder, name, stops=lambda: False):
    """Returns the peak of the resident memory since the student was saved, in bytes."""
    command = [comd, "label", "--teacher", TEACHER, "--student", f"{TEACHER}:16:1", *TASK]
    command += ["--images", folder / "images", "--out", folder / f"{name}.jsonl"]
    peak, start = 0, time.monotonic()
    with subprocess.Popen([*command, "--agreement", "0.9"], stderr=subprocess.DEVNULL) as process:
        while process.poll() is None:
            if (folder / f"{name}.run/label").exists():
                pages = pathlib.Path(f"/proc/{process.pid}/statm").read_text().split()[1]
                peak = max(peak, int(pages) * resource.getpagesize())
            if stops():
                process.kill()
            time.sleep(0.02)
    print(f"exit code {process.returncode}, {time.monotonic() - start:.0f} s, {peak >> 20} MiB")
    return peak


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--images", type=int, default=200_000)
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
        growth = (peaks[1] - peaks[0]) / (sizes[2] - sizes[1])
        print(f"{growth:.0f} bytes for each further image")

        shutil.move(folder / "b.jsonl", folder / "expected")
        own, asked = (folder / f"b.run/label/{model}.jsonl" for model in ("student", "teacher"))
        ends = own.stat().st_size, asked.stat().st_size
        asked.write_text("")
        with own.open("r+") as file:
            file.truncate(ends[0] * 96 // 100)
        label(chosen.comd, folder, "b", lambda: own.stat().st_size > 0.98 * ends[0])
        label(chosen.comd, folder, "b", lambda: asked.stat().st_size > 0.5 * ends[1])
        label(chosen.comd, folder, "b")
        is_same = filecmp.cmp(folder / "b.jsonl", folder / "expected", shallow=False)
        print("the same file after kills" if is_same else "ANOTHER file after kills")
    sys.exit(0 if is_same and growth <= BYTES_MAX else 1)


if __name__ == "__main__":
    main()
