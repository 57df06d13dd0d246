"""The table and the plot of shrink.py's results."""

import math
import re
import statistics

import report

MARKS = re.compile(r"(<!-- shrink.py -->\n).*?(<!-- end -->)", re.S)


def latest(lines):
    """{(model, precision): {measure: its last result}}, in the order of their first results.

    Throughput is noisy, so it is the median and the range of all its measurements.
    """
    rows, speeds = {}, {}
    for line in lines:
        key = line["model"], line["precision"]
        if line["measure"] == "speed":
            speeds.setdefault(key, []).append(line["images_per_second"])
            low, middle, high = zip(*speeds[key], strict=True)
            line = {"images_per_second": [min(low), statistics.median(middle), max(high)]}
            rows.setdefault(key, {})["speed"] = line
        else:
            rows.setdefault(key, {})[line["measure"]] = line
    return rows


def accuracy(line):
    """The mean and its 95 % interval, in percent."""
    shares = report.interval([line["correct"] / line["images"]], line["images"])
    return [100 * share for share in shares]


def table(rows):
    def percent(line):
        return "{:.1f} ({:.0f}–{:.0f})".format(*accuracy(line)) if line else "–"

    def speed(line):
        return "{1:.2f} ({0:.2f}–{2:.2f})".format(*line["images_per_second"]) if line else "–"

    cells = [["model", "precision", "validation, %", "test, %", "images/s"], ["---"] * 5]
    cells += [
        [*key, percent(row.get("validation")), percent(row.get("test")), speed(row.get("speed"))]
        for key, row in rows.items()
    ]
    return "".join("| " + " | ".join(line) + " |\n" for line in cells)


def plot(rows):
    """Validation accuracy against throughput, which has a logarithmic axis."""

    def speed(model, precision):
        """A model's own throughput, or else that of the student with its shape."""
        own = rows[model, precision].get("speed")
        return own or rows.get((model.split("-")[0], precision), {}).get("speed")

    points = [
        (*key, speed(*key)["images_per_second"][1], *accuracy(row["validation"]))
        for key, row in rows.items()
        if "validation" in row and speed(*key)
    ]
    slowest = math.floor(math.log2(min(point[2] for point in points)))
    fastest = math.floor(math.log2(max(point[2] for point in points))) + 1
    least = 5 * math.floor(min(point[4] for point in points) / 5)
    most = 5 * math.ceil(max(point[5] for point in points) / 5)
    left, right, top, bottom = report.LEFT, report.WIDTH - 330, report.UPPER, report.UPPER + 340

    def x(speed):
        return left + (right - left) * (math.log2(speed) - slowest) / (fastest - slowest)

    def y(percent):
        return bottom - (bottom - top) * (percent - least) / (most - least)

    title = "Validation accuracy (%, with 95 % intervals) against images per second"
    parts = [report.text(left, 26, title, "title")]
    for percent in range(least, most + 1, 5):
        parts.append(f'<path class="grid" d="M{left} {y(percent):.1f}H{right}"/>')
        parts.append(report.text(left - 8, y(percent) + 4, percent, "tick"))
    for power in range(slowest, fastest + 1):
        parts.append(report.text(x(2**power), bottom + 24, f"{2**power:g}", "iteration"))
    points.sort(key=lambda point: point[2])
    for number, (model, precision, speed, mean, low, high) in enumerate(points, 1):
        color = report.COLORS[{"teacher": 1, "original": 0}.get(model, 2)]
        across, line = f"{x(speed):.1f}", top + report.LABEL_GAP * number
        dots = f"M{across} {y(mean):.1f}h0M{right + 20} {line - 4}h0"
        parts.append(f'<g stroke="{color}"><path d="M{across} {y(low):.1f}V{y(high):.1f}"/>')
        parts.append(f'<path d="{dots}" stroke-width="8" stroke-linecap="round"/></g>')
        parts.append(report.text(x(speed) + 6, y(mean) + 4, number, "name"))
        parts.append(report.text(right + 30, line, f"{number}: {model}, {precision}", "name"))
    return report.SVG.format(width=report.WIDTH, height=bottom + 40, parts="\n".join(parts))


def write(lines, docs):
    rows, page = latest(lines), docs / "results.md"
    (docs / "results/shrink.svg").write_text(plot(rows))
    part = table(rows) + "\n![Accuracy against images per second](results/shrink.svg)\n"
    page.write_text(MARKS.sub(lambda marks: marks[1] + part + marks[2], page.read_text()))
