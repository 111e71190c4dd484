"""Thirty ordinary callbacks and steps, after the tutorials of PyTorch, torchvision, timm and nanoGPT.

Each sets up a Script. As a program, this file prints what the package on the path makes of each, also that of an earlier release.
"""

import copy
import csv
import logging
import random
import sys
import time
import warnings
from collections.abc import Callable
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn, optim
from torch.nn import functional as F
from torch.optim import lr_scheduler, swa_utils
from torch.utils.data import DataLoader, Dataset

import lockstep.torch

EPOCHS = 4
X = torch.randn(48, 2, 8, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0].mean(1) > 0).long()


class Signals(Dataset):
    def __init__(self) -> None:
        self.size, self.noise, self.split = 6, 0.0, "train"

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> tuple[Tensor, Tensor]:
        x = X[i, :, : self.size] * (1 if self.split == "train" else -1)
        return x + self.noise * torch.randn(x.shape) if self.noise else x, Y[i]


class Script:
    """Its callbacks get the number of the epoch, or of every fourth step."""

    def __init__(self, recipe: Callable[[Script], None]) -> None:
        torch.manual_seed(0)
        random.seed(0)
        body = nn.Sequential(nn.Conv1d(2, 4, 3, bias=False), nn.BatchNorm1d(4), nn.Tanh(), nn.AdaptiveAvgPool1d(1), nn.Flatten())
        self.body, self.head = body, nn.Linear(4, 2)
        self.module, self.data = nn.Sequential(body, self.head), Signals()
        self.loader: Any = DataLoader(self.data, 8)
        self.optimizer: Any = optim.SGD(self.module.parameters(), 0.1, momentum=0.9)
        self.scheduler: Any = None
        self.step: Callable[[Any], Tensor] = lambda batch: F.cross_entropy(self.module(batch[0]), batch[1])
        self.on_epoch: Callable[[int], object] = lambda _: None
        self.on_step: Callable[[int], object] | None = None
        recipe(self)

    def score(self) -> float:
        with torch.no_grad():
            loss = F.cross_entropy(self.module.eval()(X), Y).item()
        self.module.train()
        return loss

    def loop(self) -> None:
        step = 0
        for epoch in range(1, EPOCHS + 1):
            for batch in self.loader:
                self.optimizer.zero_grad()
                self.step(batch).backward()
                self.optimizer.step()
                step += 1
                if self.on_step and step % 4 == 0:
                    self.on_step(step)
            if self.scheduler:
                self.scheduler.step()
            self.on_epoch(epoch)

    def fit(self, also: Callable[[Any], object] = lambda _: None, **more: Any) -> lockstep.Model:
        """also is called before on_epoch."""

        def on_epoch(epoch: Any) -> None:
            also(epoch)
            self.on_epoch(epoch.number)

        if on_step := self.on_step:
            more |= {"on_step": lambda epoch: on_step(epoch.step), "on_step_every": 4}
        if self.scheduler:
            more |= {"scheduler": self.scheduler, "scheduler_step": "epoch"}
        more = {"step": self.step, "optimizer": self.optimizer, "epochs": EPOCHS, "on_epoch": on_epoch} | more
        return lockstep.torch.fit(self.module, self.loader, **({} if "cluster" in more else {"workers": 1, "threads": 1}) | more)

    def weights(self) -> Tensor:
        return nn.utils.parameters_to_vector(self.module.parameters()).detach()


RECIPES: dict[str, Callable[[Script], None]] = {}


def recipe(function: Callable[[Script], None]) -> Callable[[Script], None]:
    RECIPES[function.__name__] = function
    return function


def in_epoch(number: int, *actions: Callable[[], object]) -> Callable[[int], object]:
    return lambda epoch: [action() for action in actions if epoch == number]


@recipe
def validation(s: Script) -> None:
    s.on_epoch = lambda _: print(s.score())


@recipe
def best_weights(s: Script) -> None:
    best: dict[str, Any] = {"loss": 9}
    s.on_epoch = lambda _: best.update(loss=s.score(), weights=copy.deepcopy(s.module.state_dict())) if s.score() < best["loss"] else None


