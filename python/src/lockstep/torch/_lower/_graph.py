"""The layers of a job as a graph, and the tensors that stand for their outputs.

A job's layers are functions of one record, so the module is traced with a batch of one. Views cost nothing: a traced tensor
is a strided view of a layer's output, and only a layer that needs another order of the elements causes a copy.
"""

from collections.abc import Sequence
from itertools import accumulate
from math import prod
from operator import mul
from typing import Any, Self

import torch
from torch import Tensor

from lockstep.torch._private import disabled_torch_function, make_wrapper_subclass
from lockstep.torch._weights import CONSTANT, Part, Weight, constant

Shape = Sequence[int]

MAX_INDEX = 1 << 24  # float32 holds all integers up to this one

_NO_GRADIENT = {"greater", "equal", "floor", "stop_gradient"}


class Unsupported(Exception):
    """An operator cannot be kept. The message says why; the caller adds where."""


class Layer:
    """An entry of a job's model or loss. The kinds input, output, target and records are what those read."""

    def __init__(
        self, kind: str, inputs: Sequence[Layer], out: Shape, tensors: dict[str, Part] | None = None, /, **fields: Any
    ) -> None:
        self.kind, self.inputs, self.shape, self.tensors, self.fields = kind, inputs, tuple(out) or (1,), tensors or {}, fields
        self.in_loss: bool = kind in ("output", "target", "records") or any(layer.in_loss for layer in inputs)
        trained = any(part.weight.trained for part in self.tensors.values())
        self.differentiable: bool = kind not in _NO_GRADIENT and (trained or any(layer.differentiable for layer in inputs))
        self.copies: dict[object, Layer] = {}  # by view
        self.call = 0  # counts the calls of one batch norm

    @property
    def size(self) -> int:
        return prod(self.shape)

    @property
    def unshaped(self) -> Layer:
        return self.inputs[0] if self.kind == "reshape" else self

    @property
    def is_constant(self) -> bool:
        return self.kind == "parameter" and self.tensors["weight"].name.startswith(CONSTANT)

    @property
    def signature(self) -> str:
        """All that defines the layer, except its inputs."""
        return repr((self.kind, self.shape, self.fields, [part.name for part in self.tensors.values()]))

    def reshaped(self, shape: Shape) -> Layer:
        source, shape = self.unshaped, tuple(shape) or (1,)
        return source if shape == source.shape else Layer("reshape", [source], shape, shape=list(shape))


class Traced(Tensor):
    """A tensor that the job computes. PyTorch takes it for contiguous; strides and offset refer to the output of layer."""

    layer: Layer
    strides: tuple[int, ...]
    offset: int

    def __new__(
        cls, layer: Layer, shape: Shape, dtype: torch.dtype = torch.float32, strides: Shape | None = None, offset: int = 0
    ) -> Self:
        self: Self = make_wrapper_subclass(cls, tuple(shape), dtype=dtype)
        self.layer, self.offset = layer.unshaped, offset
        self.strides = dense_strides(shape) if strides is None else tuple(strides)
        return self

    __torch_function__ = disabled_torch_function

    @classmethod
    def __torch_dispatch__(cls, *_: Any, **__: Any) -> Any:
        return NotImplemented  # the mode Lowering handles all operators

    def __repr__(self) -> str:
        return f"Traced({self.layer.kind}, {list(self.shape)})"

    def retyped(self, dtype: torch.dtype) -> Traced:
        """Return the same numbers with another type. The job computes all of them in float32."""
        return Traced(self.layer, self.shape, dtype, self.strides, self.offset)

    def axes(self) -> list[tuple[int, int]]:
        """Return the lengths and strides, without axes of length 1, and with neighbors merged where possible."""
        merged: list[tuple[int, int]] = []
        for length, stride in zip(self.shape, self.strides, strict=True):
            if length > 1 and merged and merged[-1][1] == length * stride:
                merged[-1] = (merged[-1][0] * length, stride)
            elif length > 1:
                merged.append((length, stride))
        return merged

    def is_whole(self) -> bool:
        """Report whether it has all elements of its layer, in their order."""
        return self.numel() == self.layer.size and self.axes() in ([], [(self.layer.size, 1)])

    def memory_order(self) -> list[int]:
        """Return the axes from the outermost in memory to the innermost."""
        moving = [axis for axis, length in enumerate(self.shape) if length > 1 and self.strides[axis]]
        ordered = iter(sorted(moving, key=lambda axis: -self.strides[axis]))
        return [next(ordered) if axis in moving else axis for axis in range(self.dim())]


def ordered(results: Sequence[Layer], known: Sequence[Layer] = ()) -> list[Layer]:
    """Return the known layers, and then the others that some results need, in the order of computation."""
    done = dict.fromkeys(known)  # an ordered set
    pending = [layer for layer in reversed(results) if layer not in done]
    while pending:
        if missing := [layer for layer in pending[-1].inputs if layer not in done]:
            pending.append(missing[0])
        else:
            done[pending.pop()] = None
    return list(done)


def dense_strides(shape: Shape) -> tuple[int, ...]:
    return tuple(accumulate(reversed(shape), mul, initial=1))[-2::-1]


def inverse(order: Shape) -> list[int]:
    return sorted(range(len(order)), key=order.__getitem__)


