#!/usr/bin/env python3
"""Corrupts the inputs of small runs, and checks that each run ends and reports the damage.

usage: damage.py --comd FILE [--seeds 1..100] [--jobs N] [--kind NAME] [--keep]

Each seed applies one kind of damage at a random location and starts a run. A run passes if it fails
with an error that names the damage, if it skips the invalid data and reports it, or if the damage
is harmless and no data is lost. Otherwise the verdict is one of:

  HANG     the run timed out
  CRASH    a process was killed by a signal or failed an assertion
  UNNAMED  the run failed without naming the damage
  SILENT   the run succeeded with less data than usual, or with corrupt data, and did not name
           the damage
  EMPTY    the run succeeded, but one of its phases had no data
  REFUSED  harmless damage made the run fail or skip data
  CHANGED  harmless damage changed the student's weights

Seeds are reproducible, except for damage that is applied during a run.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import csv
import io
import json
import os
import pathlib
import random
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
import typing

import damages.data
import damages.files
import damages.models  # noqa: F401 (importing these modules fills KINDS)
import launcher
from damages.world import KINDS, MODELS, PRETRAINING_FILES, World
from launcher import TOP

# The timeout: this multiple of the undamaged run's duration, but at least this many seconds.
PATIENCE, PATIENCE_SECONDS = 10, 20
# Memory limit per process. An undamaged run needs a small fraction of it.
MEMORY_BYTES_MAX = 4 << 30
VERDICTS = ["HANG", "CRASH", "UNNAMED", "SILENT", "EMPTY", "REFUSED", "CHANGED"]
CRASH = re.compile(
    r"fatal error|precondition|program crashed|segmentation fault|illegal instruction|sanitizer"
    r"|ended by signal|terminate called|stack trace|(index|range) (is )?out of range",
    re.I,
)
# The models come last, so that a truncated config file is always invalid.
SETTINGS = """\
# The shortest run that still has all of the phases.
run: damage
coordinator: {{ control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }}
prompts: prompts
method: {{ iterations: 1, turns: split, seed: 1, judge_attempts: 1, scores: expected,
          max_teacher_requests: none }}
max_new_tokens: {{ answer: 12, judge: 8, instruction: 24 }}
pretrain: {{ batch_size: 4, learning_rate: 2e-3, virtual_ranks: 2 }}
finetune: {{ batch_size: 4, learning_rate: 5e-4, virtual_ranks: 2 }}
evaluate: [ {{ name: exact-match, path: data/evaluation.jsonl }} ]
data: {{ instructions: data/instructions.json, images: data/images, {key}: data/{file} }}
models: {{ teacher: {{ path: teacher, chat_template: plain }},
          student: {{ path: student, chat_template: plain }} }}
