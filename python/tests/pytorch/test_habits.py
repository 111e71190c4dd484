"""What a script does around its loop is kept, or gets an error or a warning."""

import threading
from functools import partial
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch.optim import lr_scheduler as lr
from torch.utils.data import ConcatDataset, DataLoader, Dataset, Subset

import lockstep.torch
from lockstep.torch._capture._export import Step
from lockstep.torch._compare._trace import Trace
from lockstep.torch._recipe._schedule import Schedule

X = torch.arange(48.0).view(4, 4, 3).sin()


def arguments(module: nn.Module, **more: Any) -> dict[str, Any]:
    optimizer, step = torch.optim.Adam(module.parameters()), lambda x: module(x).square().mean()
    return {"module": module, "data": [X], "optimizer": optimizer, "step": step, "epochs": 2} | more


def save(module: nn.Module, **more: Any) -> str:
    return lockstep.torch.save("job", **arguments(module, **more)).read_text()


@pytest.mark.parametrize("term", [torch.ones_like, torch.randn_like])
def test_callback_changes_a_factor_of_the_loss(term: Any) -> None:
    torch.manual_seed(0)
    module, args = nn.Linear(3, 1), {"beta": 1.0}
    call = arguments(module, step=lambda x: module(x + args["beta"] * term(x)).mean(), on_epoch=lambda _: args.update(beta=0.9))
    with pytest.warns(UserWarning, match="a value that the loss reads .*beta.* after epoch 1"):
        lockstep.torch.fit(**call, workers=1)


def test_probe_sees_a_mask_rate_and_leaves_generators_alone() -> None:
    def trace(rate: float) -> Trace:
        return Trace(Step(nn.Dropout(), lambda out, y: (out * (torch.rand(y.shape, generator=own) < rate)).sum()), [X, X], {})

    own = torch.Generator()
    before = own.get_state(), torch.get_rng_state()
    assert trace(0.1).difference(trace(0.1)) is None
    assert "< rate" in trace(0.1).difference(trace(0.1001))
    assert all(map(torch.equal, before, (own.get_state(), torch.get_rng_state()), strict=True))


@pytest.mark.parametrize("method", ["item", "detach"])
def test_step_that_collects_its_losses(method: str) -> None:
    def step(x: Tensor) -> Tensor:
        losses.append(getattr(loss := module(x).mean(), method)())
        return loss

    losses: list[Any] = []
    with pytest.warns(UserWarning, match="^losses(, .*)? will not be updated"):
        save(module := nn.Linear(3, 1), step=step)


class Curriculum(Dataset):
    """Also serves as a collator."""

    level = 0

    def set_epoch(self, epoch: int) -> None:
        self.level = epoch

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> Tensor:
        return X[i] + self.level

    def __call__(self, records: list[Tensor]) -> Tensor:
        return torch.stack(records) + self.level


@pytest.mark.parametrize("data", [DataLoader(Subset(ConcatDataset([Curriculum()]), range(4)), 4), DataLoader(X, 4, collate_fn=Curriculum())])
def test_set_epoch_of_inner_objects(data: DataLoader) -> None:
    save(nn.Linear(3, 1), data=data)
    assert np.array_equal(np.load("job/train/x.npy"), torch.cat([X, X + 1]))


def test_counter_behind_a_partial() -> None:
    def step(state: dict[str, int], x: Tensor) -> Tensor:
        state["it"] += 1
        return module(x).mean() * (1 if state["it"] < 1000 else 2)

    with pytest.warns(UserWarning, match="'it'.* will not be updated"):
        save(module := nn.Linear(3, 1), step=partial(step, {"it": 0}))


def test_trained_module_beside_the_given_one() -> None:
    both = nn.Sequential(nn.Linear(3, 3), nn.Linear(3, 1))
    with pytest.raises(lockstep.InvalidJob, match="ModuleList"):
        lockstep.torch.fit(**arguments(both) | {"module": both[1]})


@pytest.mark.filterwarnings("error:.*eval mode")
def test_parts_that_are_not_trained_stay_in_eval_mode() -> None:
    teacher, backbone = (nn.Sequential(nn.Linear(3, 3), nn.Dropout()).eval() for _ in range(2))
    module = nn.Sequential(backbone, teacher, head := nn.Linear(3, 3))
    optimizer, step = torch.optim.SGD(module[1:].parameters()), lambda x: (head(backbone(x)) * teacher(x).detach()).mean()
    assert "dropout" not in save(module, optimizer=optimizer, step=step)


