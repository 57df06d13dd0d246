"""Starts, watches and stops the processes of a comd run, for test scripts and benchmarks.

    with Run(comd, folder) as run:
        run.config.write_text(shapes_config(data))
        run.init(workers=2)
        run.start_coordinator()
        run.start_worker("w1")
        run.wait_for_log("coordinator", "w1#")
        print(run.finish(timeout=300)["student"]["weights_sha256"])

Each process runs in its own session, so Ctrl-C reaches only the script, which then cleans up.
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import time

TOP = pathlib.Path(__file__).resolve().parent.parent
COORDINATOR = "coordinator"


class RunError(SystemExit):
    """A command failed or a wait timed out. If uncaught, it ends the script with its message."""


def call(*command, check=True, **options):
    """Runs a command and returns the CompletedProcess. With `check`, a failure is a RunError."""
    command = [str(word) for word in command]
    done = subprocess.run(
        command, capture_output=True, text=True, start_new_session=True, **options
    )
    if check and done.returncode:
        raise RunError(f"{' '.join(command)}: exit code {done.returncode}: {done.stderr.strip()}")
    return done


def free_ports(count):
    """Returns distinct loopback ports that are free at the moment."""
    with contextlib.ExitStack() as stack:
        servers = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
        return [stack.enter_context(server).getsockname()[1] for server in servers]


def sample_shapes(comd, folder, **sizes):
    """Writes a Shapes dataset. `sizes` are options of `comd shapes sample`."""
    options = [f"--{name}={value}" for name, value in sizes.items()]
    call(comd, "shapes", "sample", *options, "--out", folder)


def shapes_config(data, coordinator="{ dashboard: none }", replacements=None):
    """Returns Examples/shapes/cluster.yaml with absolute paths, for the dataset in `data`.

    `replacements` maps old text to new text. Old text that is not in the example is an error, so
    that a change to the example cannot silently change what a script tests.
    """
    text = (TOP / "Examples/shapes/cluster.yaml").read_text()
    text = re.sub(r"(?m)^coordinator: .*", f"coordinator: {coordinator}", text)
    paths = {
        "../../runs/shapes-data": str(data),
        "../..": str(TOP),
        "prompts: prompts": f"prompts: {TOP}/Examples/shapes/prompts",
    }
    for old, new in ((replacements or {}) | paths).items():
        if old not in text:
            raise RunError(f"Examples/shapes/cluster.yaml does not contain {old!r}")
        text = text.replace(old, new)
    return text


def code_blocks(document, language):
    """Returns the fenced code of one language in a document of the repository, as one program."""
    return "".join(re.findall(f"(?ms)^```{language}\n(.*?)^```", (TOP / document).read_text()))


def kill_session(process):
    """Kills a process and what is left of its session, such as the workers of `comd run`."""
    if process.returncode is not None and os.path.exists(f"/proc/{process.pid}"):
        return  # the session ended, and its id now belongs to another process
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.getsid(int(path.name)) == process.pid:
                os.kill(int(path.name), signal.SIGKILL)
    process.wait()


class Run:
    """The named processes of one run, and the folder that they share.

    The folder holds the config file (`config`), the run's own folder (`dir`), the keys, a folder
    for each worker, and NAME.log for each process. It is the processes' working directory.
    """

    def __init__(self, comd, folder):
        self.comd = pathlib.Path(comd).resolve()
        self.folder = pathlib.Path(folder).resolve()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.config, self.dir = self.folder / "cluster.yaml", self.folder / "run"
        self.processes = {}  # name: the latest Popen with that name

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def init(self, workers, host="127.0.0.1"):
        """Creates the keys, and access files for the workers w1, w2, …"""
        call(self.comd, "init", "--dir", self.folder, "--workers", workers, "--host", host)

    def access(self, worker):
        return self.folder / f"keys/workers/{worker}.access"

    def start(self, name, *command, prefix=(), **options):
        """Starts any command, replacing an earlier process of this name, and returns its Popen.

        `prefix` wraps the command, e.g. in `ip netns exec NODE`; `options` go to Popen.
        """
        if name in self.processes:
            self.kill(name)
        options = {"cwd": self.folder, "stdin": subprocess.DEVNULL} | options
        with open(self.folder / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                [str(word) for word in (*prefix, *command)],
                stdout=log,
                stderr=log,
                start_new_session=True,
                **options,
            )
        return self.processes[name]

    def start_coordinator(self, **options):
        arguments = ["--config", self.config, "--dir", self.dir]
        return self.start(COORDINATOR, self.comd, "coordinator", *arguments, **options)

    def start_worker(self, name, access=None, threads=1, **options):
        """Starts a worker with its own access file, or with that of the worker `access`."""
        arguments = ["--access", self.access(access or name), "--dir", self.folder / name]
        return self.start(name, self.comd, "worker", *arguments, "--threads", threads, **options)

    def start_local(self, workers, *flags, **options):
        """Starts `comd run`: a coordinator that starts its own workers."""
        arguments = ["--config", self.config, "--dir", self.dir, "--workers", workers, *flags]
        return self.start(COORDINATOR, self.comd, "run", *arguments, "--verbose", **options)

    def serve(self, model):
        """Starts `comd serve`, and returns its URL."""
        self.start("server", self.comd, "serve", model, "--port=0")
        url = re.compile(r"http://\S+/v1")
        return self.wait_until("its URL", lambda: url.search(self.log("server")), name="server")[0]

    def shell(self, script, timeout=1200):
        """Runs a document's commands, with a free port in place of 8000. Returns their output."""
        script = re.sub(r"\b8000\b", str(free_ports(1)[0]), script)
        if self.start("shell", "bash", "-e", "-c", script).wait(timeout):
            raise self.error("a command failed", "shell")
        return self.log("shell")

    def is_running(self, name=COORDINATOR):
        return name in self.processes and self.processes[name].poll() is None

    def log(self, name=COORDINATOR):
        """Returns the output of all processes that have had this name."""
        path = self.folder / f"{name}.log"
        return path.read_text(errors="replace") if path.exists() else ""

    def error(self, message, name=COORDINATOR):
        """Returns a RunError that shows the end of a process's log."""
        return RunError(f"{message}; {self.folder}/{name}.log ends with:\n{self.log(name)[-3000:]}")

    def wait_until(self, what, condition, timeout=300, name=COORDINATOR, interval=0.05):
        """Polls until `condition()` is true and returns its value.

        Fails after `timeout` seconds, or as soon as the process `name` has exited.
        """
        deadline = time.monotonic() + timeout
        while True:
            # Read first: the process may fulfill the condition just before it exits.
            was_running = self.is_running(name)
            if value := condition():
                return value
            if not was_running:
                raise self.error(f"{name} exited while waiting for {what}", name)
            if time.monotonic() > deadline:
                raise self.error(f"timed out after {timeout} s waiting for {what}", name)
            time.sleep(interval)

    def wait_for_log(self, name, text, timeout=300):
        self.wait_until(repr(text), lambda: text in self.log(name), timeout, name)

    def status(self):
        """Returns `comd status --json`, or {} if it prints nothing."""
        done = call(self.comd, "status", "--json", "--dir", self.dir, check=False, timeout=60)
        return json.loads(done.stdout or "{}")

    def report(self):
        return json.loads((self.dir / "report.json").read_text())

    def finish(self, timeout):
        """Waits for the coordinator to exit successfully, and returns the report."""
        try:
            code = self.processes[COORDINATOR].wait(timeout)
        except subprocess.TimeoutExpired:
            raise self.error(f"the run did not finish within {timeout} s") from None
        if code:
            raise self.error(f"the coordinator exited with code {code}")
        return self.report()

    def kill(self, name):
        """Kills a process and its children with SIGKILL, and forgets it."""
        kill_session(self.processes.pop(name))

    def stop(self, timeout=30):
        """Sends SIGTERM to all processes, and kills whatever is left after `timeout` seconds."""
        for process in self.processes.values():
            process.terminate()
            process.send_signal(signal.SIGCONT)  # a suspended process cannot handle SIGTERM
        deadline = time.monotonic() + timeout
        for name, process in list(self.processes.items()):
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(0, deadline - time.monotonic()))
            self.kill(name)
