"""What scripts wrap around a step, or compute beside its loss, leaves the job as it is."""

import math
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, distributed, nn
from torch.nn import functional as F

import lockstep.torch

Batch = tuple[Tensor, Tensor]
BATCH = torch.arange(48.0).view(12, 4).sin(), torch.arange(12) % 3


def network() -> nn.Sequential:
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(4, 8), nn.Tanh(), nn.Linear(8, 3))


def job(module: nn.Module, step: Callable[[Batch], Any] | None = None, **more: Any) -> str:
    step = step or (lambda batch: F.cross_entropy(module(batch[0]), batch[1]))
    more |= {"step": step, "optimizer": torch.optim.SGD(module.parameters()), "epochs": 1}
    return lockstep.torch.save(tempfile.mkdtemp(dir="."), module, [BATCH], **more).read_text()


@pytest.fixture
def process_group(tmp_path: Path) -> Iterator[None]:
    distributed.init_process_group("gloo", (tmp_path / "store").as_uri(), world_size=1, rank=0)
    yield
    distributed.destroy_process_group()


def never_compiled(x: Any) -> Any:
    return torch.compile(x, backend=lambda *_: pytest.fail("compiled"))


@pytest.mark.usefixtures("process_group")
def test_wrappers() -> None:
    want = job(network())
    assert job(nn.parallel.DistributedDataParallel(never_compiled(network()))) == want
    assert job(never_compiled(nn.DataParallel(network()))) == want

    module = network()
    assert job(module, never_compiled(lambda batch: F.cross_entropy(module(batch[0]), batch[1]))) == want


def test_wrapped_parts_get_their_weights() -> None:
    plain, wrapped, loaded = network(), network(), network()
    wrapped[0], wrapped[2] = never_compiled(wrapped[0]), nn.DataParallel(wrapped[2])
    for module in (wrapped, plain):
        model = lockstep.torch.fit(module, [BATCH], loss=F.cross_entropy, optimizer=torch.optim.SGD(module.parameters()), epochs=1)

    lockstep.torch.load(never_compiled(loaded), model)
    assert all(map(torch.equal, wrapped.parameters(), loaded.parameters(), strict=True))


@pytest.mark.parametrize("device", ["cpu", "cuda"])
def test_autocast(device: str) -> None:
    def step(batch: Batch) -> Tensor:
        with torch.autocast(device, torch.bfloat16, enabled):
            return F.cross_entropy(module(batch[0]), batch[1])

    module, enabled = network(), True
    mixed = job(module, precision="mixed")
    assert 'precision: "mixed"\nedition: 10' in mixed
    assert job(module, step) == mixed
    assert "mixed" not in job(module, step, precision="float32")

    enabled = False
    assert "precision" not in job(module, step)
    with torch.autocast("cpu"):
        assert job(module) == mixed
        assert module(BATCH[0]).dtype == torch.bfloat16


def test_precision_equals_the_override() -> None:
    def weight(**more: Any) -> Tensor:
        torch.manual_seed(0)
        module = nn.Sequential(nn.Linear(4, 256), nn.Linear(256, 256), nn.Linear(256, 3))
        batches = [(BATCH[0].repeat(32, 1), BATCH[1].repeat(32))]
        lockstep.torch.fit(module, batches, loss=F.cross_entropy, optimizer=torch.optim.SGD(module.parameters()), epochs=1, **more)
        return module[1].weight

    mixed = weight(precision="mixed")
    assert mixed.equal(weight(overrides={"precision": "mixed"}))
    assert not mixed.equal(weight())
    assert not mixed.equal(weight(precision="mixed", overrides={"edition": None}))  # without outlier channels
    with pytest.raises(lockstep.InvalidJob, match="precision: expected"):
        weight(precision="bf16")


class Meter:
    def __init__(self) -> None:
        self.sum = self.count = self.mean = 0

    def update(self, value: Any, n: int) -> None:
        self.sum += value * n
        self.count += n
        self.mean = self.sum / self.count


def accuracy(scores: Tensor, y: Tensor) -> float:
    with torch.no_grad():
        return float(np.mean(scores.topk(1)[1][:, 0].cpu().numpy() == np.asarray(y)))


def test_metrics() -> None:
    def step(batch: Batch) -> dict[str, Any]:
        nonlocal running, correct, total, best, summed
        x, y = batch
        scores = module(x)
        loss = F.cross_entropy(scores, y)

        running += loss.item() * x.size(0)
        correct += (scores.argmax(1) == y).sum()
        summed += loss.detach()
        total += len(y)
        meter.update(accuracy(scores, y), y.size(0))
        if loss < best:
            best = float(loss.detach())
        y = y.tolist()
        labels.extend(y)
        print(f"{loss:.3f} {running / total:.3f} {meter.mean:.1%} {math.exp(loss.item()):.1f}")
        return {"loss": loss, "accuracy": meter.mean}

    module, meter, labels = network(), Meter(), []
    running = correct = total = 0
    best, summed = math.inf, torch.zeros(())
    with pytest.warns(UserWarning, match=r"(?s)metrics and assertions below.*test_scripts.py:\d+: running \+="):
        assert job(module, step) == job(module)
    assert [type(x) for x in (running, total, correct, summed, meter.mean)] == [float, int, Tensor, Tensor, float]


