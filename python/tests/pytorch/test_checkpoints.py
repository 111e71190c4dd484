"""PyTorch and lockstep continue each other's checkpoints."""

import copy
from collections.abc import Callable
from contextlib import closing
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest
import torch
from cluster import Cluster
from torch import Tensor, nn, optim
from torch.nn import functional as F
from torch.optim import lr_scheduler as lr

import lockstep
import lockstep.torch
from lockstep.torch._recipe._schedule import Schedule

OPTIMIZERS: dict[str, Callable[..., optim.Optimizer]] = {
    "sgd": partial(optim.SGD, momentum=0.9, nesterov=True),
    "adam": partial(optim.Adam, weight_decay=0.1),
    "adamw": partial(optim.AdamW, fused=True),
    "rmsprop": partial(optim.RMSprop, momentum=0.5, centered=True),
    "adagrad": partial(optim.Adagrad, lr_decay=0.1, initial_accumulator_value=0.2),
    "adadelta": optim.Adadelta,
}
SCHEDULERS: dict[str, Callable[[optim.Optimizer], lr.LRScheduler]] = {
    "lambda": lambda o: lr.LambdaLR(o, lambda t: 1 / (1 + t)),
    "multiplicative": lambda o: lr.MultiplicativeLR(o, lambda _: 0.9),
    "step": lambda o: lr.StepLR(o, 2, 0.7),
    "multistep": lambda o: lr.MultiStepLR(o, [2, 7]),
    "constant": lr.ConstantLR,
    "linear": lr.LinearLR,
    "exponential": lambda o: lr.ExponentialLR(o, 0.9),
    "polynomial": lambda o: lr.PolynomialLR(o, 12, 2),
    "cosine": lambda o: lr.CosineAnnealingLR(o, 12),
    "restarts": lambda o: lr.CosineAnnealingWarmRestarts(o, 2, 2),
    "cyclic": lambda o: lr.CyclicLR(o, 0.001, 0.01, 4),
    "one cycle": lambda o: lr.OneCycleLR(o, 0.01, 12),
    "sequential": lambda o: lr.SequentialLR(o, [lr.LinearLR(o), lr.CosineAnnealingLR(o, 8)], [4]),
    "chained": lambda o: lr.ChainedScheduler([lr.ConstantLR(o), lr.ExponentialLR(o, 0.9)]),
}


class Network(nn.Module):
    """A job stores one of its weights transposed, and one in pieces."""

    def __init__(self) -> None:
        super().__init__()
        self.first = nn.Parameter(torch.randn(3, 4))
        self.norm = nn.BatchNorm1d(4)
        self.both = nn.Parameter(torch.randn(4, 4))
        self.unused = nn.Parameter(torch.ones(1))

    def forward(self, x: Tensor) -> Tensor:
        x = self.norm(x @ self.first).tanh()
        return F.linear(x, self.both[:2]) * F.linear(x, self.both[2:]).sigmoid()


class Script:
    """An epoch has three steps."""

    def __init__(self, optimizer: str = "adam", scheduler: str = "step", checkpoint: bytes = b"") -> None:
        torch.manual_seed(0)
        self.batches = [(torch.randn(8, 3), torch.randn(8, 2)) for _ in range(3)]
        self.module = Network()
        self.optimizer = OPTIMIZERS[optimizer](self.module.parameters(), 0.01)
        self.scheduler = SCHEDULERS[scheduler](self.optimizer)
        self.parts: list[Any] = [self.module, self.optimizer, self.scheduler]
        if checkpoint:
            for part, state in zip(self.parts, torch.load(BytesIO(checkpoint)), strict=True):
                part.load_state_dict(state)

    def checkpoint(self) -> bytes:
        file = BytesIO()
        torch.save([part.state_dict() for part in self.parts], file)
        return file.getvalue()

    def loop(self, epochs: int) -> Script:
        for x, y in self.batches * epochs:
            self.optimizer.zero_grad()
            F.mse_loss(self.module(x), y).backward()
            self.optimizer.step()
            self.scheduler.step()
        return self

    def fit(self, epochs: int, **more: Any) -> lockstep.Model:
        more |= {"optimizer": self.optimizer, "scheduler": self.scheduler, "scheduler_step": "batch"}
        return lockstep.torch.fit(self.module, self.batches, loss=F.mse_loss, epochs=epochs, **more)

    def assert_equals(self, other: Script) -> None:
        ours, theirs = self.optimizer.state_dict(), other.optimizer.state_dict()
        torch.testing.assert_close(self.module.state_dict(), other.module.state_dict(), atol=2e-5, rtol=0)
        torch.testing.assert_close(ours["state"], theirs["state"], atol=1e-6, rtol=1e-3)
        assert ours["param_groups"] == theirs["param_groups"]
        assert self.scheduler.state_dict() == other.scheduler.state_dict()


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("recipe", list(zip(OPTIMIZERS, ["cyclic", "step", "one cycle", "sequential", "cosine", "lambda"], strict=True)), ids=str)
def test_there_and_back(recipe: tuple[str, str]) -> None:
    want, saved = Script(*recipe).loop(4), []
    script = Script(*recipe, Script(*recipe).loop(1).checkpoint())

    script.fit(3, on_epoch=lambda _: saved.append(script.checkpoint()), workers=1)
    script.assert_equals(want)
    Script(*recipe, saved[0]).loop(2).assert_equals(want)

    resumed = Script(*recipe, saved[1])
    resumed.fit(1, workers=1)
    resumed.assert_equals(want)


