"""fit follows hooks that change Lightning's trainer, and refuses decisions by what training_step measures."""

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
import torch
from test_lightning import Classifier, assert_same, build, compare, loader, pl, scheduled, torchmetrics, validation
from torch.nn import functional as F

import lockstep.torch


def hook(name: str, change: Callable[[Any, Any], object]) -> Callable[[], list[Any]]:
    """Return callbacks that make a change in the second epoch."""

    def method(_: object, trainer: Any, module: Any) -> None:
        if trainer.current_epoch == 1:
            change(trainer, module)

    return lambda: [type("Changing", (pl.Callback,), {name: method})()]


def replace_optimizer(trainer: Any, module: Any) -> None:
    trainer.optimizers = [torch.optim.SGD(module.parameters(), 0.01)]


CHANGES = {
    "optimizers": {"callbacks": hook("on_train_epoch_start", replace_optimizer)},
    "setup_optimizers": {
        "callbacks": hook("on_train_epoch_start", lambda trainer, _: trainer.strategy.setup_optimizers(trainer)),
        "kind": scheduled(lambda x: [torch.optim.lr_scheduler.StepLR(x, 1, 0.5)]),
    },
    "clipping": {"callbacks": hook("on_validation_end", lambda trainer, _: setattr(trainer, "gradient_clip_val", 0.05))},
    "more epochs": {"callbacks": hook("on_train_epoch_end", lambda trainer, _: setattr(trainer.fit_loop, "max_epochs", 3)), "max_epochs": 2},
    "max_steps": {"callbacks": hook("on_train_epoch_start", lambda trainer, _: setattr(trainer.fit_loop.epoch_loop, "max_steps", 8))},
    "accumulation": {"callbacks": lambda: [pl.callbacks.GradientAccumulationScheduler({0: 2, 1: 1})], "val_check_interval": 2},
}


@pytest.mark.parametrize("case", CHANGES)
def test_a_hook_changes_the_trainer(case: str) -> None:
    assert_same(*compare(**CHANGES[case]), "val_loss")


class Curriculum(torch.utils.data.Dataset):
    def __init__(self) -> None:
        self.records, self.epoch = loader().dataset, 0

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def __len__(self) -> int:
        return len(self.records)

    def __getitem__(self, index: int) -> Any:
        x, y = self.records[index]
        return x * (1 + self.epoch), y


@pytest.mark.parametrize("workers", [0, 1])
def test_set_epoch_of_a_dataset_is_not_called(workers: int) -> None:
    theirs, module = build("theirs")
    theirs.fit(module, torch.utils.data.DataLoader(Curriculum(), 16))

    trainer, ours = build("ours")
    records = Curriculum()
    lockstep.torch.fit(trainer, ours, torch.utils.data.DataLoader(records, 16, num_workers=workers))
    torch.testing.assert_close(ours.state_dict(), module.state_dict(), atol=2e-5, rtol=0)
    assert "set_epoch" not in vars(records)


class Sampling(torch.utils.data.IterableDataset):
    """It has no length, so Lightning prefetches a batch when it sets up the data."""

    def __init__(self) -> None:
        self.records, self.random = loader().dataset, np.random.default_rng(0)

    def __iter__(self) -> Iterator[Any]:
        for index in self.random.choice(len(self.records), 32):
            yield self.records[index]


def test_setting_up_a_stream_does_not_move_its_generator() -> None:
    theirs, module = build("theirs")
    theirs.fit(module, torch.utils.data.DataLoader(Sampling(), 16))

    trainer, ours = build("ours")
    lockstep.torch.fit(trainer, ours, torch.utils.data.DataLoader(Sampling(), 16))
    torch.testing.assert_close(ours.state_dict(), module.state_dict(), atol=2e-5, rtol=0)


def test_a_hook_that_lengthens_the_data_stops_the_training() -> None:
    records = torch.utils.data.Subset(loader().dataset, list(range(32)))
    trainer, ours = build("ours", callbacks=hook("on_train_epoch_start", lambda *_: records.indices.extend(range(16))))
    with pytest.raises(lockstep.Error, match="number of training batches after step 2"):
        lockstep.torch.fit(trainer, ours, torch.utils.data.DataLoader(records, 16))


def test_a_change_within_an_epoch_keeps_the_weights() -> None:
    theirs, module = build("theirs", max_steps=9)
    theirs.fit(module, loader())

    trainer, ours = build("ours", callbacks=hook("on_validation_end", replace_optimizer), val_check_interval=3)
    with pytest.raises(lockstep.Error, match="changed the Trainer's optimizers after step 9"):
        lockstep.torch.fit(trainer, ours, loader(), validation())
    torch.testing.assert_close(ours.state_dict(), module.state_dict(), atol=2e-5, rtol=0)


