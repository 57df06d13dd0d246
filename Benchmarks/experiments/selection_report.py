#!/usr/bin/env python3
"""Writes the results of selection.py into docs/log/results.md."""

import itertools
import math
import re
import statistics

import report
from common import table

LEFT, RIGHT, TOP, BOTTOM = 48, 610, 52, 392


def curve(lines):
    """(requests, accuracy) after each iteration, averaged over the seeds."""
    columns = [zip(*(line[key] for line in lines), strict=True) for key in ("requests", "accuracy")]
    return [tuple(map(statistics.mean, point)) for point in zip(*columns, strict=True)]


def share_needed(points, baseline):
    """The share of the baseline's requests at which a curve first reaches its final accuracy.

    Interpolates linearly between iterations; None if the curve stays below.
    """
    budget, target = baseline[-1]
    for (x0, y0), (x1, y1) in itertools.pairwise(points):
        if y1 >= target:
            return (x0 if y0 >= target else x0 + (x1 - x0) * (target - y0) / (y1 - y0)) / budget
    return None


def shapes_tables(arms):
    rows = []
    for name, lines in arms.items():
        cells = [f"{100 * accuracy:.1f} at {requests:,.0f}" for requests, accuracy in curve(lines)]
        steps, minutes = (statistics.mean(x[key] for x in lines) for key in ("steps", "minutes"))
        cells += ["–"] * (5 - len(cells)) + [f"{steps:,.0f}", f"{minutes:.1f}"]
        rows.append([name, len(lines), *cells])
    pairs = [(a, b) for a in arms["margin"] for b in arms["random"] if a["seed"] == b["seed"]]
    shares = [share_needed(curve([a]), curve([b])) for a, b in pairs]
    shares.append(share_needed(*map(curve, zip(*pairs, strict=True))))
    *each, mean = ("over 100" if share is None else f"{100 * share:.0f}" for share in shares)
    gains = [100 * (a["accuracy"][-1] - b["accuracy"][-1]) for a, b in pairs]
    gain = f"{statistics.mean(gains):+.1f} ({min(gains):+.1f} to {max(gains):+.1f})"
    savings = [["margin", gain, mean, ", ".join(each)]]
    header = ["arm", "seeds", "iteration 1", "2", "3", "4", "5", "steps", "CPU minutes"]
    second = ["arm", "final accuracy against random, points: mean and range"]
    second += ["answers that reach random's final accuracy, %: mean curves", "each seed"]
    return table(header, rows) + "\n" + table(second, savings)


def plot(arms):
    """Mean accuracy against requests as SVG, with the range of the seeds."""
    every = [value for lines in arms.values() for line in lines for value in line["accuracy"]]
    least, most = 5 * math.floor(20 * min(every)), 5 * math.ceil(20 * max(every))

    def x(requests):
        return LEFT + (RIGHT - LEFT) * (requests - 600) / 3500

    def y(share):
        return BOTTOM - (BOTTOM - TOP) * (100 * share - least) / (most - least)

    title = "Accuracy (%) against requests to teacher, judge and augmentor; bars: range of seeds"
    parts = [report.text(LEFT, 26, title, "title")]
    for tick in range(least, most + 1, 5):
        parts.append(f'<path class="grid" d="M{LEFT} {y(tick / 100):.1f}H{RIGHT}"/>')
        parts.append(report.text(LEFT - 8, y(tick / 100) + 4, tick, "tick"))
    parts += [report.text(x(n), BOTTOM + 24, f"{n:,}", "iteration") for n in range(800, 4001, 800)]
    heights = report.apart([y(curve(lines)[-1][1]) for lines in arms.values()], BOTTOM)
    for place, (name, lines) in enumerate(arms.items()):
        points, color = curve(lines), report.COLORS[place % 3]
        path = "L".join(f"{x(requests):.1f} {y(mean):.1f}" for requests, mean in points)
        seeds = zip(*(line["accuracy"] for line in lines), strict=True)
        bars = "".join(
            f"M{x(requests):.1f} {y(min(values)):.1f}V{y(max(values)):.1f}"
            for (requests, _), values in zip(points, seeds, strict=True)
        )
        dashes = report.DASHES[place // 3]
        parts.append(f'<g fill="none" stroke="{color}"><path d="{bars}" stroke-width="1.5"/>')
        parts.append(f'<path d="M{path}" stroke-width="2.5" stroke-dasharray="{dashes}"/></g>')
        parts.append(report.text(x(points[-1][0]) + 10, heights[place] + 4, name, "name"))
    return report.SVG.format(width=report.WIDTH, height=BOTTOM + 40, parts="\n".join(parts))


def main():
    lines = sorted(report.read(report.HERE / "selection.jsonl"), key=lambda line: line["seed"])
    names = ["random", "margin", "augment-paper"]
    arms = {name: [line for line in lines if line["arm"] == name] for name in names}
    (report.LOG / "results/selection.svg").write_text(plot(arms))
    page = report.LOG / "results.md"
    marks = re.compile(r"(<!-- selection\.py -->\n).*?(<!-- end -->)", re.S)
    page.write_text(marks.sub(lambda m: m[1] + shapes_tables(arms) + m[2], page.read_text()))


if __name__ == "__main__":
    main()
