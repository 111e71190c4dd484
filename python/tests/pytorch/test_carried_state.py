"""A step that carries a state from one batch to the next is refused for that reason, and no other step is."""

from typing import Any

import pytest
import torch
from test_changes import Batch, refused
from torch import Tensor, nn
from torch.nn import functional as F

import lockstep.torch


class Recurrent(nn.Module):
    def __init__(self, kind: type[nn.RNNBase] = nn.GRU) -> None:
        super().__init__()
        self.embedding, self.rnn, self.head = nn.Embedding(30, 8), kind(8, 8, batch_first=True), nn.Linear(8, 30)

    def forward(self, batch: Batch, state: Any = None) -> tuple[Tensor, Any]:
        out, state = self.rnn(self.embedding(batch[0]), state)
        state = tuple(x.detach() for x in state) if isinstance(state, tuple) else state.detach()
        return F.cross_entropy(self.head(out).flatten(0, 1), batch[1].flatten()), state


def save(module: nn.Module, step: Any, sizes: list[int]) -> None:
    text = torch.randint(30, (sum(sizes), 6), generator=torch.Generator().manual_seed(0))
    batches = [(x[:, :-1], x[:, 1:]) for x in text.split(sizes)]
    lockstep.torch.save("job", module, batches, step=step, optimizer=torch.optim.SGD(module.parameters(), 0.5), epochs=1)


@pytest.mark.parametrize(
    ("kind", "first", "sizes"),
    [
        (nn.GRU, torch.zeros(1, 4, 8), [4, 4]),
        (nn.GRU, torch.zeros(1, 20, 8), [20, 20, 7]),
        (nn.LSTM, None, [20, 20]),
        (nn.LSTM, None, [4, 4, 3]),
    ],
)
def test_the_state_is_named(kind: type[nn.RNNBase], first: Tensor | None, sizes: list[int]) -> None:
    def step(batch: Batch) -> Tensor:
        nonlocal hidden
        loss, hidden = module(batch, hidden)
        return loss

    module, hidden = Recurrent(kind), first
    with refused("carries hidden .*from zeros.*self.rnn"):
        save(module, step, sizes)
    assert hidden is first


def test_a_state_in_the_module_is_named() -> None:
    def step(batch: Batch) -> Tensor:
        loss, module.memory = module(batch, module.memory)
        return loss

    module = Recurrent()
    module.memory = None
    with refused("carries module.memory"):
        save(module, step, [4, 4])


def test_a_state_that_is_only_stored_is_harmless() -> None:
    def step(batch: Batch) -> Tensor:
        loss, kept["state"] = module(batch)
        return loss

    def unsupported(batch: Batch) -> Tensor:
        kept.setdefault("cache", torch.ones(2))
        return step(batch) * kept["cache"].sum() + module.embedding(batch[0]).sort().values[..., 0].mean()

    module, kept = Recurrent(), dict[str, Tensor]()
    with refused("^aten.sort"):
        save(module, unsupported, [4, 4])
    save(module, step, [4, 4])
