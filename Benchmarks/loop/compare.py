#!/usr/bin/env python3
"""Compares the competitive loop with plain distillation, at the same limit on requests.

A stand-in server plays teacher, judge and augmentor. The student is a real SmolVLM-256M. Each run
adds a line to the results, and a run that has a line is not repeated. See README.md.

Examples:
  ./compare.py annotated DATA/aquarium DATA/hard_hats DATA/street_clothing
  ./compare.py indoor DATA/indoor_questions
  ./compare.py mixed DATA/{imagenette,playing_cards,steel_defects,fashion_products,objects}
"""

import argparse
import datetime
import hashlib
import json
import pathlib

import benchmarks
import summary
import text_only
import workbench
import wrong_teacher

# What each arm adds to the command line. All but the first also turn off replay.
# The loop's three iterations train on a third, two thirds and all of its answers, which are as many
# tokens as the two epochs of plain distillation.
# The loop and the paper's method are given the resolution that the other arms measure.
ONE_ANSWER = ["--set=method.answers_per_request=1"]
ONE_TILE = ["--resolution", workbench.RESOLUTION]
# The paper's method gets the limit and the fine-tuning of the loop, instead of those of its preset.
LOOP_FINE_TUNING = {
    "lora": True,
    "learning_rate": 5e-4,
    "warmup_ratio": 0.05,
    "batch_size": 4,
    "virtual_ranks": 2,
    "min_steps": 15,
}


def fine_tuning(settings):
    return [f"--set=finetune.{key}={json.dumps(value)}" for key, value in settings.items()]


LIKE_THE_LOOP = ["--max-teacher-requests", 2000, *fine_tuning(LOOP_FINE_TUNING)]
ARMS = {
    "replay": [],
    "lists": [],
    "plain": [*ONE_ANSWER, "--iterations", 1],
    "restarts": [],
    "loop": [*ONE_TILE, *ONE_ANSWER, "--iterations", 3],
    "paper": [*ONE_TILE, "--preset", "paper", *LIKE_THE_LOOP],
}
SEEDS = {
    "annotated": {"lists": [1, 2, 3], "loop": [1, 2, 3], "plain": [1, 2, 3], "paper": [1]},
    "indoor": {"lists": [1], "loop": [1], "plain": [1]},
    "mixed": {"restarts": [1, 2, 3], "plain": [1, 2, 3]},
}
# The fine-tuning of an arm, unless --finetune is given. `restarts` has comd's defaults for the
# mixed questions, and plain distillation needs eight epochs for as many tokens.
FINE_TUNING = {
    ("mixed", "restarts"): {"num_train_epochs": 3, "learning_rate": 2.5e-4},
    ("mixed", "plain"): {"num_train_epochs": 8, "learning_rate": 2.5e-4},
}
# What all arms of a benchmark add to the command line.
BENCHMARK_OPTIONS = {"mixed": [*ONE_TILE, "--max-teacher-requests", 1200]}
# The SHA-256 of the questions on which the recorded results depend, by their datasets.
FROZEN_QUESTIONS = {
    "aquarium hard_hats street_clothing": (
        "e8b1f1000a18e43f0b978f71b5582f763400d8fad8fb83a1e7d1dbed2d443b42"
    ),
    "fashion_products imagenette objects playing_cards steel_defects": (
        "237ecef19cd4364892aafc19bc995004e8dfdee7b5860839fa5063afdf2b1fbf"
    ),
}


def run_name(key):
    return f"{summary.name(key).replace(' ', '-')}-{key['seed']}"


def train(bench, key, name):
    """Runs or resumes an arm in the folder `name`, and returns its report."""
    options = [*BENCHMARK_OPTIONS.get(bench.benchmark.name, []), *ARMS[key["arm"]]]
    if key["arm"] != "replay":
        options.append("--set=method.replay=false")
    if key.get("questions") == "development":
        # It saves measuring the resolution again in each trial.
        options = options if options[:2] == ONE_TILE else [*ONE_TILE, *options]
    if "limit" in key:
        options = [*options, "--max-teacher-requests", key["limit"]]
    instructions = bench.work / "starting-questions.json"
    if not instructions.exists():
        bench.write_instructions(instructions, bench.benchmark.starting_questions)
    options = [
        *("--teacher", bench.url, "--images", bench.images, "--instructions", instructions),
        *("--seed", key["seed"], *options, *fine_tuning(key["finetune"])),
    ]
    return json.loads((bench.run(name, *options) / "report.json").read_text())


def costs(report):
    times = [datetime.datetime.fromisoformat(phase["began"]) for phase in report["phases"]]
    return {
        "requests": {usage["role"]: usage["requests"] for usage in report["tokens"]},
        "training_answers": report["iterations"][-1]["pools"]["cache"],
        "training_tokens": workbench.training_tokens(report),
        "minutes": round((times[-1] - times[0]).total_seconds() / 60, 1),
    }


def grades(bench, student, questions, name, shown=None):
    return workbench.grades(bench.grade(student, questions, name, shown))


