"""The processes that torch_engine.py times: children of a worker, and a plain PEFT loop.

usage: torch_children.py sleeping|paced|recording|plain FOLDER

Each appends a line to FOLDER/NAME-PID.jsonl for each training step.
"""

import array
import json
import os
import pathlib
import random
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "python"))
from comd._engine import server

PARAMETERS = 40_000_000
SLEEP_SECONDS = 0.5
PACED_SECONDS = 0.2


def record(**values):
    name, folder = sys.argv[1:]
    with pathlib.Path(folder, f"{name}-{os.getpid()}.jsonl").open("a") as file:
        print(json.dumps({"start": time.monotonic()} | values), file=file)


class Sleeping:
    """A child without a model. Its gradient is random, and never changes."""

    def __init__(self, on_progress, images):
        self.memory = None

    def start(self, **_):
        return {"versions": {}, "device_count": 1}

    def self_test(self, **_):
        return {"report": "a stand-in"}

    def load(self, training=None, **_):
        if training is None:
            return {"parameters": []}
        self.memory = server.SharedMemory(PARAMETERS)
        generator = random.Random(0)
        values = array.array("f", (generator.gauss(0, 0.01) for _ in range(1000)))
        self.memory.bytes[:] = values * (2 * PARAMETERS // len(values))
        parameter = {"name": "weight", "shape": [PARAMETERS], "is_projector": False}
        return {"parameters": [parameter], "memory": self.memory.location()}

    def gradient(self, examples, **_):
        record()
        time.sleep(SLEEP_SECONDS)
        return {"nats": "1.0", "tokens": len(examples), "skipped": []}

    def score(self, requests, **_):
        def scores(count):
            tokens = [[token] for token in range(count)]
            return {"tokens": tokens, "logprobs": count * [[-1.0]], "prompt_tokens": 1}

        return [{"value": scores(len(request["choices"]))} for request in requests]


class Recording(server.Server):
    """The real child, which also records its batches. It skips the self-test, to save time."""

    def self_test(self, **_):
        return {"report": "skipped"}

    def load(self, folder, **arguments):
        self.folder = folder
        return super().load(folder, **arguments)

    def gradient(self, examples, **arguments):
        parts = [part for each in examples for turn in each["messages"] for part in turn["content"]]
        names = sorted({part["image"] for part in parts if part["type"] == "image"})
        record(model=self.folder, examples=examples, images=self.images(names).result())
        return super().gradient(examples, **arguments)


class Paced(server.Server):
    """The real child, on a device that takes `PACED_SECONDS` from a step's first forward pass."""

    def self_test(self, **_):
        return {"report": "skipped"}

    def gradient(self, **arguments):
        starts = []
        network = self.batcher.model.network
        with network.register_forward_pre_hook(lambda *_: starts.append(time.monotonic())):
            reply = super().gradient(**arguments)
        time.sleep(max(0, starts[0] + PACED_SECONDS - time.monotonic()))
        record(busy=time.monotonic() - starts[0])
        return reply


def train_plainly(batches):
    """Trains the same parameters as comd does, as the documentation of PEFT would."""
    import peft
    import torch
    import transformers

    from comd._engine.images import decode

    folder = batches[0]["model"]
    processor = transformers.AutoProcessor.from_pretrained(folder)
    model = transformers.AutoModelForImageTextToText.from_pretrained(
        folder, dtype=torch.float32, use_kernels=False
    )
    config = peft.LoraConfig(r=16, lora_alpha=32, target_modules=r".*text_model.*_proj")
    model = peft.get_peft_model(model, config).train()
    trained = [parameter for parameter in model.parameters() if parameter.requires_grad]
    optimizer = torch.optim.AdamW(trained, lr=5e-4, fused=True)

    def render(messages, **options):
        return processor.apply_chat_template(messages, tokenize=False, **options)

    for batch in batches:
        record(trained=sum(parameter.numel() for parameter in trained))
        files = {name: decode(name, batch["images"]) for name in batch["images"]}
        texts, images, answer_lengths = [], [], []
        for example in batch["examples"]:
            question = example["messages"]
            answer = {"role": "assistant", "content": [{"type": "text", "text": example["answer"]}]}
            texts.append(render([*question, answer]))
            completion = texts[-1].removeprefix(render(question, add_generation_prompt=True))
            answer_lengths.append(len(processor.tokenizer.tokenize(completion)))
            parts = [part for message in question for part in message["content"]]
            images.append([files[part["image"]] for part in parts if part["type"] == "image"])
        inputs = processor(text=texts, images=images, padding=True, return_tensors="pt")
        mask = inputs["attention_mask"]
        tokens_left = mask.flip(1).cumsum(1).flip(1)
        is_answer = mask.bool() & (tokens_left <= torch.tensor(answer_lengths)[:, None])
        labels = inputs["input_ids"].masked_fill(~is_answer, -100)
        model(**inputs, labels=labels, use_cache=False).loss.backward()
        torch.nn.utils.clip_grad_norm_(trained, 1.0)
        optimizer.step()
        optimizer.zero_grad()


if __name__ == "__main__":
    if sys.argv[1] == "plain":
        (recorded,) = pathlib.Path(sys.argv[2]).glob("recording-*.jsonl")
        train_plainly([json.loads(line) for line in recorded.read_text().splitlines()])
    else:
        server.main({"sleeping": Sleeping, "paced": Paced, "recording": Recording}[sys.argv[1]])
