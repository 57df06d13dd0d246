"""The table and the plot of comparison.py."""

import math
import re
import statistics

MARKS = re.compile(r"(<!-- comparison.py -->\n).*?(<!-- end -->)", re.S)
# Name, color and marker.
TOOLS = {
    "comd": ("comd", "#0072b2", "o"),
    "probe": ("scikit-learn probe, f32", "#e69f00", "s"),
    "automl": ("AutoGluon, stopped at 6 min", "#009e73", "^"),
    "sft": ("TRL", "#cc79a7", "D"),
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
                TOOLS[result["tool"]][0],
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


def plot(results, path):
    from matplotlib import pyplot

    pyplot.rcParams.update({"svg.hashsalt": "comd", "svg.fonttype": "none", "font.size": 9})
    tasks, legend = by_task(results), {}
    figure, panels = pyplot.subplots(
        1, len(tasks), figsize=(9, 2.6), sharey=True, squeeze=False, layout="constrained"
    )
    for panel, (task, own) in zip(panels[0], tasks.items(), strict=True):
        fastest = max(map(speed, own))
        for result in own:
            name, color, marker = TOOLS[result["tool"]]
            name += f" ({processor(result)})"
            point = speed(result), statistics.mean(scores(result))
            legend[name] = panel.scatter(*point, color=color, marker=marker, zorder=2)
            # If another point is just to the left, the label moves to the right.
            is_crowded = any(0 < point[0] - speed(other) < 0.2 * fastest for other in own)
            offset = (18, -3) if is_crowded else (0, -13)
            panel.annotate(
                f"{point[1]:.1f}", point, offset, textcoords="offset points", ha="center"
            )
        title = "receipts (a small subset)" if task == "receipts" else task.replace("_", " ")
        panel.set(title=title, xlabel="images/s on two cores", ylim=(0, 106))
        panel.set_xlim(-0.05 * fastest, 1.25 * fastest)
        panel.grid(color="#e5e5e5")
        panel.spines[["top", "right"]].set_visible(False)
    panels[0][0].set_ylabel("test accuracy per field, %")
    figure.legend(legend.values(), legend, loc="outside lower center", ncols=4, frameon=False)
    figure.savefig(path, metadata={"Creator": "Benchmarks/experiments/comparison.py", "Date": None})


def write(results, docs):
    plot(results, docs / "results/comparison.svg")
    page = docs / "results.md"
    page.write_text(MARKS.sub(lambda marks: marks[1] + table(results) + marks[2], page.read_text()))
