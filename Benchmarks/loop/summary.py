"""The table, the paired comparison and the plot of the lines that compare.py records."""

import collections
import random
import statistics

RESAMPLES = 4000
# What an image and an output token cost, in input tokens.
IMAGE_COST = 400
OUTPUT_COST = 4


def name(line):
    settings = [f"{key} {value}" for key, value in line["finetune"].items()]
    settings += [f"{key} {line[key]}" for key in ("images", "limit", "wrong") if key in line]
    return " ".join([line["arm"], *settings])


def paired_difference(pairs, images):
    """The mean gain in accuracy, and the ends of its 95 % interval from resampling images.

    The interval covers the choice of images, and not the choice of seeds.

    Args:
        pairs: for each seed, the grades of an arm and of its baseline, as strings of 0 and 1.
        images: the image of each question.
    """
    gains = collections.Counter()
    for grades, baseline in pairs:
        for image, own, other in zip(images, grades, baseline, strict=True):
            gains[image] += (int(own) - int(other)) / len(pairs)
    questions = collections.Counter(images)
    distinct = list(questions)

    def mean(sample):
        return sum(gains[image] for image in sample) / sum(questions[image] for image in sample)

    generator = random.Random(0)
    means = [mean(generator.choices(distinct, k=len(distinct))) for _ in range(RESAMPLES)]
    quantiles = statistics.quantiles(means, n=40)
    return mean(distinct), quantiles[0], quantiles[-1]


def accuracy_with_interval(line, images):
    all_wrong = "0" * len(images)
    value, lower, upper = paired_difference([(line["correct"], all_wrong)], images)
    return f"{100 * value:.1f} ({100 * lower:.1f} to {100 * upper:.1f})"


def gain_cell(grades, baseline, images):
    difference = paired_difference([(grades, baseline)], images)
    gain, lower, upper = (100 * value for value in difference)
    return f"{gain:+.1f} ({lower:+.1f} to {upper:+.1f})"


def text_only_cells(line, images):
    """The accuracy of the text-only baseline, and the student's paired gain over it."""
    if "text_only" not in line:
        return ["", ""]
    baseline = line["text_only"]
    accuracy = f"{100 * baseline['accuracy']:.1f}"
    if "with_dataset" in baseline:
        accuracy += f" ({100 * baseline['with_dataset']:.1f} with the dataset)"
    return [accuracy, gain_cell(line["correct"], baseline["correct"], images)]


def control_cell(line, images):
    """The student's paired gain over itself with another image from the same dataset."""
    if "control" not in line:
        return ""
    return gain_cell(line["correct"], line["control"]["correct"], images)


def teacher_cost(usage):
    """In input tokens."""
    images, output = IMAGE_COST * usage["images"], OUTPUT_COST * usage["output_tokens"]
    return images + usage["input_tokens"] + output


def row(line, images):
    cells = [name(line), line["seed"] or "", accuracy_with_interval(line, images)]
    if "verdict" not in line:
        return cells + [""] * 10
    cells += [*text_only_cells(line, images), control_cell(line, images)]
    value, lower, upper = (
        100 * line["verdict"]["after"][key] for key in ("value", "lower", "upper")
    )
    cells += [f"{value:.0f} ({lower:.0f} to {upper:.0f})", sum(line["requests"].values())]
    cells.append(teacher_cost(line["teacher"]) if "teacher" in line else "")
    keys = ("training_answers", "training_tokens", "minutes", "cpu_minutes")
    return cells + [line.get(key, "") for key in keys]


def gain_over_seeds(grades, baseline, images):
    """Describes the mean gain on the seeds that both have; None if they share none.

    Args:
        grades: by seed, as a string of 0 and 1. So is `baseline`.
    """
    seeds = sorted(grades.keys() & baseline.keys())
    if not seeds:
        return None
    pairs = [(grades[seed], baseline[seed]) for seed in seeds]
    mean, lower, upper = (100 * value for value in paired_difference(pairs, images))
    return f"seeds {seeds}: {mean:+.1f} points (95 % interval {lower:+.1f} to {upper:+.1f})"


