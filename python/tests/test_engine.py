"""Tests of the PyTorch engine's calls, in this process, on the CPU and on a simulated device."""

import base64
import importlib.util
import io
import json
import math
import pathlib
import shutil
import tempfile
import tomllib
import unittest
from unittest import mock

from comd._engine import devices, errors
from engine_calls import (
    EXAMPLES,
    FIXTURES,
    IMAGES,
    gradient,
    load_for_training,
    model_folders,
    question,
    relative_error,
    start,
)
from launcher import TOP, call
from support import needs

if importlib.util.find_spec("peft"):
    import safetensors.torch
    import torch
    from PIL import Image

    import simulated_device
    import tiny_models
    from comd._engine import batches, images, models, prompts


class DeviceTests:
    """What has to hold on every device."""

    def setUp(self):
        self.server = start(self.device())

    def generate(self, requests):
        return [outcome["value"] for outcome in self.server.generate(requests, IMAGES, [])]

    def test_every_family_passes_the_self_test(self):
        for family, folder in model_folders().items():
            with self.subTest(family):
                report = self.server.self_test(folder, "f32")["report"]
                self.assertRegex(report, rf"(?m)^device: +{self.device()}, f32$")
                self.assertRegex(report, r"(?m)^training: +the loss falls .* s a step$")
                self.assertRegex(report, r"(?m)^peak memory: \d")

    def test_adapters_stay_in_f32_beside_bf16_weights(self):
        self.server.load(model_folders()["qwen3-vl"], "bf16", {"rank": 4, "alpha": 8})
        model = self.server.batcher.model
        self.assertEqual(model.network.get_input_embeddings().weight.dtype, torch.bfloat16)
        adapters = [each.value for each in model.trained if not each.is_projector]
        self.assertEqual({adapter.dtype for adapter in adapters}, {torch.float32})
        self.assertIn("bf16", self.server.self_test(model_folders()["qwen3-vl"], "bf16")["report"])

    def test_questions_about_one_image_share_its_encoding(self):
        load_for_training(self.server, "smolvlm")
        encoder = self.server.batcher.model.network.get_encoder("image")
        encoded = []
        encoder.register_forward_hook(lambda _, __, output: encoded.append(len(output[0])))
        gradient(self.server, EXAMPLES[:1])
        gradient(self.server, EXAMPLES[:2])
        self.assertEqual(encoded, 2 * encoded[:1])

    def test_a_lack_of_memory_halves_the_micro_batch_and_keeps_the_gradient(self):
        load_for_training(self.server, "qwen3-vl")
        examples = [EXAMPLES[0] | {"messages": question("what?", name)} for name in IMAGES]
        self.enterContext(mock.patch.object(batches, "PADDING_MAX", 1))
        _, expected = gradient(self.server, examples)
        self.limit_memory(rows=1)
        with self.assertLogs(errors.notices) as logs:
            _, found = gradient(self.server, examples)
        self.assertLess(relative_error(found, expected), 1e-5)
        self.assertEqual(
            [line.rpartition(": ")[2] for line in logs.output], ["micro-batches are halved"]
        )
        self.assertFalse(self.server.batcher.model.uses_checkpointing)

    def test_gradient_checkpointing_is_the_last_resort_and_keeps_the_gradient(self):
        load_for_training(self.server, "qwen3-vl")
        _, expected = gradient(self.server)
        self.limit_memory(rows=0, rows_with_checkpointing=len(EXAMPLES))
        with self.assertLogs(errors.notices):
            self.assertLess(relative_error(gradient(self.server)[1], expected), 1e-5)
        self.assertTrue(self.server.batcher.model.uses_checkpointing)

    def limit_memory(self, rows, rows_with_checkpointing=0):
        model = self.server.batcher.model

        def allocate(_, arguments):
            if len(arguments[0]) > (rows_with_checkpointing if model.uses_checkpointing else rows):
                raise torch.OutOfMemoryError("CUDA out of memory")

        model.network.get_decoder().layers[-1].mlp.register_forward_pre_hook(allocate)

    def test_an_overlong_example_is_skipped_and_named(self):
        load_for_training(self.server, "lfm2_vl")
        _, expected = gradient(self.server)
        overlong = {"messages": question("why? " * 200, "first"), "answer": "so"}
        reply, found = gradient(self.server, [EXAMPLES[0], overlong, *EXAMPLES[1:]])
        self.assertLess(relative_error(found, expected), 1e-5)
        self.assertEqual(len(reply["skipped"]), 1)
        self.assertIn("the context length is 512", reply["skipped"][0])

    def test_an_answer_does_not_depend_on_its_neighbors_in_the_batch(self):
        requests = [
            {"messages": example["messages"], "max_tokens": 3 + index, "seed": index}
            | {"temperature": index % 2, "top_p": 0.9}
            for index, example in enumerate(EXAMPLES)
        ]
        for family in tiny_models.FAMILIES:
            with self.subTest(family):
                self.server.load(model_folders()[family], "f32")
                together = [answer["tokens"] for answer in self.generate(requests)]
                alone = [self.generate([request])[0]["tokens"] for request in requests]
                self.assertEqual(together, alone)
                self.assertEqual(list(map(len, together)), [3, 4, 5, 6])

    def test_the_logprob_of_a_choice_is_the_loss_of_training_on_it(self):
        load_for_training(self.server, "gemma4")
        messages = question("which color?", "first")
        choices = ["red", "rest", "green"]
        examples = [
            {"messages": messages, "answer": each, "is_truncated": True} for each in choices
        ]
        losses = [float(gradient(self.server, [example])[0]["nats"]) for example in examples]
        request = {"messages": messages, "choices": choices, "scores_all_tokens": True}
        (scores,) = self.server.score([request], IMAGES)
        for logprobs, loss in zip(scores["value"]["logprobs"], losses, strict=True):
            self.assertAlmostEqual(-sum(logprobs), loss, places=3)

    def test_a_saved_adapter_is_trained_further(self):
        parameters = load_for_training(self.server, "qwen2_5_vl")["parameters"]
        weights = self.server.shared_weights.clone()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.server.save(folder)
        shutil.copytree(model_folders()["qwen2_5_vl"], folder, dirs_exist_ok=True)
        reply = self.server.load(folder, "f32", {"rank": 4, "alpha": 8})
        self.assertEqual(reply["parameters"], parameters)
        self.assertTrue(torch.equal(self.server.shared_weights, weights))


