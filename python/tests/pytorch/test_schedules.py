"""Optimizers and schedulers give the steps that they give in a loop."""

import copy
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest
import torch
from torch import nn, optim
from torch.optim import lr_scheduler as lr
from torch.utils.data import TensorDataset

import lockstep
import lockstep.torch
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._recipe._table import tables


def groups(module: nn.Sequential, **own: Any) -> list[dict[str, Any]]:
    return [{"params": module[0].parameters(), **own}, {"params": module[2].parameters()}]


def sgd() -> optim.SGD:
    return optim.SGD(nn.Linear(1, 1).parameters(), 0.1, 0.9)


@pytest.mark.parametrize(
    ("create", "interval"),
    [
        (lambda m: lr.StepLR(optim.Adadelta(groups(m, rho=0.5)), 1, 0.7), "epoch"),
        (lambda m: lr.OneCycleLR(optim.AdamW(groups(m, betas=(0.9, 0.8))), [0.01, 0.03], 12, base_momentum=[0.5, 0.8]), None),
        (lambda m: lr.CosineAnnealingWarmRestarts(optim.SGD(groups(m, lr=0.2, momentum=0), 0.05, 0.9), 5, eta_min=0.02), "batch"),
        (lambda m: lr.SequentialLR(o := optim.Adagrad(groups(m)), [lr.LambdaLR(o, lambda t: t / 4), lr.ExponentialLR(o, 0.8)], [4]), "batch"),
    ],
)
def test_follows_the_loop(create: Callable[[nn.Module], lr.LRScheduler], interval: Any) -> None:
    torch.manual_seed(0)
    module = nn.Sequential(nn.Linear(3, 4), nn.Tanh(), nn.Linear(4, 1))
    x, y = torch.randn(1, 3).repeat(24, 1), torch.full((24, 1), 3.0)  # equal records, so that their order does not matter
    twin = copy.deepcopy(module)
    ours, theirs = create(module), create(twin)
    for step in range(1, 13):
        twin.zero_grad()
        nn.MSELoss()(twin(x), y).backward()
        nn.utils.clip_grad_norm_(twin.parameters(), 2)
        theirs.optimizer.step()
        if interval != "epoch" or step % 3 == 0:
            theirs.step()
    recipe: dict[str, Any] = {"optimizer": ours.optimizer, "scheduler": ours, "scheduler_step": interval, "clip_norm": 2}
    lockstep.torch.fit(module, TensorDataset(x, y), loss=nn.MSELoss(), epochs=4, batch_size=8, workers=1, **recipe)
    torch.testing.assert_close(module.state_dict(), twin.state_dict(), atol=1e-5, rtol=0)
    assert ours.get_last_lr() == theirs.get_last_lr()


@pytest.mark.parametrize(
    "function",
    [
        lambda t: np.minimum(t / 2000, (1 + np.cos(np.pi * t / 1e6)) / 2),
        lambda t: (1 + np.cos(np.pi * (t % 777) / 777)) / 2,
        lambda t: 0.97 ** (t // 5000),
    ],
)
def test_a_million_steps(function: Callable[[Any], Any]) -> None:
    steps = np.arange(1_000_000)
    table = tables([function(steps)[:, None]])[0]["table"]
    at = table.get("at", range(len(table["factors"])))
    assert table.get("length", at[-1] + 1) == len(steps)
    np.testing.assert_allclose(np.interp(steps % (at[-1] + 1), at, table["factors"]), function(steps), rtol=1e-4, atol=1e-7)


def test_irregular_rates() -> None:
    with pytest.raises(lockstep.InvalidJob, match="too irregular"):
        tables([np.random.default_rng(0).random((10_000, 1))])


def test_a_last_epoch_that_is_cut_short() -> None:
    scheduler = lr.StepLR(sgd(), 1, 0.5)
    before = copy.deepcopy((scheduler.state_dict(), scheduler.optimizer.state_dict()))
    schedule = Schedule(scheduler.optimizer, scheduler, "epoch", steps=5, steps_per_epoch=2)
    assert schedule.of_group(0)[:, 0].tolist() == [0.1, 0.1, 0.05, 0.05, 0.025]
    assert (scheduler.state_dict(), scheduler.optimizer.state_dict()) == before


def test_a_function_that_reads_results() -> None:
    factor = [1.0]
    scheduler = lr.LambdaLR(sgd(), lambda _: factor[0])
    schedule = Schedule(scheduler.optimizer, scheduler, steps=3)
    factor[0] = 0.5
    with pytest.warns(Warning, match="rates have changed"):
        schedule.advance(3)


def test_wrappers() -> None:
    accelerate, transformers = pytest.importorskip("accelerate"), pytest.importorskip("transformers")
    plain = sgd()
    optimizer, scheduler = accelerate.Accelerator(cpu=True).prepare(plain, transformers.get_scheduler("linear", plain, 2, 4))
    assert Schedule(optimizer, scheduler, steps=4, steps_per_epoch=2).of_group(0)[:, 0].tolist() == [0, 0.05, 0.1, 0.05]
    late = transformers.get_scheduler("linear", optimizer, 0, 2)
    assert Schedule(optimizer, late, steps=2, steps_per_epoch=2).of_group(0)[:, 0].tolist() == [0.1, 0.05]
    assert optimizer.param_groups[0]["lr"] == 0.1


@pytest.mark.parametrize(
    ("create", "message"),
    [
        (lambda o: (o, lr.CosineAnnealingLR(o, 12)), "add scheduler_step"),
        (lambda o: (o, lr.OneCycleLR(o, 0.1, 4)), "add scheduler_step"),
        (lambda o: (o, lr.OneCycleLR(o, 0.1, 4), "batch"), "check its length"),
        (lambda o: (o, lr.LambdaLR(o, lambda t: 1 - t / 4), "batch"), "after 5 of 12 calls"),
        (lambda o: (o, lr.StepLR(o, 1), "step"), 'expected "batch"'),
        (lambda o: (o, lr.ReduceLROnPlateau(o)), "reads metrics.*step with your score in on_epoch"),
        (lambda o: (o, lr.StepLR(sgd(), 1)), "another optimizer"),
        (lambda o: (o, [lr.StepLR(o, 1)]), "expected an LRScheduler or a function.*got list"),
        (lambda o: ([o, sgd()],), "recipe gan"),
        (lambda o: (optim.LBFGS(o.param_groups[0]["params"]),), "LBFGS.*recipe gan"),
    ],
)
def test_refusals(create: Callable[[optim.SGD], tuple[Any, ...]], message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        Schedule(*create(sgd()), steps=12, steps_per_epoch=3)
