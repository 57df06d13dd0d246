"""Tests of the rows in which the PyTorch engine's sequences share their image's tokens."""

import importlib.util
import random
import unittest

from comd._engine import errors
from engine_calls import (
    EXAMPLES,
    IMAGES,
    NATIVE_FAMILIES,
    gradient,
    load_for_training,
    question,
    relative_error,
    start,
)
from support import needs

if importlib.util.find_spec("peft"):
    import torch

    from comd._engine import rows
    from comd._engine.openings import Encoded, Opening

ANSWERED = [{"role": "assistant", "content": [{"type": "text", "text": "a ring"}]}]
# A follow-up, a repeated question, another image, two images, and questions without one.
BRANCHING = [
    *EXAMPLES,
    {"messages": [*EXAMPLES[0]["messages"], *ANSWERED, *question("and why?")], "answer": "so"},
    {"messages": question("what is it?", "first"), "answer": "a ring of light"},
    {"messages": question("how many are left?", "first"), "answer": "none at all"},
    {"messages": question("where?", "second"), "answer": "here"},
    {"messages": question("which is darker?", "second", "first"), "answer": "the second"},
    {"messages": question("what do cows make?"), "answer": "milk"},
]


@needs("peft")
class SharingTests(unittest.TestCase):
    def setUp(self):
        self.server = start(torch.device("cpu"))

    def record_shapes(self):
        shapes = []
        layer = self.server.batcher.model.network.get_decoder().layers[0]
        layer.register_forward_hook(lambda _, __, output: shapes.append(tuple(output.shape[:2])))
        return shapes

    def separate_gradient(self):
        return sum(gradient(self.server, [example])[1] for example in BRANCHING)

    def test_a_shared_image_gives_the_gradient_of_separate_rows(self):
        for family in [*NATIVE_FAMILIES, "qwen2_5_vl", "llava_1_5", "gemma4"]:
            with self.subTest(family):
                load_for_training(self.server, family)
                _, shared = gradient(self.server, BRANCHING)
                self.assertEqual(self.server.batcher.shares_rows, {True: True, False: True})
                self.assertLess(relative_error(shared, self.separate_gradient()), 1e-4)
                shapes = self.record_shapes()
                gradient(self.server, BRANCHING)
                self.assertEqual(sum(count for count, _ in shapes), 4)

    def test_a_model_that_mixes_branches_gets_separate_rows_and_says_so(self):
        for family in ("qwen3_5", "lfm2_vl"):
            for precision in ("bf16", "f32"):
                with self.subTest(family, precision=precision):
                    load_for_training(self.server, family, precision)
                    with self.assertLogs(errors.notices) as logs:
                        _, found = gradient(self.server, BRANCHING)
                    self.assertIn("each repeats its image's tokens", logs.output[0])
                    self.assertEqual(self.server.batcher.shares_rows, {True: False, False: False})
            self.assertLess(relative_error(found, self.separate_gradient()), 1e-4)

    def test_rounding_in_bf16_is_not_taken_for_mixed_branches(self):
        for family in NATIVE_FAMILIES:
            with self.subTest(family):
                load_for_training(self.server, family, "bf16")
                gradient(self.server, EXAMPLES[:2])
                self.assertEqual(self.server.batcher.shares_rows, {True: True})

    def test_many_choices_take_one_row(self):
        load_for_training(self.server, "qwen2_5_vl")
        choices = [f"{number} rings" for number in range(30)]
        request = {
            "messages": question("?", "first"),
            "choices": choices,
            "scores_all_tokens": True,
        }

        def logprobs():
            (scores,) = self.server.score([request], IMAGES)
            return torch.tensor([sum(each) for each in scores["value"]["logprobs"]])

        logprobs()
        shapes = self.record_shapes()
        shared = logprobs()
        self.assertEqual([count for count, _ in shapes], [1])
        self.server.batcher.shares_rows[True] = False
        self.assertLess(relative_error(shared, logprobs()), 1e-5)
        self.assertEqual(sum(count for count, _ in shapes), 1 + len(choices))


@needs("peft")
class PackingTests(unittest.TestCase):
    def test_a_token_has_exactly_its_sequence_as_its_ancestors(self):
        for seed in range(200):
            generator = random.Random(seed)
            limit = generator.randint(1, 40)
            sequences = []
            for number in range(generator.randint(1, 12)):
                opening = Opening(generator.choice("ab"), [], {}, {}, None, True)
                tokens = [0, *generator.choices(range(3), k=generator.randint(0, 6))]
                sequences.append(Encoded(number, opening, {"input_ids": tokens}, len(tokens)))

            def fits(shape, limit=limit):
                return shape.tokens <= limit

            batches = rows.micro_batches(rows.shared_rows(sequences, fits), fits, padding_max=0.25)
            found = {}
            for batch in batches:
                is_alone = len(batch) == len(batch[0].sequences) == 1
                self.assertTrue(is_alone or fits(rows.shape_of(batch)), seed)
                for row in batch:
                    for number, path in row.outputs.items():
                        last = path[-1]
                        ancestors = [each for each in range(last + 1) if last < row.ends[each]]
                        self.assertEqual(ancestors, path, seed)
                        self.assertEqual([row.depths[each] for each in path], [*range(len(path))])
                        found[number] = (row.opening, [row.per_token["input_ids"][i] for i in path])
            self.assertEqual(
                found, {each.number: (each.opening, each.tokens) for each in sequences}
            )
