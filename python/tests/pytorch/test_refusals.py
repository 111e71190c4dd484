"""What a job cannot keep is refused before anything runs, with the operator and the line."""

import itertools
import random
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import torch
from test_operators import Probe, fractions, saved
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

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
    "unknown": (lambda x: x.sort()[0], "aten.sort is not supported"),
    "ghost batches": (lambda x: x[:3].mean(0) + x, "aten.slice mixes the records"),
    "place in the batch": (lambda x: x[torch.arange(x.shape[0]) % 16], "aten.remainder depends on the position"),
    "bytes": (lambda x: x * ((x > 0).byte() - 128), "aten.sub is not supported for torch.uint8"),
    "hook": (lambda x: (x.register_hook(lambda g: g.clamp(-99, 99)), x)[1], "registers a hook"),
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
        (lambda out, y: (out - y)[y > 0.5].mean(), "aten.index .*depend on the data"),
        (lambda out, y: F.dropout(out - out.mean(0)).square().mean(), "aten.mean mixes the records"),
        (lambda out, y: (out - y).flatten().topk(3)[0].mean(), "aten.topk .*not supported by lockstep"),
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
        return x * (self.count < 1000)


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
        ((partial(lambda draw, x: x * draw(), random.Random(0).random),), "one of their generators"),
        ((partial(lambda draw, x: x * draw(), itertools.count(1).__next__),), "two calls with the same records"),
        ((lambda x, m: m(x), nn.BatchNorm2d(4, momentum=None)), "momentum=None"),
        ((lambda x, m: x * m(torch.arange(6)), nn.Embedding(6, 6, max_norm=0.1)), "changes parts.0.weight"),
        ((lambda x, a, b: x * a + b, *map(nn.Parameter, torch.ones(7).unfold(0, 6, 1))), "two parameters in the same memory"),
        ((lambda x, m: m(x), Counting(0)), "changes module.parts.0.count"),
        ((lambda x, m: m(x), Counting(nn.Buffer(torch.zeros(())))), "changes parts.0.count"),
    ],
)
def test_what_the_graph_does_not_show(parts: tuple[Any, ...], message: str) -> None:
    module = Probe(*parts)
    before = [p.clone() for p in module.parameters()]
    with pytest.raises(lockstep.InvalidJob, match=message):
        saved(module, target=fractions())
    assert all(map(torch.equal, before, module.parameters(), strict=True))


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
            lambda m: torch.optim.RMSprop([{"params": m.weight, "centered": True}, {"params": m.bias}]),
            "groups differ in settings",
        ),
        (lambda m: torch.optim.Adamax(m.parameters()), "Adamax is not supported"),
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
        (DataLoader(TensorDataset(torch.zeros(2, 3))), "both an input and a target"),
        (TensorDataset(torch.zeros(2, 3)), "both an input and a target"),
        ([], "has no records"),
        ([{"x": torch.zeros(3), "y": 1.0}] * 2, "tuple of tensors"),
        ([(torch.zeros(3), 1.0), (torch.zeros(4), 1.0)], "pad sequences"),
        ([(torch.zeros(3), 1.0)] * 8 + [(torch.zeros(4), 1.0)], "record 8 or a later one"),
    ],
)
def test_data(data: Any, message: str) -> None:
    with pytest.raises((TypeError, lockstep.InvalidJob), match=message):
        save(nn.Linear(3, 1), data=data)


def test_branch_that_only_the_whole_batch_takes() -> None:
    data = TensorDataset(torch.randn(40, 3), torch.randn(40, 1))
    with pytest.raises(lockstep.InvalidJob, match="the loss differs"):
        save(nn.Linear(3, 1), data=data, batch_size=20, loss=lambda out, y: F.mse_loss(out, y) * (3 if y.shape[0] > 16 else 1))


@pytest.mark.parametrize(
    "loss", [lambda out, y: F.mse_loss(out.view(12, 1), y), lambda out, y: sum(out[i] * y[i] for i in range(len(y))).sum()]
)
def test_fixed_size_with_a_short_batch(loss: Callable[..., Tensor]) -> None:
    with pytest.raises(lockstep.InvalidJob, match="(?s)last batch.*drop_last.*test_refusals.py:"):
        save(nn.Linear(3, 1), data=TensorDataset(torch.randn(17, 3), torch.randn(17, 1)), batch_size=12, loss=loss)


def test_numbers_that_a_job_rounds_get_a_warning() -> None:
    raw = torch.randn(8, 3) * torch.tensor([1e5, 1, 1e-2])
    with pytest.warns(UserWarning, match="33% of the gradient of weight is too small"):
        save(nn.Linear(3, 1), data=TensorDataset(raw, torch.randn(8, 1)))
    shutil.rmtree("job")
    times = torch.arange(8, dtype=torch.float64) + 1.7e9
    with pytest.warns(UserWarning, match="float64 numbers above"):
        save(
            nn.Linear(3, 1),
            data=TensorDataset(torch.randn(8, 3), times),
            loss=lambda out, y: F.mse_loss(out[:, 0], y.float() / 1e9),
        )


def test_hooks() -> None:
    optimizer = torch.optim.SGD((first := nn.Linear(3, 1)).parameters())
    optimizer.register_step_post_hook(print)
    (second := nn.Linear(3, 1)).weight.register_hook(print)
    (third := nn.Linear(3, 1)).register_full_backward_hook(print)
    for module, arguments in ((first, {"optimizer": optimizer}), (second, {}), (third, {})):
        with pytest.raises(lockstep.InvalidJob, match="has a hook"):
            save(module, **arguments)


def test_class_beyond_the_sample() -> None:
    data = TensorDataset(torch.randn(40, 3), torch.tensor([0, 2] + [1] * 38))
    with pytest.raises(lockstep.InvalidJob, match="target 2, .*classes 0 to 1"):
        save(nn.Linear(3, 2), data=data, loss=lambda out, y: F.cross_entropy(out / 2, y))
    job = save(nn.Linear(3, 2), data=data, loss=lambda out, y: out.gather(1, y[:, None]).mean())
    with pytest.raises(lockstep.JobFailed, match="loss is NaN"):
        lockstep.train(job)


@pytest.mark.parametrize(("value", "name"), [(torch.nan, "NaN"), (torch.inf, "inf")])
def test_a_value_that_is_not_finite_is_named_as_the_script_has_it(value: float, name: str) -> None:
    def save(folder: str, read: int) -> None:
        loader = DataLoader(TensorDataset(x, torch.ones(12, 3), torch.ones(12, 1)), 4, shuffle=True)
        optimizer = torch.optim.SGD(module.parameters(), 0.1)
        lockstep.torch.save(folder, module, loader, step=lambda b: F.mse_loss(module(b[read].nan_to_num(0, 0)), b[2]), optimizer=optimizer, epochs=1)

    module, x = nn.Linear(3, 1), torch.ones(12, 3)
    x[9, 2] = value
    with pytest.raises(lockstep.InvalidJob, match=rf"^data: record 9 has {name} at \[2\] in batch\[0\], .*in the dataset"):
        save("refused", 0)
    save("unread", 1)
