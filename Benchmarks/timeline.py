"""Reads the logs of comd and torchft as timelines of training steps, and measures them.

These are the pure functions of fault_tolerance.py. Times are seconds since the Unix epoch.
"""

import collections
import dataclasses
import datetime
import itertools
import json
import math
import re
import statistics

# comd moves optimizer state to a new worker for some steps after the worker's first gradient.
SETTLING_STEPS = 5


@dataclasses.dataclass
class Step:
    committed: float
    tokens: int
    workers: set[str]  # those that computed gradients in the attempt that was committed


@dataclasses.dataclass
class Timeline:
    steps: list[Step]
    computing: list[tuple[float, float]]  # the start and end of each forward and backward pass
    retried_steps: int


@dataclasses.dataclass
class Kill:
    time: float
    replacement: str


def json_lines(log):
    """Returns a log's JSON objects, without other output and without an unfinished last line."""
    return [json.loads(line) for line in re.findall(r'(?m)^\{".*\}\n', log)]


def comd_messages(log):
    for line in json_lines(log):
        yield datetime.datetime.fromisoformat(line["time"]).timestamp(), line["message"]


def read_comd(coordinator_log, worker_logs, tokens_per_step):
    """Reads logs that were written with COMD_LOG=trace and COMD_LOG_FORMAT=json."""
    steps, computing, retried = {}, [], set()
    workers = collections.defaultdict(set)  # by attempt
    for name, log in worker_logs.items():
        for time, message in comd_messages(log):
            if found := re.search(r"attempt (\d+): rank \d+ in (\S+) seconds", message):
                workers[found[1]].add(name)
                computing.append((time - float(found[2]), time))
    for time, message in comd_messages(coordinator_log):
        if found := re.search(r"step (\d+) committed, attempt (\d+)", message):
            # A step that is repeated after a rollback is no progress, so only the first one counts.
            steps.setdefault(found[1], Step(time, tokens_per_step, workers[found[2]]))
        elif found := re.search(r"step (\d+), attempt \d+ was aborted", message):
            retried.add(found[1])
    return Timeline(list(steps.values()), computing, len(retried))


def read_torchft(worker_logs):
    """Reads the events of peers/torchft_train.py. A step ends when its first worker commits."""
    steps, computing, retried = {}, [], set()
    for name, log in worker_logs.items():
        for event in json_lines(log):
            if event["event"] == "committed":
                step = steps.setdefault(event["step"], Step(math.inf, event["tokens"], set()))
                step.committed = min(step.committed, event["time"])
                step.workers.add(name)
                computing.append(tuple(event["computing"]))
            elif event["event"] == "failed":
                retried.add(event["step"])
    return Timeline([steps[number] for number in sorted(steps)], computing, len(retried))


def between(steps, start, end):
    """Returns the steps from the last commit before `start` to the last one before `end`."""
    earlier = [step for step in steps if step.committed <= start]
    return earlier[-1:] + [step for step in steps if start < step.committed <= end]


def seconds(steps):
    return steps[-1].committed - steps[0].committed


def tokens(steps):
    """Returns the tokens that were trained on between the first commit and the last."""
    return sum(step.tokens for step in steps[1:])


def idle_share(computing, start, end):
    """Returns the share of the time in which no worker is in a forward or backward pass."""
    busy, reached = 0, start
    for first, last in sorted(computing):
        busy += max(0, min(last, end) - max(first, reached))
        reached = max(reached, last)
    return 1 - busy / (end - start)


def kill_costs(steps, kills):
    """Returns the seconds that each kill cost, by three measures.

    A recovery lasts from the kill until SETTLING_STEPS after the replacement's first gradient. It
    is compared with the other steps of the same run, because a machine's speed drifts between runs.
    """
    recoveries, joins = [], []
    for kill, end in zip(kills, [kill.time for kill in kills[1:]] + [math.inf], strict=True):
        period = between(steps, kill.time, end)
        joined = [index for index, step in enumerate(period) if kill.replacement in step.workers]
        if not joined:
            raise ValueError(
                f"{kill.replacement} did not contribute before the next kill or the end"
            )
        recoveries.append(period[: joined[0] + SETTLING_STEPS + 1])
        joins.append(period[joined[0]].committed - kill.time)
    usual_tokens = tokens(steps) - sum(map(tokens, recoveries))
    if not usual_tokens:
        raise ValueError("the run has no undisturbed step to compare with")
    seconds_per_token = (seconds(steps) - sum(map(seconds, recoveries))) / usual_tokens
    return {
        "seconds_lost": [seconds(part) - tokens(part) * seconds_per_token for part in recoveries],
        "longest_step": [max(map(seconds, itertools.pairwise(part))) for part in recoveries],
        "seconds_to_contribute": joins,
    }


def median_and_range(values, style):
    if not values:
        return "–"
    median = f"{statistics.median(values):{style}}"
    if len(values) == 1:
        return median
    return f"{median} ({min(values):{style}} to {max(values):{style}})"


def count_equal(results, references):
    """Says how many of the results have the same weights as the first reference."""
    if not results or not references:
        return "–"
    equal = sum(result["weights"] == references[0]["weights"] for result in results)
    return f"{equal} of {len(results)}"