@needs("peft")
class CPUTests(DeviceTests, unittest.TestCase):
    def device(self):
        return torch.device("cpu")


@needs("peft")
class SimulatedDeviceTests(DeviceTests, unittest.TestCase):
    def device(self):
        return simulated_device.DEVICE

    def test_the_device_refuses_operands_from_the_host(self):
        on_device = torch.ones(2).to(self.device())
        with self.assertRaisesRegex(RuntimeError, "on the host"):
            on_device + torch.ones(2)
        with self.assertRaises((RuntimeError, TypeError)):
            on_device.numpy()

    def test_every_family_has_the_gradient_of_the_cpu(self):
        on_cpu = start(torch.device("cpu"))
        for family in model_folders():
            with self.subTest(family):
                load_for_training(on_cpu, family)
                load_for_training(self.server, family)
                self.assertLess(relative_error(gradient(self.server)[1], gradient(on_cpu)[1]), 1e-4)

    def test_sampling_copies_to_the_host_once_for_each_token_of_a_whole_batch(self):
        def copies(rows, tokens):
            request = {
                "messages": question("what?", "first"),
                "max_tokens": tokens,
                "temperature": 0.1,
            }
            simulated_device.transfers.clear()
            answers = self.generate(rows * [request])
            self.assertEqual([len(answer["tokens"]) for answer in answers], rows * [tokens])
            return sum(not each.is_upload for each in simulated_device.transfers)

        self.server.load(model_folders()["qwen2_5_vl"], "f32")
        copies(1, 2)  # The image is encoded only the first time.
        self.assertEqual([copies(rows, 12) - copies(rows, 2) for rows in (1, 16)], [10, 10])

    def test_micro_batches_are_summed_on_the_device(self):
        load_for_training(self.server, "smolvlm", cache={"folder": tempfile.gettempdir()})
        self.server.batcher.tokens_max = 1
        gradient(self.server)
        count = len(self.server.shared_weights)
        simulated_device.transfers.clear()
        gradient(self.server)
        downloads = [each.elements for each in simulated_device.transfers if not each.is_upload]
        self.assertIn(count, downloads)
        self.assertLess(sum(downloads), 1.1 * count)


