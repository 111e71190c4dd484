"""A Trainer logs, evaluates, saves and resumes by steps."""

import os
import shutil
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
import torch
from test_calls import asleep
from test_trainer import Stream, assert_same, classifier, language_model, logged, transformers, without_telemetry  # noqa: F401 - a fixture
from torch import Tensor, nn

import lockstep.torch

# An epoch has twelve steps.
BY_STEPS = {
    "per_device_train_batch_size": 2,
    "gradient_accumulation_steps": 1,
    "num_train_epochs": 1,
    "logging_strategy": "steps",
    "logging_steps": 3,
    "logging_first_step": True,
    "eval_strategy": "steps",
    "eval_steps": 2,
    "save_strategy": "steps",
    "save_steps": 4,
}


def assert_same_log(ours: Any, theirs: Any) -> None:
    def entries(trainer: Any) -> list[Any]:
        return [(entry["step"], entry["epoch"], sorted(entry.keys() & {"loss", "eval_loss"})) for entry in trainer.state.log_history]

    assert_same(ours, theirs)
    assert entries(ours) == entries(theirs)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")


@pytest.mark.parametrize("create", [classifier, language_model])
def test_one_epoch_has_the_log_the_checkpoints_and_the_best_step(create: Any) -> None:
    theirs, ours = (create(folder, **BY_STEPS, load_best_model_at_end=True, greater_is_better=True) for folder in ("theirs", "ours"))
    want = theirs.train()
    got: Any = lockstep.torch.fit(ours, workers=1)

    assert_same_log(ours, theirs)
    assert got.training_loss == pytest.approx(want.training_loss, rel=1e-4)
    assert ours.state.best_global_step == theirs.state.best_global_step < 12
    assert sorted(os.listdir("ours")) == sorted(os.listdir("theirs"))
    mine, other = (torch.load(f"{folder}/checkpoint-8/optimizer.pt")["state"] for folder in ("ours", "theirs"))
    torch.testing.assert_close(mine, other, atol=1e-6, rtol=1e-3)


def test_early_stopping_within_an_epoch() -> None:
    theirs, ours = (classifier(folder, **BY_STEPS, load_best_model_at_end=True, metric_for_best_model="step") for folder in ("theirs", "ours"))
    for trainer in (theirs, ours):
        trainer.compute_metrics = lambda _, trainer=trainer: {"step": -abs(trainer.state.global_step - 4)}
        trainer.add_callback(transformers.EarlyStoppingCallback(3))
    theirs.train()
    lockstep.torch.fit(ours, workers=1)
    assert_same_log(ours, theirs)
    assert ours.state.global_step == 10


def test_logs_need_no_wait_and_reach_the_integrations(tmp_path: Path) -> None:
    class Board(transformers.TrainerCallback):
        __module__ = "transformers.integrations"

        def on_log(self, _args: Any, state: Any, _control: Any, logs: Any = None, **_: Any) -> None:
            shown.update({state.global_step: logs["loss"]} if "loss" in logs else {})

    shown: dict[int, float] = {}
    theirs, ours = (classifier(folder, **BY_STEPS | {"eval_strategy": "no", "save_strategy": "no"}) for folder in ("theirs", "ours"))
    theirs.train()
    ours.add_callback(Board())
    with asleep(tmp_path) as client:
        lockstep.torch.fit(ours, cluster=client)
    assert_same_log(ours, theirs)
    assert shown == pytest.approx(logged(theirs, "loss"), rel=1e-4)


@pytest.mark.parametrize("more", [{"num_train_epochs": 2, "train_sampling_strategy": "sequential"}, {"train_sampling_strategy": "random"}, {"max_steps": 10}], ids=str)
def test_resuming_within_an_epoch_follows_the_trainer(more: dict[str, Any]) -> None:
    def create(folder: str) -> Any:
        trainer = classifier(folder, **BY_STEPS | more)
        if "max_steps" in more:
            trainer.train_dataset = Stream(trainer.train_dataset)
        return trainer

    create("first").train()
    theirs, ours = create("theirs"), create("ours")
    theirs.train("first/checkpoint-4")
    lockstep.torch.fit(ours, resume_from_checkpoint="first/checkpoint-4", workers=1)
    assert_same_log(ours, theirs)


def interrupted(trainer: Any, step: int) -> None:
    def interrupt(_: lockstep.torch.Epoch) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(trainer, on_step=interrupt, on_step_every=step, workers=1, checkpoint_dir="checkpoints")


@pytest.mark.filterwarnings("error:.*lacks the evaluation results")
def test_an_interrupted_call_keeps_its_steps_in_another_folder() -> None:
    more = BY_STEPS | {"num_train_epochs": 2, "save_steps": 8, "load_best_model_at_end": True, "greater_is_better": True}
    theirs, first, ours = (classifier(folder, **more) for folder in ("theirs", "first", "ours"))
    want = theirs.train()
    interrupted(first, 20)  # after two evaluations without a checkpoint
    shutil.copytree("first", "ours", dirs_exist_ok=True)
    shutil.rmtree("first")

    got: Any = lockstep.torch.fit(ours, workers=1, checkpoint_dir="checkpoints")
    assert_same_log(ours, theirs)
    assert got.training_loss == pytest.approx(want.training_loss, rel=1e-4)
    assert sorted(os.listdir("ours")) == sorted(os.listdir("theirs"))


