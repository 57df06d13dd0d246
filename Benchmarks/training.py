#!/usr/bin/env python3
"""Measures the cost and determinism of elastic training as local workers fail, join and drain.

usage: training.py --comd FILE [--model FOLDER] [--only NAME,...] [--seed N] [--minutes M]

  histories   the weights are identical with 1, 2, 3, 5 and 8 workers under random kills, drains,
              joins and coordinator restarts
  resume      the weights are identical after stopping and resuming with another number of workers
  curves      200 steps of SmolLM2-135M on LLaVA conversations: the losses are identical for 1, 2
              and 3 workers with kills, and within 1e-4 of PyTorch's (from $COMD_PYTHON)
  pair        step time of two workers, versus one worker with half the batch; one thread each
  checkpoint  step time with and without checkpoints
  kill        time from a mid-step kill to the next commit
  goodput     relative throughput when a worker is killed every 30 s and restarted 10 s later
  memory      resident memory of four workers with two or four replicas of the optimizer state

`histories` and `resume` train the Shapes student on the captions in runs/shapes-data, which `make
demo` creates. The others need --model, a Hugging Face folder of SmolLM2-135M (see `comd model
convert`), and the LLaVA conversations in $COMD_DATA_DIR. Each result replaces the earlier one of
the same name in training.jsonl, next to this file.
"""

import argparse
import contextlib
import json
import mmap
import os
import pathlib
import random
import re
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import threading
import time

TOP = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(TOP / "scripts"))
import launcher  # noqa: E402
from launcher import COORDINATOR  # noqa: E402

RESULTS = pathlib.Path(__file__).resolve().parent / "training.jsonl"
RUN_SECONDS_MAX = 3600
NEVER = 1_000_000  # a checkpoint interval that is never reached
DEFAULT_EVERY = 50
MADV_POPULATE_WRITE = 23  # since Linux 5.14; missing from Python's mmap module
STEPS = "SELECT coalesce(max(step) + 1, 0) FROM steps"


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def conversations(count, words=None, same=False):
    """LLaVA conversations without their images. Answers are truncated to `words` words."""
    folder = pathlib.Path(os.environ["COMD_DATA_DIR"]) / "llava_text"

    def lines(name):
        return [
            json.loads(line) for line in (folder / name).read_text().splitlines() if line.strip()
        ]

    asked = {line["question_id"]: line["text"] for line in lines("qa90_questions.jsonl")}
    pairs = [(asked[line["question_id"]], line["text"]) for line in lines("qa90_gpt4_answer.jsonl")]
    pairs += [
        (line["instruction"], line["output"]) for line in lines("coco2014_val_gpt4_qa_30x3.jsonl")
    ]
    if words:
        pairs = [(question, " ".join(answer.split()[:words])) for question, answer in pairs]
    if same:
        pairs = [max(pairs, key=lambda pair: len(pair[1]))] * count
    return [
        {"id": str(number), "conversations": [
            {"from": "human", "value": question}, {"from": "gpt", "value": answer}]}
        for number, (question, answer) in enumerate(pairs[:count])
    ]  # fmt: skip


