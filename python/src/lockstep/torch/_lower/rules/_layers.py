"""Rules for the operators that have a layer with weights or a kernel of its own.

A layer stores its weights, so weights that the module computes, and a loss, get a composition of primitives instead.
"""

from collections.abc import Callable
from functools import partial
from itertools import product
from math import prod
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._lower._graph import Layer, Shape, Traced, Unsupported, as_part, in_rows, stored, traced
from lockstep.torch._lower.rules._moves import interpolate, pick
from lockstep.torch._weights import Part


def parts_for(x: Tensor, **tensors: Tensor | None) -> dict[str, Part] | None:
    """Return the tensors of a layer that reads x, or None if no layer can store them."""
    parts = {name: part for name, tensor in tensors.items() if tensor is not None and (part := as_part(tensor))}
    complete = len(parts) == sum(tensor is not None for tensor in tensors.values())
    return parts if complete and not (isinstance(x, Traced) and x.layer.in_loss) else None


def _meta(x: Tensor) -> Tensor:
    return torch.empty(x.shape, device="meta")


def _affine(x: Tensor, weight: Tensor | None, bias: Tensor | None, trailing: int = 0) -> Tensor:
    x = x if weight is None else x * weight.view([*weight.shape, *[1] * trailing])
    return x if bias is None else x + bias.view([*bias.shape, *[1] * trailing])


