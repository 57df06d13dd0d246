#!/usr/bin/env python3
"""Benchmarks comd against its peers, and prints their throughputs.

usage: run.py [--comd FILE] [--rounds N] [--quick] [--report FILE] [ROW...]

ROW is a prefix of row names, such as `decode` or `train-f32`; the default is all rows. Each round
runs one process of each program, sequentially and on the same cores, so that noise affects all of
them alike. Each process warms up before it is timed. Results replace the row's earlier ones in
.build/bench/results.jsonl, and results.md beside it has the full report. results.jsonl in this
script's folder has the measurements of docs/results.md.

$COMD_PYTHON runs the peers (default: .build/peers/bin/python, created by peers/setup.sh).
$COMD_MODELS_DIR holds the models and $COMD_DATA_DIR the images. Missing files are reported.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import resource
import shutil
import subprocess
import sys

import machine
import results
import rows

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parent
RESULTS = TOP / ".build/bench/results.jsonl"
PROCESS_SECONDS_MAX = 900
SMOLVLM = "HuggingFaceTB/SmolVLM-256M-Instruct"
# A converted model must reproduce comd's greedy continuation of this text.
TEXT = "The three most important inventions of the twentieth century are"


@dataclasses.dataclass
class LanguageModel:
    name: str
    title: str
    gguf: str
    converted: str  # CTranslate2's folder


@dataclasses.dataclass
class VisionLanguageModel:
    name: str
    title: str
    uses_lora: bool
    folder: str


class Places:
    """The paths of programs, models and images. They may not exist."""

    def __init__(self, comd):
        models = pathlib.Path(os.environ.get("COMD_MODELS_DIR", TOP / "models"))
        data = pathlib.Path(os.environ.get("COMD_DATA_DIR", TOP / "data"))
        own = TOP / ".build/bench"
        self.comd = comd
        self.python = os.environ.get("COMD_PYTHON", str(TOP / ".build/peers/bin/python"))
        self.language_models = [
            LanguageModel(name, title, str(file), str(own / f"{name}-ct2"))
            for name, title, file in (
                ("smollm2", "SmolLM2-135M Q4_1", models / "SmolLM2-135M-Instruct.Q4_1.gguf"),
                ("qwen", "Qwen2.5-0.5B's shape, Q4_K_M", own / "qwen2.5/gguf/model.gguf"),
            )
        ]
        self.vlms = [
            VisionLanguageModel(
                "smolvlm", "SmolVLM-256M's shape, one tile", False, str(own / "smolvlm")
            ),
            VisionLanguageModel("qwen3-vl", "Qwen3-VL-2B's shape", True, str(own / "qwen3-vl")),
        ]
        self.random_models = [own / name for name in ("smolvlm", "qwen3-vl", "qwen2.5")]
        self.tower = str(models / "dinov2-vit-s14")
        self.images = str(data / "flickr8k_1000/images")
        self.photographs = list(map(str, sorted(pathlib.Path(self.images).glob("*.jpg"))[:16]))
        self.image = next(iter(self.photographs), "")
        self.smolvlm = str(own / "smolvlm-256m")
        self.judge = str(own / "judge")


def say(line):
    print(line, file=sys.stderr, flush=True)


class Failure(Exception):
    """A process produced no result. The message is its error line."""


def start(command, threads):
    """Runs a process on the first `threads` cores, and returns its standard output."""
    cores = sorted(os.sched_getaffinity(0))[:threads]
    done = subprocess.run(
        command,
        capture_output=True,
        text=True,
        env=os.environ | {"OMP_NUM_THREADS": str(threads), "HF_HUB_OFFLINE": "1"},
        preexec_fn=lambda: os.sched_setaffinity(0, cores),
        timeout=PROCESS_SECONDS_MAX,
    )
    if done.returncode != 0:
        said = done.stderr.strip().splitlines() or [f"code {done.returncode}"]
        raise Failure(next((line for line in said if "error" in line.lower()), said[-1]))
    return done.stdout


def measured(places, row, side, variant, runs):
    """Runs one process of a side. Returns its result, and other processes' CPU time meanwhile."""
    if side.own or side.name == rows.OURS:
        command = [places.comd + "-dev", "bench", side.program, "--json"]
    else:
        command = [places.python, str(HERE / "peers" / side.program)]
    command += [*side.options, "--precision", variant, "--runs", str(runs)]
    command += ["--threads", str(row.threads)]
    busy, own = machine.busy_seconds(), resource.getrusage(resource.RUSAGE_CHILDREN)
    output = start(command, row.threads)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    used = after.ru_utime + after.ru_stime - own.ru_utime - own.ru_stime
    line = json.loads(output.strip().splitlines()[-1])
    return line | {"others_seconds": max(0, machine.busy_seconds() - busy - used)}


