"""Runs in a folder on a shared file system, imitated by replacing two functions of libc."""

import json
import os
import pathlib
import shutil
import signal
import tempfile
import time
import unittest

import launcher

# With HOST, a process has that host name. With FLOCK, locks fail with that error, or do nothing.
LIBRARY = """
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

int uname(struct utsname *name) {
  int result = syscall(SYS_uname, name);
  if (getenv("HOST")) strcpy(name->nodename, getenv("HOST"));
  return result;
}

int flock(int file, int operation) {
  if (!getenv("FLOCK")) return syscall(SYS_flock, file, operation);
  errno = atoi(getenv("FLOCK"));
  return errno ? -1 : 0;
}
"""
NO_EFFECT = "0"
NOT_IMPLEMENTED = "38"


class SharedFolderTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.files = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.library = cls.files / "shared.so"
        launcher.call("clang", "-shared", "-fPIC", "-xc", "-", "-o", cls.library, input=LIBRARY)
        launcher.call("comd", "shapes", "tutorial", "--out", cls.files / "tutorial")

    def setUp(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.run_ = self.enterContext(launcher.Run(shutil.which("comd"), folder))

    def on(self, host, flock):
        return os.environ | {"LD_PRELOAD": str(self.library), "HOST": host, "FLOCK": flock}

    def start_coordinator(self, name, environment):
        """It has no workers, so it waits for ever."""
        run, tutorial = self.run_, self.files / "tutorial"
        control, bulk = (f"tcp://127.0.0.1:{port}" for port in launcher.free_ports(2))
        run.config.write_text(
            f"coordinator: {{ control: '{control}', bulk: '{bulk}', dashboard: none }}\n"
            f"models: {{ teacher: {{ path: {tutorial}/teacher }}, "
            f"student: {{ path: {tutorial}/student, resolution: original }} }}\n"
            f"data: {{ images: {tutorial}/new-photos }}\n"
            "task: { prompt: what is it? }\n"
        )
        if not (run.folder / "keys").exists():
            run.init(workers=1)
        arguments = ["--config", run.config, "--dir", run.dir]
        return run.start(name, run.comd, "coordinator", *arguments, env=environment)

    def start_owner(self, name, environment):
        process = self.start_coordinator(name, environment)
        presence = self.run_.dir / "coordinator.json"

        def is_listening():
            return presence.exists() and f'"pid":{process.pid}' in presence.read_text()

        self.run_.wait_until("its start", is_listening, name=name)
        return process

    def test_commands_on_another_host_say_where_the_run_is(self):
        owner = self.start_owner("first", self.on("node7", NO_EFFECT))
        backup = self.run_.folder / "backup"
        commands = [(["status"], 8), (["pause"], 1), (["backup", "--to", backup], 1)]
        for command, code in [*commands, (["export", "--answers", "--out", backup], 1)]:
            with self.subTest(command[0]):
                login = self.on("login", NO_EFFECT)
                done = launcher.call(
                    "comd", *command, "--dir", self.run_.dir, env=login, check=False
                )
                self.assertIn(f"is in use by process {owner.pid} on node7", done.stderr)
                self.assertEqual(done.returncode, code)
                self.assertFalse(backup.exists())
        launcher.call("comd", "status", "--dir", self.run_.dir, env=self.on("node7", NO_EFFECT))

    def test_another_host_shows_the_last_report(self):
        first = self.start_owner("first", self.on("node7", NO_EFFECT))
        self.run_.wait_for_log("first", "phase: ")
        first.terminate()
        first.wait(60)
        self.start_owner("second", self.on("node7", NO_EFFECT))
        done = launcher.call(
            "comd", "report", self.run_.dir, "--json", env=self.on("login", NO_EFFECT)
        )
        self.assertIn("may be out of date", done.stderr)
        self.assertIs(json.loads(done.stdout)["finished"], False)

    def test_a_coordinator_that_wakes_after_its_successor_has_ended_ends_too(self):
        first = self.suspend(self.start_owner("first", self.on("node1", NO_EFFECT)))
        (self.run_.dir / "lock.owner").unlink()
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(60), 1)
        self.assertIn("another process has taken over", self.run_.log("first"))

    def suspend(self, owner):
        """As if for an hour."""
        owner.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, owner.pid, os.WSTOPPED)
        long_ago = time.time() - 3600
        os.utime(self.run_.dir / "lock.owner", (long_ago, long_ago))
        return owner

    def test_a_second_coordinator_is_refused_without_locks(self):
        for flock in (NO_EFFECT, NOT_IMPLEMENTED):
            owner = self.start_owner("first", self.on("node1", flock))
            for host in ("node1", "node2"):
                with self.subTest(host, flock=flock):
                    name = f"second-{host}-{flock}"
                    self.assertNotEqual(
                        self.start_coordinator(name, self.on(host, flock)).wait(60), 0
                    )
                    self.assertIn(f"is in use by process {owner.pid}", self.run_.log(name))
            self.assertIsNone(owner.poll())
            self.run_.kill("first")

    def test_without_locks_only_a_stopped_run_is_backed_up(self):
        here = self.on("node1", NOT_IMPLEMENTED)
        owner = self.start_owner("first", here)
        backup = self.run_.folder / "backup"
        command = ["comd", "backup", "--dir", self.run_.dir, "--to", backup]
        refused = launcher.call(*command, env=here, check=False)
        self.assertIn("Stop the run, back it up", refused.stderr)
        self.assertFalse(backup.exists())
        owner.terminate()
        owner.wait(60)
        launcher.call(*command, env=here)
        self.assertTrue((backup / "run.sqlite").exists())
        self.assertFalse((backup / "lock.owner").exists())

    def test_a_successor_says_why_it_waits(self):
        owner = self.start_owner("first", self.on("node1", NO_EFFECT))
        self.run_.kill("first")
        self.start_coordinator("second", self.on("node2", NO_EFFECT))
        self.run_.wait_for_log("second", f"whether process {owner.pid} on node1 has ended")

    def test_a_silent_coordinator_is_replaced_and_ends_when_it_wakes(self):
        first = self.suspend(self.start_owner("first", self.on("node1", NO_EFFECT)))
        # On one real host, the stopped process may still hold SQLite's own locks.
        for file in self.run_.dir.glob("run.sqlite*"):
            shutil.copy(file, self.run_.folder / "copy").replace(file)
        second = self.start_owner("second", self.on("node2", NO_EFFECT))
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(60), 1)
        self.assertIn(f"process {second.pid} on node2 has taken over", self.run_.log("first"))
        self.assertIsNone(second.poll())
