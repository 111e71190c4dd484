"""What a job cannot keep is refused before anything runs, with the operator and the line."""

import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from test_operators import Probe, fractions, saved
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, Dataset, TensorDataset

import lockstep
import lockstep.torch


def branch(x: Tensor) -> Tensor:
    if x.sum() > 0:
        return x
    return -x


def scrambled(x: Tensor) -> Tensor:
    return x.reshape(4, x.shape[0], 36).sum(0)


# The function, and what the error must say besides its line.
MODULES: dict[str, tuple[Callable[..., Tensor], str]] = {
    "branch": (branch, "depend on the data.*if x.sum"),
    "selection": (lambda x: x[x > 0].sum() * x, "aten.index .*depend on the data"),
    "centered": (lambda x: x - x.mean(0), "aten.mean mixes the records"),
    "softmax": (lambda x: x.softmax(0), "aten.softmax mixes the records"),
    "pairs": (lambda x: (x.flatten(1) @ x.flatten(1).T).sum(1), "aten.matmul mixes the records"),
    "rolled": (lambda x: x + x.roll(1, 0), "aten.roll mixes the records"),
    "first record": (lambda x: x + x[0], "aten.select mixes the records"),
    "scrambled": (scrambled, "aten.view mixes the records.*x.reshape"),
    "loop": (lambda x: torch.stack([record * 2 for record in x]), "only for one size of the batch"),
    "shared noise": (lambda x: x * torch.rand(6), "aten.rand draws the same"),
    "unknown": (lambda x: x.sort()[0], "aten.sort has no counterpart"),
    "half": (lambda x: x.half().float(), "float16"),
}


@pytest.mark.parametrize("name", MODULES)
def test_operator_and_line(name: str) -> None:
    function, message = MODULES[name]
    with pytest.raises(lockstep.InvalidJob, match=f"(?s){message}") as error:
        saved(Probe(function))
    assert "test_refusals.py:" in str(error.value)
    assert not Path("job").exists()


def test_forgotten_batch_first() -> None:
    with pytest.raises(
        lockstep.InvalidJob, match=r"(?s)attention mixes the records.*in module.parts.0.self_attn \(MultiheadAttention\)"
    ):
        saved(Probe(lambda x, m: m(x[:, 0]), nn.TransformerEncoderLayer(6, 2, 8)))


@pytest.mark.parametrize(
    ("loss", "message"),
    [
        (lambda out, y: F.mse_loss(out, y).sqrt(), "aten.mse_loss mixes the records.*sqrt follows"),
        (lambda out, y: (out * y).sum() / (out + y).sum(), "aten.sum mixes the records.*div follows"),
        (lambda out, y: F.mse_loss(out, y) + out.abs().sum(), "different counts"),
        (nn.MSELoss(reduction="none"), "must return one number"),
    ],
)
def test_losses(loss: Callable[..., Tensor], message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=f"(?s){message}"):
        saved(Probe(lambda x: x + 1), loss, fractions())


class Reversal(torch.autograd.Function):
    @staticmethod
    def forward(_: Any, x: Tensor) -> Tensor:
        return x.clone()

    @staticmethod
    def backward(_: Any, gradient: Tensor) -> Tensor:
        return -gradient


class Counting(nn.Module):
    def __init__(self, count: int | Tensor) -> None:
        super().__init__()
        self.count = count

    def forward(self, x: Tensor) -> Tensor:
        self.count += 1
        return x


@pytest.mark.parametrize(
    ("parts", "message"),
    [
        # A factor that starts at 0 must not hide the difference.
        (
            (lambda x, zero: Reversal.apply(x) * zero, nn.Parameter(torch.zeros(6))),
            "the gradient of scale (?s:differs.*autograd.Function.*x.clone)",
        ),
        ((lambda x: x / x.shape[0],), "the loss differs.*size of the batch"),
        ((lambda x: x * random.choice([1, 1]),), "draws from random"),
        ((lambda x, m: m(x), Counting(0)), "changes module.parts.0.count"),
        ((lambda x, m: m(x), Counting(nn.Buffer(torch.zeros(())))), "changes parts.0.count"),
    ],
)
def test_what_the_graph_does_not_show(parts: tuple[Any, ...], message: str) -> None:
    module = Probe(*parts)
    before = [p.clone() for p in module.parameters()]
    with pytest.raises(lockstep.InvalidJob, match=message):
        saved(module)
    assert all(map(torch.equal, before, module.parameters()))


def save(module: nn.Module, **arguments: Any) -> Path:
    data, optimizer = TensorDataset(torch.randn(6, 3), torch.randn(6, 1)), torch.optim.SGD(module.parameters(), 0.1)
    return lockstep.torch.save(
        "job", module, **{"data": data, "loss": nn.MSELoss(), "optimizer": optimizer, "epochs": 1, "batch_size": 2} | arguments
    )


@pytest.mark.parametrize(
    ("create", "message"),
    [
        (lambda m: torch.optim.Adam(m.parameters(), amsgrad=True), "amsgrad=True"),
        (lambda m: torch.optim.SGD(m.parameters(), momentum=0.9, dampening=0.1), "dampening=0.1"),
        (lambda m: torch.optim.SGD([{"params": m.parameters(), "lr_scale": 2}]), "lr_scale=2"),
        (
            lambda m: torch.optim.Adam([{"params": m.weight, "eps": 1e-3}, {"params": m.bias}]),
            "may differ only in lr and weight_decay",
        ),
        (lambda m: torch.optim.Adadelta(m.parameters()), "Adadelta is not supported"),
        (lambda m: torch.optim.SGD(nn.Linear(3, 1).parameters()), "not a parameter of the module"),
        (lambda m: torch.optim.lr_scheduler.StepLR(torch.optim.SGD(m.parameters()), 1).optimizer, "LRScheduler"),
    ],
)
def test_optimizers(create: Callable[[nn.Module], torch.optim.Optimizer], message: str) -> None:
    module = nn.Linear(3, 1)
    with pytest.raises(lockstep.InvalidJob, match=message):
        save(module, optimizer=create(module))


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (DataLoader(TensorDataset(torch.zeros(2, 3))), "give its dataset"),
        (TensorDataset(torch.zeros(2, 3)), "needs an input and a target"),
        ([], "has no records"),
        ([{"x": torch.zeros(3), "y": 1.0}] * 2, "tuple of tensors"),
        ([(torch.zeros(3), 1.0), (torch.zeros(4), 1.0)], "pad sequences"),
        ([(torch.zeros(3), 1.0)] * 8 + [(torch.zeros(4), 1.0)], "from number 8 on"),
    ],
)
def test_data(data: Any, message: str) -> None:
    with pytest.raises((TypeError, lockstep.InvalidJob), match=message):
        save(nn.Linear(3, 1), data=data)


class Noisy(Dataset):
    def __init__(self, draw: Callable[[], float]) -> None:
        self.draw = draw

    def __len__(self) -> int:
        return 20

    def __getitem__(self, index: int) -> tuple[Tensor, Tensor]:
        return torch.full([3], index + self.draw()), torch.ones(1)


@pytest.mark.parametrize("draw", [lambda: float(random.random() > 2), lambda: float(torch.rand(()) > 2), random.Random(0).random])
def test_random_transforms_get_a_warning(draw: Callable[[], float]) -> None:
    with pytest.warns(UserWarning, match="random transforms.*augment") as caught:
        save(nn.Linear(3, 1), data=Noisy(draw))
    assert caught[0].filename == __file__
