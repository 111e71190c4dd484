"""Rules for elementwise operators and reductions. Their callers correct the shape and the type of a result."""

import math
from collections.abc import Callable, Sequence
from functools import partial
from itertools import groupby
from math import prod
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer, Traced, Unsupported, in_rows, inverse, stored, traced

type Operand = Tensor | float
Axes = int | Sequence[int] | None

_TAKE_VALUE = {"add", "subtract", "multiply", "divide", "maximum", "minimum", "greater", "equal"}


def apply(kind: str, *operands: Operand, **fields: Any) -> Traced:
    """Apply an elementwise layer with broadcasting. The result keeps the order in memory that its operands agree on."""
    shape = torch.broadcast_shapes(*(x.shape for x in operands if isinstance(x, Tensor)))
    if kind in ("add", "multiply") and not isinstance(operands[0], Traced):
        operands = operands[::-1]
    if kind in _TAKE_VALUE and (value := as_number(operands[1])) is not None:
        operands, fields = operands[:1], {"value": value}
    xs = [without_repeats(traced(x).expand(shape)) for x in operands]
    full = torch.broadcast_shapes(*(x.shape for x in xs))
    orders = {tuple(x.memory_order()) for x in xs if x.shape == full}
    order = orders.pop() if len(orders) == 1 else range(len(full))
    xs, lengths = [x.permute(tuple(order)) for x in xs], [full[axis] for axis in order]
    if all(x.numel() == prod(full) for x in xs):
        out = stored(xs[0]).shape
        inputs = [stored(x, out) for x in xs]
    else:
        runs = [
            list(run) for _, run in groupby((a for a, n in enumerate(lengths) if n > 1), lambda a: [x.shape[a] > 1 for x in xs])
        ]
        out = tuple(prod(lengths[a] for a in run) for run in runs)
        inputs = [stored(x, [prod(x.shape[a] for a in run) for run in runs]) for x in xs]
        fields |= {"broadcast": True} if kind == "add" else {}
    return Traced(Layer(kind, inputs, out, **fields), lengths).permute(inverse(order)).expand(shape)


def as_number(x: Operand) -> float | None:
    """Return the value of a constant that has only one, if it is finite."""
    if isinstance(x, Traced) or (isinstance(x, Tensor) and not (x == x.flatten()[0]).all()):
        return None
    value = float(x.flatten()[0] if isinstance(x, Tensor) else x)
    return value if math.isfinite(value) else None


def without_repeats(x: Traced) -> Traced:
    """Return x with the length 1 for its expanded axes."""
    return Traced(
        x.layer, [n if stride else 1 for n, stride in zip(x.shape, x.strides, strict=True)], x.dtype, x.strides, x.offset
    )


def _scaled(x: Operand, factor: Operand) -> Tensor:
    if not isinstance(x, Traced):
        return x * factor
    return x if as_number(factor) == 1 else apply("multiply", x, factor)


def _not(x: Operand) -> Traced:
    return apply("equal", x, 0)


def _add(a: Operand, b: Operand, alpha: float = 1) -> Traced:
    total = apply("add", a, _scaled(b, alpha))
    return _not(_not(total)) if torch.result_type(a, b) == torch.bool else total


def _truncate(x: Tensor) -> Traced:
    return apply("where", apply("greater", x, 0), apply("floor", x), -apply("floor", -x))


def _at_least(a: Operand, b: Operand) -> Traced:
    return apply("add", apply("greater", a, b), apply("equal", a, b))


def _elu(x: Tensor, alpha: float = 1, scale: float = 1, inner: float = 1) -> Tensor:
    below = apply("elu", _scaled(x, inner), alpha=alpha)
    return _scaled(below if inner == 1 else torch.where(x > 0, x, below), scale)


def _softplus(x: Tensor, beta: float = 1, threshold: float = 20) -> Tensor:
    smooth = _scaled(apply("softplus", _scaled(x, beta)), 1 / beta)
    return smooth if threshold >= 20 else torch.where(x * beta > threshold, x, smooth)


def defined_if(valid: Tensor, x: Tensor) -> Traced:
    """Return x, and NaN where PyTorch would raise an error or float32 would be inexact. That fails the job."""
    return apply("add", x, apply("where", valid, 0, math.nan)).retyped(x.dtype)


