"""A ResNet-18 is unfrozen in two stages, as in the fine-tuning example of Lightning. It has a quarter of the usual channels.

Each stage compares a new job with PyTorch. That comparison must accept the ReLUs that rounding flips, and still refuse mistakes.
"""

import os
from typing import Any

import pytest
import torch
from test_comparison import WRONG_GRADIENTS, distort
from test_lightning import QUIET, pl, torchmetrics
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

import lockstep.torch

timm = pytest.importorskip("timm")
pytestmark = pytest.mark.skipif(os.environ.get("LOCKSTEP_TIER") != "all", reason="needs LOCKSTEP_TIER=all")


class Images(TensorDataset):
    """Smooth random images in two classes, of which one is redder. With flips, half of the reads are mirrored."""

    def __init__(self, count: int, *, flips: bool = False) -> None:
        labels = torch.arange(count) % 2
        images = F.interpolate(torch.randn(count, 3, 6, 6), 48, mode="bilinear")
        images[:, 0] += labels[:, None, None]
        super().__init__(images, labels.float())
        self.flips = flips

    def __getitem__(self, i: int) -> tuple[Tensor, ...]:
        image, label = super().__getitem__(i)
        return image.flip(2) if self.flips and torch.rand(()) < 0.5 else image, label


class Transfer(pl.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.backbone = timm.create_model("resnet18", num_classes=0, channels=(16, 32, 64, 128), zero_init_last=False)
        self.head = nn.Sequential(nn.Linear(128, 32), nn.ReLU(), nn.Linear(32, 1), nn.Flatten(0))
        self.accuracy = torchmetrics.Accuracy("binary")

    def forward(self, images: Tensor) -> Tensor:
        return self.head(self.backbone(images))

    def training_step(self, batch: Any, batch_idx: int) -> Tensor:
        scores = self(batch[0])
        self.log("train_acc", self.accuracy(scores.sigmoid(), batch[1].int()))
        return F.binary_cross_entropy_with_logits(scores, batch[1])

    def validation_step(self, batch: Any, batch_idx: int) -> None:
        self.log("val_loss", F.binary_cross_entropy_with_logits(self(batch[0]), batch[1]))

    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.Adam(self.head.parameters(), 1e-3)
        return [optimizer], [torch.optim.lr_scheduler.MultiStepLR(optimizer, [1, 2])]


class Stages(pl.callbacks.BaseFinetuning):
    """The first epoch trains the head, the second also the four groups of blocks, and the third also the first convolution."""

    def freeze_before_training(self, module: Any) -> None:
        self.freeze(module.backbone, train_bn=False)

    def finetune_function(self, module: Any, epoch: int, optimizer: Any) -> None:
        net = module.backbone
        if parts := {1: [net.layer1, net.layer2, net.layer3, net.layer4], 2: [net.conv1, net.bn1]}.get(epoch):
            self.unfreeze_and_add_param_group(parts, optimizer, train_bn=False)


def fine_tune(fit: Any, seed: int, *, is_random: bool) -> tuple[Any, dict[str, Tensor]]:
    """Return the trainer, and how far each parameter has moved."""
    torch.manual_seed(seed)
    module = Transfer()
    start = {name: x.detach().clone() for name, x in module.named_parameters()}

    trainer = pl.Trainer(max_epochs=3, callbacks=[Stages()], logger=False, enable_checkpointing=False, **QUIET)
    fit(trainer, module, DataLoader(Images(16, flips=is_random), 8, shuffle=is_random), DataLoader(Images(8), 8))
    return trainer, {name: x.detach() - start[name] for name, x in module.named_parameters()}


def fit(*arguments: Any) -> None:
    lockstep.torch.fit(*arguments, workers=1, threads=1, runs="none")


@pytest.mark.parametrize("seed", range(10))
def test_every_seed_trains(seed: int) -> None:
    trainer, moves = fine_tune(fit, seed, is_random=True)
    assert trainer.global_step == 6
    assert trainer.callback_metrics["val_loss"].isfinite()
    assert all(x.any() for name, x in moves.items() if "conv" in name or "head" in name)


def test_without_randomness_it_matches_lightning() -> None:
    (theirs, want), (ours, got) = (fine_tune(function, 0, is_random=False) for function in (pl.Trainer.fit, fit))
    torch.testing.assert_close(ours.callback_metrics["val_loss"], theirs.callback_metrics["val_loss"], atol=1e-4, rtol=0)
    for name, move in want.items():  # Adam amplifies the rounding errors of gradients near 0, so single elements may differ more
        assert (got[name] - move).norm() <= 0.01 * move.norm(), name


@pytest.mark.parametrize("mistake", WRONG_GRADIENTS)
@pytest.mark.parametrize(("seed", "name"), list(enumerate(["conv1.weight", "layer2.0.downsample.0.weight", "layer3.1.conv1.weight", "layer4.1.conv2.weight"])))
def test_wrong_gradients_are_refused(seed: int, name: str, mistake: str, monkeypatch: pytest.MonkeyPatch) -> None:
    distort(monkeypatch, f"backbone.{name}", WRONG_GRADIENTS[mistake])
    torch.manual_seed(seed)
    module, data = Transfer(), TensorDataset(*Images(8).tensors)
    recipe = {"loss": F.binary_cross_entropy_with_logits, "optimizer": torch.optim.Adam(module.parameters()), "epochs": 1, "batch_size": 8}
    with pytest.raises(lockstep.InvalidJob, match=f"the gradient of backbone.{name} differs"):
        lockstep.torch.save("job", module, data, **recipe)
