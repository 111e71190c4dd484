#!/usr/bin/env python3
"""Writes golden/ragged_*.json: networks over sequences of different lengths, which PyTorch
computes with packed sequences, key padding masks, or record by record. golden_test.go gives
them to lockstep both padded and packed.

Run: python3 testdata/golden_sequences.py [--check] [name ...]
"""

from collections.abc import Callable
from functools import partial
from typing import Any

import golden
import torch
from golden import CE, POOLS, SGD, Positions, Truncated, classes, dense, sgd
from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils.rnn import pack_padded_sequence, pad_packed_sequence

TOKENS, DIM = 7, 4
full_batch = golden.batch


def batch(case: dict[str, Any], step: int) -> tuple[Tensor, Tensor]:
    """The batch of golden.py, with records of 1 to all positions that end in tokens 0."""
    x, y = full_batch(case, step)
    x, steps = x.clamp(min=1), x.shape[1]
    for r in range(len(x)):
        x[r, steps - (r * r * 3 + r * step) % steps :] = 0
    return x, y


class Classifier(nn.Module):
    """An embedding, a body that also gets the lengths, and a dense layer."""

    def __init__(self, body: nn.Module, width: int) -> None:
        super().__init__()
        self.embedding, self.body, self.head = nn.Embedding(TOKENS, DIM), body, nn.Linear(width, 3)

    def forward(self, x: Tensor) -> Tensor:
        return self.head(self.body(self.embedding(x), (x != 0).sum(1)))


def case(name: str, model: list[Any], steps: int, body: Callable[[], nn.Module], width: int, layouts: str = "padded packed") -> None:
    name, model = "ragged_" + name, [["embedding", {"dim": DIM}], *model, dense(3)]
    register = golden.case(name, model, (steps,), classes(3), CE, SGD, tokens=TOKENS)
    register(lambda: (Classifier(body(), width), F.cross_entropy, sgd()))
    golden.CASES[name][0]["ragged"] = layouts.split()


class Attention(nn.Module):
    def __init__(self, steps: int) -> None:
        super().__init__()
        self.positions = Positions(steps, DIM)
        self.a, self.b = (nn.MultiheadAttention(DIM, 2, batch_first=True) for _ in range(2))

    def forward(self, x: Tensor, lengths: Tensor) -> Tensor:
        at = torch.arange(x.shape[1])
        padding = at >= lengths[:, None]
        x = self.positions(x)
        x = x + self.a(x, x, x, key_padding_mask=padding, attn_mask=at > at[:, None])[0]
        x = x + self.b(x, x, x, key_padding_mask=padding)[0]
        return torch.stack([torch.cat([v[:n].mean(0), v[:n].amax(0), v[0], v[n - 1]]) for v, n in zip(x, lengths)])


class Recurrent(nn.Module):
    def __init__(self, layer: Callable[..., nn.Module]) -> None:
        super().__init__()
        self.a, self.b = layer(DIM, 3, bidirectional=True), layer(6, 2, bidirectional=True)

    def forward(self, x: Tensor, lengths: Tensor) -> Tensor:
        outputs, _ = self.a(pack_padded_sequence(x, lengths, batch_first=True, enforce_sorted=False))
        state = self.b(outputs)[1]
        h = state[0] if isinstance(state, tuple) else state
        mean = pad_packed_sequence(outputs, batch_first=True)[0].sum(1) / lengths[:, None]
        return torch.cat([h[0], h[1], mean], 1)


class Windows(nn.Module):
    """Truncated backpropagation, whose windows count from where each direction begins."""

    def __init__(self, layer: Callable[..., nn.Module]) -> None:
        super().__init__()
        self.a, self.reverse = (Truncated(layer(DIM, 3, batch_first=True), 2) for _ in range(2))
        self.b = Truncated(layer(6, 2, batch_first=True), 3, True)

    def forward(self, x: Tensor, lengths: Tensor) -> Tensor:
        records = [v[None, :n] for v, n in zip(x, lengths)]
        return torch.cat([self.b(torch.cat([self.a(v), self.reverse(v.flip(1)).flip(1)], 2)) for v in records])


