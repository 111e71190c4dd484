"""Rules for random numbers. All derive from the layers dropout and gaussian_noise, which draw none in inference."""

import math
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import MAX_INDEX, Layer, Shape, Traced, Unsupported, stored
from lockstep.torch._lower.rules._elementwise import Operand, apply

_MAX_CHOICES = 4096  # that one uniform number in float32 makes equally likely, within 0.1 %


def _random(kind: str, x: Tensor, **fields: Any) -> Traced:
    return Traced(Layer(kind, [source := stored(x)], source.shape, **fields), x.shape)


def dropout(x: Tensor, rate: float, train: bool | None) -> Tensor:
    if train is False or rate == 0:
        return x
    return x * 0 if rate == 1 else _random("dropout", x, rate=rate)


def _normal(shape: Shape) -> Tensor:
    """Return standard normal numbers. In inference they are 0."""
    return _random("gaussian_noise", torch.zeros(shape), deviation=1)


def _uniform(shape: Shape) -> Tensor:
    """Return numbers between 0 and 1. In inference they are 1/2."""
    return (_normal(shape) * math.sqrt(0.5)).erf() * (0.5 - 2**-24) + 0.5


def _bernoulli(x: Tensor, p: Operand | None = None, **_: Any) -> Tensor:
    """In inference the result is p if that is a number, so that a mask that is divided by p has no effect."""
    if isinstance(p, float):
        kept = dropout(torch.ones(x.shape), 1 - p, True)  # 0 or 1/p, and 1 in inference
        return torch.where(kept > 1, 1.0, kept * p)
    return apply("greater", x if p is None else p, _uniform(x.shape))


def integer_range(args: Sequence[Any]) -> range:
    """Return the numbers that randint, randint_like or random_ chooses from, or none if its arguments do not name the end."""
    bounds = [x for x in args if isinstance(x, int)]
    return range(*bounds) if bounds and args[-1] is not None else range(0)


def _choice(shape: Shape, count: int) -> Tensor:
    """Return integers from 0 to count - 1. In inference they are count // 2."""
    drawn = (_uniform(shape) * count).floor()
    if count <= _MAX_CHOICES:
        return drawn
    drawn = drawn + (_choice(shape, _MAX_CHOICES) - _MAX_CHOICES // 2)  # a random rotation evens out the rounding
    return drawn - (drawn / count).floor() * count


def _integers(*args: Any, **_: Any) -> Tensor:
    choices, limit = integer_range(args), MAX_INDEX - _MAX_CHOICES
    if not choices or max(choices.stop, 0) - min(choices.start, 0) > limit:
        raise Unsupported(
            "has bounds that are not supported. Give them as plain integers. The range that covers both bounds and 0 may span "
            f"at most {limit}, because lockstep computes in float32"
        )
    return _choice(args[0].shape if isinstance(args[0], Tensor) else args[-1], len(choices)) + choices.start


RULES: dict[str, Callable[..., Any]] = {
    "dropout": dropout,
    "bernoulli": _bernoulli,
    "randn": lambda shape, **_: _normal(shape),
    "randn_like": lambda x, **_: _normal(x.shape),
    "normal_functional": lambda x, mean=0.0, deviation=1.0, **_: _normal(x.shape) * deviation + mean,
    "rand": lambda shape, **_: _uniform(shape),
    "rand_like": lambda x, **_: _uniform(x.shape),
    "uniform": lambda x, low=0.0, high=1.0, **_: _uniform(x.shape) * (high - low) + low,
    "exponential": lambda x, rate=1.0, **_: _uniform(x.shape).log() / -rate,
    **dict.fromkeys(("randint", "randint_like", "random"), _integers),
}