def _cast(x: Traced, dtype: torch.dtype | None = None, **_: Any) -> Tensor:
    if dtype in (torch.float16, torch.bfloat16) or (dtype and dtype.is_complex):
        raise Unsupported(f"converts to {dtype}, but jobs compute in float32")
    if dtype == torch.bool and x.dtype != torch.bool:
        return _not(_not(x))
    return _truncate(x) if dtype and x.is_floating_point() and not dtype.is_floating_point else x


def _logical(rule: Callable[..., Tensor]) -> Callable[..., Tensor]:
    def checked(*operands: Tensor) -> Tensor:
        if any(isinstance(x, Tensor) and x.dtype != torch.bool for x in operands):
            raise Unsupported("is supported only for booleans")
        return rule(*operands)

    return checked


def _root(f: Callable[[Tensor], Tensor], x: Tensor) -> Tensor:
    """Return the root f(x). At 0 its gradient is 0, as for PyTorch's norms, and not NaN."""
    zero = x == 0
    return torch.where(zero, 0, f(torch.where(zero, 1.0, x)))


def _axes(x: Tensor, dim: Axes) -> list[int]:
    return [a % max(x.dim(), 1) for a in ([dim] if isinstance(dim, int) else dim or range(x.dim()))]


def reduce(kind: str, x: Traced, dim: Axes = None, *_: Any, **__: Any) -> Traced:
    """Reduce some axes to the length 1."""
    axes = [a for a in _axes(x, dim) if x.dim() and x.shape[a] > 1]
    if not axes:
        return x
    order = x.memory_order()
    kept, places = [a for a in order if a not in axes], [order.index(a) for a in axes]
    adjacent = all(a in axes or x.shape[a] == 1 for a in order[min(places) : max(places)])
    split = min(places) if adjacent else len(kept)
    order = [*kept[:split], *(a for a in order if a in axes), *kept[split:]]
    outer, inner = (prod(x.shape[a] for a in part) for part in (kept[:split], kept[split:]))
    source = stored(x.permute(order))
    if kind == "mean" and inner == 1 and len(source.shape) == 3 and source.shape[0] == outer and not source.in_loss:
        layer = Layer("global_avg_pool", [source], [outer])
    else:
        layer = Layer(
            "reduce", [source.reshaped([outer, source.size // outer // inner, inner])], [outer, 1, inner], kind=kind, axis=1
        )
    return Traced(layer, [1 if a in axes else x.shape[a] for a in order]).permute(inverse(order))


def _argmax(x: Traced, dim: int | None = None, *_: Any) -> Tensor:
    """Return the first place of the largest element."""
    x, dim = (x.flatten(), 0) if dim is None else (x, dim % x.dim())
    from_end = torch.arange(x.shape[dim] - 1.0, -1, -1).view(-1, *[1] * (x.dim() - dim - 1))
    return x.shape[dim] - 1 - reduce("max", apply("equal", x, reduce("max", x, dim)) * from_end, dim)


def _extreme(sign: int, x: Traced, dim: Tensor | int | None = None, *_: Any) -> Tensor | tuple[Tensor, Tensor]:
    """Return torch.max or torch.min. Along an axis only the first extreme gets the gradient."""
    if isinstance(dim, Tensor):
        return apply("maximum" if sign > 0 else "minimum", x, dim)
    if dim is None:
        return _scaled(reduce("max", _scaled(x, sign)), sign)
    place = traced(_argmax(_scaled(x, sign), dim)).retyped(torch.int64)
    return x.gather(dim, place), place


def _variance(x: Traced, dim: Axes = None, unbiased: bool = True, *_: Any, correction: float | None = None, **__: Any) -> Tensor:
    dim, unbiased = (None, dim) if isinstance(dim, bool) else (dim, unbiased)
    count = prod(x.shape[a] for a in _axes(x, dim)) - (unbiased if correction is None else correction)
    return reduce("sum", (x - reduce("mean", x, dim)) ** 2, dim) / count


def _deviation(*args: Any, **options: Any) -> Tensor:
    return _root(torch.sqrt, _variance(*args, **options))


def _deviation_and_mean(x: Traced, dim: Axes = None, *args: Any, **options: Any) -> tuple[Tensor, Tensor]:
    return _deviation(x, dim, *args, **options), reduce("mean", x, None if isinstance(dim, bool) else dim)


def _norm(x: Traced, order: float = 2, dim: Axes = None, *_: Any, **__: Any) -> Tensor:
    if order == math.inf:
        return reduce("max", x.abs(), dim)
    if order <= 0:
        raise Unsupported("is supported only for orders above 0")
    powers = x * x if order == 2 else x.abs() ** order if order >= 1 else _root(lambda size: size**order, x.abs())
    return _root(lambda total: total ** (1 / order), reduce("sum", powers, dim))


def _softmax(kind: str, x: Tensor, dim: int, *_: Any) -> Tensor:
    rows = x.movedim(dim, -1)
    return Traced(Layer(kind, [source := in_rows(rows)], source.shape), rows.shape).movedim(-1, dim)


def _cumsum(x: Traced, dim: int, **_: Any) -> Tensor:
    rows, triangle = x.retyped(torch.float32).movedim(dim, -1), torch.ones(x.shape[dim], x.shape[dim]).triu()
    if not x.is_floating_point():
        return (rows @ triangle).movedim(-1, dim)
    # The product would multiply infinities by 0, and so spoil the sums before them. NaN counts as both infinities.
    above, below = ~(rows < math.inf), ~(rows > -math.inf)
    sums = torch.where(above | below, 0, rows) @ triangle
    for found, infinity in ((above, math.inf), (below, -math.inf)):
        sums = sums + apply("where", found.float() @ triangle, infinity, 0)
    return sums.movedim(-1, dim)


_SAME_NAME = ("exp", "log", "sqrt", "abs", "sin", "cos", "erf", "floor", "relu", "sigmoid", "tanh", "silu", "maximum", "minimum")

RULES: dict[str, Callable[..., Any]] = {
    **{name: partial(apply, name) for name in _SAME_NAME},
    "add": _add,
    "sub": lambda a, b, alpha=1: apply("subtract", a, _scaled(b, alpha)),
    "rsub": lambda a, b, alpha=1: apply("add", _scaled(a, -alpha), b),
    "mul": lambda a, b: _scaled(a, b) if isinstance(a, Traced) and not isinstance(b, Tensor) else apply("multiply", a, b),
    "neg": lambda x: _scaled(x, -1),
    "reciprocal": partial(apply, "divide", 1),
    "rsqrt": lambda x: 1 / apply("sqrt", x),
    "log2": lambda x: apply("log", x) / math.log(2),
    "log10": lambda x: apply("log", x) / math.log(10),
    "ceil": lambda x: -apply("floor", -x),
    "trunc": _truncate,
    "sign": lambda x: apply("greater", x, 0) - apply("greater", 0, x),
    "where": partial(apply, "where"),
    "masked_fill": lambda x, mask, value: apply("where", mask, value, x),
    "gt": partial(apply, "greater"),
    "lt": lambda a, b: apply("greater", b, a),
    "ge": _at_least,
    "le": lambda a, b: _at_least(b, a),
    "eq": partial(apply, "equal"),
    "ne": lambda a, b: _not(apply("equal", a, b)),
    "logical_not": _not,
    "bitwise_not": _logical(_not),
    "bitwise_and": _logical(partial(apply, "multiply")),
    "bitwise_or": _logical(partial(apply, "maximum")),
    "bitwise_xor": _logical(lambda a, b: a != b),
    "_to_copy": _cast,
    "detach": partial(apply, "stop_gradient"),
    "gelu": lambda x, approximate="none": apply("gelu_tanh" if approximate == "tanh" else "gelu", x),
    "leaky_relu": lambda x, slope=0.01: apply("leaky_relu", x, slope=slope) if slope >= 0 else NotImplemented,
    "elu": _elu,
    "celu": lambda x, alpha=1: _elu(x, alpha, 1, 1 / alpha),
    "hardsigmoid": partial(apply, "hard_sigmoid"),
    "hardswish": partial(apply, "hard_swish"),
    "softplus": _softplus,
    "log_sigmoid": lambda x: -apply("softplus", -x),
    "sum": partial(reduce, "sum"),
    "mean": partial(reduce, "mean"),
    "amax": partial(reduce, "max"),
    "amin": lambda x, *rest: -reduce("max", -x, *rest),
    "logsumexp": partial(reduce, "logsumexp"),
    "any": lambda x, *rest: reduce("max", _not(_not(x)), *rest),
    "all": lambda x, *rest: _not(reduce("max", _not(x), *rest)),
    "max": partial(_extreme, 1),
    "min": partial(_extreme, -1),
    "argmax": _argmax,
    "argmin": lambda x, *rest: _argmax(-x, *rest),
    "var": _variance,
    "std": _deviation,
    "std_mean": _deviation_and_mean,
    "linalg_vector_norm": _norm,
    "_softmax": partial(_softmax, "softmax"),
    "_log_softmax": partial(_softmax, "log_softmax"),
    "cumsum": _cumsum,
}
