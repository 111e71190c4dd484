"""A Trainer whose data differ from epoch to epoch."""

import os
from statistics import mean
from typing import Any

import pytest
import torch
from test_fed_plans import JOINING, RATE, Classifier, Moving, curve, follow_plan, recipe
from test_trainer import ARGUMENTS, classifier, logged, transformers, without_telemetry  # noqa: F401 - a fixture

import lockstep.torch


class Growing(torch.utils.data.Dataset):
    """One text is longer in the seventh epoch."""

    def __init__(self) -> None:
        self.epoch = 0

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def __len__(self) -> int:
        return 24

    def __getitem__(self, i: int) -> dict[str, Any]:
        length = 12 if (self.epoch, i) == (6, 13) else 3 + i % 4
        return {"input_ids": [2 + (i + j + self.epoch) % 13 for j in range(length)], "label": i % 2}


@pytest.mark.parametrize("draws", [None, 8])
def test_a_late_long_text_follows_the_trainer(draws: int | None, capsys: pytest.CaptureFixture[str]) -> None:
    def create(folder: str) -> Any:
        trainer = classifier(folder, num_train_epochs=8, gradient_accumulation_steps=1, save_strategy="no")
        trainer.train_dataset = Growing()
        return trainer

    theirs = create("theirs")
    theirs.train()

    ours = create("ours")
    lockstep.torch.fit(ours, draws=draws, workers=1, threads=1)
    assert ("another job continues the training after step 39" in capsys.readouterr().err) == (draws is None)

    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)
    assert (ours.state.global_step, ours.state.epoch) == (48, 8)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")
    assert logged(ours, "eval_loss") == pytest.approx(logged(theirs, "eval_loss"), rel=1e-4)


@pytest.mark.filterwarnings("ignore:scale", "error:.*lacks its evaluations", "error:.*has asked to stop")
def test_a_trainer_counts_the_batches_that_a_plan_joins() -> None:
    more = {"per_device_train_batch_size": 32, "gradient_accumulation_steps": 1, "num_train_epochs": 24, "max_grad_norm": 0, "save_total_limit": 1}
    more |= {f"{kind}_strategy": "steps" for kind in ("logging", "eval", "save")} | {"logging_steps": 40, "eval_steps": 30, "save_steps": 30}
    module, seen = Classifier(), list[int]()
    args = transformers.TrainingArguments("ours", **ARGUMENTS | more)
    trainer = transformers.Trainer(module, args, train_dataset=Moving(), eval_dataset=[Moving()[0]], optimizers=recipe(module))
    model = lockstep.torch.fit(trainer, overrides=JOINING, on_step=lambda epoch: seen.append(epoch.step), on_step_every=45, workers=1, threads=1)

    losses = follow_plan(module, model.notes)
    steps, last = list(losses), max(losses)
    assert trainer.state.global_step == trainer.state.max_steps == last > 600
    assert seen == steps[44::45]

    logs = range(40, last + 1, 40)
    assert logged(trainer, "loss") == pytest.approx({at: mean(losses[step] for step in steps if at - 40 < step <= at) for at in logs}, rel=1e-4)
    assert logged(trainer, "learning_rate") == pytest.approx({at: RATE * curve((at - 1) * 600 // last) for at in logs})

    waits = {*steps[29::30], *seen, *range(25, last, 25), last}
    assert logged(trainer, "eval_loss").keys() == {min(wait for wait in waits if wait >= due) for due in [*range(30, last, 30), last]}
    assert os.listdir("ours") == [f"checkpoint-{last}"]