def test_assertions() -> None:
    def step(batch: Batch) -> Tensor:
        x, y = batch
        assert y.min() >= 0 and y.max().item() < 3
        scores = module(x)
        if scores.isnan().any():
            raise ValueError(scores)
        assert abs(scores.softmax(1).sum(1).mean().item() - 1) < 1e-4
        assert torch.allclose(x, x.clamp(-1, 1))

        loss = F.cross_entropy(scores, y)
        value = loss.item()
        if not math.isfinite(value):
            print("the loss is", value)
            sys.exit(1)
        return loss

    module = network()
    with pytest.warns(UserWarning, match="(?s)metrics and assertions below.*assert y.min"):
        assert job(module, step) == job(module)


class Watchful(nn.Linear):
    def __init__(self) -> None:
        super().__init__(4, 3)
        self.calls, self.active = 0, nn.Buffer(torch.zeros(()))

    def forward(self, x: Tensor) -> Tensor:
        assert x.isfinite().all()
        x = super().forward(x)
        self.calls += 1
        self.active += (x > 0).sum()
        self.largest = x.max().item()
        return x


def test_metrics_in_a_module() -> None:
    with pytest.warns(UserWarning, match="(?s)self.active.*self.largest"), pytest.warns(UserWarning, match="calls.* will not be updated"):
        assert "dense" in job(Watchful())


def skipped(loss: Tensor) -> Tensor:
    if not math.isfinite(loss.item()):
        return loss * 0
    return loss


def caught(loss: Tensor) -> Tensor:
    try:
        assert loss < 100
    except AssertionError:
        loss = loss / 2
    return loss


def appended(loss: Tensor) -> Tensor:
    terms = [loss]
    if loss > 100:
        terms.append(loss)
    return sum(terms)


def damp(loss: Tensor) -> None:
    if loss > 100:
        loss.mul_(0.5)


def in_place(loss: Tensor) -> Tensor:
    damp(loss)
    return loss


def next_round(loss: Tensor) -> Tensor:
    large = False
    for _ in range(2):
        loss = loss / 2 if large else loss
        large = bool(loss > 100)
    return loss


MEMORY = SimpleNamespace(large=False)


def next_step(loss: Tensor) -> Tensor:
    result = loss / 2 if MEMORY.large else loss
    MEMORY.large = bool(loss > 100)
    return result


def aliased(loss: Tensor) -> Tensor:
    factors = same = [1.0]
    same.append(loss.item())
    return loss * factors[-1]


def enclosed(loss: Tensor) -> Tensor:
    def damped() -> Tensor:
        return loss / 2 if large else loss

    large = bool(loss > 100)
    return damped()


def renamed(loss: Tensor) -> Tensor:
    memory = SimpleNamespace(flags={})
    flags = memory.flags
    flags["large"] = bool(loss > 100)
    return loss / 2 if memory.flags["large"] else loss


@pytest.mark.parametrize("change", [enclosed, renamed, skipped, caught, appended, in_place, next_round, next_step, aliased, lambda x: x / x.item()])
def test_a_value_that_reaches_the_loss_is_refused(change: Callable[[Tensor], Tensor]) -> None:
    module = network()
    with pytest.raises(lockstep.InvalidJob, match="the loss differs" if change is aliased else "depend on the data"):
        job(module, lambda batch: change(F.cross_entropy(module(batch[0]), batch[1])))


@pytest.mark.parametrize("read", [int, lambda x: x[None].tolist()[0]])
def test_an_integer_that_reaches_the_loss_unseen_is_refused(read: Callable[[Tensor], int]) -> None:
    def step(batch: Batch) -> Tensor:
        counts: dict[str, int] = {}
        _ = counts.setdefault("labels", read(batch[1].sum()))
        return module(batch[0]).sum() / counts["labels"]

    module = network()
    with pytest.raises(lockstep.InvalidJob, match="the loss differs"):
        job(module, step)


def test_grad_scaler() -> None:
    module, scaler = network(), torch.amp.GradScaler("cpu")
    assert job(module, lambda batch: scaler.scale(F.cross_entropy(module(batch[0]), batch[1]))) == job(module)
    assert scaler.scale(torch.ones(())) == 65536


def test_changes_that_only_pytorch_reads_are_refused() -> None:
    def annealed(batch: Batch) -> Tensor:
        dropout.p += 0.001
        return module(batch[0]).mean()

    def restarted(batch: Batch) -> Tensor:
        loss = module(batch[0]).mean()
        if loss > 100:
            for parameter in module.parameters():
                parameter.data.zero_()
        return loss

    module = network().append(dropout := nn.Dropout())
    with pytest.raises(lockstep.InvalidJob, match="step changes dropout.p"):
        job(module, annealed)
    with pytest.raises(lockstep.InvalidJob, match="depend on the data"):
        job(module, restarted)


@pytest.mark.parametrize("first", [0, torch.zeros(())])
def test_a_counter_that_the_loss_reads_is_refused(first: Any) -> None:
    def step(batch: Batch) -> Tensor:
        nonlocal calls
        loss = F.cross_entropy(module(batch[0]), batch[1]) * (calls < 1000)
        calls += 1
        return loss

    module, calls = network(), first
    with pytest.raises(lockstep.InvalidJob, match="calls|[Mm]utat"):
        job(module, step)
