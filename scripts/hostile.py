#!/usr/bin/env python3
"""Attacks small runs over the network. Each must end with the student of the undisturbed run.

usage: hostile.py --comd FILE --peer FILE [--only WORD] [--keep]

  messages     a worker with a valid access file sends the coordinator and the other workers every
               message that there is, with numbers at the ends of their ranges and beyond, and with
               answers that contradict each other
  connections  a stranger without any key opens thousands of connections to all ports, says nothing
               or half of a request, and closes some; every process may have 1,024 files open. A
               worker that starts meanwhile must get in.

Everything is on the loopback, and takes a minute each.
"""

import argparse
import contextlib
import os
import pathlib
import random
import resource
import shutil
import signal
import socket
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

import launcher
from launcher import TOP

ATTACK_SECONDS, RUN_SECONDS_MAX, UNDISTURBED_SECONDS_MIN = 20, 180, 15
OPEN_FILES_MAX = 1024
SETTINGS = """\
run: hostile
coordinator: {{ control: "tcp://127.0.0.1:{}", bulk: "tcp://127.0.0.1:{}", dashboard: "127.0.0.1:{}" }}
models:
  teacher: {{ path: {models}/teacher, conversation: plain }}
  student: {{ path: {models}/student, conversation: plain }}
data: {{ instructions: data/instructions.json, images: data/images, captions: data/captions.json }}
prompts: {prompts}
method: {{ iterations: 1, seed: 1, judge_attempts: 1 }}
tokens_max: {{ answer: 24, judge: 8, instruction: 24 }}
pretrain: {{ batch: 4, learning_rate: 2e-3, virtual_ranks: 4, epochs: {epochs}, checkpoint_every: 50 }}
tune: {{ batch: 4, learning_rate: 5e-4, virtual_ranks: 4, checkpoint_every: 50 }}
"""
# What a stranger begins and does not finish: ZeroMQ's greeting, a request over HTTP, neither.
PARTIAL_MESSAGES = [
    b"",
    b"\xff\0\0\0\0\0\0\0\x01\x7f",
    b"\xff\0\0\0\0\0\0\0\x01\x7f\x03\0CURVE" + bytes(45) + b"\x04\xff",
    b"GET / HTTP/1.1\r\nHost: a\r\n",
    b"POST /v1/chat/completions HTTP/1.1\r\nContent-Length: 9999\r\n\r\n{",
    bytes(range(256)),
]


def fail(what, log=""):
    raise SystemExit(f"hostile: {what}" + (f":\n{log[-3000:]}" if log else ""))


def limited(files):
    """The command prefix that limits the number of open files."""
    return ["prlimit", f"--nofile={files}"] if files else []


@contextlib.contextmanager
def cluster(options, place, name, files=None):
    """Starts a coordinator and two workers. Yields the Run and the dashboard's port."""
    with launcher.Run(options.comd, place / name) as run:
        (run.folder / "data").symlink_to(place / "data")
        ports = launcher.free_ports(3)
        paths = {"models": TOP / "Models/shapes", "prompts": TOP / "Examples/shapes/prompts"}
        run.config.write_text(SETTINGS.format(*ports, **paths, epochs=options.epochs))
        run.init(workers=4)
        run.start_coordinator(prefix=limited(files))
        for worker in ("w1", "w2"):
            run.start_worker(worker, prefix=limited(files))
        yield run, ports[2]


def student_of(run):
    """Waits for the run and its workers to finish, and returns the hash of the weights."""
    report = run.finish(RUN_SECONDS_MAX)
    for name, process in run.processes.items():
        if name.startswith("w") and process.wait(20):
            raise run.error(f"{name} exited with code {process.returncode}", name)
    return report["student"]["weights_sha256"]


def listening_ports(run):
    """Maps each TCP port that a process of the run, or its child, listens on to its name."""
    listening = {}
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        for line in pathlib.Path(table).read_text().splitlines()[1:]:
            fields = line.split()
            if fields[3] == "0A":
                listening[fields[9]] = int(fields[1].rpartition(":")[2], 16)
    ports = {}
    for name, process in run.processes.items():
        for member in [process.pid, *children(process.pid)]:
            for file in pathlib.Path(f"/proc/{member}/fd").iterdir():
                try:
                    inode = os.readlink(file).removeprefix("socket:[").removesuffix("]")
                except OSError:
                    continue
                if inode in listening:
                    ports[listening[inode]] = name
    return ports


def children(parent):
    for file in pathlib.Path(f"/proc/{parent}/task").glob("*/children"):
        for child in file.read_text().split():
            yield int(child)
            yield from children(int(child))


class Attacker(threading.Thread):
    """Holds up to `held` connections to one port, and opens new ones all the time."""

    def __init__(self, port, held):
        super().__init__(daemon=True)
        self.port, self.held, self.opened, self.is_over = port, held, 0, False

    def run(self):
        connections, chance = [], random.Random(self.port)
        while not self.is_over:
            connection = socket.socket()
            connection.settimeout(0.5)
            try:
                connection.connect(("127.0.0.1", self.port))
                connection.sendall(chance.choice(PARTIAL_MESSAGES))
                self.opened += 1
            except OSError:
                time.sleep(0.001)
            connections.append(connection)
            if len(connections) > self.held:
                connections.pop(chance.randrange(len(connections))).close()
        for connection in connections:
            connection.close()


