"""Tests of the module's functions, against the real program."""

import concurrent.futures
import csv
import hashlib
import io
import json
import os
import shutil
from pathlib import Path

import comd
import launcher
from comd._datasets import confined
from comd._folders import is_dataset
from comd._options import flags
from comd._process import parse_log
from support import CHOICES, CLASSIFIER_TASK, PROMPT, TASK, TaskTestCase, needs, pixels_of


class CommandTests(TaskTestCase):
    def test_an_error_has_the_message_and_the_exit_code_of_the_program(self):
        for options, message in [
            ({"images": "nowhere"}, "no file or folder 'nowhere'"),
            ({"learning_rate": float("nan")}, "`learning_rate`: invalid value"),
            ({"selection": "best"}, "`selection`"),
            ({"choices": None, "schema": {"type": "string", "pattern": "("}}, "pattern"),
        ]:
            with self.assertRaisesRegex(comd.ComdError, message) as caught:
                comd.run(**TASK | options)
            self.assertEqual(caught.exception.returncode, 2)

    def test_the_names_of_choices_arrive_unchanged(self):
        names = ["-1", "sand, dry", '5" of water', '"grass"']
        os.mkdir("one")
        shutil.copy("photos/000.png", "one")
        task = {"prompt": PROMPT, "choices": names, "calibration": False}
        [prediction] = comd.predict("teacher", "one", out="a.jsonl", **task)
        self.assertEqual(list(prediction.probabilities), names)

    def test_illustrations_do_not_hide_a_dataset_and_labels_do_not_hide_images(self):
        def write_table(column):
            metadata = bytes([len(column)]) + column
            trailer = len(metadata).to_bytes(4, "little") + b"PAR1"
            Path("data/train.parquet").write_bytes(bytes(100_000) + metadata + trailer)

        os.mkdir("data")
        write_table(b"label")
        shutil.copy("photos/000.png", "data")
        with self.assertWarnsRegex(UserWarning, "without the 1 image files"):
            self.assertTrue(is_dataset("data"))
        shutil.copy("photos/001.png", "data")
        self.assertFalse(is_dataset("data"))
        write_table(b"bytes")
        with self.assertWarnsRegex(UserWarning, "without the 2 image files"):
            self.assertTrue(is_dataset("data"))

    def test_several_values_for_one_option_are_refused(self):
        with self.assertRaisesRegex(TypeError, "prompt takes one value"):
            comd.run(**TASK | {"prompt": ["a", "b"]})

    def test_a_beginners_mistakes_get_their_remedies(self):
        student = comd.run(**TASK).student
        with self.assertRaisesRegex(comd.ComdError, "its model is runs/first/student"):
            comd.predict("runs/first", "new-photos", out="a.jsonl")
        with self.assertRaisesRegex(ValueError, "JSON Lines"):
            comd.predict(student, "new-photos", out="a.csv")
        with self.assertRaisesRegex(comd.ComdError, r"0\.001.*now.*0\.002"):
            comd.run(**TASK | {"learning_rate": 2e-3})

    def test_a_saved_config_without_its_secret_is_refused(self):
        Path("saved.yaml").write_text(
            "# Omitted, because it may contain API keys: filters.command\nmethod: { seed: 1 }\n"
        )
        with self.assertRaisesRegex(comd.ComdError, "Give the whole value again") as caught:
            comd.run(**TASK | {"config": "saved.yaml"})
        self.assertEqual(caught.exception.returncode, 2)
        comd.run(**TASK | {"config": "saved.yaml", "set": {"filters.command": None}})

    def test_truncated_answers_are_exported_apart(self):
        comd.run(**TASK | {"choices": None, "max_new_tokens": 1})
        launcher.call("comd", "export", "--dir", "runs/first", "--answers", "--out", "out")
        self.assertEqual(Path("out/train.jsonl").read_text(), "")
        self.assertIn('"completion"', Path("out/truncated.jsonl").read_text())

    def test_images_behind_a_link_make_a_folder_of_images(self):
        os.mkdir("linked")
        Path("linked/labels.parquet").touch()
        os.symlink(".", "linked/loop")
        self.assertTrue(is_dataset("linked"))
        os.symlink("../photos", "linked/photos")
        self.assertFalse(is_dataset("linked"))

    def test_an_image_that_changed_after_its_answer_is_reported(self):
        Path("new-photos/labels.parquet").touch()  # still a folder of images
        for _ in range(2):
            comd.predict("teacher", "new-photos", prompt=PROMPT, out="a.jsonl")
            Path("new-photos/007.png").touch()
        self.assertNotIn("changed", self.log.getvalue())
        shutil.copy("new-photos/008.png", "new-photos/007.png")
        comd.predict("teacher", "new-photos", prompt=PROMPT, out="a.jsonl")
        self.assertRegex(self.log.getvalue(), "1 images, such as 007.png, have changed")

    def test_a_preview_passes_its_options_verbatim_and_trains_nothing(self):
        comd.preview(**TASK | {"prompt": "--what 'ground' ?"}, calibration=False)
        saved = Path("runs/first/cluster.yaml").read_text()
        for setting in ("--what 'ground' ?", "calibration: false", "learning_rate: 0.001"):
            self.assertIn(setting, saved)
        self.assertFalse(Path("runs/first/student").exists())

    def test_a_schema_is_not_written_through_a_link_in_the_run(self):
        schema = {"type": "boolean"}
        digest = hashlib.sha256(json.dumps(schema, indent=2).encode()).hexdigest()
        Path("mine").write_text("mine")
        os.mkdir("foreign")
        os.symlink("../mine", f"foreign/schema-{digest[:8]}.json")
        with self.assertRaisesRegex(FileExistsError, "is a link"):
            comd.run(
                teacher="teacher", images="photos", prompt=PROMPT, schema=schema, dir="foreign"
            )
        self.assertEqual(Path("mine").read_text(), "mine")

    def test_an_interrupt_stops_the_program_and_the_same_call_resumes(self):
        task = TASK | {"images": "photos"}
        self.log.interrupt_at = "phase: answering 1"
        with self.assertRaises(KeyboardInterrupt):
            comd.run(**task)
        status = launcher.call("comd", "status", "--dir=runs/first", check=False)
        self.assertEqual(status.returncode, 5, "stopped, neither running nor crashed")
        self.assertRaises(LookupError, lambda: comd.report().student)
        self.assertEqual(comd.run(**task).outcome, "good-enough")
        self.assertEqual([row["name"] for row in comd.report().records("classes")], CHOICES)

    def test_runs_that_start_together_do_not_compete_for_the_default_ports(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            reports = pool.map(lambda name: comd.run(**TASK, dir=name), "abc")
        self.assertEqual(len({report.data["student"]["weights_sha256"] for report in reports}), 1)
        self.assertIn("is in use, using another", self.log.getvalue())
        self.assertEqual(self.log.getvalue().count("watch the run at"), 3)

    def test_a_message_cannot_control_the_terminal_or_forge_a_line(self):
        line = json.dumps({"level": "info", "message": "a\x1b[2J\nerror: b"})
        self.assertEqual(parse_log(line), ("info", "a[2J\n  error: b"))

    def test_label_returns_its_file_and_the_command_resumes_its_run(self):
        shutil.copy("photos/000.png", "new-photos/known.png")
        Path("known.csv").write_text("image,label\nknown.png,water\n")
        out = "new-photos/answers.jsonl"
        task = CLASSIFIER_TASK | {"labels": "known.csv", "agreement": 0.9, "recall": {"sand": 0.8}}
        result = comd.label(**task, out=out)
        lines = [json.loads(line) for line in Path(out).read_text().splitlines()]
        self.assertEqual(
            [(found.image, found.answer, found.source) for found in result.predictions],
            [(line["image"], line["answer"], line["source"]) for line in lines],
        )
        self.assertEqual(result.predictions[-1].source, "human")
        self.assertTrue(result.is_met)
        self.assertGreaterEqual(result.agreement, 0.9)
        self.assertEqual(list(result.summary["certificates"][0]["recall"]), ["sand"])
        again = launcher.call("comd", "label", "--json", *flags(task), "--out", out).stdout
        self.assertEqual(Path(json.loads(again)["student"]).resolve(), result.student.resolve())


def labeled_photos():
    """Returns the bytes of the tutorial's labeled images, and their labels."""
    rows = list(csv.DictReader(Path("labels.csv").read_text().splitlines()))
    images = [Path("photos", row["image"]).read_bytes() for row in rows]
    return images, [row["label"] for row in rows]


class ListTests(TaskTestCase):
    def setUp(self):
        super().setUp()
        self.images, self.labels = labeled_photos()

    @needs("PIL")
    @needs("pandas")
    def test_a_run_takes_lists_with_gaps_and_resumes_only_with_the_same_images(self):
        import pandas
        from PIL import Image

        def run(images, more_labels=()):
            labels = pandas.Series(self.labels[:100] + [None] * 20 + list(more_labels))
            return comd.run(**CLASSIFIER_TASK | {"images": images}, labels=labels)

        images = list(self.images)
        images[0] = pixels_of(io.BytesIO(images[0]))
        images[1] = Image.open(io.BytesIO(images[1]))
        images[2] = io.BytesIO(images[2])
        images[3] = "no.png"
        images[4] = images[4][:60]
        with self.assertWarnsRegex(comd.ImageWarning, "(?s)1 of 120 .*image 3: 'no.png'"):
            report = run(images)
        # A label that had slipped to another image would contradict the teacher.
        teacher = report.data["verdict"]["accuracy"]["teacher"]
        self.assertEqual(teacher["count"], teacher["total"])
        self.assertGreater(teacher["total"], 10)

        other_format = io.BytesIO()
        images[1].convert("RGB").save(other_format, "JPEG")
        for other in (self.images[9], other_format):
            with self.assertRaisesRegex(comd.DatasetError, "differs at position 0"):
                run([other, *images[1:]])
        with self.assertWarns(comd.ImageWarning), self.assertRaisesRegex(comd.ComdError, "restore"):
            run([*images, "new-photos/000.png"], ["stars"])
        with self.assertWarns(comd.ImageWarning):
            self.assertEqual(run(iter(images)).data["student"], report.data["student"])

    def test_lists_that_a_run_cannot_use_are_refused(self):
        few = self.images[:3]
        for message, options in {
            "3 images, but 120 labels": {"images": few, "labels": self.labels},
            "3 images, but 2 labels": {"images": iter(few), "labels": self.labels[:2]},
            "images as a list": {"images": "photos", "labels": self.labels},
            "no readable image": {"images": [b"text"]},
            "does not keep its folders": {"images": few, "group_by": "folder"},
        }.items():
            with self.assertRaisesRegex(ValueError, message):
                comd.run(**TASK | options, dir=message)


@needs("datasets")
class DatasetTests(TaskTestCase):
    def setUp(self):
        super().setUp()
        import datasets

        self.images, self.labels = labeled_photos()
        kinds = {"photo": datasets.Image(), "ground": datasets.ClassLabel(names=CHOICES)}
        self.from_dict = datasets.Dataset.from_dict
        self.dataset = self.from_dict(
            {"photo": self.images, "ground": self.labels[:100] + [None] * 20},
            datasets.Features(kinds),
        )

    def label(self, images, out="labels.jsonl"):
        options = {"prompt": PROMPT, "choices": CHOICES, "calibration": False}
        return {p.row: p.answer for p in comd.predict("teacher", images, out=out, **options)}

    def test_a_run_takes_images_and_class_labels_from_a_dataset(self):
        task = TASK | {"images": self.dataset, "label_column": "ground"}
        report = comd.run(**task)
        teacher = report.data["verdict"]["accuracy"]["teacher"]
        self.assertEqual(teacher["count"], teacher["total"])
        self.assertGreater(teacher["total"], 10)
        self.assertEqual(comd.run(**task).data["student"], report.data["student"])

    def test_every_form_of_a_dataset_gets_the_answers_of_its_rows(self):
        self.dataset.to_parquet("shards/train-00000-of-00001.parquet")
        self.from_dict({"png": self.images}).to_parquet("plain.parquet")
        streamed, formatted = self.dataset.to_iterable_dataset(), self.dataset.with_format("numpy")
        for number, source in enumerate([streamed, formatted, "shards", "plain.parquet"]):
            self.assertEqual(self.label(source, f"{number}.jsonl"), dict(enumerate(self.labels)))

    def test_transforms_and_maps_are_applied(self):
        other = self.dataset[self.labels.index("water")]["photo"]
        rows = self.dataset.select([self.labels.index("sand")])
        transformed = rows.with_transform(lambda _: {"photo": [other], "texts": [["a"]]})
        mapped = rows.to_iterable_dataset().map(lambda _: {"photo": other})
        self.assertEqual(self.label(transformed, "a.jsonl"), {0: "water"})
        self.assertEqual(self.label(mapped, "b.jsonl"), {0: "water"})
        filtered = rows.to_iterable_dataset().filter(lambda row: row["photo"].width > 1)
        self.assertEqual(self.label(filtered, "c.jsonl"), {0: "sand"})

    def test_rows_keep_their_index_after_a_missing_or_damaged_image(self):
        dataset = self.from_dict({"png": [None, self.images[1][:40], self.images[2]]})
        with self.assertWarnsRegex(UserWarning, "1 rows have no image"):
            self.assertEqual(self.label(dataset), {0: None, 1: None, 2: self.labels[2]})

    def test_answers_are_resumed_for_more_rows_but_not_for_other_rows(self):
        self.label(self.dataset.select([0, 1]))
        self.assertEqual(len(self.label(self.dataset.select([0, 1, 2]))), 3)
        for message, rows in {"another dataset": [0, 2, 1], "more rows": [0, 1]}.items():
            with self.assertRaisesRegex(comd.DatasetError, message):
                self.label(self.dataset.select(rows))
        shutil.rmtree("labels.jsonl.dataset")
        with self.assertRaisesRegex(comd.DatasetError, "cannot be matched"):
            self.label(self.dataset.select([5]))

    def export_cell(self, path, content=None, source="data", nested=False):
        """Exports data/a.parquet, whose only cell is this image, and returns the image's bytes."""
        import datasets

        cell, feature = {"bytes": content, "path": path}, datasets.Image()
        if nested:
            cell, feature = [[{"i": cell}]], datasets.List(datasets.List({"i": feature}))
        rows = self.from_dict({"photo": [cell]}).cast_column("photo", feature)
        rows.to_parquet("data/a.parquet", batch_size=1)  # to choose a size, it would open the file
        shutil.rmtree("out", ignore_errors=True)
        return next(comd.export_dataset(source, "out").images.glob("*/*")).read_bytes()

    def test_nested_hidden_and_neighboring_files_are_not_opened(self):
        os.makedirs("data/.ssh")
        for name in ("data/own.png", "data/.ssh/id", "private.png"):
            Path(name).write_bytes(self.images[0])
        self.assertEqual(self.export_cell("own.png", nested=True), self.images[0])
        for path, options in [
            (os.path.abspath("private.png"), {"nested": True}),
            (".ssh/id", {}),
            ("own.png", {"source": "data/a.parquet"}),
        ]:
            with self.assertRaisesRegex(comd.DatasetError, "outside the dataset"):
                self.export_cell(path, **options)

    def test_odd_names_are_read_or_named(self):
        self.dataset.select([0]).to_parquet("set [2024]/a.parquet")
        self.assertTrue(comd.export_dataset("set [2024]", "out").records.read_text())
        os.rename("set [2024]/a.parquet", "a::b.parquet")
        with self.assertRaisesRegex(comd.DatasetError, "rename it"):
            comd.export_dataset("a::b.parquet", "out")

    def test_a_folder_of_parquet_files_can_refer_only_to_regular_files_in_it(self):
        os.mkdir("data")
        Path("data/own.png").write_bytes(self.images[0])
        Path("private.png").write_bytes(self.images[1])
        os.symlink("../private.png", "data/link.png")
        os.symlink("loop.png", "data/loop.png")
        os.mkfifo("data/pipe.png")
        private = os.path.abspath("private.png")
        self.assertEqual(self.export_cell("own.png"), self.images[0])
        self.assertEqual(self.export_cell(private, self.images[2]), self.images[2])
        for path in (private, "../private.png", "link.png", f"file://{private}"):
            with self.assertRaisesRegex(comd.DatasetError, "outside the dataset"):
                self.export_cell(path)
        for path in ("missing.png", "pipe.png", "loop.png", "loop.png/../link.png"):
            with self.assertRaisesRegex(comd.DatasetError, "cannot read"):
                self.export_cell(path)

    def test_a_hub_dataset_can_refer_only_to_its_own_files(self):
        own = "hf://datasets/a/b@1f/"
        for path in (own + "c.png", f"zip://c.png::{own}d.zip"):
            self.assertEqual(confined(path, "a/b"), path)
        for path in ("/c.png", "hf://datasets/a/bc/d", own + "../c", own + "c::file:///d"):
            with self.assertRaisesRegex(comd.DatasetError, "outside the dataset"):
                confined(path, "a/b")

    def test_images_are_read_from_an_archive(self):
        archive = shutil.make_archive("photos", "zip", "new-photos")
        rows = self.from_dict({"photo": [f"zip://007.png::{archive}"]})
        rows = rows.cast_column("photo", self.dataset.features["photo"])
        (image,) = comd.export_dataset(rows, "out").images.glob("*/*")
        self.assertEqual(image.read_bytes(), Path("new-photos/007.png").read_bytes())

    def test_a_list_of_classes_is_exported_as_their_names(self):
        import datasets

        kinds = datasets.Features(tags=datasets.List(self.dataset.features["ground"]))
        records = comd.export_dataset(self.from_dict({"tags": [[1, 0]]}, kinds), "out").records
        self.assertEqual(json.loads(records.read_text()), {"tags": [CHOICES[1], CHOICES[0]]})

    def test_labels_whose_names_a_map_has_dropped_are_reported(self):
        rows = self.dataset.to_iterable_dataset().map(lambda row: row)
        with self.assertWarnsRegex(UserWarning, "features="), self.assertRaises(comd.ComdError):
            comd.run(**TASK | {"images": rows, "label_column": "ground"})

    def test_a_dataset_that_a_task_cannot_use_is_refused(self):
        for message, options in {
            "one split": {"images": {"train": self.dataset}},
            "no images": {"images": self.dataset.select_columns("ground")},
            "several images": {"images": self.dataset.add_column("mask", self.images)},
            "column 'label'": {"images": self.dataset, "label_column": "label"},
        }.items():
            with self.assertRaisesRegex(comd.DatasetError, message):
                comd.run(**TASK | options, dir=message)
