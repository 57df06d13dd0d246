#!/usr/bin/env python3
"""Tests the files in Examples/monitoring with a real Prometheus. Takes about a minute.

usage: monitoring.py [--metrics FILE_OR_URL]

The metrics come from a running coordinator (http://localhost:7780/metrics) or from a file, whose
counters are then incremented as in a run. The default is Examples/monitoring/metrics.txt.

Validates the metrics, the config and the alert rules, runs every query of the Grafana dashboard,
and simulates a coordinator outage until an alert fires.
"""

import argparse
import contextlib
import http.server
import json
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse
import urllib.request

FOLDER = pathlib.Path(__file__).resolve().parent.parent / "Examples/monitoring"
ALERTS_OF_THE_END = ("ComdCoordinatorDown", "ComdRunEnded")
WAIT_SECONDS = 30
# The scrape interval, and how long a condition must hold before its alert fires.
STEP = "1s"


def read(source):
    if "://" not in source:
        return pathlib.Path(source).read_text()
    with urllib.request.urlopen(source, timeout=5) as answer:
        return answer.read().decode()


def names(text):
    """The metric names that occur in a text."""
    return set(re.findall(r"\bcomd_\w+", text))


def later(text, seconds):
    """The metrics with each counter incremented by one per second."""
    counters = set(re.findall(r"^# TYPE (\w+) counter$", text, re.M))

    def grown(line):
        name, value = re.match(r"\w*", line)[0], line.rpartition(" ")
        return f"{value[0]} {float(value[2]) + seconds}" if name in counters else line

    return "\n".join(map(grown, text.splitlines())) + "\n"


class Relay(http.server.ThreadingHTTPServer):
    """Forwards the metrics to Prometheus until `gone` is set."""

    def __init__(self, source):
        super().__init__(("127.0.0.1", 0), Answer)
        self.source, self.start, self.gone = source, time.monotonic(), False
        self.address = f"127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def metrics(self):
        if self.gone:
            raise ConnectionError
        text = read(self.source)
        return text if "://" in self.source else later(text, time.monotonic() - self.start)


class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            body = self.server.metrics().encode()
        except OSError:
            self.send_error(503)
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Prometheus:
    """A Prometheus with the example's config that scrapes the relay every second."""

    def __init__(self, folder, target):
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.address = f"127.0.0.1:{free.getsockname()[1]}"
        config = (FOLDER / "prometheus.yml").read_text()
        config = config.replace("localhost:7780", target).replace("15s", STEP)
        (folder / "prometheus.yml").write_text(config)
        rules = (FOLDER / "alerts.yml").read_text()
        (folder / "alerts.yml").write_text(re.sub(r"\bfor: \w+", f"for: {STEP}", rules))
        self.log = folder / "log.txt"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["prometheus", f"--config.file={folder}/prometheus.yml",
                 f"--storage.tsdb.path={folder}/data", f"--web.listen-address={self.address}"],
                stdout=log, stderr=log)  # fmt: skip

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()

    def ask(self, path, **parameters):
        query = urllib.parse.urlencode(parameters)
        with urllib.request.urlopen(f"http://{self.address}/api/v1/{path}?{query}") as answer:
            return json.load(answer)["data"]

    def query(self, expression):
        return self.ask("query", query=expression)["result"]

    def end_noticed(self):
        """The alerts that fire because the coordinator is down."""
        return [
            alert
            for alert in self.ask("alerts")["alerts"]
            if alert["state"] == "firing" and alert["labels"]["alertname"] in ALERTS_OF_THE_END
        ]

    def wait_for(self, what, condition):
        """Polls `condition`, and returns its first truthy value."""
        end = time.monotonic() + WAIT_SECONDS
        while time.monotonic() < end and self.process.poll() is None:
            with contextlib.suppress(OSError):
                if found := condition():
                    return found
            time.sleep(0.5)
        raise SystemExit(f"monitoring: no {what}; Prometheus log:\n{self.log.read_text()[-2000:]}")


def promtool(*words, text=None):
    done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True)
    print(f"{'ok' if done.returncode == 0 else 'FAILED':8}promtool {' '.join(words[:2])}")
    if done.returncode != 0:
        raise SystemExit(done.stdout + done.stderr)


def check_dashboard(prometheus, target, metrics):
    """Runs each panel's queries. A run may lack some metrics, such as those of endpoints."""
    dashboard = json.loads((FOLDER / "grafana.json").read_text())
    empty = []
    for panel in dashboard["panels"]:
        for shown in panel["targets"]:
            expression = shown["expr"].replace("$instance", target)
            expression = expression.replace("$__rate_interval", "10s")
            found = len(prometheus.query(expression))
            lacking = names(expression) - metrics
            state = "ok" if found else "absent" if lacking else "FAILED"
            print(f"{state:8}{panel['title']}: {found} series")
            empty += [expression] if state == "FAILED" else []
    if empty:
        raise SystemExit("monitoring: no data for\n" + "\n".join(empty))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--metrics", default=str(FOLDER / "metrics.txt"), metavar="FILE_OR_URL")
    source = parser.parse_args().metrics
    if not (shutil.which("promtool") and shutil.which("prometheus")):
        raise SystemExit(
            "monitoring: promtool or prometheus is missing. On Debian: apt install prometheus, "
            "then systemctl disable --now prometheus, because the package starts a service"
        )

    metrics = read(source)
    promtool("check", "metrics", text=metrics)
    promtool("check", "config", str(FOLDER / "prometheus.yml"))
    promtool("check", "rules", str(FOLDER / "alerts.yml"))
    promtool("test", "rules", str(FOLDER / "alerts.test.yml"))
    used = names((FOLDER / "alerts.yml").read_text() + (FOLDER / "grafana.json").read_text())
    if unknown := used - names((FOLDER / "metrics.txt").read_text()):
        raise SystemExit(f"monitoring: unknown metrics: {', '.join(sorted(unknown))}")

    relay = Relay(source)
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        prometheus = stack.enter_context(Prometheus(folder, relay.address))
        prometheus.wait_for("metrics", lambda: prometheus.query("count_over_time(up[1m]) > 5"))
        # A phase may have ended in the meantime, and its metrics with it.
        check_dashboard(prometheus, relay.address, names(metrics) & names(read(source)))
        relay.gone = True
        for alert in prometheus.wait_for("alert", prometheus.end_noticed):
            name, summary = alert["labels"]["alertname"], alert["annotations"]["summary"]
            print(f"{'ok':8}{name} fires: {summary}")


if __name__ == "__main__":
    main()
