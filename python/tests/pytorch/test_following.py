"""fit follows what callbacks change, as PyTorch's loop does, and a killed script continues to the same hash."""

import csv
import json
import os
import random
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from cluster import TIMEOUT, Cluster
from recipes import RECIPES, Script, X, Y, deviation, in_epoch
from test_trainer import ARGUMENTS, assert_same, classifier, logged, transformers, without_telemetry  # noqa: F401 - a fixture
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

import lockstep.torch
from lockstep.torch import _epochs, _job, _script
from lockstep.torch._capture._variables import Snapshot

LOCAL = {"workers": 1, "threads": 1}


def killed(*script: object) -> None:
    """Run this file in a new process, which must die by kill."""
    env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    assert subprocess.run([sys.executable, __file__, *map(str, script)], env=env, timeout=5 * TIMEOUT, check=False).returncode == -signal.SIGKILL


def kill(*_: object) -> None:
    os.kill(os.getpid(), signal.SIGKILL)


@pytest.mark.parametrize("name", RECIPES)
def test_a_recipe_follows_pytorch(name: str) -> None:
    script = Script(RECIPES[name])
    script.fit()
    assert not list(Path().glob("step-*.pt"))
    assert deviation(script, RECIPES[name]) < 1e-3


def shuffled(name: str) -> Script:
    script = Script(RECIPES[name])
    script.loader = DataLoader(script.data, 8, shuffle=True)
    script.body[2] = nn.Dropout(0.2)
    return script


def at(number: int, action: Callable[[], object]) -> Callable[[Any], object]:
    return lambda epoch: action() if epoch.number == number else None


@pytest.mark.parametrize(("name", "epoch"), [("plateau", 3), ("new_optimizer", 4), ("new_group", 3), ("larger_records", 3), ("stronger_augmentation", 3)])
def test_a_killed_script_continues_to_the_same_hash(name: str, epoch: int) -> None:
    want, seen = shuffled(name).fit(at(0, kill), runs="none").weights_sha256, list[int]()
    killed("script", name, epoch)

    assert shuffled(name).fit(lambda e: seen.append(e.number), checkpoint_dir="store").weights_sha256 == want
    assert seen == list(range(epoch, 5)) and not os.listdir("store")


def test_an_interruption_takes_the_changes_back() -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    script = Script(RECIPES["new_group"])
    with pytest.raises(KeyboardInterrupt):
        script.fit(at(3, interrupt))
    assert script.weights().equal(Script(RECIPES["new_group"]).weights())
    assert len(script.optimizer.param_groups) == 1 and not script.body[0].weight.requires_grad

    script.fit()
    assert deviation(script, RECIPES["new_group"]) < 1e-3