"""


def make_inputs(comd, place):
    """Writes the undamaged inputs, with the pretraining data in each supported format."""
    data = place / "data"
    launcher.sample_shapes(comd, data, count=3, questions=2, captions=8, evaluation=1)
    evaluation = (data / "evaluation.jsonl").read_text().splitlines(keepends=True)
    for line in evaluation[3:]:
        (data / json.loads(line)["image"]).unlink()
    (data / "evaluation.jsonl").write_text("".join(evaluation[:3]))
    captions = json.loads((data / "captions.json").read_text())
    table = io.StringIO()
    writer = csv.writer(table)
    writer.writerow(["image", "caption"])
    writer.writerows([record["image"], record["caption"]] for record in captions)
    (data / "captions.csv").write_text(table.getvalue(), newline="")
    conversations = [
        {"id": record["image"], "image": record["image"], "conversations": [
            {"from": "human", "value": "<image>\nwhat can be seen here ?"},
            {"from": "gpt", "value": record["caption"]}]}
        for record in captions
    ]  # fmt: skip
    (data / "conversations.json").write_text(json.dumps(conversations, indent=0))
    for model in MODELS:
        shutil.copytree(TOP / "Models/shapes" / model, place / model)
    shutil.copytree(TOP / "Examples/shapes/prompts", place / "prompts")


def copy_inputs(inputs, folder, pretraining_file):
    """Copies the inputs for one run, with one of the pretraining files."""
    others = {name for name in PRETRAINING_FILES if name != pretraining_file}
    shutil.copytree(inputs, folder, ignore=lambda _, names: others.intersection(names))
    settings = SETTINGS.format(key=PRETRAINING_FILES[pretraining_file], file=pretraining_file)
    (folder / "cluster.yaml").write_text(settings)


class DamagedRun(launcher.Run):
    """Runs `comd run` to its end, and records its exit code, duration and output."""

    running: typing.ClassVar = set()  # the runs to kill if this script is interrupted

    def __init__(self, comd, folder, limit, damage=None, usual=0):
        super().__init__(comd, folder)
        begun = time.monotonic()
        self.running.add(self)
        try:
            self.code = self.watch(limit, damage, usual)
        except subprocess.TimeoutExpired:
            self.code = None
        finally:
            self.stop(timeout=0)
            self.running.discard(self)
        self.seconds = time.monotonic() - begun
        self.text = self.log()

    def watch(self, limit, damage, usual):
        """Applies any mid-run damage, and returns the exit code."""
        process = self.start_restricted()
        if damage and damage.act:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(damage.moment * usual)
            if damage.starts_again:
                process.terminate()
                process.wait(limit)
            damage.act()
            if damage.starts_again:
                (self.folder / "coordinator.log").unlink()  # only the second start is judged
                process = self.start_restricted()
        return process.wait(limit)

    def start_restricted(self):
        prefix = []
        if os.geteuid() == 0 and shutil.which("setpriv"):
            # File permissions must apply to root, too.
            rights = "-dac_override,-dac_read_search"
            prefix = ["setpriv", "--bounding-set", rights, "--inh-caps", rights]
        # Relative paths, so that the folder's name in a message cannot count as naming the damage.
        arguments = ["--config", "cluster.yaml", "--dir", "run", "--workers", 1, "--threads", 1]
        arguments.append("--verbose")
        process = self.start(launcher.COORDINATOR, self.comd, "run", *arguments, prefix=prefix)
        resource.prlimit(process.pid, resource.RLIMIT_DATA, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
        return process

    def report(self):
        try:
            return super().report()
        except (OSError, ValueError):
            return None


def trained_amounts(report):
    """The amount of data that each phase processed; falsy if it processed none."""
    if not report:
        return {}
    first, (iteration, *_) = report["pretraining"] or {}, report["iterations"] or [{}]
    finetuning, assessment = iteration.get("tuning", {}), iteration.get("assessment", {})
    score = iteration.get("evaluation") or {}
    return {
        "pretraining": first.get("loss_last") and first["steps"] and first["pairs"],
        "fine-tuning": finetuning.get("loss_last")
        and finetuning["steps"]
        and finetuning["instructions"],
        "judging": assessment.get("judged") and assessment["instructions"],
        "evaluation": score.get("items"),
    }


def complaints(run):
    """The run's warnings and errors, plus the info line that reports the caption selection."""
    quiet = re.compile(r"\S+ (trace|debug|info|notice) (?!.* captions selected)")
    return [line for line in run.text.splitlines() if line.strip() and not quiet.match(line)]


def crash(run):
    """The log line that shows a crash of the run or its worker, or None."""
    logs = [path.read_text(errors="replace") for path in run.folder.glob("run/workers/*/log.txt")]
    lines = "\n".join([run.text, *logs]).splitlines()
    return next((line for line in lines if CRASH.search(line)), None)


def names(damage, lines, report):
    """Whether the log lines or the report name the damage."""
    words = [damage.file.rpartition("/")[2], *damage.words]
    text = "\n".join([*lines, json.dumps(report, ensure_ascii=False)])
    return any(re.search(rf"(?<!\w){re.escape(word)}(?!\w)", text) for word in words)


def judge(run, damage, usual):
    """Compares a run with the undamaged one. Returns the verdict, or None if it passed."""
    if run.code is None:
        return "HANG"
    if run.code not in (0, 1, 2) or crash(run):
        return "CRASH"
    report, harmless = run.report(), damage.expected in ("same", "full")
    named = names(damage, complaints(run), report)
    if run.code:
        return "REFUSED" if harmless else None if named else "UNNAMED"
    now, then = trained_amounts(report), trained_amounts(usual.report())
    if not all(now.values()):
        return "EMPTY"
    if damage.expected == "same" and report["student"] != usual.report()["student"]:
        return "CHANGED"
    less = damage.expected != "loose" and any(now[phase] < then[phase] for phase in then)
    if less and harmless:
        return "REFUSED"
    return "SILENT" if (less or damage.expected == "told") and not named else None


