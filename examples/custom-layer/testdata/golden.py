"""Writes losses.json: the losses of the example's network in PyTorch, which main_test.go compares.

Weights and images are sine waves, which the test repeats. Run: python3 testdata/golden.py
"""
import json
from pathlib import Path

import torch
from torch import Tensor, nn
from torch.nn import functional as F

ROWS, STEPS = 16, 20


def wave(seed: int, n: int) -> Tensor:
    i = torch.arange(n, dtype=torch.float64)
    return torch.sin(seed + i * (1 + i % 7)).float()


def main() -> None:
    first, norm, gate, up, down, head = layers = [
        nn.Linear(784, 64), nn.LayerNorm(64), nn.Linear(64, 128), nn.Linear(64, 128), nn.Linear(128, 64), nn.Linear(64, 10)]
    parameters = [p for layer in layers for p in layer.parameters()]
    for j, p in enumerate(parameters):
        p.data = (wave(j, p.numel()) / 8).reshape(p.shape)
    optimizer, losses = torch.optim.Adam(parameters, lr=0.003), []
    for step in range(STEPS):
        x = first(wave(100 + step % 4, ROWS * 784).reshape(ROWS, 784))
        h = norm(x)
        logits = head(x + down(F.silu(gate(h)) * up(h)))
        log_p = -F.cross_entropy(logits, (torch.arange(ROWS) + step % 4) % 10, reduction="none")
        loss = (-((1 - log_p.exp()) ** 2) * log_p).mean()
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(float(f"{loss.item():.7g}"))
    Path(__file__).with_name("losses.json").write_text(json.dumps(losses) + "\n")


if __name__ == "__main__":
    main()
