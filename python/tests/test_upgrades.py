"""What earlier releases have stored opens in this one. scripts/upgrade_fixtures.py has made it."""

import contextlib
import hashlib
import json
import pathlib
import shutil
import sqlite3
import subprocess
import tempfile
import types
import unittest

import upgrade_fixtures as fixtures
from comd import ComdError
from comd._onnx import metadata_of
from upgrade_fixtures import SCENARIOS

RELEASES = {"3.0.0": 24, "4.0.0": 28}
COMD = shutil.which("comd")
FINISHED = [name for name, scenario in SCENARIOS.items() if not scenario.kill_when]
KILLED = [name for name in SCENARIOS if name not in FINISHED]


def snapshot(folder):
    return {
        path: (
            path.lstat().st_mtime_ns,
            path.is_file() and hashlib.sha256(path.read_bytes()).digest(),
        )
        for path in [folder, *folder.rglob("*")]
    }


@contextlib.contextmanager
def database(path):
    """Opens a copy, because SQLite would repair the files of a killed run."""
    with tempfile.TemporaryDirectory() as scratch:
        for file in path.parent.glob(path.name + "*"):
            shutil.copy(file, scratch)
        with contextlib.closing(sqlite3.connect(f"{scratch}/{path.name}")) as db:
            yield db


def version(path):
    with database(path) as db:
        return db.execute("PRAGMA user_version").fetchone()[0]


def answers(path):
    with database(path) as db:
        return set(db.execute("SELECT address, text FROM results"))


def charges(path):
    with database(path) as db:
        return set(db.execute("SELECT rowid, * FROM charges"))


def columns(path):
    with database(path) as db:
        names = db.execute("SELECT name FROM sqlite_master").fetchall()
        return {name: db.execute(f"PRAGMA table_info({name})").fetchall() for (name,) in names}


def contents(path):
    """A digest of the version, and of all tables and rows."""
    with database(path) as db:
        tables = db.execute("SELECT name, sql FROM sqlite_master WHERE type = 'table'").fetchall()
        rows = [db.execute(f"SELECT * FROM {name}").fetchall() for name, _ in sorted(tables)]
    return hashlib.sha256(repr((version(path), sorted(tables), rows)).encode()).hexdigest()


def lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


