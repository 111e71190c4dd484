"""Turns the constant part of an attention mask into the fields causal and window, with which hidden keys cost nothing."""

import math
from itertools import permutations
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer
from lockstep.torch._lower._interpret import compute, equals, source_of

Split = tuple[dict[str, Any], list[Layer]]  # the fields, and the mask of the keys if one remains


class Masks:
    """Splits each mask once."""

    def __init__(self) -> None:
        self._splits: dict[Layer, Split | None] = {}

    def fuse(self, layer: Layer) -> Layer | None:
        *operands, mask = layer.inputs
        steps = layer.shape[0]
        if not layer.fields["mask"] or mask.shape != (1, steps, steps):
            return None

        if mask not in self._splits:
            self._splits[mask] = _split(mask.unshaped, steps)
        if not (split := self._splits[mask]):
            return None

        fields, rest = split
        return Layer(layer.kind, operands + rest, layer.shape, **layer.fields | fields | {"mask": bool(rest)})


def _split(mask: Layer, steps: int) -> Split | None:
    """Match band, band + keys, and where(band & keys, 0, -inf)."""
    if source_of(mask) is None:
        fields = _additive_band(compute(mask, {}).reshape(steps, steps))
        return (fields, []) if fields else None

    if parts := _band_and_keys(mask, "add", steps):
        band, keys = parts
        fields = _additive_band(band)
    elif _hides(mask) and (parts := _band_and_keys(mask.inputs[0].unshaped, "multiply", steps)):
        band, visible = parts
        fields = _band(band != 0)
        keys = Layer("where", [x.reshaped([x.size]) for x in (visible, *mask.inputs[1:])], [steps])
    else:
        return None
    return (fields, [keys.reshaped([1, 1, steps])]) if fields else None


def _hides(mask: Layer) -> bool:
    return mask.kind == "where" and equals(mask.inputs[1], 0) and equals(mask.inputs[2], -math.inf)


def _band_and_keys(layer: Layer, kind: str, steps: int) -> tuple[Tensor, Layer] | None:
    for band, keys in permutations(layer.inputs, 2):
        if layer.kind == kind and band.shape == (steps, steps) and keys.shape == (1, steps) and source_of(band) is None:
            return compute(band, {})[0], keys
    return None


def _additive_band(mask: Tensor) -> dict[str, Any]:
    return _band(mask == 0) if ((mask == 0) | (mask == -math.inf)).all() else {}


def _band(visible: Tensor) -> dict[str, Any]:
    """Return the fields with which queries see these keys, if there are such."""
    window = int(visible[-1].sum())
    causal = not visible.triu(1).any()
    if not window or not visible.equal(torch.ones_like(visible).triu(1 - window).tril(0 if causal else window - 1)):
        return {}

    fields: dict[str, Any] = {"causal": True} if causal else {}
    return fields | {"window": window} if window < len(visible) else fields
