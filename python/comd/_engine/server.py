"""The protocol between the program and its child.

Standard input and output are one socket. The program sends a line `{"call": NAME, "arguments":
{...}}`, where NAME is a method of `Server`. The child answers with any number of lines `{}`, which
show that it is making progress, and then with `{"result": ...}` or `{"error": {"kind": ...,
"message": ...}}`. That last line also has `notices` for the user.

During a call, the child may also write `{"wants": [NAME, ...]}`. The program answers each such line
with one that has those images' files by name, without any that it cannot read. So an image whose
features are cached is not read again.

Weights and gradients pass through shared memory: N weights, then N gradients, all f32.
"""

from __future__ import annotations

import faulthandler
import fcntl
import json
import logging
import mmap
import os
import sys
import time
import traceback
import warnings
import weakref
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from comd._engine import devices
from comd._engine.errors import (
    EngineError,
    InsufficientMemoryError,
    SequenceError,
    SetupError,
    TooLongError,
    first_line,
    notices,
)

if TYPE_CHECKING:
    from comd._engine.batches import Batcher
    from comd._engine.images import Files, ImageSource

# `TorchChild.protocolVersion` in the program.
PROTOCOL_VERSION = 2
PROGRESS_SECONDS = 0.1
BYTES_PER_VALUE = 4
# The engine prefers Pillow, but some families have only torchvision.
HARMLESS_WARNINGS = ("Requested pil backend is not available",)
Json = dict[str, Any]


