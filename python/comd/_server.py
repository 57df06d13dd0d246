"""Runs a student in a child process, `comd serve --stdio`, which keeps the model loaded."""

from __future__ import annotations

import collections
import contextlib
import json
import os
import pickle
import re
import subprocess
import threading
import urllib.parse
import uuid
import weakref
from collections.abc import Iterable, Iterator
from typing import IO, Any, NamedTuple, cast

from comd._errors import ComdError, ImageError
from comd._evaluation import Comparison
from comd._images import ImageInput, file_content, name_of
from comd._labels import plain_label
from comd._options import LoadOptions, flags
from comd._process import ERRORS_MAX, failure, relay_log, start
from comd._results import Prediction
from comd._student import unpickled_backend

# The number of images that are sent before their answers are read. It is enough for a full batch,
# and less than the program accepts, so that neither side blocks the other.
WINDOW = 32
# The program takes a larger request for a broken stream, and exits.
IMAGE_BYTES_MAX = 1 << 30
EXIT_TIMEOUT_SECONDS = 2


def server_backend(path: str, options: LoadOptions) -> ServerBackend:
    """Starts the program on a student's folder or Hub ID."""
    arguments = ("serve", "--stdio", *flags(options), "--", path)
    working_folder = os.getcwd()
    server = Server(arguments, working_folder)
    choices = server.task["choices"]
    source = Source(
        model=path,
        arguments=arguments,
        working_folder=working_folder,
        prompt=server.task["prompt"],
        choices=None if choices is None else tuple(choices),
        load_id=uuid.uuid4(),
        secret_option=secret_option(options),
    )
    return ServerBackend(source, server)


def secret_option(options: LoadOptions) -> str | None:
    """The option that has an API key itself, or a URL that may have one."""
    key = options.get("teacher_api_key")
    if key and not key.startswith(("env:", "file:")):
        return "teacher_api_key"
    url = urllib.parse.urlsplit(os.fspath(options.get("fallback") or ""))
    # The components that the program hides in its messages: long ones, and those like `a1b2c3d4e5`.
    has_key = re.search(r"[^/]{16}|/(?=[^/]*\d)[^/]{10}", url.path)
    return "fallback" if url.netloc and ("@" in url.netloc or url.query or has_key) else None


class Source(NamedTuple):
    """What it takes to load a student again, also in another process."""

    model: str
    arguments: tuple[str, ...]
    working_folder: str
    prompt: str
    choices: tuple[str, ...] | None
    # This tells two calls of `load` apart, because the model's files may change between them.
    load_id: uuid.UUID
    secret_option: str | None = None


class ServerBackend:
    """Lets one thread at a time use a `Server`, and replaces a server that is gone."""

    def __init__(self, source: Source, server: Server | None = None) -> None:
        self.source = source
        self.server = server
        self.model = source.model
        self.prompt = source.prompt
        self.choices = None if source.choices is None else list(source.choices)
        # Both are by process ID: a call that another thread was in during a fork never ends in the
        # new process, and its lock is never released there.
        self.locks: dict[int, threading.RLock] = {}
        self.processes_in_call: set[int] = set()

    def predict(self, images: Iterable[ImageInput]) -> list[Prediction]:
        with self.exclusive_server() as server:
            return server.predict(images)

    def compare(self, answer: Any, label: Any) -> Comparison:
        with self.exclusive_server() as server:
            return server.compare(answer, label)

    @contextlib.contextmanager
    def exclusive_server(self) -> Iterator[Server]:
        process_id = os.getpid()
        with self.locks.setdefault(process_id, threading.RLock()):
            if process_id in self.processes_in_call:
                raise RuntimeError("the iterable of images calls the same student: pass a list")
            if self.server is None or not self.server.is_usable():
                self.server = Server(self.source.arguments, self.source.working_folder)
            try:
                self.processes_in_call.add(process_id)
                yield self.server
            finally:
                self.processes_in_call.discard(process_id)

    def close(self) -> None:
        if self.server is not None:
            self.server.close()

    def __reduce__(self) -> tuple[object, ...]:
        if self.source.secret_option:
            raise pickle.PicklingError(
                f"the pickle would contain the secret in `{self.source.secret_option}`: put it "
                "into an environment variable, and pass `env:NAME` to `comd.load`"
            )
        return unpickled_backend, (ServerBackend, self.source)


