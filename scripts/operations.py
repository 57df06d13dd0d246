#!/usr/bin/env python3
"""Tests operational scenarios. Each small run must produce the weights of an undisturbed run.

usage: operations.py --comd FILE [--only WORD] [--keep]

Requires root, iproute2 and nftables: each node has its own network namespace. Prints a table with
each situation, whether the student's weights match, and the duration.
"""

import argparse
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import threading
import time

import chaos
import launcher
from launcher import call

RUN_SECONDS_MAX = 300
# The ports of docs/operations.md: the coordinator's, and a worker's first two.
DOCUMENTED = {"coordinator": "7700, 7701", "worker": "7702, 7703"}


def settings(data, is_long):
    """The config of a small run on the Shapes dataset in `data`."""
    replacements = {
        "iterations: 3": "iterations: 1",
        "num_train_epochs: 1": f"num_train_epochs: {20 if is_long else 1}",
        "num_train_epochs: 4": "num_train_epochs: 1",
        "save_steps: 50": "save_steps: 5",
    }
    return launcher.shapes_config(data, replacements=replacements)


def write_data(comd, folder):
    launcher.sample_shapes(comd, folder, count=60, questions=3, captions=120, evaluation=4)


class Site(launcher.Run):
    """A run on four nodes, each with its own network namespace and /etc/hosts."""

    def __init__(self, comd, data, folder, is_long):
        super().__init__(comd, folder)
        self.network = chaos.Network(4)
        self.config.write_text(settings(data, is_long))

    def __enter__(self):
        self.network.open()
        for node in range(self.network.nodes):
            self.set_hosts(node, {self.network.address(0): "node0"})
        self.init(4, "node0")
        return self

    def __exit__(self, *_):
        self.stop()
        self.network.close()
        for node in range(self.network.nodes):
            shutil.rmtree(self.hosts(node).parent, ignore_errors=True)

    def hosts(self, node):
        """The file that `ip netns exec` mounts as the node's /etc/hosts."""
        return pathlib.Path("/etc/netns") / self.network.name(node) / "hosts"

    def set_hosts(self, node, names):
        self.hosts(node).parent.mkdir(parents=True, exist_ok=True)
        lines = ["127.0.0.1 localhost", *(f"{address} {name}" for address, name in names.items())]
        # Write in place, so that running processes see the change.
        with open(self.hosts(node), "w") as file:
            file.write("\n".join(lines) + "\n")

    def coordinator(self, node=0):
        return self.start_coordinator(prefix=self.network.inside(node))

    def worker(self, node, name, **options):
        return self.start_worker(name, prefix=self.network.inside(node), **options)

    def comd_call(self, *words):
        return call(*self.network.inside(0), self.comd, *words)

    def firewall(self, node, ports):
        """Drops all incoming connections, except to these ports."""
        rules = f"""
            table inet filter {{
                chain input {{
                    type filter hook input priority 0; policy drop;
                    ct state established,related accept
                    iif lo accept
                    icmp type echo-request accept
                    tcp dport {{ {ports} }} accept
                }}
            }}"""
        call(*self.network.inside(node), "nft", "-f", "-", input=rules)

    def refused(self, process):
        """Checks that a rejected worker exits with code 3."""
        if process.wait(60) != 3:
            raise SystemExit(
                f"operations: a rejected worker exited with {process.returncode}, not 3"
            )

    def outcome(self):
        """Waits for the run, and returns the hash of the student's weights or the error."""
        try:
            return self.finish(RUN_SECONDS_MAX)["student"]["weights_sha256"]
        except launcher.RunError as error:
            return str(error).partition(";")[0]


# Each situation takes a Site, starts its processes and returns the coordinator.


def undisturbed(site):
    site.worker(1, "w1")
    site.worker(2, "w2")
    return site.coordinator()


def beside_coordinator(site):
    """Debian's /etc/hosts maps the machine's own name to 127.0.1.1."""
    site.set_hosts(0, {"127.0.1.1": "node0"})
    site.worker(0, "w1")
    site.worker(1, "w2")
    return site.coordinator()


