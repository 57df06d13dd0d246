"""Tests of how the PyTorch engine prepares images ahead, and caches their features."""

import importlib.util
import os
import tempfile
import unittest
from unittest import mock

from comd._engine import errors
from engine_calls import (
    EXAMPLES,
    IMAGES,
    gradient,
    load_for_training,
    model_folders,
    question,
    relative_error,
    start,
)
from support import needs

if importlib.util.find_spec("peft"):
    import torch

    from comd._engine.images import given


@needs("peft")
class ImageTests(unittest.TestCase):
    def setUp(self):
        self.files = dict(IMAGES)
        self.requested = []
        self.server = start(torch.device("cpu"), self.request)
        self.cache = {"folder": self.enterContext(tempfile.TemporaryDirectory())}

    def request(self, names):
        self.requested += names
        return given({name: self.files[name] for name in names if name in self.files})(names)

    def count_encodings(self):
        calls = []
        encoder = self.server.batcher.model.network.get_encoder("image")
        encoder.register_forward_hook(lambda *_: calls.append(None))
        return calls

    def test_a_second_epoch_needs_neither_the_files_nor_the_encoder(self):
        for family in model_folders():
            for trains_projector in (False, True):
                with self.subTest(family, trains_projector=trains_projector):
                    options = {"cache": self.cache, "trains_projector": trains_projector}
                    load_for_training(self.server, family, **options)
                    _, first = gradient(self.server)
                    self.requested.clear()
                    encodings = self.count_encodings()
                    self.assertTrue(torch.equal(gradient(self.server)[1], first))
                    self.assertEqual(self.requested, [])
                    # These families rearrange their projector's output.
                    is_repeated = trains_projector and family in ("qwen2_5_vl", "lfm2_vl")
                    self.assertEqual(bool(encodings), is_repeated)
        self.assertEqual(os.listdir(self.cache["folder"]), [])

    def answer(self, text, image):
        request = {"messages": question(text, image), "max_tokens": 3}
        return self.server.generate([request], IMAGES, [])

    def test_a_later_question_about_an_image_gets_the_same_answer_without_the_encoder(self):
        for family, folder in model_folders().items():
            with self.subTest(family):
                self.server.load(folder, "f32")
                expected = self.answer("how many?", "first")
                self.server.load(folder, "f32")
                self.answer("what is it?", "first")
                encodings = self.count_encodings()
                self.assertEqual(self.answer("how many?", "first"), expected)
                self.assertEqual(encodings, [])

    def test_inference_forgets_the_least_recently_used_image(self):
        self.server.load(model_folders()["smolvlm"], "f32")
        self.answer("what?", "first")
        cache = self.server.batcher.encoder.cache
        cache.bytes_max = cache.size * 3 // 2
        encodings = self.count_encodings()
        for image in ("second", "second", "first"):
            self.answer("what?", image)
        self.assertEqual(len(encodings), 2)
        self.assertLessEqual(cache.size, cache.bytes_max)

    def test_a_cached_encoder_gives_the_projector_the_gradient_of_a_whole_pass(self):
        for family in model_folders():
            with self.subTest(family):
                load_for_training(self.server, family, cache=self.cache)
                gradient(self.server)
                self.server.shared_weights *= 1.5
                _, cached = gradient(self.server)
                encoder = self.server.batcher.encoder
                encoder.cache = None
                encoder.with_features = lambda opening: opening
                self.assertLess(relative_error(cached, gradient(self.server)[1]), 1e-5)

    def test_a_full_cache_says_so_and_changes_no_gradient(self):
        load_for_training(self.server, "smolvlm", cache=self.cache | {"bytes_max": 100})
        with self.assertLogs(errors.notices) as logs:
            _, first = gradient(self.server)
        self.assertIn("encoded in every epoch", logs.output[0])
        self.assertTrue(torch.equal(gradient(self.server)[1], first))

    def test_the_cache_stops_when_others_have_used_half_of_the_free_disk(self):
        with mock.patch("shutil.disk_usage") as usage, self.assertLogs(errors.notices):
            usage.return_value.free = 10**9
            load_for_training(self.server, "smolvlm", cache=self.cache)
            usage.return_value.free = 10**9 // 3
            gradient(self.server)
        self.assertEqual(self.server.batcher.encoder.cache.size, 0)

    def test_the_images_of_the_next_step_are_requested_before_the_decoder_runs(self):
        load_for_training(self.server, "smolvlm")
        decoder = self.server.batcher.model.network.get_decoder()
        decoder.register_forward_pre_hook(lambda *_: self.requested.append("decoder"))
        later = {"messages": question("what?", "second"), "answer": "so"}
        gradient(self.server, EXAMPLES[:1], upcoming=[later["messages"]])
        gradient(self.server, [later])
        self.assertEqual(self.requested, ["first", "second", "decoder", "decoder"])

    def test_an_image_that_has_gone_to_another_worker_is_dropped(self):
        load_for_training(self.server, "smolvlm")
        gradient(self.server, EXAMPLES[:1], upcoming=[question("what?", "second")])
        for is_kept in (True, False):
            gradient(self.server, EXAMPLES[:1])
            self.assertEqual(bool(self.server.batcher.encoder.begun), is_kept)

    def test_an_unreadable_image_fails_only_its_own_step(self):
        load_for_training(self.server, "smolvlm")
        del self.files["second"]
        later = {"messages": question("what?", "second"), "answer": "so"}
        gradient(self.server, EXAMPLES[:1], upcoming=[later["messages"]])
        self.assertRaises(errors.UnreadableImageError, gradient, self.server, [later])
