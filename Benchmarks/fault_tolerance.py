#!/usr/bin/env python3
"""Compares the fault tolerance of comd and torchft, and measures the cost of all-reduce.

    make build .build/venv-torchft/ready
    Benchmarks/fault_tolerance.py compare    # comd and torchft, with and without kills, in turns
    Benchmarks/fault_tolerance.py student    # all-reduce in a step of SmolVLM-256M with LoRA
    Benchmarks/fault_tolerance.py table      # only prints the results

Each run adds a line to fault_tolerance.jsonl. Rerun a command to resume it.

`compare` trains a Llama of 4.5M parameters in f32 with AdamW, on four single-threaded workers. Both
systems start from the same weights and train on the same batch in every step, so their losses show
whether they do the same work. Neither saves checkpoints, and comd's check for silent data
corruption is off, because torchft has none. Only comd encrypts its traffic and commits each step to
disk. In a run with kills, one worker gets SIGKILL every 30 s, and a new one without any state
starts at once.

comd overlaps all-reduce with the backward pass, so two shares describe its cost. The first is the
time in which no worker computes gradients: the rest of the all-reduce, the commit and the
optimizer. The second is the CPU time of the threads that send, receive and sum the gradients, which
includes the overlap.

With fewer than four cores, the surviving workers take over a dead worker's CPU time, and a starting
worker takes CPU time from them. The seconds lost per kill include both effects.
"""

import argparse
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import sqlite3
import statistics
import sys
import tempfile
import time

import machine
import timeline

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "scripts"))
import launcher  # noqa: E402

WORKERS, BATCH_SIZE, SEQUENCE_LENGTH, LEARNING_RATE = 4, 16, 128, 1e-4
WARMUP_STEPS = 5
# comd's defaults: it gives up on a worker this long after its connection has closed, or after it
# has gone silent. torchft gets the first as its heartbeat timeout, and the second as gloo's.
CLOSED_TIMEOUT_MS, SILENT_TIMEOUT_MS = 500, 2500
STUDENT_WORKERS, STUDENT_SECONDS_MAX = 2, 170


