"""fit(trainer, module, …) does what Lightning's trainer.fit does. Each test compares the two."""

import csv
import re
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import torch
from test_guide import LIGHTNING, run
from torch import nn
from torch.nn import functional as F
from torch.optim import lr_scheduler
from torch.utils.data import DataLoader, IterableDataset, RandomSampler, TensorDataset, default_collate

import lockstep.torch

pl, torchmetrics = pytest.importorskip("lightning.pytorch"), pytest.importorskip("torchmetrics")
accuracy = torchmetrics.functional.accuracy

X = torch.randn(64, 6, generator=torch.Generator().manual_seed(0))
Y = X[:, :3].argmax(1)
QUIET = {"accelerator": "cpu", "enable_progress_bar": False, "enable_model_summary": False, "log_every_n_steps": 1}


def loader(records: int = 44) -> DataLoader[Any]:
    """By default it has six batches, of which the last is short."""
    return DataLoader(TensorDataset(X[:records], Y[:records]), 8)


def validation() -> DataLoader[Any]:
    return DataLoader(TensorDataset(X[48:], Y[48:]), 8)


class Steps:
    """The methods of a classifier, for the LightningModule of either package."""

    def __init__(self, lr: float = 0.1) -> None:
        super().__init__()
        self.net = nn.Sequential(nn.Linear(6, 8), nn.Tanh(), nn.Linear(8, 3))
        self.lr = lr

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss = F.cross_entropy(self.net(batch[0]), batch[1])
        self.log("train_loss", loss, on_step=True, on_epoch=True)
        return loss

    def validation_step(self, batch: Any, batch_idx: int) -> None:
        self.log("val_loss", F.cross_entropy(self.net(batch[0]), batch[1]), prog_bar=True)

    def test_step(self, batch: Any, batch_idx: int) -> None:
        self.log("test_loss", F.cross_entropy(self.net(batch[0]), batch[1]))

    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.SGD(self.parameters(), self.lr, momentum=0.9)
        return [optimizer], self.schedulers(optimizer)

    def schedulers(self, optimizer: Any) -> list[Any]:
        return []


class Classifier(Steps, pl.LightningModule):
    def __init__(self, lr: float = 0.1) -> None:
        super().__init__(lr)
        self.save_hyperparameters()


def scheduled(create: Callable[[Any], list[Any]]) -> type:
    return type("Scheduled", (Classifier,), {"schedulers": staticmethod(create)})


def build(folder: str, kind: Any = Classifier, callbacks: Callable[[], list[Any]] = list, package: Any = pl, **options: Any) -> tuple[Any, Any]:
    torch.manual_seed(0)
    logger = package.loggers.CSVLogger(folder)
    return package.Trainer(logger=logger, callbacks=callbacks(), **QUIET | {"max_epochs": 3} | options), kind()


def rows(trainer: Any, name: str) -> dict[tuple[str, str], float]:
    """Return a column of the log by epoch and step."""
    with Path(trainer.logger.log_dir, "metrics.csv").open() as file:
        return {(row["epoch"], row["step"]): float(row[name]) for row in csv.DictReader(file) if row.get(name)}


def checkpoints(trainer: Any) -> list[str]:
    return sorted(path.name for path in Path(trainer.logger.log_dir).glob("checkpoints/*"))


def assert_same(ours: Any, theirs: Any, *names: str) -> None:
    torch.testing.assert_close(ours.lightning_module.state_dict(), theirs.lightning_module.state_dict(), atol=2e-5, rtol=0)
    assert (ours.global_step, ours.current_epoch) == (theirs.global_step, theirs.current_epoch)
    assert checkpoints(ours) == checkpoints(theirs)
    for name in names:
        assert rows(theirs, name), name
        assert rows(ours, name) == pytest.approx(rows(theirs, name), rel=1e-4), name