def earlier_student(bench, key, report, questions):
    """The results of the last student but one, which show how many answers the loop saves."""
    iteration = report["iterations"][-2]
    student = bench.earlier_student(run_name(key), iteration["index"])
    line = grades(bench, student, questions, f"{student.name}-{key['questions']}")
    return line | {"training_answers": iteration["tuning"]["instructions"]}


def measure(bench, key, questions):
    if key["arm"] == "untrained":
        return grades(bench, bench.untrained_student(), questions, f"untrained-{key['questions']}")
    report = train(bench, key, run_name(key))
    verdict = report["instruction_verdict"]
    line = costs(report) | {"verdict": verdict["overall"], "curve": verdict["curve"]}
    line["cpu_minutes"] = bench.cpu_minutes(run_name(key))
    line["teacher"] = bench.usage(run_name(key))
    line["text_only"] = text_only.grades(bench, bench.work / run_name(key), questions)
    student = bench.work / run_name(key) / "student"
    name = f"{run_name(key)}-{key['questions']}"
    if bench.teacher is not bench.benchmark:
        trained = text_only.training_questions(bench, bench.work / run_name(key))
        line["wrong_answers"] = sum(each.image in bench.teacher.wrong_answers for each in trained)
    elif key["questions"] == "test" and key["arm"] == "restarts":
        line["earlier_student"] = earlier_student(bench, key, report, questions)
    # Each of the mixed questions has an image of its own, so a control would double the grading.
    if key["questions"] == "test" and bench.benchmark.name != "mixed":
        shown = workbench.other_images(questions)
        line["control"] = grades(bench, student, questions, name + "-control", shown)
    return line | grades(bench, student, questions, name)


def require_frozen_questions(benchmark, datasets):
    """Stops if the datasets of the recorded results now give other questions."""
    rows = benchmark.test_questions
    if benchmark.name == "mixed":
        rows = [
            [part, *question]
            for part in ("starting", "development", "test")
            for question in getattr(benchmark, f"{part}_questions")
        ]
    digest = hashlib.sha256("".join("\t".join(row) + "\n" for row in rows).encode()).hexdigest()
    if FROZEN_QUESTIONS.get(" ".join(datasets), digest) != digest:
        raise SystemExit("the questions differ from the recorded ones: check the datasets")


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    workbench.add_arguments(parser)
    parser.add_argument("--arms", nargs="+", choices=ARMS, help="default: those of the benchmark")
    parser.add_argument("--seeds", nargs="+", type=int, help="default: those of each arm")
    parser.add_argument("--questions", choices=["test", "development"], default="test")
    parser.add_argument("--finetune", type=json.loads, help="settings for fine-tuning, as JSON")
    parser.add_argument("--limit", type=int, help="another limit on requests")
    parser.add_argument(
        "--wrong-teacher",
        action="store_true",
        help="on the mixed questions, the stand-in is wrong on the hardest tenth",
    )
    parser.add_argument("--results", type=pathlib.Path, default=workbench.HERE / "results.jsonl")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    bench = workbench.Workbench(arguments)
    questions = getattr(bench.benchmark, f"{arguments.questions}_questions")
    datasets = sorted(folder.resolve().name for folder in arguments.folders)
    require_frozen_questions(bench.benchmark, datasets)
    scope = {"datasets": datasets, "questions": arguments.questions}

    def recorded():
        lines = benchmarks.read_lines(arguments.results) if arguments.results.exists() else []
        return [line for line in lines if line | scope == line]

    variant = {}
    if arguments.images != benchmarks.TRAINING_IMAGES:
        variant["images"] = arguments.images
    if arguments.limit:
        variant["limit"] = arguments.limit
    if arguments.wrong_teacher:
        variant["wrong"] = "tenth"
        starting = bench.benchmark.starting_questions
        untrained = bench.grade(bench.untrained_student(), starting, "untrained-starting")
        bench.teacher = wrong_teacher.WrongOnHardest(bench.benchmark, untrained)
    seeds = SEEDS[arguments.benchmark]
    runs = [] if arguments.arms else [{"arm": "untrained", "seed": None, "finetune": {}}]
    for arm in arguments.arms or seeds:
        finetune = arguments.finetune
        if finetune is None:
            finetune = FINE_TUNING.get((arguments.benchmark, arm), {})
        for seed in arguments.seeds or seeds.get(arm, [1]):
            runs.append({"arm": arm, "seed": seed, "finetune": finetune} | variant)
    for run in runs:
        key = scope | run
        if run_name(key) not in map(run_name, recorded()):
            line = key | measure(bench, key, questions)
            workbench.write_lines(arguments.results, [line], mode="a")

    images = [question.image for question in questions]
    print(summary.text(recorded(), images))
    by_requests = bench.work / f"{arguments.questions}.svg"
    by_answers = bench.work / f"{arguments.questions}-answers.svg"
    summary.plot(recorded(), by_requests)
    print(f"plot: {by_requests}")
    if summary.plot_by_answers(recorded(), images, by_answers):
        print(f"plot: {by_answers}")


if __name__ == "__main__":
    main()
