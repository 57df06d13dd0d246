"""Checks the packages and the device. PyTorch is imported only once it is known to be there."""

import importlib.metadata
import re
import sys
from typing import Any

from comd._engine.errors import SetupError

# The versions that the engine is tested with. pyproject.toml has the same bounds.
MINIMUM_VERSIONS = {
    "torch": (2, 16),
    "torchvision": (0, 29),
    "transformers": (5, 27),
    "peft": (0, 22),
    "pillow": (10, 1),
}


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
        SetupError: it does not exist.
    """
    import torch

    if name == "cpu":
        return torch.device("cpu"), 1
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
    return torch.device("cuda", index), count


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
