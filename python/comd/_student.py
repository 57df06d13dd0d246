"""A student in memory: a child process that keeps its model loaded."""

from __future__ import annotations

import collections
import contextlib
import functools
import io
import json
import multiprocessing
import os
import subprocess
import threading
import uuid
import weakref
from collections.abc import Iterable, Iterator
from typing import IO, TYPE_CHECKING, Any, NamedTuple, TypeAlias, cast, overload

from comd._process import ComdError, failure, flags, relay_log, start
from comd._results import Prediction

if TYPE_CHECKING:
    from PIL.Image import Image

    ImageInput: TypeAlias = (
        str | os.PathLike[str] | bytes | bytearray | memoryview | IO[bytes] | Image
    )

# Images that are sent before their answers are read: enough for a full batch, and fewer than the
# program accepts, so that neither side blocks the other.
WINDOW = 32


class ImageError(ComdError):
    """An image is missing or cannot be decoded. The student can still be used.

    Attributes:
        index: the image's position in the call.
    """

    def __init__(self, message: str, index: int = 0) -> None:
        super().__init__(message)
        self.index = index


def load(model: str | os.PathLike[str], **options: Any) -> Student:
    """Loads a student, once for any number of calls.

    Args:
        model: the folder `student` of a run with a prompt, or its Hub ID.
        **options: options of `comd serve`, such as `threads`, `fallback` or `agreement`.

    Raises:
        ComdError: the options are invalid, or the model is not the student of a task.
    """
    arguments = ("serve", "--stdio", *flags(options), "--", os.path.expanduser(model))
    folder = os.getcwd()
    server = Server(arguments, folder)
    choices = server.task["choices"]
    source = Source(
        arguments,
        folder,
        prompt=server.task["prompt"],
        choices=None if choices is None else tuple(choices),
        load_id=uuid.uuid4(),
    )
    return Student(source, server)


class Source(NamedTuple):
    """What it takes to load a student again, also in another process."""

    arguments: tuple[str, ...]
    folder: str
    prompt: str
    choices: tuple[str, ...] | None
    # Tells two calls of `load` apart: the model's files may have changed between them.
    load_id: uuid.UUID


class Student:
    """Answers the task that it was trained for, as `comd predict` does. `load` returns one.

    Calls from several threads take turns. The model is freed by `close`, at the end of a `with`
    block, or with this object. A call after that, after an interruption, or in a forked process
    loads it again.

    A student can be pickled, for example by `multiprocessing.Pool.map`. The pickle has the model's
    path and the options, and not the weights. Each process loads the model at its first call.

    Attributes:
        prompt: what is asked about every image.
        choices: the allowed answers; None for free text or JSON.
    """

    def __init__(self, source: Source, server: Server | None) -> None:
        self._source = source
        # By process: a lock that another thread held during a fork is never released.
        self._locks: dict[int, threading.RLock] = {}
        self._caller = 0  # the process that is in a call
        self._server = server
        self.prompt: str = source.prompt
        self.choices: list[str] | None = None if source.choices is None else list(source.choices)

    # A file object is also an iterable, of its lines. The first overload is the one that applies.
    @overload
    def __call__(self, images: ImageInput) -> Prediction: ...
    @overload
    def __call__(self, images: Iterable[ImageInput]) -> list[Prediction]: ...
    def __call__(self, images: Any) -> Prediction | list[Prediction]:
        """Answers one image, or many in batches.

        Args:
            images: a path, the bytes of an image file, a file object in binary mode, or a PIL
                image; or an iterable of these.

        Returns:
            One prediction, or a list in the order of the images. `Prediction.image` is the path,
            or else the image's position.

        Raises:
            ImageError: an image is missing or cannot be decoded. For a folder with damaged files,
                use `predict`, which skips them.
            ComdError: the program has failed.
            TypeError: something else than an image was given.
        """
        is_single = is_image(images)
        if getattr(images, "ndim", 0) > 1:
            raise TypeError("an array is not an image: convert it with PIL.Image.fromarray")
        with self._locks.setdefault(os.getpid(), threading.RLock()):
            if self._caller == os.getpid():
                raise RuntimeError("the iterable of images calls the same student: pass a list")
            if self._server is None or not self._server.is_usable():
                self._server = Server(self._source.arguments, self._source.folder)
            try:
                self._caller = os.getpid()
                predictions = self._server.predict([images] if is_single else images)
            finally:
                self._caller = 0
        return predictions[0] if is_single else predictions

    def close(self) -> None:
        """Frees the model."""
        if self._server is not None:
            self._server.close()

    def __reduce__(self) -> tuple[object, ...]:
        return unpickled, (self._source,)

    def __enter__(self) -> Student:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Student({self._source.arguments[-1]!r}, prompt={self.prompt!r})"


def unpickled(source: Source) -> Student:
    is_worker = multiprocessing.parent_process() is not None
    return worker_student(source) if is_worker else Student(source, server=None)


@functools.lru_cache(maxsize=1)
def worker_student(source: Source) -> Student:
    """A pool pickles the student again for every task, so its worker keeps the latest one."""
    return Student(source, server=None)


