"""Tests the distributions of random numbers, and what diffusion models do with them."""

import math
from collections.abc import Callable

import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

import lockstep.torch
from lockstep.torch._lower.rules import _noise

pytestmark = pytest.mark.filterwarnings("ignore:in eval mode", "ignore:data.target")

# By rule: a function of ones.
DRAWS: dict[str, Callable[[Tensor], Tensor]] = {
    "dropout": lambda x: F.dropout(x, 0.75),
    "bernoulli": lambda x: torch.bernoulli(x * 0.01) + torch.bernoulli(x) + torch.bernoulli(x * 0),
    "randn": lambda x: torch.randn(x.shape),
    "randn_like": torch.randn_like,
    "normal_functional": lambda x: torch.empty_like(x).normal_(1, 2),
    "rand": lambda x: torch.rand(x.shape) * 3,
    "rand_like": lambda x: torch.rand_like(x).log(),
    "uniform": lambda x: torch.empty_like(x).uniform_(-2, 3),
    "exponential": lambda x: torch.empty_like(x).exponential_(0.5),
    "randint": lambda x: torch.randint(3, x.shape),
    "randint with two bounds": lambda x: torch.randint(-3, 2, x.shape, device=x.device),
    "randint of one number": lambda x: torch.randint(2, 3, x.shape),
    "randint of many": lambda x: torch.randint(5000, x.shape) // 1250,
    "randint in its last digits": lambda x: torch.randint(3 << 22, x.shape) % 3,
    "randint_like": lambda x: torch.randint_like(x, 2) + torch.randint_like(x, -2, 1),
    "random": lambda x: torch.empty_like(x).random_(2),
}


def histograms(x: Tensor) -> Tensor:
    return F.one_hot(torch.stack([draw(x).float() for draw in DRAWS.values()], -1).floor().clamp(-5, 5).long() + 5, 11).float()


class Counter(nn.Module):
    """Learns the histograms in one step of SGD."""

    def __init__(self) -> None:
        super().__init__()
        self.fractions = nn.Parameter(torch.zeros(len(DRAWS), 11))

    def forward(self, x: Tensor) -> Tensor:
        return (histograms(x).mean(1) * self.fractions).sum((1, 2))


def test_every_rule_draws_as_pytorch_does() -> None:
    assert set(_noise.RULES) <= set(DRAWS)
    torch.manual_seed(0)
    module, data = Counter(), TensorDataset(torch.ones(100, 500), torch.zeros(100))
    optimizer = torch.optim.SGD(module.parameters(), 1)
    lockstep.torch.fit(module, data, loss=lambda out, _: -out.mean(), optimizer=optimizer, epochs=1, batch_size=100, workers=1)
    for name, got, want in zip(DRAWS, module.fractions, histograms(torch.ones(50000)).mean(0), strict=True):
        assert torch.allclose(got, want, atol=0.012), name
        assert name.startswith("randn") or not got[want == 0].any(), name


class Diffusion(nn.Module):
    """Looks up and embeds the time step in the ways of public scripts."""

    def __init__(self) -> None:
        super().__init__()
        self.steps, self.kept = 1000, (1 - torch.linspace(1e-4, 0.02, 1000, dtype=torch.float64)).cumprod(0)
        self.register_buffer("signal", self.kept.sqrt().float())
        self.register_buffer("waves", torch.randn(1000, 4))
        self.times, self.net = nn.Embedding(1000, 4), nn.Linear(9, 4)

    def forward(self, x: Tensor) -> tuple[Tensor, ...]:
        t, noise = torch.randint(0, self.steps, (x.shape[0],), device=x.device).long(), torch.randn_like(x)
        x = self.signal[t, None] * x + (1 - self.kept).sqrt().gather(-1, t).float().reshape(-1, 1) * noise
        angles = t[:, None] * torch.exp(-math.log(10000) * torch.arange(2) / 2)
        time = torch.cat([angles.sin(), angles.cos()], 1) + self.times(t) + self.waves[t]
        return self.net(torch.cat([x, time, t[:, None] / self.steps], 1)), noise, t

    def loss(self, output: tuple[Tensor, ...], _: Tensor) -> Tensor:
        predicted, noise, t = output
        return ((predicted - noise).square().mean(1) * (2 - self.signal.index_select(0, t))).mean()


def trained(workers: int) -> tuple[Diffusion, lockstep.Model]:
    torch.manual_seed(0)
    module, data = Diffusion(), TensorDataset(torch.randn(2048, 4), torch.zeros(2048))
    nn.init.zeros_(module.times.weight)
    optimizer = torch.optim.SGD(module.parameters(), 0.1)
    return module, lockstep.torch.fit(
        module, data, loss=module.loss, optimizer=optimizer, epochs=8, batch_size=256, workers=workers
    )


def test_diffusion_learns_from_all_time_steps_with_one_hash() -> None:
    module, model = trained(workers=1)
    assert module.times.weight.any(1).all()
    x = torch.randn(20000, 4)
    assert model.metrics["train_loss"] == pytest.approx(module.loss(module(x), x).item(), rel=0.1)
    assert model.metrics["train_loss"] < 0.6
    assert trained(workers=3)[1].weights_sha256 == model.weights_sha256