def of_weight(weight: Weight) -> Traced:
    shape = tuple(weight.value.shape) or (1,)
    return Traced(Layer("parameter", [], shape, {"weight": Part(weight, shape)}, shape=list(shape)), weight.value.shape)


def traced(x: Tensor | float) -> Traced:
    """Return x, or a constant. An axis along which a constant does not vary is stored once."""
    if isinstance(x, Traced):
        return x
    value = given = torch.as_tensor(x)
    if not value.is_floating_point() and value.numel() and value.float().abs().max() > MAX_INDEX:
        raise Unsupported(f"computes with integers above {MAX_INDEX}, which float32 cannot hold")
    for axis in range(value.dim()):
        if torch.equal(value, (first := value.narrow(axis, 0, 1)).expand_as(value)):
            value = first
    value = value.float()
    if value.isnan().all():  # a job holds only finite numbers, so it computes the others
        layer = of_weight(constant(-torch.ones(value.shape))).layer
        layer = Layer("sqrt", [layer], layer.shape)
    elif value.isinf().any():
        layer = of_weight(constant((value / 2).nan_to_num(nan=torch.nan))).layer
        layer = Layer("multiply", [layer], layer.shape, value=2)
    else:
        layer = of_weight(constant(value)).layer
    return Traced(layer, value.shape, given.dtype).expand(given.shape)


def as_part(x: Tensor) -> Part | None:
    """Return x as a tensor that a layer can store, or None if it must be computed."""
    shape = tuple(x.shape)
    if not isinstance(x, Traced):
        return Part(constant(x), shape) if x.isfinite().all() else None
    if x.layer.kind != "parameter":
        return None
    own = x.layer.tensors["weight"]
    if x.is_whole() and (shape == own.shape or not own.weight.whole):
        return Part(own.weight, shape)
    if own.weight.whole:
        return None
    if len(shape) == 2 == len(own.shape) and shape == own.shape[::-1] and x.T.is_whole():
        return Part(own.weight, shape, ".T")
    row = prod(own.shape[1:])
    if shape[1:] == own.shape[1:] and x.axes() == [(x.numel(), 1)] and x.offset % row == 0:
        return Part(own.weight, shape, f"[{x.offset // row}:{x.offset // row + shape[0]}]")
    return None


def stored(tensor: Tensor, shape: Shape | None = None) -> Layer:
    """Return a layer whose output has the elements of a tensor in their order, and in the given shape if there is one."""
    x = traced(tensor)
    key = (tuple(x.axes()), x.offset)
    if key not in x.layer.copies:
        x.layer.copies[key] = x.layer if x.is_whole() else _copy(x)
    return x.layer.copies[key] if shape is None else x.layer.copies[key].reshaped(shape)


def in_rows(x: Tensor) -> Layer:
    """Like stored, for a layer that works on the last axis. It avoids a reshape, which would keep layers from being fused."""
    layer = stored(x)
    if layer.shape[-1] == x.shape[-1] and len(layer.shape) <= 2:
        return layer
    return layer.reshaped([length for length in (layer.size // x.shape[-1],) if length > 1] + [x.shape[-1]])


def gathered(x: Tensor, index: Tensor) -> Traced:
    """Return x.flatten()[index], and 0 where the index is -1."""
    if x.numel() > MAX_INDEX:
        raise Unsupported(f"indexes into more than {MAX_INDEX} elements of one record, which is not supported")
    return Traced(
        Layer("gather", [stored(x, [x.numel()]), stored(index, [index.numel()])], [index.numel()]), index.shape, x.dtype
    )


def _copy(x: Traced) -> Layer:
    """Return the layers that slice, permute and expand as the view does; or else gather its elements."""
    axes = x.axes()
    moving = sorted((axis for axis in axes if axis[1]), key=lambda axis: -axis[1])
    layer = _sliced(x.layer, moving, x.offset)
    if layer is None:
        return gathered(
            Traced(x.layer, [x.layer.size]), torch.arange(x.layer.size).as_strided(x.shape, x.strides, x.offset)
        ).layer
    order = [moving.index(axis) for axis in axes if axis[1]]
    if order != sorted(order):
        source, out = layer.reshaped([length for length, _ in moving]), [moving[i][0] for i in order]
        if source.kind == "transpose" and len(order) == 2:
            layer = source.inputs[0]
        else:
            layer = Layer("transpose", [source], out) if len(order) == 2 else Layer("permute", [source], out, order=order)
    if len(moving) < len(axes):
        out = [length for length, _ in axes]
        layer = Layer("expand", [layer.reshaped([length if stride else 1 for length, stride in axes])], out, shape=out)
    return layer


def _sliced(layer: Layer, axes: list[tuple[int, int]], offset: int) -> Layer | None:
    """Return the box that axes of falling strides select, or None if their elements are not a box."""
    outer, rest = 1, layer.size
    for length, stride in [*axes, (1, 1)]:
        start, offset = divmod(offset, stride)
        if rest % stride or start + length > rest // stride:
            return None
        if length < rest // stride:
            source = layer.reshaped([outer, rest // stride, stride])
            layer = Layer("slice", [source], [outer, length, stride], axis=1, start=start, end=start + length)
        outer, rest = outer * length, stride
    return layer
