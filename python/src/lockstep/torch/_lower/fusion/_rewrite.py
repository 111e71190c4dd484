"""Applies the patterns to a graph of layers.

A pattern gets a layer whose inputs are already rewritten, and returns a layer with the same elements, or None. It must hold for
all inputs and weights: the comparison with PyTorch sees only a few short records.
"""

from collections.abc import Callable, Sequence

import torch

from lockstep.torch._lower._graph import Layer
from lockstep.torch._lower._interpret import is_primitive
from lockstep.torch._lower._operators import Lowering
from lockstep.torch._lower.fusion import _masks, _pointwise
from lockstep.torch._lower.fusion._heads import Heads

Pattern = Callable[[Layer], Layer | None]


def fuse(layers: Sequence[Layer]) -> Layer:
    """Change layers, which are in the order of computation, and return what replaces the last."""
    patterns: dict[str, list[Pattern]] = {
        "multiply": [_pointwise.rms_norm, _pointwise.norm_weight, _pointwise.activation, _pointwise.softcap, _pointwise.adapter_scale],
        "divide": [_pointwise.rms_norm],
        "slice": [_pointwise.first_position],
        "where": [_pointwise.frozen_padding],
        "dot_product_attention": [Heads().fuse, _masks.Masks().fuse],
    }
    replaced: dict[Layer, Layer] = {}
    shared: dict[object, Layer] = {}

    with torch.inference_mode(), Lowering():
        for layer in layers:
            layer.inputs = [replaced[x] for x in layer.inputs]
            new = layer.unshaped
            for pattern in patterns.get(layer.kind, ()):
                if new.kind == layer.kind:
                    new = pattern(new) or new

            new = new.reshaped(layer.shape)
            if new.is_constant or (is_primitive(new) and not new.differentiable):  # all blocks compute the same mask
                new = shared.setdefault((new.signature, *new.inputs), new)
            replaced[layer] = new
    return replaced[layers[-1]]