def test_part_of_an_epoch_and_a_second_call() -> None:
    call = arguments(nn.Linear(3, 1), data=DataLoader(X.flatten(0, 1), 4), steps=2, scheduler_step="epoch")
    call["scheduler"] = lr.StepLR(call["optimizer"], 1)
    lockstep.torch.fit(**call, workers=1)
    assert call["scheduler"].last_epoch == 0
    assert '"optimizer": true' in lockstep.torch.save("job", **call).read_text()


def test_settings_that_bypass_the_recipe() -> None:
    optimizer = (call := arguments(nn.Linear(3, 1)))["optimizer"]
    with pytest.raises(lockstep.InvalidJob, match="clip_norm would be ignored.*override"):
        lockstep.torch.fit(**call, clip_norm=1, overrides={"optimizer": {"sgd": {"lr": 0.1}}})
    with pytest.raises(lockstep.InvalidJob, match="epochs cannot be combined with scheduler"):
        lockstep.torch.fit(**call, scheduler=lr.StepLR(optimizer, 1), set="epochs=5")
    with pytest.warns(UserWarning, match="made for 8 steps"):
        Schedule(optimizer, lr.OneCycleLR(optimizer, 0.1, 8), "batch", steps=4)
    optimizer.gradient_state = SimpleNamespace(num_steps=4)
    with pytest.raises(lockstep.InvalidJob, match="accumulates 4 batches"):
        lockstep.torch.fit(**call)


@pytest.mark.filterwarnings("error")
def test_method_that_sets_the_rate_itself() -> None:
    class Trainer(threading.Event):  # cannot be copied
        def adjust(self, step: int) -> float:
            optimizer.param_groups[0]["lr"] = 0.5**step
            return 0.5**step

    optimizer = torch.optim.SGD(nn.Linear(1, 1).parameters(), 1)
    Schedule(optimizer, lr.LambdaLR(optimizer, Trainer().adjust), steps=3).advance(3)


def test_padding_of_validation_data() -> None:
    with pytest.raises(lockstep.InvalidJob, match="validation: the batches differ in length"):
        save(nn.Linear(3, 1), validation=[X, X[:1, :2]])


def test_padding_behind_a_random_mask() -> None:
    def step(x: Tensor) -> Tensor:
        return (y := module(x))[:, 0].mean() + (y * (torch.rand_like(y) < 0.15)).sum(1).mean()

    with pytest.raises(lockstep.InvalidJob, match="data: the batches differ in length"):
        save(module := nn.Linear(3, 1), data=[X, X[:, :2]], step=step)


def test_packed_sequence() -> None:
    def step(batch: tuple[Tensor, Tensor]) -> Tensor:
        return module(nn.utils.rnn.pack_padded_sequence(*batch, batch_first=True, enforce_sorted=False))[1].mean()

    with pytest.raises(lockstep.InvalidJob, match="pack_padded_sequence is not supported"):
        save(module := nn.GRU(3, 1), data=[(X, torch.arange(1, 5))], step=step)


def test_mixup_in_the_step() -> None:
    module = nn.Linear(3, 1)
    with pytest.raises(lockstep.InvalidJob, match="aten.flip mixes.*collate_fn"):
        save(module, step=lambda x: module(x + x.flip(0)).mean())


def test_steps_per_epoch() -> None:
    call, seen = arguments(nn.Linear(3, 1), data=[X, X + 1, X + 2], steps_per_epoch=2), []
    call |= {"scheduler": lr.StepLR(call["optimizer"], 1), "scheduler_step": "epoch"}
    with pytest.warns(UserWarning, match="treats 2 steps as one epoch.*steps=6"), pytest.warns(UserWarning, match="step // 3"):
        lockstep.torch.save("job", **call)
    assert np.array_equal(np.load("job/train/x.npy"), torch.cat([X, X + 1, X + 2, X]))
    call |= {"data": iter(X.clone, None), "epochs": None, "steps": 5}
    with pytest.raises(lockstep.InvalidJob, match="needs 10 records"):
        lockstep.torch.fit(**call, batch_size=5, draws=3)
    lockstep.torch.fit(**call, batch_size=8, on_epoch=lambda epoch: seen.append(epoch.step), workers=1)
    assert seen == [2, 4, 5]
