"""Applies the patterns to a graph of layers.

A pattern gets a layer whose inputs are already rewritten, and returns a layer with the same elements, or None. It must hold for
all inputs and weights: the comparison with PyTorch sees only a few short records.
"""

from collections.abc import Callable

import torch

from lockstep.torch._lower._graph import Layer, ordered
from lockstep.torch._lower._interpret import is_primitive
from lockstep.torch._lower._operators import Lowering
from lockstep.torch._lower.fusion import _pointwise
from lockstep.torch._lower.fusion._heads import Heads
from lockstep.torch._lower.fusion._masks import Masks
from lockstep.torch._lower.fusion._scores import Scores, undone_permutation

Patterns = dict[str, list[Callable[[Layer], Layer | None]]]  # by the kind of their last layer


def fuse(output: Layer) -> Layer:
    """Change the layers before an output, and return what replaces it."""
    first: Patterns = {
        "multiply": [_pointwise.rms_norm, _pointwise.norm_weight, _pointwise.activation, _pointwise.softcap, _pointwise.adapter_scale],
        "divide": [_pointwise.rms_norm],
        "slice": [_pointwise.first_position],
        "where": [_pointwise.frozen_padding],
        "matmul": [Scores(ordered([output])).fuse],
        "permute": [undone_permutation],
    }
    second: Patterns = {"dot_product_attention": [Heads().fuse, Masks().fuse]}
    with torch.inference_mode(), Lowering():
        return _rewritten(_rewritten(output, first), second)


def _rewritten(output: Layer, patterns: Patterns) -> Layer:
    replaced: dict[Layer, Layer] = {}
    shared: dict[object, Layer] = {}
    for layer in ordered([output]):
        layer.inputs = [replaced[x] for x in layer.inputs]
        layer.copies.clear()  # they may be replaced too
        new = layer.unshaped
        for pattern in patterns.get(layer.kind, ()):
            if new.kind == layer.kind:
                new = pattern(new) or new

        new = new.reshaped(layer.shape)
        if new.is_constant or (is_primitive(new) and not new.differentiable):  # all blocks compute the same mask
            new = shared.setdefault((new.signature, *new.inputs), new)
        replaced[layer] = new
    return replaced[output]
