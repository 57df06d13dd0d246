"""Runs an exported classifier in ONNX Runtime, without the program and on any platform."""

from __future__ import annotations

import importlib
import json
import math
import os
import threading
import uuid
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from comd._decoding import FULL_RANGE, PixelMapping, decoded
from comd._errors import ComdError, ImageError
from comd._evaluation import Comparison, compare_classes
from comd._external_data import has_external_data
from comd._heads import four_digits, head_sizes, most_probable, platt_scaled
from comd._images import ImageInput, name_of
from comd._processors import processor_limit
from comd._results import Prediction
from comd._student import unpickled_backend

if TYPE_CHECKING:
    from numpy.typing import NDArray

Provider: TypeAlias = str | tuple[str, dict[str, str]]

FORMAT = "1"
CPU = "CPUExecutionProvider"
WEBGPU = "WebGpuExecutionProvider"
# Consecutive images of equal size form a batch, up to both of these limits.
BATCH_IMAGES_MAX = 16
BATCH_BYTES_MAX = 64 << 20
# The longest side of an encoder's input, in pixels.
SIDE_MAX = 4096


class OnnxSource(NamedTuple):
    """What it takes to load an ONNX file again, also in another process."""

    path: str
    # Each provider has its name, and its options as pairs.
    providers: tuple[tuple[str, tuple[tuple[str, str], ...]], ...]
    cpu_fallback: bool
    threads: int | None
    # This tells two calls of `load` apart, because the file may change between them.
    load_id: uuid.UUID


def onnx_backend(
    path: str, providers: Sequence[Provider] | None, cpu_fallback: bool, threads: int | None
) -> OnnxBackend:
    """Loads an ONNX file. The arguments are those of `load`."""
    if isinstance(providers, str):
        raise TypeError(f"providers takes a list, such as [{providers!r}]")
    if threads is not None and threads < 1:
        raise ValueError(f"threads has to be at least 1, not {threads}")
    pairs = [(entry, {}) if isinstance(entry, str) else entry for entry in providers or [CPU]]
    frozen = tuple((name, tuple(options.items())) for name, options in pairs)
    return OnnxBackend(
        OnnxSource(os.path.abspath(path), frozen, cpu_fallback, threads, uuid.uuid4())
    )


class OnnxBackend:
    """Decodes images, runs them through the file in batches, and reads the answers."""

    def __init__(self, source: OnnxSource) -> None:
        self.source = source
        self.model = source.path
        session = new_session(source)
        # Sessions are by process ID, because a session's threads do not survive a fork.
        self.sessions = {os.getpid(): session}
        self.locks: dict[int, threading.Lock] = {}
        try:
            self.metadata = metadata_of(session, source.path)
            self.read_metadata()
            self.resizes = not isinstance(session.get_inputs()[0].shape[1], int)
        except (LookupError, ValueError, TypeError, AttributeError, RecursionError) as error:
            message = f"{source.path}: its metadata is damaged ({error!r}); export it again"
            raise ComdError(message, 2) from error

    def read_metadata(self) -> None:
        """The file may be a stranger's, so whatever is computed with later is checked here."""
        metadata = self.metadata
        self.prompt = metadata["prompt"]
        self.layout = json.loads(metadata["answer"])
        is_choice = metadata["answer_type"] == "choice"
        self.choices: list[str] | None = list(self.layout["one_of"]) if is_choice else None
        self.outputs = list(json.loads(metadata["labels"]))
        self.head_sizes = head_sizes(self.layout)
        if not self.outputs or len(self.outputs) != len(self.head_sizes):
            raise ValueError("`labels` and `answer` have different heads")
        calibration = json.loads(metadata["calibration"], parse_int=float)
        self.scaling = {name: calibration[name] for name in ("slope", "offset")}
        if not all(map(math.isfinite, self.scaling.values())):
            raise ValueError("`calibration` is not finite")
        self.side = int(metadata["image_size"])
        if not 1 <= self.side <= SIDE_MAX:
            raise ValueError(f"`image_size` is not from 1 to {SIDE_MAX}")
        low, high = map(int, metadata["pixel_range"].split("-"))
        if not FULL_RANGE[0] <= low <= high <= FULL_RANGE[1]:
            raise ValueError("`pixel_range` is not a range of 16-bit values")
        self.mapping = PixelMapping((low, high), ignores_alpha=metadata["alpha"] == "ignore")

    def predict(self, images: Iterable[ImageInput]) -> list[Prediction]:
        predictions: list[Prediction] = []
        batch: dict[int, NDArray[Any]] = {}  # by the position of the image

        def run_batch() -> None:
            for position, heads in zip(batch, self.probabilities([*batch.values()]), strict=True):
                predictions[position] = self.prediction(predictions[position].image, heads)
            batch.clear()

        for position, image in enumerate(images):
            name = name_of(image, position)
            try:
                pixels = self.input_of(image)
            except ImageError as error:
                subject = name if isinstance(image, str | os.PathLike) else "the image"
                predictions.append(Prediction(name, error=f"{subject}: {error}"))
                continue
            predictions.append(Prediction(name))
            if batch and not fits(pixels, [*batch.values()]):
                run_batch()
            batch[position] = pixels
        if batch:
            run_batch()
        return predictions

    def input_of(self, image: ImageInput) -> NDArray[Any]:
        """Returns the pixels for the graph, in memory that the caller cannot overwrite."""
        import numpy
        from PIL import Image

        pixels = decoded(image, self.side, self.mapping)
        if self.resizes:
            return pixels.copy()
        size = (self.side, self.side)
        return numpy.asarray(Image.fromarray(pixels).resize(size, Image.Resampling.BICUBIC))

    def probabilities(self, batch: list[NDArray[Any]]) -> list[tuple[list[float], ...]]:
        """Returns, for each image, the probabilities of each head."""
        import numpy

        process_id = os.getpid()
        with self.locks.setdefault(process_id, threading.Lock()):
            if process_id not in self.sessions:
                self.sessions[process_id] = self.reloaded_session()
            try:
                heads = self.sessions[process_id].run(self.outputs, {"images": numpy.stack(batch)})
            except Exception as error:  # ONNX Runtime's errors have no base class of their own
                raise ComdError(f"{self.model}: {error}") from error
        for head, size in zip(heads, self.head_sizes, strict=True):
            is_floats = isinstance(head, numpy.ndarray) and head.dtype.kind == "f"
            if not is_floats or head.shape != (len(batch), size):
                raise ComdError(f"{self.model}: an output does not fit its labels; export it again")
        return list(zip(*(head.tolist() for head in heads), strict=True))

    def reloaded_session(self) -> Any:
        session = new_session(self.source)
        if metadata_of(session, self.model) != self.metadata:
            raise ComdError(f"{self.model} has been replaced: call `comd.load` again")
        return session

    def prediction(self, name: str, heads: Sequence[list[float]]) -> Prediction:
        if not all(math.isfinite(value) for head in heads for value in head):
            raise ComdError(f"{self.model}: the output is not finite; export it again")
        answer, probability = most_probable(self.layout, iter(heads))
        by_choice = None
        if self.choices is not None:
            by_choice = dict(zip(self.choices, map(four_digits, heads[0]), strict=True))
        return Prediction(
            image=name,
            answer=answer,
            source="student",
            confidence=four_digits(platt_scaled(probability, **self.scaling)),
            probabilities=by_choice,
        )

    def compare(self, answer: Any, label: Any) -> Comparison:
        return compare_classes(answer, label)

    def close(self) -> None:
        process_id = os.getpid()
        with self.locks.setdefault(process_id, threading.Lock()):
            self.sessions.pop(process_id, None)

    def __reduce__(self) -> tuple[object, ...]:
        return unpickled_backend, (OnnxBackend, self.source)


