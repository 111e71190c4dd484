"""What the first batches can show is refused before a long read, and that check leaves no trace."""

import random
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import torch
from test_changes import Batch, Script, X, Y, refused
from torch import Tensor, nn
from torch.optim import lr_scheduler
from torch.utils.data import DataLoader, Dataset, IterableDataset

from lockstep.torch._feed import _reading

RECORDS = 3000


class Slow(Dataset):
    """Its reads are the clock of the test."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, seconds: float = 0.02) -> None:
        self.reads = 0
        monkeypatch.setattr(_reading, "time", SimpleNamespace(monotonic=lambda: self.reads * seconds))

    def __len__(self) -> int:
        return RECORDS

    def __getitem__(self, index: int) -> Batch:
        self.reads += 1
        return X[index % 64], Y[index % 64]


class Stream(IterableDataset):
    """Has no length, and random records."""

    def __init__(self, records: Slow) -> None:
        self.records = records

    def __iter__(self) -> Iterator[Batch]:
        for index in range(RECORDS):
            x, y = self.records[index]
            yield x + 0.01 * torch.randn(4), y + 0.01 * random.random()


DATA: dict[str, Callable[[Slow], dict[str, Any]]] = {
    "loader": lambda records: {"data": DataLoader(records, 16, shuffle=True)},
    "dataset": lambda records: {"data": records, "batch_size": 16},
    "stream": lambda records: {"data": DataLoader(Stream(records), 16)},
}
MISTAKES: dict[str, Callable[[Script], dict[str, Any]]] = {
    "add scheduler_step": lambda s: {"scheduler": lr_scheduler.StepLR(s.optimizer, 1)},
    "amsgrad": lambda s: {"optimizer": torch.optim.Adam(s.module.parameters(), amsgrad=True)},
    "aten.sort": lambda s: {"step": lambda batch: s.loss((batch[0].sort().values, batch[1]))},
    "draws from random": lambda s: {"step": lambda batch: s.loss(batch) * random.random()},
}


@pytest.mark.parametrize("data", DATA)
@pytest.mark.parametrize("message", MISTAKES)
def test_a_mistake_is_refused_early(data: str, message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    script, records = Script(), Slow(monkeypatch)
    with refused(message):
        script.fit(**DATA[data](records), **MISTAKES[message](script))
    assert records.reads < RECORDS / 2


def test_a_scheduler_of_another_length_is_refused_early(monkeypatch: pytest.MonkeyPatch) -> None:
    script, records = Script(), Slow(monkeypatch)
    with refused("add scheduler_step"):
        script.fit(**DATA["loader"](records), scheduler=lr_scheduler.OneCycleLR(script.optimizer, 0.1, 3))
    assert records.reads < RECORDS / 2


@pytest.mark.parametrize("data", DATA)
def test_the_check_leaves_no_trace(data: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def train(seconds: float) -> tuple[tuple[object, ...], int]:
        def step(batch: Batch) -> Tensor:
            with open(f"calls-{seconds}", "a") as file:
                file.write(".")
            losses.append((loss := script.loss(batch)).item())
            return loss

        random.seed(0)
        torch.manual_seed(0)
        script, losses = Script(nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Dropout(), nn.Linear(4, 1))), list[float]()
        scheduler = lr_scheduler.OneCycleLR(script.optimizer, 0.01, 2 * 188)  # it needs no scheduler_step, and the last batch is short
        with warnings.catch_warnings(record=True) as said:
            warnings.simplefilter("always")
            model = script.fit(**DATA[data](Slow(monkeypatch, seconds)), step=step, scheduler=scheduler, epochs=2)
        result = model.weights_sha256, losses, [str(x.message) for x in said], torch.rand(1), random.random()
        return result, Path(f"calls-{seconds}").stat().st_size

    (quick, few_calls), (slow, more_calls) = train(0), train(0.02)
    assert more_calls > few_calls
    assert slow == quick
