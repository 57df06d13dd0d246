"""Runs the vision encoder up to its first trained weight, and later continues from there."""

import contextlib
import functools
from collections.abc import Iterable
from inspect import signature
from typing import Any, NamedTuple

import torch

from comd._engine.errors import UnsupportedModelError
from comd._engine.models import Model, projector_modules


class Projection(NamedTuple):
    """A module of the projector, by name, and the arguments and keywords of each of its calls."""

    module: str
    calls: tuple[tuple[tuple[Any, ...], dict[str, Any]], ...]


class FrozenOutput(NamedTuple):
    """What training does not change about a prompt's images, on the host. One field is filled.

    The features have levels: (image tokens, hidden) for the decoder's input, then for each of its
    deepstack layers.

    Attributes:
        levels: if the projector is frozen.
        projections: if it is trained, and each level is the output of one of its modules.
        pixels: the processor's output, if the model rearranges that of a trained projector.
    """

    levels: tuple[Any, ...] = ()
    projections: tuple[Projection, ...] = ()
    pixels: dict[str, Any] | None = None


class VisionEncoder:
    """A model's vision encoder and projector."""

    def __init__(self, model: Model) -> None:
        self.model = model
        is_trained = any(parameter.is_projector for parameter in model.trained)
        self.trained_modules = projector_modules(model.network) if is_trained else {}
        # The containers in which the model has returned its features.
        self.output_type: Any = None
        self.has_feature_lists = False

    def frozen_output(self, pixels: dict[str, Any], token_count: int) -> FrozenOutput:
        """Encodes the images of one prompt, so that the result depends on no other."""
        calls: dict[str, list[Any]] = {}
        outputs: dict[str, list[Any]] = {}

        def record(name: str, _: Any, arguments: Any, keywords: Any, output: Any) -> None:
            calls.setdefault(name, []).append(moved((arguments, keywords), "cpu"))
            outputs.setdefault(name, []).append(output)

        with torch.no_grad(), contextlib.ExitStack() as hooks:
            for name, module in self.trained_modules.items():
                hook = functools.partial(record, name)
                hooks.enter_context(module.register_forward_hook(hook, with_kwargs=True))
            levels = self.encode(pixels)
        for level in levels:
            if len(level) != token_count:
                raise UnsupportedModelError(
                    f"its processor writes {token_count} image tokens, but its vision encoder "
                    f"returns {len(level)}"
                )
        if not self.trained_modules:
            return FrozenOutput(levels=moved(tuple(levels), "cpu"))
        projections = tuple(
            Projection(name, tuple(calls[name]))
            for level in levels
            for name, parts in outputs.items()
            if all(map(torch.is_tensor, parts)) and torch.equal(joined(parts), level)
        )
        if len(projections) == len(levels) == len(calls):
            return FrozenOutput(projections=projections)
        return FrozenOutput(pixels=pixels)

    def features(self, frozen: FrozenOutput) -> list[Any]:
        """The levels on the device, with a gradient for the projector."""
        if frozen.pixels is not None:
            return self.encode(frozen.pixels)
        levels = list(moved(frozen.levels, self.model.device))
        with self.model.autocast():
            for name, calls in frozen.projections:
                module = self.trained_modules[name]
                on_device = moved(calls, self.model.device)
                levels.append(joined([module(*each, **keywords) for each, keywords in on_device]))
        return levels

    def encode(self, pixels: dict[str, Any]) -> list[Any]:
        encoder = self.model.network.base_model.get_image_features
        arguments = {
            name: value.to(
                self.model.device, self.model.dtype if value.is_floating_point() else None
            )
            for name, value in pixels.items()
            if name in signature(encoder).parameters
        }
        with self.model.autocast():
            output = encoder(**arguments, return_dict=True)
        self.output_type = type(output)
        self.has_feature_lists = not torch.is_tensor(output.pooler_output)
        levels = [output.pooler_output, *(output.get("deepstack_features") or ())]
        return list(map(joined, levels))

    def model_input(self, levels: list[Any]) -> Any:
        """Features in the containers in which this model's vision encoder returns them."""
        wrapped = [[level] if self.has_feature_lists else level[None] for level in levels]
        deepstack = {"deepstack_features": wrapped[1:]} if wrapped[1:] else {}
        return self.output_type(pooler_output=wrapped[0], **deepstack)


def joined(parts: Iterable[Any]) -> Any:
    """(tokens, hidden) from several (..., hidden)."""
    return torch.cat([part.reshape(-1, part.shape[-1]) for part in parts])


def moved(value: Any, device: Any) -> Any:
    """Copies the tensors in tuples and dictionaries. A view leaves the rest of its base behind."""
    if isinstance(value, tuple):
        return tuple(moved(each, device) for each in value)
    if isinstance(value, dict):
        return {key: moved(each, device) for key, each in value.items()}
    return value.to(device, copy=True) if torch.is_tensor(value) else value