def late_name(site):
    """systemd may start a worker before name resolution works."""
    site.set_hosts(1, {})
    site.worker(1, "w1")
    site.worker(2, "w2")
    time.sleep(10)
    coordinator = site.coordinator()
    site.set_hosts(1, {site.network.address(0): "node0"})
    return coordinator


def ipv6_only(site):
    for node in range(site.network.nodes):
        name = site.network.name(node)
        call("ip", "-n", name, "addr", "flush", "dev", "eth0", "scope", "global")
        call("ip", "-n", name, "addr", "add", f"fd77::{node + 1}/64", "dev", "eth0", "nodad")
        site.set_hosts(node, {"fd77::1": "node0"})
    site.worker(0, "w1")
    site.worker(1, "w2")
    return site.coordinator()


def documented_ports(site):
    site.firewall(0, DOCUMENTED["coordinator"])
    for node in (1, 2):
        site.firewall(node, DOCUMENTED["worker"])
    return undisturbed(site)


def partitioned(site):
    """w1 and w2 reach the coordinator and w3, but not each other."""
    site.network.blackhole(1, 2, "add")
    for node in (1, 2, 3):
        site.worker(node, f"w{node}")
    return site.coordinator()


def revoked(site):
    """A key is revoked while the coordinator is down."""
    site.comd_call("revoke", "w2", "--keys", str(site.folder / "keys"))
    coordinator = site.coordinator()
    site.refused(site.worker(2, "w2"))
    site.wait_for_log("coordinator", "w2 was refused: its key is revoked")
    # Only now: a refused worker retries for longer than this run may take.
    site.worker(1, "w1")
    return coordinator


def running(site):
    """Starts a run with one worker, and waits for its first phase."""
    site.worker(1, "w1")
    coordinator = site.coordinator()
    site.wait_for_log("coordinator", "phase: ")
    return coordinator


def admitted(site):
    """A worker's key is created during the run."""
    coordinator = running(site)
    site.init(5, "node0")
    site.worker(2, "w5")
    site.wait_for_log("coordinator", "w5#")
    return coordinator


def one_file_twice(site):
    coordinator = running(site)
    # The first worker has to hold the name, and the run must outlast the second one's attempts.
    site.wait_for_log("coordinator", "w1#")
    site.comd_call("pause", "--dir", site.dir)
    second = site.worker(2, "second", access="w1")
    site.refused(second)
    site.wait_for_log("second", f"with the address {site.network.address(1)}")
    site.comd_call("resume", "--dir", site.dir)
    return coordinator


def paused(site):
    """A pause survives a restart of the coordinator."""
    coordinator = running(site)
    site.comd_call("pause", "--dir", site.dir)
    coordinator.send_signal(signal.SIGTERM)
    coordinator.wait(30)
    site.worker(2, "w2")
    coordinator = site.coordinator()
    time.sleep(5)
    status = site.comd_call("status", "--json", "--dir", site.dir)
    if not json.loads(status.stdout)["paused"] or not site.is_running("w1"):
        raise SystemExit("operations: the pause did not survive the restart")
    site.comd_call("resume", "--dir", site.dir)
    return coordinator


def preempted(site):
    """A worker gets SIGTERM during training, and hands over its state."""
    coordinator = undisturbed(site)
    worker = site.processes["w2"]
    site.wait_for_log("coordinator", "2 members")
    worker.send_signal(signal.SIGTERM)
    if worker.wait(30) != 130:
        raise SystemExit(f"operations: the worker exited with {worker.returncode}, not 130")
    site.wait_for_log("coordinator", "left: exited normally")
    if "was aborted" in site.log("coordinator"):
        raise SystemExit("operations: a step was lost")
    return coordinator


