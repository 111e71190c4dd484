"""The arguments of fit and save."""

import json
import math
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from numbers import Integral
from typing import Any, Literal, get_args

from torch import distributed, nn, optim

from lockstep._errors import InvalidJob
from lockstep._program import as_flags
from lockstep._warnings import warn
from lockstep.torch._accumulation import Accumulation
from lockstep.torch._capture._export import Loss
from lockstep.torch._capture._wrappers import unwrapped
from lockstep.torch._recipe._schedule import as_scheduler

StepFunction = Callable[[Any], Any]
SchedulerStep = Literal["batch", "epoch"]
Precision = Literal["float32", "mixed", "int8"]

_STATEFUL = re.compile(r"(schedule|early_stop|groups)\b|optimizer(\.\w+)?$|optimizer\..*\bema$")
_OF_FIRST_JOB = re.compile(r"(epochs|steps|start|seed)\b")
# Settings with two names. The checks of fit look for the second, and would take optimizer.lr for another optimizer.
_SPELLINGS = {"batch_size": "global_batch", "optimizer.lr": "lr"}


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
    steps_per_epoch: int | None
    batch_size: int | None
    draws: int | None
    overrides: Mapping[str, Any] = field(default_factory=dict)
    flags: Mapping[str, Any] = field(default_factory=dict)
    progress: bool | None = None
    precision: Precision | None = None
    peak_rates: Sequence[float] = ()  # Schedule.peaks of the job before, if this one continues it
    modes: Mapping[nn.Module, bool] | None = None  # of the job before, with the changes of callbacks; or as Lightning has them
    check_network: Callable[[Any], None] | None = None  # gets the Network of each job
    clip_value: float | None = None  # the limit for each element of the gradient, as in clip_grad_value_
    accumulation: Accumulation | None = None  # batch_size then counts the records of an update
    own_schedulers: Sequence[Any] = ()  # of the optimizer, which the callbacks may step
    seed: int | None = None  # of a further job, and its fields below start
    start: Mapping[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.splits = {name: data for name, data in self.splits.items() if data is not None or name == "train"}
        if (
            not isinstance(self.module, nn.Module)
            or not (self.loss is None or callable(self.loss))
            or isinstance(self.loss, type)
        ):
            raise TypeError(
                "the module or the loss has the wrong type: expected an nn.Module as the module, and as the loss an object such "
                "as nn.MSELoss() or a function of output and target"
            )
        if self.step is not None and not callable(self.step):
            raise TypeError(
                "step: expected a function from a batch to its loss. To set the number of training steps, use steps= instead"
            )
        if self.step is not None and self.loss is not None:
            raise TypeError("step= cannot be combined with loss=, because step= computes the loss itself; remove one of them")
        if self.epochs is None and self.steps is None:
            raise TypeError("the length of the training is missing; give epochs or steps")
        for name in ("epochs", "steps", "steps_per_epoch", "batch_size", "draws"):
            setattr(self, name, _count(name, getattr(self, name)))
        if self.precision not in (None, *get_args(Precision)):
            raise InvalidJob(f'precision: expected "float32", "mixed" or "int8", got {self.precision!r}')
        self._check_recipe()

        self.module = unwrapped(self.module)
        self.scheduler = as_scheduler(self.scheduler, self.optimizer)
        if distributed.is_available() and distributed.is_initialized() and distributed.get_world_size() > 1:
            warn(
                "torch.distributed is running several processes, and each one that calls fit trains its own separate model. To "
                "train one model on all machines, put `lockstep run --` before `python`, and remove init_process_group"
            )

    def choose_precision(self, autocasts: bool, precisions: Mapping[str, Mapping[str, Any]], obstacle: str | None) -> dict[str, Any]:
        """Return the field precision and those that go with it, where the job needs them. From now on they count as overrides.

        precisions is as in Info. obstacle says why the job cannot have those further fields.
        """
        changed = self.changed()
        precision = changed.get("precision") or self.precision or ("mixed" if autocasts else None)
        further = {name: x for name, x in precisions.get(str(precision), {}).items() if name not in changed}
        if further and obstacle:
            further = {}
            warn(f'{obstacle}, so outlier channels are rounded to int8 too, which can harm a pretrained model; precision="float32" avoids that')

        fields = {name: x for name, x in {"precision": precision, **further}.items() if x and name not in changed}
        self.overrides = {**fields, **self.overrides}
        return fields

    def _check_recipe(self) -> None:
        """Refuse arguments with which a part of the recipe would get lost."""
        accumulated = getattr(getattr(self.optimizer, "gradient_state", None), "num_steps", 1)
        if accumulated > 1 and not self.setting("global_batch"):
            raise InvalidJob(
                f"optimizer: Accelerate accumulates {accumulated} batches, but fit ignores Accelerate's gradient accumulation. "
                f"To get the same effect, set batch_size= to {accumulated} times the loader's batch size"
            )
        for key, value in self.changed().items():
            for name, limit in (("clip_norm", self.clip_norm), ("clip_value", self.clip_value)):
                if limit and key.split(".")[0] == "optimizer" and key.count(".") < 2 and name not in str(value):
                    raise InvalidJob(
                        f"{name} would be ignored, because the override {key} replaces all of the optimizer's settings; add the "
                        f"field {name} to the optimizer in overrides"
                    )

    def arguments(self) -> dict[str, Any]:
        """Return those that a callback may replace."""
        return {"optimizer": self.optimizer, "scheduler": self.scheduler, "loss": self.loss, "data": self.splits["train"]}

    def set_flags(self) -> list[str]:
        """Return the values of the flag set, as path=value."""
        return _set_flags(self.flags)

    def changed(self) -> dict[str, Any]:
        """Return the overrides together with those of the flag set."""
        return changed_fields(self.overrides, self.flags)

    def setting(self, name: str) -> int | None:
        """Return the job's field epochs, steps or global_batch, after the overrides."""
        own = {"epochs": self.epochs, "steps": self.steps, "global_batch": self.batch_size}[name]
        return _count(name, self.changed().get(name, own))

    def plans(self) -> bool:
        """Report whether the job has the field scale."""
        return bool(self.flags.get("machines")) or any(key.partition(".")[0] == "scale" for key in self.changed())

    def adjusts(self) -> bool:
        """Report whether its plan may change the batch, the rate, the length or the optimizer."""
        return adjusts(self.overrides, self.flags)

    def stateful_override(self) -> str | None:
        """Name an override whose state one job cannot pass to the next."""
        return next(filter(_STATEFUL.match, self.changed()), None)

    def continued(self, steps: int, per_epoch: int, seed: int, start: Mapping[str, int]) -> Training:
        """Return the arguments for a job that continues this training."""
        overrides = {key: value for key, value in self.overrides.items() if not _OF_FIRST_JOB.match(key)}
        flags = dict(self.flags)
        if flags.get("set"):
            flags["set"] = [flag for flag in self.set_flags() if not _OF_FIRST_JOB.match(flag)] or None
        if self.adjusts():  # a plan for the rest would begin with a warm-up, and choose another length
            flags = without_adjust(flags)

        epochs = self.setting("epochs") and math.ceil(steps / per_epoch)
        return replace(self, epochs=epochs, steps=steps, overrides=overrides, flags=flags, seed=seed, start=start)

    def total_steps(self, per_epoch: int) -> int:
        return min(filter(None, [(self.setting("epochs") or 0) * per_epoch, self.setting("steps")]), default=per_epoch)


def adjusts(overrides: Mapping[str, Any], flags: Mapping[str, Any]) -> bool:
    """Do what Training.adjusts does, for the arguments of a call."""
    changed = changed_fields(overrides, flags)
    return bool(flags.get("adjust") or changed.get("scale.adjust", "adjust" in str(changed.get("scale"))))


def without_adjust(flags: Mapping[str, Any]) -> dict[str, Any]:
    """Return flags with which a plan keeps the script's recipe, whatever the overrides say."""
    return {**flags, "adjust": None, "set": [*_set_flags(flags), "scale.adjust=[]"]}


def _set_flags(flags: Mapping[str, Any]) -> list[str]:
    return [flag.removeprefix("--set=") for flag in as_flags({"set": flags.get("set")})]


def changed_fields(overrides: Mapping[str, Any], flags: Mapping[str, Any]) -> dict[str, Any]:
    """Do what Training.changed does, for the arguments of a call."""
    found = dict(overrides)
    for path, _, value in (flag.partition("=") for flag in _set_flags(flags)):
        found[path] = value
        with suppress(ValueError):
            found[path] = json.loads(value)
    if flags.get("lr") is not None:
        found["lr"] = flags["lr"]
    return {_SPELLINGS.get(path, path): value for path, value in found.items()}


def _count(name: str, value: Any) -> int | None:
    if value is not None and (not isinstance(value, int | Integral) or value < 1):
        raise InvalidJob(f"{name}: expected an integer of at least 1, got {value!r}")
    return None if value is None else int(value)
