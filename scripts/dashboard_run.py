"""A real run for dashboard.py: three workers on Shapes, with the dashboard on a free port."""

import contextlib
import json
import os
import signal
import socket
import tempfile
import time
import urllib.parse

import launcher

WAIT_MAX = 600
COORDINATOR = (
    '{ control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: "127.0.0.1:0" }'
)


@contextlib.contextmanager
def running(comd):
    """Starts the run and yields its launcher.Run."""
    with (
        tempfile.TemporaryDirectory(prefix="dashboard-") as folder,
        launcher.Run(comd, folder) as run,
    ):
        data = run.folder / "data"
        launcher.sample_shapes(comd, data, count=600, questions=6, captions=600, evaluation=6)
        run.config.write_text(
            launcher.shapes_config(
                data, COORDINATOR, {"num_train_epochs: 4": "num_train_epochs: 1"}
            )
        )
        run.start_local(3)
        yield run


def wait_for_status(run, what, condition):
    run.wait_until(what, lambda: condition(run.status()), WAIT_MAX, interval=0.2)


def address(run):
    """The dashboard's URL and the operator's key."""
    path = run.dir / "dashboard.json"
    run.wait_until("the dashboard", path.exists, WAIT_MAX)
    return json.loads(path.read_text())["address"].split("/#key=")


def kill(run, worker):
    """Kills a worker's process and returns the time."""
    os.kill(json.loads((run.dir / "pids.json").read_text())["workers"][worker], signal.SIGKILL)
    return time.monotonic()


def disturb(address, seconds=10):
    """Opens 200 requests that stall, and one whose first line never ends."""
    place = urllib.parse.urlsplit(address)
    slow = [socket.create_connection((place.hostname, place.port)) for _ in range(200)]
    for each in slow:
        each.sendall(b"GET /status.json HTTP/1.1\r\nHost: localhost\r\nX: ")
    sent, end = 0, time.monotonic() + seconds
    try:
        with socket.create_connection((place.hostname, place.port), timeout=5) as endless:
            while time.monotonic() < end:
                endless.sendall(b"x" * (1 << 20))
                sent += 1
    except OSError:
        pass
    return slow, sent
