"""Computes primitive layers in PyTorch, to learn what a part of a graph does however its code was written."""

from collections.abc import Callable, Mapping

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer

_MAX_DEPTH = 32  # layers between a result and its source

_ELEMENTWISE: dict[str, Callable[..., Tensor]] = {
    "add": torch.add,
    "subtract": torch.sub,
    "multiply": torch.mul,
    "divide": torch.div,
    "pow": torch.pow,
    "tanh": torch.tanh,
    "sigmoid": torch.sigmoid,
    "erf": torch.erf,
    "greater": torch.gt,
    "equal": torch.eq,
    "where": lambda condition, a, b: torch.where(condition != 0, a, b),
}

# Tensors have a leading axis for the records, which the fields of layers do not count.
MOVES: dict[str, Callable[..., Tensor]] = {
    "reshape": lambda x, shape: x.reshape(-1, *shape),
    "expand": lambda x, shape: x.expand(-1, *shape),
    "transpose": lambda x: x.mT,
    "permute": lambda x, order: x.permute(0, *(axis + 1 for axis in order)),
    "slice": lambda x, axis, start, end: x.narrow(axis + 1, start, end - start),
    "concat": lambda *xs, axis: torch.cat(xs, axis + 1),
}

# Layers with which losses count and weight their labels. Fusion does not look through them.
_COUNTING: dict[str, Callable[..., Tensor]] = {
    "reduce": lambda x, kind, axis: getattr(torch, f"a{kind}" if kind in ("max", "min") else kind)(x, axis + 1, keepdim=True),
    "gather": lambda x, index: x.gather(-1, index.long().clamp(0, x.shape[-1] - 1)) * (index >= 0),
    "abs": torch.abs,
    "sqrt": torch.sqrt,
    "floor": torch.floor,
    "stop_gradient": lambda x: x,
}


def is_primitive(layer: Layer) -> bool:
    """Report whether a layer only moves elements, or computes each on its own."""
    return layer.kind in MOVES or layer.kind in _ELEMENTWISE


def is_computable(layer: Layer) -> bool:
    """Report whether compute knows a layer."""
    return layer.is_constant or is_primitive(layer) or layer.kind in _COUNTING


def source_of(result: Layer, through: Callable[[Layer], bool] = is_primitive) -> Layer | None:
    """Return the earliest layer from which a result follows through certain layers and constants alone.

    That may be the result itself. A constant has None.
    """
    found: dict[Layer, Layer | None] = {}

    def visit(layer: Layer, depth: int) -> Layer | None:
        if layer.is_constant:
            return None
        if layer not in found:
            passes = depth < _MAX_DEPTH and through(layer)
            sources = {visit(x, depth + 1) for x in layer.inputs} - {None} if passes else {layer}
            found[layer] = layer if len(sources) > 1 else next(iter(sources), None)
        return found[layer]

    return visit(result, 0)


def compute(result: Layer, given: Mapping[Layer, Tensor]) -> Tensor:
    """Return the output of a layer for some records, given the output of its source."""
    values = {layer: x.reshape(-1, *layer.shape) for layer, x in given.items()}
    return _value(result, values, next(iter(values.values()), torch.zeros(1)))


def _value(layer: Layer, values: dict[Layer, Tensor], like: Tensor) -> Tensor:
    if layer in values:
        return values[layer]

    inputs = [_value(x, values, like) for x in layer.inputs]
    if layer.is_constant:
        y = layer.tensors["weight"].weight.value.expand(len(like), *layer.shape)
    elif function := MOVES.get(layer.kind) or _COUNTING.get(layer.kind):
        y = function(*inputs, **layer.fields)
    else:
        numbers = [layer.fields[name] for name in ("value", "exponent") if name in layer.fields]
        y = _ELEMENTWISE[layer.kind](*inputs, *numbers)

    values[layer] = y.to(like.dtype)
    return values[layer]


def equals(layer: Layer, number: float) -> bool:
    """Report whether a layer is a constant with this one number."""
    return layer.size == 1 and source_of(layer) is None and compute(layer, {}).item() == number
