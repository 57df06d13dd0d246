"""Whole runs with the PyTorch engine on the CPU, with real processes and tiny random students."""

import collections
import contextlib
import functools
import importlib.util
import io
import json
import os
import pathlib
import re
import shutil
import signal
import tempfile
import unittest
import urllib.error
import urllib.request

import altered_engine
import comd
import launcher
from altered_engine import pause_after, read_calls
from support import CHOICES, PROMPT, needs, thorough

if importlib.util.find_spec("peft"):
    import safetensors.torch
    import torch
    from PIL import Image

    import tiny_models

SMOLVLM = launcher.TOP / "Tests/Fixtures/Transformer/smolvlm"
TIMEOUT = 1200


@functools.cache
def shared():
    """A folder with the tutorial's images and the tiny models, and the URL of a teacher."""
    folder = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    launcher.call("comd", "shapes", "tutorial", "--out", folder)
    tiny_models.save_all(folder)
    servers = unittest.enterModuleContext(launcher.Run(shutil.which("comd"), folder))
    return folder, servers.serve(folder / "teacher")


def processes_with(variable):
    """The command lines of the processes that have this text in their environment."""
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if variable.encode() in (process / "environ").read_bytes():
                found.append((process / "cmdline").read_text())
    return found


def load_as_in_card(folder):
    """The variables that the code of a model card defines."""
    card = {"THIS_FOLDER": str(folder)}
    exec(re.search(r"```python\n(.*?)```", (folder / "README.md").read_text(), re.S)[1], card)
    return card


