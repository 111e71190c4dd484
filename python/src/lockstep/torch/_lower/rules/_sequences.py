"""Rules for attention and recurrent layers."""

import math
from collections.abc import Callable, Sequence
from functools import partial
from math import prod
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import Layer, Traced, Unsupported, of_weight, stored, traced
from lockstep.torch._lower.rules._elementwise import without_repeats
from lockstep.torch._lower.rules._layers import parts_for
from lockstep.torch._lower.rules._noise import dropout
from lockstep.torch._weights import CONSTANT, Weight

_MAX_HEADS = 4096  # of the layer
_WEIGHTS = ("weight_ih", "weight_hh", "bias_ih", "bias_hh")


def _attention(
    q: Tensor,
    k: Tensor,
    v: Tensor,
    mask: Tensor | None = None,
    rate: float = 0,
    causal: bool = False,
    scale: float | None = None,
    enable_gqa: bool = False,
) -> Tensor:
    """Lower scaled_dot_product_attention. All axes before the last two count as heads."""
    (queries, width), keys = q.shape[-2:], k.shape[-2]
    scale = 1 / math.sqrt(width) if scale is None else scale
    future = torch.zeros(queries, keys).masked_fill(~torch.ones(queries, keys, dtype=torch.bool).tril(), -math.inf)
    if mask is not None and mask.dtype == torch.bool:
        mask = torch.where(mask, 0.0, -math.inf)
    if mask is not None and not isinstance(mask, Traced) and ((is_future := bool((mask == future).all())) or not mask.any()):
        mask, causal = None, causal or is_future
    if causal and queries != keys:
        mask, causal = future if mask is None else mask + future, False
    grouped = enable_gqa and q.shape[:-3] == k.shape[:-3]
    heads, kv_heads = prod(q.shape[:-2]), prod(k.shape[:-2])
    if (
        k.shape != v.shape
        or not (grouped or q.shape[:-2] == k.shape[:-2])
        or heads > _MAX_HEADS
        or scale <= 0
        or traced(q).layer.in_loss
    ):
        k, v = (x.repeat_interleave(q.shape[-3] // x.shape[-3], -3) if enable_gqa else x for x in (k, v))
        scores = q @ k.mT * scale + (future if causal else 0) + (0 if mask is None else mask)
        blind = (scores == -math.inf).all(-1, keepdim=True)
        return dropout(scores.masked_fill(blind, 0).softmax(-1).masked_fill(blind, 0), rate, True) @ v
    inputs = side_by_side([traced(x).movedim(-2, 0) for x in (q, k, v)])
    if mask is not None:
        mask = without_repeats(traced(mask).expand(*q.shape[:-1], keys))
        mask = mask.expand(*mask.shape[:-1], keys) if prod(mask.shape[:-2]) == 1 else mask.expand(*q.shape[:-1], keys)
        inputs.append(stored(mask, [prod(mask.shape[:-2]), *mask.shape[-2:]]))
    fields = {"heads": heads, "kv_heads": kv_heads, "causal": causal, "scale": scale, "dropout": rate, "mask": mask is not None}
    return Traced(
        Layer("dot_product_attention", inputs, [queries, heads * width], **fields), [queries, *q.shape[:-2], width]
    ).movedim(0, -2)


def side_by_side(sequences: list[Traced]) -> list[Layer]:
    """Return the layer of which the sequences are the columns, if there is one; otherwise a layer for each."""
    source, length, widths = sequences[0].layer, len(sequences[0]), [x[0].numel() for x in sequences]
    if source.size == length * sum(widths) and all(x.layer is source and len(x) == length for x in sequences):
        columns = Traced(source, [length, sum(widths)]).split(widths, 1)
        if all((x.axes(), x.offset) == (part.axes(), part.offset) for x, part in zip(sequences, columns, strict=True)):
            return [source.reshaped([length, sum(widths)])]
    return [stored(x, [len(x), width]) for x, width in zip(sequences, widths, strict=True)]


def recurrent(
    kind: str, x: Tensor, start: Any, weights: Sequence[Tensor], *settings: Any, cells: bool = False
) -> tuple[Any, ...]:
    """Lower lstm, gru, rnn_tanh or rnn_relu. cells says that the last cell states of an LSTM are needed."""
    biased, depth, rate, train, bidirectional, batch_first = settings
    directions, each = 1 + bidirectional, 4 if biased else 2
    if len(weights) != depth * directions * each:
        raise Unsupported("is supported only without proj_size")
    x, states = x.transpose(0, 1) if batch_first else x, list(start) if kind == "lstm" else [start]
    fusable = kind != "rnn_relu" and not cells and not any(isinstance(state, Traced) or state.any() for state in states)
    last: list[Sequence[Tensor]] = []
    for level in range(depth):
        x = dropout(x, rate if level else 0, train)
        places = range(level * directions, (level + 1) * directions)
        sets = [
            [*weights[i * each : (i + 1) * each], *(_zeros(len(weights[i * each]), (i, n)) for n in range(each, 4))]
            for i in places
        ]
        named = {
            f"{name}_l0{suffix}": w
            for suffix, own in zip(("", "_reverse"), sets, strict=False)
            for name, w in zip(_WEIGHTS, own, strict=True)
        }
        if fusable and (tensors := parts_for(x, **named)):
            units = sets[0][1].shape[1]
            out = [len(x), directions * units]
            layers = [
                Layer(
                    kind.removesuffix("_tanh"),
                    [stored(sequence, sequence.shape)],
                    out,
                    tensors,
                    units=units,
                    bidirectional=bidirectional,
                )
                for sequence in x.unbind(1)
            ]
            x = torch.stack([Traced(layer, out) for layer in layers], 1)
            last += [[x[-1, :, :units]], [x[0, :, units:]]][:directions]
        else:
            runs = [
                _unrolled(kind, x, [state[i] for state in states], own, i > places[0])
                for i, own in zip(places, sets, strict=True)
            ]
            x, last = torch.cat([run[0] for run in runs], -1), last + [run[1] for run in runs]
    finals = [torch.stack(same) for same in zip(*last, strict=False)]
    return x.transpose(0, 1) if batch_first else x, *finals, *[None] * (len(states) - len(finals))


def _zeros(length: int, place: tuple[int, int]) -> Tensor:
    """Return a bias of zeros. The tensors of one layer need different names."""
    return of_weight(Weight("{}zeros.{}.{}.{}".format(CONSTANT, length, *place), torch.zeros(length)))


def _unrolled(
    kind: str, x: Tensor, state: Sequence[Tensor], weights: Sequence[Tensor], backwards: bool
) -> tuple[Tensor, Sequence[Tensor]]:
    """Return the outputs and the last state, with layers for each step."""
    cell, outputs, step = getattr(torch, f"{kind}_cell"), [], -1 if backwards else 1
    for position in x.unbind()[::step]:
        state = cell(position, state, *weights) if kind == "lstm" else [cell(position, state[0], *weights)]
        outputs.append(state[0])
    return torch.stack(outputs[::step]), state


RULES: dict[str, Callable[..., Any]] = {
    "scaled_dot_product_attention": _attention,
    **{kind: partial(recurrent, kind) for kind in ("lstm", "gru", "rnn_tanh", "rnn_relu")},
}
