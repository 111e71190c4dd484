"""Rules for the operators that move or interpolate elements. Most learn what an operator does by applying it to a probe."""

from collections.abc import Callable, Sequence
from math import prod
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer, Shape, Traced, Unsupported, dense_strides, gathered, stored
from lockstep.torch._lower.rules._elementwise import defined_if
from lockstep.torch._private import tree_map_only

Operator = Callable[..., Any]
Indices = Sequence[Tensor | None]

_PROBES = 16  # channels per call; bounds the memory


def view(operator: Operator, x: Traced, *args: Any, **options: Any) -> Any:
    """Apply an operator that only changes the strides."""
    probe = torch.empty(x.layer.size, device="meta").as_strided(x.shape, x.strides, x.offset)
    return tree_map_only(
        Tensor, lambda v: Traced(x.layer, v.shape, x.dtype, v.stride(), v.storage_offset()), operator(probe, *args, **options)
    )


def reshape(x: Traced, shape: Shape, *_: Any) -> Traced:
    try:
        return view(Tensor.view, x, shape)
    except RuntimeError:  # the elements are in another order
        return view(Tensor.view, Traced(stored(x), x.shape, x.dtype), shape)


def move(operator: Operator, x: Traced, *args: Any, **options: Any) -> Traced:
    """Apply an operator that copies elements to fixed places, and may put zeros between them."""
    places = torch.arange(1, x.numel() + 1, dtype=torch.float64).view(x.shape)
    return gathered(x, operator(places, *args, **options).long() - 1)


def interpolate(operator: Operator, x: Tensor, *args: Any, **options: Any) -> Tensor:
    """Apply an operator that takes weighted means along each axis behind the channels, as one matrix product per axis."""
    lengths = x.shape[2:]
    for axis, length in enumerate(lengths):
        along = [length if a == axis else 1 for a in range(len(lengths))]
        probes = torch.eye(length).view(1, length, *along).expand(1, length, *lengths).split(_PROBES, 1)
        line = tuple(slice(None) if a == axis else 0 for a in range(len(lengths)))
        matrix = torch.cat([operator(probe, *args, **options)[(0, slice(None), *line)].clone() for probe in probes])
        if not torch.equal(matrix, torch.eye(length)):
            x = (x.movedim(2 + axis, -1) @ matrix).movedim(-1, 2 + axis)
    return x


def upsample(operator: Operator, x: Traced, *args: Any, **options: Any) -> Tensor:
    """Apply nearest-neighbor upsampling."""
    places = torch.arange(prod(x.shape[2:]), dtype=torch.float64).view(1, 1, *x.shape[2:])
    picked = operator(places, *args, **options)
    factor, out = picked.shape[-1] // x.shape[-1], (*x.shape[:2], *picked.shape[2:])
    if (
        x.dim() == 4
        and 1 <= factor <= 64
        and not x.layer.in_loss
        and torch.equal(picked, places.repeat_interleave(factor, 2).repeat_interleave(factor, 3))
    ):
        return Traced(Layer("upsample", [stored(x, x.flatten(0, 1).shape)], [out[0] * out[1], *out[2:]], factor=factor), out)
    return move(operator, x, *args, **options)


def create(operator: Operator, like: Tensor, *args: Any, **options: Any) -> Tensor:
    """Apply an operator that reads only the shape and the type of its argument."""
    return operator(torch.zeros(like.shape, dtype=like.dtype), *args, **options)


def _cat(tensors: Sequence[Tensor], dim: int = 0) -> Tensor:
    tensors = [x for x in tensors if x.numel()]
    if len(tensors) == 1:
        return tensors[0]
    shape = list(tensors[0].shape)
    dim %= len(shape)
    shape[dim] = sum(x.shape[dim] for x in tensors)
    outer, inner = [n for n in [prod(shape[:dim])] if n > 1], [n for n in [prod(shape[dim + 1 :])] if n > 1]
    inputs = [stored(x, [*outer, x.shape[dim], *inner]) for x in tensors]
    dtype = torch.cat([torch.zeros(1, dtype=x.dtype) for x in tensors]).dtype
    return Traced(Layer("concat", inputs, [*outer, shape[dim], *inner], axis=len(outer)), shape, dtype)


def _pad(x: Tensor, pads: Shape, value: float = 0) -> Tensor:
    for i, (before, after) in enumerate(zip(pads[::2], pads[1::2], strict=True)):
        axis = x.dim() - 1 - i
        x = x.narrow(axis, max(-before, 0), x.shape[axis] + min(before, 0) + min(after, 0))
        left, right = (
            torch.full([*x.shape[:axis], max(n, 0), *x.shape[axis + 1 :]], value, dtype=x.dtype) for n in (before, after)
        )
        x = _cat([left, x, right], axis)
    return x


def _roll(x: Tensor, shifts: Shape, dims: Shape = ()) -> Tensor:
    if not dims:
        return _roll(x.flatten(), shifts, [0]).view(x.shape)
    for shift, dim in zip(shifts, dims, strict=True):
        x = _cat(x.tensor_split([-shift % x.shape[dim]], dim)[::-1], dim)
    return x