def linear(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    if weight.dim() != 2 or (tensors := parts_for(x, weight=weight)) is None:
        return _affine(_product(x, weight.t()), None, bias)
    units, source = weight.shape[0], in_rows(x)
    fused = parts_for(x, bias=bias) if bias is not None and bias.shape == (units,) else None
    layer = Layer("dense", [source], [*source.shape[:-1], units], tensors | (fused or {}), units=units, bias=bool(fused))
    return _affine(Traced(layer, [*x.shape[:-1], units]), None, None if fused else bias)


def _matmul(a: Tensor, b: Tensor) -> Tensor:
    out = (_meta(a) @ _meta(b)).shape
    a, b = a.unsqueeze(0) if a.dim() == 1 else a, b.unsqueeze(1) if b.dim() == 1 else b
    if prod(b.shape[:-2]) == 1 and parts_for(a, weight=(weight := b.reshape(b.shape[-2:]).T)):
        return linear(a, weight).reshape(out)
    if prod(a.shape[:-2]) == 1 and parts_for(b, weight=(weight := a.reshape(a.shape[-2:]))):
        return linear(b.mT, weight).mT.reshape(out)
    return _product(a, b).reshape(out)


def _product(a: Tensor, b: Tensor) -> Tensor:
    """Multiply with the layer matmul."""
    if b.dim() == 1:
        return (a * b).sum(-1)
    if prod(b.shape[:-2]) == 1:
        out, a, b = [*a.shape[:-1], b.shape[-1]], a.reshape(1, -1, a.shape[-1]), b.reshape(1, *b.shape[-2:])
    else:
        batch = torch.broadcast_shapes(a.shape[:-2], b.shape[:-2])
        out, a, b = [*batch, a.shape[-2], b.shape[-1]], a.expand(*batch, -1, -1), b.expand(*batch, -1, -1)
    count, right = prod(a.shape[:-2]), traced(b)
    transposed = right.strides[-2] < right.strides[-1]
    inputs = [stored(x, [count, *x.shape[-2:]]) for x in (a, right.mT if transposed else right)]
    return Traced(Layer("matmul", inputs, [count, a.shape[-2], b.shape[-1]], transposed=transposed), out)


def _addmm(bias: Tensor, a: Tensor, b: Tensor, beta: float = 1, alpha: float = 1) -> Tensor:
    return linear(a, b.T, bias) if beta == alpha == 1 else _matmul(a, b) * alpha + (bias * beta if beta else 0)


def _embedding(table: Tensor, ids: Tensor, padding: int = -1, by_frequency: bool = False, sparse: bool = False) -> Tensor:
    if by_frequency:
        raise Unsupported("scales gradients by the frequency of tokens, which is not supported; remove scale_grad_by_freq")
    if tensors := parts_for(ids, weight=table):
        (tokens, dim), source = table.shape, stored(ids, [ids.numel()])
        rows = Traced(Layer("embedding", [source], [ids.numel(), dim], tensors, dim=dim, tokens=tokens), [*ids.shape, dim])
    else:
        rows = pick(table, [ids])
    return rows if padding < 0 else torch.where((ids == padding).unsqueeze(-1), rows.detach(), rows)


def _per_axis(values: Shape | int, rank: int) -> list[int]:
    values = [values] if isinstance(values, int) else list(values)
    return values * rank if len(values) == 1 else values


def _convolution(x: Tensor, weight: Tensor, bias: Tensor | None, *settings: Any) -> Tensor:
    rank, transposed, groups = weight.dim() - 2, settings[3], settings[5]
    stride, padding, dilation, extra = (_per_axis(settings[i], rank) for i in (0, 1, 2, 4))
    if x.shape[0] > 1:  # several images in a record
        return torch.cat([_convolution(image, weight, bias, *settings) for image in x.split(1)])
    if rank == 1 and transposed:
        flat = [1, *stride], [0, *padding], [1, *dilation], True, [0, *extra], groups
        return _convolution(x.unsqueeze(2), weight.unsqueeze(2), bias, *flat).squeeze(2)
    if rank == 3 and not transposed:  # the frames that a kernel covers are channels
        frames = functional.pad(x, [0, 0, 0, 0, padding[0], padding[0]]).unfold(
            2, dilation[0] * (weight.shape[2] - 1) + 1, stride[0]
        )
        flat = stride[1:], padding[1:], dilation[1:], False, [0], groups
        images = frames[..., :: dilation[0]].permute(0, 2, 1, 5, 3, 4).flatten(2, 3)[0]
        return _convolution(images, weight.flatten(1, 2), bias, *flat).transpose(0, 1).unsqueeze(0)
    out = torch.convolution(_meta(x), _meta(weight), None, *settings).shape
    if rank == 3 or (tensors := parts_for(x, weight=weight)) is None:
        if transposed and rank == 3:
            raise Unsupported("is a 3D transposed convolution, which is not supported")
        if transposed:
            raise Unsupported("is a transposed convolution whose weight is computed in the forward pass, which is not supported")
        padded = functional.pad(x, [n for n in reversed(padding) for _ in range(2)])
        starts = product(*(range(0, k * d, d) for k, d in zip(weight.shape[2:], dilation, strict=True)))
        shifts = [
            tuple(slice(a, a + (n - 1) * s + 1, s) for a, n, s in zip(start, out[2:], stride, strict=True)) for start in starts
        ]
        columns = torch.stack([padded[(..., *shift)] for shift in shifts], 2).reshape(groups, -1, prod(out[2:]))
        return _affine(_product(weight.reshape(groups, out[1] // groups, -1), columns).view(out), None, bias, rank)
    lists = {"kernel": list(weight.shape[2:]), "stride": stride, "padding": padding, "dilation": dilation}
    fields = {
        name: values[0] if len(set(values)) == 1 else values
        for name, values in (lists | ({"output_padding": extra} if transposed else {})).items()
    }
    kind, fused = "conv_transpose2d" if transposed else f"conv{rank}d", parts_for(x, bias=bias)
    layer = Layer(
        kind,
        [stored(x, x.shape[1:])],
        out[1:],
        tensors | (fused or {}),
        filters=out[1],
        groups=groups,
        bias=bool(fused),
        **fields,
    )
    return _affine(Traced(layer, out), None, None if fused else bias, rank)


def _pool(kind: str, rank: int, x: Traced, size: Shape, stride: Shape, padding: Shape | int, **fields: Any) -> Tensor:
    """Pool the last axes. Three axes are pooled as two and one."""
    size, stride, padding = (_per_axis(values, rank) for values in (size, stride or size, padding))
    if x.layer.in_loss:
        raise Unsupported("cannot be part of a loss; move it into the module")
    if rank == 1:
        return _pool(kind, 2, x.unsqueeze(-2), [1, *size], [1, *stride], [0, *padding], **fields).squeeze(-2)
    if rank == 3:
        x = _pool(kind, 2, x, size[1:], stride[1:], padding[1:], **fields)
        return _pool(kind, 2, x.flatten(-2), [size[0], 1], [stride[0], 1], [padding[0], 0], **fields).unflatten(-1, x.shape[-2:])
    planes = [prod(x.shape[:-2]), *x.shape[-2:]]
    out = functional.avg_pool2d(torch.empty(planes, device="meta"), size, stride, padding, fields.get("ceil_mode", False)).shape
    return Traced(
        Layer(kind, [stored(x, planes)], out, size=size, stride=stride, padding=padding, **fields), [*x.shape[:-2], *out[1:]]
    )


def _max_pool(
    rank: int, x: Traced, size: Shape, stride: Shape = (), padding: Shape = (0,), dilation: Shape = (1,), ceil: bool = False
) -> Tensor:
    if set(dilation) != {1}:
        raise Unsupported("is supported only without dilation")
    return _pool("max_pool", rank, x, size, stride, padding, ceil_mode=ceil)


def _avg_pool(
    rank: int,
    x: Traced,
    size: Shape,
    stride: Shape = (),
    padding: Shape = (0,),
    ceil: bool = False,
    padded: bool = True,
    divisor: int | None = None,
) -> Tensor:
    if divisor:
        raise Unsupported("is supported only without divisor_override")
    return _pool("avg_pool", rank, x, size, stride, padding, ceil_mode=ceil, count_include_pad=padded)


def _adaptive_avg_pool(rank: int, x: Tensor, out: Shape) -> Tensor:
    if prod(out) == 1:
        return x.mean(list(range(-rank, 0)), keepdim=True)
    pooled = interpolate(getattr(functional, f"adaptive_avg_pool{rank}d"), x.reshape(1, -1, *x.shape[-rank:]), out)
    return pooled.reshape(*x.shape[:-rank], *out)


def _adaptive_max_pool(rank: int, x: Traced, out: Shape) -> tuple[Tensor, None]:
    if any(length % n for length, n in zip(x.shape[-rank:], out, strict=True)):
        raise Unsupported("is supported only for windows of equal size; choose an output size that divides the input size")
    return _pool("max_pool", rank, x, [length // n for length, n in zip(x.shape[-rank:], out, strict=True)], (), 0), None


def _normalized(
    kind: str, source: Layer, x: Tensor, weight: Tensor | None, bias: Tensor | None, trailing: int, **fields: Any
) -> Tensor:
    """Apply a normalization layer, which also scales and shifts if it can store both tensors."""
    tensors = parts_for(x, weight=weight, bias=bias) if weight is not None and weight.dim() == 1 else None
    if tensors and kind == "layer_norm":
        fields["bias"] = bias is not None
    elif not tensors or (bias is None and kind != "rms_norm"):
        return _affine(Traced(Layer(kind, [source], source.shape, affine=False, **fields), x.shape), weight, bias, trailing)
    return Traced(Layer(kind, [source], source.shape, tensors, **fields), x.shape)


def _row_norm(kind: str, x: Traced, shape: Shape, weight: Tensor | None, bias: Tensor | None, epsilon: float) -> Any:
    if x.layer.in_loss or epsilon <= 0:
        return NotImplemented
    return _normalized(kind, in_rows(x.flatten(-len(shape))), x, weight, bias, 0, epsilon=epsilon)


def _group_norm(
    x: Traced, groups: int, weight: Tensor | None = None, bias: Tensor | None = None, epsilon: float = 1e-5, *_: Any
) -> Tensor:
    if x.shape[0] > 1:
        return torch.cat([_group_norm(image, groups, weight, bias, epsilon) for image in x.split(1)])
    return _normalized("group_norm", stored(x, x.shape[1:]), x, weight, bias, x.dim() - 2, groups=groups, epsilon=epsilon)


def _batch_norm(
    x: Tensor,
    weight: Tensor | None,
    bias: Tensor | None,
    mean: Tensor | None,
    variance: Tensor | None,
    train: bool,
    momentum: float,
    epsilon: float,
) -> tuple[Tensor | None, ...]:
    """Return the result first and the running statistics last. The layer updates those in place."""
    statistics = parts_for(x, running_mean=mean, running_var=variance)
    tensors = parts_for(x, weight=weight, bias=bias) if weight is not None and bias is not None else None
    # A layer uses the statistics of the batch unless all of its parameters are frozen.
    fused = tensors if tensors and any(part.weight.trained for part in tensors.values()) == train else None
    call = 0
    if statistics:
        call = statistics["running_mean"].weight.calls = statistics["running_mean"].weight.calls + 1
    names = [part.name for part in ((statistics or {}) | (fused or {})).values()]  # equal constants, as of a teacher, have one
    if not train and not (fused and call == 1 and len(set(names)) == len(names)):
        center, spread = [part.weight.value for part in statistics.values()] if statistics else [mean, variance]
        assert center is not None and spread is not None
        scale = _affine((spread + epsilon).rsqrt(), weight, None)
        return _affine(x, scale, _affine(-center * scale, None, bias), x.dim() - 2), None, None, mean, variance
    if statistics is None:
        raise Unsupported("is supported only as part of the module, with its running statistics registered as buffers")
    if train and statistics and not 0 < momentum <= 1:
        raise Unsupported(f"is supported only with a momentum above 0 and at most 1, but its momentum is {momentum}")
    channels = x.transpose(0, 1)
    source = stored(channels, x.shape[1:] if x.shape[0] == 1 else channels.shape)
    fields = (
        {"epsilon": epsilon}
        | ({"momentum": momentum or 0.1, "over": "batch"} if train else {})
        | ({} if fused else {"affine": False})
    )
    layer = Layer("batch_norm", [source], source.shape, statistics | (fused or {}), **fields)
    layer.call, y = call, Traced(layer, channels.shape).transpose(0, 1)
    return y if fused else _affine(y, weight, bias, x.dim() - 2), None, None, mean, variance


RULES: dict[str, Callable[..., Any]] = {
    "linear": linear,
    **dict.fromkeys(("matmul", "mm", "bmm", "mv", "dot"), _matmul),
    "addmm": _addmm,
    "embedding": _embedding,
    "convolution": _convolution,
    **{f"max_pool{rank}d": partial(_max_pool, rank) for rank in (1, 2, 3)},
    **{f"avg_pool{rank}d": partial(_avg_pool, rank) for rank in (1, 2, 3)},
    **{f"adaptive_max_pool{rank}d": partial(_adaptive_max_pool, rank) for rank in (1, 2, 3)},
    **{f"adaptive_avg_pool{rank}d": partial(_adaptive_avg_pool, rank) for rank in (1, 2, 3)},
    "layer_norm": lambda x, shape, weight=None, bias=None, epsilon=1e-5, *_: _row_norm(
        "layer_norm", x, shape, weight, bias, epsilon
    ),
    "rms_norm": lambda x, shape, weight=None, epsilon=None: _row_norm(
        "rms_norm", x, shape, weight, None, 2**-23 if epsilon is None else epsilon
    ),
    "group_norm": _group_norm,
    "_native_batch_norm_legit_functional": _batch_norm,
    "_native_batch_norm_legit": lambda x, weight, bias, *rest: _batch_norm(x, weight, bias, None, None, *rest)[:3],
    "_native_batch_norm_legit_no_training": lambda *args: _batch_norm(*args[:5], False, *args[5:])[:3],  # type: ignore[call-arg]
}