def compare(*arguments: Any, data: Callable[[], list[Any]] = lambda: [loader(), validation()], **options: Any) -> tuple[Any, Any]:
    """Train in both ways, and return our trainer and Lightning's."""
    theirs, module = build("theirs", *arguments, **options)
    theirs.fit(module, *data())
    ours, module = build("ours", *arguments, **options)
    lockstep.torch.fit(ours, module, *data())
    return ours, theirs


def test_lightning_logs_stops_and_saves() -> None:
    def callbacks() -> list[Any]:
        stopping = pl.callbacks.EarlyStopping("val_loss", min_delta=0.2, patience=1)
        return [stopping, pl.callbacks.ModelCheckpoint(monitor="val_loss", save_top_k=2), pl.callbacks.LearningRateMonitor()]

    kind = scheduled(lambda x: [{"scheduler": lr_scheduler.OneCycleLR(x, 0.5, total_steps=60), "interval": "step"}])
    ours, theirs = compare(kind, callbacks, max_epochs=10, gradient_clip_val=0.5)
    assert 1 < ours.current_epoch < 10
    assert_same(ours, theirs, "train_loss_step", "train_loss_epoch", "val_loss", "lr-SGD")

    best = [Classifier.load_from_checkpoint(x.checkpoint_callback.best_model_path) for x in (ours, theirs)]
    torch.testing.assert_close(best[0].state_dict(), best[1].state_dict(), atol=2e-5, rtol=0)
    tested = [x.test(dataloaders=validation(), ckpt_path="best", verbose=False)[0] for x in (ours, theirs)]
    assert tested[0] == pytest.approx(tested[1], rel=1e-4)


def test_the_package_pytorch_lightning_and_a_data_module() -> None:
    old = pytest.importorskip("pytorch_lightning")

    class Data(old.LightningDataModule):
        def prepare_data(self) -> None:
            torch.save((X, Y), "data.pt")

        def setup(self, stage: str) -> None:
            self.records = TensorDataset(*torch.load("data.pt"))

        def train_dataloader(self) -> Any:
            return DataLoader(self.records, 16)

        def val_dataloader(self) -> Any:
            return validation()

        def on_after_batch_transfer(self, batch: Any, dataloader_idx: int) -> Any:
            return [2 * batch[0] + 1, batch[1]]

    kind = type("Old", (Steps, old.LightningModule), {})
    assert_same(*compare(kind, package=old, data=lambda: [Data()]), "train_loss_epoch", "val_loss")


class Collating(pl.LightningDataModule):
    """The workers of its loaders get a pickle of the data module, and with it one of the trainer."""

    def collate(self, records: list[Any]) -> Any:
        return default_collate(records)

    def train_dataloader(self) -> Any:
        return DataLoader(TensorDataset(X, Y), 16, collate_fn=self.collate, num_workers=1)

    val_dataloader = train_dataloader


def test_a_data_module_that_its_loaders_send_to_workers() -> None:
    assert_same(*compare(data=lambda: [Collating()], max_epochs=1, num_sanity_val_steps=0), "val_loss")


def plateau(optimizer: Any) -> dict[str, Any]:
    return {"scheduler": lr_scheduler.ReduceLROnPlateau(optimizer, patience=0, threshold=0.9), "monitor": "val_loss"}


