"""A device for PyTorch that has the rules of a GPU, and computes on the CPU.

An operation fails if its operands are on both the device and the host, as it does with CUDA. Every
copy between the two is recorded, even that of one value. Speed, memory and kernels are not
simulated.

Importing this module registers the device for the whole process, through an experimental interface
of PyTorch. An exception in this device's backward pass aborts the process.
"""

from typing import NamedTuple

import torch
from torch.utils import _pytree as pytree
from torch.utils._python_dispatch import return_and_correct_aliasing
from torch.utils.backend_registration import _setup_privateuseone_for_python_backend

_setup_privateuseone_for_python_backend("simulated")
# The device has no thread of its own for the backward pass.
torch.autograd.set_multithreading_enabled(False)
# Gradient checkpointing asks for it, even without autocast.
torch.simulated.get_amp_supported_dtype = lambda: [torch.bfloat16]
# Otherwise PEFT would take it for the default device, also in other tests.
torch.simulated.is_available = lambda: False
DEVICE = torch.device("simulated", 0)
aten = torch.ops.aten
INDEXING = (aten.index, aten.index_put, aten.index_put_, aten._index_put_impl_)


class Transfer(NamedTuple):
    is_upload: bool
    elements: int


transfers: list[Transfer] = []


class DeviceTensor(torch.Tensor):
    """Claims to be on the device. Its values are in `backing`, which is on the CPU."""

    __torch_function__ = torch._C._disabled_torch_function_impl

    def __new__(cls, backing):
        tensor = cls._make_wrapper_subclass(
            cls,
            size=backing.shape,
            strides=backing.stride(),
            storage_offset=backing.storage_offset(),
            dtype=backing.dtype,
            device=DEVICE,
        )
        tensor.backing = backing
        return tensor

    def __repr__(self):
        return f"DeviceTensor({self.backing})"

    def tolist(self):
        return self.cpu().tolist()

    def storage(self):
        """PEFT finds shared weights by their address."""
        return self.backing.storage()

    @classmethod
    def __torch_dispatch__(cls, operator, types, args=(), kwargs=None):
        kwargs = kwargs or {}
        if operator is aten.copy_.default:
            return copy(*args[:2])
        require_one_device(operator, args, kwargs)
        result = compute(operator, args, kwargs)
        if torch.Tag.data_dependent_output in operator.tags:
            transfers.append(Transfer(is_upload=False, elements=1))
        if torch.device(kwargs.get("device") or DEVICE).type == "cpu":
            if operator is aten._to_copy.default:
                transfers.append(Transfer(is_upload=False, elements=result.numel()))
            return result
        if "out" in kwargs:
            # The operator may have resized it.
            kwargs["out"].data = DeviceTensor(result)
            return kwargs["out"]
        changes_values = operator._schema.is_mutable and torch.Tag.inplace_view not in operator.tags
        if changes_values and operator._schema.returns:
            return args[0]
        wrapped = pytree.tree_map_only(torch.Tensor, DeviceTensor, result)
        return return_and_correct_aliasing(operator, args, kwargs, wrapped)


def require_one_device(operator, args, kwargs):
    """Like CUDA, it takes scalars and indices from the host."""
    if operator.overloadpacket in INDEXING:
        args = (args[0], args[2:])
    for operand in pytree.tree_leaves((args, kwargs)):
        if torch.is_tensor(operand) and operand.is_cpu and operand.ndim:
            raise RuntimeError(f"{operator} has operands on the device and on the host")


def compute(operator, args, kwargs):
    args, kwargs = pytree.tree_map_only(DeviceTensor, lambda each: each.backing, (args, kwargs))
    return operator(*args, **(kwargs | {"device": "cpu"} if "device" in kwargs else kwargs))


def copy(target, source):
    if target.is_cpu != source.is_cpu:
        transfers.append(Transfer(is_upload=source.is_cpu, elements=source.numel()))
    compute(aten.copy_.default, (target, source), {})
    return target


def allocate(size, stride=None, dtype=None, **_):
    if stride is None:
        return DeviceTensor(torch.empty(size, dtype=dtype))
    return DeviceTensor(torch.empty_strided(size, stride, dtype=dtype))


# These operators are called without a `DeviceTensor`, or from where its dispatch is turned off.
kernels = torch.library.Library("aten", "IMPL", "PrivateUse1")
kernels.impl("empty.memory_format", allocate)
kernels.impl("empty_strided", allocate)
kernels.impl("_copy_from", lambda source, target, non_blocking=False: copy(target, source))
kernels.impl("_local_scalar_dense", lambda tensor: tensor.backing.item())


def autocast_linear(*operands):
    with torch.autocast(DEVICE.type, enabled=False):
        lowered = [None if each is None else each.bfloat16() for each in operands]
        return torch.nn.functional.linear(*lowered)


# Autocast applies only to linear layers.
autocast = torch.library.Library("aten", "IMPL", "AutocastPrivateUse1")
autocast.impl("linear", autocast_linear)
other_operators = torch.library.Library("_", "IMPL")
other_operators.fallback(torch.library.fallthrough_kernel, "AutocastPrivateUse1")
