"""Finds and runs the program."""

import collections
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import IO

from comd._errors import ComdError

# An exception quotes at most this many of the latest errors in the log.
ERRORS_MAX = 20


def executable() -> Path:
    """Returns the wheel's program or, without one, the `comd` on `PATH`.

    Raises:
        FileNotFoundError: there is neither.
    """
    bundled = Path(__file__).parent / "bin/comd"
    if bundled.exists():
        return bundled
    if found := shutil.which("comd"):
        return Path(found)
    raise FileNotFoundError(
        "this needs the program comd, which is neither in this package nor on PATH. It runs on "
        "Linux: see docs/install.md. Without it, `comd.load` takes the ONNX file of `comd export`"
    )


def environment() -> dict[str, str]:
    """Lets the program start its PyTorch engine in this interpreter, unless the user names one."""
    return {"COMD_PYTHON": sys.executable} | dict(os.environ)


def call(*arguments: str) -> bytes:
    """Runs the program and returns its standard output."""
    errors: collections.deque[str] = collections.deque(maxlen=ERRORS_MAX)
    with tempfile.TemporaryFile() as output:
        process = start(arguments, stdin=subprocess.DEVNULL, stdout=output)
        try:
            relay_log(process, errors)
        except BaseException:
            # A notebook interrupts only Python. SIGTERM lets the program keep its finished work.
            process.terminate()
            raise
        finally:
            process.communicate()
        if process.returncode:
            raise failure(errors, process.returncode)
        output.seek(0)
        return output.read()


def start(
    arguments: Sequence[str],
    stdin: int,
    stdout: int | IO[bytes],
    cwd: str | None = None,
    is_detached: bool = False,
) -> subprocess.Popen[bytes]:
    """Starts the program. The caller has to read its log with `relay_log`."""
    return subprocess.Popen(
        [executable(), *arguments],
        stdin=stdin,
        stdout=stdout,
        stderr=subprocess.PIPE,
        cwd=cwd,
        env=environment() | {"COMD_LOG_FORMAT": "json", "COMD_OPTION_NAMES": "python"},
        start_new_session=is_detached,
    )


def relay_log(process: subprocess.Popen[bytes], errors: collections.deque[str]) -> None:
    """Prints the program's log until it ends, and collects its errors.

    The log is relayed rather than inherited, because a notebook shows only `sys.stderr`.
    """
    for line in process.stderr or ():
        level, message = parse_log(line.decode(errors="replace"))
        print(message if level in ("info", "notice") else f"{level}: {message}", file=sys.stderr)
        if level in ("error", "critical"):
            errors.append(message)


def failure(errors: Iterable[str], code: int) -> ComdError:
    ending = f"exited with code {code}" if code >= 0 else f"was killed by signal {-code}"
    return ComdError("\n".join(errors) or f"comd {ending}", code)


def parse_log(line: str) -> tuple[str, str]:
    """Returns the level and the message, which may quote a peer, without control characters."""
    try:
        entry = json.loads(line)
        level = entry["level"]
        message = entry["message"]
    except (ValueError, KeyError, TypeError):  # the dynamic loader, or a crash report
        level = "error"
        message = line.rstrip()
    lines = ("".join(filter(str.isprintable, part)) for part in message.split("\n"))
    return level, "\n  ".join(lines)