class Trial:
    """Runs the seeds in parallel."""

    def __init__(self, options, place):
        self.options, self.place = options, place
        self.inputs = place / "inputs"
        make_inputs(options.comd, self.inputs)
        self.usual = {
            pretraining_file: self.undamaged(pretraining_file)
            for pretraining_file in PRETRAINING_FILES
        }
        self.usual_seconds = max(run.seconds for run in self.usual.values())
        self.limit = max(PATIENCE_SECONDS, PATIENCE * self.usual_seconds)
        self.verdicts = collections.defaultdict(collections.Counter)
        self.slowest = collections.Counter()

    def undamaged(self, pretraining_file):
        folder = self.place / f"undamaged-{pretraining_file}"
        copy_inputs(self.inputs, folder, pretraining_file)
        run = DamagedRun(self.options.comd, folder, 300)
        if run.code != 0 or not all(trained_amounts(run.report()).values()):
            raise SystemExit(
                f"damage: the undamaged run with {pretraining_file} failed: exit code {run.code}, "
                f"{trained_amounts(run.report())}:\n{run.text[-3000:]}"
            )
        return run

    def seed(self, seed):
        """Runs one seed. Returns a description of the failure, or None if it passed."""
        name = self.options.kind or list(KINDS)[seed % len(KINDS)]
        chance = random.Random(f"{name} {seed}")
        pretraining_file = chance.choice(list(PRETRAINING_FILES))
        folder = self.place / f"{seed}-{name}"
        copy_inputs(self.inputs, folder, pretraining_file)
        damage = KINDS[name](World(folder, pretraining_file, chance))
        run = DamagedRun(self.options.comd, folder, self.limit, damage, self.usual_seconds)
        verdict = judge(run, damage, self.usual[pretraining_file])
        self.verdicts[name][verdict] += 1
        self.slowest[name] = max(self.slowest[name], run.seconds)
        if self.options.keep:
            (folder / "damage.txt").write_text(f"{damage}\n{verdict or 'passed'}\n")
        else:
            shutil.rmtree(folder, ignore_errors=True)
        return verdict and self.line(seed, name, damage, verdict, run)

    def line(self, seed, name, damage, verdict, run):
        said = crash(run) or next(reversed(complaints(run) or run.text.splitlines()), "nothing")
        said = re.sub(r"\s+", " ", said.replace(f"{run.folder}/", ""))[:200]
        ended = f"exit code {run.code}" if run.code is not None else f"{run.seconds:.0f} s"
        place = f"{damage.file} {damage.place}".strip()
        return (
            f"{verdict} seed {seed}, {name}: {place}; {ended}, output: {said}\n"
            f"    {sys.argv[0]} --comd {self.options.comd} "
            f"--kind {name} --seeds {seed}..{seed} --keep"
        )

    def all(self, seeds):
        """Runs all seeds, and returns whether all passed."""
        begun = shown = time.monotonic()
        failed = 0
        with concurrent.futures.ThreadPoolExecutor(self.options.jobs) as pool:
            waiting = [pool.submit(self.seed, seed) for seed in seeds]
            try:
                for count, done in enumerate(concurrent.futures.as_completed(waiting), 1):
                    if line := done.result():
                        failed += 1
                        print(line, flush=True)
                    now = time.monotonic()
                    if now - shown > 10:
                        left = (now - begun) / count * (len(seeds) - count)
                        print(
                            f"damage: {count} of {len(seeds)} runs, {failed} failed, "
                            f"{left // 60:.0f} min {left % 60:.0f} s left",
                            file=sys.stderr,
                        )
                        shown = now
            finally:
                pool.shutdown(wait=False, cancel_futures=True)
                for run in list(DamagedRun.running):
                    for process in list(run.processes.values()):
                        process.kill()
        return failed == 0

    def table(self):
        """Prints the verdicts for each kind of damage."""
        used = [verdict for verdict in VERDICTS if any(c[verdict] for c in self.verdicts.values())]
        width = max(map(len, self.verdicts))
        print(f"{'kind':{width}}  runs   pass" + "".join(f"{v:>9}" for v in used) + "  slowest")
        for name in KINDS:
            if counts := self.verdicts.get(name):
                print(
                    f"{name:{width}}{counts.total():6}{counts[None]:7}"
                    + "".join(f"{counts[v] or '':>9}" for v in used)
                    + f"{self.slowest[name]:7.1f} s"
                )


def seed_range(text):
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", help="path to the comd binary")
    parser.add_argument("--seeds", type=seed_range, default=range(1, 101), help="1..100")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="number of parallel runs")
    parser.add_argument(
        "--kind", choices=KINDS, metavar="NAME", help="apply only this kind of damage"
    )
    parser.add_argument("--keep", action="store_true", help="keep inputs, runs and logs")
    parser.add_argument("--list", action="store_true", help="print the kinds of damage")
    options = parser.parse_args()
    if options.list:
        for name, function in KINDS.items():
            print(f"{name:22} {function.__doc__}")
        return
    if not options.comd:
        parser.error("--comd is required")
    options.comd = str(pathlib.Path(options.comd).resolve())
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-damage-"))
    try:
        trial = Trial(options, place)
        good = trial.all(options.seeds)
        trial.table()
    finally:
        if options.keep:
            print(f"inputs and runs are in {place}")
        else:
            shutil.rmtree(place, ignore_errors=True)
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
