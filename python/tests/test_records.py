"""Tests of how a row of a dataset becomes a record."""

import pathlib
import tempfile
import unittest

from comd._datasets import record

FIRST, SECOND = "00000/00000000-0.png", "00000/00000000-1.png"


def image(content):
    return {"bytes": b"\x89PNG" + content, "path": None}


class RecordTests(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "images"

    def test_images_inside_messages_keep_their_places_and_their_questions(self):
        def row(one, other):
            parts = [
                {"type": "image", "text": None, "image": one},
                {"type": "text", "text": "Is it darker than this?", "image": None},
                {"type": "image", "text": None, "image": other},
            ]
            return {"messages": [{"role": "user", "content": parts}]}

        written = record(row(image(b"1"), image(b"2")), self.folder, 0)
        self.assertEqual(written, row(FIRST, SECOND) | {"images": [FIRST, SECOND]})
        self.assertEqual((self.folder / SECOND).read_bytes(), b"\x89PNG2")

    def test_text_beside_an_image_is_kept(self):
        written = record({"page": {"scan": image(b"1"), "title": "Index"}}, self.folder, 0)
        self.assertEqual(written, {"page": {"scan": FIRST, "title": "Index"}, "image": FIRST})

    def test_columns_of_images_are_listed_once(self):
        row = {"left": image(b"1"), "more": [image(b"2"), None], "tags": [], "sound": b"RIFF"}
        self.assertEqual(record(row, self.folder, 0), {"tags": [], "images": [FIRST, SECOND]})

    def test_a_column_of_paths_is_kept_unless_it_is_empty(self):
        self.assertEqual(record({"images": ["a.png"]}, self.folder, 0), {"images": ["a.png"]})
        self.assertEqual(record({"images": []}, self.folder, 0), {})
