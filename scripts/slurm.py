#!/usr/bin/env python3
"""Tests the files in deploy/slurm with a real Slurm.

usage: slurm.py --comd FILE [--work FOLDER]

A run whose jobs are preempted or reach their time limits must produce the same weights as an
undisturbed run. Meanwhile, commands on a login node with another host name must say where the run
is, and a second coordinator must be refused even where `flock` has no effect.

Requires root and Debian's slurm-wlm. Starts munged, slurmctld and a slurmd for each of five nodes
in private namespaces, so they do not interfere with an installed Slurm and exit with this script.
Prints a table of timed events. With --work, logs and runs are kept in that folder.
"""

import argparse
import json
import os
import pathlib
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import operations
from launcher import TOP, call

SECONDS_MAX = 3600
RUN_SECONDS_MAX = 1200
WAIT_SECONDS = 300
WORKERS = 4
NODES = WORKERS + 1
PROGRAMS = ("munged", "slurmctld", "slurmd", "sbatch")
# Slurm resolves host names only on machines that have a non-loopback address.
ADDRESS = "10.77.0.1"
# `setpriv` and --kill-child stop all processes, even if this script is killed.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--uts", "--mount", "--pid",
              "--fork", "--kill-child", "--mount-proc"]  # fmt: skip
# A requeued job waits for its credentials to expire: two minutes without cred_expire. linuxproc
# signals all of a job's processes, whereas cgroup signals only its shell.
CONFIGURATION = """
ClusterName=comd
SlurmctldHost=head
SlurmUser=root
AuthInfo=socket={folder}/munge.socket,cred_expire=5
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool-%n
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd-%n.pid
ProctrackType=proctrack/linuxproc
MailProg=/bin/true
SlurmdParameters=config_overrides
SchedulerParameters=bf_interval=2,sched_interval=2
PreemptType=preempt/partition_prio
PreemptMode=REQUEUE
NodeName=node[1-{nodes}] NodeHostname=head Port=[7001-{last_port}] CPUs=2
PartitionName=normal Nodes=ALL Default=YES PriorityTier=1
PartitionName=urgent Nodes=ALL PriorityTier=2
"""
started = time.monotonic()


def tell(text):
    """Prints a row of the table."""
    print(f"{time.monotonic() - started:7.0f}  {text}", flush=True)


def wait(what, condition, seconds=WAIT_SECONDS):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise SystemExit(f"slurm: timed out after {seconds} s waiting for {what}")
        time.sleep(0.2)


def output(*command, **options):
    return call(*command, **options).stdout.strip()


def start(folder, name, *command):
    with open(folder / f"{name}.txt", "wb") as log:
        subprocess.Popen(command, stdout=log, stderr=log)


def start_slurm(folder):
    """Starts a cluster in this process's namespaces."""
    (folder / "state").mkdir()
    (folder / "key").write_bytes(secrets.token_bytes(64))
    (folder / "key").chmod(0o600)
    (folder / "hosts").write_text(f"{ADDRESS} head\n127.0.0.1 localhost\n")
    (folder / "slurm.conf").write_text(
        CONFIGURATION.format(folder=folder, nodes=NODES, last_port=7000 + NODES)
    )
    call("mount", "--bind", str(folder / "hosts"), "/etc/hosts")
    call("hostname", "head")
    call("ip", "link", "set", "lo", "up")
    call("ip", "addr", "add", f"{ADDRESS}/24", "dev", "lo")
    os.environ["SLURM_CONF"] = str(folder / "slurm.conf")
    files = {"key-file": "key", "socket": "munge.socket", "pid-file": "munged.pid",
             "log-file": "munged.log", "seed-file": "munged.seed"}  # fmt: skip
    start(folder, "munged", "munged", "--foreground", "--force",
          *(f"--{option}={folder / name}" for option, name in files.items()))  # fmt: skip
    wait("munged", (folder / "munge.socket").exists)
    start(folder, "slurmctld", "slurmctld", "-D")
    for node in range(1, NODES + 1):
        start(folder, f"slurmd-{node}", "slurmd", "-D", "-N", f"node{node}")
    wait("slurmctld", lambda: call("scontrol", "ping", check=False).returncode == 0)
    wait("all nodes", lambda: output("sinfo", "-hro", "%D %t") == f"{NODES} idle")


def job(number):
    """A job's fields from `scontrol show job`."""
    return dict(re.findall(r"(\w+)=(\S*)", output("scontrol", "--oneliner", "show", "job", number)))


def near_time_limit(number):
    """Sends a job the signal that Slurm sends a minute before the time limit."""
    call("scancel", "--batch", "--signal=USR1", number)


def refused_on_login_node(folder, comd, settings, run):
    """Returns whether all commands name the coordinator's host."""
    library = folder / "no-locks.so"
    source = "int flock(int file, int operation) { return 0; }"
    call("clang", "-shared", "-fPIC", "-xc", "-", "-o", library, input=source)
    login = ["unshare", "--uts", "sh", "-c", 'hostname login && exec "$@"', "sh"]
    login += ["env", f"LD_PRELOAD={library}", comd]
    commands = [["status"], ["report"], ["backup", "--to", folder / "backup"],
                ["coordinator", "--config", settings]]  # fmt: skip
    good = True
    for command in commands:
        done = call(*login, *command, "--dir", run, check=False, timeout=WAIT_SECONDS)
        is_told = re.search(r"in use by process \d+ on head", done.stderr) is not None
        tell(f"on the login node, `comd {command[0]}` names the host: {'yes' if is_told else 'NO'}")
        good = good and is_told
    return good and not (folder / "backup").exists()