def moved(site):
    """The coordinator resumes at another address and port; workers get new access files."""
    site.worker(1, "w1")
    site.worker(2, "w2")
    coordinator = site.coordinator()
    site.wait_for_log("coordinator", "2 members")
    coordinator.send_signal(signal.SIGTERM)
    coordinator.wait(30)
    text = site.config.read_text().replace(
        "{ dashboard: none }", '{ control: "tcp://*:7800", bulk: "tcp://*:7801", dashboard: none }'
    )
    site.config.write_text(text)
    site.init(4, site.network.address(3))
    coordinator = site.coordinator(node=3)
    site.wait_for_log("w1", ":7800")
    time.sleep(1)
    if not (site.is_running("w1") and site.is_running("w2")):
        raise SystemExit("operations: a worker exited instead of following the coordinator")
    site.wait_for_log("coordinator", "phase: evaluating")
    if "is lost" in site.log("coordinator"):
        raise SystemExit("operations: the workers lost their training state")
    return coordinator


def crawling(site):
    """w2 runs for 10 ms of each second."""
    coordinator = undisturbed(site)
    site.wait_for_log("coordinator", "2 members")
    worker = site.processes["w2"]

    def crawl():
        # The worker may exit between two signals.
        with contextlib.suppress(ProcessLookupError):
            while worker.poll() is None and coordinator.poll() is None:
                os.killpg(worker.pid, signal.SIGSTOP)
                time.sleep(0.99)
                os.killpg(worker.pid, signal.SIGCONT)
                time.sleep(0.01)

    threading.Thread(target=crawl, daemon=True).start()
    return coordinator


SITUATIONS = {
    "undisturbed": undisturbed,
    "worker beside the coordinator, Debian's hosts file": beside_coordinator,
    "name resolvable only after 10 s": late_name,
    "IPv6 only": ipv6_only,
    "only the documented ports open": documented_ports,
    "two workers partitioned from each other": partitioned,
    "worker revoked without a coordinator": revoked,
    "worker admitted to a live run": admitted,
    "pause and restart": paused,
    "worker preempted by SIGTERM": preempted,
    "coordinator moved to another address and port": moved,
    "long training, undisturbed": undisturbed,
    # The run must outlast the second process's retries.
    "long training, one access file on two machines": one_file_twice,
    "long training, one worker at 1 % of a core": crawling,
}


# These situations lose no machine and wait for nothing, so they must take the usual time.
USUAL = ["beside the coordinator", "IPv6 only", "documented ports", "admitted to a live run"]
# A busy machine can slow down any one run, so a slow one is repeated beside an undisturbed one.
TIMING_RETRIES = 3


def timed(begin, site):
    """Runs a situation to its end. Returns the outcome, and the seconds that it took."""
    with site:
        started = time.monotonic()
        begin(site)
        return site.outcome(), time.monotonic() - started


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--comd", required=True)
    parser.add_argument("--only", default="", help="situations whose name contains this")
    parser.add_argument("--keep", action="store_true", help="keep logs and runs")
    options = parser.parse_args()
    if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("nft"):
        raise SystemExit("operations: requires root, `ip` (iproute2) and `nft` (nftables)")
    comd = str(pathlib.Path(options.comd).resolve())
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-operations-"))
    data = place / "data"
    write_data(comd, data)
    expected, usual, good = {}, {}, True
    print(f"{'situation':52} {'student':22} seconds", flush=True)
    for number, (name, begin) in enumerate(SITUATIONS.items()):
        is_long = name.startswith("long")
        if expected.get(is_long) and not re.search(options.only, name):
            continue
        result, seconds = timed(begin, Site(comd, data, place / f"{number}", is_long))
        expected.setdefault(is_long, result)
        usual.setdefault(is_long, seconds)
        late = any(word in name for word in USUAL) and seconds > 1.5 * usual[is_long]
        for retry in range(TIMING_RETRIES):
            if not late or result != expected[is_long]:
                break
            folder = place / f"{number}-retry-{retry}"
            _, beside = timed(undisturbed, Site(comd, data, folder.with_suffix(".usual"), is_long))
            result, seconds = timed(begin, Site(comd, data, folder, is_long))
            late = seconds > 1.5 * beside
        same = result == expected[is_long] and re.fullmatch("[0-9a-f]{64}", result)
        good = good and bool(same) and not late
        print(
            f"{name:52} {'same weights' if same else result:22} {seconds:.0f}"
            + (" too long" if late else ""),
            flush=True,
        )
    if good and not options.keep:
        shutil.rmtree(place)
    else:
        print(f"logs and runs are in {place}")
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