class Server:
    """A process of `comd serve --stdio`. It exits when its input is closed, also if Python dies."""

    def __init__(self, arguments: tuple[str, ...], working_folder: str) -> None:
        # The process gets its own session, so that Ctrl-C at a prompt does not end it.
        self.process = start(
            arguments,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=working_folder,
            is_detached=True,
        )
        self.owner = os.getpid()
        self.next_id = 0
        # This includes the replies to earlier calls that have raised an error.
        self.unread_replies = 0
        self.errors: collections.deque[str] = collections.deque(maxlen=ERRORS_MAX)
        self.log = threading.Thread(target=relay_log, args=(self.process, self.errors), daemon=True)
        self.log.start()
        self.close = weakref.finalize(self, stop, self.process, self.log, self.owner)
        with self.closing_on_error():
            self.task = self.read_line()

    def is_usable(self) -> bool:
        return self.owner == os.getpid() and self.close.alive and self.process.poll() is None

    def predict(self, images: Iterable[ImageInput]) -> list[Prediction]:
        names: list[str] = []
        replies: dict[int, dict[str, Any]] = {}  # by the position of the image
        awaited: dict[str, int] = {}  # the position of the image, by the ID of its request

        def receive() -> None:
            reply = self.receive()
            # Any other reply is left over from a call that has raised an error.
            if reply["image"] in awaited:
                replies[awaited.pop(reply["image"])] = reply

        for position, image in enumerate(images):
            names.append(name_of(image, position))
            try:
                header, content = request(image)
            except ImageError as error:
                replies[position] = {"error": str(error)}
                continue
            awaited[self.send(header, content)] = position
            while self.unread_replies >= WINDOW:
                receive()
        while awaited:
            receive()
        return [
            Prediction.from_json(replies[position] | {"image": name})
            for position, name in enumerate(names)
        ]

    def compare(self, answer: Any, label: Any) -> Comparison:
        def text(value: Any) -> str:
            if isinstance(value, str):
                return value
            return json.dumps(plain_label(value))

        # Unlike an escape, this raises UnicodeEncodeError for a lone surrogate.
        content = json.dumps([text(answer), text(label)], ensure_ascii=False).encode()
        request_id = self.send({"compare_bytes": len(content)}, content)
        # Any other reply is left over from a call that has raised an error.
        while (reply := self.receive())["image"] != request_id:
            pass
        return Comparison(reply["agrees"], reply["fields"])

    def send(self, header: dict[str, Any], content: bytes) -> str:
        """Sends a request, and returns its ID."""
        pipe = cast(IO[bytes], self.process.stdin)
        with self.closing_on_error():
            request_id = str(self.next_id)
            self.next_id += 1
            self.unread_replies += 1
            try:
                pipe.write(json.dumps({"id": request_id} | header).encode() + b"\n")
                pipe.write(content)
                pipe.flush()
            except BrokenPipeError:
                raise self.exit_error() from None
        return request_id

    def receive(self) -> dict[str, Any]:
        with self.closing_on_error():
            reply = self.read_line()
            self.unread_replies -= 1
        return reply

    def read_line(self) -> dict[str, Any]:
        line = cast(IO[bytes], self.process.stdout).readline()
        if not line:
            raise self.exit_error()
        return cast(dict[str, Any], json.loads(line))

    def exit_error(self) -> ComdError:
        """Waits for the process, which has closed a pipe, and returns why it has ended."""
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
        process.wait(EXIT_TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:  # it is busy, or a forked process holds its input open
        process.kill()
        process.wait()
    if log is threading.current_thread():  # the garbage collector may run on any thread
        return
    log.join()
    for pipe in (process.stdout, process.stderr):
        cast(IO[bytes], pipe).close()


def request(image: ImageInput) -> tuple[dict[str, Any], bytes]:
    """Returns the header of a request about this image, and the bytes that follow it."""
    if isinstance(image, str | os.PathLike):
        path = os.path.abspath(os.path.expanduser(os.fsdecode(image)))
        # JSON cannot name a file whose name is not UTF-8, so the content of such a file is sent.
        with contextlib.suppress(UnicodeEncodeError):
            path.encode()
            return {"path": path}, b""
    content = file_content(image, compress=False)
    if len(content) > IMAGE_BYTES_MAX:
        raise ImageError("the image is larger than 1 GiB")
    return {"bytes": len(content)}, content
