"""Tests of launcher.py with a shell script in place of comd. Run with `make test-python`."""

import pathlib
import signal
import tempfile
import time
import unittest

import launcher
from launcher import COORDINATOR, RunError


def is_alive(pid):
    """A zombie counts as dead: an orphan may never be reaped in a container."""
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class RunTests(unittest.TestCase):
    def fake(self, script):
        """Returns a Run whose comd is this bash script."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "comd").write_text(f"#!/bin/bash\n{script}\n")
        (folder / "comd").chmod(0o755)
        return self.enterContext(launcher.Run(folder / "comd", folder / "work"))

    def test_a_worker_gets_its_prefix_access_file_and_folder(self):
        run = self.fake('echo "$NODE $*"')
        run.start_worker("second", access="w1", prefix=["env", "NODE=7"]).wait(30)
        self.assertEqual(
            run.log("second"),
            f"7 worker --access {run.folder}/keys/workers/w1.access "
            f"--dir {run.folder}/second --threads 1\n",
        )

    def test_finish_returns_the_report(self):
        run = self.fake("""mkdir "$5"; echo '{"finished": true}' >"$5/report.json" """)
        run.start_local(1)
        self.assertEqual(run.finish(30), {"finished": True})

    def test_a_failed_run_reports_its_exit_code_and_log(self):
        run = self.fake("echo disk full >&2; exit 3")
        run.start_coordinator()
        with self.assertRaisesRegex(RunError, "(?s)exited with code 3.*disk full"):
            run.finish(30)

    def test_a_failed_command_reports_its_error(self):
        with self.assertRaisesRegex(RunError, "exit code 2: no such host"):
            self.fake("echo no such host >&2; exit 2").init(1)

    def test_waits_time_out(self):
        run = self.fake("exec sleep 60")
        run.start_coordinator()
        with self.assertRaisesRegex(RunError, "timed out"):
            run.wait_for_log(COORDINATOR, "ready", timeout=0.1)
        with self.assertRaisesRegex(RunError, "did not finish"):
            run.finish(0.1)

    def test_a_wait_fails_as_soon_as_the_process_exits(self):
        run = self.fake("echo bye")
        run.start_coordinator().wait(30)
        run.wait_for_log(COORDINATOR, "bye")
        with self.assertRaisesRegex(RunError, "exited while waiting"):
            run.wait_for_log(COORDINATOR, "ready", timeout=5)

    def test_a_restart_replaces_the_process_and_appends_to_its_log(self):
        run = self.fake("echo up; exec sleep 60")
        first = run.start_coordinator()
        run.wait_for_log(COORDINATOR, "up")
        run.start_coordinator()
        self.assertEqual(first.poll(), -signal.SIGKILL)
        run.wait_for_log(COORDINATOR, "up\nup", timeout=10)

    def test_stop_terminates_a_suspended_process_gracefully(self):
        run = self.fake("trap 'exit 5' TERM; echo up; while :; do sleep 0.05; done")
        process = run.start_coordinator()
        run.wait_for_log(COORDINATOR, "up")
        process.send_signal(signal.SIGSTOP)
        run.stop(timeout=10)
        self.assertEqual(process.returncode, 5)

    def test_stop_kills_a_stubborn_process_and_children_in_other_process_groups(self):
        run = self.fake("trap '' TERM; set -m; sleep 60 & echo $!; wait")
        process = run.start_local(1)
        child = int(run.wait_until("the child's id", run.log))
        run.stop(timeout=0.1)
        self.assertEqual(process.returncode, -signal.SIGKILL)
        deadline = time.monotonic() + 10
        while is_alive(child) and time.monotonic() < deadline:
            time.sleep(0.01)
        self.assertFalse(is_alive(child))


class ConfigTests(unittest.TestCase):
    def test_the_shapes_config_has_absolute_paths_and_the_replacements(self):
        text = launcher.shapes_config("/data", "{ a: b }", {"iterations: 3": "iterations: 9"})
        self.assertNotIn("../", text)
        for part in ("images: /data/images", "coordinator: { a: b }\n", "iterations: 9"):
            self.assertIn(part, text)

    def test_a_replacement_that_matches_nothing_is_an_error(self):
        with self.assertRaisesRegex(RunError, "no_such_key"):
            launcher.shapes_config("/data", replacements={"no_such_key: 1": ""})


if __name__ == "__main__":
    unittest.main()
