"""A learning rate that the script sets by hand is followed as scheduler=, and refused anywhere else."""

import itertools
import math
import operator
import sys
import warnings
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import torch
from test_changes import Batch, Script, X, Y, refused
from torch import Tensor

import lockstep.torch

BATCHES = list(zip(X.split(16), Y.split(16), strict=True))
RATES = [0.02 * min((step + 1) / 3, 1 + math.cos(math.pi * step / 12)) for step in range(12)]  # there is none for a 13th step
THIS_MODULE = sys.modules[__name__]
REMEDY = "changes the optimizer's lr.*a function from the step to the rate.*scheduler="


def adamw(script: Script) -> torch.optim.Optimizer:
    return torch.optim.AdamW([{"params": [script.module.weight]}, {"params": [script.module.bias], "weight_decay": 0}], 0.5)


def set_rate(optimizer: torch.optim.Optimizer, rate: float) -> None:
    for group in optimizer.param_groups:
        group["lr"] = rate


def set_rate_indirectly(optimizer: torch.optim.Optimizer, rate: float) -> None:
    """The search of the source does not recognize this, so only a call shows the change."""
    operator.setitem(optimizer.param_groups[0], "lr", rate)


def loop(script: Script, rates: list[float]) -> None:
    """Train as a script does that sets its rate by hand."""
    for step, rate in enumerate(rates):
        set_rate(script.optimizer, rate)
        script.optimizer.zero_grad()
        script.loss(BATCHES[step % 4]).backward()
        script.optimizer.step()


def assert_same_weights(got: Script, want: Script) -> None:
    torch.testing.assert_close(got.module.state_dict(), want.module.state_dict(), atol=1e-5, rtol=0)