def test_a_continued_call_has_its_own_intervals_and_patience() -> None:
    def create(every: int, patience: int) -> Any:
        trainer = classifier(**BY_STEPS | {"eval_steps": every, "save_steps": every}, metric_for_best_model="loss")
        trainer.add_callback(transformers.EarlyStoppingCallback(patience))
        return trainer

    interrupted(create(4, 7), 8)
    lockstep.torch.fit(ours := create(1, 20), workers=1, checkpoint_dir="checkpoints")
    assert list(logged(ours, "eval_loss")) == [4, 8, 9, 10, 11, 12]
    assert ours.pop_callback(transformers.EarlyStoppingCallback).early_stopping_patience == 20


def test_a_continued_call_with_longer_intervals_and_a_new_callback_keeps_its_log() -> None:
    interrupted(classifier(**BY_STEPS, metric_for_best_model="loss"), 6)
    ours = classifier(**BY_STEPS | {"eval_steps": 10, "save_steps": 10}, metric_for_best_model="loss")
    ours.add_callback(transformers.EarlyStoppingCallback(20))
    lockstep.torch.fit(ours, workers=1, checkpoint_dir="checkpoints")
    assert list(logged(ours, "eval_loss")) == [2, 4, 6, 10, 12]


def test_the_evaluations_of_other_labels_are_not_continued() -> None:
    def corrected(folder: str) -> Any:
        trainer = classifier(folder, **BY_STEPS)
        trainer.train_dataset = [record | {"label": 0} for record in trainer.train_dataset]
        return trainer

    interrupted(corrected("ours"), 6)
    interrupted(classifier(**BY_STEPS), 10)
    with pytest.warns(UserWarning, match="evaluation results from before step 6"):
        lockstep.torch.fit(ours := corrected("ours"), workers=1, checkpoint_dir="checkpoints")
    assert list(logged(ours, "eval_loss")) == [6, 8, 10, 12]


def test_a_call_that_was_overtaken_deletes_no_checkpoint() -> None:
    def overtake(epoch: lockstep.torch.Epoch) -> None:
        if epoch.step == 2:
            shutil.copytree("theirs", "ours", dirs_exist_ok=True)
        else:
            raise KeyboardInterrupt

    classifier("theirs", **BY_STEPS).train()
    with pytest.warns(UserWarning, match="has saved later checkpoints"), pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(classifier(**BY_STEPS, save_total_limit=1), on_step=overtake, on_step_every=2, workers=1)
    assert set(os.listdir("theirs")) <= set(os.listdir("ours"))


def test_resuming_a_finished_training_loads_its_best_model() -> None:
    theirs, ours = (classifier(**BY_STEPS, load_best_model_at_end=True, greater_is_better=True) for _ in range(2))
    theirs.train()
    with pytest.warns(UserWarning, match="has all 12 steps"):
        got: Any = lockstep.torch.fit(ours, resume_from_checkpoint=True)
    assert got.global_step == 12
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=0, rtol=0)


class Counting(nn.Module):
    """Each use of a record lowers its weight by the same amount."""

    def __init__(self) -> None:
        super().__init__()
        self.uses = nn.Linear(24, 1, bias=False)
        nn.init.zeros_(self.uses.weight)

    def forward(self, record: Tensor) -> dict[str, Tensor]:
        return {"loss": self.uses(record).mean()}


@pytest.mark.parametrize("overrides", [{}, {"preshuffle": True, "edition": 11}], ids=str)
def test_resuming_own_checkpoints_uses_each_shuffled_record_once(overrides: dict[str, Any]) -> None:
    def uses(folder: str, checkpoint: str | None) -> Counter[float]:
        recipe = {"optim": "sgd", "learning_rate": 2, "lr_scheduler_type": "constant", "max_grad_norm": 0, "use_cpu": True, "report_to": "none"}
        args = transformers.TrainingArguments(folder, **BY_STEPS | recipe | {"eval_strategy": "no", "num_train_epochs": 2})
        trainer = transformers.Trainer(Counting(), args, train_dataset=[{"record": row} for row in torch.eye(24)])
        lockstep.torch.fit(trainer, resume_from_checkpoint=checkpoint, overrides=overrides, workers=1)
        return Counter(trainer.model.uses.weight.detach().neg().round(decimals=3).flatten().tolist())

    assert uses("first", None) == {2: 24}
    assert uses("second", "first/checkpoint-4") == {2: 24}
    shutil.rmtree("first")
    assert uses("third", "second/checkpoint-8") == {2: 24}


def test_stopping_within_a_resumed_epoch_writes_the_model() -> None:
    classifier("first", **BY_STEPS | {"num_train_epochs": 2}).train()
    trainer = classifier(**BY_STEPS | {"num_train_epochs": 2})
    more = {"on_step": lockstep.torch.Epoch.stop, "on_step_every": 7, "out": "out.safetensors"}
    lockstep.torch.fit(trainer, resume_from_checkpoint="first/checkpoint-4", workers=1, **more)

    lockstep.torch.load(loaded := classifier().model, "out.safetensors")
    assert trainer.state.global_step == 7
    torch.testing.assert_close(loaded.state_dict(), trainer.model.state_dict())


class LogsInLoss(transformers.Trainer):
    def compute_loss(self, model: Any, inputs: Any, **_: Any) -> Any:
        loss = model(**inputs).loss
        self.log({"inner": loss.item()})
        return loss


@pytest.mark.filterwarnings("ignore:the metrics and assertions below will not run")
def test_trial_calls_leave_no_entry_in_the_log() -> None:
    lockstep.torch.fit(trainer := classifier(kind=LogsInLoss, eval_strategy="no", num_train_epochs=1), workers=1, threads=1)
    assert "train_loss" in trainer.state.log_history[-1]
    assert not [entry for entry in trainer.state.log_history if "inner" in entry]