def _repeat(x: Tensor, repeats: Shape) -> Tensor:
    pairs = list(zip(repeats, [1] * (len(repeats) - x.dim()) + list(x.shape), strict=True))
    spread = x.reshape([n for _, length in pairs for n in (1, length)]).expand([n for pair in pairs for n in pair])
    return spread.reshape([times * length for times, length in pairs])


def _slice_scatter(x: Tensor, new: Tensor, dim: int = 0, start: int | None = None, end: int | None = None, step: int = 1) -> Any:
    start, end, _ = slice(start, end).indices(x.shape[dim])
    return _cat([x.narrow(dim, 0, start), new, x.narrow(dim, end, x.shape[dim] - end)], dim) if step == 1 else NotImplemented


def _gather(x: Tensor, dim: int, index: Tensor, **_: Any) -> Tensor:
    x, index = x.movedim(dim, -1), index.movedim(dim, -1)
    x = x[tuple(slice(length) for length in index.shape[:-1])]
    rows = prod(index.shape[:-1])
    layer = Layer("gather", [stored(x, [rows, x.shape[-1]]), stored(index, [rows, index.shape[-1]])], [rows, index.shape[-1]])
    return _checked(Traced(layer, index.shape, x.dtype), index, x.shape[-1]).movedim(-1, dim)


def _checked(x: Tensor, index: Tensor, length: int, lowest: int = 0) -> Tensor:
    return defined_if((index > lowest - 1) & (index < length), x) if isinstance(index, Traced) else x


def _places(shape: Shape, indices: Indices) -> Tensor:
    """Return the places in the flattened tensor of the elements that indices select."""
    known = [torch.zeros(i.shape, dtype=torch.int64) if isinstance(i, Traced) else i for i in indices]
    places = torch.ops.aten.index(torch.arange(prod(shape)).view(shape), known)
    axes = [axis for axis, i in enumerate(indices) if i is not None]
    behind = len(shape) - 1 - axes[-1] if axes == list(range(axes[0], axes[-1] + 1)) else len(shape) - len(axes)
    for axis, i in enumerate(indices):
        if isinstance(i, Traced):
            i = _checked(torch.where(i < 0, i + shape[axis], i), i, shape[axis], -shape[axis]).float()
            places = places + i.view([*i.shape, *[1] * behind]) * dense_strides(shape)[axis]
    return places


def _index(x: Tensor, indices: Indices) -> Tensor:
    if len(indices) == 1 and indices[0] is not None and indices[0].dtype != torch.bool and x.dim() == 2 and x.is_floating_point():
        rows = indices[0]  # of a table, which may be a parameter
        return torch.embedding(x, torch.where(rows < 0, rows + x.shape[0], rows))
    return pick(x, indices)


def pick(x: Tensor, indices: Indices) -> Tensor:
    places = _places(x.shape, indices)
    return _checked(gathered(x, places), places, x.numel())


def _index_put(x: Tensor, indices: Indices, new: Tensor, accumulate: bool = False) -> Tensor:
    mask = indices[0]
    if len(indices) == 1 and mask is not None and mask.dtype == torch.bool and new.numel() == 1:
        return torch.where(mask.view([*mask.shape, *[1] * (x.dim() - mask.dim())]), x + new if accumulate else new, x)
    if accumulate or any(isinstance(i, Traced) for i in indices):
        raise Unsupported(
            "writes or adds to positions that depend on the data, which is not supported; use torch.where or torch.gather"
        )
    places = _places(x.shape, indices)
    sources = torch.arange(x.numel())
    sources[places.flatten()] = x.numel() + torch.arange(places.numel())
    return gathered(_cat([x.flatten(), new.expand(places.shape).flatten()]), sources.view(x.shape))


def _scatter(x: Tensor, dim: int, index: Tensor, new: Tensor | float, **options: Any) -> Any:
    """Write one number, as for a one-hot encoding."""
    if isinstance(new, Tensor) or options:
        return NotImplemented
    hit = index.movedim(dim, -1).unsqueeze(-1) == torch.arange(x.shape[dim])
    return x.masked_fill(hit.any(-2).movedim(-1, dim), new)


RULES: dict[str, Callable[..., Any]] = {
    **dict.fromkeys(("view", "_unsafe_view", "reshape", "_reshape_alias"), reshape),
    **dict.fromkeys(("clone", "contiguous", "alias", "lift_fresh", "lift_fresh_copy"), lambda x, **_: x.retyped(x.dtype)),
    "copy": lambda x, new, *_: new.to(x.dtype).expand(x.shape),
    "fill": lambda x, new: torch.as_tensor(new).to(x.dtype).expand(x.shape),
    "cat": _cat,
    "constant_pad_nd": _pad,
    "roll": _roll,
    "repeat": _repeat,
    "slice_scatter": _slice_scatter,
    "select_scatter": lambda x, new, dim, at: _slice_scatter(
        x, new.unsqueeze(dim), dim, at % x.shape[dim], at % x.shape[dim] + 1
    ),
    "gather": _gather,
    "index": _index,
    "_unsafe_index": _index,
    "index_select": lambda x, dim, index: pick(x, [None] * (dim % x.dim()) + [index.reshape(-1)]),
    "index_put": _index_put,
    "scatter": _scatter,
    "one_hot": lambda x, classes: _checked((x.unsqueeze(-1) == torch.arange(classes)).long(), x.unsqueeze(-1), classes),
}
