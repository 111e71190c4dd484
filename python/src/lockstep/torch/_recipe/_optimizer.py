"""Translates an optimizer with its parameter groups into the fields optimizer, schedule and groups of a job."""

import json
import math
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from numbers import Real
from typing import Any

from torch import Tensor, optim

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._private import has_hooks
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._recipe._table import Curve, same, tables
from lockstep.torch._weights import CONSTANT, Part

# The settings of each optimizer, with their names in a job.
_ADAM = {"betas": ("beta1", "beta2"), "eps": ("epsilon",)}
_OPTIMIZERS: dict[type, tuple[str, dict[str, tuple[str, ...]]]] = {
    optim.SGD: ("sgd", {"momentum": ("momentum",), "nesterov": ("nesterov",)}),
    optim.Adam: ("adam", _ADAM),
    optim.AdamW: ("adamw", _ADAM),
    optim.RMSprop: ("rmsprop", {"alpha": ("rho",), "eps": ("epsilon",), "momentum": ("momentum",), "centered": ("centred",)}),
    optim.Adagrad: ("adagrad", {"lr_decay": ("lr_decay",), "eps": ("epsilon",), "initial_accumulator_value": ("initial",)}),
    optim.Adadelta: ("adadelta", {"rho": ("rho",), "eps": ("epsilon",)}),
}
_PER_GROUP = {"beta1", "beta2", "rho", "momentum", "epsilon"}  # by their names in a job
_READ_ELSEWHERE = {"params", "lr", "initial_lr", "weight_decay"}
_WITHOUT_EFFECT = {"foreach", "fused", "capturable", "differentiable", "param_names", "name"}
_MUST_BE_OFF = {"amsgrad", "maximize", "dampening"}
_PLAIN = {"lr_factor": 1.0, "decay_factor": 1.0}


@dataclass(eq=False)
class _Group:
    kind: str
    settings: dict[str, Any]
    lr: float  # the largest of all steps
    decay: float
    curve: Curve | None = None  # None without a scheduler


class Optimizer:
    """scheduled says that the job has a schedule of its own, in place of an LRScheduler. changed says that a callback may step one."""

    def __init__(
        self, schedule: Schedule, tensors: Mapping[str, Tensor], scheduled: bool, clip_norm: float | None, clip_value: float | None, *, changed: bool
    ) -> None:
        optimizer = schedule.optimizer
        if schedule.scheduler is None and not (scheduled or changed) and any("initial_lr" in group for group in optimizer.param_groups):
            raise InvalidJob(
                "optimizer: it has an LRScheduler that fit was not given; pass the scheduler as scheduler=, or call its step() "
                "in on_epoch"
            )
        groups = [_group(schedule, index, scheduled, changed) for index in range(len(optimizer.param_groups))]
        shared = [(group.kind, {name: v for name, v in group.settings.items() if name not in _PER_GROUP}) for group in groups]
        if differing := [own for own in shared if own != shared[0]]:
            raise InvalidJob(
                f"optimizer: its parameter groups differ in settings that must agree across all groups: {shared[0]} and "
                f"{differing[0]}"
            )
        self._schedule, self._all_groups = schedule, groups
        self._lr = 0.0  # of the job, after fields
        self._group_of = {id(p): own for own, group in zip(groups, optimizer.param_groups, strict=True) for p in group["params"]}
        self._groups = list(dict.fromkeys(self._group_of[id(t)] for t in tensors.values() if self.trains(t)))
        if schedule.scheduler is not None and not any(group.lr for group in groups):
            raise InvalidJob(
                "scheduler: the learning rate would be 0 in every step. If this scheduler has already reached its end, create "
                "a new one. Otherwise check scheduler_step"
            )
        self._clip = _clipping(clip_norm)
        if self._clip and (name := next((name for name, t in tensors.items() if t.requires_grad and not self.trains(t)), None)):
            warn(
                "clip_norm: gradient clipping may differ from PyTorch's, because lockstep leaves parameters that are not "
                f"trained, such as {name}, out of the norm. To make both agree, set requires_grad=False on those parameters"
            )
        if clip_value:
            self._clip["clip_value"] = float(clip_value)

    def trains(self, parameter: Tensor) -> bool:
        return parameter.requires_grad and id(parameter) in self._group_of and self._group_of[id(parameter)].lr > 0

    def follow_plan(self, plan: Plan) -> None:
        """Give the schedule the rates of a plan for the job of fields. A group with its own schedule gets no warm-up."""
        warmups = [0 if group in self._schedules else plan.warmup for group in self._all_groups]
        self._schedule.follow_plan(plan, plan.lr / self._lr if plan.lr else 1.0, warmups)

    @cached_property
    def _schedules(self) -> dict[_Group | None, dict[str, Any]]:
        """Return the field schedule of the job, under None, and of the groups that need their own."""
        curves = {group: group.curve for group in self._groups if group.curve is not None}
        if not curves:
            return {}
        first = next(iter(curves.values()))
        own = {group: curve for group, curve in curves.items() if not same(curve, first)}
        return {group: {"schedule": table} for group, table in zip([None, *own], tables([first, *own.values()]), strict=True)}

    def fields(self, parts: Iterable[Part]) -> dict[str, Any]:
        """Return the fields for the parameters among parts. The job has the largest rates and momentum."""
        members = {part.name: self._group_of[id(part.weight.value)] if part.weight.trained else None for part in parts}
        used = [group for group in dict.fromkeys(members.values()) if group]
        lr, decay = max(group.lr for group in used), max(group.decay for group in used)
        self._lr = lr
        base = max(used, key=lambda group: group.settings.get("momentum", 0))
        texts: dict[_Group | None, str] = {None: json.dumps({"lr_factor": 0.0, "decay_factor": 1})}
        for group in used:
            own = {"lr_factor": group.lr / lr, "decay_factor": group.decay / decay if decay else 1}
            own |= {name: v for name, v in group.settings.items() if v != base.settings[name]} | self._schedules.get(group, {})
            texts[group] = "" if own == _PLAIN else json.dumps(own)
        patterns = _patterns({name: texts[group] for name, group in members.items()})
        groups = [{"match": match} | json.loads(text) for text, match in patterns.items()]
        fields = {"optimizer": {base.kind: {"lr": lr, "weight_decay": decay} | base.settings | self._clip}}
        return fields | self._schedules.get(None, {}) | ({"groups": groups} if groups else {})


