"""The table of comparison.py."""

import math
import statistics

TOOLS = {
    "comd": "comd",
    "probe": "scikit-learn probe, f32",
    "automl": "AutoGluon, stopped at 6 min",
    "sft": "TRL",
}
# By the processor's family, model and stepping.
PROCESSORS = {"25/1/1": "Zen 3", "6/85/4": "Skylake"}


def processor(result):
    machine = result["machine"]
    return PROCESSORS.get(machine["family"], machine["processor"])


def scores(result):
    """For each test image, the percentage of its fields that are right."""
    return [100 * int(count) / result["fields"] for count in result["right"]]


def exact_match(result):
    """The percentage of the test images whose fields are all right."""
    return 100 * statistics.mean(score == 100 for score in scores(result))


def difference(result, baseline):
    """The paired difference in points, and half the width of its 95 % interval."""
    gains = [a - b for a, b in zip(scores(result), scores(baseline), strict=True)]
    return statistics.mean(gains), 1.96 * statistics.stdev(gains) / math.sqrt(len(gains))


def speed(result):
    """Images per second, without the time to start and to load the model."""
    seconds = result["all_images"]["seconds"] - result["one_image"]["seconds"]
    return (len(result["right"]) - 1) / seconds


def by_task(results):
    tasks = {}
    for result in sorted(results, key=lambda result: list(TOOLS).index(result["tool"])):
        tasks.setdefault(result["task"], []).append(result)
    return dict(sorted(tasks.items(), key=lambda task: task[0] == "receipts"))


def table(results):
    head = ["task", "tool", "accuracy, %", "against comd", "exact match, %", "training, min"]
    head += ["images/s", "GB to train", "GB to predict", "lines", "processor"]
    rows = [head, ["---"] * 2 + ["---:"] * 8 + ["---"]]
    for task, (ours, *others) in by_task(results).items():
        for result in [ours, *others]:
            is_same = result["right"] == ours["right"]
            rows.append([
                task if result is ours else "",
                TOOLS[result["tool"]],
                f"{statistics.mean(scores(result)):.1f}",
                "" if is_same else "{:+.1f} ± {:.1f}".format(*difference(result, ours)),
                f"{exact_match(result):.1f}",
                f"{result['training']['seconds'] / 60:.1f}",
                f"{speed(result):.2g}" if speed(result) < 10 else f"{speed(result):.0f}",
                *(f"{result[step]['peak_mb'] / 1000:.1f}" for step in ("training", "all_images")),
                str(result["lines"]),
                processor(result),
            ])  # fmt: skip
    return "".join("| " + " | ".join(row) + " |\n" for row in rows)
