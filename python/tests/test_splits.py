"""Tests of how local Parquet files are selected."""

import contextlib
import io
import pathlib
import unittest

from comd import DatasetError
from comd._datasets import files_of_split


def chosen(names, split=None, subset=None):
    files = [pathlib.Path(name + ".parquet") for name in names]
    with contextlib.redirect_stderr(io.StringIO()):
        return [str(file.with_suffix("")) for file in files_of_split(files, split, subset)]


class SplitTests(unittest.TestCase):
    def test_files_of_other_splits_are_skipped(self):
        for train, other in [
            ("data/train-00000-of-00001", "data/test-00000-of-00001"),
            ("data/train-00000-of-00001-a1b2", "data/testmini-00000-of-00001"),
            ("data/train-00000-of-00001", "data/train_extra-00000-of-00001"),
            ("default/train/0000", "default/validation/0000"),
            ("train/part-00000-of-00002", "test/part-00000-of-00002"),
            ("vqa_Train2014", "vqa_val2014"),
            ("training", "holdout"),
        ]:
            for split in (None, "train"):
                self.assertEqual(chosen([train, other], split), [train])

    def test_a_split_is_found_by_its_name_or_another_spelling(self):
        names = ["train", "val", "testmini-00000-of-00001"]
        self.assertEqual(chosen(names, "validation"), ["val"])
        self.assertEqual(chosen(names, "val"), ["val"])
        self.assertEqual(chosen(names, "testmini"), names[2:])

    def test_files_of_one_split_need_no_flag(self):
        self.assertEqual(chosen(["a", "contest"]), ["a", "contest"])
        self.assertEqual(chosen(["a", "b"], "train"), ["a", "b"])
        self.assertEqual(chosen(["test"]), ["test"])

    def test_a_subset_is_a_subfolder(self):
        self.assertEqual(chosen(["a/train", "b/train", "b/test"], subset="b"), ["b/train"])

    def test_a_missing_split_or_subset_is_an_error(self):
        for names, split, subset in [
            (["test"], "train", None),
            (["a", "b"], "test", None),
            (["test", "val"], None, None),
            (["a/train"], None, "b"),
        ]:
            with self.assertRaises(DatasetError):
                chosen(names, split, subset)


if __name__ == "__main__":
    unittest.main()
