"""Tests of the PyTorch engine's plan for its device's memory."""

import importlib.util
import itertools
import pathlib
import tempfile
import unittest
from unittest import mock

from comd._engine import errors
from engine_calls import gradient, load_for_training, question, relative_error, start
from support import needs

if importlib.util.find_spec("peft"):
    import torch
    import transformers
    from torch._subclasses.fake_tensor import FakeTensorMode

    import tiny_models
    from comd._engine import memory, models
    from comd._engine.rows import Shape, shape_of

GIB = 2**30
# About an image, as in a default run.
ANSWERS = 15
EXAMPLES = [
    {"messages": question(f"{number} is what?", name), "answer": "a ring"}
    for number in range(ANSWERS)
    for name in ("first", "second")
]


def qwen3_vl_2b():
    text = {"hidden_size": 2048, "intermediate_size": 6144, "num_hidden_layers": 28}
    text |= {"num_attention_heads": 16, "num_key_value_heads": 8, "vocab_size": 151936}
    vision = {"depth": 24, "hidden_size": 1024, "intermediate_size": 4096, "out_hidden_size": 2048}
    return transformers.Qwen3VLConfig(
        text_config=text,
        vision_config=vision | {"deepstack_visual_indexes": [5, 11, 17]},
        tie_word_embeddings=True,
    )


def llava_1_5_7b():
    """The defaults of transformers are this model's."""
    return transformers.LlavaConfig()


def peak_bytes(work):
    """The most that PyTorch has allocated at once during `work`."""
    with torch.profiler.profile(profile_memory=True) as profile:
        work()
    events = [
        each for each in profile.profiler.kineto_results.events() if each.name() == "[memory]"
    ]
    events.sort(key=lambda event: event.start_ns())
    return max(itertools.accumulate(event.nbytes() for event in events))


@needs("peft")
class PlanTests(unittest.TestCase):
    def setUp(self):
        self.server = start(torch.device("cpu"))

    def plan_without_storage(self, config):
        def load_network(_, device, dtype):
            with torch.device("meta"):
                network = transformers.AutoModelForImageTextToText.from_config(config, dtype=dtype)
            return network.requires_grad_(False)

        with (
            tempfile.TemporaryDirectory() as folder,
            mock.patch.object(models, "load_processor", return_value=tiny_models.llava_1_5()[0]),
            mock.patch.object(models, "load_network", load_network),
        ):
            options = models.TrainingOptions(rank=16, alpha=32, trains_projector=False)
            model = models.Model(pathlib.Path(folder), torch.device("cpu"), "bf16", options)
        # Unlike meta tensors, fake ones get the fused attention and the autocast of a real device.
        with FakeTensorMode():
            fakes = {}
            for module in model.network.modules():
                for tensors in (module._parameters, module._buffers):
                    for name, value in tensors.items():
                        if value is not None:
                            fake = torch.empty(value.shape, dtype=value.dtype)
                            tensors[name] = fakes.setdefault(
                                value, fake.requires_grad_(value.requires_grad)
                            )
            return memory.plan(model)

    def test_a_default_step_of_a_large_model_fits_into_24_gib(self):
        # A turn has 25 tokens, of which 5 are the answer's.
        for config, image_tokens, weights in [(qwen3_vl_2b, 1000, 4), (llava_1_5_7b, 576, 13.2)]:
            with self.subTest(config.__name__):
                plan = self.plan_without_storage(config())
                self.assertAlmostEqual(plan.weights / GIB, weights, delta=0.3)
                step = Shape(rows=2, width=image_tokens + 25 * ANSWERS, outputs=2 * 5 * ANSWERS)
                self.assertLess(plan.training(step, uses_checkpointing=False), 24 * GIB)
                # Without autocast, LLaVA keeps 8.4 MiB of a token, and Qwen 4.1.
                self.assertLess(plan.per_token / 2**20, 5.5 if config is llava_1_5_7b else 2.8)

    def test_the_plan_is_within_a_fifth_of_the_measured_memory(self):
        families = ("smolvlm", "qwen3-vl", "gemma3-vision", "llava_1_5", "qwen3_5")
        for family, precision in itertools.product(families, ("f32", "bf16")):
            with self.subTest(family, precision=precision):
                load_for_training(self.server, family, precision, {"folder": tempfile.gettempdir()})
                batcher = self.server.batcher
                gradient(self.server, EXAMPLES)
                with mock.patch.object(batcher, "logprobs", wraps=batcher.logprobs) as logprobs:
                    measured = peak_bytes(lambda: gradient(self.server, EXAMPLES))
                shapes = [shape_of(call.args[0]) for call in logprobs.call_args_list]
                planned = max(batcher.plan.training(shape, False) for shape in shapes)
                self.assertAlmostEqual((planned - batcher.plan.weights) / measured, 1, delta=0.2)

    def test_a_small_budget_is_kept_without_running_out_of_memory(self):
        load_for_training(
            self.server,
            "qwen2_5_vl",
            trains_projector=False,
            cache={"folder": tempfile.gettempdir()},
        )
        batcher = self.server.batcher
        _, expected = gradient(self.server, EXAMPLES)
        room = peak_bytes(lambda: gradient(self.server, EXAMPLES)) * 0.7
        batcher.budget = batcher.plan.weights + room
        self.assertLess(peak_bytes(lambda: gradient(self.server, EXAMPLES)), 1.2 * room)
        self.assertLess(relative_error(self.server.shared_gradient, expected), 1e-5)
        self.assertFalse(batcher.model.uses_checkpointing)

        # Several answers would still fit, but not all about an image.
        batcher.budget = batcher.plan.weights + room / 2
        with self.assertLogs(errors.notices) as logs:
            self.assertLess(relative_error(gradient(self.server, EXAMPLES)[1], expected), 1e-5)
        self.assertIn("gradient checkpointing is on", logs.output[0])
