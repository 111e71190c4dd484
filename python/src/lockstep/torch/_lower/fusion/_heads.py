"""Moves rotary position embeddings (RoPE), and the repetition of key and value heads, into the attention layer.

Both are linear functions of a projection, written in many ways. So probes suggest which function lies before each operand,
and a random input confirms it at all positions.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer, Traced, ordered
from lockstep.torch._lower._interpret import MOVES, compute, source_of
from lockstep.torch._lower.rules._sequences import side_by_side

_ROUNDING = 5e-7  # the relative error of an angle that was computed in float32


@dataclass
class _Rotation:
    """The elements first and second of a head are points, which turn by position * frequency and are multiplied by scale."""

    first: slice
    second: slice
    frequencies: list[float]
    scale: float

    def explains(self, x: Tensor, y: Tensor) -> bool:
        """Report whether it turns x into y. Both are (positions, heads, width)."""
        angles = torch.arange(len(x)).view(-1, 1, 1) * x.new_tensor(self.frequencies)
        before, after = (torch.complex(z[..., self.first], z[..., self.second]) for z in (x, y))
        error = (before * self.scale * (1j * angles).exp() - after).abs()
        return bool((error <= _ROUNDING * (1 + angles) * after.abs()).all())

    def in_halves(self, x: Tensor) -> Tensor:
        """Give heads the order that the layer rotates. The scores stay the same if queries and keys both get it."""
        half = len(self.frequencies)
        if self.first == slice(0, half):
            return x
        return torch.cat([x[..., self.first], x[..., self.second], x[..., 2 * half :]], -1)

    def fields(self, width: int) -> dict[str, Any]:
        half = len(self.frequencies)
        theta = 1.0
        if half > 1:  # scaled RoPE leaves the ratio of the highest frequencies as it is
            theta = float(f"{min(max(self.frequencies[0] / self.frequencies[1], 1), 1e12 ** (1 / half)) ** half:.4g}")
        divisors = [theta ** (-i / half) / frequency for i, frequency in enumerate(self.frequencies)]

        fields: dict[str, Any] = {"rope_theta": theta}
        if any(abs(divisor - 1) > _ROUNDING for divisor in divisors):
            fields["rope_divisors"] = [float(f"{divisor:.8g}") for divisor in divisors]
        if 2 * half < width:
            fields["rope_width"] = 2 * half
        if self.scale != 1:
            fields["rope_scale"] = self.scale
        return fields


@dataclass
class _Operand:
    """A view (positions, distinct heads, width) of a source, which may then be rotated."""

    shape: tuple[int, ...]
    strides: tuple[int, ...]
    offset: int
    rotation: _Rotation | None = None

    def of(self, source: Tensor) -> Tensor:
        return source.as_strided(self.shape, self.strides, self.offset)


class Heads:
    """Probes each function once, although every block repeats it."""

    def __init__(self) -> None:
        self._known: dict[object, _Operand | None] = {}

    def fuse(self, layer: Layer) -> Layer | None:
        if len(layer.inputs) < 3:
            return None

        inputs, heads = layer.inputs[:3], layer.fields["heads"]
        width = layer.shape[1] // heads
        sources = [source_of(x, _is_linear) or x for x in inputs]
        if sources[1] is inputs[1].unshaped:
            return None

        q, k, v = (self._operand(x, source, width) for x, source in zip(inputs, sources, strict=True))
        if not (q and k and v) or q.shape[1] != heads or k.shape != v.shape or q.rotation != k.rotation or v.rotation:
            return None
        if q.rotation and q.shape[0] != k.shape[0]:
            return None

        views = []
        for x, source in zip((q, k, v), sources, strict=True):
            view = Traced(source, x.shape, strides=x.strides, offset=x.offset)
            views.append(x.rotation.in_halves(view) if x.rotation else view)

        fields = layer.fields | {"kv_heads": k.shape[1]} | (q.rotation.fields(width) if q.rotation else {})
        return Layer(layer.kind, [*side_by_side(views), *layer.inputs[3:]], layer.shape, **fields)

    def _operand(self, result: Layer, source: Layer, width: int) -> _Operand | None:
        layers = ordered([result], [source])
        key = width, source.shape, *((layer.signature, *map(layers.index, layer.inputs)) for layer in layers[1:])
        if key not in self._known:
            self._known[key] = _probe(lambda x: compute(result, {source: x}).reshape(result.shape[0], -1, width), source.size)
        return self._known[key]


def _is_linear(layer: Layer) -> bool:
    if layer.kind == "multiply":
        return layer.fields.get("value") == -1 or any(source_of(x) is None for x in layer.inputs)
    return layer.kind in MOVES or (layer.kind in ("add", "subtract") and len(layer.inputs) == 2)


def _probe(function: Callable[[Tensor], Tensor], size: int) -> _Operand | None:
    """Describe a linear function from size elements to (positions, heads, width), if an _Operand can."""
    if not (operand := _view(function, size)):
        return None

    source = torch.from_numpy(np.random.default_rng(0).standard_normal(size))  # torch.randn would become a layer
    y = function(source)
    x = operand.of(source).repeat_interleave(y.shape[1] // operand.shape[1], 1)
    if x.equal(y):
        return operand

    rotated = int((x != y).flatten(0, 1).any(0).nonzero().max()) + 1
    for first, second in _pairings(rotated) if len(y) > 1 else ():
        unit = torch.zeros_like(source)
        operand.of(unit)[..., first] = 1
        turned = function(unit)[:, 0]
        frequencies = torch.atan2(turned[1, second], turned[1, first]).tolist()
        rotation = _Rotation(first, second, frequencies, turned[0, first][0].item())
        if min(*frequencies, rotation.scale) > 0 and rotation.explains(x, y):
            return replace(operand, rotation=rotation)
    return None


def _view(function: Callable[[Tensor], Tensor], size: int) -> _Operand | None:
    """Guess from the first position, where nothing turns, which elements a function reads."""
    gains = function(torch.ones(size, dtype=torch.float64))
    steps, heads, width = gains.shape
    places = function(torch.arange(size, dtype=torch.float64))[0, :, 0] / gains[0, :, 0]
    starts = places.nan_to_num(-1, -1, -1).round().long().unique_consecutive().tolist()

    head_stride = starts[1] - starts[0] if len(starts) > 1 else width
    step_stride = width if head_stride == steps * width else size // steps
    end = starts[0] + (steps - 1) * step_stride + (len(starts) - 1) * head_stride + width
    if heads % len(starts) or starts[0] < 0 or min(head_stride, step_stride) < width or end > size:
        return None
    return _Operand((steps, len(starts), width), (step_stride, head_stride, 1), starts[0])


def _pairings(rotated: int) -> Iterator[tuple[slice, slice]]:
    """Yield the two halves of some elements, and the even and odd ones, each for both directions of the rotation."""
    if rotated % 2:
        return
    for a, b in ((slice(0, rotated // 2), slice(rotated // 2, rotated)), (slice(0, rotated, 2), slice(1, rotated, 2))):
        yield a, b
        yield b, a
