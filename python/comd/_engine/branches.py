"""Makes a decoder of transformers treat the branches of a row as separate sequences.

The model computes its positions and its attention masks as for one long sequence. A branch's token
then gets those of the token whose index is its depth. That keeps what is particular to a family,
such as multimodal RoPE, sliding windows and bidirectional attention within an image, because all
images are in the row's common prefix. Layers that do not use the mask, such as recurrent ones,
still mix the branches.
"""

import contextlib
from collections.abc import Iterator
from typing import Any

import torch
from transformers.masking_utils import ALL_MASK_ATTENTION_FUNCTIONS


@contextlib.contextmanager
def separated(decoder: Any, depths: Any, ends: Any) -> Iterator[None]:
    """Applies to forward passes without a cache.

    Args:
        depths: (rows, width) on the device, as in `Row`.
        ends: likewise.
    """
    count, width = depths.shape
    index = torch.arange(width).to(depths.device)
    # (rows, query, key)
    is_ancestor = (index <= index[:, None]) & (index[:, None] < ends[:, None])
    is_related = (is_ancestor | is_ancestor.mT)[:, None]
    implementation = decoder.config._attn_implementation
    sequence_mask = ALL_MASK_ATTENTION_FUNCTIONS[implementation]

    def branch_mask(**arguments: Any) -> Any:
        whole = {"allow_is_causal_skip": False, "allow_is_bidirectional_skip": False}
        mask = sequence_mask(**arguments | whole).expand(count, 1, width, width)
        mask = mask.gather(2, depths[:, None, :, None].expand_as(mask))
        mask = mask.gather(3, depths[:, None, None, :].expand_as(mask))
        hidden = torch.finfo(mask.dtype).min if mask.is_floating_point() else False
        return mask.masked_fill(~is_related, hidden)

    def set_positions(_: Any, arguments: Any, keywords: dict[str, Any]) -> Any:
        positions = keywords.get("position_ids")
        positions = index[None] if positions is None else positions
        # Multimodal RoPE has a further first axis.
        shape = (*positions.shape[:-2], count, width)
        positions = positions.expand(shape).gather(-1, depths.expand(shape))
        return arguments, keywords | {"position_ids": positions}

    ALL_MASK_ATTENTION_FUNCTIONS[implementation] = branch_mask
    try:
        with decoder.register_forward_pre_hook(set_positions, with_kwargs=True):
            yield
    finally:
        del ALL_MASK_ATTENTION_FUNCTIONS[implementation]
