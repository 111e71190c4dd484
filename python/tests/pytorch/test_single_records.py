"""A step for batches of one record need not work for larger batches."""

import copy
from collections.abc import Callable
from typing import Any

import pytest
import torch
from torch import Tensor, nn
from torch.utils.data import DataLoader, TensorDataset

import lockstep.torch

RECORDS = TensorDataset(torch.randn(6, 4, generator=torch.Generator().manual_seed(0)), torch.arange(6.0) % 2)


def recurrent(module: Any, batch: Any) -> Tensor:
    """Treat the values of the only record as a sequence, without an axis for the batch."""
    outputs, _ = module(batch[0][0].view(4, 1))
    return (outputs[-1, :1] - batch[1]) ** 2


def centered(module: Any, batch: Any) -> Tensor:
    x = batch[0].squeeze()
    return (module(x - x.mean(0)).sum() - batch[1][0]).abs().sqrt()


@pytest.mark.parametrize(("create", "step"), [(lambda: nn.LSTM(1, 2), recurrent), (lambda: nn.Linear(4, 2), centered)])
def test_it_trains_as_in_pytorch(create: Callable[[], nn.Module], step: Callable[[Any, Any], Tensor]) -> None:
    torch.manual_seed(0)
    ours = create()
    theirs = copy.deepcopy(ours)
    optimizer = torch.optim.SGD(theirs.parameters(), 0.05)
    for batch in [*DataLoader(RECORDS)] * 2:
        optimizer.zero_grad()
        step(theirs, batch).backward()
        optimizer.step()

    lockstep.torch.fit(ours, DataLoader(RECORDS), step=lambda batch: step(ours, batch), optimizer=torch.optim.SGD(ours.parameters(), 0.05), epochs=2)
    torch.testing.assert_close(ours.state_dict(), theirs.state_dict(), atol=1e-5, rtol=0)


def test_larger_batches_are_not_split() -> None:
    module = nn.LSTM(1, 2)
    optimizer = torch.optim.SGD(module.parameters(), 0.05)
    with pytest.raises(lockstep.InvalidJob, match="mixes the records"):
        lockstep.torch.fit(module, DataLoader(RECORDS, 2), step=lambda batch: recurrent(module, batch).mean(), optimizer=optimizer, epochs=1)
