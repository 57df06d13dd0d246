#!/usr/bin/env python3
"""Writes the tables of trials in docs/log/results.md, and their plots in docs/log/results.

usage: report.py

Each table goes between the lines `<!-- trials PLOT: ARM ARM… -->` and `<!-- end -->`. The output is
deterministic.
"""

import dataclasses
import html
import itertools
import json
import math
import pathlib
import re
import statistics
import sys

HERE = pathlib.Path(__file__).resolve().parent
TRIALS = HERE / "trials.jsonl"
LOG = HERE.parent.parent / "docs/log"
MARKS = re.compile(r"(<!-- trials ([\w-]+): ([^\n]+) -->\n)(?:(?!<!--).)*(<!-- end -->)", re.S)
# Student's t for 95 %, starting at 1 degree of freedom. The last value is also used for more seeds,
# which makes their intervals slightly too wide.
STUDENT_T = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228]
NORMAL = 1.96
# The colors of the colorblind-safe Okabe-Ito palette with a contrast of 3 on both white and black.
COLORS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7"]
# One dash pattern for each group of four arms.
DASHES = ["none", "8 4", "2 4"]
WIDTH, LEFT, UPPER, LABEL_GAP = 800, 48, 52, 18


@dataclasses.dataclass
class Arm:
    name: str
    tries: str
    seeds: int
    steps: float
    minutes: float
    reused: float
    iterations: list  # (mean, lower bound, upper bound); index 0 is before the first iteration


