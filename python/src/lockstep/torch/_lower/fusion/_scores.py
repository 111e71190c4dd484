"""Matches attention that is written out: dropout(softmax(q kᵀ * scale + mask)) v."""

import math
from collections import Counter
from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._lower._graph import Layer, Traced, inverse, stored
from lockstep.torch._lower._interpret import compute, equals, source_of


class Scores:
    """layers are those of the whole graph."""

    def __init__(self, layers: Sequence[Layer]) -> None:
        self._readers = Counter(x.unshaped for layer in layers if layer.kind != "reshape" for x in layer.inputs)

    def fuse(self, layer: Layer) -> Layer | None:
        weights, rate = layer.inputs[0].unshaped, 0.0
        if weights.kind == "dropout" and self._readers[weights] == 1:  # another reader would see other random numbers
            weights, rate = weights.inputs[0].unshaped, weights.fields["rate"]

        shape = layer.inputs[0].shape  # (heads, queries, keys)
        if weights.kind != "softmax" or weights.shape[-1] != shape[-1]:
            return None

        masked = weights.inputs[0].unshaped
        product, scale = _unscaled(_unmasked(masked))
        if product.kind != "matmul" or product.shape != shape:
            return None

        q, k, v = (Traced(x, x.shape) for x in (*product.inputs, layer.inputs[1]))
        k = k if product.fields["transposed"] else k.mT
        v = v.mT if layer.fields["transposed"] else v
        mask = None if _unmasked(masked) is masked else _mask(masked).expand(masked.shape).reshape(shape)
        y = functional.scaled_dot_product_attention(q, k, v, mask, rate, scale=scale)
        return stored(y) if y.layer.kind == "dot_product_attention" else None


def undone_permutation(layer: Layer) -> Layer | None:
    """Match the return to the order (positions, heads, width), which the fused layer has anyway."""
    inner = layer.inputs[0]
    undoes = inner.kind == "permute" and inner.fields["order"] == inverse(layer.fields["order"])
    return inner.inputs[0] if undoes else None


def _unscaled(layer: Layer) -> tuple[Layer, float]:
    scale = 1.0
    while layer.kind in ("multiply", "divide") and (value := layer.fields.get("value", 0)) > 0:
        scale *= value if layer.kind == "multiply" else 1 / value
        layer = layer.inputs[0].unshaped
    return layer, scale


def _unmasked(layer: Layer) -> Layer:
    """Return the scores of scores + mask, or of scores.masked_fill(hidden, -inf); otherwise the layer."""
    if layer.kind == "add" and len(layer.inputs) == 2:
        return layer.inputs[0].unshaped
    if layer.kind == "where" and equals(layer.inputs[1], -math.inf):
        return layer.inputs[2].unshaped
    return layer


def _mask(layer: Layer) -> Tensor:
    """Return what such a layer adds to the scores."""
    given = layer.inputs[1 if layer.kind == "add" else 0]
    x = Traced(given, given.shape) if source_of(given) else compute(given, {})[0]
    return x if layer.kind == "add" else torch.where(x != 0, -math.inf, 0.0)