@needs("peft")
class RunTestCase(unittest.TestCase):
    def setUp(self):
        self.files, self.teacher = shared()
        self.images = self.files / "new-photos"

    def new_run(self, student=SMOLVLM, resolution="auto", **sections):
        """A task of 30 steps."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        run = launcher.Run(shutil.which("comd"), folder)
        self.addCleanup(self.stop_and_require_no_child, run)
        control, bulk = (f"tcp://127.0.0.1:{port}" for port in launcher.free_ports(2))
        config = {
            "device": "torch-cpu",
            "coordinator": {"control": control, "bulk": bulk, "dashboard": "none"},
            "models": {
                "teacher": {"endpoint": self.teacher, "model": "teacher"},
                "student": {"path": str(student), "resolution": resolution},
            },
            "data": {"images": str(self.images), "validation_size": 10},
            "task": {"prompt": PROMPT, "choices": CHOICES},
            "finetune": {"batch_size": 3, "virtual_ranks": 3, "min_steps": 0},
        }
        config = {key: value for key, value in (config | sections).items() if value is not None}
        run.config.write_text(json.dumps(config))
        return run

    def stop_and_require_no_child(self, run):
        run.stop()
        run.start("clock", "sleep", TIMEOUT)
        marker = f"COMD_PYTHON={run.folder}"
        with run:
            run.wait_until("the children's exit", lambda: not processes_with(marker), name="clock")

    def start_local(self, run, engine=altered_engine.Recording, **variables):
        environment = altered_engine.environment(engine, run.folder) | variables
        run.start_local(1, "--threads", 1, env=environment)

    def start_worker(self, run, name, engine=altered_engine.Recording):
        arguments = ["--access", run.access(name), "--dir", run.folder / name, "--threads", 1]
        environment = altered_engine.environment(engine, run.folder)
        run.start(name, run.comd, "worker", *arguments, "--device", "torch-cpu", env=environment)

    def start_cluster(self, run, engines):
        """Starts a worker for each engine, and holds back training until all are ready for it."""
        run.init(workers=len(engines))
        pause_after(run.folder, 0)
        run.start_coordinator()
        names = [f"w{number}" for number in range(1, len(engines) + 1)]
        for name, engine in zip(names, engines, strict=True):
            self.start_worker(run, name, engine)
        for name in names:
            run.wait_for_log(name, "ready at step 0", TIMEOUT)
        pause_after(run.folder, None)

    def run_until(self, run, calls):
        pause_after(run.folder, calls)
        run.wait_until(f"{calls} gradients", lambda: len(read_calls(run.folder)) >= calls, TIMEOUT)


class FamilyTests(RunTestCase):
    def test_other_families_are_trained_resumed_and_loaded_by_peft(self):
        # A limited student gets an image processor that comd has written.
        self.train_families({"qwen2_5_vl": 24, "qwen3_5": "auto", "llava_1_5": "auto"})

    @thorough
    def test_so_are_the_remaining_families(self):
        self.train_families({"gemma4": "auto", "lfm2_vl": "auto"})

    def train_families(self, resolutions):
        runs = {
            family: self.new_run(
                self.files / family,
                resolution,
                task={"prompt": PROMPT},
                max_new_tokens={"answer": 8},
            )
            for family, resolution in resolutions.items()
        }
        for run in runs.values():
            pause_after(run.folder, 20)
            self.start_local(run)
        for run in runs.values():
            self.run_until(run, 20)
            run.kill("coordinator")
            pause_after(run.folder, None)
            self.start_local(run)
        for family, run in runs.items():
            with self.subTest(family):
                report = run.finish(TIMEOUT)
                self.assertEqual(run.log().count("passed the self-test"), 1)
                self.assertFalse(report["torch"]["bit_identical"] or report["torch"]["verified"])
                tuning = report["iterations"][0]["tuning"]
                self.assertLess(tuning["loss_last"], tuning["loss_first"])
                self.assert_peft_agrees(run)
                self.assert_vllm_takes(run.dir / "student")
                if family == "qwen3_5":
                    self.assert_merged_model_agrees(run)

    def assert_vllm_takes(self, adapter):
        """The rules of vllm/lora/peft_helper.py and utils.py, and its default limit on the rank."""
        config = json.loads((adapter / "adapter_config.json").read_text())
        refused = ["modules_to_save", "use_dora", "lora_bias", "alora_invocation_tokens"]
        refused += ["layer_replication", "use_bdlora", "use_qalora"]
        self.assertEqual([key for key in refused if config.get(key)], [])
        self.assertEqual((config["bias"], config["init_lora_weights"]), ("none", True))
        self.assertLessEqual(config["r"], 16)
        for name in safetensors.torch.load_file(adapter / "adapter_model.safetensors"):
            self.assertRegex(name, r"^base_model\.model\..*_model\..*\.lora_[AB]\.weight$")

    def assert_merged_model_agrees(self, run):
        merged = run.folder / "merged"
        export = ["comd", "export", "--dir", run.dir, "--out", merged]
        launcher.call(*export, env=comd._process.environment())
        self.assertEqual(list(merged.glob("adapter*")), [])

        def logits(folder):
            card = load_as_in_card(folder)
            with torch.no_grad():
                return card["model"](**card["processor"](text="what?", return_tensors="pt")).logits

        torch.testing.assert_close(logits(merged), logits(run.dir / "student"), atol=1e-4, rtol=0)

    def assert_peft_agrees(self, run):
        student = run.dir / "student"
        out = run.folder / "answers.jsonl"
        with contextlib.redirect_stderr(io.StringIO()):
            predictions = comd.predict(student, self.images, out=out, device="torch-cpu")[:8]
        card = load_as_in_card(student)
        model, processor = card["model"], card["processor"]

        def answer(prediction):
            with Image.open(self.images / prediction.image) as image:
                parts = [{"type": "image", "image": image.convert("RGB")}]
            messages = [{"role": "user", "content": [*parts, {"type": "text", "text": PROMPT}]}]
            inputs = processor.apply_chat_template(
                messages,
                add_generation_prompt=True,
                tokenize=True,
                return_dict=True,
                return_tensors="pt",
            )
            with torch.no_grad():
                tokens = model.generate(**inputs, max_new_tokens=8, do_sample=False)
            new_tokens = tokens[0, inputs["input_ids"].shape[1] :]
            return processor.decode(new_tokens, skip_special_tokens=True).strip()

        expected = [prediction.answer.strip() for prediction in predictions]
        self.assertEqual(list(map(answer, predictions)), expected)
        with model.disable_adapter():
            self.assertNotEqual(list(map(answer, predictions)), expected)


class LoopTests(RunTestCase):
    def test_a_local_teacher_trains_a_student_that_both_engines_use(self):
        data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        launcher.sample_shapes("comd", data, count=12, questions=2, captions=16, evaluation=1)
        teacher = shutil.copytree(self.files / "qwen2_5_vl", data / "teacher")
        # The prompts of the judge and the augmentor need a longer context.
        config = (teacher / "config.json").read_text()
        (teacher / "config.json").write_text(config.replace('ings": 512', 'ings": 4096'))
        run = self.new_run(
            models={"teacher": {"path": str(teacher)}, "student": {"path": str(SMOLVLM)}},
            data={name: str(data / f"{name}.json") for name in ("instructions", "captions")}
            | {"images": str(data / "images")},
            task=None,
            method={"iterations": 2, "scores": "preference", "answers_per_request": 1},
            max_new_tokens={"answer": 8, "judge": 8, "instruction": 8},
            finetune={"min_steps": 20, "learning_rate": 0.01},
        )
        self.start_local(run)
        self.assertEqual(len(run.finish(TIMEOUT)["iterations"]), 2)
        for phase in ("pretraining", "judge-check", "augmenting 1", "fine-tuning 2"):
            self.assertIn(f"phase: {phase}", run.log())

        def answer(model, *options):
            question = ["--image", self.images / "001.png", "--prompt", "what is it?"]
            limits = ["--max-new-tokens", 16, "--precision", "f32"]
            command = ["comd", "generate", "--model", model, *question, *limits, *options]
            return launcher.call(*command, env=comd._process.environment()).stdout

        student = run.dir / "student"
        self.assertEqual(answer(student, "--device", "torch-cpu"), answer(student))
        self.assertNotEqual(answer(SMOLVLM), answer(student))

    def test_the_server_answers_and_refuses_what_the_engine_cannot_do(self):
        run = self.new_run()
        command = ["serve", self.files / "gemma4", "--port=0", "--device=torch-cpu"]
        environment = altered_engine.environment(altered_engine.Recording, run.folder)
        run.start("server", run.comd, *command, env=environment)
        run.wait_for_log("server", "/v1", TIMEOUT)
        url = re.search(r"http://\S+/v1", run.log("server"))[0] + "/chat/completions"

        def ask(**fields):
            body = {"messages": [{"role": "user", "content": "hi"}], "max_tokens": 3} | fields
            headers = {"Content-Type": "application/json"}
            request = urllib.request.Request(url, json.dumps(body).encode(), headers)
            with urllib.request.urlopen(request) as response:
                return json.load(response)

        self.assertEqual(ask(temperature=0)["usage"]["completion_tokens"], 3)
        with self.assertRaises(urllib.error.HTTPError) as refusal:
            ask(response_format={"type": "json_object"})
        self.assertIn(b"response_format: the PyTorch engine does not", refusal.exception.read())


class FaultTests(RunTestCase):
    def test_three_workers_that_fail_end_with_the_weights_of_one(self):
        alone = self.new_run()
        self.start_local(alone)
        run = self.new_run()
        self.start_cluster(run, 3 * [altered_engine.Recording])

        self.run_until(run, 20)
        os.kill(read_calls(run.folder)[-1]["process"], signal.SIGKILL)
        self.run_until(run, 40)
        run.kill("w1")
        self.run_until(run, 60)
        run.kill("coordinator")
        run.start_coordinator()
        pause_after(run.folder, None)

        self.assertEqual(
            run.finish(TIMEOUT)["student"]["weights_sha256"],
            alone.finish(TIMEOUT)["student"]["weights_sha256"],
        )
        logs = "".join(run.log(name) for name in ("w1", "w2", "w3"))
        self.assertRegex(logs, "the PyTorch engine was killed.* Restarting it")
        self.assertGreaterEqual(len({call["process"] for call in read_calls(run.folder)}), 3)

    @thorough
    def test_noise_and_a_nan_exclude_nobody_but_another_layout_does(self):
        run = self.new_run()
        self.start_cluster(run, [*2 * [altered_engine.Noisy], altered_engine.OtherLayout])
        steps = run.finish(TIMEOUT)["iterations"][0]["tuning"]["steps"]
        self.assertEqual(run.log().count("not finite. Computing it again"), 1)
        self.assertEqual(re.findall(r"continues without (w\d), whose", run.log()), ["w3"])
        self.assertRegex(re.findall(r"has \d members?.*", run.log())[-1], "has 2 members; new: w")
        # The coordinator compares the members' final weights.
        self.assertNotIn("were exported, but", run.log())
        seen = collections.defaultdict(set)
        for call in read_calls(run.folder):
            if call["engine"] == "Noisy":
                seen[call["process"]].add(call["weights"])
        first, second = seen.values()
        self.assertGreater(len(first & second), 10)
        self.assertLessEqual(len(first | second), steps)

    @thorough
    def test_a_hung_child_is_replaced_and_an_overlong_sample_is_skipped(self):
        labels = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "labels.jsonl")
        lines = [{"image": f"{index:03}.png", "label": "sand"} for index in range(100)]
        for line in lines[:12]:
            line["label"] = 200 * "sand "
        labels.write_text("".join(json.dumps(line) + "\n" for line in lines))
        task = {"prompt": PROMPT, "labels": str(labels)}
        run = self.new_run(self.files / "lfm2_vl", task=task, max_new_tokens={"answer": 8})
        self.start_local(run, altered_engine.HangingOnce, COMD_DEVICE_TIMEOUT="10")
        run.finish(TIMEOUT)
        self.assertRegex(
            run.log(), "w1 says: .* no progress in `gradient` for 10 s.* Restarting it"
        )
        self.assertRegex(run.log(), "an answer is skipped, because .* the context length is 512")
        self.assertRegex(run.log(), r"step \d+ has skipped 1 answer, which the model cannot")

    def test_a_lack_of_memory_ends_the_run_with_its_remedy(self):
        run = self.new_run()
        self.start_local(run, altered_engine.OutOfMemory)
        self.assertEqual(run.processes["coordinator"].wait(TIMEOUT), 1)
        self.assertRegex(run.log().splitlines()[-1], "error: .* does not fit on the device. Use a")


class PlacementTests(RunTestCase):
    @thorough
    def test_a_step_uploads_the_weights_once_and_downloads_a_gradient_for_each_rank(self):
        run = self.new_run()
        self.start_local(run, altered_engine.Simulated)
        run.finish(TIMEOUT)
        lines = (run.folder / "transfers").read_text().splitlines()
        calls = [json.loads(line) for line in lines[: 3 * 20]]
        self.assertEqual([call["uploads"] for call in calls], 20 * [1, 0, 0])
        self.assertEqual([call["downloads"] for call in calls], 20 * [1, 1, 1])
        # An image's features go to the cache.
        for call in calls:
            self.assertLess(call["other_downloaded_values"], 100 + 10_000 * call["encoded"])

    def test_each_gpu_gets_a_worker_and_a_rank(self):
        run = self.new_run(device="cuda", finetune={"min_steps": 0})
        environment = altered_engine.environment(altered_engine.TwoGPUs, run.folder)
        command = ["run", "--config", run.config, "--dir", run.dir]
        run.start("coordinator", run.comd, *command, env=environment)
        run.finish(TIMEOUT)
        self.assertEqual(
            sorted(path.name for path in run.folder.glob("trained on *")),
            ["trained on cuda:0 in bf16", "trained on cuda:1 in bf16"],
        )
        self.assertIn("finetune.virtual_ranks: 2", (run.dir / "cluster.yaml").read_text())