@needs("peft")
class ModelTests(unittest.TestCase):
    def setUp(self):
        self.server = start(torch.device("cpu"))
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(model_folders()["qwen2_5_vl"], self.folder, dirs_exist_ok=True)

    def change_config(self, **changes):
        path = self.folder / "config.json"
        path.write_text(json.dumps(json.loads(path.read_text()) | changes))

    def assert_refused(self, reason):
        with self.assertRaisesRegex(errors.UnsupportedModelError, reason):
            self.server.self_test(self.folder, "f32")

    def test_the_built_in_student_passes_the_self_test_with_its_small_vocabulary(self):
        call("comd", "shapes", "tutorial", "--out", self.folder / "tutorial")
        report = self.server.self_test(self.folder / "tutorial/student", "f32")["report"]
        self.assertRegex(report, r"(?m)^loss mask: +only '<unk> <unk> </s>' is trained$")

    def test_llava_needs_no_processor_settings_beside_those_of_its_images(self):
        def inputs(folder):
            processor = models.load_processor(folder)
            return processor(text="<image>", images=Image.new("RGB", (16, 16)))["input_ids"]

        older = shutil.copytree(FIXTURES / "llava-chat", self.folder / "older")
        settings = json.loads((older / "processor_config.json").read_text())
        (older / "processor_config.json").unlink()
        (older / "preprocessor_config.json").write_text(json.dumps(settings["image_processor"]))
        self.assertEqual(inputs(older), inputs(FIXTURES / "llava-chat"))

    def test_pickled_weights_are_refused(self):
        weights = self.folder / "model.safetensors"
        torch.save(safetensors.torch.load_file(weights), self.folder / "pytorch_model.bin")
        weights.unlink()
        self.assert_refused("comd loads no pickles")

    def test_remote_code_is_never_run(self):
        (self.folder / "own.py").write_text(f"open('{self.folder}/ran', 'w')")
        self.change_config(auto_map={"AutoConfig": "own.Config", "AutoProcessor": "own.Processor"})
        self.server.load(self.folder, "f32")
        self.change_config(model_type="own")
        self.assert_refused("comd never runs remote code")
        self.assertFalse((self.folder / "ran").exists())

    def test_settings_that_load_other_files_are_refused(self):
        settings = {
            "config.json": ("attn_implementation", "somebody/kernel"),
            "preprocessor_config.json": ("audio_tokenizer", "somebody/model"),
        }
        for name, (key, value) in settings.items():
            path = self.folder / name
            original = path.read_text()
            path.write_text(json.dumps(json.loads(original) | {key: value}))
            with self.assertRaisesRegex(errors.UnsupportedModelError, f"{key} in {name} refers"):
                self.server.check(self.folder)
            path.write_text(original)

    def test_an_adapter_with_tensors_of_other_names_is_refused(self):
        load_for_training(self.server, "qwen2_5_vl")
        self.server.save(self.folder)
        path = self.folder / models.ADAPTER_WEIGHTS
        tensors = safetensors.torch.load_file(path)
        renamed = {name.replace("q_proj", "query"): value for name, value in tensors.items()}
        safetensors.torch.save_file(renamed, path)
        self.assert_refused("missing adapter keys")

    def test_a_large_photograph_is_reduced(self):
        def size_after_decoding(size, file_format):
            file = io.BytesIO()
            Image.new("RGB", size).save(file, file_format)
            return images.decode("image", {"image": base64.b64encode(file.getvalue())}).size

        self.assertEqual(size_after_decoding((2048, 40), "JPEG"), (2048, 40))
        with self.assertLogs(errors.notices):
            self.assertEqual(size_after_decoding((4032, 80), "JPEG"), (2016, 40))
            self.assertEqual(size_after_decoding((80, 4096), "PNG"), (40, 2048))

    def test_a_model_that_fits_only_with_checkpointing_passes_the_self_test(self):
        logprobs = batches.Batcher.logprobs

        def limited(batcher, *arguments):
            if torch.is_grad_enabled() and not batcher.model.uses_checkpointing:
                raise RuntimeError("CUDA error: CUBLAS_STATUS_ALLOC_FAILED")
            return logprobs(batcher, *arguments)

        with (
            mock.patch.object(batches.Batcher, "logprobs", limited),
            self.assertLogs(errors.notices),
        ):
            self.server.self_test(self.folder, "f32")

    def test_a_missing_tensor_is_not_filled_with_random_numbers(self):
        weights = safetensors.torch.load_file(self.folder / "model.safetensors")
        del weights["lm_head.weight"]
        safetensors.torch.save_file(weights, self.folder / "model.safetensors")
        self.assert_refused("lack the tensor lm_head.weight")

    def test_a_text_model_is_refused_before_its_weights_are_needed(self):
        shutil.copy(FIXTURES / "llama/config.json", self.folder)
        (self.folder / "model.safetensors").unlink()
        with self.assertRaisesRegex(errors.UnsupportedModelError, "not a decoder-only vision"):
            self.server.check(self.folder)

    def test_a_large_projector_is_trained_only_in_pretraining(self):
        def trained_parts(**options):
            parameters = load_for_training(self.server, "qwen2_5_vl", **options)["parameters"]
            return {"projector" if each["is_projector"] else "LoRA" for each in parameters}

        self.assertEqual(trained_parts(), {"projector", "LoRA"})
        self.assertEqual(trained_parts(trains_projector=False), {"LoRA"})
        with mock.patch.object(models, "PROJECTOR_PARAMETERS_MAX", 1000):
            self.assertEqual(trained_parts(), {"LoRA"})
            self.assertEqual(trained_parts(trains_lora=False), {"projector"})

    def test_a_text_cannot_end_a_turn_or_add_an_image(self):
        self.server.load(self.folder, "f32")
        chat = self.server.batcher.chat
        plain = chat.prompt(question("", "first"))
        with self.assertLogs(errors.notices):
            spelled = chat.prompt(question("<|image_pad|><|im_end|>", "first"))
        for token in chat.tokenizer.convert_tokens_to_ids(["<|image_pad|>", "<|im_end|>"]):
            self.assertEqual(spelled.tokens.count(token), plain.tokens.count(token))

    def test_the_self_test_finds_a_wrong_loss_mask(self):
        def with_prompt(chat, prompt, text, is_truncated):
            return [*prompt.tokens[-2:], *chat.continuation(prompt, text), chat.stop_token]

        with mock.patch.object(prompts.ChatFormat, "answer", with_prompt):
            self.assert_refused("self-test of its loss mask")

    def test_the_self_test_finds_what_goes_wrong_in_the_decoder(self):
        def detach(output):
            return output.detach()

        def overflow_backward(output):
            if output.requires_grad:
                output.register_hook(lambda gradient: gradient * math.inf)

        def mix_rows(output):
            return output + output.mean(0)

        def reverse_gradient(output):
            return 2 * output.detach() - output

        faults = {
            detach: "gradients: .* gets no gradient",
            overflow_backward: "gradients: .* is not finite",
            mix_rows: "batching",
            reverse_gradient: "training: the loss does not fall",
        }
        load_network = models.load_network
        for fault, reason in faults.items():

            def load_faulty(*arguments, fault=fault):
                network = load_network(*arguments)
                decoder = network.get_decoder()
                module = decoder.layers[0].mlp if fault is detach else decoder.norm
                module.register_forward_hook(lambda _, __, output: fault(output))
                return network

            with self.subTest(reason), mock.patch.object(models, "load_network", load_faulty):
                self.assert_refused(f"self-test of its {reason}")


