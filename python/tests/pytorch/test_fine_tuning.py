"""The usual habits of fine-tuning with Lightning train as in Lightning, and look like one training."""

import re
from typing import Any

import pytest
import torch
from test_lightning import Classifier, assert_same, build, compare, loader, pl
from torch import nn

import lockstep.torch
from lockstep import _progress


class Layered(Classifier):
    def __init__(self) -> None:
        super().__init__()
        blocks = [nn.Sequential(nn.Linear(6, 6, bias=False), nn.BatchNorm1d(6), nn.Tanh()) for _ in range(3)]
        self.net = nn.Sequential(*blocks, nn.Linear(6, 3))
        self.net[:2](torch.randn(8, 6) + 2)  # the statistics of a pretrained model

    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.SGD(self.net[3].parameters(), 0.1, momentum=0.9)
        return [optimizer], [torch.optim.lr_scheduler.MultiStepLR(optimizer, [1, 3], 0.5)]


class Unfreezing(pl.callbacks.BaseFinetuning):
    """Each of the epochs 1 and 2 adds a block as a new parameter group. The first block stays frozen."""

    def freeze_before_training(self, module: Any) -> None:
        self.freeze(module.net[:3], train_bn=False)

    def finetune_function(self, module: Any, epoch: int, optimizer: Any) -> None:
        if epoch in (1, 2):
            self.unfreeze_and_add_param_group(module.net[3 - epoch], optimizer, train_bn=False)


@pytest.mark.filterwarnings("error:.*eval mode", "error:.*it is not trained")
def test_unfreezing_in_stages(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(_progress, "_LINE_EVERY", 0)
    assert_same(*compare(Layered, lambda: [Unfreezing()], max_epochs=4, enable_progress_bar=True), "val_loss")

    shown = capsys.readouterr().err
    assert "stopped" not in shown
    progress = {(int(step), int(epoch)) for step, epoch in re.findall(r"step (\d+)/24, epoch (\d+)/4, loss", shown)}
    assert progress >= {(6, 1), (12, 2), (24, 4)}
    assert all(step <= 6 * epoch + 6 for step, epoch in progress), "the bar must not jump to the end of a stopped job"
    assert set(re.findall(r"epoch \d+/(\d+)", shown)) == {"4"}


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
