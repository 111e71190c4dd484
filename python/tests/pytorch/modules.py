"""Whole networks as people write them, with their data. Without a rate they have no dropout."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import timm
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

RECORDS = 12


@dataclass
class Case:
    module: nn.Module
    data: TensorDataset
    loss: Callable[[Any, Tensor], Tensor]
    optimizer: torch.optim.Optimizer

    def arguments(self) -> dict[str, Any]:
        """Return the arguments of ten steps, each on all records, so that their order does not matter."""
        return {
            "module": self.module,
            "data": self.data,
            "loss": self.loss,
            "optimizer": self.optimizer,
            "epochs": 10,
            "batch_size": RECORDS,
        }

    def train_eagerly(self) -> None:
        *inputs, target = self.data.tensors
        for _ in range(10):
            self.optimizer.zero_grad()
            self.loss(self.module(*inputs), target).backward()
            self.optimizer.step()


class TwoInputs(nn.Module):
    def __init__(self, rate: float) -> None:
        super().__init__()
        self.shops = nn.Embedding(7, 4)
        self.frozen = nn.Linear(5, 8).requires_grad_(False)
        self.body = nn.Sequential(
            nn.Linear(12, 16, bias=False), nn.BatchNorm1d(16, momentum=0.3), nn.ReLU(), nn.Dropout(rate), nn.Linear(16, 2)
        )

    def forward(self, numbers: Tensor, shop: Tensor) -> Tensor:
        return self.body(torch.cat([self.frozen(numbers), self.shops(shop)], 1))


def mlp(rate: float = 0) -> Case:
    module = TwoInputs(rate)
    data = TensorDataset(torch.randn(RECORDS, 5) * 3 + 1, torch.randint(7, [RECORDS]), torch.randn(RECORDS, 2) + 5)
    groups = [{"params": module.shops.parameters(), "lr": 0.02, "weight_decay": 0}, {"params": module.body.parameters()}]
    return Case(
        module,
        data,
        lambda out, y: (out - y).abs().pow(1.5).mean(),
        torch.optim.RMSprop(groups, 0.005, momentum=0.5, weight_decay=0.01),
    )


class Block(nn.Module):
    def __init__(self, width: int, heads: int, rate: float) -> None:
        super().__init__()
        self.heads, self.rate = heads, rate
        self.norm, self.qkv, self.out = nn.LayerNorm(width), nn.Linear(width, 3 * width, bias=False), nn.Linear(width, width)
        self.mlp = nn.Sequential(
            nn.LayerNorm(width), nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width), nn.Dropout(rate)
        )

    def forward(self, x: Tensor) -> Tensor:
        records, length, width = x.shape
        q, k, v = (part.view(records, length, self.heads, -1).transpose(1, 2) for part in self.qkv(self.norm(x)).split(width, 2))
        mixed = F.scaled_dot_product_attention(q, k, v, dropout_p=self.rate if self.training else 0, is_causal=True)
        x = x + self.out(mixed.transpose(1, 2).contiguous().view(records, length, width))
        return x + self.mlp(x)


class GPT(nn.Module):
    def __init__(self, tokens: int, length: int, width: int, heads: int, depth: int, rate: float = 0) -> None:
        super().__init__()
        self.tokens, self.positions = nn.Embedding(tokens, width), nn.Embedding(length, width)
        self.blocks = nn.Sequential(*(Block(width, heads, rate) for _ in range(depth)))
        self.norm, self.head = nn.LayerNorm(width), nn.Linear(width, tokens, bias=False)
        self.tokens.weight = self.head.weight

    def forward(self, ids: Tensor) -> Tensor:
        return self.head(self.norm(self.blocks(self.tokens(ids) + self.positions(torch.arange(ids.shape[1])))))


def next_token_loss(logits: Tensor, target: Tensor) -> Tensor:
    return F.cross_entropy(logits.view(-1, logits.size(-1)), target.view(-1))


def gpt(rate: float = 0) -> Case:
    module, text = GPT(20, 10, 16, 2, 2, rate), torch.randint(20, [RECORDS, 9])
    matrices, vectors = ([p for p in module.parameters() if (p.dim() > 1) == wanted] for wanted in (True, False))
    optimizer = torch.optim.AdamW(
        [{"params": matrices, "weight_decay": 0.1}, {"params": vectors, "weight_decay": 0}], 3e-3, (0.9, 0.95)
    )
    return Case(module, TensorDataset(text[:, :-1].clone(), text[:, 1:].clone()), next_token_loss, optimizer)


class Encoder(nn.Module):
    def __init__(self, rate: float) -> None:
        super().__init__()
        self.tokens, self.head = nn.Embedding(20, 16, padding_idx=0), nn.Linear(16, 3)
        self.encoder = nn.TransformerEncoder(nn.TransformerEncoderLayer(16, 2, 32, rate, batch_first=True), 2)

    def forward(self, ids: Tensor, padding: Tensor) -> Tensor:
        states, real = self.encoder(self.tokens(ids), src_key_padding_mask=padding), ~padding.unsqueeze(-1)
        return self.head((states * real).sum(1) / real.sum(1))


def _padded() -> tuple[Tensor, Tensor]:
    padding = torch.arange(7) >= torch.randint(2, 8, [RECORDS, 1])
    return torch.randint(1, 20, [RECORDS, 7]).masked_fill(padding, 0), padding


def encoder(rate: float = 0) -> Case:
    module, data = Encoder(rate), TensorDataset(*_padded(), torch.randint(3, [RECORDS]))
    return Case(
        module, data, nn.CrossEntropyLoss(label_smoothing=0.1), torch.optim.SGD(module.parameters(), 0.05, 0.9, nesterov=True)
    )


class Tagger(nn.Module):
    def __init__(self, rate: float) -> None:
        super().__init__()
        self.tokens, self.head = nn.Embedding(20, 8, padding_idx=0), nn.Linear(16, 5)
        self.lstm = nn.LSTM(8, 8, 2, batch_first=True, dropout=rate, bidirectional=True)

    def forward(self, ids: Tensor) -> Tensor:
        return self.head(self.lstm(self.tokens(ids))[0]).transpose(1, 2)


def tagger(rate: float = 0) -> Case:
    module, (ids, padding) = Tagger(rate), _padded()
    data = TensorDataset(ids, torch.randint(5, ids.shape).masked_fill(padding, -100))
    return Case(module, data, nn.CrossEntropyLoss(), torch.optim.Adam(module.parameters(), 0.01, weight_decay=1e-3))


def _convolutions(inputs: int, outputs: int) -> nn.Module:
    return nn.Sequential(nn.Conv2d(inputs, outputs, 3, padding=1, bias=False), nn.BatchNorm2d(outputs), nn.ReLU(inplace=True))


class UNet(nn.Module):
    def __init__(self, rate: float) -> None:
        super().__init__()
        self.down = nn.ModuleList([_convolutions(3, 4), _convolutions(4, 8), _convolutions(8, 8)])
        self.up, self.dropout, self.head = (
            nn.ModuleList([_convolutions(16, 4), _convolutions(8, 4)]),
            nn.Dropout2d(rate),
            nn.Conv2d(4, 3, 1),
        )

    def forward(self, x: Tensor) -> Tensor:
        skips = [self.down[0](x)]
        for block in self.down[1:]:
            skips.append(block(F.max_pool2d(skips[-1], 2)))
        x = self.dropout(skips.pop())
        for block, corners in zip(self.up, (True, False), strict=True):
            x = F.interpolate(x, size=skips[-1].shape[2:], mode="bilinear", align_corners=corners)
            x = block(torch.cat([skips.pop(), x], 1))
        return self.head(x)


def unet(rate: float = 0) -> Case:
    module, data = UNet(rate), TensorDataset(torch.randn(RECORDS, 3, 12, 10), torch.randint(3, [RECORDS, 12, 10]))
    return Case(module, data, nn.CrossEntropyLoss(torch.tensor([1.0, 2.0, 0.5])), torch.optim.SGD(module.parameters(), 0.05, 0.9))


def _of_timm(name: str, **options: Any) -> Callable[..., Case]:
    def case(rate: float = 0) -> Case:
        data = TensorDataset(torch.randn(RECORDS, 3, 32, 32), torch.randint(4, [RECORDS]))
        module = timm.create_model(name, num_classes=4, drop_rate=rate, drop_path_rate=rate, **options)
        return Case(module, data, nn.CrossEntropyLoss(), torch.optim.SGD(module.parameters(), 0.01, 0.9, weight_decay=0.01))

    return case


# The networks of timm are narrow, so that their jobs are small files.
CASES: dict[str, Callable[..., Case]] = {
    **{case.__name__: case for case in (mlp, gpt, encoder, tagger, unet)},
    "resnet": _of_timm("resnet10t", channels=(4, 8, 8, 8), stem_width=4),
    "vit": _of_timm("vit_tiny_patch16_224", img_size=32, patch_size=8, embed_dim=12, depth=2),
    "convnext": _of_timm("convnext_atto", dims=(4, 8, 8, 8), depths=(1, 1, 2, 1), conv_mlp=False, ls_init_value=0.1),
}


def create(name: str, rate: float = 0) -> Case:
    torch.manual_seed(0)
    return CASES[name](rate)