class Server:
    """A process of `comd serve --stdio`. It exits when its input is closed, also if Python dies."""

    def __init__(self, arguments: tuple[str, ...], folder: str) -> None:
        # In its own session, so that Ctrl-C at a prompt does not end it.
        self.process = start(
            arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=folder, is_detached=True
        )
        self.owner, self.next_id = os.getpid(), 0
        self.unread = 0  # replies, also those of calls that have raised an error
        self.errors: collections.deque[str] = collections.deque(maxlen=20)
        self.log = threading.Thread(target=relay_log, args=(self.process, self.errors), daemon=True)
        self.log.start()
        self.close = weakref.finalize(self, stop, self.process, self.log, self.owner)
        with self.closing_on_error():
            self.task = self.receive()

    def is_usable(self) -> bool:
        return self.owner == os.getpid() and self.close.alive and self.process.poll() is None

    def predict(self, images: Iterable[Any]) -> list[Prediction]:
        first = self.next_id
        names: list[str] = []
        replies: dict[int, dict[str, Any]] = {}

        def receive() -> None:
            with self.closing_on_error():
                reply = self.receive()
                self.unread -= 1
            # Earlier ones are left over from a call that has raised an error.
            if (index := int(reply["image"]) - first) >= 0:
                if "error" in reply:
                    raise ImageError(f"image {index}: {reply['error']}", index)
                reply["image"] = names[index]
                replies[index] = reply

        for index, image in enumerate(images):
            try:
                header, content = request(image)
            except (OSError, ValueError) as error:
                raise ImageError(f"image {index}: {error}", index) from error
            names.append(os.fspath(image) if "path" in header else str(index))
            self.send(header, content)
            while self.unread >= WINDOW:
                receive()
        while len(replies) < len(names):
            receive()
        return [Prediction(**replies[index]) for index in range(len(names))]

    def send(self, header: dict[str, Any], content: bytes | memoryview) -> None:
        pipe = cast(IO[bytes], self.process.stdin)
        with self.closing_on_error():
            header = {"id": str(self.next_id)} | header
            self.next_id += 1
            self.unread += 1
            try:
                pipe.write(json.dumps(header).encode() + b"\n")
                pipe.write(content)
                pipe.flush()
            except BrokenPipeError:
                raise self.ending() from None

    def receive(self) -> dict[str, Any]:
        if line := cast(IO[bytes], self.process.stdout).readline():
            return cast(dict[str, Any], json.loads(line))
        raise self.ending()

    def ending(self) -> ComdError:
        self.close()
        return failure(self.errors, self.process.returncode)

    @contextlib.contextmanager
    def closing_on_error(self) -> Iterator[None]:
        """After an interruption, a pipe may be in the middle of a message."""
        try:
            yield
        except BaseException:
            self.process.kill()
            self.close()
            raise


def stop(process: subprocess.Popen[bytes], log: threading.Thread, owner: int) -> None:
    if os.getpid() != owner:
        return
    with contextlib.suppress(OSError):
        cast(IO[bytes], process.stdin).close()
    try:
        process.wait(2)
    except subprocess.TimeoutExpired:  # it is busy, or a forked process holds its input open
        process.kill()
        process.wait()
    if log is threading.current_thread():  # the garbage collector may run on any thread
        return
    log.join()
    for pipe in (process.stdout, process.stderr):
        cast(IO[bytes], pipe).close()


def is_image(value: object) -> bool:
    # PIL is optional, so its class is not imported.
    is_encoded = isinstance(value, str | os.PathLike | bytes | bytearray | memoryview)
    return is_encoded or hasattr(value, "getexif") or hasattr(value, "read")


def request(image: Any) -> tuple[dict[str, Any], bytes | memoryview]:
    """Returns the header of a request about this image, and the bytes that follow it."""
    if not is_image(image):
        kind = type(image).__name__
        raise TypeError(f"expected a path, bytes, a file object or a PIL image, got {kind}")
    if isinstance(image, str | os.PathLike):
        path = os.path.abspath(os.path.expanduser(os.fsdecode(image)))
        try:
            path.encode()
            return {"path": path}, b""
        except UnicodeEncodeError:
            raise ValueError(f"{path!r} is not UTF-8: pass the file's bytes") from None
    content: bytes | memoryview
    if hasattr(image, "getexif"):
        content = encoded(image)
    elif hasattr(image, "read"):
        content = content_of(image)
    else:
        content = bytes(image)
    return {"bytes": len(content)}, content


def content_of(file: Any) -> bytes:
    """Reads a file object from its start, as Pillow does: it may just have been written."""
    if isinstance(file, io.TextIOBase):
        raise TypeError("the file is open in text mode: open an image with mode 'rb'")
    with contextlib.suppress(AttributeError, OSError):  # a stream is read from where it is
        file.seek(0)
    return bytes(file.read())


def encoded(image: Image) -> memoryview:
    """Returns a lossless file of a PIL image, turned upright as its own file would be."""
    from PIL import ImageOps

    if image.getexif().get(0x0112, 1) != 1:
        image = ImageOps.exif_transpose(image)
    if image.mode in ("I", "F"):
        raise ValueError(f"the range of an image of mode {image.mode} is unknown: convert it to L")
    file = io.BytesIO()
    if image.mode in ("CMYK", "YCbCr", "HSV", "RGBX", "LAB"):
        image = image.convert("RGB")
    elif image.mode in ("PA", "La", "RGBa"):
        image = image.convert("LA" if image.mode == "La" else "RGBA")
    if image.mode == "RGB" and "transparency" not in image.info:
        image.save(file, "BMP")  # the fastest to write and to read
    else:
        image.save(file, "PNG", compress_level=0)
    return file.getbuffer()