@recipe
def checkpoints(s: Script) -> None:
    s.scheduler = lr_scheduler.StepLR(s.optimizer, 2)
    s.on_epoch = lambda epoch: torch.save([x.state_dict() for x in (s.module, s.optimizer, s.scheduler)], f"{epoch}.pt")


@recipe
def averaged_model(s: Script) -> None:
    average = swa_utils.AveragedModel(s.module)
    s.on_epoch = lambda _: (average.update_parameters(s.module), swa_utils.update_bn(s.loader, average))


@recipe
def swapped_weights(s: Script) -> None:
    def evaluate(_: int) -> None:
        own = copy.deepcopy(s.module.state_dict())
        s.module.load_state_dict(first)
        s.score()
        s.module.load_state_dict(own)

    first, s.on_epoch = copy.deepcopy(s.module.state_dict()), evaluate


@recipe
def frozen_norm(s: Script) -> None:
    s.body[1].eval()
    s.on_epoch = lambda _: (s.score(), s.body[1].eval())


@recipe
def saliency(s: Script) -> None:
    s.on_epoch = lambda _: (s.module.eval()(X.clone().requires_grad_()).sum().backward(), s.module.train())


@recipe
def activation_hook(s: Script) -> None:
    seen: list[Tensor] = []
    s.on_epoch = lambda _: (handle := s.body.register_forward_hook(lambda _, __, y: seen.append(y)), s.score(), handle.remove())


@recipe
def split_and_back(s: Script) -> None:
    s.on_epoch = lambda _: (setattr(s.data, "split", "test"), list(s.loader), setattr(s.data, "split", "train"))


@recipe
def table_of_scores(s: Script) -> None:
    def write(step: int) -> None:
        with open("scores.csv", "a") as file:
            csv.writer(file).writerow([step, s.score(), time.time()])

    s.on_step = write


@recipe
def running_loss(s: Script) -> None:
    total, count = 0.0, 0

    def step(batch: Any) -> Tensor:
        nonlocal total, count
        loss = F.cross_entropy(s.module(batch[0]), batch[1])
        total += loss.item() * len(batch[1])
        count += len(batch[1])
        return loss

    def report(_: int) -> None:
        nonlocal total, count
        print(total / count)
        total, count = 0.0, 0

    s.step, s.on_epoch = step, report


class AverageMeter:
    total, count = 0.0, 0

    def update(self, value: float) -> None:
        self.total += value
        self.count += 1


@recipe
def average_meter(s: Script) -> None:
    def step(batch: Any) -> Tensor:
        loss = F.cross_entropy(s.module(batch[0]), batch[1])
        meter.update(loss.item())
        return loss

    meter, s.step, s.on_epoch = AverageMeter(), step, lambda _: print(meter.total / meter.count)


@recipe
def collected_labels(s: Script) -> None:
    def step(batch: Any) -> Tensor:
        scores = s.module(batch[0])
        pairs.extend(zip(scores.argmax(1).tolist(), batch[1].tolist(), strict=False))
        return F.cross_entropy(scores, batch[1])

    pairs: list[tuple[int, int]] = []
    s.step, s.on_epoch = step, lambda _: (np.eye(2)[np.array(pairs)], pairs.clear())


@recipe
def logging_at_random(s: Script) -> None:
    def step(batch: Any) -> Tensor:
        loss = F.cross_entropy(s.module(batch[0]), batch[1])
        if generator.random() < 0.3:
            logging.getLogger("train").info("loss %f", loss.item())
        return loss

    generator, s.step = np.random.default_rng(0), step


@recipe
def saving_by_count(s: Script) -> None:
    def step(batch: Any) -> Tensor:
        state["step"] += 1
        if state["step"] % 6 == 0:
            torch.save(s.module.state_dict(), f"step-{state['step']}.pt")
        return F.cross_entropy(s.module(batch[0]), batch[1])

    state, s.step = {"step": 0}, step


@recipe
def plateau(s: Script) -> None:
    scheduler = lr_scheduler.ReduceLROnPlateau(s.optimizer, patience=1, threshold=0.9)
    s.on_epoch = lambda _: scheduler.step(s.score())