class SharedMemory:
    """A file in memory, which the program opens as /proc/PID/fd/DESCRIPTOR.

    Unlike a file in /dev/shm, it is not limited in a container, and never outlives its users.
    """

    def __init__(self, count: int) -> None:
        """It has room for `count` weights and as many gradients."""
        size = 2 * count * BYTES_PER_VALUE
        self.descriptor = os.memfd_create("comd-weights", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
        weakref.finalize(self, os.close, self.descriptor)
        os.ftruncate(self.descriptor, size)
        # The program would crash if its mapping lost pages.
        fcntl.fcntl(self.descriptor, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK)
        self.bytes = mmap.mmap(self.descriptor, size)

    def location(self) -> Json:
        return {"process": os.getpid(), "descriptor": self.descriptor}


class Server:
    """The calls. It holds one model at a time, and imports large packages when it needs them."""

    batcher: Batcher

    def __init__(self, on_progress: Callable[[], None], images: ImageSource) -> None:
        self.on_progress = on_progress
        self.images = images
        self.device: Any = None
        self.budget = 0.0
        self.memory: SharedMemory | None = None
        # (N) each, in the shared memory.
        self.shared_weights: Any = None
        self.shared_gradient: Any = None

    def start(self, protocol_version: int, device: str, threads: int, host_bytes: int = 0) -> Json:
        if protocol_version != PROTOCOL_VERSION:
            raise SetupError(
                f"the Python package comd of {sys.executable} is from another release than the "
                "program. Install the same release of both"
            )
        versions = devices.package_versions()
        import torch

        torch.set_num_threads(threads)
        self.device, count = devices.open_device(device)
        self.budget = devices.memory_budget(self.device, host_bytes)
        return {"versions": versions, "device_count": count}

    def check(self, folder: str) -> Json:
        from comd._engine import models

        models.check_config(Path(folder))
        return {}

    def self_test(self, folder: str, precision: str) -> Json:
        from comd._engine import self_test

        self.unload()
        report = self_test.run(Path(folder), self.device, precision, self.budget, self.on_progress)
        return {"report": report}

    def load(
        self, folder: str, precision: str, training: Json | None = None, cache: Json | None = None
    ) -> Json:
        """Loads a model. For training, it writes the trained parameters into new shared memory."""
        import torch

        from comd._engine.batches import Batcher
        from comd._engine.cache import CacheOptions, DiskCache, MemoryCache
        from comd._engine.models import Model, TrainingOptions
        from comd._engine.training import read_weights

        self.unload()
        options = None if training is None else TrainingOptions(**training)
        model = Model(Path(folder), self.device, precision, options)
        if options is None:
            self.batcher = Batcher(model, self.budget, self.on_progress, MemoryCache())
            return {"parameters": []}
        features = None if cache is None else DiskCache(CacheOptions(**cache))
        self.batcher = Batcher(model, self.budget, self.on_progress, features)
        if options.gradient_checkpointing:
            model.enable_checkpointing()
        weights = read_weights(model)
        self.memory = SharedMemory(len(weights))
        shared = torch.frombuffer(self.memory.bytes, dtype=torch.float32)
        self.shared_weights, self.shared_gradient = shared.split(len(weights))
        self.shared_weights.copy_(weights)
        parameters = [
            {"name": name, "shape": list(value.shape), "is_projector": is_projector}
            for name, value, is_projector in model.trained
        ]
        return {"parameters": parameters, "memory": self.memory.location()}

    def unload(self) -> None:
        if hasattr(self, "batcher"):
            del self.batcher
        self.memory = None
        self.shared_weights = None
        self.shared_gradient = None
        devices.release_memory(self.device)

    def gradient(
        self,
        examples: list[Json],
        upcoming: list[list[Json]],
        has_new_weights: bool,
        is_validation: bool,
    ) -> Json:
        """Computes the loss and, unless this is validation, writes the shared gradient.

        `upcoming` has the messages of some prompts that the next step will probably have.
        """
        from comd._engine import training

        if has_new_weights:
            self.batcher.encoder.start_step()
            training.write_weights(self.batcher.model, self.shared_weights)
        batch = [training.Example(**example) for example in examples]
        if is_validation:
            loss = training.validation_loss(self.batcher, batch, self.images)
        else:
            loss, gradient = training.loss_and_gradient(self.batcher, batch, self.images, upcoming)
            if gradient is None:
                self.shared_gradient.zero_()
            else:
                self.shared_gradient.copy_(gradient)
        # JSON has no NaN.
        return {"nats": repr(loss.nats), "tokens": loss.tokens, "skipped": loss.skipped}

    def save(self, folder: str) -> Json:
        """Writes the adapter, with the shared weights."""
        from comd._engine import training

        training.write_weights(self.batcher.model, self.shared_weights)
        self.batcher.model.save_adapter(Path(folder))
        return {}

    def merge(self, folder: str, precision: str, out: str) -> Json:
        """Writes a model with its adapter merged into its weights."""
        from comd._engine.models import Model

        self.unload()
        Model(Path(folder), self.device, precision).save_merged(Path(out))
        return {}

    def generate(self, requests: list[Json], images: Json, kept_tokens: list[str]) -> list[Json]:
        from comd._engine import inference
        from comd._engine.images import given

        batch = [inference.GenerationRequest(**request) for request in requests]
        return outcomes(inference.generate(self.batcher, batch, given(images), kept_tokens))

    def score(self, requests: list[Json], images: Json) -> list[Json]:
        from comd._engine import inference
        from comd._engine.images import given

        batch = [inference.ScoringRequest(**request) for request in requests]
        return outcomes(inference.score(self.batcher, batch, given(images)))


def outcomes(results: list[Any]) -> list[Json]:
    def outcome(result: Any) -> Json:
        if isinstance(result, TooLongError):
            return {"too_long": {"tokens": result.tokens, "limit": result.limit}}
        if isinstance(result, SequenceError):
            return {"refusal": str(result)}
        return {"value": result._asdict()}

    return list(map(outcome, results))


def describe(error: Exception) -> Json:
    if "torch" in sys.modules and devices.is_out_of_memory(error):
        error = InsufficientMemoryError(f"{first_line(error)}. Use a smaller model")
    if isinstance(error, EngineError):
        return {"kind": error.kind, "message": str(error)}
    frame = traceback.extract_tb(error.__traceback__)[-1]
    place = f"{Path(frame.filename).name}:{frame.lineno}"
    return {
        "kind": "exception",
        "message": f"{type(error).__name__}: {first_line(error)} ({place})",
    }


class Connection:
    """Writes the child's lines, and collects the warnings of the engine and of its packages."""

    def __init__(self, calls: IO[bytes], output: IO[str]) -> None:
        self.calls = calls
        self.output = output
        # Reads the files that were asked for, while the device works.
        self.reader = ThreadPoolExecutor(1)
        self.last_line = time.monotonic()
        self.notices: list[str] = []
        handler = logging.Handler(logging.WARNING)
        handler.emit = lambda record: self.notices.append(record.getMessage())  # type: ignore[method-assign]
        notices.addHandler(handler)
        handler.addFilter(lambda record: not record.getMessage().startswith(HARMLESS_WARNINGS))
        logging.getLogger("transformers").addHandler(handler)
        warnings.simplefilter("ignore", FutureWarning)
        warnings.showwarning = lambda message, *_, **__: self.notices.append(str(message))

    def report_progress(self) -> None:
        if time.monotonic() - self.last_line >= PROGRESS_SECONDS:
            self.write({})

    def request_images(self, names: list[str]) -> Future[Files]:
        if not names:
            nothing: Future[Files] = Future()
            nothing.set_result({})
            return nothing
        self.write({"wants": names})
        return self.reader.submit(lambda: json.loads(self.calls.readline()))

    def reply(self, reply: Json) -> None:
        # The next call must not be taken for files.
        self.reader.submit(lambda: None).result()
        # Other threads may be adding notices.
        collected, self.notices = self.notices, []
        self.write(reply | {"notices": list(dict.fromkeys(collected))})

    def write(self, line: Json) -> None:
        print(json.dumps(line), file=self.output, flush=True)
        self.last_line = time.monotonic()


def main(server_type: Callable[[Callable[[], None], ImageSource], Any] = Server) -> None:
    """Serves calls until the program closes the socket."""
    faulthandler.enable()
    # No package may print among the replies, or read a call as the answer to a question.
    calls = os.fdopen(os.dup(0), "rb")
    connection = Connection(calls, os.fdopen(os.dup(1), "w"))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    server = server_type(connection.report_progress, connection.request_images)
    for line in calls:
        request = json.loads(line)
        try:
            reply = {"result": getattr(server, request["call"])(**request["arguments"])}
        except Exception as error:
            reply = {"error": describe(error)}
        connection.reply(reply)
