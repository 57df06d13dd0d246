#!/usr/bin/env python3
"""Attacks small runs over the network. Each must produce the same weights as an undisturbed run.

usage: hostile.py --comd FILE --peer FILE [--only WORD] [--keep]

  messages     a worker with a valid access file sends every type of message to the coordinator
               and the other workers, with boundary and out-of-range values and contradictory
               replies
  connections  an unauthenticated client opens thousands of connections to all ports, sends
               nothing or a partial request, and closes some. Each process is limited to 1,024
               open files. A worker that starts during the attack must be able to join.

All traffic is on the loopback interface. Each attack takes about a minute.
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
coordinator:
  control: "tcp://127.0.0.1:{}"
  bulk: "tcp://127.0.0.1:{}"
  dashboard: "127.0.0.1:{}"
models:
  teacher: {{ path: {models}/teacher, chat_template: plain }}
  student: {{ path: {models}/student, chat_template: plain }}
data: {{ instructions: data/instructions.json, images: data/images, captions: data/captions.json }}
prompts: {prompts}
method: {{ iterations: 1, turns: split, seed: 1, judge_attempts: 1, scores: expected,
          max_teacher_requests: none }}
max_new_tokens: {{ answer: 24, judge: 8, instruction: 24 }}
pretrain:
  batch_size: 4
  learning_rate: 2e-3
  virtual_ranks: 4
  num_train_epochs: {epochs}
  save_steps: 50
finetune: {{ batch_size: 4, learning_rate: 5e-4, virtual_ranks: 4, save_steps: 50 }}
"""
# What an attacker sends before it stalls: part of a ZeroMQ greeting or HTTP request, or garbage.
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
    """Keeps opening connections to one port, and holds up to `held` of them."""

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
    """A worker with a valid key violates the protocol."""
    run.wait_for_log("coordinator", "w2#")
    run.start("peer", options.peer, run.access("w3"), RUN_SECONDS_MAX)
    student = student_of(run)
    if run.processes["peer"].poll():
        fail("the hostile worker failed", run.log("peer"))
    sent = run.log("peer").splitlines()[-1]
    for port in ("control", "bulk", "workers' files", "workers' gradients"):
        if port not in sent:
            fail(f"nothing was sent to {port}", sent)
    return student, f"sent: {sent}"


def connections(run, dashboard_port, options):
    """Opens thousands of unauthenticated connections to every port."""
    serve = ["serve", TOP / "Models/shapes/student", "--port", 0, "--chat-template", "plain"]
    run.start("serve", run.comd, *serve, prefix=limited(OPEN_FILES_MAX))
    run.wait_for_log("coordinator", "w2#")
    run.wait_for_log("serve", "http://")
    # The dashboard is a separate process, and may start listening after a worker has joined.
    wait_for_response(dashboard_port, run, "coordinator")
    ports = listening_ports(run)
    if len(ports) < 8:
        fail(f"found only {len(ports)} ports: {ports}")
    attackers = [Attacker(port, held=options.connections) for port in ports]
    for attacker in attackers:
        attacker.start()
    time.sleep(ATTACK_SECONDS / 4)
    run.start_worker("w4", prefix=limited(OPEN_FILES_MAX))
    begun = time.monotonic()
    run.wait_for_log("coordinator", "w4#")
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
        f"{opened} connections to {len(ports)} ports; a new worker joined in {joined:.1f} s",
    )


def wait_for_response(port, run, owner):
    """Waits until an HTTP port responds, unless its process has exited successfully."""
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
                fail(f"port {port} of {owner} does not respond ({error})", run.log(owner))
            time.sleep(0.2)


def undisturbed(options, place):
    """Returns the weights' hash and the duration of a run that is long enough to attack."""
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
    parser.add_argument("--only", default="", help="run only attacks whose name contains this")
    parser.add_argument(
        "--epochs", type=int, default=20, help="minimum pretraining epochs; sets a run's length"
    )
    parser.add_argument("--connections", type=int, default=1200, help="connections held per port")
    parser.add_argument("--keep", action="store_true", help="keep logs and runs")
    options = parser.parse_args()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    # Clean up on SIGTERM, too.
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
                fail(f"{attack.__name__}: the student's weights differ: {found[:16]}")
            print(f"{attack.__name__}: same weights, {seconds:.0f} s; {what}", flush=True)
    finally:
        if options.keep:
            print(f"kept: {place}", file=sys.stderr)
        else:
            shutil.rmtree(place, ignore_errors=True)


if __name__ == "__main__":
    main()
