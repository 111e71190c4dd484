"""The arguments of fit and save."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from numbers import Integral
from typing import Any, Literal

from torch import nn, optim

from lockstep._errors import InvalidJob
from lockstep.torch._capture import Loss

StepFunction = Callable[[Any], Any]
SchedulerStep = Literal["batch", "epoch"]


@dataclass
class Training:
    """What the user asks for. splits begins with train, and may have validation and test."""

    module: nn.Module
    splits: Mapping[str, Any]
    loss: Loss | None
    step: StepFunction | None
    optimizer: optim.Optimizer
    scheduler: Any
    scheduler_step: SchedulerStep | None
    clip_norm: float | None
    epochs: int | None
    steps: int | None
    batch_size: int | None
    draws: int | None
    overrides: Mapping[str, Any] = field(default_factory=dict)
    flags: Mapping[str, Any] = field(default_factory=dict)
    progress: bool | None = None

    def __post_init__(self) -> None:
        self.splits = {name: data for name, data in self.splits.items() if data is not None or name == "train"}
        if (
            not isinstance(self.module, nn.Module)
            or not (self.loss is None or callable(self.loss))
            or isinstance(self.loss, type)
        ):
            raise TypeError(
                "expected an nn.Module, and as loss an object such as nn.MSELoss() or a function of output and target"
            )
        if self.step is not None and (self.loss is not None or not callable(self.step)):
            raise TypeError(
                "step: expected a function from a batch to its loss, in place of loss; the number of updates is steps"
            )
        if self.epochs is None and self.steps is None:
            raise TypeError("give epochs or steps, the length of the training")
        for name in ("epochs", "steps", "batch_size", "draws"):
            setattr(self, name, _count(name, getattr(self, name)))

    def setting(self, name: str) -> int | None:
        """Return the job's field epochs, steps or global_batch, after the overrides."""
        own = {"epochs": self.epochs, "steps": self.steps, "global_batch": self.batch_size}[name]
        return _count(name, self.overrides.get(name, own))

    def total_steps(self, per_epoch: int) -> int:
        return min(filter(None, [(self.setting("epochs") or 0) * per_epoch, self.setting("steps")]), default=per_epoch)


def _count(name: str, value: Any) -> int | None:
    if value is not None and (not isinstance(value, int | Integral) or value < 1):
        raise InvalidJob(f"{name}: expected an integer of at least 1, got {value!r}")
    return None if value is None else int(value)