class Annealed(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return super().training_step(batch, batch_idx) / (1 + self.current_epoch)


class Unfreezing(Classifier):
    def on_train_epoch_start(self) -> None:
        self.net[0].requires_grad_(self.current_epoch > 0)


class Summed(Classifier):
    def training_step(self, batch: Any) -> Any:
        loss = F.cross_entropy(self.net(batch[0]), batch[1], reduction="sum") / 10
        self.log("train_loss", loss.item(), on_epoch=True)
        return {"loss": loss}


class SumAndMean(Classifier):
    def training_step(self, batch: Any) -> Any:
        scores = self.net(batch[0])
        loss = F.cross_entropy(scores, batch[1], reduction="sum") / 10 + scores.square().mean()
        self.log("train_loss", loss, on_epoch=True)
        return loss


class Pretrained(Classifier):
    """Lightning leaves a part in eval mode, so its dropout is off."""

    def __init__(self) -> None:
        super().__init__()
        self.net = nn.Sequential(nn.Sequential(nn.Linear(6, 8), nn.Dropout(0.5)).eval(), nn.BatchNorm1d(8), nn.Linear(8, 3))


class Warming(Classifier):
    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.SGD(self.parameters(), self.lr)
        self.warmup = lr_scheduler.LambdaLR(optimizer, lambda step: min(1, step / 8))
        return optimizer

    def optimizer_step(self, *args: Any, **kwargs: Any) -> None:
        super().optimizer_step(*args, **kwargs)
        self.warmup.step()  # after each update


CASES = {
    "scheduler in optimizer_step": {"kind": Warming},
    "epoch scheduler": {"kind": scheduled(lambda x: [lr_scheduler.StepLR(x, 1, 0.5)]), "max_steps": 15},
    "plateau": {"kind": scheduled(lambda x: [plateau(x)])},
    "two schedulers": {"kind": scheduled(lambda x: [{"scheduler": lr_scheduler.ExponentialLR(x, 0.9), "interval": "step"}, plateau(x)])},
    "frequency": {"kind": scheduled(lambda x: [{"scheduler": lr_scheduler.ExponentialLR(x, 0.5), "frequency": 2}])},
    "limit": {"limit_train_batches": 4, "check_val_every_n_epoch": 2},
    "validation within epochs": {"val_check_interval": 0.5, "max_epochs": -1, "max_steps": 10},
    "uneven validation": {"val_check_interval": 4, "max_epochs": 2},
    "checkpoints by steps": {"callbacks": lambda: [pl.callbacks.ModelCheckpoint(every_n_train_steps=4, save_top_k=-1)]},
    "min_epochs": {"callbacks": lambda: [pl.callbacks.EarlyStopping("val_loss", min_delta=9, patience=1)], "min_epochs": 3, "max_epochs": -1},
    "clipping by value": {"gradient_clip_val": 0.05, "gradient_clip_algorithm": "value"},
    "unfreezing": {"kind": Unfreezing},
    "summed loss": {"kind": Summed},
    "sum and mean": {"kind": SumAndMean},
    "modes": {"kind": Pretrained},
}


@pytest.mark.parametrize("case", CASES)
def test_settings(case: str) -> None:
    assert_same(*compare(**CASES[case]), "train_loss_step", "train_loss_epoch", "val_loss")


class Balanced(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return F.cross_entropy(self.net(batch[0]), batch[1], torch.tensor([1.0, 2.0, 5.0]))


class Masked(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        mask = (batch[0][:, 3:] > 0).float()
        return (self.net(batch[0]).square() * mask).sum() / mask.sum().clamp(min=1e-9)


ACCUMULATIONS = {
    "full updates": (Classifier, 48, {}),
    "full updates up to max_steps": (Classifier, 44, {"max_steps": 2}),
    "short batch": (Classifier, 44, {}),
    "short batch on its own": (Classifier, 33, {}),
    "too few batches": (Classifier, 44, {"accumulate_grad_batches": 3, "limit_train_batches": 5}),
    "one short update": (Classifier, 44, {"accumulate_grad_batches": 8}),
    "sum": (Summed, 36, {}),
    "class weights": (Balanced, 44, {"accumulate_grad_batches": 4}),
    "mask": (Masked, 44, {}),
    "validation within an update": (Classifier, 44, {"val_check_interval": 0.5}),
    "validation across epochs": (Classifier, 44, {"accumulate_grad_batches": 4, "val_check_interval": 5, "check_val_every_n_epoch": None}),
    "early stop within an update": (
        Classifier,
        44,
        {"val_check_interval": 3, "callbacks": lambda: [pl.callbacks.EarlyStopping("val_loss", min_delta=9, patience=2)]},
    ),
    "further jobs": (scheduled(lambda x: [plateau(x)]), 44, {"accumulate_grad_batches": 4, "gradient_clip_val": 0.3}),
}


@pytest.mark.parametrize("case", ACCUMULATIONS)
def test_accumulation(case: str) -> None:
    kind, records, options = ACCUMULATIONS[case]
    ours, theirs = compare(kind, data=lambda: [loader(records), validation()], **{"accumulate_grad_batches": 2} | options)
    assert_same(ours, theirs, *(() if "max_steps" in options else ["val_loss"]))


class Collecting(Classifier):
    losses: list[float]

    def on_train_start(self) -> None:
        self.losses = []

    def on_train_batch_end(self, outputs: Any, *_: Any) -> None:
        self.losses.append(outputs["loss"].item())


def test_accumulation_logs_the_mean_loss_of_the_batches_of_an_update() -> None:
    ours, theirs = (torch.tensor(x.lightning_module.losses) for x in compare(Collecting, accumulate_grad_batches=4, max_epochs=1))
    torch.testing.assert_close(ours, torch.cat([x.mean().expand(len(x)) for x in theirs.split(4)]))


class FrozenStatistics(Classifier):
    def __init__(self) -> None:
        super().__init__()
        self.net = nn.Sequential(nn.Linear(6, 8), nn.BatchNorm1d(8).eval(), nn.Linear(8, 3))


class ThawedStatistics(FrozenStatistics):
    def on_train_epoch_start(self) -> None:
        self.net.train(self.current_epoch > 0)


def test_accumulation_with_batch_norm_only_in_eval_mode() -> None:
    assert_same(*compare(FrozenStatistics, accumulate_grad_batches=2, limit_train_batches=4), "val_loss")
    with pytest.raises(lockstep.InvalidJob, match="batch normalization is not supported"):
        lockstep.torch.fit(*build("ours", ThawedStatistics, accumulate_grad_batches=2, limit_train_batches=4), loader())


def test_accumulation_with_an_ignored_label_after_the_first_steps() -> None:
    inputs, labels = X.repeat(4, 1), Y.repeat(4)
    labels[-1] = -100
    ours, theirs = compare(accumulate_grad_batches=2, max_epochs=2, data=lambda: [DataLoader(TensorDataset(inputs, labels), 2), validation()])
    assert_same(ours, theirs, "val_loss")


class Tagger(Classifier):
    def __init__(self) -> None:
        super().__init__()
        self.net = nn.Sequential(nn.Embedding(7, 8), nn.Linear(8, 7))

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return F.cross_entropy(self.net(batch[:, :-1]).flatten(0, 1), batch[:, 1:].flatten(), ignore_index=0)


def test_accumulation_of_padded_batches() -> None:
    texts = [(torch.arange(2 + 7 * i % 23) * i) % 6 + 1 for i in range(19)]
    collate = partial(nn.utils.rnn.pad_sequence, batch_first=True)
    assert_same(*compare(Tagger, accumulate_grad_batches=3, limit_val_batches=0, data=lambda: [DataLoader(texts, 4, collate_fn=collate)]))


def test_accumulation_follows_the_batches_of_a_shuffling_loader() -> None:
    def data() -> list[Any]:
        sampler = RandomSampler(range(44), generator=torch.Generator().manual_seed(0))
        return [DataLoader(TensorDataset(X, Y), 8, sampler=sampler), validation()]

    assert_same(*compare(accumulate_grad_batches=4, data=data), "val_loss")


class Penalized(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        error = F.cross_entropy(self.net(batch[0]), batch[1])
        self.log("error", error, on_step=False, on_epoch=True)
        return error + self.current_epoch * self.net(batch[0]).square().mean()


def test_a_part_of_the_loss_is_not_mistaken_for_all_of_it() -> None:
    ours, theirs = compare(Penalized, max_epochs=2)
    assert_same(ours, theirs, "val_loss")
    assert rows(ours, "error")["1", "11"] == pytest.approx(F.cross_entropy(ours.lightning_module.net(X[:44]), Y[:44]).item())


class OneAtATime(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss = (self.net(batch[0][0])[:1] - batch[1]) ** 2 / 10
        self.log("train_loss", loss)
        if batch[1] == 0:
            self.log("first_class", loss)
        return loss


def test_a_step_that_works_only_for_one_record() -> None:
    assert_same(*compare(OneAtATime, data=lambda: [DataLoader(TensorDataset(X[:5], Y[:5])), validation()]), "train_loss", "val_loss")


def test_a_loss_that_follows_the_epoch() -> None:
    assert_same(*compare(Annealed), "val_loss")


class Stream(IterableDataset[Any]):
    def __iter__(self) -> Iterator[Any]:
        return zip(X[:44], Y[:44], strict=True)


class SizedStream(Stream):
    def __init__(self, length: int) -> None:
        self.length = length

    def __len__(self) -> int:
        return self.length


@pytest.mark.parametrize("length", [44, 48], ids=["exact", "estimated"])
def test_accumulation_of_a_stream_with_a_length(length: int) -> None:
    assert_same(*compare(accumulate_grad_batches=2, data=lambda: [DataLoader(SizedStream(length), 8), validation()]), "val_loss")


def test_accumulation_of_a_stream() -> None:
    trainers = compare(Collecting, accumulate_grad_batches=4, data=lambda: [DataLoader(Stream(), 8), validation()])
    assert_same(*trainers, "val_loss")

    ours, theirs = (torch.tensor(x.lightning_module.losses) for x in trainers)
    torch.testing.assert_close(ours, torch.cat([x.mean().expand(len(x)) for x in theirs.split([4, 2] * 3)]))


def test_the_summed_loss_of_the_short_batch_of_a_stream() -> None:
    assert_same(*compare(Summed, data=lambda: [DataLoader(Stream(), 8), validation()]), "train_loss_step", "train_loss_epoch")


def test_a_stream_that_the_module_provides() -> None:
    kind = type("Streaming", (Classifier,), {"train_dataloader": lambda _: DataLoader(Stream(), 8), "val_dataloader": lambda _: validation()})
    assert_same(*compare(kind, data=list), "train_loss_step", "val_loss")


class Measuring(Classifier):
    def __init__(self) -> None:
        super().__init__()
        self.train_acc = torchmetrics.Accuracy("multiclass", num_classes=3)
        self.others = torchmetrics.MetricCollection({"auroc": torchmetrics.AUROC("multiclass", num_classes=3)})
        self.outputs: list[torch.Tensor] = []
        self.losses: list[float] = []

    def shared_step(self, batch: Any) -> Any:
        scores = self.net(batch[0])
        return F.cross_entropy(scores, batch[1]), scores, accuracy(scores, batch[1], "multiclass", num_classes=3)

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss, scores, correct = self.shared_step(batch)
        self.train_acc(scores, batch[1])
        self.others.update(scores, batch[1])
        self.log_dict({"train_loss": loss, "train_acc": self.train_acc, "functional": correct}, on_step=False, on_epoch=True)
        self.outputs.append(scores.argmax(1) == batch[1])
        return {"loss": loss, "correct": (scores.argmax(1) == batch[1]).sum().item()}

    def loss_in(self, outputs: Any) -> float:
        return outputs["loss"].item()

    def on_train_batch_end(self, outputs: Any, batch: Any, batch_idx: int) -> None:
        self.losses.append(self.loss_in(outputs))

    def on_train_epoch_end(self) -> None:
        self.log("by_hand", torch.cat(self.outputs).float().mean())
        self.log_dict(self.others.compute())
        self.outputs.clear()
        self.others.reset()


def test_training_metrics_are_measured_with_the_weights_after_each_epoch() -> None:
    with pytest.warns(UserWarning, match="training_step changes module.outputs"):
        ours, theirs = compare(Measuring)
    assert_same(ours, theirs, "train_loss", "val_loss")
    assert ours.lightning_module.losses == pytest.approx(theirs.lightning_module.losses, rel=1e-4)

    scores = ours.lightning_module.net(X[:44]).detach()
    for name in ("train_acc", "functional", "by_hand"):
        assert rows(ours, name)["2", "17"] == pytest.approx((scores.argmax(1) == Y[:44]).float().mean().item()), name
    assert rows(ours, "auroc")["2", "17"] == pytest.approx(torchmetrics.functional.auroc(scores, Y[:44], "multiclass", num_classes=3).item())


@pytest.mark.parametrize("options", [{"every_n_epochs": 1}, {"every_n_train_steps": 4}])
def test_each_continues_the_checkpoints_of_the_other(options: dict[str, int]) -> None:
    kind = scheduled(lambda x: [lr_scheduler.StepLR(x, 1, 0.5)])
    first = compare(kind, lambda: [pl.callbacks.ModelCheckpoint(**options)], max_epochs=1)

    theirs, module = build("theirs", kind)
    theirs.fit(module, loader(), validation(), ckpt_path=first[0].checkpoint_callback.best_model_path)
    ours, module = build("ours", kind)
    lockstep.torch.fit(ours, module, loader(), val_dataloaders=validation(), ckpt_path=first[1].checkpoint_callback.best_model_path)
    assert_same(ours, theirs, "val_loss")


class Failing(pl.Callback):
    def on_validation_start(self, trainer: Any, module: Any) -> None:
        if trainer.current_epoch == 2 and Path("fail").exists():
            Path("fail").unlink()
            raise OSError("the disk is full")


@pytest.mark.parametrize("kind", [scheduled(lambda x: [plateau(x)]), Annealed, Classifier])
@pytest.mark.parametrize("is_new", [True, False])
def test_a_repeated_call_continues(kind: Any, is_new: bool) -> None:
    def callbacks() -> list[Any]:
        return [Failing(), pl.callbacks.EarlyStopping("val_loss", min_delta=9, patience=3)]

    theirs, module = build("theirs", kind, callbacks, max_epochs=6)
    theirs.fit(module, loader(), validation())

    Path("fail").touch()
    ours, module = build("ours", kind, callbacks, max_epochs=6)
    with pytest.raises(OSError, match="disk is full"):
        lockstep.torch.fit(ours, module, loader(), validation())
    if is_new:
        ours, module = build("ours", kind, callbacks, max_epochs=6)
    lockstep.torch.fit(ours, module, loader(), validation())

    assert (ours.global_step, ours.current_epoch) == (theirs.global_step, theirs.current_epoch) == (24, 4)
    torch.testing.assert_close(module.state_dict(), theirs.lightning_module.state_dict(), atol=2e-5, rtol=0)
    if is_new:
        assert list(rows(ours, "val_loss")) == [("2", "17"), ("3", "23")]


class Smoothing(pl.Callback):
    """Keeps statistics that the training does not read."""

    def __init__(self) -> None:
        self.batches_seen, self.smoothed_loss = 0, 0.0

    def on_train_batch_end(self, trainer: Any, module: Any, outputs: Any, *_: Any) -> None:
        self.batches_seen += 1
        self.smoothed_loss = 0.9 * self.smoothed_loss + 0.1 * outputs["loss"].item()
        weights = sum(x.numel() for x in module.parameters())
        weights -= module.net[0].bias.numel()
        module.log_dict({"seen": float(self.batches_seen), "smoothed": self.smoothed_loss, "weights": float(weights)})

    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        module.log("seen_in_epoch", float(self.batches_seen))
        self.batches_seen = 0

    def state_dict(self) -> dict[str, Any]:
        return {"smoothed": self.smoothed_loss}


def test_a_batch_hook_that_keeps_statistics() -> None:
    assert_same(*compare(Classifier, lambda: [Smoothing()]), "seen", "seen_in_epoch", "smoothed", "val_loss")


class Ramping(pl.Callback):
    """Its number looks like a statistic, but the loss of a module in REFUSALS reads it."""

    def __init__(self) -> None:
        self.ramp = 0.1

    def on_train_batch_end(self, *_: Any) -> None:
        self.ramp += 0.1


class CountingUpdates(pl.Callback):
    """Its count would stay 0, because gradient hooks are not called."""

    def __init__(self) -> None:
        self.updates_seen = 0

    def on_before_optimizer_step(self, *_: Any) -> None:
        self.updates_seen += 1

    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        module.log("updates", float(self.updates_seen))


class Budget(pl.Callback):
    """It would count the tokens of sample batches, and stop by that count."""

    def __init__(self) -> None:
        self.tokens_spent = 0

    def on_train_batch_end(self, trainer: Any, module: Any, outputs: Any, batch: Any, *_: Any) -> None:
        self.tokens_spent += batch[0].numel()

    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        trainer.should_stop = self.tokens_spent > 500


class Thawing(pl.Callback):
    """Its count reaches the training through a second number."""

    def __init__(self) -> None:
        self.records_seen, self.thawed_fraction = 0, 0.0

    def on_train_batch_end(self, trainer: Any, module: Any, outputs: Any, batch: Any, *_: Any) -> None:
        self.records_seen += len(batch[0])

    def on_train_epoch_end(self, *_: Any) -> None:
        self.thawed_fraction = self.records_seen / 80

    def on_train_epoch_start(self, trainer: Any, module: Any) -> None:
        module.net[0].requires_grad_(self.thawed_fraction > 1)


class Averaging(pl.Callback):
    """It needs the weights of every step."""

    def __init__(self) -> None:
        self.mean_bias = torch.zeros(8)

    def on_train_batch_end(self, trainer: Any, module: Any, *_: Any) -> None:
        self.mean_bias = 0.9 * self.mean_bias + 0.1 * module.net[0].bias.detach()


class Rewarming(Warming):
    """Together with its base class, it steps the scheduler twice."""

    def optimizer_step(self, *args: Any, **kwargs: Any) -> None:
        super().optimizer_step(*args, **kwargs)
        self.warmup.step()


class Manual(Classifier):
    def __init__(self) -> None:
        super().__init__()
        self.automatic_optimization = False


class Clamping(Classifier):
    def on_before_optimizer_step(self, optimizer: Any) -> None:
        if self.global_step > 5:
            self.net[0].weight.grad.clamp_(-1, 1)


class Decaying(pl.Callback):
    def on_train_batch_start(self, trainer: Any, *_: Any) -> None:
        trainer.optimizers[0].param_groups[0]["lr"] *= 0.9


class Shrinking(Classifier):
    """Its hook seems to log, but the value comes from a method that changes the weights."""

    def shrink(self) -> float:
        self.net[0].weight.data *= 0.9
        return 0.9

    def on_train_batch_end(self, *_: Any) -> None:
        self.log("factor", self.shrink())


class Centered(Classifier):
    """Its loss grows with the batch like a sum, but each term depends on the other records."""

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        scores = self.net(batch[0])
        return (scores - scores.mean(0)).square().sum()


class Skipping(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return None if batch_idx == 3 else super().training_step(batch, batch_idx)


def with_factor(factor: Callable[..., Any]) -> type:
    def training_step(self: Any, batch: Any, batch_idx: int) -> Any:
        scores = self.net(batch[0])
        return F.cross_entropy(scores, batch[1]) * factor(self, batch_idx, accuracy(scores, batch[1], "multiclass", num_classes=3))

    return type("Weighted", (Classifier,), {"training_step": training_step})


REFUSALS = {
    "manual optimization.*remove automatic_optimization": {"kind": Manual},
    "Clamping.on_before_optimizer_step is not supported.*more than log": {"kind": Clamping},
    "Decaying.on_train_batch_start is not supported.*more than log": {"callbacks": lambda: [Decaying()]},
    "Ramping.on_train_batch_end updates self.ramp.*<lambda>": {"callbacks": lambda: [Ramping()], "kind": with_factor(lambda x, *_: x.trainer.callbacks[0].ramp)},
    "CountingUpdates.on_before_optimizer_step updates self.updates_seen.*never calls": {"callbacks": lambda: [CountingUpdates()]},
    "Budget.on_train_batch_end updates self.tokens_spent.*Budget.on_train_epoch_end": {"callbacks": lambda: [Budget()]},
    "may affect self.thawed_fraction.*Thawing.on_train_epoch_start": {"callbacks": lambda: [Thawing()]},
    'updates self.batches_seen.*monitors "seen"': {"callbacks": lambda: [Smoothing(), pl.callbacks.EarlyStopping("seen")]},
    "Averaging.on_train_batch_end is not supported.*more than log": {"callbacks": lambda: [Averaging()]},
    "overrides optimizer_step.*LambdaLR": {"kind": type("Warm", (Classifier,), {"optimizer_step": lambda *_: None})},
    "StochasticWeightAveraging.*AveragedModel": {"callbacks": lambda: [pl.callbacks.StochasticWeightAveraging(0.01)]},
    "64-true.*32-true": {"precision": "64-true"},
    "DDPStrategy.*lockstep run": {"devices": 2, "strategy": "ddp"},
    "reload_dataloaders_every_n_epochs is not supported": {"reload_dataloaders_every_n_epochs": 1},
    "frequency .*middle of a gradient accumulation": {"kind": scheduled(lambda x: [plateau(x) | {"interval": "step", "frequency": 3}]), "accumulate_grad_batches": 2},
    "Rewarming overrides optimizer_step": {"kind": Rewarming},
    "Shrinking.on_train_batch_end is not supported.*more than log": {"kind": Shrinking},
    "batch normalization is not supported": {"kind": Pretrained, "accumulate_grad_batches": 2},
    "does not just add means or sums": {"kind": Centered, "accumulate_grad_batches": 2},
    'EarlyStopping monitors "train_acc"': {"kind": Measuring, "callbacks": lambda: [pl.callbacks.EarlyStopping("train_acc")]},
    'ReduceLROnPlateau monitors "functional"': {"kind": type("Plateau", (Measuring,), {"schedulers": lambda _, x: [plateau(x) | {"monitor": "functional"}]})},
    "only one scheduler": {"kind": scheduled(lambda x: [{"scheduler": lr_scheduler.StepLR(x, 1), "interval": "step", "frequency": 2}])},
    "depends on a metric of torchmetrics": {"kind": with_factor(lambda _, __, correct: 2 if correct > 0.99 else 1)},
    "changes during the training": {"kind": with_factor(lambda module, *_: 2 if module.global_step > 5 else 1)},
    "differently in step 1": {"kind": with_factor(lambda _, index, __: 1 if index else 2)},
    "changes during the training.*% 4 == 0": {"kind": with_factor(lambda _, index, __: 2 if (index + 1) % 4 == 0 else 1)},
    "changes during the training.*index == 4": {"kind": with_factor(lambda _, index, __: 2 if index == 4 else 1), "accumulate_grad_batches": 3},
    "batch_idx == 3.*returned NoneType": {"kind": Skipping},
}


@pytest.mark.parametrize("message", REFUSALS)
def test_refusals_come_before_the_first_step(message: str) -> None:
    trainer, module = build("ours", **REFUSALS[message])
    with pytest.raises(lockstep.InvalidJob, match=re.compile(message, re.DOTALL)):
        lockstep.torch.fit(trainer, module, loader(), validation())
    assert trainer.global_step == 0
    assert not checkpoints(trainer)


def test_the_line_of_the_guide(capsys: pytest.CaptureFixture[str]) -> None:
    trainers = []
    for sign in "+-":
        torch.manual_seed(0)
        names = {"L": pl, "EarlyStopping": pl.callbacks.EarlyStopping, "lockstep": lockstep, "module": Classifier()}
        names |= {"train_loader": loader(), "val_loader": validation(), "test_loader": validation()}
        trainers.append(run(LIGHTNING, sign, names)["trainer"])
    torch.testing.assert_close(*(x.callback_metrics["test_loss"] for x in trainers), atol=0, rtol=1e-3)
    assert "Epoch 4: val_loss=" in capsys.readouterr().err