def messages(run, dashboard_port, options):
    """A worker with a valid key that keeps to no rule."""
    run.wait_for_log("coordinator", "w2#")
    run.start("peer", options.peer, run.access("w3"), RUN_SECONDS_MAX)
    student = student_of(run)
    if run.processes["peer"].poll():
        fail("the hostile worker fails", run.log("peer"))
    sent = run.log("peer").splitlines()[-1]
    for port in ("control", "bulk", "workers' files", "workers' gradients"):
        if port not in sent:
            fail(f"nothing was sent to {port}", sent)
    return student, f"sent: {sent}"


def connections(run, dashboard_port, options):
    """Thousands of connections without a key to every port."""
    serve = ["serve", TOP / "Models/shapes/student", "--port", 0, "--conversation", "plain"]
    run.start("serve", run.comd, *serve, prefix=limited(OPEN_FILES_MAX))
    run.wait_for_log("coordinator", "w2#")
    run.wait_for_log("serve", "http://")
    # The page is a process of its own, which may listen later than a worker joins.
    wait_for_response(dashboard_port, run, "coordinator")
    ports = listening_ports(run)
    if len(ports) < 8:
        fail(f"only {len(ports)} ports are found: {ports}")
    attackers = [Attacker(port, held=options.connections) for port in ports]
    for attacker in attackers:
        attacker.start()
    time.sleep(ATTACK_SECONDS / 4)
    run.start_worker("w4", prefix=limited(OPEN_FILES_MAX))
    begun = time.monotonic()
    run.wait_for_log("coordinator", "w4#", timeout=30)
    joined = time.monotonic() - begun
    time.sleep(max(0, ATTACK_SECONDS * 3 / 4 - joined))
    for attacker in attackers:
        attacker.is_over = True
    for attacker in attackers:
        attacker.join()
    for port, owner in ports.items():
        if owner == "serve" or port == dashboard_port:
            wait_for_response(port, run, owner)
    run.kill("serve")
    opened = sum(attacker.opened for attacker in attackers)
    return (
        student_of(run),
        f"{opened} connections to {len(ports)} ports; a new worker got in after {joined:.1f} s",
    )


def wait_for_response(port, run, owner):
    """A server answers soon after the strangers have gone, unless its run has ended well."""
    end = time.monotonic() + 20
    while True:
        try:
            urllib.request.urlopen(f"http://127.0.0.1:{port}/v1/models", timeout=2).close()
            return
        except urllib.error.HTTPError:
            return
        except OSError as error:
            if run.processes[owner].poll() == 0:
                return
            if time.monotonic() > end:
                fail(f"port {port} of {owner} does not answer any more ({error})", run.log(owner))
            time.sleep(0.2)


def undisturbed(options, place):
    """The student of a run that is long enough to be attacked, and how long it took."""
    while True:
        with cluster(options, place, f"undisturbed-{options.epochs}") as (run, _):
            begun = time.monotonic()
            student, seconds = student_of(run), time.monotonic() - begun
        if seconds > UNDISTURBED_SECONDS_MIN:
            return student, seconds
        options.epochs = int(options.epochs * 1.5 * UNDISTURBED_SECONDS_MIN / seconds) + 1


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--comd", required=True, type=lambda path: str(pathlib.Path(path).resolve())
    )
    parser.add_argument(
        "--peer", required=True, type=lambda path: str(pathlib.Path(path).resolve())
    )
    parser.add_argument("--only", default="", help="the attacks whose name has this word")
    parser.add_argument(
        "--epochs", type=int, default=20, help="of stage 1, at least: how long a run is"
    )
    parser.add_argument("--connections", type=int, default=1200, help="held to each port")
    parser.add_argument("--keep", action="store_true", help="keep the folder of the runs")
    options = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    # So that nothing is left behind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-hostile-"))
    try:
        launcher.sample_shapes(
            options.comd, place / "data", count=6, questions=2, captions=16, evaluation=0
        )
        student, seconds = undisturbed(options, place)
        print(f"undisturbed: {student[:16]}, {seconds:.0f} s", flush=True)
        for attack, files in ((messages, None), (connections, OPEN_FILES_MAX)):
            if options.only not in attack.__name__:
                continue
            with cluster(options, place, attack.__name__, files) as (run, dashboard_port):
                begun = time.monotonic()
                found, what = attack(run, dashboard_port, options)
                seconds = time.monotonic() - begun
            if found != student:
                fail(f"{attack.__name__}: the student is another one: {found[:16]}")
            print(f"{attack.__name__}: the same student, {seconds:.0f} s; {what}", flush=True)
    finally:
        if options.keep:
            print(f"kept: {place}", file=sys.stderr)
        else:
            shutil.rmtree(place, ignore_errors=True)


if __name__ == "__main__":
    main()