@pytest.mark.parametrize("overrides", [{}, {"shuffle": "lane"}], ids=str)
def test_a_new_rate_keeps_the_order_the_noise_the_capture_and_the_curve(overrides: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    want, got, captures = shuffled("validation"), shuffled("validation"), list[object]()
    want.fit(overrides=overrides, runs="none")

    capture = _job.Job._capture
    monkeypatch.setattr(_job.Job, "_capture", lambda job: captures.append(job) or capture(job))
    got.on_step = lambda step: got.optimizer.param_groups[0].update(lr=0.1 + 1e-9 * (step >= 8))
    got.fit(overrides=overrides, runs="runs")
    torch.testing.assert_close(got.weights(), want.weights(), atol=1e-5, rtol=0)
    assert len(captures) == 1

    (run,) = Path("runs").glob("sequential-*")
    assert_one_curve(run)


def assert_one_curve(run: Path) -> None:
    assert [int(row["global_step"]) for row in csv.DictReader((run / "steps.csv").read_text().splitlines())] == list(range(1, 25))
    assert [(e["epoch"], e["global_step"]) for e in json.loads((run / "epochs.json").read_text())] == [(0, 6), (1, 12), (2, 18), (3, 24)]


def test_a_job_that_a_killed_script_has_left_ends_with_its_successor(plain_cluster: Cluster) -> None:
    address = plain_cluster.addresses["c1"]
    killed("handover", address)
    assert shuffled("unfreezing").fit(cluster=address).weights_sha256 == shuffled("unfreezing").fit().weights_sha256
    with plain_cluster.client() as client:
        first, second = client.jobs()[-2:]
        assert (first.state, second.state) == ("cancelled", "succeeded")
        assert any(f"continues {first.id} after step 12" in event.message for event in client.job(second.id).logs())


@pytest.mark.parametrize("mode", [True, False])
def test_a_mode_that_is_left_on_is_followed_with_a_warning(mode: bool) -> None:
    script = Script(RECIPES["freezing_the_norm"])
    script.module.train(mode)
    with pytest.warns(UserWarning) as said:
        script.fit()
    texts = " ".join(str(warning.message) for warning in said)
    assert "the mode of module.0.1 to eval after epoch 2" in texts and ("the module is in eval mode" in texts) != mode
    assert deviation(script, RECIPES["freezing_the_norm"]) < 1e-3


def test_a_callback_that_ends_in_train_keeps_a_frozen_norm_and_the_hash() -> None:
    def train(name: str) -> str:
        script = Script(RECIPES[name])
        script.body[1].eval()
        return script.fit().weights_sha256

    with pytest.warns(UserWarning, match="module.0.1 stays in eval mode"):
        assert train("validation") == train("frozen_norm")


def test_a_step_sees_only_true_values() -> None:
    def step(batch: tuple[Tensor, Tensor]) -> Tensor:
        nonlocal running_loss, calls
        loss = F.cross_entropy(module(batch[0]), batch[1])
        running_loss += loss.item()
        calls += 1
        labels.extend(batch[1].tolist())
        print(calls, loss.item(), file=log, flush=True)
        with open(f"call-{calls}", "w"):
            pass
        return loss

    running_loss, calls, labels = 0.0, 0, list[int]()
    module = nn.Sequential(nn.Flatten(), nn.Linear(16, 2))
    nn.init.zeros_(module[1].weight), nn.init.zeros_(module[1].bias)
    with open("log", "w") as log, pytest.warns(UserWarning, match="running_loss.*not be updated.* 8 records.*train_loss"):
        lockstep.torch.save("job", module, DataLoader(TensorDataset(X, Y), 8), step=step, optimizer=torch.optim.SGD(module.parameters()), epochs=9)

    assert (round(running_loss, 4), calls, len(labels), set(labels)) == (0.6931, 1, 8, {0, 1})  # of one true call
    assert {round(float(line.split()[1]), 4) for line in Path("log").read_text().splitlines()} == {0.6931}
    assert {file.name for file in Path().glob("call-*")} == {"call-1", "call-2", "call-3"}


def test_a_few_corrected_labels_are_followed() -> None:
    def correcting(s: Script) -> None:
        labels = Y.clone()
        s.loader = DataLoader(TensorDataset(X, labels), 8)
        s.on_epoch = in_epoch(2, lambda: labels[2].sub_(1).abs_())  # the 32 probed records lack it

    script = Script(correcting)
    with pytest.warns(UserWarning, match="changed the training data"):
        script.fit()
    assert deviation(script, correcting) < 1e-3


class OwnSwitch(nn.Sequential):
    def train(self, mode: bool = True) -> OwnSwitch:
        super().train(mode)
        self[0].train(mode)
        return self


def test_what_only_serves_an_evaluation_keeps_the_hash() -> None:
    def train(evaluates: bool) -> str:
        script = Script(RECIPES["validation"])
        script.module, loaders = OwnSwitch(*script.module), {"present": script.loader, "train": script.loader}
        script.on_epoch = lambda _: evaluates and (script.module.eval(), script.body.eval(), loaders.update(present=[(X, 1 - Y)]))
        return script.fit().weights_sha256

    with pytest.warns(UserWarning, match="original data, because another variable"), pytest.warns(UserWarning, match="submodule .*fit ignores that"):
        assert train(True) == train(False)


def test_an_error_restores_a_frozen_tensor() -> None:
    script = Script(RECIPES["unfreezing"])
    first = script.weights()
    with pytest.raises(ZeroDivisionError):
        script.fit(lambda epoch: script.body[0].weight.data.mul_(1 / (epoch.number - 2)))
    assert script.weights().equal(first)


@pytest.mark.filterwarnings("ignore:.*will not be updated during the training")
def test_a_trial_that_needs_a_file_or_a_random_flag_is_named() -> None:
    def step(batch: Any) -> Tensor:
        state["calls"] += 1
        os.listdir()
        return plain(batch) * (1 + (state["calls"] > 9))

    def logs(batch: Any) -> Tensor:
        state["calls"] += 1
        print(state["calls"], os.listdir())
        return plain(batch)

    def switch(on: bool) -> None:
        flags.double = on

    def rarely(batch: Any) -> Tensor:
        switch(generator.random() < 0.05)
        return plain(batch) * (1 + flags.double)

    script, state, flags, generator = Script(RECIPES["validation"]), {"calls": 0}, SimpleNamespace(double=False), random.Random(0)
    plain, options = script.step, {"optimizer": script.optimizer, "epochs": 9}
    with pytest.warns(UserWarning, match="could not check whether the loss depends on a counter.*no access to files"):
        lockstep.torch.save("job", script.module, script.loader, step=logs, **options)
    with pytest.warns(UserWarning, match="could not check"), pytest.raises(lockstep.InvalidJob, match="(?s)seems to depend on a counter.*no access to files.*> 9"):
        lockstep.torch.save("other", script.module, script.loader, step=step, **options)
    with pytest.raises(lockstep.InvalidJob, match="draws from random"):
        lockstep.torch.save("other", script.module, script.loader, step=rarely, **options)


def test_the_generators_of_callbacks_are_restored_and_lost_variables_named() -> None:
    def create() -> tuple[dict[str, Any], _script.Script, Snapshot]:
        own = {"count": 0, "python": random.Random(0), "numpy": np.random.default_rng(0), "old": np.random.RandomState(0)}
        snapshot = Snapshot({"callback": {"own": own}})
        return own, _script.Script(snapshot, {}), snapshot

    def draw(own: dict[str, Any]) -> list[float]:
        return [own[name].random() for name in ("python", "numpy", "old")]

    own, script, snapshot = create()
    own.update(count=len(draw(own)), rule=lambda: 1)
    script.note(snapshot.changes(), decisive=False)

    again, restored, _ = create()
    with pytest.warns(UserWarning, match="'rule'. could not be saved"):
        restored.restore(script.dump())
    assert again["count"] == 3 and draw(again) == draw(own)


def averaging(s: Script) -> None:
    cosine, swa = torch.optim.lr_scheduler.CosineAnnealingLR(s.optimizer, 4), torch.optim.swa_utils.SWALR(s.optimizer, 0.01, 1)
    s.on_epoch = lambda epoch: (swa if epoch > 2 else cosine).step()


@pytest.mark.filterwarnings("error:.*optimizer.step")
def test_a_callback_may_step_its_own_schedulers() -> None:
    script = Script(averaging)
    script.fit()
    assert deviation(script, averaging) < 1e-3


@pytest.mark.parametrize("name", ["on_epoch", "on_step"])
def test_a_forgotten_scheduler_is_named(name: str) -> None:
    script = Script(RECIPES["checkpoints"])
    forgotten, script.scheduler = script.scheduler, None
    callbacks = {"on_epoch": None, name: lambda _: forgotten.state_dict()} | ({"on_step_every": 9} if name == "on_step" else {})
    with pytest.warns(UserWarning, match="StepLR scheduler has had no effect"):
        script.fit(**callbacks)


def test_a_new_hook_is_named() -> None:
    script = Script(RECIPES["validation"])
    with pytest.warns(UserWarning, match="hook on module.1.weight"):
        script.fit(at(1, lambda: script.head.weight.register_hook(torch.zeros_like)), epochs=2)


def test_the_loss_of_an_epoch_covers_all_its_jobs() -> None:
    def losses(rate: float) -> list[float]:
        script, seen = Script(RECIPES["validation"]), list[float]()
        script.loader = DataLoader(script.data, 9)  # the last batch is short
        script.on_step = lambda _: script.optimizer.param_groups[0].update(lr=rate)
        script.fit(lambda epoch: seen.append(epoch.metrics["train_loss"]), epochs=2)
        return seen

    assert losses(0.1 + 1e-9) == pytest.approx(losses(0.1), rel=1e-5)


def test_frequent_callbacks_seldom_run_the_step_but_are_followed(monkeypatch: pytest.MonkeyPatch) -> None:
    def on_step(epoch: Any) -> None:
        calls[epoch.step] = len(traces)
        factors["loss"] = 2 if epoch.step >= 5 else 1

    script, factors, calls, traces = Script(RECIPES["validation"]), {"loss": 1}, dict[int, int](), list[object]()
    vars(script.data)["options"] = factors  # as one object often serves the data and the step
    plain, difference = script.step, _job.Job.difference
    monkeypatch.setattr(_job.Job, "difference", lambda job: traces.append(job) or difference(job))
    with pytest.warns(UserWarning, match="a value that the loss reads.*after step 5"):
        script.fit(step=lambda batch: plain(batch) * factors["loss"], on_step=on_step, on_step_every=1, epochs=1)
    assert calls[5] == calls[2]


def test_a_call_that_lacks_the_variables_of_its_job_warns() -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    seen = list[int]()
    with pytest.raises(KeyboardInterrupt):
        Script(RECIPES["validation"]).fit(lambda e: seen.append(e.number) or at(3, interrupt)(e), checkpoint_dir="store")
    (note,) = Path("store").glob("*.note")
    note.unlink()
    with pytest.warns(UserWarning, match="after epoch 3.*no saved state"):
        Script(RECIPES["validation"]).fit(lambda e: seen.append(e.number), checkpoint_dir="store")


@pytest.mark.filterwarnings("error:.*no saved state of your callbacks")
def test_a_call_whose_callbacks_had_changed_nothing_lacks_nothing() -> None:
    with pytest.raises(ZeroDivisionError):
        Script(RECIPES["validation"]).fit(lambda e: 1 / (e.number - 2), checkpoint_dir="store")
    (script := Script(RECIPES["plateau"])).fit(checkpoint_dir="store")
    assert not os.listdir("store") and script.optimizer.param_groups[0]["lr"] < 0.1


@pytest.mark.filterwarnings("ignore:.*will not be updated during the training")
def test_a_step_that_differs_without_its_file_is_not_refused() -> None:
    def step(batch: Any) -> Tensor:
        factor = 1.0
        with suppress(OSError), open("factor") as file:
            factor = float(file.read())
        losses.append((loss := script.step(batch) * factor).item())
        return loss

    script, losses = Script(RECIPES["validation"]), list[float]()
    Path("factor").write_text("2")
    with pytest.warns(UserWarning, match="could not check .*another loss .*no access to files"):
        lockstep.torch.save("job", script.module, script.loader, step=step, optimizer=script.optimizer, epochs=2)


@pytest.mark.filterwarnings("ignore:.*will not be updated during the training")
@pytest.mark.parametrize("first", [np.int64(0), np.array(0), []], ids=["NumPy", "array", "list"])
def test_any_counter_that_the_loss_follows_is_refused(first: Any) -> None:
    def step(batch: Any) -> Tensor:
        state["calls"] += [0] if isinstance(first, list) else 1
        return script.step(batch) * (2 if max(np.sum(state["calls"]), np.size(state["calls"])) > 50 else 1)

    script, state = Script(RECIPES["validation"]), {"calls": first}
    with pytest.raises(lockstep.InvalidJob, match="changes during the training"):
        lockstep.torch.save("job", script.module, script.loader, step=step, optimizer=script.optimizer, epochs=20)


def test_a_write_to_a_large_tensor_is_seen() -> None:
    snapshot = Snapshot({"data": {"x": (x := torch.zeros(1 << 21))}})
    assert not snapshot.changes()
    x[1] = 1
    assert [variable.name for variable in snapshot.changes()] == ["x"]


def test_the_next_loader_of_a_list_is_followed() -> None:
    def in_stages(s: Script) -> None:
        loaders = [s.loader, DataLoader(s.data, 16)]
        s.on_epoch = in_epoch(2, lambda: setattr(s, "loader", loaders[1]))

    (script := Script(in_stages)).fit()
    assert deviation(script, in_stages) < 1e-3


class Thawing(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.body, self.frozen = Script(RECIPES["validation"]).module, True

    def train(self, mode: bool = True) -> Thawing:
        super().train(mode)
        self.body.train(mode and not self.frozen)
        return self

    def forward(self, inputs: Tensor, labels: Tensor) -> dict[str, Tensor]:
        return {"loss": F.cross_entropy(self.body(inputs), labels)}


class Thaw(transformers.TrainerCallback):
    def on_epoch_end(self, *_: Any, model: Thawing, **__: Any) -> None:
        model.frozen = False
        model.body[0][1].eval()  # the next step undoes it


def test_a_trainer_gets_the_modes_of_its_models_own_train() -> None:
    def create() -> Any:
        args = transformers.TrainingArguments("out", **ARGUMENTS | {"eval_strategy": "no", "save_strategy": "no", "gradient_accumulation_steps": 1})
        return transformers.Trainer(Thawing(), args, train_dataset=[{"inputs": x, "labels": y} for x, y in zip(X, Y, strict=True)], callbacks=[Thaw()])

    (theirs := create()).train()
    lockstep.torch.fit(ours := create(), **LOCAL)
    assert_same(ours, theirs)


class Loosening(transformers.TrainerCallback):
    def on_epoch_end(self, args: Any, *_: Any, **__: Any) -> None:
        args.max_grad_norm = 1.0


def loosening(folder: str) -> Any:
    trainer = classifier(folder, optim="sgd", learning_rate=0.3)
    trainer.add_callback(Loosening())
    return trainer


class Replacing(transformers.TrainerCallback):
    def __init__(self, trainer: Any) -> None:
        self.trainer = trainer

    def on_epoch_end(self, _args: Any, state: Any, _control: Any, **_: Any) -> None:
        if state.global_step == 3:
            self.trainer.optimizer = torch.optim.SGD(self.trainer.model.parameters(), 0.3)
            self.trainer.lr_scheduler = torch.optim.lr_scheduler.StepLR(self.trainer.optimizer, 2, 0.5)


def replacing(folder: str) -> Any:
    trainer = classifier(folder)
    trainer.add_callback(Replacing(trainer))
    return trainer


def on_plateaus(folder: str) -> Any:
    return classifier(folder, lr_scheduler_type="reduce_lr_on_plateau", lr_scheduler_kwargs={"patience": 0, "threshold": 0.9}, num_train_epochs=4)


@pytest.mark.parametrize(("create", "epoch"), [(replacing, 0), (replacing, 1), (replacing, 2), (loosening, 2), (on_plateaus, 3)])
def test_a_killed_trainer_keeps_its_change(create: Callable[[str], Any], epoch: int) -> None:
    theirs = create("theirs")
    theirs.train()
    killed("trainer", create.__name__, epoch)

    lockstep.torch.fit(ours := create("ours"), on_epoch=at(0, kill), **LOCAL)
    assert_same(ours, theirs)
    assert logged(ours, "learning_rate") == pytest.approx(logged(theirs, "learning_rate"))


@pytest.mark.parametrize("is_fed", [False, True])
def test_a_resumed_trainer_ends_on_the_weights_of_the_whole_run(is_fed: bool) -> None:
    def weights(folder: str, checkpoint: str | None = None) -> Any:
        trainer = classifier(folder, train_sampling_strategy="random", save_strategy="steps", save_steps=4, eval_strategy="no")
        trainer.model.dropout.p = 0.3
        if is_fed:
            collate = trainer.data_collator
            trainer.data_collator = lambda records: {**collate(records), "labels": torch.randint(2, [len(records)])}
        lockstep.torch.fit(trainer, resume_from_checkpoint=checkpoint, **LOCAL)
        assert (trainer.state.global_step, trainer.state.epoch) == (9, 3)
        return trainer.model.state_dict()

    want = weights("whole")
    torch.testing.assert_close(weights("second", "whole/checkpoint-4"), want, atol=1e-5, rtol=0)
    torch.testing.assert_close(weights("third", "second/checkpoint-8"), want, atol=1e-5, rtol=0)


if __name__ == "__main__":  # the scripts that are killed
    match sys.argv[1:]:
        case ["script", name, number]:
            shuffled(name).fit(at(int(number), kill), checkpoint_dir="store")
        case ["handover", address]:
            vars(_epochs)["say"] = kill  # between saving the change and telling the job
            shuffled("unfreezing").fit(cluster=address)
        case ["trainer", name, number]:
            if number == "0":  # between saving the change and the Trainer's log
                vars(_epochs)["say"] = kill
            lockstep.torch.fit(globals()[name]("ours"), on_epoch=at(int(number), kill), **LOCAL)
