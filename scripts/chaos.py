#!/usr/bin/env python3
"""Runs comd under injected faults and checks that the report matches an undisturbed run's.

usage: chaos.py --comd FILE [--minutes 10] [--workers 4] [--seed N] [--keep]

Requires root and iproute2: each node has its own network namespace, connected by a bridge. About
once a second, one of these faults starts, and they may overlap:

  - a worker or the coordinator is killed (SIGKILL) or suspended (SIGSTOP)
  - a node's link goes down or is throttled
  - traffic between a node and the coordinator is dropped in one direction
  - a node's packets are dropped, delayed, duplicated or reordered
  - the coordinator's disk fills up
  - a process's wall clock jumps

Faults that need a missing tool are skipped and listed at startup. Runs repeat for --minutes.
"""

import argparse
import collections
import contextlib
import functools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time

import launcher
from launcher import COORDINATOR, TOP, call

RUN_SECONDS_MAX = 1200
DISK_MIB = 400
ALL_INTERFACES = '{ control: "tcp://0.0.0.0:7700", bulk: "tcp://0.0.0.0:7701", dashboard: none }'
# Time for all workers to reconnect after a partition or a coordinator restart.
CONNECTING_SECONDS = 6
# Time for dropped or delayed packets to arrive after a packet fault ends.
SETTLING_SECONDS = 3
CLOCK_OFFSETS = [-5 * 3600, -90, 0, 20, 3600, 300 * 86400]
SLOW_LINK = ["rate", "2mbit", "burst", "16kb", "latency", "400ms"]
# Termination signals are only recorded here, so that cleanup is never interrupted. All other
# processes have their own sessions, so Ctrl-C reaches only this one.
interrupts = []


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


