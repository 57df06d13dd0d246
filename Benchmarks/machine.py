"""Describes the machine and its CPU load."""

import os
import pathlib
import platform
import re
import subprocess

TOP = pathlib.Path(__file__).resolve().parent.parent
# The CPU features that determine the matmul kernels.
ABILITIES = {
    "x86_64": ["avx2", "fma", "avx512f", "avx512_vnni", "avx512_bf16", "amx_bf16", "amx_int8"],
    "aarch64": ["asimd", "asimddp", "i8mm", "bf16"],
}.get(platform.machine(), [])


def processor_fields():
    """The fields of the first CPU in /proc/cpuinfo."""
    text = pathlib.Path("/proc/cpuinfo").read_text().split("\n\n")[0]
    pairs = [line.split(":", 1) for line in text.splitlines() if ":" in line]
    return {key.strip(): value.strip() for key, value in pairs}


def first_line(*command):
    """The first line of a command's output."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    except OSError:
        return f"no {command[0]}"
    return ((done.stdout or done.stderr).strip().splitlines() or [""])[0]


def description():
    fields = processor_fields()
    flags = (fields.get("flags") or fields.get("Features") or "").split()
    pages = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return {
        "processor": fields.get("model name", platform.machine()),
        "family": "/".join(fields.get(key, "?") for key in ("cpu family", "model", "stepping")),
        "cores": os.cpu_count(),
        "abilities": [flag for flag in ABILITIES if flag in flags],
        "memory_gib": round(pages / 2**30, 1),
        "system": f"{platform.system()} {platform.release()}",
        "compiler": first_line("swift", "--version"),
        "commit": commit(),
    }


def comd_version():
    """The version that the sources declare."""
    source = (TOP / "Sources/Coordinator/CoordinatorRuntime/Version.swift").read_text()
    return re.search(r'comdVersion = "(.+)"', source)[1]


def commit():
    """The current commit, marked if the sources have uncommitted changes."""
    top = str(TOP)
    changed = first_line("git", "-C", top, "status", "--porcelain", "Sources", "Development")
    mark = "" if changed == "" else " with changes"
    return first_line("git", "-C", top, "rev-parse", "--short", "HEAD") + mark


def busy_seconds():
    """Busy seconds of all cores since boot, for all processes, including steal time."""
    words = pathlib.Path("/proc/stat").read_text().splitlines()[0].split()[1:]
    user, nice, system, _, _, interrupts, soft, stolen = (int(word) for word in words[:8])
    ticks = user + nice + system + interrupts + soft + stolen
    return ticks / os.sysconf("SC_CLK_TCK")
