"""Reads a run's event files with TensorBoard itself, which also verifies their checksums."""

import itertools
import time
from pathlib import Path

import comd
import launcher
from support import TASK, TaskTestCase, needs


def scalars():
    from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

    events = EventAccumulator("runs/first/tensorboard").Reload()
    return {tag: events.Scalars(tag) for tag in events.Tags()["scalars"]}


class TensorBoardTests(TaskTestCase):
    @needs("tensorboard")
    def test_the_curves_of_a_resumed_run_are_those_of_its_report(self):
        began, data = time.time(), Path("data").resolve()
        launcher.sample_shapes("comd", data, count=30, captions=64, evaluation=1)
        changes = {
            "iterations: 3": "iterations: 2",
            "  captions:": "  validation_size: 20\n  captions:",
        }
        Path("cluster.yaml").write_text(launcher.shapes_config(data, replacements=changes))
        self.log.interrupt_at = "phase: fine-tuning 2"
        with self.assertRaises(KeyboardInterrupt):
            comd.run(config="cluster.yaml")
        report, curves = comd.run(config="cluster.yaml").data, scalars()

        trainings = [report["pretraining"], *(each["tuning"] for each in report["iterations"])]
        ends = list(itertools.accumulate(training["steps"] for training in trainings))
        losses = {event.step: event for event in curves["pretrain/loss"] + curves["train/loss"]}
        self.assertEqual(list(losses), list(range(1, ends[-1] + 1)))
        for training, end in zip(trainings, ends, strict=True):
            self.assertAlmostEqual(losses[end].value, training["loss_last"], places=5)
            self.assertTrue(began < losses[end].wall_time < time.time())
        self.assertTrue(all(event.value > 0 for event in curves["train/grad_norm"]))
        for score in report["iterations"][-1]["evaluations"]:
            name = {"held-out": "agreement", "exact-match": "exact-match"}.get(score["set"])
            if name and score["subject"] == "student":
                curve = curves.pop(f"eval/{name}/student")
                self.assertEqual([event.step for event in curve], ends)
                self.assertAlmostEqual(curve[-1].value, score["accuracy"], places=5)
        self.assertEqual(
            sorted(tag for tag in curves if tag.startswith("eval/")),
            ["eval/exact-match/student-blind", "eval/exact-match/teacher"],
        )

    def test_a_log_that_cannot_be_written_is_reported_once_and_the_run_finishes(self):
        comd.preview(**TASK)
        Path("runs/first/tensorboard").touch()
        self.assertTrue(comd.run(**TASK).student.exists())
        self.assertEqual(self.log.getvalue().count("the TensorBoard log ends here"), 1)