class Network:
    """One network namespace per node, connected by a bridge in another namespace.

    A link is a veth pair from the node's eth0 to portN on the bridge. During a packet fault, portN
    moves to a second bridge, sideN, and relay.py forwards frames between the two bridges. Healthy
    links bypass the relay and have no overhead.
    """

    def __init__(self, nodes):
        self.tag = f"cmd{os.getpid() % 10000}"
        self.hub = f"{self.tag}hub"
        self.nodes = nodes
        self.relay = None
        self.disturbed = {}  # node: its active faults, as a set of (direction, fault)

    def open(self):
        call("ip", "netns", "add", self.hub)
        self.add_bridge("bridge")
        for node in range(self.nodes):
            call("ip", "netns", "add", self.name(node))
            call("ip", "-n", self.hub, "link", "add", f"port{node}", "type", "veth", "peer",
                 "name", "eth0", "netns", self.name(node))  # fmt: skip
            self.hub_link(f"port{node}", "master", "bridge", "up")
            call("ip", "-n", self.name(node), "addr", "add", f"{self.address(node)}/24", "dev",
                 "eth0")  # fmt: skip
            for link in ("lo", "eth0"):
                call("ip", "-n", self.name(node), "link", "set", link, "up")
        self.has_tbf = bool(shutil.which("tc")) and self.slow(0, "down", True)
        if self.has_tbf:
            self.slow(0, "down", False)
        if os.path.exists("/dev/net/tun"):
            self.start_relay()

    def start_relay(self):
        self.relay = subprocess.Popen(
            ["ip", "netns", "exec", self.hub, sys.executable, str(TOP / "scripts/relay.py"),
             str(self.nodes)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            start_new_session=True)  # fmt: skip
        if self.relay.stdout.readline() != "ready\n":
            self.relay.communicate()
            self.relay = None
            return
        for node in range(self.nodes):
            self.add_bridge(f"side{node}")
            self.hub_link(f"near{node}", "master", f"side{node}", "up")
            self.hub_link(f"far{node}", "up")

    def name(self, node):
        return f"{self.tag}n{node}"

    def inside(self, node):
        """The command prefix that runs a program in a node's namespace."""
        return ["ip", "netns", "exec", self.name(node)]

    def address(self, node):
        return f"10.77.0.{node + 1}"

    def add_bridge(self, name):
        call("ip", "-n", self.hub, "link", "add", name, "type", "bridge")
        self.hub_link(name, "up")

    def hub_link(self, link, *words):
        call("ip", "-n", self.hub, "link", "set", link, *words)

    def blackhole(self, node, other, how):
        call(
            "ip", "-n", self.name(node), "route", how, "blackhole", self.address(other), check=False
        )

    def slow(self, node, way, on):
        """Turns throttling on or off for one direction of a node's link."""
        space, link = (self.name(node), "eth0") if way == "up" else (self.hub, f"port{node}")
        how, what = ("replace", ["tbf", *SLOW_LINK]) if on else ("del", [])
        return (
            call(
                "tc", "-n", space, "qdisc", how, "dev", link, "root", *what, check=False
            ).returncode
            == 0
        )

    def disturb(self, node, way, **words):
        """Sets the packet faults that relay.py applies to a node. A value of 0 ends a fault."""
        on = self.disturbed.setdefault(node, set())
        was = bool(on)
        for word, value in words.items():
            (on.add if value else on.discard)((way, word))
        order = json.dumps({"node": node, "way": way, **words})
        try:
            print(order, file=self.relay.stdin, flush=True)
        except BrokenPipeError:
            raise SystemExit("chaos: relay.py exited unexpectedly") from None
        if on and not was:
            self.hub_link(f"port{node}", "master", f"side{node}")
            self.hub_link(f"far{node}", "master", "bridge")
        if was and not on:
            self.hub_link(f"far{node}", "nomaster")
            self.hub_link(f"port{node}", "master", "bridge")

    def close(self):
        """Removes the namespaces, and returns relay.py's frame counts per fault."""
        frames = {}
        if self.relay:
            try:
                frames = json.loads(self.relay.communicate(timeout=10)[0] or "{}")
            except subprocess.TimeoutExpired:
                self.relay.kill()
                self.relay.wait()
        for name in [self.name(node) for node in range(self.nodes)] + [self.hub]:
            call("ip", "netns", "del", name, check=False)
        return frames


class Process:
    """A process with its own wall clock that is restarted until it exits successfully."""

    def __init__(self, name, start, folder, clock_library):
        self.name, self.start = name, start
        self.handle, self.done, self.starts = None, False, 0
        self.start_at = 0.0
        self.stopped_until = None
        self.offset = folder / f"{name}.clock"
        self.offset.write_bytes(struct.pack("=q", 0))
        self.environment = dict(os.environ)
        if clock_library:
            self.environment["LD_PRELOAD"] = str(clock_library)
            self.environment["CLOCK_OFFSET_FILE"] = str(self.offset)

    def set_clock(self, seconds):
        """Offsets the process's wall clock from the system's."""
        with open(self.offset, "r+b") as file:
            file.write(struct.pack("=q", seconds))

    def keep(self):
        now = time.monotonic()
        if self.handle is None:
            if not self.done and now >= self.start_at:
                self.handle = self.start(env=self.environment)
                self.starts += 1
            return
        if self.stopped_until and now >= self.stopped_until:
            self.signal(signal.SIGCONT)
            self.stopped_until = None
        status = self.handle.poll()
        if status is None:
            return
        self.handle, self.stopped_until = None, None
        self.done = status == 0
        self.start_at = max(self.start_at, now + 0.5)

    def signal(self, number):
        if self.handle and self.handle.poll() is None:
            self.handle.send_signal(number)
            return True
        return False

    def kill(self, away):
        self.start_at = time.monotonic() + away
        return self.signal(signal.SIGKILL)

    def stop(self, seconds):
        if self.signal(signal.SIGSTOP):
            self.stopped_until = time.monotonic() + seconds
            return True
        return False


class Cluster(launcher.Run):
    """A run with one node per process, whose folder is on a small disk."""

    def __init__(self, comd, folder, network, clock_library):
        super().__init__(comd, folder)
        self.network, self.clock_library = network, clock_library
        self.coordinator, self.workers = None, []

    def open(self, data, workers):
        self.dir.mkdir()
        call("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", self.dir)
        replacements = {
            # Each training run has about 20 steps. It must contain checkpoints, but far enough
            # apart that a fault can lose work.
            "save_steps: 50": "save_steps: 7",
            "iterations: 3": "iterations: 2",
            "num_train_epochs: 1": "num_train_epochs: 3",
            "num_train_epochs: 4": "num_train_epochs: 2",
            # Projector pretraining keeps f32 gradients, so both types are covered.
            "finetune: {": "finetune: { gradient_dtype: bf16,",
        }
        self.config.write_text(launcher.shapes_config(data, ALL_INTERFACES, replacements))
        self.init(workers, self.network.address(0))

        def supervised(node, name, start, *arguments):
            start = functools.partial(start, *arguments, prefix=self.network.inside(node))
            return Process(name, start, self.folder, self.clock_library)

        self.coordinator = supervised(0, COORDINATOR, self.start_coordinator)
        self.workers = [
            supervised(node, f"w{node}", self.start_worker, f"w{node}")
            for node in range(1, workers + 1)
        ]

    def nodes(self):
        return [self.coordinator, *self.workers]

    def keep(self):
        for process in self.nodes():
            process.keep()

    def close(self):
        self.stop()
        call("umount", "-l", self.dir, check=False)


class Faults:
    """Injects seeded random faults, and reverts each when its duration has elapsed."""

    def __init__(self, cluster, random):
        self.cluster, self.network, self.random = cluster, cluster.network, random
        self.on = {}  # active fault: (end time, function that reverts it)
        self.next = time.monotonic() + 5
        self.counts = {}
        self.killed = {}  # worker: time of the kill, until the coordinator detects it
        self.blind = {}  # worker or "coordinator": time until which kills are undetectable
        self.faults = [
            ("worker killed", self.kill),
            ("worker killed", self.kill),
            ("worker stopped", self.stop),
            ("link down", self.link),
            ("one-way partition", self.one_way),
            ("coordinator killed", self.kill_coordinator),
            ("coordinator stopped", self.stop_coordinator),
            ("disk full", self.fill),
        ]
        if self.network.relay:
            self.faults += [
                ("packets lost", lambda: self.packets(lost=0.05)),
                ("packets delayed", lambda: self.packets(late=0.08)),
                (
                    "packets duplicated and reordered",
                    lambda: self.packets(doubled=0.02, swapped=0.02),
                ),
            ]
        if self.network.has_tbf:
            self.faults += [("link slow", self.slow)]
        if self.cluster.clock_library:
            self.faults += [("clock stepped", self.step_clock)]

    def turn(self):
        now = time.monotonic()
        for key in [key for key, (until, _) in self.on.items() if until <= now]:
            self.on.pop(key)[1]()
        if now < self.next:
            return
        self.next = now + self.random.uniform(0.4, 1.6)
        name, act = self.random.choice(self.faults)
        # Coordinator faults are rarer, or the run would make no progress.
        if (
            act in (self.kill_coordinator, self.stop_coordinator, self.fill)
            and self.random.random() < 0.6
        ):
            return
        if act():
            self.counts[name] = self.counts.get(name, 0) + 1

    def begin(self, key, seconds, act, undo):
        """Starts a fault unless it is already active. Returns whether it was started."""
        if key in self.on:
            return False
        self.on[key] = time.monotonic() + seconds, undo
        act()
        return True

    def calm(self):
        while self.on:
            self.on.popitem()[1][1]()

    def worker_node(self):
        return self.random.randrange(1, len(self.cluster.workers) + 1)

    def node_and_ways(self):
        """Picks a node (rarely the coordinator's) and the directions of its link."""
        node = 0 if self.random.random() < 0.1 else self.worker_node()
        return node, self.random.choice([["up"], ["down"], ["up", "down"]])

    def kill(self):
        worker = self.random.choice(self.cluster.workers)
        if not worker.kill(self.random.uniform(1, 8)):
            return False
        now = time.monotonic()
        if all(self.blind.get(name, 0) < now for name in (worker.name, "coordinator")):
            self.killed[worker.name] = now
        return True

    def hide(self, node, seconds):
        """Excludes a node's kills from the detection latency while they cannot be detected."""
        name = self.cluster.nodes()[node].name
        until = time.monotonic() + seconds
        self.blind[name] = max(until, self.blind.get(name, 0))
        if node == 0:
            self.killed = {}
        self.killed.pop(name, None)

    def stop(self):
        return self.random.choice(self.cluster.workers).stop(self.random.uniform(0.5, 8))

    def kill_coordinator(self):
        seconds = self.random.uniform(0.5, 4)
        self.hide(0, seconds + CONNECTING_SECONDS)
        return self.cluster.coordinator.kill(seconds)

    def stop_coordinator(self):
        seconds = self.random.uniform(0.5, 6)
        self.hide(0, seconds)
        return self.cluster.coordinator.stop(seconds)

    def link(self):
        node, seconds = self.worker_node(), self.random.uniform(0.5, 8)
        self.hide(node, seconds + CONNECTING_SECONDS)
        return self.begin(
            ("link", node),
            seconds,
            lambda: self.network.hub_link(f"port{node}", "down"),
            lambda: self.network.hub_link(f"port{node}", "up"),
        )

    def one_way(self):
        node, seconds = self.worker_node(), self.random.uniform(0.5, 8)
        ends = self.random.choice([(0, node), (node, 0)])
        self.hide(node, seconds + CONNECTING_SECONDS)
        return self.begin(
            ("one way", *ends),
            seconds,
            lambda: self.network.blackhole(*ends, "add"),
            lambda: self.network.blackhole(*ends, "del"),
        )

    def packets(self, **words):
        """Disturbs a node's packets. Retransmissions delay the detection of a closed connection."""
        (node, ways), seconds = self.node_and_ways(), self.random.uniform(3, 10)
        self.hide(node, seconds + SETTLING_SECONDS)

        def act(words):
            for way in ways:
                self.network.disturb(node, way, **words)

        return self.begin(
            ("packets", node, *words),
            seconds,
            lambda: act(words),
            lambda: act(dict.fromkeys(words, 0)),
        )

    def slow(self):
        """Throttles a node's link. A connection reset then queues behind the data in flight."""
        (node, ways), seconds = self.node_and_ways(), self.random.uniform(2, 6)
        self.hide(node, seconds + SETTLING_SECONDS)

        def act(on):
            for way in ways:
                self.network.slow(node, way, on)

        return self.begin(("slow", node), seconds, lambda: act(True), lambda: act(False))

    def step_clock(self):
        process = self.random.choice(self.cluster.nodes())
        process.set_clock(self.random.choice(CLOCK_OFFSETS))
        return True

    def fill(self):
        filler = self.cluster.dir / "filler"

        def act():
            # Unbuffered, or closing the file would try to write the rest and fail again.
            with open(filler, "wb", buffering=0) as file:
                try:
                    while True:
                        file.write(bytes(1 << 20))
                except OSError:
                    pass

        return self.begin(
            "disk", self.random.uniform(1, 5), act, lambda: filler.unlink(missing_ok=True)
        )


def watch_departures(cluster, faults, delays, ended):
    """Tails the coordinator's log, and records how long it takes to detect each killed worker."""
    place = 0
    while not ended.is_set():
        time.sleep(0.02)
        try:
            with open(cluster.folder / "coordinator.log", "rb") as log:
                log.seek(place)
                new = log.read()
        except OSError:
            continue
        place += len(new)
        for name in re.findall(rb"(w\d+)\S* left: its connection", new):
            died = faults.killed.pop(name.decode(), None)
            if died:
                delays.append(time.monotonic() - died)


def facts(report):
    """The fields of a report that must not depend on scheduling or faults."""
    kept = {key: report[key] for key in ("pretraining", "iterations", "kernel_set")}
    kept["student"] = report["student"]["weights_sha256"]
    kept["jobs"] = {key: report["jobs"][key] for key in ("accepted", "quarantined", "lost")}
    return kept


def one_run(comd, network, clock_library, data, folder, workers, seed):
    """Returns a run's report, fault counts, detection latencies, duration and coordinator starts.

    With `seed` None, no faults are injected.
    """
    with contextlib.ExitStack() as ends:
        cluster = Cluster(comd, folder, network, clock_library)
        ends.callback(cluster.close)
        cluster.open(data, workers)
        faults = Faults(cluster, random.Random(seed))
        ends.callback(faults.calm)
        delays, ended = [], threading.Event()
        watcher = threading.Thread(target=watch_departures, args=(cluster, faults, delays, ended))
        watcher.start()
        ends.callback(watcher.join)
        ends.callback(ended.set)
        begun = time.monotonic()
        while not cluster.coordinator.done:
            if time.monotonic() - begun > RUN_SECONDS_MAX:
                raise cluster.error(f"the run with seed {seed} did not finish")
            if interrupts:
                raise SystemExit(f"chaos: interrupted by {signal.Signals(interrupts[0]).name}")
            cluster.keep()
            if seed is not None:
                faults.turn()
            time.sleep(0.05)
        report = cluster.report()
    return report, faults.counts, delays, time.monotonic() - begun, cluster.coordinator.starts


def make_clock_library(place):
    """Compiles clock.c for LD_PRELOAD. Returns None if there is no C compiler."""
    library = place / "clock.so"
    source = str(TOP / "scripts/clock.c")
    compiler = shutil.which("cc") or shutil.which("clang")
    if not compiler:
        return None
    call(compiler, "-O2", "-shared", "-fPIC", "-o", str(library), source)
    return library


def report_skipped_faults(network, clock_library):
    for there, tool, faults in (
        (
            network.relay,
            "/dev/net/tun for relay.py",
            "packet loss, delay, duplication and reordering",
        ),
        (network.has_tbf, "tc with tbf", "slow links"),
        (clock_library, "C compiler", "clock jumps"),
    ):
        if not there:
            say(f"skipping {faults}: this machine has no {tool}")


def relay_worked(counts, frames):
    """Whether relay.py affected frames with every packet fault injected at least five times."""
    if frames:
        say("relay.py: frames " + ", ".join(f"{key} {value}" for key, value in frames.items()))
    told = {
        "packets lost": ["lost"],
        "packets delayed": ["late"],
        "packets duplicated and reordered": ["doubled", "swapped"],
    }
    expected = [word for name, words in told.items() if counts[name] >= 5 for word in words]
    return all(frames.get(word) for word in expected)


def runs(options, network, clock_library, place, counts):
    """Does the undisturbed run, then runs with faults. Returns whether all reports match."""

    def run(name, seed):
        folder = place / name
        return one_run(options.comd, network, clock_library, data, folder, options.workers, seed)

    data, good, delays = place / "data", True, []
    launcher.sample_shapes(
        options.comd, data, count=options.images, questions=4, captions=200, evaluation=4
    )
    say("starting the undisturbed run")
    expected, _, _, seconds, _ = run("calm", None)
    say(f"undisturbed: {seconds:.0f} s, {expected['jobs']['accepted']} jobs")
    end, seed = time.monotonic() + options.minutes * 60, options.seed
    while time.monotonic() < end:
        report, new_counts, new_delays, seconds, starts = run(f"run-{seed}", seed)
        counts.update(new_counts)
        delays += new_delays
        same = facts(report) == facts(expected)
        good = good and same
        jobs = report["jobs"]
        say(
            f"seed {seed}: {'same report' if same else 'DIFFERENT REPORT'} after {seconds:.0f} s; "
            f"{', '.join(f'{k} {v}' for k, v in sorted(new_counts.items()))}; "
            f"coordinator started {starts} times; {jobs['attempts']} attempts, "
            f"{jobs['reassigned']} reassigned, {jobs['duplicates_compared']} duplicates compared, "
            f"{jobs['duplicates_differing']} differing, {jobs['lost']} lost"
        )
        seed += 1
    say("total: " + ", ".join(f"{key} {value}" for key, value in sorted(counts.items())))
    if delays:
        say(
            f"time to detect a killed worker: median {statistics.median(delays):.2f} s, "
            f"maximum {max(delays):.2f} s ({len(delays)} kills, excluding those during a link "
            "fault or while the coordinator was suspended or down)"
        )
    return good


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--comd", required=True)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--workers", type=int, default=4)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--images", type=int, default=150, help="images in the pool")
    parser.add_argument("--keep", action="store_true", help="keep logs and runs")
    options = parser.parse_args()
    if os.geteuid() != 0 or not shutil.which("ip"):
        raise SystemExit("chaos: requires root and `ip` (iproute2)")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: interrupts.append(number))
    options.comd = str(pathlib.Path(options.comd).resolve())
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-chaos-"))
    network = Network(options.workers + 1)
    good, counts, frames = False, collections.Counter(), {}
    try:
        network.open()
        clock_library = make_clock_library(place)
        report_skipped_faults(network, clock_library)
        good = runs(options, network, clock_library, place, counts)
    finally:
        frames = network.close()
        good = relay_worked(counts, frames) and good
        if not good or options.keep:
            say(f"logs and runs are in {place}")
        else:
            shutil.rmtree(place, ignore_errors=True)
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