@pytest.mark.parametrize("name", SCHEDULERS)
def test_scheduler_continues_and_rewinds(name: str) -> None:
    script = Script("sgd", name, Script("sgd", name).loop(1).checkpoint())
    schedule = Schedule(script.optimizer, script.scheduler, "batch", steps=9, steps_per_epoch=3)
    for epoch in (1, 2):
        schedule.advance(3 * epoch)
        want = Script("sgd", name).loop(1 + epoch).scheduler
        assert script.scheduler.state_dict() == want.state_dict()
        assert schedule.rates(3 * epoch + 1) == want.get_last_lr()

    schedule.rewind()
    script.loop(3).assert_equals(Script("sgd", name).loop(4))


def test_parameters_keep_their_own_step_counts() -> None:
    script, want = Script(), Script()
    for frozen in (True, False, True):
        script.module.first.requires_grad = want.module.first.requires_grad = not frozen
        script.fit(1, workers=1)
        want.loop(1)
    script.loop(1).assert_equals(want.loop(1))


def test_an_error_restores_both_states() -> None:
    script = Script().loop(1)
    with pytest.raises(ZeroDivisionError):
        script.fit(3, on_epoch=lambda epoch: 1 / (epoch.number - 2), workers=1)
    script.assert_equals(Script().loop(1))

    script.fit(3, workers=2)
    script.assert_equals(Script().loop(4))


def test_on_a_cluster(tmp_path: Path) -> None:
    here, there = Script().loop(1), Script().loop(1)
    with closing(Cluster(tmp_path, coordinators=3, tls=True)) as cluster, cluster.client() as client:
        cluster.leader()
        assert there.fit(2, cluster=client).weights_sha256 == here.fit(2, workers=3).weights_sha256
    there.assert_equals(Script().loop(3))


def test_a_job_that_release_07_began(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lockstep.torch._info.Info.continues_old_job", lambda *_: True)
    script, want = Script().loop(1), Script().loop(1)
    want.optimizer.state.clear()

    with pytest.warns(UserWarning, match="training, so the job starts without"), pytest.warns(UserWarning, match="training, so outlier channels"):
        script.fit(1, precision="mixed", workers=1, out="model.safetensors")
    script.assert_equals(want.loop(1))
    assert b"precision: mixed" in Path("model.safetensors").read_bytes()
    assert b"edition: 10" not in Path("model.safetensors").read_bytes()


def test_another_optimizer_leaves_the_state_alone() -> None:
    script = Script().loop(1)
    before = copy.deepcopy(script.optimizer.state_dict()["state"])
    with pytest.warns(UserWarning, match="neither reads nor updates"):
        script.fit(1, overrides={"optimizer": "lion"}, workers=1)
    torch.testing.assert_close(script.optimizer.state_dict()["state"], before)


def test_a_lost_state_is_named() -> None:
    script = Script().loop(1)
    with pytest.raises(ZeroDivisionError):
        script.fit(3, on_epoch=lambda epoch: 1 / (epoch.number - 2), workers=1)
    with pytest.warns(UserWarning, match="did not come back"):
        script.fit(3, unfinished=True)
    assert not script.optimizer.state


@pytest.mark.parametrize(("value", "message"), [(torch.ones(4, 3), "does not fit first"), (torch.full((3, 4), torch.nan), "not finite")])
def test_state_of_another_module(value: Tensor, message: str) -> None:
    script = Script().loop(1)
    script.optimizer.state[script.module.first]["exp_avg"] = value
    with pytest.raises(lockstep.InvalidJob, match=message):
        script.fit(1)