class Release:
    """The tests of one release's folders. Each test has a copy of them."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        fixtures.unpack(fixtures.FIXTURES / f"comd-{self.release}.tar.xz", self.folder)
        self.paid = json.loads((self.folder / "paid.json").read_text())
        self.teacher = self.enterContext(fixtures.serving(self.folder))

    def comd(self, *arguments, fails=False):
        self.teacher.paid.clear()
        process = self.teacher.start(
            COMD, arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        output, log = process.communicate()
        self.assertEqual(process.returncode != 0, fails, log)
        return output, log

    def resume(self, name, *arguments):
        """Repeats a run's command, and checks that it loses no answer and pays for none again."""
        path = self.folder / name / "run.sqlite"
        stored, charged = answers(path), charges(path)
        _, log = self.comd(*(arguments or SCENARIOS[name].command(name)))
        self.assertEqual(set(self.teacher.paid) & set(self.paid[name]), set(), log)
        self.assertLessEqual(stored, answers(path))
        self.assertLessEqual(charged, charges(path))
        backup = path.with_name(f"run.sqlite.v{RELEASES[self.release]}.bak")
        self.assertEqual(answers(backup), stored)
        self.assertIn(backup.name, log)
        return log

    def test_reading_changes_no_file(self):
        for name in SCENARIOS:
            with self.subTest(name):
                before = snapshot(self.folder / name)
                report = json.loads(self.comd("report", name, "--json")[0])
                if name in FINISHED:
                    self.assertTrue(report.get("verdict") or report["instruction_verdict"])
                self.comd("report", name, "--html", f"{name}.html")
                self.comd("backup", "--dir", name, "--to", f"{name}-copy")
                copy = self.folder / f"{name}-copy/run.sqlite"
                self.assertEqual(answers(copy), answers(self.folder / name / "run.sqlite"))
                if name != "open-bootstrapping":
                    story = json.loads(self.comd("show", "1", "--dir", name, "--json")[0])
                    if name in FINISHED:
                        self.assertIn(story["teacher"], fixtures.BRIGHTNESS)
                self.assertEqual(snapshot(self.folder / name), before)

    def test_students_and_checkpoints_are_exported(self):
        for name, arguments, written in [
            ("task-finished", ["--out", "task.onnx"], "task.onnx"),
            ("label-finished", ["--out", "label.onnx"], "label.onnx"),
            ("vlm-task-training", ["--model", "model", "--out", "so-far"], "so-far/config.json"),
        ]:
            with self.subTest(name):
                before = snapshot(self.folder / name)
                self.comd("export", "--dir", name, *arguments)
                self.assertTrue((self.folder / written).exists())
                self.assertEqual(snapshot(self.folder / name), before)
        self.assertIn("# A checkpoint", (self.folder / "so-far/README.md").read_text())

    def test_answers_are_exported(self):
        for name in [*FINISHED, "open-training"]:
            with self.subTest(name):
                before = snapshot(self.folder / name)
                self.comd("export", "--dir", name, "--answers", "--out", f"{name}-answers")
                written = lines(self.folder / f"{name}-answers/train.jsonl")
                answered = {line["sharegpt"][-1]["value"] for line in written}
                self.assertLessEqual(set(fixtures.BRIGHTNESS), answered)
                self.assertEqual(snapshot(self.folder / name), before)
        _, log = self.comd(
            "export", "--dir", "task-answering", "--answers", "--out", "no", fails=True
        )
        self.assertIn("resume it first", log)

    def test_a_killed_run_ends_without_paying_again(self):
        for name in KILLED:
            with self.subTest(name):
                self.resume(name)
                report = json.loads(self.comd("report", name, "--json")[0])
                self.assertTrue(report["finished"])
                self.assertTrue((self.folder / name / "student/model.safetensors").exists())
                if name in ("open-answering", "open-training"):
                    story = json.loads(self.comd("show", "4", "--dir", name, "--json")[0])
                    self.assertEqual((story["question"], story["teacher"]), fixtures.SIGN)
                if name.startswith("label"):
                    self.assertEqual(len(lines(self.folder / f"{name}.jsonl")), 200)

    def test_a_finished_run_needs_no_request_and_keeps_its_results(self):
        labels = lines(self.folder / "label-finished.jsonl")
        verdict = (self.folder / "open-finished/report.json").read_text()
        for name in FINISHED:
            with self.subTest(name):
                weights = self.folder / name / "student/model.safetensors"
                before = weights.read_bytes()
                log = self.resume(name)
                self.assertEqual(self.teacher.paid, [])
                self.assertEqual(weights.read_bytes(), before)
                self.assertNotIn("has been changed", log)
        self.assertEqual(lines(self.folder / "label-finished.jsonl"), labels)
        self.assertEqual((self.folder / "open-finished/report.json").read_text(), verdict)

    def test_the_saved_settings_resume_a_run(self):
        for name in ["task-answering", "open-answering"]:
            with self.subTest(name):
                run = f"{fixtures.HERE}/{name}"
                self.resume(name, "run", "--config", f"{run}/cluster.yaml", "--dir", run)

    def test_an_open_ended_run_gets_no_learning_rate_for_its_projector(self):
        self.resume("open-answering")
        with database(self.folder / "open-answering/run.sqlite") as db:
            (kept,) = db.execute("SELECT value FROM facts WHERE key = 'chosen_defaults'").fetchone()
        self.assertIsNone(json.loads(kept)["others"]["finetune.projector_learning_rate"])

    def test_other_settings_are_still_refused(self):
        for name in ["task-answering", "vlm-task-training"]:
            with self.subTest(name):
                _, log = self.comd(*SCENARIOS[name].command(name), "--seed", "2", fails=True)
                self.assertIn("other settings", log)

    def test_a_new_run_imports_all_answers_and_gets_the_same_tables(self):
        for name in ["task-finished", "vlm-task-finished"]:
            with self.subTest(name):
                old, new = self.folder / name, self.folder / f"{name}-next"
                before = snapshot(old)
                self.comd(
                    *["run", "--config", old / "cluster.yaml", "--results-from", old],
                    *["--dir", new, "--max-teacher-requests", "0", "--workers", "1"],
                )
                self.assertEqual(self.teacher.paid, [])
                self.assertEqual(snapshot(old), before)
                self.assertLessEqual(answers(old / "run.sqlite"), answers(new / "run.sqlite"))
        self.resume("task-finished")
        migrated = columns(self.folder / "task-finished/run.sqlite")
        self.assertEqual(migrated, columns(self.folder / "task-finished-next/run.sqlite"))

    def test_predictions_continue_with_the_fallbacks_answers(self):
        path = self.folder / "predictions.jsonl"
        whole = lines(path)
        path.write_text("".join(path.read_text().splitlines(keepends=True)[:50]))
        # The file keeps its agreement, as it would if that had been the default.
        self.comd(*[word for word in fixtures.FALLBACK if word not in ("--agreement", "0.8")])
        self.assertEqual([line["image"] for line in lines(path)], [x["image"] for x in whole])
        self.assertEqual(lines(path)[:50], whole[:50])
        self.assertGreater(sum(line["source"] == "teacher" for line in lines(path)[50:]), 50)
        self.assertEqual(set(self.teacher.paid) & set(self.paid["predictions"]), set())

    def test_a_kill_during_the_migration_leaves_one_format(self):
        name = "open-training"
        run, original = self.folder / name, self.folder / "original"
        path, log = run / "run.sqlite", run / "run.sqlite-wal"
        # With these rows, which a migration deletes, its transaction spills into the WAL.
        with contextlib.closing(sqlite3.connect(path)) as db, db:
            db.executemany(
                "INSERT INTO facts VALUES (?, zeroblob(1000000))",
                [(f"evaluating {number}",) for number in range(100, 140)],
            )
        shutil.copytree(run, original)
        old = contents(path)
        backup = run / f"run.sqlite.v{RELEASES[self.release]}.bak"
        moments = {
            "backing up": lambda: any(run.glob("*.bak*")),
            "backed up": backup.exists,
            "writing": lambda: log.exists() and log.stat().st_size > 0,
            "upgraded": lambda: "in format" in (run / "cluster.yaml").read_text(),
        }
        versions = set()
        for moment, has_come in moments.items():
            with self.subTest(moment):
                shutil.rmtree(run)
                shutil.copytree(original, run)
                process = self.teacher.start(
                    COMD, SCENARIOS[name].command(name), stderr=subprocess.DEVNULL
                )
                while not has_come():
                    self.assertIsNone(process.poll())
                process.kill()
                process.wait()
                versions.add(version(path))
                if version(path) == RELEASES[self.release]:
                    self.assertEqual(contents(path), old)
                else:
                    self.assertIn("carried_answers", columns(path))
                    with database(path) as db:
                        sql = "SELECT count(*) FROM facts WHERE key GLOB 'evaluating 1??'"
                        self.assertEqual(db.execute(sql).fetchone(), (0,))
                    self.assertEqual(contents(backup), old)
                self.comd(*SCENARIOS[name].command(name))
                self.assertEqual(set(self.teacher.paid) & set(self.paid[name]), set())
        self.assertEqual(len(versions), 2)