def read(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def interval(accuracies, questions):
    """The mean and 95 % confidence interval of the seeds' accuracies.

    For a single seed, this is the Wilson interval for the number of evaluation questions.
    """
    mean = statistics.mean(accuracies)
    if len(accuracies) > 1:
        t = STUDENT_T[min(len(accuracies) - 1, len(STUDENT_T)) - 1]
        middle, half = mean, t * statistics.stdev(accuracies) / math.sqrt(len(accuracies))
    else:
        weight = NORMAL**2 / questions
        middle = (mean + weight / 2) / (1 + weight)
        half = math.sqrt(weight * mean * (1 - mean) + weight**2 / 4) / (1 + weight)
    return mean, max(0, middle - half), min(1, middle + half)


def summary(lines):
    """The arms in the order of their first trials, so that an arm keeps its color."""
    arms = []
    for name in dict.fromkeys(line["arm"] for line in lines):
        own = [line for line in lines if line["arm"] == name]
        costs = (
            statistics.mean(line[key] for line in own) for key in ("steps", "minutes", "reused")
        )
        by_iteration = zip(*(line["accuracy"] for line in own), strict=False)
        iterations = [
            interval(accuracies, own[0]["evaluation_questions"]) for accuracies in by_iteration
        ]
        arms.append(Arm(name, own[-1]["tries"], len(own), *costs, iterations))
    return arms


def table(arms):
    iterations = max(len(arm.iterations) for arm in arms)
    head = [
        "arm",
        "description",
        "seeds",
        "before",
        *(f"iteration {n}" for n in range(1, iterations)),
    ]
    rows = [[*head, "steps", "minutes", "reused"], ["---"] * (len(head) + 3)]
    for arm in arms:
        cells = [
            f"{100 * mean:.1f} ({100 * low:.0f}–{100 * high:.0f})"
            for mean, low, high in arm.iterations
        ]
        cells += ["–"] * (iterations - len(cells))
        cells += [f"{arm.steps:.0f}", f"{arm.minutes:.0f}", f"{100 * arm.reused:.0f} %"]
        rows.append([arm.name, arm.tries.replace("|", "/"), str(arm.seeds), *cells])
    return "\n".join("| " + " | ".join(cells) + " |" for cells in rows)


def apart(heights, lowest):
    """Spaces labels LABEL_GAP apart. Heights increase downward, up to `lowest`."""
    order = sorted(range(len(heights)), key=heights.__getitem__)
    moved = list(heights)
    for above, below in itertools.pairwise(order):
        moved[below] = max(moved[below], moved[above] + LABEL_GAP)
    moved[order[-1]] = min(moved[order[-1]], lowest)
    for below, above in itertools.pairwise(reversed(order)):
        moved[above] = min(moved[above], moved[below] - LABEL_GAP)
    return moved


def text(x, y, words, kind):
    return f'<text class="{kind}" x="{x:.1f}" y="{y:.1f}">{html.escape(str(words))}</text>'


def plot(arms):
    """Plots accuracy per iteration as SVG. Arms are offset so that intervals do not overlap."""
    iterations, middle = max(len(arm.iterations) for arm in arms), (len(arms) - 1) / 2
    right = WIDTH - 40 - 8 * max(len(arm.name) for arm in arms)
    bottom = UPPER + max(340, LABEL_GAP * len(arms))
    # The axis limits, in tenths. They always differ.
    least = min(9, math.floor(10 * min(low for arm in arms for _, low, _ in arm.iterations)))
    most = max(
        least + 1, math.ceil(10 * max(high for arm in arms for _, _, high in arm.iterations))
    )

    def x(number, place=middle):
        return (
            LEFT + 30 + (right - LEFT - 60) * number / max(1, iterations - 1) + 5 * (place - middle)
        )

    def y(share):
        return bottom - (bottom - UPPER) * (10 * share - least) / (most - least)

    parts = [text(LEFT, 26, "Accuracy (%) after each iteration, with 95 % intervals", "title")]
    for tenth in range(least, most + 1):
        parts.append(f'<path class="grid" d="M{LEFT} {y(tenth / 10):.1f}H{right}"/>')
        parts.append(text(LEFT - 8, y(tenth / 10) + 4, 10 * tenth, "tick"))
    parts += [
        text(x(number), bottom + 24, number or "before", "iteration")
        for number in range(iterations)
    ]
    ends = {}
    for place, arm in enumerate(arms):
        color, dashes = COLORS[place % len(COLORS)], DASHES[place // len(COLORS) % len(DASHES)]
        marks = [(x(number, place), *map(y, one)) for number, one in enumerate(arm.iterations)]
        points = [f"{across:.1f} {mean:.1f}" for across, mean, _, _ in marks]
        bars = "".join(f"M{across:.1f} {low:.1f}V{high:.1f}" for across, _, low, high in marks)
        # Zero-length lines with round caps render as dots.
        dots = "".join(f"M{point}h0" for point in points)
        parts.append(f'<g fill="none" stroke="{color}"><path d="{bars}" stroke-width="1.5"/>')
        parts.append(
            f'<path d="M{"L".join(points)}" stroke-width="2.5" stroke-dasharray="{dashes}"/>'
        )
        parts.append(f'<path d="{dots}" stroke-width="8" stroke-linecap="round"/></g>')
        ends.setdefault(len(marks), []).append((marks[-1][1], points[-1], color, arm.name))
    # Draw labels on top, and space out those of arms that end at the same iteration.
    for count, ending in ends.items():
        beside = x(count - 1, len(arms)) + 12
        for (_, end, color, name), height in zip(
            ending, apart([height for height, *_ in ending], bottom), strict=True
        ):
            parts.append(f'<path stroke="{color}" d="M{end}L{beside:.1f} {height:.1f}"/>')
            parts.append(text(beside + 4, height + 4, name, "name"))
    return SVG.format(width=WIDTH, height=bottom + 40, parts="\n".join(parts))


def write(lines, docs):
    """Regenerates the table and plot between each pair of markers in results.md."""

    def part(marks):
        begin, name, names, end = marks.groups()
        if missing := set(names.split()) - {line["arm"] for line in lines}:
            sys.exit(f"no trials yet: run.py --arms {' '.join(sorted(missing))}")
        own = [line for arm in names.split() for line in lines if line["arm"] == arm]
        (docs / "results").mkdir(exist_ok=True)
        (docs / f"results/{name}.svg").write_text(plot(summary(own)))
        questions, teacher = (
            own[0]["evaluation_questions"],
            statistics.mean(line["teacher"] for line in own),
        )
        return (
            begin
            + PART.format(
                table=table(summary(own)), questions=questions, teacher=100 * teacher, plot=name
            )
            + end
        )

    page = docs / "results.md"
    old = page.read_text()
    new, count = MARKS.subn(part, old)
    if count == 0 or count != old.count("<!-- trials"):
        sys.exit(
            f"{page}: each table needs the lines <!-- trials PLOT: ARM ARM… --> and <!-- end -->"
        )
    page.write_text(new)


PART = """\
Accuracy (%) on {questions:,} questions; the teacher scores {teacher:.1f} %.

{table}

![Student accuracy per iteration, one line per arm](results/{plot}.svg)
"""

# The plot has its own background, because the page's theme may differ from the system's.
SVG = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" \
width="{width}" height="{height}">
<style>
text {{ font: 13px system-ui, sans-serif; fill: #1f2328 }}
.title {{ font-size: 15px; font-weight: 600 }}
.tick {{ text-anchor: end }} .iteration {{ text-anchor: middle }}
.page {{ fill: #ffffff }} .grid {{ stroke: #d1d9e0 }}
.name {{ stroke: #ffffff; stroke-width: 4; paint-order: stroke }}
@media (prefers-color-scheme: dark) {{
text {{ fill: #f0f6fc }} .page {{ fill: #0d1117 }}
.grid {{ stroke: #3d444d }} .name {{ stroke: #0d1117 }}
}}
</style>
<rect class="page" width="{width}" height="{height}" rx="6"/>
{parts}
</svg>
"""


if __name__ == "__main__":
    trials = read(TRIALS)
    if not trials:
        sys.exit("trials.jsonl has no trials yet; run run.py first")
    # Use the arms' current descriptions, not those recorded with the trials.
    arms = json.loads((HERE / "arms.json").read_text())
    for trial in trials:
        trial["tries"] = arms.get(trial["arm"], trial)["tries"]
    write(trials, LOG)