def comparisons(lines, images):
    """Yields a sentence for each arm that shares a seed with plain distillation."""
    grades = collections.defaultdict(dict)
    for line in lines:
        grades[name(line)][line["seed"]] = line["correct"]
    baselines = [arm for arm in grades if arm.startswith("plain")]
    for baseline in baselines:
        for arm in (arm for arm in grades if arm not in baselines):
            if ("wrong" in arm) != ("wrong" in baseline):
                continue
            if gain := gain_over_seeds(grades[arm], grades[baseline], images):
                yield f"{arm} minus {baseline}, {gain}"


def text(lines, images):
    header = ["arm", "seed", "accuracy (%)", "text only (%)", "gain over text only"]
    header += ["gain over control", "verdict (%)", "requests", "teacher's cost", "training answers"]
    header += ["training tokens", "minutes", "CPU minutes"]
    by_arm = sorted(lines, key=lambda line: ("verdict" in line, name(line), line["seed"]))
    rows = [header, ["---"] * len(header), *(row(line, images) for line in by_arm)]
    table = ["| " + " | ".join(map(str, cells)) + " |" for cells in rows]
    note = "A stand-in server played teacher, judge and augmentor."
    return "\n".join([*table, "", *comparisons(lines, images), note])


def plot(lines, path):
    from matplotlib import pyplot

    pyplot.rcParams["svg.fonttype"] = "none"
    figure, axes = pyplot.subplots(figsize=(7, 4), layout="constrained")
    colors = {}
    for line in lines:
        label = None if name(line) in colors else name(line)
        color = colors.setdefault(name(line), f"C{len(colors)}")
        curve = line.get("curve", [])
        requests = [point["requests"] for point in curve]
        agreement = [100 * point["agreement"]["value"] for point in curve]
        axes.plot(requests, agreement, ".:", color=color, alpha=0.6)
        axes.plot(max(requests, default=0), 100 * line["accuracy"], "o", color=color, label=label)
    baselines = [100 * line["text_only"]["accuracy"] for line in lines if "text_only" in line]
    if baselines:
        axes.axhline(statistics.median(baselines), color="gray", linestyle="--", label="text only")
    axes.set_xlabel("requests for training data, to a stand-in teacher")
    axes.set_ylabel("accuracy (%)")
    axes.set_title(f"Circles: {lines[0]['questions']} questions. Dotted: a run's validation set.")
    axes.legend()
    figure.savefig(path, metadata={"Creator": "Benchmarks/loop/compare.py", "Date": None})


def plot_by_answers(lines, images, path):
    """Plots the runs of plain distillation, with and without lists, and their baselines.

    Returns:
        Whether there was a run with the default fine-tuning to plot.
    """
    from matplotlib import pyplot

    runs = [line for line in lines if line["arm"] in ("plain", "lists") and not line["finetune"]]
    if not runs:
        return False
    pyplot.rcParams["svg.fonttype"] = "none"
    figure, axes = pyplot.subplots(figsize=(7, 4), layout="constrained")
    plans = collections.defaultdict(list)
    for line in sorted(runs, key=lambda line: line["training_answers"]):
        plans[name(line)].append(line)
    answers = [statistics.fmean(run["training_answers"] for run in plan) for plan in plans.values()]

    def draw(label, accuracy, style):
        means = [100 * statistics.fmean(map(accuracy, plan)) for plan in plans.values()]
        axes.plot(answers, means, style, label=label)

    draw("student", lambda run: run["accuracy"], "C0-")
    for run in runs:
        value, lower, upper = paired_difference([(run["correct"], "0" * len(images))], images)
        errors = [[100 * (value - lower)], [100 * (upper - value)]]
        axes.errorbar(run["training_answers"], 100 * value, errors, fmt="C0o", elinewidth=0.7)
    if all("with_dataset" in run["text_only"] for run in runs):
        draw("text and the dataset's name", lambda run: run["text_only"]["with_dataset"], "C1s--")
    draw("text only", lambda run: run["text_only"]["accuracy"], "C7s--")
    axes.set_xscale("log")
    axes.set_xticks(answers, [f"{count:,.0f}" for count in answers])
    axes.minorticks_off()
    axes.set_xlabel("training answers, from a stand-in teacher")
    axes.set_ylabel(f"accuracy on the {runs[0]['questions']} questions (%)")
    axes.set_title("Lines: means over seeds. Circles: runs, with 95 % intervals.")
    axes.legend()
    figure.savefig(path, metadata={"Creator": "Benchmarks/loop/compare.py", "Date": None})
    return True
