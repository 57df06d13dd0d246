"""A real run for page.py: three workers on the built-in example data, with the page on a free port."""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse

TOP = pathlib.Path(__file__).resolve().parent.parent
WAIT_MAX = 600


class Run:
    def __init__(self, comd, folder):
        self.comd, self.folder = str(pathlib.Path(comd).resolve()), folder / "run"
        data = folder / "data"
        sizes = ["--count", "600", "--questions", "6", "--captions", "600", "--evaluation", "6"]
        subprocess.run(
            [self.comd, "shapes", "sample", *sizes, "--out", data], check=True, capture_output=True
        )
        text = (TOP / "Examples/shapes/cluster.yaml").read_text()
        text = text.replace("dashboard: none", 'dashboard: "127.0.0.1:0"')
        text = text.replace("../../runs/shapes-data", str(data)).replace("../..", str(TOP))
        text = text.replace("prompts: prompts", f"prompts: {TOP}/Examples/shapes/prompts")
        config = folder / "cluster.yaml"
        config.write_text(re.sub(r"epochs: \d+", "epochs: 1", text))
        with open(folder / "log.txt", "w") as log:
            self.process = subprocess.Popen(
                [self.comd, "run", "--config", config, "--dir", self.folder, "--workers", "3"],
                stderr=log,
                stdout=log,
            )

    def until(self, what, is_there):
        """Waits for something that the run brings about."""
        end = time.monotonic() + WAIT_MAX
        while not is_there():
            if self.process.poll() is not None or time.monotonic() > end:
                raise SystemExit(
                    f"page.py: the run ended or stood still before {what}; see {self.folder.parent}/log.txt"
                )
            time.sleep(0.2)

    @property
    def address(self):
        """Of the page, with the operator's key."""
        path = self.folder / "dashboard.json"
        self.until("its page was there", path.exists)
        return json.loads(path.read_text())["address"]

    def status(self):
        told = subprocess.run(
            [self.comd, "status", "--dir", self.folder, "--json"],
            capture_output=True,
            text=True,
            timeout=60,
        )
        return json.loads(told.stdout or "{}")

    def kill(self, worker):
        """Kills a worker's process, and returns when."""
        os.kill(
            json.loads((self.folder / "pids.json").read_text())["workers"][worker], signal.SIGKILL
        )
        return time.monotonic()


def disturb(address, seconds=10):
    """Requests that never end: two hundred that say nothing more, and one whose first line is endless."""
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


@contextlib.contextmanager
def running(comd):
    with tempfile.TemporaryDirectory(prefix="page-") as folder:
        run = Run(comd, pathlib.Path(folder))
        try:
            yield run
        finally:
            run.process.send_signal(signal.SIGTERM)
            try:
                run.process.wait(60)
            except subprocess.TimeoutExpired:
                run.process.kill()
                run.process.wait()