def cpu_seconds(folders):
    """Returns the CPU time of each process or thread that still exists, by its folder in /proc."""
    seconds = {}
    for folder in folders:
        with contextlib.suppress(OSError):
            user, system = (folder / "stat").read_text().rpartition(")")[2].split()[11:13]
            seconds[folder] = (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
    return seconds


def cpu_seconds_between(before, after):
    """Threads that have fetched the model end when idle. The busiest one has to remain."""
    if max(before, key=before.get) not in after:
        raise launcher.RunError("a measured process or thread has ended during the measurement")
    return sum(after[folder] - before[folder] for folder in after)


class Cluster(launcher.Run):
    """A coordinator and its workers. The subclasses start them and read their logs."""

    def __init__(self, options, folder):
        super().__init__(options.comd, folder)
        self.options = options
        self.names = []  # of all workers so far
        self.workers = {}  # slot: the name of the worker that fills it now

    def add_worker(self, slot):
        name = self.workers[slot] = f"w{len(self.names) + 1}"
        self.names.append(name)
        self.launch_worker(name, slot)
        return name

    def worker_logs(self):
        return {name: self.log(name) for name in self.names}

    def check_workers(self):
        for name in self.workers.values():
            if self.processes[name].poll():
                raise self.error(f"{name} failed", name)

    def wait_for(self, what, condition):
        def check():
            self.check_workers()
            return condition()

        self.wait_until(what, check, timeout=300 + 5 * self.options.steps, interval=0.25)

    def wait_for_steps(self, count):
        self.wait_for(f"{count} steps", lambda: self.steps_done() >= count)

    def process_folders(self):
        return [pathlib.Path(f"/proc/{self.processes[name].pid}") for name in self.workers.values()]

    def find_threads(self, file, text):
        """Yields the folder in /proc of each worker thread whose `file` contains `text`."""
        for process in self.process_folders():
            for thread in (process / "task").iterdir():
                with contextlib.suppress(OSError):  # The thread may have just ended.
                    if text in (thread / file).read_text():
                        yield thread

    def startup_costs(self, kills):
        return {}


class Comd(Cluster):
    environment = os.environ | {"COMD_LOG": "trace", "COMD_LOG_FORMAT": "json"}

    def begin(self, workload):
        model = dict(path=str(workload / "model"), chat_template="plain", precision="f32")
        data = str(workload / "conversations.json")
        self.launch(
            WORKERS,
            models=dict(teacher=model, student=model),
            data=dict(instructions=data, conversations=data, images=str(workload)),
            method=dict(iterations=0, max_teacher_requests="none"),
            pretrain=dict(
                trainable="all",
                batch_size=BATCH_SIZE,
                virtual_ranks=2 * WORKERS,
                num_train_epochs=self.options.steps,
                learning_rate=LEARNING_RATE,
                warmup_ratio=0,
                save_steps=1_000_000,
            ),
        )

    def launch(self, workers, **settings):
        control, bulk = (f"tcp://127.0.0.1:{port}" for port in launcher.free_ports(2))
        settings |= dict(coordinator=dict(control=control, bulk=bulk, dashboard="none"), verify=0)
        self.config.write_text(json.dumps(settings, indent=2))  # JSON is valid YAML.
        self.init(workers=64)
        self.start_coordinator(env=self.environment)
        for slot in range(workers):
            self.add_worker(slot)

    def launch_worker(self, name, slot):
        self.start_worker(name, env=self.environment)

    def allreduce_threads(self):
        """Finds the threads that poll sockets. One of them also encrypts and sums the gradients."""
        threads = set()
        for _ in range(20):  # A thread shows where it waits only while it is asleep.
            threads.update(self.find_threads("wchan", "poll"))
            time.sleep(0.05)
        return threads

    def steps_done(self):
        return self.log().count(" committed, attempt ")

    def read_timeline(self):
        tokens = int(re.search(r"(\d+) tokens in the step", self.log())[1])
        return timeline.read_comd(self.log(), self.worker_logs(), tokens)

    def outcome(self):
        self.wait_for_steps(self.options.steps)
        weights = self.finish(timeout=300)["student"]["weights_sha256"]
        with contextlib.closing(sqlite3.connect(self.dir / "run.sqlite")) as store:
            (loss,) = store.execute("SELECT loss FROM steps ORDER BY step DESC").fetchone()
        version = machine.first_line(self.comd, "--version")
        return {"weights": weights, "last_loss": loss, "version": version}


class Torchft(Cluster):
    environment = os.environ | {
        "OMP_NUM_THREADS": "1",
        "GLOO_SOCKET_IFNAME": "lo",
        # Like comd, keep freed memory, so that large tensors cause no page faults in each step.
        "MALLOC_MMAP_THRESHOLD_": str(32 << 20),
        "MALLOC_TRIM_THRESHOLD_": str(1 << 30),
        # Without cached bytecode, every new worker would compile PyTorch's modules again.
        "PYTHONDONTWRITEBYTECODE": "",
    }

    def begin(self, workload):
        self.workload, self.address = workload, f"127.0.0.1:{launcher.free_ports(1)[0]}"
        self.start(
            launcher.COORDINATOR,
            self.options.venv / "bin/torchft_lighthouse",
            f"--bind={self.address}",
            "--min_replicas=2",
            "--quorum_tick_ms=20",
            f"--heartbeat_timeout_ms={CLOSED_TIMEOUT_MS}",
            f"--join_timeout_ms={SILENT_TIMEOUT_MS}",
            env=self.environment,
        )
        self.wait_for_log(launcher.COORDINATOR, "listening", timeout=300)
        for slot in range(WORKERS):
            self.add_worker(slot)
        # A late worker would miss some steps, and two runs without kills would then differ.
        self.wait_for("the workers", lambda: all(self.latest("ready")))
        (self.folder / "start").touch()

    def launch_worker(self, name, slot):
        self.start(
            name,
            self.options.venv / "bin/python",
            HERE / "peers/torchft_train.py",
            f"--workload={self.workload}",
            f"--start-file={self.folder / 'start'}",
            f"--lighthouse=http://{self.address}",
            f"--shard={slot}",
            f"--shards={WORKERS}",
            f"--steps={self.options.steps}",
            f"--learning-rate={LEARNING_RATE}",
            f"--timeout-ms={SILENT_TIMEOUT_MS}",
            env=self.environment,
        )

    def allreduce_threads(self):
        return set(self.find_threads("comm", "gloo"))

    def latest(self, kind, names=None):
        """Yields each worker's last event of one kind, or None if it has no such event."""
        for name in names or self.workers.values():
            lines = re.findall(f'{{"event": "{kind}".*}}', self.log(name))
            yield json.loads(lines[-1]) if lines else None

    def steps_done(self):
        return max(event["step"] + 1 if event else 0 for event in self.latest("committed"))

    def read_timeline(self):
        return timeline.read_torchft(self.worker_logs())

    def outcome(self):
        self.wait_for("the final weights", lambda: all(self.latest("finished")))
        # The result has several hashes if the replicas have diverged.
        hashes = sorted({event["weights"] for event in self.latest("finished")})
        packages = self.options.venv.glob("lib/*/site-packages/torch*.dist-info")
        return {
            "weights": " ".join(hashes),
            "last_loss": statistics.mean(
                event["loss"] for event in self.latest("committed") if event
            ),
            "version": ", ".join(sorted(package.stem for package in packages)),
        }

    def startup_costs(self, kills):
        events = list(self.latest("imported", [kill.replacement for kill in kills]))
        pairs = zip(kills, events, strict=True)
        return {
            "import_seconds": [event["time"] - kill.time for kill, event in pairs],
            "import_cpu_seconds": [event["cpu_seconds"] for event in events],
        }


SYSTEMS = {"comd": Comd, "torchft": Torchft}


def measure_steps(cluster, is_done):
    """Measures undisturbed steps from now until `is_done()`."""
    groups = cluster.process_folders(), cluster.allreduce_threads()
    if not all(groups):
        raise launcher.RunError("/proc does not show which threads perform the all-reduce")
    start, before = time.time(), list(map(cpu_seconds, groups))
    cluster.wait_for("the measured steps", is_done)
    end, after = time.time(), list(map(cpu_seconds, groups))
    history = cluster.read_timeline()
    steps = timeline.between(history.steps, start, end)
    if len(steps) < 2 or not history.computing:
        raise cluster.error("the logs show no step after the warm-up")
    total, allreduce = map(cpu_seconds_between, before, after)
    return {
        "measured_steps": len(steps) - 1,
        "tokens_per_step": steps[-1].tokens,
        "fewest_workers": min(len(step.workers) for step in steps[1:]),
        "retried_steps": history.retried_steps,
        "tokens_per_second": timeline.tokens(steps) / timeline.seconds(steps),
        "step_seconds": timeline.seconds(steps) / (len(steps) - 1),
        "idle_share": timeline.idle_share(
            history.computing, steps[0].committed, steps[-1].committed
        ),
        "allreduce_share": allreduce / total,
        "busy_cores": total / (end - start),
    }


def measure_kills(cluster, repeat):
    """Replaces one worker in each period, for as long as most of a period of training remains."""
    period, kills = cluster.options.period, []
    start, first_step = time.time(), cluster.steps_done()
    cluster.wait_for_steps(first_step + 4)
    time.sleep(random.Random(repeat).random())  # Each repeat hits another part of a step.
    while True:
        done = cluster.steps_done()
        remaining = (cluster.options.steps - done) * (time.time() - start) / (done - first_step)
        if remaining < 0.8 * period:
            break
        slot = (repeat + len(kills)) % WORKERS
        killed_at = time.time()
        cluster.kill(cluster.workers[slot])
        kills.append(timeline.Kill(killed_at, cluster.add_worker(slot)))
        time.sleep(killed_at + period - time.time())
        cluster.check_workers()
    if not kills:
        raise launcher.RunError("the run is too short for a kill: raise --steps")
    cluster.wait_for_steps(cluster.options.steps)
    history = cluster.read_timeline()
    try:
        costs = timeline.kill_costs(timeline.between(history.steps, start, time.time()), kills)
    except ValueError as error:
        raise launcher.RunError(f"{error}: use an idle machine, or raise --period") from None
    steps = timeline.between(history.steps, kills[0].time, kills[-1].time + period)
    return {
        "tokens_per_second": timeline.tokens(steps) / timeline.seconds(steps),
        "retried_steps": history.retried_steps,
        "skipped_share": 1
        - timeline.tokens(steps) / ((len(steps) - 1) * BATCH_SIZE * SEQUENCE_LENGTH),
        **costs,
        **cluster.startup_costs(kills),
    }


def saved(options, **wanted):
    """Returns the saved results that have the wanted fields."""
    text = options.results.read_text() if options.results.exists() else ""
    return [result for result in timeline.json_lines(text) if wanted.items() <= result.items()]


def save(options, result):
    context = {
        "date": time.strftime("%Y-%m-%d"),
        "commit": machine.commit(),
        "processor": machine.processor_fields().get("model name"),
        "cores": os.cpu_count(),
    }
    with options.results.open("a") as file:
        print(json.dumps(result | context), file=file)


def arm(options, system, kills):
    """Returns the fields that the repeats of one arm of the comparison have in common."""
    return {"system": system, "steps": options.steps, "period": options.period if kills else None}


def compare(options, folder):
    workload = folder / "workload"
    writer = [options.venv / "bin/python", HERE / "peers/small_llama.py"]
    launcher.call(*writer, workload, BATCH_SIZE, SEQUENCE_LENGTH)
    systems = [options.only] if options.only else list(SYSTEMS)
    for repeat, kills in itertools.product(range(options.repeats), (False, True)):
        for system in reversed(systems) if repeat % 2 else systems:
            key = arm(options, system, kills) | {"repeat": repeat}
            if saved(options, **key):
                continue
            name = f"{system}-{'with' if kills else 'without'}-kills-{repeat}"
            print(time.strftime("%H:%M:%S"), name, file=sys.stderr)
            with SYSTEMS[system](options, folder / name) as cluster:
                cluster.begin(workload)
                cluster.wait_for_steps(WARMUP_STEPS)
                if kills:
                    result = measure_kills(cluster, repeat)
                else:
                    # Stop early, because the workers' CPU times are gone once they exit.
                    result = measure_steps(
                        cluster, lambda: cluster.steps_done() >= options.steps - 3
                    )
                save(options, key | result | cluster.outcome())


def student_settings(options, folder):
    """Writes one batch of data, and returns the settings with which a task fine-tunes a VLM.

    Each sample shows its own image, as one tile. The features are cached after the first step, as
    in the later epochs of a real run. These steps are the shortest, so all-reduce matters most.
    """
    launcher.sample_shapes(
        options.comd, folder / "shapes", count=8, questions=1, captions=8, evaluation=1
    )
    images = sorted(path for path in (folder / "shapes/images").rglob("*") if path.is_file())
    records = []
    for number, image in enumerate(images[:8], start=1):
        turns = [
            {"from": "human", "value": f"<image>\nDescribe object {number} in one sentence."},
            {"from": "gpt", "value": "It is a small red circle to the left of a blue square."},
        ]
        records.append({"id": str(number), "image": image.name, "conversations": turns})
    instructions = folder / "instructions.json"
    instructions.write_text(json.dumps(records))
    path = os.path.abspath(options.student) if os.path.exists(options.student) else options.student
    model = dict(path=path, resolution=options.resolution)
    return dict(
        models=dict(teacher=model, student=model),
        data=dict(instructions=str(instructions), images=str(images[0].parent)),
        # The teacher is never asked. Under a limit, it would write more instructions.
        method=dict(iterations=1, answers="references", max_teacher_requests="none"),
        finetune=dict(
            batch_size=8,
            virtual_ranks=4,
            num_train_epochs=1000,
            learning_rate=2e-5,
            warmup_ratio=0.03,
            lora=dict(r=16),
        ),
    )


def measure_student(options, folder):
    deadline = time.time() + STUDENT_SECONDS_MAX
    with Comd(options, folder) as cluster:

        def reached(steps):
            return lambda: cluster.steps_done() >= steps or time.time() > deadline

        cluster.launch(STUDENT_WORKERS, **student_settings(options, folder))
        cluster.wait_for("the warm-up", reached(3))
        if time.time() > deadline:
            raise cluster.error("the warm-up took too long; if it included a download, try again")
        result = measure_steps(cluster, reached(options.steps))
        save(options, {"student": options.student, "resolution": options.resolution} | result)
        cluster.stop(timeout=0)


# Each row has a title, the field of the results that it shows, and a number format.
STEP_ROWS = [
    ("Tokens per second", "tokens_per_second", ",.0f"),
    ("Seconds per step", "step_seconds", ".2f"),
    ("Share of a step in which no worker computes gradients", "idle_share", ".1%"),
    ("Share of the workers' CPU time spent on all-reduce", "allreduce_share", ".1%"),
]
LOSS_ROW = ("Loss of the last step", "last_loss", ".4f")
KILL_ROWS = [
    ("Tokens per second", "tokens_per_second", ",.0f"),
    ("Seconds lost per kill", "seconds_lost", ".1f"),
    ("Longest step after a kill, in seconds", "longest_step", ".1f"),
    ("Seconds until the new worker contributes", "seconds_to_contribute", ".1f"),
    ("Seconds of that spent on Python imports", "import_seconds", ".1f"),
    ("CPU seconds of those imports", "import_cpu_seconds", ".1f"),
    ("Share of the training data that was skipped", "skipped_share", ".1%"),
]


def print_row(*cells):
    print("|", " | ".join(cells), "|")


def print_table(heading, rows, columns):
    """Prints medians and ranges. `columns` maps each column's title to its results."""
    print()
    print_row(heading, *columns)
    print_row("---", *["---:"] * len(columns))
    print_row("Runs", *(str(len(results)) for results in columns.values()))
    for title, field, style in rows:
        cells = []
        for results in columns.values():
            values = []
            for result in results:
                value = result.get(field, [])  # A list has one value for each kill.
                values += value if isinstance(value, list) else [value]
            cells.append(timeline.median_and_range(values, style))
        print_row(title, *cells)


def print_results(options):
    calm = {name: saved(options, **arm(options, name, kills=False)) for name in SYSTEMS}
    killed = {name: saved(options, **arm(options, name, kills=True)) for name in SYSTEMS}
    if any(calm.values()):
        print_table("Without kills", [*STEP_ROWS, LOSS_ROW], calm)
        equal = (timeline.count_equal(results[1:], results) for results in calm.values())
        print_row("Later runs with the same final weights as the first", *equal)
    if any(killed.values()):
        print_table(f"With a kill every {options.period} s", [*KILL_ROWS, LOSS_ROW], killed)
        kills = (sum(len(run["seconds_lost"]) for run in runs) for runs in killed.values())
        print_row("Kills in all runs", *map(str, kills))
        equal = (timeline.count_equal(killed[name], calm[name]) for name in SYSTEMS)
        print_row("Runs with the same final weights as without kills", *equal)
    if results := saved(options, student=options.student, resolution=options.resolution):
        heading = f"{options.student} with LoRA, on {STUDENT_WORKERS} workers"
        print_table(heading, STEP_ROWS, {"comd": results})


def parse_options():
    def path(text):
        return pathlib.Path(text).absolute()

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("command", choices=["compare", "student", "table"])
    add("--comd", type=path, default=launcher.TOP / ".build/release/comd")
    add("--venv", type=path, default=launcher.TOP / ".build/venv-torchft", help="has torchft")
    add("--results", type=path, default=HERE / "fault_tolerance.jsonl")
    add("--keep", type=path, help="a folder in which to keep the runs and their logs")
    add("--repeats", type=int, default=3, help="runs of each arm of the comparison")
    add("--steps", type=int, default=100, help="steps in a run; `student` stops after 170 s")
    add("--period", type=int, default=30, help="seconds between kills")
    add("--only", choices=SYSTEMS, help="run only this system")
    add("--student", default="HuggingFaceTB/SmolVLM-256M-Instruct", help="a model ID or folder")
    add("--resolution", type=int, default=512, help="the side of the student's tile, in pixels")
    return parser.parse_args()


def main():
    options = parse_options()
    if measure := {"compare": compare, "student": measure_student}.get(options.command):
        with tempfile.TemporaryDirectory(prefix="comd-faults-") as temporary:
            folder = pathlib.Path(options.keep or temporary, time.strftime("%Y%m%d-%H%M%S"))
            measure(options, folder)
    print_results(options)


if __name__ == "__main__":
    main()
