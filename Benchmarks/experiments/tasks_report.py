"""The tables and the plot of tasks.py's results."""

import math
import re
import statistics

import report

MARKS = re.compile(r"(<!-- tasks.py -->\n).*?(<!-- end -->)", re.S)


def percent(count, total):
    shares = report.interval([count / total], total)
    return "{:.1f} ({:.0f}–{:.0f})".format(*(100 * share for share in shares))


def difference(line):
    """The paired difference of the accuracies in points, with its 95 % interval."""
    mean = (line["correct"] - line["teacher_correct"]) / line["images"]
    variance = line["only_one_correct"] / line["images"] - mean**2
    return f"{100 * mean:+.1f} ± {100 * report.NORMAL * math.sqrt(variance / line['images']):.1f}"


def spread(values):
    return f"{statistics.median(values):.2f} ({min(values):.2f}–{max(values):.2f})"


def table(header, rows):
    lines = [header, ["---"] * len(header), *rows]
    return "".join("| " + " | ".join(map(str, line)) + " |\n" for line in lines) if rows else ""


def accuracy_rows(task, lines):
    def row(model, line, speed):
        shares = [percent(line[key], line["images"]) for key in ("correct", "agreed")]
        return [task, model, shares[0], difference(line), shares[1], speed]

    test, speed = lines.get("test", {}), lines.get("speed")
    if "correct" not in test:
        return []
    slow = fast = "–"
    if speed:
        ratios = [a / b for a, b in zip(speed["student"], speed["teacher"], strict=True)]
        slow, fast = spread(speed["teacher"]), f"{spread(speed['student'])}; × {spread(ratios)}"
    rows = [
        [task, "teacher", percent(test["teacher_correct"], test["images"]), "", "", slow],
        row("student", test, fast),
    ]
    if line := lines.get("fallback"):
        sent, least = (f"{100 * line[key] / line['images']:.0f} %" for key in ("sent", "least"))
        rows.append(row(f"with fallback: {sent} sent, {least} would do", line, "–"))
    if line := lines.get("probe"):
        rows.append(row("linear probe, f32", line, line["images_per_second"]))
    if line := lines.get("endpoint"):
        rows.append(row(f"teacher behind llama.cpp, {line['images']} images", line, "–"))
    return rows


def field_rows(task, lines):
    test = lines.get("test", {})
    return [
        [task, field, *(percent(counts[key], test["images"]) for key in ("student", "majority"))]
        for field, counts in test.get("fields", {}).items()
    ]


def run_rows(task, lines):
    if "run" not in lines:
        return []
    verdict = lines["run"]["verdict"]
    shares = [verdict["agreement"][key] for key in ("student", "untrained", "majority")]
    images = f"{verdict['training_images']} + {shares[0]['total']}"
    cells = [percent(share["count"], share["total"]) for share in shares]
    minutes = round(sum(lines["run"]["worker_seconds"].values()) / 60)
    return [[task, images, *cells, verdict["outcome"], minutes]]


def imbalance_rows(task, lines):
    """An answer does not depend on the other images, so a pool only reweights the classes."""
    own = lines.get("test", {}).get("teacher_by_class")
    if not own:
        return []
    total = sum(own.values())
    pools = {name: 80 * a + 20 * (total - a) / (len(own) - 1) for name, a in own.items()}
    ends = [pick(pools, key=pools.get) for pick in (min, max)]
    cells = [f"{pools[name]:.1f} ({name})" for name in ends]
    reached = f"{sum(value >= 85 for value in pools.values())} of {len(pools)}"
    return [[task, f"{statistics.median(pools.values()):.1f}", *cells, reached]]