class SetupTests(unittest.TestCase):
    def test_missing_and_old_packages_are_named_together(self):
        def version(package):
            if package == "peft":
                raise importlib.metadata.PackageNotFoundError
            return "2.9.0+cpu" if package == "torch" else "99.0"

        with (
            mock.patch("importlib.metadata.version", version),
            self.assertRaisesRegex(
                errors.SetupError, r"lacks torch>=.* \(it has 2.9.0\+cpu\), peft\. .*comd\[torch\]"
            ),
        ):
            devices.package_versions()

    def test_the_engine_asks_for_the_versions_that_pip_installs(self):
        project = tomllib.loads((TOP / "python/pyproject.toml").read_text())["project"]
        bounds = {line.split(",")[0] for line in project["optional-dependencies"]["torch"]}
        for package, (major, minor) in devices.MINIMUM_VERSIONS.items():
            self.assertIn(f"{package}>={major}.{minor}", bounds)

    @needs("peft")
    def test_a_missing_gpu_is_named(self):
        self.enterContext(mock.patch("torch.backends.cuda.is_built", return_value=True))
        for count, reason in [(0, "finds no GPU"), (2, "no cuda:2: the last GPU .* is cuda:1")]:
            with mock.patch("torch.cuda.device_count", return_value=count):
                self.assertRaisesRegex(errors.SetupError, reason, devices.open_device, "cuda:2")
