#!/usr/bin/env python3
"""Runs `make build` and prints the CPU seconds spent on each module.

usage: first_build.py [FOLDER]      (a checkout without .build; default: the current folder)

The total is exact. Modules are sampled twice a second, so short processes count as "the rest".
"""

import collections
import os
import pathlib
import re
import resource
import subprocess
import sys
import time


def processes():
    """Maps each process id to its parent and its CPU seconds."""
    found = {}
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        ticks = int(fields[11]) + int(fields[12])
        found[int(path.parent.name)] = int(fields[1]), ticks / os.sysconf("SC_CLK_TCK")
    return found


def module(process):
    """The module that a process compiles, or else its program name; empty if it has exited."""
    try:
        words = pathlib.Path(f"/proc/{process}/cmdline").read_text().split("\0")
    except OSError:
        return ""
    line = " ".join(words)
    named = re.search(r"-module-name (\w+)", line) or re.search(r" -o \S*/(\w+)\.build/", line)
    return named[1] if named else os.path.basename(words[0])


def main():
    began, seen = time.monotonic(), {}
    build = subprocess.Popen(["make", "-C", *(sys.argv[1:] or ["."]), "build"], stdout=sys.stderr)
    while build.poll() is None:
        running = processes()
        for process, (parent, seconds) in running.items():
            while parent in running and parent != build.pid:
                parent = running[parent][0]
            if parent == build.pid and (name := module(process)):
                seen[process] = name, seconds
        time.sleep(0.5)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    total, modules = used.ru_utime + used.ru_stime, collections.Counter()
    for name, seconds in seen.values():
        modules[name] += seconds
    shown = [(name, seconds) for name, seconds in modules.most_common() if seconds >= total / 200]
    print("| module | seconds |\n|---|---|")
    for name, seconds in [*shown, ("the rest", total - sum(s for _, s in shown)), ("all", total)]:
        print(f"| {name} | {seconds:.0f} |")
    print(f"\n{time.monotonic() - began:.0f} s wall-clock time")
    sys.exit(build.returncode)


main()