def recipe_rows(task, lines):
    """The trials of task_recipes.py; `correct` has a digit for each image."""
    rows = []
    for recipe in ("hard", "soft", "augmented"):
        if recipe in lines and "hard" in lines:
            own, base = lines[recipe]["correct"], lines["hard"]["correct"]
            paired = {"correct": own.count("1"), "teacher_correct": base.count("1")}
            paired |= {"images": len(own), "only_one_correct": sum(map(str.__ne__, own, base))}
            change = "" if recipe == "hard" else difference(paired)
            rows.append([task, recipe, percent(paired["correct"], len(own)), change])
    return rows


TABLES = [
    (
        accuracy_rows,
        ["task", "model", "test accuracy, %", "against the teacher", "agreement, %", "images/s"],
    ),
    (field_rows, ["task", "field", "test agreement, %", "of the majority answer"]),
    (
        run_rows,
        [
            *("task", "training + validation images", "validation agreement, %"),
            *("before fine-tuning", "of the majority answer", "verdict", "worker minutes"),
        ],
    ),
    (
        imbalance_rows,
        [
            *("task", "teacher's accuracy if one class is 80 % of the pool: median, %"),
            *("worst", "best", "classes at 85 % or more"),
        ],
    ),
    (recipe_rows, ["task", "recipe, 320 answers", "validation accuracy, %", "against hard"]),
]


def plot(tasks):
    """Test accuracy against throughput, with a panel for each task that has both."""
    top, bottom, width = 72, 282, 330
    title = "Test accuracy (%, with 95 % intervals) against images per second on two CPU cores"
    parts = [report.text(report.LEFT, 26, title, "title")]

    def y(share):
        return bottom - (bottom - top) * (share - 0.7) / 0.3

    timed = [task for task in tasks.items() if {"test", "speed", "fallback"} <= set(task[1])]
    for panel, (task, lines) in enumerate(timed):
        left, test, fallback = report.LEFT + 390 * panel, lines["test"], lines["fallback"]
        slow, fast = (statistics.median(lines["speed"][model]) for model in ("teacher", "student"))
        sent = fallback["sent"] / fallback["images"]
        # The fallback's speed is computed: the student sees every image, the teacher a share.
        points = [
            ("teacher", slow, test["teacher_correct"]),
            ("student", fast, test["correct"]),
            (
                f"with fallback ({100 * sent:.0f} % sent)",
                1 / (1 / fast + sent / slow),
                fallback["correct"],
            ),
        ]
        parts.append(report.text(left, top - 14, f"{task}, {test['images']:,} images", "name"))
        for tick in range(70, 101, 10):
            parts.append(f'<path class="grid" d="M{left} {y(tick / 100):.1f}h{width}"/>')
            parts.append(report.text(left - 8, y(tick / 100) + 4, tick, "tick"))
        for tick in range(4):
            parts.append(report.text(left + width * tick / 3, bottom + 22, tick, "iteration"))
        for (name, speed, correct), color in zip(points, report.COLORS, strict=False):
            mean, low, high = map(y, report.interval([correct / test["images"]], test["images"]))
            x = left + width * speed / 3
            parts.append(f'<path stroke="{color}" d="M{x:.1f} {low:.1f}V{high:.1f}"/>')
            parts.append(f'<circle fill="{color}" cx="{x:.1f}" cy="{mean:.1f}" r="5"/>')
            side, kind = (10, "name") if "fallback" in name else (-10, "name tick")
            parts.append(report.text(x + side, mean + 4, name, kind))
    return report.SVG.format(width=report.WIDTH, height=bottom + 40, parts="\n".join(parts))


def write(lines, page):
    """Fills the page's marked section with the last result of each step."""
    tasks = {}
    for line in lines:
        tasks.setdefault(line["task"], {})[line["measure"]] = line
    tables = [
        table(header, [row for task in tasks.items() for row in rows(*task)])
        for rows, header in TABLES
    ]
    text = "\n".join(filter(None, tables))
    (page.parent / "results/tasks.svg").write_text(plot(tasks))
    page.write_text(MARKS.sub(lambda match: match[1] + text + match[2], page.read_text()))
