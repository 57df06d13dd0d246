"""The example for `engine.train`, with FSDP on two CPU processes, through a whole loop."""

import importlib.util
import json
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest

import launcher
from support import needs

if importlib.util.find_spec("trl"):
    import safetensors.torch
    import torch
    import transformers

    import tiny_models

TIMEOUT = 1200


@needs("trl")
class FSDPTests(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.run_ = self.enterContext(launcher.Run(shutil.which("comd"), self.folder))
        self.records = self.folder / "ranks.jsonl"

    def write_config(self):
        data, student = self.folder / "data", self.folder / "llava"
        launcher.sample_shapes("comd", data, count=24, questions=2, captions=1, evaluation=1)
        processor, config = tiny_models.llava_1_5()
        torch.manual_seed(0)
        transformers.AutoModelForImageTextToText.from_config(config).save_pretrained(student)
        processor.save_pretrained(student)
        example = (launcher.TOP / "Examples/engines/vllm-trl.yaml").read_text()
        arguments = " ".join(example.partition("Examples/engines/train.py")[2].split())
        wrapper = pathlib.Path(__file__).with_name("fsdp_on_cpus.py")
        command = (
            f"{sys.executable} -m torch.distributed.run --nproc-per-node 2 --master-addr 127.0.0.1 "
            f"--master-port {launcher.free_ports(1)[0]} {wrapper} "
            f"{self.records} {launcher.TOP}/Examples/engines/train.py --save-steps 10 {arguments}"
        )
        config = {
            "coordinator": {"dashboard": "none"},
            "models": {
                "teacher": {
                    "path": f"{launcher.TOP}/Models/shapes/teacher",
                    "chat_template": "plain",
                },
                "student": {"path": str(student), "resolution": "original"},
            },
            "data": {"instructions": f"{data}/instructions.json", "images": f"{data}/images"},
            "prompts": f"{launcher.TOP}/Examples/shapes/prompts",
            "method": {"iterations": 2, "turns": "split", "max_teacher_requests": "none"},
            "max_new_tokens": {"answer": 24, "judge": 8, "instruction": 32},
            "finetune": {"batch_size": 2, "learning_rate": 3e-3, "num_train_epochs": 3},
            "engine": {"train": command},
        }
        self.run_.config.write_text(json.dumps(config))
        return student

    def start(self):
        return self.run_.start_local(1, env=os.environ | {"GLOO_SOCKET_IFNAME": "lo"})

    def ranks(self):
        return [json.loads(line) for line in self.records.read_text().splitlines()]

    def test_a_killed_loop_resumes_from_the_last_complete_checkpoint(self):
        run = self.run_
        untrained = self.write_config()
        coordinator = self.start()
        states = run.wait_until(
            "a checkpoint", lambda: list(run.dir.glob("workers/**/trainer_state.json")), TIMEOUT
        )
        coordinator.send_signal(signal.SIGKILL)
        run.start("clock", "sleep", TIMEOUT)

        def have_ended():
            return not any(os.path.exists(f"/proc/{rank['process']}/exe") for rank in self.ranks())

        run.wait_until("the end of the ranks", have_ended, name="clock")
        (states[0].parent.parent / "checkpoint-9000").mkdir()
        self.start()
        self.assertEqual(len(run.finish(TIMEOUT)["iterations"]), 2)

        self.assertEqual([rank["is_sharded"] for rank in self.ranks()], 6 * [True])
        has_resumed = [rank["step"] > 0 for rank in self.ranks()]
        self.assertEqual(has_resumed, [False, False, True, True, False, False])
        before, after = (
            safetensors.torch.load_file(folder / "model.safetensors")
            for folder in (untrained, run.dir / "student")
        )
        self.assertEqual(before.keys(), after.keys())
        for name, value in before.items():
            self.assertEqual(torch.equal(after[name], value), "vision_tower" in name, name)
