"""The processes that torch_engine.py times: children of a worker.

usage: torch_children.py sleeping|paced FOLDER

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


if __name__ == "__main__":
    server.main({"sleeping": Sleeping, "paced": Paced}[sys.argv[1]])
