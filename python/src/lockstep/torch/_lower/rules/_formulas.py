"""Rules for operators whose textbook formula fails in float32: near 0, at a bound, or beside a whole number."""

import math
from collections.abc import Callable
from functools import partial
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Traced
from lockstep.torch._lower.rules._elementwise import Operand, apply, as_number
from lockstep.torch._versions import CLAMP_INCLUDES_BOUNDS

_LARGEST = torch.finfo(torch.float32).max
_MAX_EXPONENT = 64  # of the layer pow


def _floats(*operands: Operand) -> list[Tensor]:
    return [x.float() if isinstance(x, Tensor) else torch.tensor(x, dtype=torch.float32) for x in operands]


def _are_integers(a: Operand, b: Operand) -> bool:
    return not torch.result_type(a, b).is_floating_point


def _log1p(x: Tensor) -> Tensor:
    """Correct log(x + 1) by the rounding error of the sum."""
    total = x + 1.0
    return total.log() + torch.where(x.abs() < 0.5, (x - (total - 1)) / total, 0).detach()


def _expm1(x: Tensor) -> Tensor:
    power = x.exp()
    return torch.where(x.abs() < 0.5, (x / 2).tanh() * (power + 1), power - 1)


def _sinc(x: Tensor) -> Tensor:
    angle = torch.where(x == 0, 1.0, x) * math.pi
    return torch.where(x == 0, 1.0, angle.sin() / angle)


def _times_log(log: Callable[[Tensor], Tensor], pole: int, a: Operand, b: Operand) -> Tensor:
    """Return a * log(b), and 0 where a is 0. The logarithm is finite above pole."""
    x, y = _floats(a, b)
    return x * log(torch.where((x == 0) & ((y <= pole) | (y > _LARGEST)), pole + 1, y))


def _round(x: Tensor, decimals: int = 0) -> Tensor:
    """Round halves to the even number."""
    if decimals:
        factor = 10.0 ** abs(decimals)
        return _round(x * factor) / factor if decimals > 0 else _round(x / factor) * factor
    down = apply("floor", x)
    fraction = x - down
    return down + torch.where(fraction == 0.5, down % 2, fraction > 0.5)


def _halves(x: Tensor) -> tuple[Tensor, Tensor]:
    """Split x into two terms of 12 bits, whose products are exact."""
    scaled = x * 4097
    high = scaled - (scaled - x)
    return high, x - high


def _residual(a: Tensor, b: Tensor, quotient: Tensor) -> Tensor:
    """Return a - b * quotient without rounding the product, by Dekker's method."""
    product, (b1, b2), (q1, q2) = b * quotient, _halves(b), _halves(quotient)
    return a - product - (b1 * q1 - product + b1 * q2 + b2 * q1 + b2 * q2)


def _divides_exactly(a: Operand, b: Operand) -> bool:
    """Report whether a / b is never rounded to a whole number. 1 / 0.1 is, so its floor is not 1 // 0.1."""
    return _are_integers(a, b) or abs(math.frexp(as_number(b) or 0)[0]) == 0.5


def _divide(a: Operand, b: Operand, rounding_mode: str | None = None) -> Tensor:
    quotient = apply("divide", a, b)
    if rounding_mode != "floor":
        return quotient.trunc() if rounding_mode else quotient
    down, (x, y) = quotient.floor(), _floats(a, b)
    return down if _divides_exactly(a, b) else (down - (_residual(x, y, down) / y < 0).float()).detach()


def _remainder(rounding_mode: str, a: Operand, b: Operand) -> Tensor:
    """Return remainder or fmod. It is exact for quotients below 2**48."""
    rough = a - b * _divide(a, b, rounding_mode)
    if _divides_exactly(a, b):
        return rough
    x, y = _floats(a, b)
    rest, size = x.abs(), y.abs()
    for _ in range(2):
        rest = _residual(rest, size, (rest / size).floor())
    rest = torch.where(rest < 0, rest + size, rest) * x.sign()
    if rounding_mode == "floor":
        rest = torch.where(rest * y.sign() < 0, rest + y, rest)
    return rest.detach() + (rough - rough.detach())


