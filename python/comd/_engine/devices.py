"""Checks the packages and the device. PyTorch is imported only once it is known to be there."""

import importlib.metadata
import re
import sys
import warnings
from typing import Any

from comd._engine.errors import SetupError, notices

# The versions that the engine is tested with. pyproject.toml has the same bounds.
MINIMUM_VERSIONS = {
    "torch": (2, 16),
    "torchvision": (0, 29),
    "transformers": (5, 27),
    "peft": (0, 22),
    "pillow": (10, 1),
}
# The shares of the memory that is free at the start: for the plan, and for PyTorch's allocator.
PLANNED_SHARE = 0.8
ALLOCATED_SHARE = 0.95


def package_versions() -> dict[str, str]:
    """Raises `SetupError` if a package is missing or too old."""
    versions = {}
    missing = []
    for package, minimum in MINIMUM_VERSIONS.items():
        try:
            versions[package] = importlib.metadata.version(package)
        except importlib.metadata.PackageNotFoundError:
            missing.append(package)
            continue
        numbers = tuple(map(int, re.findall(r"\d+", versions[package])[:2]))
        if numbers < minimum:
            missing.append(f"{package}>={minimum[0]}.{minimum[1]} (it has {versions[package]})")
    if missing:
        raise SetupError(
            f"{sys.executable} lacks {', '.join(missing)}. Run `pip install 'comd[torch]'`, or set "
            "COMD_PYTHON to a Python that has it"
        )
    return versions


def open_device(name: str) -> tuple[Any, int]:
    """Returns the device `cpu`, `cuda` or `cuda:N`, and the number of devices of its type.

    Raises:
        SetupError: it does not exist, or PyTorch cannot compute on it.
    """
    import torch

    if name == "cpu":
        return torch.device("cpu"), 1
    # PyTorch names the driver or the build to install in a warning, and then fails without it.
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            opened = open_gpu(name)
        except Exception as error:
            problem = error if isinstance(error, SetupError) else f"{name} fails: {error}"
            texts = dict.fromkeys(
                str(each).strip() for each in (problem, *(w.message for w in caught))
            )
            raise SetupError("\n".join(texts)) from error
    for warning in caught:
        notices.warning(str(warning.message))
    return opened


def open_gpu(name: str) -> tuple[Any, int]:
    import torch

    index = int(name.partition(":")[2] or 0)
    count = torch.cuda.device_count()
    if not torch.backends.cuda.is_built():
        raise SetupError(
            f"torch {torch.__version__} is built for CPUs only. Install its build for CUDA, or "
            "pass --device torch-cpu"
        )
    if count == 0:
        raise SetupError(
            "PyTorch finds no GPU. Check `nvidia-smi` and CUDA_VISIBLE_DEVICES, or pass --device "
            "torch-cpu"
        )
    if index >= count:
        raise SetupError(f"there is no {name}: the last GPU that PyTorch finds is cuda:{count - 1}")
    torch.cuda.set_device(index)
    device = torch.device("cuda", index)
    # An old driver passes the count, and a GPU without kernels fails only when it has to run one.
    ones = torch.ones(8, 8, device=device)
    (ones @ ones).sum().item()
    # cuDNN plans its attention anew for each shape, and hardly two steps have the same.
    torch.backends.cuda.enable_cudnn_sdp(False)
    # Under WSL, and with unified memory, the driver would use the host's memory instead of failing.
    free, total = torch.cuda.mem_get_info(device)
    torch.cuda.set_per_process_memory_fraction(ALLOCATED_SHARE * free / total, device)
    return device, count


def memory_budget(device: Any, host_bytes: int) -> float:
    """The bytes within which a model's work is planned. Call it before a model is loaded."""
    import torch

    free: int = torch.cuda.mem_get_info(device)[0] if device.type == "cuda" else host_bytes
    return PLANNED_SHARE * free


def device_name(device: Any) -> str:
    import torch

    if device.type != "cuda":
        return str(device)
    return f"{device} ({torch.cuda.get_device_name(device)})"


def supports_bf16(device: Any) -> bool:
    import torch

    return device.type != "cuda" or bool(torch.cuda.is_bf16_supported(including_emulation=False))


def is_out_of_memory(error: BaseException) -> bool:
    import torch

    # The CPU's allocator, CUDA's runtime, cuBLAS and cuDNN have no exception of their own for it.
    pattern = "can't allocate memory|CUDA error: out of memory|_STATUS_[A-Z_]*ALLOC(ATION)?_FAILED"
    is_typed = isinstance(error, torch.OutOfMemoryError | MemoryError)
    return is_typed or re.search(pattern, str(error)) is not None


def is_machine_fault(error: BaseException) -> bool:
    """Whether the error comes from this machine's device or files, and not from the model."""
    import torch

    # transformers raises an `OSError` without a number for a file that the model lacks.
    is_system_error = isinstance(error, OSError) and error.errno is not None
    if is_system_error or isinstance(error, torch.AcceleratorError):
        return True
    # safetensors, cuBLAS and cuDNN have no exception of their own for it.
    if re.search(r"\(os error \d+\)|CUDA error: |cuDNN error: ", str(error)):
        return True
    return error.__cause__ is not None and is_machine_fault(error.__cause__)


def machine_fault(error: BaseException) -> SetupError:
    return SetupError(f"this machine's device or disk fails: {str(error).strip()}")


def release_memory(device: Any) -> None:
    import gc

    import torch

    gc.collect()
    if device.type == "cuda":
        torch.cuda.empty_cache()


def peak_bytes(device: Any) -> int:
    """The most memory that this process has used on the device."""
    import resource

    import torch

    if device.type == "cuda":
        return int(torch.cuda.max_memory_allocated(device))
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
