"""Finds how many CPUs this process may use, by the rules of the program."""

import contextlib
import os
from pathlib import Path


def processor_limit() -> int | None:
    """Returns what the affinity mask and the cgroup allow; None if that is the whole machine."""
    machine = os.cpu_count() or 1
    limits = [machine, *cgroup_quotas(Path("/proc/self/cgroup"), Path("/sys/fs/cgroup"))]
    if hasattr(os, "sched_getaffinity"):
        limits.append(len(os.sched_getaffinity(0)))
    return min(limits) if min(limits) < machine else None


def cgroup_quotas(membership: Path, root: Path) -> list[int]:
    """Returns the CPU quotas of this process's cgroup (version 2) and its ancestors, rounded down.

    Args:
        membership: the file with the line `0::/PATH`.
        root: where the groups are mounted.
    """
    try:
        lines = membership.read_text().splitlines()
    except OSError:
        return []
    group = Path(next((line.removeprefix("0::/") for line in lines if line.startswith("0::/")), ""))
    quotas = []
    for folder in (group, *group.parents):
        # "200000 100000" is the quota and the period in microseconds; "max 100000" is unlimited.
        with contextlib.suppress(OSError, ValueError):
            quota, period = map(int, (root / folder / "cpu.max").read_text().split())
            quotas.append(max(1, quota // period))
    return quotas