class Training(launcher.Run):
    """A run that only trains, with workers that can leave and join."""

    def __init__(self, options, folder, recipe, model=None, records=None):
        super().__init__(options.comd, folder)
        self.commits = []  # (time observed, number of committed steps)
        self.ended = threading.Event()
        recipe = ", ".join(f"{key}: {value}" for key, value in recipe.items())
        control, bulk = launcher.free_ports(2)
        if model:
            data = self.folder / "conversations.json"
            data.write_text(json.dumps(records))
            datasets = f"instructions: {data}\n  images: {self.folder}\n  conversations: {data}"
            models = f"path: {model}, chat_template: chatml"
        else:
            data = TOP / "runs/shapes-data"
            datasets = (
                f"instructions: {data}/instructions.json\n  max_instructions: 8\n"
                f"  images: {data}/images\n  captions: {data}/captions.json\n"
                f"  max_captions: 320"
            )
            models = f"path: {TOP}/Models/shapes/student, chat_template: plain"
        self.config.write_text(f"""
run: training
coordinator: {{ control: "tcp://127.0.0.1:{control}", bulk: "tcp://127.0.0.1:{bulk}",
               dashboard: none }}
models:
  teacher: {{ {models} }}
  student: {{ {models} }}
data:
  {datasets}
method: {{ iterations: 0, max_teacher_requests: none }}
pretrain: {{ {recipe} }}
""")
        self.init(workers=64)
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()

    def begin(self, workers):
        self.start_coordinator()
        for number in range(1, workers + 1):
            self.start_worker(f"w{number}")
        return self

    def workers(self):
        return sorted(filter(self.is_running, self.processes.keys() - {COORDINATOR}))

    def drain(self, name):
        """Drains a worker and waits for its exit. Retries while the coordinator is starting."""
        while self.is_running():
            if not launcher.call(
                self.comd, "drain", name, "--dir", self.dir, check=False
            ).returncode:
                break
            time.sleep(0.2)
        self.processes[name].wait(60)
        del self.processes[name]

    def watch(self):
        """Records the time at which each step is committed to the database."""
        known, store = 0, None
        while not self.ended.wait(0.01):
            try:
                store = store or sqlite3.connect(
                    f"file:{self.dir}/run.sqlite?mode=ro", uri=True, timeout=1
                )
                steps = store.execute(STEPS).fetchone()[0]
            except sqlite3.Error:
                store = None
                continue
            if steps != known:
                self.commits.append((time.monotonic(), steps))
                known = steps

    def steps(self):
        with contextlib.closing(sqlite3.connect(self.dir / "run.sqlite")) as store:
            return store.execute(STEPS).fetchone()[0]

    def losses(self):
        with contextlib.closing(sqlite3.connect(self.dir / "run.sqlite")) as store:
            return [loss for (loss,) in store.execute("SELECT loss FROM steps ORDER BY step")]

    def wait(self, steps):
        def is_reached():
            # After a successful exit, the watcher may not have seen the last steps yet.
            if self.processes[COORDINATOR].poll() == 0:
                time.sleep(0.1)
            return self.commits and self.commits[-1][1] >= steps

        self.wait_until(f"step {steps}", is_reached, RUN_SECONDS_MAX, interval=0.005)

    def weights(self):
        """Waits for the run to finish, and returns the hash of the weights."""
        return self.finish(RUN_SECONDS_MAX)["student"]["weights_sha256"]

    def step_seconds(self, first, last):
        """The duration of each step from `first` to `last`."""
        times = {steps: at for at, steps in self.commits}
        return [
            times[step + 1] - times[step]
            for step in range(first, last)
            if step in times and step + 1 in times
        ]

    def logged(self, pattern):
        return re.findall(pattern, self.log())

    def __exit__(self, *_):
        self.stop()
        self.ended.set()
        self.watcher.join()


SHAPES_RECIPE = dict(
    batch_size=16,
    learning_rate="2e-3",
    num_train_epochs=10,
    virtual_ranks=8,
    save_steps=20,
    trainable="all",
)


def histories(options, folder):
    """Trains for 200 steps, with a different fault history for each number of workers."""
    found = {}
    with Training(options, f"{folder}/plain", SHAPES_RECIPE).begin(1) as training:
        found["1, undisturbed"] = training.weights()
        steps = training.steps()
    for workers in (1, 2, 3, 5, 8):
        draw = random.Random(f"{options.seed} {workers}")
        done = []
        with Training(options, f"{folder}/{workers}", SHAPES_RECIPE).begin(workers) as training:
            for step in range(12, steps - 12, 12):
                training.wait(step)
                if not training.is_running():
                    break  # the run finished while a worker was draining
                there = training.workers()
                what = draw.choice(["kill", "drain", "join", "coordinator"])
                if what == "coordinator":
                    training.kill(COORDINATOR)
                    training.start_coordinator()
                elif what == "join" or (what == "drain" and len(there) == 1):
                    names = [f"w{n}" for n in range(1, 65) if f"w{n}" not in training.processes]
                    training.start_worker(names[0])
                    what = "join"
                else:
                    name = draw.choice(there)
                    training.kill(name) if what == "kill" else training.drain(name)
                    # Usually replace the worker, or a small run would soon have none.
                    if what == "kill" or draw.random() < 0.5:
                        training.start_worker(name)
                done.append(what)
            found[f"{workers}, {', '.join(f'{done.count(w)} {w}' for w in sorted(set(done)))}"] = (
                training.weights()
            )
            rollbacks = len(training.logged("is lost, rolling back to"))
        say(f"{workers} workers: {done}; {rollbacks} rollbacks")
    return {"steps": steps, "weights": found, "values": len(set(found.values()))}


