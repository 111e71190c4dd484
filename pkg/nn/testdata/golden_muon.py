#!/usr/bin/env python3
"""Writes muon.json: small networks trained by torch.optim.Muon, which iterates in bfloat16, and by
the same algorithm in float64. train_muon_test.go trains them too, and compares.

Run: python testdata/golden_muon.py   (PyTorch 2.9 or newer)
"""
import json
import os
from collections.abc import Callable
from typing import Any

import golden
import torch
from torch import nn
from torch.nn import functional as F

LR, MOMENTUM, DECAY, FACTOR, EPSILON = 0.02, 0.8, 0.5, 0.25, 1e-4
MUON = ["muon", {"lr": LR, "momentum": MOMENTUM, "weight_decay": DECAY, "adamw_lr_factor": FACTOR, "epsilon": EPSILON}]


def orthogonalize(x: torch.Tensor) -> torch.Tensor:
    x = x / x.norm()
    for _ in range(5):
        r = x @ x.T
        x = 3.4445 * x + (-4.7750 * r + 2.0315 * r @ r) @ x
    return x


class Float64:
    """Muon in the type of its parameters."""
    def __init__(self, matrices: list[torch.Tensor]) -> None:
        self.matrices = [(w, torch.zeros_like(w)) for w in matrices]

    def step(self) -> None:
        for w, mean in self.matrices:
            mean.lerp_(w.grad, 1 - MOMENTUM)
            w -= LR * (0.2 * max(w.shape) ** 0.5 * orthogonalize(w.grad.lerp(mean, MOMENTUM)) + DECAY * w)


def bfloat16(matrices: list[torch.Tensor]) -> torch.optim.Optimizer:
    return torch.optim.Muon(matrices, LR, DECAY, MOMENTUM, adjust_lr_fn="match_rms_adamw")


class Mixed:
    """Muon for the matrices that some parameters stack, and AdamW for the other parameters."""
    def __init__(self, net: nn.Module, stacked: dict[str, int], muon: Callable[[list[torch.Tensor]], Any]) -> None:
        self.net, self.stacked = net, stacked
        self.matrices = self.split(lambda p: p.data)
        self.muon = muon(self.matrices)
        self.adamw = torch.optim.AdamW([p for name, p in net.named_parameters() if name not in stacked], LR * FACTOR, eps=EPSILON, weight_decay=DECAY)

    def split(self, of: Callable[[nn.Parameter], torch.Tensor]) -> list[torch.Tensor]:
        return [m for name, count in self.stacked.items() for m in of(self.net.get_parameter(name)).flatten(1).chunk(count)]

    def zero_grad(self) -> None:
        self.net.zero_grad()

    def step(self) -> None:
        for w, g in zip(self.matrices, self.split(lambda p: p.grad), strict=True):
            w.grad = g
        self.muon.step()
        self.adamw.step()


@golden.case("muon_attention", [["embedding", {"dim": 8}], ["attention", {"heads": 2}], golden.dense(20), ["tanh", {}], golden.dense(8), golden.dense(12)],
             (6,), golden.classes(12, 6), golden.CE, MUON, tokens=12, steps=4)
def attention() -> tuple[nn.Module, Any, dict[str, int]]:
    net = golden.Sequence(nn.Embedding(12, 8), nn.MultiheadAttention(8, 2, batch_first=True), nn.Linear(8, 20), nn.Tanh(), nn.Linear(20, 8), nn.Linear(8, 12))
    return net, golden.positionwise(12), {"1.in_proj_weight": 3, "1.out_proj.weight": 1, "2.weight": 1, "4.weight": 1}


@golden.case("muon_conv", [["conv2d", {"filters": 8, "kernel": 2}], ["tanh", {}], ["conv2d", {"filters": 16, "kernel": 2, "groups": 2}], ["tanh", {}],
                           ["conv2d", {"filters": 8, "kernel": 2}], ["flatten", {}], golden.dense(3)],
             (2, 5, 5), golden.classes(3), golden.CE, MUON, steps=4, batch=12)
def conv() -> tuple[nn.Module, Any, dict[str, int]]:
    net = nn.Sequential(nn.Conv2d(2, 8, 2), nn.Tanh(), nn.Conv2d(8, 16, 2, groups=2), nn.Tanh(), nn.Conv2d(16, 8, 2), nn.Flatten(), nn.Linear(32, 3))
    return net, F.cross_entropy, {"2.weight": 2, "4.weight": 1}


def train(name: str, muon: Callable[[list[torch.Tensor]], Any]) -> dict[str, Any]:
    case, build = golden.CASES[name]
    net, loss, stacked = build()
    return {**golden.train(dict(case), net, loss, lambda _: Mixed(net, stacked, muon)), "gradients": []}


def main() -> None:
    torch.set_default_dtype(torch.float64)
    cases = [{**train(name, Float64), "bfloat16": train(name, bfloat16)["parameters"]} for name in ("muon_attention", "muon_conv")]
    with open(os.path.join(os.path.dirname(golden.DIR), "muon.json"), "w") as out:
        json.dump(cases, out, separators=(",", ":"))
        out.write("\n")


if __name__ == "__main__":
    main()