class Release3(Release, unittest.TestCase):
    release = "3.0.0"


class Release4(Release, unittest.TestCase):
    release = "4.0.0"

    def test_a_newer_format_is_refused_unchanged(self):
        name = "task-finished"
        run = self.folder / name
        predict = ["predict", f"{name}/student", "images", "--out", "new.jsonl"]

        def refuses(*commands):
            before = snapshot(self.folder)
            for command in commands:
                self.assertIn("a newer version of comd", self.comd(*command, fails=True)[1])
            self.assertEqual(snapshot(self.folder), before)

        def raise_version(path):
            with contextlib.closing(sqlite3.connect(path)) as db:
                db.execute("PRAGMA user_version = 1000")

        (run / "report.json").write_text('{"format_version": 2, "iterations": "other"}')
        refuses(["report", name])
        (run / "student/comd_task.json").write_text('{"format_version": 2, "prompt": []}')
        refuses(predict)
        (run / "cluster.yaml").write_text("# Written by comd in format 1000.\nother: keys\n")
        refuses(["run", "--config", f"{name}/cluster.yaml", "--dir", "new"])
        raise_version(run / "run.sqlite")
        refuses(
            SCENARIOS[name].command(name),
            ["show", "1", "--dir", name],
            [*SCENARIOS[name].command("new"), "--results-from", name],
        )
        raise_version(self.folder / "predictions.teacher.ledger")
        refuses(fixtures.FALLBACK)
        (self.folder / "predictions.jsonl.settings").write_text('{"format_version": "2"}')
        refuses([*fixtures.PREDICT, "--out", "predictions.jsonl"])

    def test_a_newer_onnx_file_is_refused(self):
        metadata = types.SimpleNamespace(custom_metadata_map={"comd_format": "2"})
        with self.assertRaisesRegex(ComdError, "a newer version of comd"):
            metadata_of(types.SimpleNamespace(get_modelmeta=lambda: metadata), "student.onnx")