def check_optimizer(optimizer: optim.Optimizer, tensors: Mapping[str, Tensor]) -> None:
    if type(optimizer) not in _OPTIMIZERS:
        raise InvalidJob(
            f"optimizer: {type(optimizer).__name__} is not supported; use SGD, Adam, AdamW, RMSprop, Adagrad or Adadelta of torch.optim, "
            'and for another optimizer of lockstep add overrides={"optimizer": …}'
        )
    if has_hooks(optimizer):
        raise InvalidJob("optimizer: it has a hook, which workers cannot run; remove it")
    known = {id(tensor) for tensor in tensors.values()}
    if any(id(parameter) not in known for group in optimizer.param_groups for parameter in group["params"]):
        raise InvalidJob(
            "optimizer: it has a tensor that is not a parameter of the module or of the loss; create it from module.parameters()"
        )


def _clipping(norm: object) -> dict[str, float]:
    if norm is None or norm == math.inf:
        return {}
    if isinstance(norm, bool) or not isinstance(norm, Real) or not float(norm) > 0:
        raise InvalidJob(f"clip_norm: expected a number above 0, or None, got {norm!r}")
    return {"clip_norm": float(norm)}


def _patterns(groups: Mapping[str, str]) -> dict[str, list[str]]:
    """Return regular expressions for the names that have a group. One stands for all repetitions of a block, if they agree."""
    alike: dict[str, dict[str, str]] = defaultdict(dict)
    for name, own in groups.items():
        exact = re.sub(r"[\\.+*?()|\[\]{}^$]", r"\\\g<0>", name)
        alike[CONSTANT + ".*" if name.startswith(CONSTANT) else re.sub(r"\d+", r"\\d+", exact)][exact] = own
    patterns = defaultdict(list)
    for general, members in alike.items():
        for pattern, own in members.items():
            if own:
                patterns[own].append(general if len(members) > 1 and len(set(members.values())) == 1 else pattern)
    return {own: list(dict.fromkeys(found)) for own, found in patterns.items()}


def _group(schedule: Schedule, index: int, scheduled: bool, changed: bool) -> _Group:
    optimizer, group = schedule.optimizer, schedule.optimizer.param_groups[index]
    decay = float(group["weight_decay"])
    read = {key: value for key, value in group.items() if key in optimizer.defaults}  # the others are a scheduler's
    if schedule.scheduler is None:
        lr = group.get("initial_lr", group["lr"]) if scheduled else group["lr"]
        return _Group(*_settings(type(optimizer), read if changed else group), float(lr), decay)
    values = schedule.of_group(index)
    (lr, high), low = values.max(axis=0), values[:, 1].min()
    if low < high and not 0 < low < high < 1:
        raise InvalidJob(
            f"scheduler: it moves the momentum from {low} to {high}, which is out of range; keep the momentum above 0 and below 1"
        )

    if not lr and schedule.peaks[index]:  # the group only pauses in this job, and must still update its moments
        lr = schedule.peaks[index]
        values = values.repeat(2 * schedule.steps // len(values), axis=0)
        values[-1, 0] = lr  # a table needs a factor above 0. Step t reads part 2t, so none reads this one
    return _Group(*_settings(type(optimizer), read), float(lr), decay, (values / (lr or 1, 1))[:, : 2 if low < high else 1])


def _settings(optimizer: type, group: Mapping[str, Any]) -> tuple[str, dict[str, Any]]:
    """Return the kind of a group's optimizer, and its fields except the rate and the decay."""
    kind, names = _OPTIMIZERS[optimizer]
    fields: dict[str, Any] = {}
    for key, value in group.items():
        if key in names:
            values = value if isinstance(value, tuple | list) else [value]
            fields |= {name: v if isinstance(v, bool) else float(v) for name, v in zip(names[key], values, strict=True)}
        elif key == "decoupled_weight_decay":
            kind = "adamw" if value else "adam"
        elif not (key in _READ_ELSEWHERE | _WITHOUT_EFFECT or (key in _MUST_BE_OFF and not value)):
            raise InvalidJob(f"optimizer: the setting {key}={value!r} of {optimizer.__name__} is not supported; remove it")
    return kind, fields