def disturbed(folder, comd, settings, run):
    """Runs comd as Slurm jobs. Returns whether all handovers and jobs succeeded."""
    os.environ["COMD_CACHE"] = str(folder)
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    (folder / "comd").symlink_to(comd)

    def submit(*words):
        return output("sbatch", "--parsable", *map(str, words), cwd=folder)

    # As in docs/operations.md, but with fewer CPUs, because all nodes share this machine.
    scripts, cluster = TOP / "deploy/slurm", settings.parent
    coordinator = submit(scripts / "coordinator.sbatch", cluster, run, WORKERS)
    array = submit(f"--array=1-{WORKERS}", "--cpus-per-task=1", "--exclusive",
                   scripts / "workers.sbatch", cluster)  # fmt: skip
    log = folder / f"slurm-{coordinator}.out"

    def logged(pattern):
        return log.exists() and re.search(pattern, log.read_text(errors="replace"))

    wait("training to start", lambda: logged(f"step .* has {WORKERS} members"))
    tell(f"the training group has {WORKERS} members")
    # Otherwise training could end meanwhile.
    call(comd, "pause", "--dir", run)
    is_refused = refused_on_login_node(folder, comd, settings, run)
    call(comd, "resume", "--dir", run)
    near_time_limit(f"{array}_2")
    wait("w2's end", lambda: logged("w2#.* left: "))
    tell("w2 has left: its time limit is near")
    node = job(f"{array}_3")["NodeList"]
    submit("--partition=urgent", f"--nodelist={node}", "--exclusive", "--wrap=sleep 1")
    wait("w3's end", lambda: logged("w3#.* left: "))
    tell("w3 has left: an urgent job takes its node")
    in_order = not logged("w[23]#.* left: (?!exited normally)")
    tell(f"both handed over their training state: {'yes' if in_order else 'NO'}")
    near_time_limit(coordinator)
    wait("the coordinator's end", lambda: job(coordinator)["JobState"] == "PENDING")
    tell("the coordinator was requeued: its time limit is near")
    for name in ("w2", "w3"):
        wait(name, lambda name=name: logged(f"(?s){name}#[^\n]* left: .*new: [^\n]*{name}#"))
        tell(f"{name} has rejoined")
    jobs = [coordinator, *(f"{array}_{task}" for task in range(1, WORKERS + 1))]
    under_way = ("PENDING", "RUNNING", "COMPLETING")
    wait(
        "the run's end",
        lambda: all(job(one)["JobState"] not in under_way for one in jobs),
        RUN_SECONDS_MAX,
    )
    states = {job(one)["JobState"] for one in jobs}
    tell(f"all jobs have ended: {', '.join(states)}")
    return is_refused and in_order and states == {"COMPLETED"}


def compare(comd, folder):
    """The part of the test that runs inside the namespaces. Returns whether it passed."""
    print("seconds  what happened")
    start_slurm(folder)
    tell(f"Slurm has {NODES} nodes")
    operations.write_data(comd, folder / "data")
    settings, runs = folder / "cluster/cluster.yaml", [folder / "undisturbed", folder / "run"]
    settings.parent.mkdir()
    settings.write_text(operations.settings(folder / "data", is_long=True))
    output(comd, "run", "--config", str(settings), "--dir", str(runs[0]), "--workers", "2",
           timeout=RUN_SECONDS_MAX)  # fmt: skip
    tell("the undisturbed run is over")
    good = disturbed(folder, comd, settings, runs[1])
    reports = [json.loads((run / "report.json").read_text()) for run in runs]
    same = len({report["student"]["weights_sha256"] for report in reports}) == 1
    tell(f"the student has the weights of the undisturbed run: {'yes' if same else 'NO'}")
    return good and same


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--comd", required=True)
    parser.add_argument("--work", help="a new folder for logs and runs")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    options = parser.parse_args()
    comd = str(pathlib.Path(options.comd).resolve())
    if options.inside:
        sys.exit(0 if compare(comd, pathlib.Path(options.inside)) else 1)
    if os.geteuid() != 0 or not all(map(shutil.which, PROGRAMS)):
        raise SystemExit("slurm: requires root and Slurm. On Debian: apt install slurm-wlm")
    if options.work:
        pathlib.Path(options.work).mkdir(parents=True)
    folder = str(pathlib.Path(options.work or tempfile.mkdtemp(prefix="comd-slurm-")).resolve())
    # The shell is PID 1 in the namespace, and reaps orphaned processes.
    inside = ["bash", "-c", '"$@"; exit $?', "bash", sys.executable, __file__]
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(130))
    process = subprocess.Popen(
        [*NAMESPACES, *inside, "--comd", comd, "--inside", folder], start_new_session=True
    )
    try:
        sys.exit(process.wait(SECONDS_MAX))
    finally:
        process.kill()
        process.wait()
        if process.returncode == 0 and not options.work:
            shutil.rmtree(folder)
        else:
            print(f"logs and runs are in {folder}")


if __name__ == "__main__":
    main()