@pytest.mark.filterwarnings("error:scheduler")
@pytest.mark.parametrize(("interval", "rates"), [(None, RATES), ("epoch", [RATES[step // 4] for step in range(12)])])
def test_a_function_follows_the_loop(interval: str | None, rates: list[float]) -> None:
    got, want = Script(), Script()
    want.optimizer, optimizer = adamw(want), adamw(got)
    loop(want, rates)

    got.fit(optimizer=optimizer, scheduler=lambda n: RATES[n], scheduler_step=interval)
    assert_same_weights(got, want)
    assert optimizer.state_dict()["param_groups"] == want.optimizer.state_dict()["param_groups"]


@pytest.mark.filterwarnings("error:scheduler")
def test_a_function_goes_on_in_a_further_job_with_a_new_optimizer() -> None:
    def after(epoch: lockstep.torch.Epoch) -> None:
        seen.append((*epoch.lr, got.optimizer.param_groups[0]["lr"]))
        if epoch.number == 1:
            got.optimizer = torch.optim.SGD(got.module.parameters(), 1, momentum=0.5)

    got, want, seen = Script(), Script(), list[tuple[float, ...]]()
    loop(want, RATES[:4])
    want.optimizer = torch.optim.SGD(want.module.parameters(), 1, momentum=0.5)
    loop(want, RATES[4:])

    got.fit(scheduler=lambda step: RATES[step], on_epoch=after)
    assert_same_weights(got, want)
    assert seen == [(rate, rate) for rate in RATES[3::4]]


@pytest.mark.parametrize(
    ("function", "message"),
    [
        (lambda optimizer, step: None, "for step 0 it fails with TypeError"),
        (lambda optimizer, step: RATES[2 * step], "for step 6 it fails with IndexError"),
        (lambda optimizer, step: 1 - step / 4, "for step 5 it returns -0.25"),
        (lambda optimizer, step: math.nan, "for step 0 it returns nan"),
        (lambda optimizer, step: set_rate(optimizer, 0.3) or 0.2, "the function changes the optimizer's lr.*only return the rate"),
    ],
)
def test_wrong_functions(function: Callable[[Any, int], float], message: str) -> None:
    script = Script()
    with refused(message):
        script.save(scheduler=lambda step: function(script.optimizer, step))


def test_a_function_warns_of_groups_with_different_rates() -> None:
    script = Script()
    optimizer = adamw(script)
    optimizer.param_groups[1]["lr"] = 0.01
    with pytest.warns(UserWarning, match="gives all of them the same"):
        script.save(optimizer=optimizer, scheduler=lambda step: 0.1)


@pytest.mark.filterwarnings("ignore:.*will not be updated during the training")
@pytest.mark.parametrize("first", [1, 10], ids=["at once", "late"])
def test_a_step_that_sets_the_rate_is_refused(first: int) -> None:
    def step(batch: Batch) -> Tensor:
        nonlocal count
        count += 1
        set_rate_indirectly(script.optimizer, 0.1 if count < first else 0.01)
        return script.loss(batch)

    script, count = Script(), 0
    with refused(f"the step {REMEDY}"):
        script.save(step=step)
    assert script.optimizer.param_groups[0]["lr"] == 0.1


class Manual:
    """Each of these steps changes the rate only in its ninth call, which no trial reaches."""

    def __init__(self) -> None:
        self.script, self.counter = Script(), itertools.count()
        self.first = self.script.optimizer.param_groups[0]
        self.halving = torch.optim.lr_scheduler.StepLR(torch.optim.SGD(self.script.module.parameters()), 1)
        self.logs: dict[str, float] = {}

    def by_helper(self, batch: Batch) -> Tensor:
        if next(self.counter) == 8:
            set_rate(self.script.optimizer, 1e-5)
        return self.script.loss(batch)

    def by_module(self, batch: Batch) -> Tensor:
        if next(self.counter) == 8:
            THIS_MODULE.set_rate(self.script.optimizer, 1e-5)
        return self.script.loss(batch)

    def by_state(self, batch: Batch) -> Tensor:
        if self.script.optimizer.state.get(self.script.module.weight, {}).get("step") == 8:
            for i, group in enumerate(self.script.optimizer.param_groups):
                group["lr"] *= 0.1**i
        return self.script.loss(batch)

    def by_update(self, batch: Batch) -> Tensor:
        if next(self.counter) == 8:
            self.first.update(lr=1e-5)
        return self.script.loss(batch)

    def by_scheduler(self, batch: Batch) -> Tensor:
        if next(self.counter) == 8:
            self.halving.step()
        return self.script.loss(batch)

    def train(self) -> None:
        """No step calls this, although one calls the module's method of the same name."""
        self.halving.step()

    def only_logs(self, batch: Batch) -> Tensor:
        self.script.module.train()
        for row, group in zip([self.logs], self.script.optimizer.param_groups, strict=True):
            row["lr"] = group["lr"]
            self.logs.update(lr=group["lr"])
        return self.script.loss(batch)


@pytest.mark.parametrize("name", ["by_helper", "by_module", "by_state", "by_update", "by_scheduler"])
def test_a_step_that_sets_the_rate_in_one_later_call_is_refused(name: str) -> None:
    manual = Manual()
    with refused(f"the step {REMEDY}\n  at .*test_rates.py"):
        manual.script.save(step=getattr(manual, name))


@pytest.mark.filterwarnings("ignore:.*will not be updated during the training")
def test_a_step_may_log_the_rate_beside_methods_that_set_it() -> None:
    manual, want = Manual(), Script()
    loop(want, [0.1] * 12)
    manual.script.fit(step=lambda batch: manual.only_logs(batch))
    assert_same_weights(manual.script, want)
    assert manual.logs == {"lr": 0.1}


def test_the_warning_about_a_counter_mentions_the_rate() -> None:
    def step(batch: Batch) -> Tensor:
        nonlocal count
        count += 1
        return script.loss(batch)

    script, count = Script(), 0
    with pytest.warns(UserWarning, match="^count.*not be updated.*learning rate.*scheduler="):
        script.save(step=step)


def test_a_step_that_sets_another_setting_is_refused() -> None:
    def step(batch: Batch) -> Tensor:
        script.optimizer.param_groups[0]["weight_decay"] = 0.1
        return script.loss(batch)

    script = Script()
    with refused("the step changes the optimizer's weight_decay.*on_epoch or on_step"):
        script.save(step=step)


def test_a_step_that_sets_the_rate_after_a_callback_is_refused() -> None:
    def step(batch: Batch) -> Tensor:
        set_rate_indirectly(script.optimizer, 0.1 / (1 + state["epoch"]))
        return script.loss(batch)

    script, state = Script(), {"epoch": 0}
    with refused(f"the step {REMEDY}"):
        script.fit(step=step, on_epoch=lambda epoch: state.update(epoch=epoch.number))


@pytest.mark.parametrize(("first", "draws"), [(0, None), (60, None), (60, 1)], ids=["at once", "while it feeds the job", "written ahead"])
def test_a_loader_that_sets_the_rate_is_refused(first: int, draws: int | None) -> None:
    def batches() -> Iterator[Batch]:
        for step in range(80):
            set_rate(script.optimizer, 0.1 if step < first else 0.01)
            yield BATCHES[step % 4]

    script = Script()
    with refused(f"the loader {REMEDY}"):
        script.fit(data=batches(), epochs=None, steps=80, draws=draws)
    assert script.optimizer.param_groups[0]["lr"] == 0.1


def test_a_loader_and_a_step_may_read_the_rate_while_it_changes() -> None:
    def batches() -> Iterator[Batch]:
        for step in range(80):
            logged.add(got.optimizer.param_groups[0]["lr"])
            yield BATCHES[step % 4]

    def step(batch: Batch) -> Tensor:
        got.optimizer.param_groups[0]["note"] = f"rate {got.optimizer.param_groups[0]['lr']}"
        return got.loss(batch)

    got, want, logged, rates = Script(), Script(), set[float](), [0.01 / (1 + step) for step in range(80)]
    loop(want, rates)
    with warnings.catch_warnings():
        warnings.filterwarnings("error", "scheduler")
        got.fit(data=batches(), step=step, epochs=None, steps=80, scheduler=rates.__getitem__, on_step=lambda _: None, on_step_every=20)
    assert_same_weights(got, want)
    assert len(logged) > 1
