"""Patterns within one position: RMS norms, activations, and the factors around dense layers."""

from collections.abc import Callable
from functools import partial
from itertools import permutations

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._lower._graph import Layer, Traced, as_part
from lockstep.torch._lower._interpret import compute, equals, source_of

_SMOOTH = ("reshape", "add", "subtract", "multiply", "divide", "pow", "tanh", "sigmoid", "erf")
_ACTIVATIONS: dict[str, Callable[[Tensor], Tensor]] = {
    "gelu_tanh": partial(functional.gelu, approximate="tanh"),
    "gelu": functional.gelu,
    "silu": functional.silu,
}


def _operand(layer: Layer | None, kind: str, /, **fields: object) -> Layer | None:
    """Return the only input of a layer that has this kind and these fields. It skips reshapes."""
    if layer is None:
        return None
    layer = layer.unshaped
    matches = layer.kind == kind and len(layer.inputs) == 1 and fields.items() <= layer.fields.items()
    return layer.inputs[0].unshaped if matches else None


def rms_norm(layer: Layer) -> Layer | None:
    """Match x * rsqrt(mean(x²) + epsilon), and x / sqrt(…)."""
    for x, factor in permutations(layer.inputs, 2):
        if layer.kind == "multiply":
            total = _under_inverse_root(factor.unshaped)
        else:
            total = _under_root(factor) if x is layer.inputs[0] else None

        width = layer.shape[-1]
        by_row = len(layer.shape) <= 2 and x.shape == layer.shape and factor.shape == (*layer.shape[:-1], 1)
        mean = _operand(total, "add")
        if by_row and total and mean and total.fields["value"] > 0 and _is_mean_square(mean, x.unshaped, width):
            return Layer("rms_norm", [x], x.shape, epsilon=total.fields["value"], affine=False)
    return None


def _under_root(layer: Layer) -> Layer | None:
    return _operand(layer, "sqrt") or _operand(layer, "pow", exponent=0.5)


def _under_inverse_root(layer: Layer) -> Layer | None:
    if layer.kind == "divide" and equals(layer.inputs[0], 1):
        return _under_root(layer.inputs[-1])
    return _operand(layer, "pow", exponent=-0.5)


def _is_mean_square(mean: Layer, x: Layer, width: int) -> bool:
    square = _operand(mean, "reduce", kind="mean") if mean.shape[-1] == 1 else _operand(mean, "global_avg_pool")
    if square is None or mean.size * width != x.size or square.size != x.size:
        return False
    is_product = square.kind == "multiply" and [factor.unshaped for factor in square.inputs] == [x, x]
    return is_product or _operand(square, "pow", exponent=2) is x


def norm_weight(layer: Layer) -> Layer | None:
    """Match rms_norm(x) * weight, and rms_norm(x) * (1 + weight)."""
    for x, factor in permutations(layer.inputs, 2):
        norm = x.unshaped
        width = norm.shape[-1]
        by_column = norm.size == layer.size and factor.size == factor.shape[-1] == width
        if norm.kind != "rms_norm" or norm.tensors or not by_column or source_of(factor) is None:
            continue

        centered = _operand(factor, "add", value=1)
        if weight := as_part(Traced(centered or factor, [width])):
            fields = {"epsilon": norm.fields["epsilon"], "zero_centered": bool(centered)}
            return Layer("rms_norm", norm.inputs, norm.shape, {"weight": weight}, **fields)
    return None


def activation(layer: Layer) -> Layer | None:
    """Match any formula of a GELU or SiLU. Smooth functions that agree on a fine grid are equal."""

    def is_smooth(part: Layer) -> bool:
        return part.kind in _SMOOTH and all(x.size == layer.size and not x.is_constant for x in part.inputs)

    source = source_of(layer, is_smooth)
    if source is None or source is layer:
        return None

    def scalar(part: Layer) -> Layer:
        part = part.unshaped
        if part not in scalars:
            scalars[part] = Layer(part.kind, [scalar(x) for x in part.inputs], [1], **part.fields)
        return scalars[part]

    argument = Layer("input", [], [1])
    scalars = {source.unshaped: argument}
    grid = torch.linspace(-12, 12, 500, dtype=torch.float64).sinh()
    values = compute(scalar(layer), {argument: grid}).flatten()
    for kind, function in _ACTIVATIONS.items():
        if torch.allclose(values, function(grid), rtol=1e-7, atol=1e-7):
            return Layer(kind, [source], source.shape)
    return None


def under_softcap(layer: Layer) -> Layer | None:
    """Return z if a layer is tanh(z / cap) * cap."""
    return _operand(_operand(_operand(layer, "multiply"), "tanh"), "divide", value=layer.fields.get("value"))


def softcap(layer: Layer) -> Layer | None:
    """Match the soft cap of a dense layer. The loss skips padding only if it reads a dense layer directly."""
    cap = layer.fields.get("value", 0)
    dense = under_softcap(layer)
    if dense is None or dense.kind != "dense" or "softcap" in dense.fields or not 1e-6 <= cap <= 1e6:
        return None
    return Layer("dense", dense.inputs, dense.shape, dense.tensors, softcap=cap, **dense.fields)


def adapter_scale(layer: Layer) -> Layer | None:
    """Move the factor in LoRA's B(A(x)) * scale between the two layers, where there are few elements."""
    up = _operand(layer, "multiply")
    down = _operand(up, "dense", bias=False)
    if up is None or down is None or down.kind != "dense" or down.size >= up.size or "softcap" in up.fields:
        return None
    scaled = Layer("multiply", up.inputs, up.inputs[0].shape, **layer.fields)
    return Layer("dense", [scaled], up.shape, up.tensors, **up.fields)


def frozen_padding(layer: Layer) -> Layer | None:
    """Match the padding_idx of a frozen embedding, which has no gradient to stop."""
    _, stopped, x = layer.inputs
    is_same = stopped.shape == x.shape == layer.shape and _operand(stopped, "stop_gradient") is x.unshaped
    return x if is_same and not x.differentiable else None


def first_position(layer: Layer) -> Layer | None:
    """Match x[0] of a normalized sequence. The last block of a transformer then skips the other positions."""
    x = layer.inputs[0].unshaped
    is_start = layer.shape[0] == 1 and layer.fields["start"] == 0 and all(n == 1 for n in layer.shape[: layer.fields["axis"]])
    if x.kind != "layer_norm" or not is_start or x.shape[1:] != (layer.size,):
        return None
    return Layer("sequence_pool", [x], [layer.size], kind="first")
