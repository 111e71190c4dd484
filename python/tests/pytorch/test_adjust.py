"""With adjust, steps are the job's updates and rates are those that it has used, whether its data are fed or fixed."""

import math
import os
import re
from collections.abc import Callable
from itertools import islice
from statistics import mean
from typing import Any

import pytest
import torch
from test_fed_jobs import LOCAL
from test_fed_plans import FAST_LINKS, wide
from test_feeding import seed
from test_trainer import ARGUMENTS, logged, transformers, without_telemetry  # noqa: F401 - a fixture
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, Dataset

import lockstep.torch

pytestmark = pytest.mark.filterwarnings(
    "ignore:scale",
    "ignore:the scaling plan keeps",
    "ignore:adjust has changed the training",
    "error:.*lacks the evaluation results",
    "error:.*has asked to stop",
)

# With these, a plan raises the batch. The script has 24 epochs of 25 batches of 32 records.
# Without workers.min, the planner would keep so short a job on one machine.
PLAN = {"machines": 2, "adjust": True, "overrides": {"workers.min": 2, "scale": FAST_LINKS, "gradients": "int32"}} | LOCAL | {"workers": 2}
RATE, STEPS = 0.002, 600


class Fixed(Dataset):
    epoch = 0

    def __len__(self) -> int:
        return 800

    def __getitem__(self, i: int) -> dict[str, Any]:
        return {"x": torch.full((1, 3), (i + self.epoch) % 7 / 7), "labels": int(i % 7 > 4)}


class Fed(Fixed):
    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch


class Classifier(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        seed()
        self.layers = wide()

    def forward(self, x: Tensor, labels: Tensor) -> dict[str, Tensor]:
        return {"loss": F.cross_entropy(self.layers(x[:, 0]), labels)}


def rising(step: int) -> float:
    """The plan adds no warm-up to this curve."""
    return min((step + 1) / 40, (STEPS - step) / 560)


def falling(step: int) -> float:
    return 1 - step / STEPS


def recipe(module: nn.Module, curve: Callable[[int], float]) -> tuple[torch.optim.SGD, torch.optim.lr_scheduler.LambdaLR]:
    optimizer = torch.optim.SGD(module.parameters(), RATE)
    return optimizer, torch.optim.lr_scheduler.LambdaLR(optimizer, curve)


class Loop:
    """Trains with the batch, rate, length and warm-up that a model's notes name, and checks that this gives the weights of a module."""

    def __init__(self, got: nn.Module, notes: str, data: Fixed, curve: Callable[[int], float]) -> None:
        plan = re.search(r"global_batch (\d+)(?: \(was \d+\))?, lanes \d+, lr (\S+), (\d+) steps .* warmup (\d+)", notes)
        assert plan and int(plan[1]) > 32 and float(plan[2]) > RATE, notes
        size, rate, self.steps, self.warmup = int(plan[1]), float(plan[2]), int(plan[3]), int(plan[4])

        self.per_epoch = len(DataLoader(data, size))
        self.rates = {step: rate * step / self.warmup for step in range(1, self.warmup + 1)}
        self.rates |= {step + 1: rate * curve(self.position(step)) for step in range(self.warmup, self.steps)}
        self.losses: dict[int, float] = {}

        module = Classifier()
        optimizer = torch.optim.SGD(module.parameters())
        while len(self.losses) < self.steps:
            for batch in islice(DataLoader(data, size), self.steps - len(self.losses)):
                step = len(self.losses) + 1
                optimizer.param_groups[0]["lr"] = self.rates[step]
                optimizer.zero_grad()
                (loss := module(**batch)["loss"]).backward()
                optimizer.step()
                self.losses[step] = loss.item()
            data.epoch += isinstance(data, Fed)
        torch.testing.assert_close(got.state_dict(), module.state_dict(), atol=1e-5, rtol=0)

    def position(self, steps: int) -> int:
        """Return how often the script's scheduler has been stepped."""
        return max(steps - self.warmup, 0) * STEPS // (self.steps - self.warmup)


@pytest.mark.parametrize(("data", "curve"), [(Fed, rising), (Fixed, falling), (Fixed, None)])
def test_callbacks_see_the_steps_and_the_rates_of_a_plan(data: type[Fixed], curve: Callable[[int], float] | None) -> None:
    def note(epoch: lockstep.torch.Epoch) -> None:
        seen.append((epoch, scheduler.last_epoch if scheduler else 0))

    module, seen = Classifier(), list[tuple[lockstep.torch.Epoch, int]]()
    optimizer, scheduler = recipe(module, curve) if curve else (torch.optim.SGD(module.parameters(), RATE), None)
    options: dict[str, Any] = {"optimizer": optimizer, "scheduler": scheduler, "scheduler_step": scheduler and "batch", "epochs": 24} | PLAN
    model = lockstep.torch.fit(module, DataLoader(data(), 32), step=lambda batch: module(**batch)["loss"], on_step=note, on_step_every=9, **options)

    loop = Loop(module, model.notes, data(), curve or (lambda _: 1))
    steps = range(9, loop.steps + 1, 9)
    assert (loop.warmup > 9) == (curve is not rising)
    assert [(epoch.number, epoch.step) for epoch, _ in seen] == [((step - 1) // loop.per_epoch + 1, step) for step in steps]
    assert [epoch.lr[0] for epoch, _ in seen] == pytest.approx([loop.rates[step] for step in steps])
    if scheduler:
        assert [position for _, position in seen] == list(map(loop.position, steps))
        assert scheduler.last_epoch == STEPS


def trainer_of(data: Dataset, **more: Any) -> Any:
    own = {"per_device_train_batch_size": 32, "gradient_accumulation_steps": 1, "num_train_epochs": 24, "max_grad_norm": 0}
    own |= {f"{kind}_strategy": "steps" for kind in ("logging", "eval", "save")} | {"logging_steps": 8, "eval_steps": 30, "save_steps": 60}
    module, args = Classifier(), transformers.TrainingArguments("ours", **ARGUMENTS | own | more)
    return transformers.Trainer(module, args, train_dataset=data, eval_dataset=[Fixed()[0]], optimizers=recipe(module, falling))


class Action(transformers.TrainerCallback):
    def __init__(self, step: int, act: Callable[[Any], object]) -> None:
        self._step, self._act = step, act

    def on_evaluate(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if state.global_step >= self._step:
            self._act(control)


def interrupt(_: object) -> None:
    raise KeyboardInterrupt


@pytest.mark.parametrize("data", [Fed, Fixed])
def test_an_interrupted_trainer_follows_a_plan(data: type[Fixed]) -> None:
    trainer = trainer_of(data())
    trainer.add_callback(Action(90, interrupt))
    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(trainer, checkpoint_dir="checkpoints", **PLAN)

    log, evaluate = (math.ceil(n * trainer.state.max_steps / STEPS) for n in (8, 30))
    interrupted = trainer.state.global_step
    trainer = trainer_of(data())
    for checkpoint in (True, f"ours/checkpoint-{2 * evaluate}"):
        with pytest.raises(lockstep.InvalidJob, match=r"checkpoint-\d+.*used adjust.*without resume_from_checkpoint"):
            lockstep.torch.fit(trainer, resume_from_checkpoint=checkpoint, **PLAN)
    with pytest.warns(UserWarning, match=f"adjust has changed .* in place of the Trainer's {STEPS} steps"):
        model = lockstep.torch.fit(trainer, checkpoint_dir="checkpoints", **PLAN)

    loop = Loop(trainer.model, model.notes, data(), falling)
    last, logs = loop.steps, [step for step in range(log, loop.steps + 1, log) if not -evaluate < step - interrupted < log]  # the others may span the interruption
    assert trainer.state.global_step == trainer.state.max_steps == last
    assert trainer.state.epoch == pytest.approx(last / loop.per_epoch)
    assert trainer.lr_scheduler.last_epoch == STEPS
    assert [logged(trainer, "learning_rate")[step] for step in logs] == pytest.approx([loop.rates[step] for step in logs])
    assert [logged(trainer, "loss")[step] for step in logs] == pytest.approx([mean(loop.losses[step - i] for i in range(log)) for step in logs], rel=1e-4)
    assert list(logged(trainer, "eval_loss")) == [*range(evaluate, last, evaluate), last]
    assert set(os.listdir("ours")) == {f"checkpoint-{step}" for step in [*range(2 * evaluate, last, 2 * evaluate), last]}


def test_an_unfinished_trainer_counts_the_steps_of_its_plan() -> None:
    trainer = trainer_of(Fixed())
    trainer.add_callback(Action(90, interrupt))
    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(trainer, checkpoint_dir="checkpoints", **PLAN)

    again = trainer_of(Fixed())
    lockstep.torch.fit(again, checkpoint_dir="checkpoints", unfinished=True, **PLAN)
    assert again.state.global_step < again.state.max_steps == trainer.state.max_steps < STEPS


def test_a_trainer_can_stop_after_more_epochs_than_its_own() -> None:
    def stop(control: Any) -> None:
        control.should_training_stop = trainer.state.epoch > 24

    trainer = trainer_of(Fed(), eval_strategy="epoch", save_strategy="no")
    trainer.add_callback(Action(0, stop))
    model = lockstep.torch.fit(trainer, **PLAN)
    assert trainer.state.epoch == 25 and model._steps == trainer.state.global_step < trainer.state.max_steps


def test_a_resumed_trainer_keeps_its_recipe() -> None:
    theirs = trainer_of(Fixed(), num_train_epochs=3, save_steps=25)
    theirs.train()
    ours = trainer_of(Fixed(), num_train_epochs=3, save_strategy="no")
    with pytest.warns(UserWarning, match="adjust has no effect with resume_from_checkpoint"):
        lockstep.torch.fit(ours, resume_from_checkpoint="ours/checkpoint-25", set="name=resumed", **PLAN)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=1e-5, rtol=0)


class Growing(Fed):
    def __getitem__(self, i: int) -> dict[str, Any]:
        record = super().__getitem__(i)
        return record | {"x": record["x"].repeat(1 + (self.epoch > 19), 1)}


@pytest.mark.filterwarnings("ignore:adjust has no effect from now on")
def test_a_trainer_counts_its_own_steps_in_a_further_job() -> None:
    trainer = trainer_of(Growing(), save_steps=540)
    lockstep.torch.fit(trainer, **PLAN)

    later = {step: rate for step, rate in logged(trainer, "learning_rate").items() if step > 500}
    assert later == pytest.approx({step: RATE * falling(step - 1) for step in range(504, STEPS + 1, 8)})
    assert [step for step in logged(trainer, "eval_loss") if step > 300] == [510, 540, 570, 600]
    assert (trainer.state.global_step, trainer.state.epoch, trainer.lr_scheduler.last_epoch) == (STEPS, 24, STEPS)
    assert "lockstep_plan.json" not in os.listdir("ours/checkpoint-540")


@pytest.mark.parametrize(
    ("flags", "message"),
    [({"machines": "all"}, 'add cluster="joined"'), ({"adjust": True}, "adjust= .* add machines=8"), ({"network": "1Gbit"}, "network= .* add machines=8")],
)
def test_a_plan_names_the_argument_that_it_lacks(flags: dict[str, Any], message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        lockstep.torch.fit(trainer_of(Fixed()), **flags)
    with pytest.raises(lockstep.InvalidJob, match=message):
        lockstep.train("table.csv", "label", **flags)