def fastest(places, row, side):
    """Runs each variant once. Returns the fastest, and each variant's throughput or error."""
    if len(side.variants) == 1:
        return side.variants[0], {}
    tried = {}
    for variant in side.variants:
        try:
            tried[variant] = measured(places, row, side, variant, 1)[row.key]
            say(f"  {side.name} {variant}: {tried[variant]:.4g}")
        except (Failure, subprocess.TimeoutExpired, OSError) as problem:
            tried[variant] = str(problem)
            say(f"  {side.name} {variant}: {problem}")
    rates = {variant: rate for variant, rate in tried.items() if not isinstance(rate, str)}
    return max(rates, key=rates.get, default=None), tried


def measure_row(places, row, rounds):
    """Runs all rounds of a row, and returns one record per side."""
    say(f"{row.name}: {row.work}")
    chosen = [(side, *fastest(places, row, side)) for side in row.sides]
    lines = {side.name: results.line(row, side, variant, tried) for side, variant, tried in chosen}
    for turn in range(rounds):
        for side, variant, _ in chosen:
            if variant is not None:
                try:
                    one = measured(places, row, side, variant, row.runs)
                    results.add(lines[side.name], one, row.key)
                    say(f"  {turn + 1}/{rounds} {side.name} {variant}: {one[row.key]:.4g}")
                except (Failure, subprocess.TimeoutExpired, OSError) as problem:
                    lines[side.name]["tried"][variant] = str(problem)
                    say(f"  {turn + 1}/{rounds} {side.name} {variant}: {problem}")
    return list(lines.values())


def convert_models(places):
    """Converts the models for CTranslate2, and skips any whose greedy output then differs."""
    peer = [places.python, str(HERE / "peers/ct2_generate.py")]
    for model in places.language_models:
        if pathlib.Path(model.converted).exists() or not pathlib.Path(model.gguf).exists():
            continue
        say(f"{model.title}: converting for CTranslate2")
        folder, unchecked = model.converted + ".hf", model.converted + ".unchecked"
        pathlib.Path(folder).parent.mkdir(parents=True, exist_ok=True)
        try:
            start([places.comd, "model", "convert", model.gguf, "--to", "hf", "--out", folder], 1)
            start([*peer, "--convert", folder, unchecked], 1)
            prompt = ["--model", model.gguf, "--json"]
            ids = json.loads(
                start([places.comd + "-dev", "parity", "tokens", *prompt, "--text", TEXT], 1)
            )
            prompt += ["--raw", "--max-new-tokens", "24", "--prompt", TEXT]
            ours = json.loads(start([places.comd, "generate", *prompt], 1))["tokens"]
            check = ["--check", ",".join(map(str, ids["tokens"])), "--generate", "24"]
            check += ["--model", unchecked, "--precision", "float32"]
            theirs = [int(token) for token in start([*peer, "decode", *check], 1).split(",")]
        except (Failure, subprocess.TimeoutExpired, OSError) as problem:
            say(f"{model.title}: not converted: {problem}")
            continue
        if ours != theirs:
            say(f"{model.title}: skipped: CTranslate2 generates {theirs}, comd {ours}")
        else:
            os.rename(unchecked, model.converted)