def resume(options, folder):
    """Stops after half of the steps, and resumes with another number of workers."""
    found = {}
    with Training(options, f"{folder}/plain", SHAPES_RECIPE).begin(2) as training:
        found["2"] = training.weights()
        steps = training.steps()
    for before, after in ((1, 3), (3, 2), (4, 1)):
        with Training(options, f"{folder}/{before}-{after}", SHAPES_RECIPE).begin(
            before
        ) as training:
            training.wait(steps // 2)
            training.stop()
            found[f"{before}, then {after}"] = training.begin(after).weights()
    return {"steps": steps, "weights": found, "values": len(set(found.values()))}


def curves(options, folder):
    """Compares the losses of 200 steps between 1, 2 and 3 workers and PyTorch."""
    records = conversations(160)
    found, rollbacks = {}, {}
    for workers in (1, 2, 3):
        with Training(options, f"{folder}/{workers}", recipe(4, 200, 160, save_steps=20),
                      options.model, records).begin(workers) as training:  # fmt: skip
            for at in (50, 110, 165):
                training.wait(at)
                name = training.workers()[at % workers]
                training.kill(name)
                if workers > 1:
                    training.wait(at + 5)
                training.start_worker(name)
            weights = training.weights()
            found[workers] = (training.losses(), weights)
            rollbacks[workers] = len(training.logged("is lost, rolling back to"))
            say(f"{workers} workers: {len(found[workers][0])} steps, {weights}")
        run = training.dir
    steps = pathlib.Path(folder) / "steps.jsonl"
    with open(steps, "w") as file:
        subprocess.run([options.comd + "-dev", "parity", "training", "--dir", str(run), "--model",
                        options.model], check=True, stdout=file)  # fmt: skip
    python = os.environ.get("COMD_PYTHON", str(TOP / ".build/peers/bin/python"))
    peer = subprocess.run(
        [python, str(TOP / "Benchmarks/peers/torch_curve.py"), "--model", options.model,
         "--steps", str(steps), "--out", f"{folder}/torch.jsonl"],
        stdout=subprocess.PIPE, text=True)  # fmt: skip
    return {"curves": len({str(losses) for losses, _ in found.values()}), "back": rollbacks,
            "weights": sorted({weights for _, weights in found.values()}),
            "pytorch": json.loads(peer.stdout), "within": peer.returncode == 0}  # fmt: skip


def recipe(batch, steps, samples, **more):
    """The settings for a training run of at least `steps` steps."""
    epochs = -(-steps * batch // samples)
    return (
        dict(
            batch_size=batch,
            virtual_ranks=batch,
            learning_rate="2e-5",
            num_train_epochs=epochs,
            trainable="all",
            save_steps=NEVER,
        )
        | more
    )


def spread(values):
    return {"median": round(statistics.median(values), 4), "low": round(min(values), 4),
            "high": round(max(values), 4), "count": len(values)}  # fmt: skip


def pair(options, folder):
    """Alternates two single-threaded workers on a full batch with one worker on half of it.

    Also measures a single optimizer replica: with two, both workers compute every update.
    """
    records = conversations(64, words=options.words, same=True)
    sides = {"one": (1, 2), "two": (2, 2), "two, one keeper": (2, 1)}
    taken = {side: [] for side in sides}
    for turn in range(options.rounds):
        for side, (workers, replication) in sides.items():
            with Training(options, f"{folder}/{turn}-{side}",
                          recipe(8 * workers, 9, 64, optimizer_replicas=replication),
                          options.model, records).begin(workers) as training:  # fmt: skip
                training.wait(7)
                taken[side] += training.step_seconds(2, 7)
                say(f"{side}: {[round(t, 2) for t in training.step_seconds(2, 7)]}")
    found = {side: spread(times) for side, times in taken.items()}
    return (
        found
        | {"words": options.words}
        | {
            f"ratio of {side}": round(found[side]["median"] / found["one"]["median"], 4)
            for side in list(sides)[1:]
        }
    )


def checkpoint(options, folder):
    """Measures the step time with periodic checkpoints, relative to none."""
    records = conversations(64, words=48, same=True)
    every, count = 10, 20
    taken = {NEVER: [], every: []}
    for turn in range(options.rounds):
        for interval in taken:
            with Training(options, f"{folder}/{turn}-{interval}",
                          recipe(8, count + 8, 64, save_steps=interval), options.model,
                          records).begin(2) as training:  # fmt: skip
                training.wait(count + 4)
                # Span two checkpoint intervals, to include all of a checkpoint's delayed work.
                seconds = training.step_seconds(3, count + 3)
                taken[interval].append(sum(seconds) / len(seconds))
                say(f"{interval}: {taken[interval][-1]:.3f} s a step")
    cost = statistics.median(taken[every]) / statistics.median(taken[NEVER]) - 1
    return {
        "every": every,
        "without": spread(taken[NEVER]),
        "with": spread(taken[every]),
        "cost": round(cost, 4),
        "at_the_default": round(cost * every / DEFAULT_EVERY, 4),
    }


def kill(options, folder):
    """Kills a worker mid-step, and measures the time to detect it and redo the step."""
    records = conversations(64, words=48, same=True)
    found = []
    with Training(options, folder, recipe(8, 80, 64), options.model, records).begin(3) as training:
        training.wait(6)
        for number in range(options.rounds):
            name = f"w{number % 3 + 1}"
            # Wait until all workers are back and the step time has recovered.
            at = training.commits[-1][1] + 6
            training.wait(at)
            usual = statistics.median(training.step_seconds(at - 3, at))
            time.sleep(usual / 2)
            before, begun = training.commits[-1][1], time.monotonic()
            training.kill(name)
            training.wait(before + 1)
            first = training.commits[-1][0] - begun
            training.wait(before + 4)
            after = statistics.median(training.step_seconds(before + 1, before + 4))
            found.append((usual, first, after))
            say(
                f"step {usual:.2f} s, killed {name}, next commit after {first:.2f} s, "
                f"steps of two workers {after:.2f} s"
            )
            training.start_worker(name)
        fences = training.logged("was aborted")
        rollbacks = training.logged("is lost, rolling back to")
    return {"step": spread([f[0] for f in found]), "to next commit": spread([f[1] for f in found]),
            "step afterwards": spread([f[2] for f in found]), "fences": len(fences),
            "back": len(rollbacks)}  # fmt: skip


def goodput(options, folder):
    """Of four single-threaded workers, one is killed every 30 s and restarted 10 s later.

    Undisturbed and disturbed periods alternate, because the machine's speed drifts. Each worker has
    two virtual ranks: with only one, the worker that takes over a lost rank would have twice the
    load of the others.
    """
    records = conversations(160, words=48)
    turns, kills = options.turns, 0
    taken = {"undisturbed": [], "disturbed": []}  # (steps, seconds) of each turn
    with Training(options, folder, recipe(8, 8000, 160), options.model, records).begin(
        4
    ) as training:
        training.wait(6)
        for _ in range(turns):
            for kind, found in taken.items():
                begun, first = training.commits[-1]
                seconds = options.minutes * 60 / turns
                if kind == "disturbed":
                    for _ in range(round(seconds / 30)):
                        name = f"w{kills % 4 + 1}"
                        training.kill(name)
                        time.sleep(10)
                        training.start_worker(name)
                        time.sleep(20)
                        kills += 1
                else:
                    time.sleep(seconds * 0.6)
                last, steps = training.commits[-1]
                found.append((steps - first, last - begun))
                say(f"{kind}: {steps - first} steps, {(steps - first) / (last - begun):.4f}/s")
        fences = len(training.logged("was aborted"))
        rollbacks = len(training.logged("is lost, rolling back to"))
    time.sleep(10)
    rates = {
        kind: sum(s for s, _ in found) / sum(t for _, t in found) for kind, found in taken.items()
    }
    each = [
        (d[0] / d[1]) / (u[0] / u[1])
        for u, d in zip(taken["undisturbed"], taken["disturbed"], strict=True)
    ]
    return {kind: round(rate, 4) for kind, rate in rates.items()} | {
        "goodput": round(rates["disturbed"] / rates["undisturbed"], 4), "turns": spread(each),
        "kills": kills, "fences": fences, "back": rollbacks,
        "seconds for a GiB of new memory": round(new_memory(1 << 30), 2)}  # fmt: skip


def new_memory(size):
    """Seconds to allocate and zero `size` bytes, including the host's page faults in a VM."""
    begun = time.monotonic()
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS) as memory:
        memory.madvise(mmap.MADV_HUGEPAGE)
        memory.madvise(MADV_POPULATE_WRITE)
        return time.monotonic() - begun


def memory(options, folder):
    """Resident memory per worker, for four workers with two or four optimizer replicas."""
    records = conversations(64, words=24, same=True)
    found = {}
    for replication in (2, 0):
        with Training(options, f"{folder}/{replication}",
                      recipe(8, 40, 64, optimizer_replicas=replication), options.model,
                      records).begin(4) as training:  # fmt: skip
            training.wait(8)
            found[replication] = statistics.median(
                resident(training.processes[name].pid) for name in training.workers()
            )
            say(f"replication {replication}: {found[replication] / 2**20:.0f} MiB a worker")
    return {
        "two copies": round(found[2] / 2**20),
        "all": round(found[0] / 2**20),
        "saved": round((found[0] - found[2]) / 2**20),
    }


def resident(process):
    """A process's resident memory in bytes; 0 if it has exited."""
    try:
        pages = pathlib.Path(f"/proc/{process}/statm").read_text().split()[1]
    except OSError:
        return 0
    return int(pages) * os.sysconf("SC_PAGE_SIZE")


def keep(name, facts):
    known = {}
    if RESULTS.exists():
        known = {json.loads(line)["name"]: line for line in RESULTS.read_text().splitlines()}
    known[name] = json.dumps({"name": name, **facts}, sort_keys=True)
    RESULTS.write_text("".join(known[key] + "\n" for key in sorted(known)))


def main():
    measures = dict(
        histories=histories,
        resume=resume,
        curves=curves,
        pair=pair,
        checkpoint=checkpoint,
        kill=kill,
        goodput=goodput,
        memory=memory,
    )
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--model")
    parser.add_argument("--only", default=",".join(measures))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--words", type=int, default=48, help="words per answer, for `pair`")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--turns", type=int, default=4, help="alternations, for `goodput`")
    parser.add_argument("--keep", help="a folder in which to keep the runs")
    options = parser.parse_args()
    options.comd = str(pathlib.Path(options.comd).resolve())
    options.model = options.model and str(pathlib.Path(options.model).resolve())
    for name in options.only.split(","):
        if name not in measures:
            parser.error(f"--only takes some of {', '.join(measures)}; {name} given")
        if name not in ("histories", "resume") and not options.model:
            say(f"{name}: skipped, because it needs --model")
            continue
        with tempfile.TemporaryDirectory(prefix="comd-training-") as place:
            facts = measures[name](options, f"{options.keep or place}/{name}")
        say(f"{name}: {json.dumps(facts)}")
        keep(name, facts)


if __name__ == "__main__":
    sys.exit(main())
