#!/usr/bin/env python3
"""Tries the files of deploy/slurm with a real Slurm: a run whose jobs are preempted, or reach their
time limits, must end like an undisturbed one.

usage: slurm.py --comd FILE [--work FOLDER]

Needs root and Debian's slurm-wlm. Starts munged, slurmctld and a slurmd for each of five nodes, all
in namespaces of their own: they do not meet a Slurm that this machine may have, and end with this
script. Prints a table of what happened, and when. With --work, logs and runs stay in that folder.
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
# Slurm's programs look up names only on machines with an address that is not 127.0.0.1.
ADDRESS = "10.77.0.1"
# `setpriv` and --kill-child end everything, even if this script is killed.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--uts", "--mount", "--pid",
              "--fork", "--kill-child", "--mount-proc"]  # fmt: skip
# A requeued job waits until its credentials have expired: two minutes, if not for cred_expire.
# linuxproc sends a job's signals to all its processes, where cgroup sends them to its shell alone.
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
    """A row of the table."""
    print(f"{time.monotonic() - started:7.0f}  {text}", flush=True)


def wait(what, condition, seconds=WAIT_SECONDS):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise SystemExit(f"slurm: waited {seconds} s in vain for {what}")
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
    """What Slurm knows about a job."""
    return dict(re.findall(r"(\w+)=(\S*)", output("scontrol", "--oneliner", "show", "job", number)))


def near_time_limit(number):
    """Sends a job what Slurm sends it a minute before the time limit."""
    call("scancel", "--batch", "--signal=USR1", number)


def disturbed(folder, comd, settings, run):
    """The run as Slurm's jobs, to its end. Whether all went well, except for the weights."""
    os.environ["COMD_CACHE"] = str(folder)
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    (folder / "comd").symlink_to(comd)

    def submit(*words):
        return output("sbatch", "--parsable", *map(str, words), cwd=folder)

    # As docs/operations.md says, but with fewer processors: the nodes share this machine's.
    scripts, cluster = TOP / "deploy/slurm", settings.parent
    coordinator = submit(scripts / "coordinator.sbatch", cluster, run, WORKERS)
    array = submit(f"--array=1-{WORKERS}", "--cpus-per-task=1", "--exclusive",
                   scripts / "workers.sbatch", cluster)  # fmt: skip
    log = folder / f"slurm-{coordinator}.out"

    def logged(pattern):
        return log.exists() and re.search(pattern, log.read_text(errors="replace"))

    wait("a training", lambda: logged(f"step .* has {WORKERS} members"))
    tell(f"a training has {WORKERS} members")
    near_time_limit(f"{array}_2")
    wait("w2's end", lambda: logged("w2#.* left: "))
    tell("w2 has left: its time limit is near")
    node = job(f"{array}_3")["NodeList"]
    submit("--partition=urgent", f"--nodelist={node}", "--exclusive", "--wrap=sleep 1")
    wait("w3's end", lambda: logged("w3#.* left: "))
    tell("w3 has left: an urgent job takes its node")
    in_order = not logged("w[23]#.* left: (?!said goodbye)")
    tell(f"both have handed over their part of the training: {'yes' if in_order else 'NO'}")
    near_time_limit(coordinator)
    wait("the coordinator's end", lambda: job(coordinator)["JobState"] == "PENDING")
    tell("the coordinator is in the queue again: its time limit is near")
    for name in ("w2", "w3"):
        wait(name, lambda name=name: logged(f"(?s){name}#[^\n]* left: .*new: [^\n]*{name}#"))
        tell(f"{name} takes part again")
    jobs = [coordinator, *(f"{array}_{task}" for task in range(1, WORKERS + 1))]
    under_way = ("PENDING", "RUNNING", "COMPLETING")
    wait(
        "the run's end",
        lambda: all(job(one)["JobState"] not in under_way for one in jobs),
        RUN_SECONDS_MAX,
    )
    states = {job(one)["JobState"] for one in jobs}
    tell(f"all jobs have ended: {', '.join(states)}")
    return in_order and states == {"COMPLETED"}


def compare(comd, folder):
    """Everything that happens in the namespaces. Whether all went well."""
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
        raise SystemExit("slurm: needs root, and on Debian: apt install slurm-wlm")
    if options.work:
        pathlib.Path(options.work).mkdir(parents=True)
    folder = str(pathlib.Path(options.work or tempfile.mkdtemp(prefix="comd-slurm-")).resolve())
    # The shell is process 1 there, which has to take leave of orphans that have ended.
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