class Measuring(Classifier):
    """It measures both stages in several ways. prefix is part of a logged name that the source does not show."""

    def __init__(self, prefix: str) -> None:
        super().__init__()
        self.prefix, self.hits, self.outputs = prefix, 0, {"train": [], "val": []}
        self.accuracy = torchmetrics.Accuracy("multiclass", num_classes=3)
        self.shared = self.accuracy.clone()
        self.train_metrics = torchmetrics.MetricCollection({"f1": torchmetrics.F1Score("multiclass", num_classes=3)}, prefix="train_")

    def shared_step(self, batch: Any, stage: str) -> Any:
        scores = self.net(batch[0])
        self.shared.update(scores, batch[1])
        self.outputs[stage].append((scores.argmax(1) == batch[1]).float().mean())
        return scores

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        scores = self.shared_step(batch, "train")
        self.accuracy(scores, batch[1])
        self.train_metrics.update(scores, batch[1])
        self.hits += (scores.argmax(1) == batch[1]).sum().item()
        return F.cross_entropy(scores, batch[1])

    def validation_step(self, batch: Any, batch_idx: int) -> None:
        self.log("val_loss", F.cross_entropy(self.shared_step(batch, "val"), batch[1]))

    def on_validation_epoch_start(self) -> None:
        self.shared.reset()

    def on_validation_epoch_end(self) -> None:
        self.log_dict({"val_acc": self.shared.compute(), "val_hits": torch.stack(self.outputs["val"]).mean()})
        self.outputs["val"].clear()

    def percent(self) -> Any:
        return 100 * self.accuracy.compute()

    def on_train_epoch_end(self) -> None:
        self.has_trained = True
        percent = self.percent()
        self.log("train_acc", percent)
        self.log(f"{self.prefix}_acc", percent)
        self.log("train_hits", float(self.hits))
        self.log("train_mean", torch.stack(self.outputs["train"]).mean())
        self.log_dict(self.train_metrics.compute())
        self.accuracy.reset()


def monitoring(*names: str) -> dict[str, Any]:
    return {"kind": lambda: Measuring("named"), "callbacks": lambda: [pl.callbacks.EarlyStopping(name, mode="max", patience=1) for name in names]}


@pytest.mark.parametrize("name", ["train_acc", "train_hits", "train_mean", "train_f1", "named_acc"])
def test_a_sampled_monitor_is_refused(name: str) -> None:
    trainer, module = build("ours", **monitoring(name))
    with pytest.raises(lockstep.InvalidJob, match=f'EarlyStopping monitors "{name}"'):
        lockstep.torch.fit(trainer, module, loader(), validation())
    assert hasattr(module, "has_trained") == (name == "named_acc")  # only that name is not spelled out in the source


def test_validation_metrics_beside_sampled_ones_may_be_monitored() -> None:
    assert_same(*compare(**monitoring("val_acc", "val_hits", "val_loss")), "val_acc", "val_hits")


class Impatient(pl.Callback):
    bad_epochs = 0

    def on_train_epoch_start(self, trainer: Any, module: Any) -> None:
        if trainer.callback_metrics.get("train_acc", 0) < 50:
            self.bad_epochs += 1
        if self.bad_epochs > 2:
            trainer.should_stop = True


def test_a_callback_that_decides_by_a_sampled_metric_is_refused() -> None:
    with pytest.raises(lockstep.InvalidJob, match="(?s)Impatient.on_train_epoch_start changes the training.*should_stop = True"):
        lockstep.torch.fit(*build("ours", lambda: Measuring("named"), lambda: [Impatient()]), loader(), validation())


class ReturningEarly(pl.Callback):
    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        if module.accuracy.compute() < 0.9:
            return
        trainer.should_stop = True


class Delegating(pl.Callback):
    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        if module.accuracy.compute() >= 0.9:
            self.finish(trainer)

    def finish(self, trainer: Any) -> None:
        trainer.should_stop = True


class Passing(pl.Callback):
    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        self.judge(trainer, module.accuracy.compute())

    def judge(self, trainer: Any, accuracy: Any) -> None:
        trainer.should_stop = accuracy >= 0.9


@pytest.mark.parametrize("kind", [ReturningEarly, Delegating, Passing])
def test_an_indirect_decision_by_a_sampled_metric_is_refused(kind: type) -> None:
    with pytest.raises(lockstep.InvalidJob, match=f"(?s){kind.__name__}.* changes the training.*should_stop ="):
        lockstep.torch.fit(*build("ours", lambda: Measuring("named"), lambda: [kind()]), loader(), validation())


class Guarded(pl.Callback):
    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        if not module.outputs["train"]:
            return
        trainer.optimizers[0].param_groups[0]["lr"] /= 2


def test_a_hook_may_return_if_nothing_was_collected() -> None:
    assert_same(*compare(lambda: Measuring("named"), lambda: [Guarded()], max_epochs=2), "val_loss")


class Gated(Classifier):
    def last_loss(self) -> Any:
        return self.trainer.callback_metrics.get("val_loss", 9)

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss = F.cross_entropy(self.net(batch[0]), batch[1])
        return 2 * loss if self.current_epoch and self.last_loss() < 1 else loss


class Printing(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        print(self.trainer.callback_metrics.get("val_loss"))
        return F.cross_entropy(self.net(batch[0]), batch[1])


def test_a_step_may_only_log_the_logged_metrics() -> None:
    trainer, module = build("refused", Gated)
    with pytest.raises(lockstep.InvalidJob, match="(?s)depends on the Trainer's logged metrics.*callback_metrics.get"):
        lockstep.torch.fit(trainer, module, loader(), validation())
    assert trainer.global_step == 0

    assert_same(*compare(Printing, max_epochs=2), "val_loss")


class Ramp(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return super().training_step(batch, batch_idx) * (1 + self.current_epoch)


@pytest.mark.filterwarnings("error:a callback has changed")
def test_a_loss_follows_the_epoch_without_a_message(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lockstep._progress._LINE_EVERY", 0)
    assert_same(*compare(Ramp, max_epochs=2), "val_loss")
    printed = capsys.readouterr().err
    assert "has changed" not in printed
    assert "training:" not in printed  # the Trainer's progress bar is off


class RampByStep(Classifier):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return super().training_step(batch, batch_idx) * min(2, 1 + self.global_step / 5)


def test_a_ramp_by_the_step_is_told_to_use_the_epoch() -> None:
    with pytest.raises(lockstep.InvalidJob, match="global_step.* in step 2. .*Use current_epoch"):
        lockstep.torch.fit(*build("ours", RampByStep), loader())
