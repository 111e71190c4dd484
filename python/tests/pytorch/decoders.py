"""A small language model whose parts can be written in several ways, and texts for it."""

import json
import math
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils.rnn import pad_sequence
from torch.utils.data import DataLoader

import lockstep.torch

WORDS, LONGEST = 50, 40


def collate(texts: list[Tensor]) -> dict[str, Tensor]:
    ids = pad_sequence(texts, batch_first=True)
    return {"input_ids": ids, "attention_mask": (ids != 0).long(), "labels": ids.masked_fill(ids == 0, -100)}


def texts(lengths: tuple[int, ...] = (LONGEST, 12, 9, 17, 8, 11, 5, 10)) -> DataLoader:
    generator = torch.Generator().manual_seed(0)
    return DataLoader([torch.randint(1, WORDS, [n], generator=generator) for n in lengths], 4, collate_fn=collate)


def angles(x: Tensor) -> Tensor:
    """x is (records, heads, positions, width)."""
    steps, width = x.shape[-2:]
    return torch.outer(torch.arange(steps), 1 / 500 ** (torch.arange(0, width, 2) / width))


def halves(x: Tensor, change: Callable[[Tensor], Tensor] = lambda angle: angle) -> Tensor:
    a, b = x.chunk(2, -1)
    angle = change(angles(x))
    return torch.cat([a * angle.cos() - b * angle.sin(), a * angle.sin() + b * angle.cos()], -1)


def shifted(logits: Tensor, labels: Tensor) -> Tensor:
    return F.cross_entropy(logits[:, :-1].flatten(0, 1), labels[:, 1:].flatten())


@dataclass
class Parts:
    norm: Callable[[Tensor, Tensor], Tensor] = lambda x, w: w * (x * (x.pow(2).mean(-1, keepdim=True) + 1e-5).rsqrt())
    rotate: Callable[[Tensor], Tensor] = halves
    repeat: Callable[[Tensor], Tensor] = lambda x: x.repeat_interleave(2, 1)
    visible: Callable[[Tensor], Tensor] = torch.tril
    activation: Callable[[Tensor], Tensor] = lambda x: 0.5 * x * (1 + (math.sqrt(2 / math.pi) * (x + 0.044715 * x**3)).tanh())
    attend: Callable[..., Tensor] = F.scaled_dot_product_attention
    loss: Callable[[Tensor, Tensor], Tensor] = shifted


class Decoder(nn.Module):
    def __init__(self, **parts: Any) -> None:
        super().__init__()
        torch.manual_seed(0)
        self.parts = Parts(**parts)
        self.words, self.weight = nn.Embedding(WORDS, 32), nn.Parameter(torch.rand(32) + 1)
        self.qkv, self.head = nn.Linear(32, 64), nn.Linear(32, WORDS)

    def forward(self, input_ids: Tensor, attention_mask: Tensor, labels: Tensor) -> Tensor:
        parts, steps = self.parts, input_ids.shape[1]
        x = self.words(input_ids)
        q, k, v = (y.unflatten(-1, [-1, 8]).transpose(1, 2) for y in self.qkv(parts.norm(x, self.weight)).split([32, 16, 16], -1))
        mask = parts.visible(torch.ones(steps, steps, dtype=torch.bool))
        y = parts.attend(parts.rotate(q), parts.repeat(parts.rotate(k)), parts.repeat(v), mask)
        return parts.loss(self.head(parts.activation(x + y.transpose(1, 2).flatten(2))), labels)


def saved(module: nn.Module, data: DataLoader | None = None) -> Path:
    """Return the job, which has passed the comparison with PyTorch."""
    optimizer = torch.optim.SGD([x for x in module.parameters() if x.requires_grad], 0.1)
    return lockstep.torch.save("job", module, data or texts(), optimizer=optimizer, epochs=1)


def layers(job: Path, kind: str) -> list[dict[str, Any]]:
    """Return the fields of the layers of one kind."""
    entries = [json.loads(line.removeprefix("  - ")) for line in job.read_text().splitlines() if line.startswith("  - ")]
    return [entry[kind] for entry in entries if kind in entry]
