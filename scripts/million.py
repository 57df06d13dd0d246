#!/usr/bin/env python3
"""Measures the dashboard's latency for a run with a million instructions.

Copies the database of a finished run, fills the copy with synthetic instructions, answers and
scores, and repeatedly requests each view from `comd dashboard`.

example: scripts/million.py --comd .build/release/comd --run runs/demo
"""

import argparse
import json
import pathlib
import random
import shutil
import sqlite3
import statistics
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

FILL = """
CREATE TEMP TABLE number AS
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < :count) SELECT i FROM n;
CREATE TEMP TABLE known AS
  SELECT row_number() OVER () - 1 AS place, *
  FROM (SELECT id, image, text, task FROM instructions LIMIT 1000);
INSERT INTO instructions
  SELECT :first + i, k.image, k.text || ' Number ' || i || '?', k.task, 'made-up', i, NULL, NULL, 1
  FROM number JOIN known k ON k.place = i % (SELECT count(*) FROM known);
INSERT INTO assessments
  SELECT :first + i, :iteration, 1 + i * 7 % 10, 1 + i * 3 % 10, 1 + i * 5 % 10, 1 + i % 10,
    abs(i * 7919 % 1000) / 1000.0, i * 7919 % 1000 > 700, NULL FROM number;
INSERT INTO jobs
  SELECT :job + 2 * i + who, iif(who = 0, 'teacher answers', 'student answers ' || :iteration),
    :first + i, iif(who = 0, 'teacher', 'student'), 1, x'00', x'00'
  FROM number JOIN (SELECT 0 AS who UNION SELECT 1);
INSERT INTO results
  SELECT :result + 2 * i + who, randomblob(32), :job + 2 * i + who, 1, 1, 0, 0, 10,
    'A made-up answer with some words, number ' || i, x'', NULL
  FROM number JOIN (SELECT 0 AS who UNION SELECT 1);
INSERT INTO job_states
  SELECT :job + 2 * i + who, 2, 1, NULL, 1, :result + 2 * i + who
  FROM number JOIN (SELECT 0 AS who UNION SELECT 1);
"""


def fill(database, count):
    with sqlite3.connect(database) as store:

        def one(query):
            return store.execute(query).fetchone()[0] or 0

        values = {
            "count": count,
            "first": one("SELECT max(id) FROM instructions"),
            "job": one("SELECT max(id) FROM jobs") + 1,
            "result": one("SELECT max(id) FROM results") + 1,
            "iteration": one("SELECT max(iteration) FROM assessments") + 1,
        }
        for statement in FILL.split(";\n"):
            if statement.strip():
                store.execute(statement, values)
    return values["first"]


def views(first, count):
    """Maps each view to a function that returns its URL path."""

    def any_id():
        return first + random.randrange(1, count)

    def examples(**choice):
        return "/examples.json?" + urllib.parse.urlencode(choice)

    return {
        "status": lambda: "/status.json",
        "history": lambda: "/history.json",
        "instructions in order": lambda: examples(offset=random.randrange(50) * 20),
        "by difficulty": lambda: examples(order="difficulty", offset=random.randrange(50) * 20),
        "by judge disagreement": lambda: examples(
            order="disagreement", offset=random.randrange(50) * 20
        ),
        "difficult only": lambda: examples(difficult=1, order="difficulty"),
        "one task": lambda: examples(task="conversation"),
        "with a frequent word": lambda: examples(text="number"),
        "with a rare word": lambda: examples(text=f"Number {random.randrange(1, count)}?"),
        "one instruction": lambda: examples(id=any_id()),
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--comd", required=True)
    parser.add_argument("--run", required=True, help="the folder of a finished run")
    parser.add_argument("--instructions", type=int, default=1_000_000)
    parser.add_argument("--times", type=int, default=21, help="requests for each view")
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        copy = pathlib.Path(folder)
        for name in ["run.sqlite", "report.json", "inventory.tsv"]:
            if (pathlib.Path(chosen.run) / name).exists():
                shutil.copy(pathlib.Path(chosen.run) / name, copy / name)
        first = fill(copy / "run.sqlite", chosen.instructions)
        size = (copy / "run.sqlite").stat().st_size
        print(f"{chosen.instructions:,} synthetic instructions; database: {size >> 20} MiB")
        dashboard = subprocess.Popen(
            [chosen.comd, "dashboard", "--dir", folder], stdout=subprocess.PIPE, text=True
        )
        try:
            address = dashboard.stdout.readline().split("/#")[0]
            for name, make in views(first, chosen.instructions).items():
                times = []
                for _ in range(chosen.times):
                    start = time.perf_counter()
                    with urllib.request.urlopen(address + make(), timeout=60) as reply:
                        json.load(reply)
                    times.append((time.perf_counter() - start) * 1000)
                print(
                    f"{name:28}median {statistics.median(times):8.1f} ms, max {max(times):8.1f} ms"
                )
        finally:
            dashboard.terminate()
            dashboard.wait(10)


if __name__ == "__main__":
    main()
