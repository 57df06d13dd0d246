"""Loads a student with the backend that its kind of file needs."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from comd._images import StrPath
from comd._onnx import Provider, onnx_backend
from comd._options import LoadOptions, require_known
from comd._server import server_backend
from comd._student import Student

if TYPE_CHECKING:
    from typing_extensions import Unpack


def load(
    model: StrPath,
    *,
    providers: Sequence[Provider] | None = None,
    cpu_fallback: bool = True,
    **options: Unpack[LoadOptions],
) -> Student:
    """Loads a student, once for any number of calls.

    A folder runs in the program `comd`. An ONNX file runs in ONNX Runtime, on any platform.

    Args:
        model: the folder `student` of a run with a prompt, its Hub ID, or the `.onnx` file of
            `comd export`.
        providers: for an ONNX file, ONNX Runtime's execution providers, such as
            `["CUDAExecutionProvider"]`. Each is a name, or a pair of a name and its options. The
            default is the CPU.
        cpu_fallback: for an ONNX file, whether the CPU may run the operators that these providers
            lack. If it is false, such an operator is an error.
        **options: see `LoadOptions`, for example `threads`, `fallback` or `agreement`. An ONNX
            file takes only `threads`.

    Raises:
        ComdError: the options are invalid, the model is not the student of a task, or a provider
            is not available.
        ImportError: the model is an ONNX file, and ONNX Runtime or Pillow is not installed.
    """
    require_known(options, LoadOptions)
    path = os.path.expanduser(model)
    if not path.lower().endswith(".onnx"):
        if providers is not None or not cpu_fallback:
            raise TypeError("providers and cpu_fallback apply only to a file of `comd export`")
        return Student(server_backend(path, options))
    for name, value in options.items():
        if name != "threads" and value is not None:
            raise TypeError(f"{name} does not apply to an ONNX file: load the student's folder")
    return Student(onnx_backend(path, providers, cpu_fallback, options.get("threads")))