def assemble_judge(places):
    """Assembles a VLM. Its projector is untrained, which does not affect the timing."""
    language = places.language_models[0].gguf
    if pathlib.Path(places.judge).exists() or not pathlib.Path(language).exists():
        return
    say("assembling a VLM as the judge")
    unfinished = places.judge + ".unfinished"
    command = [places.comd, "model", "assemble", "--language", language, "--vision", places.tower]
    try:
        start([*command, "--image-token", "<|endoftext|>", "--out", unfinished], 1)
    except (Failure, subprocess.TimeoutExpired, OSError) as problem:
        return say(f"not assembled: {problem}")
    os.rename(unfinished, places.judge)


def fetch_smolvlm(places):
    """Converts the model to one tile, and that to GGUF for llama.cpp."""
    for out, options in (
        (places.smolvlm, [SMOLVLM, "--image-side", "512"]),
        (places.smolvlm + "-gguf", [places.smolvlm, "--gguf", "--precision", "f16"]),
    ):
        if pathlib.Path(out).exists():
            continue
        say(f"{SMOLVLM}: converting to {out}")
        unfinished = out + ".unfinished"
        shutil.rmtree(unfinished, ignore_errors=True)
        command = [places.comd, "model", "convert", *options, "--out", unfinished]
        if subprocess.run(command, stdout=subprocess.DEVNULL).returncode == 0:
            os.rename(unfinished, out)


def make_random_model(places, folder):
    """Writes the model of peers/random_models.py that has the folder's name."""
    if folder.exists():
        return
    say(f"{folder.name}: writing random weights")
    script, unfinished = str(HERE / "peers/random_models.py"), f"{folder}.unfinished"
    shutil.rmtree(unfinished, ignore_errors=True)
    try:
        start([places.python, script, folder.name, unfinished, places.comd], 2)
    except (Failure, subprocess.TimeoutExpired, OSError) as problem:
        return say(f"not created: {problem}")
    os.rename(unfinished, folder)


def main():
    parser = argparse.ArgumentParser(description="Benchmarks comd against its peers.")
    parser.add_argument("rows", nargs="*", metavar="ROW", help="prefixes of row names")
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--threads", type=int, default=2, help="for multi-threaded rows")
    parser.add_argument("--quick", action="store_true", help="one round")
    parser.add_argument(
        "--report", type=pathlib.Path, help="only print the report of these results"
    )
    chosen = parser.parse_args()
    if chosen.report:
        return print(results.report(results.read(chosen.report)))
    places = Places(chosen.comd)
    every = rows.all_rows(places, min(chosen.threads, len(os.sched_getaffinity(0))))
    wanted = [
        row
        for row in every
        if not chosen.rows or any(row.name.startswith(name) for name in chosen.rows)
    ]
    if not wanted:
        sys.exit(f"no row begins with any of: {' '.join(chosen.rows)}")
    if not pathlib.Path(places.python).exists():
        say(f"no peers: {places.python} is missing; run Benchmarks/peers/setup.sh")
    for folder in places.random_models:
        if any(pathlib.Path(file).is_relative_to(folder) for row in wanted for file in row.needs):
            make_random_model(places, folder)
    if any(row.name.startswith(("prefill", "decode")) for row in wanted):
        convert_models(places)
    if any(row.name.startswith("judge") for row in wanted):
        assemble_judge(places)
    if any(places.smolvlm in row.needs for row in wanted):
        fetch_smolvlm(places)
    RESULTS.parent.mkdir(parents=True, exist_ok=True)
    measured_now = []
    for row in wanted:
        missing = [file for file in row.needs if not pathlib.Path(file).exists()]
        if missing:
            say(f"{row.name}: skipped, {missing[0]} is missing")
            lines = [results.absent(row, missing[0])]
        else:
            lines = measure_row(places, row, 1 if chosen.quick else chosen.rounds)
        results.keep(RESULTS, lines, [row.name for row in every])
        measured_now += lines
    print(results.throughput(measured_now))
    page = RESULTS.with_suffix(".md")
    page.write_text(results.report(results.read(RESULTS)))
    say(f"wrote {page}")


main()