def _power(base: Operand, exponent: Operand) -> Tensor:
    if (value := as_number(exponent)) is not None and abs(value) <= _MAX_EXPONENT:
        return apply("pow", base, exponent=value).expand(torch.broadcast_shapes(*(x.shape for x in _floats(base, exponent))))
    x, n = _floats(base, exponent)
    if _are_integers(base, exponent):
        return _integer_power(x, n)
    if not isinstance(base, Tensor) and base > 0:
        return (n * math.log(base)).exp()
    size = (n * torch.where(x == 0, 1.0, x).abs().log()).exp()
    if not isinstance(x, Traced) and (x > 0).all():
        return size
    sign = torch.where(x < 0, torch.where(n == n.floor(), 1 - 2 * (n % 2), math.nan), 1.0).detach()
    return torch.where(x == 0, torch.where(n < 0, math.inf, torch.where(n == 1, x, n == 0)), size * sign)


def _integer_power(x: Tensor, n: Tensor) -> Tensor:
    """Multiply the squares for the bits of n, which is exact. From 2**24 on only the powers of -1, 0 and 1 are defined."""
    result = torch.where((n < 0) & (x.abs() != 1), 0.0, 1.0)
    n = torch.where(n < 0, n % 2, torch.where(n > 31, 30 + n % 2, n))
    for _ in range(5):
        result, x, n = torch.where(n % 2 == 1, result * x, result), x * x, n // 2
    return result


def _clamp(x: Tensor, low: Operand | None = None, high: Operand | None = None) -> Tensor:
    if CLAMP_INCLUDES_BOUNDS:
        x = x if low is None else apply("where", x < low, low, x)
        return x if high is None else apply("where", x > high, high, x)
    if isinstance(low, Tensor) or isinstance(high, Tensor):
        x = x if low is None else apply("maximum", x, low)
        return x if high is None else apply("minimum", x, high)
    return _clip(x, -math.inf if low is None else low, math.inf if high is None else high)


def _clip(x: Tensor, low: float = -1, high: float = 1) -> Tensor:
    """Limit x, with the gradient 0 at the bounds."""
    if low >= high:
        return apply("minimum", apply("maximum", x, low), high).detach()
    y = apply("clip", x, min=max(low, -_LARGEST), max=min(high, _LARGEST))  # a job holds only finite numbers
    if x.is_floating_point() and high > _LARGEST:
        y = apply("where", x > _LARGEST, x, y)
    return apply("where", x < -_LARGEST, x, y) if x.is_floating_point() and low < -_LARGEST else y


def _reduced(loss: Tensor, reduction: int) -> Tensor:
    return [loss, loss.mean(), loss.sum()][reduction]


def _binary_cross_entropy(p: Tensor, y: Tensor, weight: Tensor | None = None, reduction: int = 1) -> Tensor:
    fixed = p.detach()  # PyTorch limits the logarithms, and separately the denominator of the derivative
    loss = (y - 1) * (-fixed).log1p().clamp(-100, 0) - y * fixed.log().clamp(-100, 0)
    loss = loss + (p - fixed) * ((fixed - y.detach()) / (fixed * (1 - fixed)).clamp(1e-12, 1))
    return _reduced(loss if weight is None else loss * weight, reduction)


def _hinge_embedding_loss(x: Tensor, y: Tensor, margin: float = 1, reduction: int = 1) -> Tensor:
    return _reduced(torch.where(y == 1, 0, (margin - x).clamp(min=0)) + torch.where(y == -1, 0, x), reduction)


def _cosine_embedding_loss(a: Tensor, b: Tensor, y: Tensor, margin: float = 0, reduction: int = 1) -> Tensor:
    cosine = (a * b).sum(-1) / (((a * a).sum(-1) + 1e-12) * ((b * b).sum(-1) + 1e-12)).sqrt()
    return _reduced(torch.where(y == 1, 1 - cosine, torch.where(y == -1, (cosine - margin).clamp(min=0), 0)), reduction)


RULES: dict[str, Callable[..., Any]] = {
    "log1p": _log1p,
    "expm1": _expm1,
    "sinc": _sinc,
    "xlogy": partial(_times_log, torch.log, 0),
    "special_xlog1py": partial(_times_log, torch.log1p, -1),
    "round": _round,
    "div": _divide,
    "floor_divide": partial(_divide, rounding_mode="floor"),
    "remainder": partial(_remainder, "floor"),
    "fmod": partial(_remainder, "trunc"),
    "pow": _power,
    "clamp": _clamp,
    "clamp_min": _clamp,
    "clamp_max": lambda x, high: _clamp(x, None, high),
    "hardtanh": _clip,
    "binary_cross_entropy": _binary_cross_entropy,
    "hinge_embedding_loss": _hinge_embedding_loss,
    "cosine_embedding_loss": _cosine_embedding_loss,
}
