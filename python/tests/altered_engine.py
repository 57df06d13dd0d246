"""The PyTorch engine, altered for a test. `environment` makes the program start it.

All children that share a folder append a line to its file `calls` for each gradient.
"""

import fcntl
import hashlib
import json
import os
import pathlib
import shlex
import sys
import time

from comd._engine import server


def environment(engine, folder):
    """The variables with which the program starts this subclass of `Recording` as its child."""
    interpreter = folder / f"python-{engine.__name__}"
    if not interpreter.exists():
        command = shlex.join([sys.executable, __file__, engine.__name__, str(folder)])
        interpreter.write_text(f"#!/bin/sh\nexec {command}\n")
        interpreter.chmod(0o700)
    return os.environ | {"COMD_PYTHON": str(interpreter)}


def read_calls(folder):
    path = folder / "calls"
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def pause_after(folder, calls):
    """Holds back all gradients after this many, or none if it is None."""
    (folder / "next-pause").write_text(json.dumps(calls))
    (folder / "next-pause").replace(folder / "pause")


class Recording(server.Server):
    folder: pathlib.Path

    def gradient(self, **arguments):
        while self.is_paused():
            self.on_progress()
            time.sleep(0.01)
        with (self.folder / "calls").open("a") as calls:
            fcntl.flock(calls, fcntl.LOCK_EX)
            self.call_number = len(read_calls(self.folder))
            weights = hashlib.sha256(self.shared_weights.numpy()).hexdigest()
            call = {"process": os.getpid(), "engine": type(self).__name__, "weights": weights}
            print(json.dumps(call), file=calls)
        return self.compute(arguments)

    def compute(self, arguments):
        return super().gradient(**arguments)

    def is_paused(self):
        path = self.folder / "pause"
        limit = json.loads(path.read_text()) if path.exists() else None
        return limit is not None and len(read_calls(self.folder)) >= limit


class Noisy(Recording):
    """Like a GPU, it never repeats a gradient. The tenth of the run is NaN."""

    def compute(self, arguments):
        import torch

        reply = super().compute(arguments)
        torch.seed()
        self.shared_gradient *= 1 + torch.randn_like(self.shared_gradient) / 1000
        if self.call_number == 10:
            self.shared_gradient[0] = torch.nan
        return reply


class HangingOnce(Recording):
    def compute(self, arguments):
        if self.call_number == 3:
            time.sleep(3600)
        return super().compute(arguments)


class OutOfMemory(Recording):
    """The self-test passes, but no sample of the run fits."""

    def compute(self, arguments):
        import torch

        def allocate(*_):
            raise torch.OutOfMemoryError("CUDA out of memory")

        with self.batcher.model.network.get_decoder().register_forward_pre_hook(allocate):
            return super().compute(arguments)


class OtherLayout(Recording):
    """It has the same parameters in another order, as another version of transformers might."""

    def load(self, **arguments):
        reply = super().load(**arguments)
        reply["parameters"][-2:] = reversed(reply["parameters"][-2:])
        return reply


class TwoGPUs(Recording):
    """It claims two GPUs, and computes on the CPU. Each child that trains names its device."""

    def start(self, device, **arguments):
        self.name = device
        return super().start(device="cpu", **arguments) | {"device_count": 2}

    def compute(self, arguments):
        (self.folder / f"trained on {self.name} in {self.batcher.model.precision}").touch()
        return super().compute(arguments)


class Simulated(Recording):
    """It computes on the simulated device, and appends each gradient's transfers to a file."""

    def start(self, **arguments):
        reply = super().start(**arguments)
        import simulated_device

        self.device = simulated_device.DEVICE
        self.transfers = simulated_device.transfers
        return reply

    def compute(self, arguments):
        self.transfers.clear()
        encoded = len(self.batcher.encoder.cache.places)
        reply = super().compute(arguments)
        count = len(self.shared_weights)
        vectors = [each.is_upload for each in self.transfers if each.elements == count]
        line = {"uploads": vectors.count(True), "downloads": vectors.count(False)}
        downloaded = sum(each.elements for each in self.transfers if not each.is_upload)
        line["other_downloaded_values"] = downloaded - count * line["downloads"]
        line["encoded"] = len(self.batcher.encoder.cache.places) - encoded
        with (self.folder / "transfers").open("a") as file:
            print(json.dumps(line), file=file)
        return reply


if __name__ == "__main__":
    # The program keeps a script's folder off the path.
    sys.path.append(os.path.dirname(__file__))
    Recording.folder = pathlib.Path(sys.argv[2])
    server.main(globals()[sys.argv[1]])
