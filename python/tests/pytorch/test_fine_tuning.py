"""The usual habits of fine-tuning with Lightning train as in Lightning, and look like one training."""

from typing import Any

import pytest
from test_lightning import Classifier, assert_same, build, compare, loader

import lockstep.torch


class Clearing(Classifier):
    def optimizer_zero_grad(self, epoch: int, batch_idx: int, optimizer: Any) -> None:
        optimizer.zero_grad(set_to_none=True)


class NeverClearing(Classifier):
    """Lightning adds up the gradients of all its steps."""

    def optimizer_zero_grad(self, *_: Any) -> None:
        pass


class SettingTheRate(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        self.trainer.optimizers[0].param_groups[0]["lr"] *= 0.9
        return super().training_step(batch, batch_idx)


@pytest.mark.filterwarnings("error:the hook")
def test_a_plain_zero_grad() -> None:
    assert_same(*compare(Clearing, max_epochs=1))


@pytest.mark.parametrize(("kind", "message"), [(NeverClearing, "overrides optimizer_zero_grad"), (SettingTheRate, "LambdaLR .* from configure_optimizers")])
def test_refusals_name_a_remedy_of_lightning(kind: type, message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        lockstep.torch.fit(*build("ours", kind), loader())