class Convolutions(nn.Module):
    """Two convolutions of each record alone. zeros go before the input of the second."""

    def __init__(self, zeros: int = 0, **second: Any) -> None:
        super().__init__()
        self.net = nn.Sequential(nn.Conv1d(DIM, 3, 3, padding=1), nn.Tanh(), nn.ConstantPad1d((zeros, 0), 0.0), nn.Conv1d(3, 5, 3, **second))

    def forward(self, x: Tensor, lengths: Tensor) -> Tensor:
        return torch.stack([self.net(v[:n].T).mean(1) for v, n in zip(x, lengths)])


class Separable(nn.Module):
    """Depthwise and grouped convolutions that shorten each record. One that is too short is filled with zeros."""

    def __init__(self) -> None:
        super().__init__()
        self.a, self.b = nn.Conv1d(DIM, DIM, 4, 3, 2, groups=DIM), nn.Conv1d(DIM, 6, 3, dilation=4, groups=2, bias=False)

    def forward(self, x: Tensor, lengths: Tensor) -> Tensor:
        records = [self.a(v[:n].T).tanh() for v, n in zip(x, lengths)]
        return torch.stack([self.b(F.pad(v, (0, max(9 - v.shape[1], 0)))).mean(1) for v in records])


def main() -> None:
    golden.CASES.clear()
    golden.batch = batch
    attention = [
        ["positions", {"name": "x"}],
        ["attention", {"heads": 2, "causal": True, "name": "a"}],
        ["add", {"from": ["x", "a"], "name": "y"}],
        ["attention", {"heads": 2, "name": "b"}],
        ["add", {"from": ["y", "b"], "name": "z"}],
        *[["sequence_pool", {"kind": k, "from": ["z"], "name": k}] for k in POOLS],
        ["concat", {"from": POOLS}],
    ]
    case("attention", attention, 70, partial(Attention, 70), 4 * DIM)  # more than one block of queries
    for name, layer in {"rnn": nn.RNN, "lstm": nn.LSTM, "gru": nn.GRU}.items():
        both = [
            [name, {"units": 3, "bidirectional": True, "name": "all"}],
            [name, {"units": 2, "bidirectional": True, "output": "last", "name": "last"}],
            ["sequence_pool", {"from": ["all"], "name": "mean"}],
            ["concat", {"from": ["last", "mean"]}],
        ]
        case(name, both, 8, partial(Recurrent, layer), 10)
        windows = [[name, {"units": 3, "bidirectional": True, "truncate": 2}], [name, {"units": 2, "truncate": 3, "output": "last"}]]
        case(name + "_truncated", windows, 8, partial(Windows, layer), 2)
    first = [["conv1d", {"filters": 3, "same": True}], ["tanh", {}]]
    packed = [*first, ["conv1d", {"filters": 5, "same": True, "dilation": 2}], ["sequence_pool", {}]]
    case("conv1d_packed", packed, 8, partial(Convolutions, padding=2, dilation=2), 5, "packed")
    strided = [["transpose", {}], *first, ["conv1d", {"filters": 5, "padding": 1, "stride": 2}], ["global_avg_pool", {}]]
    case("conv1d_strided", strided, 8, partial(Convolutions, padding=1, stride=2), 5)
    causal = [["transpose", {}], *first, ["conv1d", {"filters": 5, "causal": True, "dilation": 3, "stride": 2}], ["global_avg_pool", {}]]
    case("conv1d_causal", causal, 40, partial(Convolutions, 6, dilation=3, stride=2), 5)
    separable = [
        ["transpose", {}],
        ["conv1d", {"filters": DIM, "kernel": 4, "stride": 3, "padding": 2, "groups": DIM}],
        ["tanh", {}],
        ["conv1d", {"filters": 6, "dilation": 4, "groups": 2, "bias": False}],
        ["global_avg_pool", {}],
    ]
    case("conv1d_separable", separable, 50, Separable, 6)
    golden.main()


if __name__ == "__main__":
    main()