def fits(pixels: NDArray[Any], batch: list[NDArray[Any]]) -> bool:
    count = len(batch) + 1
    has_room = count <= BATCH_IMAGES_MAX and count * pixels.nbytes <= BATCH_BYTES_MAX
    return has_room and pixels.shape == batch[0].shape


def metadata_of(session: Any, path: str) -> dict[str, str]:
    metadata: dict[str, str] = session.get_modelmeta().custom_metadata_map
    version = metadata.get("comd_format", "")
    if version.isdecimal() and int(version) > int(FORMAT):
        raise ComdError(f"{path} was written by a newer version of comd; use that version", 2)
    if version != FORMAT:
        raise ComdError(f"{path} is not from `comd export`: export the student again", 2)
    return metadata


def new_session(source: OnnxSource) -> Any:
    """Returns an `InferenceSession` on exactly the providers that were asked for."""
    runtime = require_packages()
    if not os.path.isfile(source.path):
        raise ComdError(f"there is no file {source.path!r}", 2)
    require_self_contained(source.path)
    options = runtime.SessionOptions()
    # With 0, ONNX Runtime uses every core of the machine, whatever the limits of this process are.
    options.intra_op_num_threads = source.threads or processor_limit() or 0
    if not source.cpu_fallback:
        options.add_session_config_entry("session.disable_cpu_ep_fallback", "1")
    names = [name for name, _ in source.providers]
    if WEBGPU in names:
        register_webgpu(runtime)
    available = runtime.get_available_providers()
    for name in names:
        if name not in available:
            raise ComdError(f"ONNX Runtime has no provider {name!r}, only {available}", 2)
    try:
        session = runtime.InferenceSession(
            source.path,
            options,
            providers=[(name, dict(settings)) for name, settings in source.providers],
            enable_fallback=False,
        )
    except Exception as error:  # ONNX Runtime's errors have no base class of their own
        remedy = ""
        if names != [CPU]:
            remedy = "\nIf the provider cannot resize images, use `comd export --no-resize`."
        raise ComdError(f"ONNX Runtime cannot load {source.path}: {error}{remedy}") from error
    # If a provider fails to start, for example without its driver, ONNX Runtime only logs that.
    missing = [name for name in names if name not in session.get_providers()]
    if missing:
        raise ComdError(f"ONNX Runtime could not start {missing[0]}; its log above says why")
    return session


def require_self_contained(path: str) -> None:
    """Refuses a file whose weights are in other files, which could be any of the user's."""
    try:
        refers_to_files = has_external_data(path)
    except (OSError, ValueError) as error:
        raise ComdError(f"cannot load {path} ({error}): export it, or copy it again") from error
    if refers_to_files:
        raise ComdError(
            f"{path} refers to external data, which a file of `comd export` never does: export "
            "the student again",
            2,
        )


def register_webgpu(runtime: Any) -> None:
    """The WebGPU provider is a plugin, unless it is built into this ONNX Runtime."""
    if WEBGPU in runtime.get_available_providers():
        return
    try:
        plugin = importlib.import_module("onnxruntime_ep_webgpu")
    except ImportError:
        raise ImportError(f"{WEBGPU} needs a plugin: `pip install onnxruntime-ep-webgpu`") from None
    runtime.register_execution_provider_library("webgpu", plugin.get_library_path())


def require_packages() -> Any:
    """Returns the module `onnxruntime`."""
    try:
        importlib.import_module("PIL")
        return importlib.import_module("onnxruntime")
    except ImportError as error:
        raise ImportError(
            f"an ONNX file needs ONNX Runtime and Pillow ({error}): install comd with its extra "
            "`onnx`, or run `pip install onnxruntime pillow`"
        ) from None