@recipe
def rate_by_hand(s: Script) -> None:
    s.on_epoch = lambda epoch: s.optimizer.param_groups[0].update(lr=0.1 * 0.5 ** (epoch // 2))


@recipe
def rate_within_epochs(s: Script) -> None:
    s.on_step = lambda step: s.optimizer.param_groups[0].update(lr=0.1 if step < 8 else 0.03)


@recipe
def unfreezing(s: Script) -> None:
    s.body.requires_grad_(False)
    s.optimizer = optim.Adam(s.module.parameters(), 0.01)
    s.on_epoch = in_epoch(2, s.body.requires_grad_)


@recipe
def new_group(s: Script) -> None:
    s.body.requires_grad_(False)
    s.optimizer = optim.AdamW(s.head.parameters(), 0.01)
    s.scheduler = lr_scheduler.StepLR(s.optimizer, 1, 0.8)
    s.on_epoch = in_epoch(1, s.body.requires_grad_, lambda: s.optimizer.add_param_group({"params": s.body.parameters(), "lr": 0.003}))


@recipe
def new_optimizer(s: Script) -> None:
    def replace() -> None:
        s.optimizer = optim.Adam(s.module.parameters(), 0.01)
        s.scheduler = lr_scheduler.CosineAnnealingLR(s.optimizer, 3)

    s.scheduler, s.on_epoch = lr_scheduler.StepLR(s.optimizer, 1, 0.9), in_epoch(2, replace)


@recipe
def freezing_the_norm(s: Script) -> None:
    s.on_epoch = in_epoch(2, s.body[1].eval)


@recipe
def larger_records(s: Script) -> None:
    s.on_epoch = in_epoch(2, lambda: setattr(s.data, "size", 8))


@recipe
def stronger_augmentation(s: Script) -> None:
    s.data.noise = 0.1
    s.on_epoch = in_epoch(2, lambda: setattr(s.data, "noise", 0.5))


@recipe
def larger_batches(s: Script) -> None:
    s.on_epoch = in_epoch(2, lambda: setattr(s, "loader", DataLoader(s.data, 16)))


@recipe
def annealed_penalty(s: Script) -> None:
    factors = {"beta": 0.1}
    s.step = lambda batch: F.cross_entropy(scores := s.module(batch[0]), batch[1]) + factors["beta"] * scores.square().mean()
    s.on_epoch = lambda epoch: factors.update(beta=min(0.3, 0.1 * (epoch + 1)))


@recipe
def clipped_weights(s: Script) -> None:
    s.on_epoch = lambda _: s.head.weight.data.clamp_(-0.3, 0.3)


@recipe
def rollback(s: Script) -> None:
    saved: list[Any] = []
    keep = in_epoch(1, lambda: saved.extend(copy.deepcopy([s.module.state_dict(), s.optimizer.state_dict()])))
    back = in_epoch(3, lambda: s.module.load_state_dict(saved[0]), lambda: s.optimizer.load_state_dict(saved[1]))
    s.on_epoch = lambda epoch: (keep(epoch), back(epoch))


@recipe
def split_left_on(s: Script) -> None:
    s.on_epoch = lambda _: setattr(s.data, "split", "test")


@recipe
def evaluation_in_training_mode(s: Script) -> None:
    s.on_epoch = in_epoch(3, lambda: s.module(X))


def deviation(got: Script, setup: Callable[[Script], None]) -> float:
    """Return the distance from the weights of PyTorch's loop, as a fraction of its update."""
    want = Script(setup)
    first = want.weights()
    want.loop()
    return float((got.weights() - want.weights()).norm() / (want.weights() - first).norm())


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    for name in sys.argv[1:] or RECIPES:
        try:
            script = Script(RECIPES[name])
            result = f"{script.fit(runs='none', checkpoint_dir='none').weights_sha256[:8]} {deviation(script, RECIPES[name]):.0e}"
        except Exception as error:  # noqa: BLE001
            result = f"{type(error).__name__}: {error}"[:200]
        print(name, result, file=sys.stderr, flush=True)
