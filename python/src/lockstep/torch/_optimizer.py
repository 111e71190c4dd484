"""Translates an optimizer with its parameter groups into the fields optimizer and groups of a job."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

from torch import Tensor, optim

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._weights import CONSTANT, Part

# The settings of each optimizer, with their names in a job.
_ADAM = {"betas": ("beta1", "beta2"), "eps": ("epsilon",)}
_OPTIMIZERS: dict[type, tuple[str, dict[str, tuple[str, ...]]]] = {
    optim.SGD: ("sgd", {"momentum": ("momentum",), "nesterov": ("nesterov",)}),
    optim.Adam: ("adam", _ADAM),
    optim.AdamW: ("adamw", _ADAM),
    optim.RMSprop: ("rmsprop", {"alpha": ("rho",), "eps": ("epsilon",), "momentum": ("momentum",), "centered": ("centred",)}),
}
_PER_GROUP = {"params", "lr", "weight_decay"}
_WITHOUT_EFFECT = {"foreach", "fused", "capturable", "differentiable", "param_names", "name"}
_MUST_BE_OFF = {"amsgrad", "maximize", "dampening"}


class Optimizer:
    """scheduled says that the job has a schedule of its own, which takes the place of an LRScheduler."""

    def __init__(self, optimizer: optim.Optimizer, tensors: Mapping[str, Tensor], scheduled: bool) -> None:
        if type(optimizer) not in _OPTIMIZERS:
            raise InvalidJob(
                f"optimizer: {type(optimizer).__name__} is not supported; use SGD, Adam, AdamW or RMSprop of torch.optim, "
                'and for another optimizer of lockstep add overrides={"optimizer": …}'
            )
        if optimizer._optimizer_step_pre_hooks or optimizer._optimizer_step_post_hooks:
            raise InvalidJob("optimizer: it has a hook, which workers cannot run; remove it")
        groups, known = optimizer.param_groups, {id(tensor) for tensor in tensors.values()}
        if any(id(parameter) not in known for group in groups for parameter in group["params"]):
            raise InvalidJob(
                "optimizer: it has a tensor that is not a parameter of the module or of the loss; create it from module.parameters()"
            )
        settings = [_settings(type(optimizer), group, scheduled) for group in groups]
        if differing := [own for own in settings if own != settings[0]]:
            raise InvalidJob(
                f"optimizer: parameter groups may differ only in lr and weight_decay, but they are {settings[0]} and {differing[0]}"
            )
        if optimizer.state:
            warn("the optimizer has state from earlier steps, such as momentum, but the job starts without it")
        self._kind, self._fields = settings[0]
        # The learning rate and the weight decay, by the id of the parameter.
        self._rates = {
            id(p): (float(g.get("initial_lr", g["lr"])), float(g["weight_decay"])) for g in groups for p in g["params"]
        }

    def trains(self, parameter: Tensor) -> bool:
        return parameter.requires_grad and self._rates.get(id(parameter), (0,))[0] > 0

    def fields(self, parts: Iterable[Part]) -> dict[str, Any]:
        """Return the fields for the parameters among parts. The job has the largest rates; groups have fractions of them."""
        rates = {part.name: self._rates[id(part.weight.value)] if part.weight.trained else (0, 0) for part in parts}
        lr, decay = (max(values) for values in zip(*rates.values(), strict=True))
        factors = {name: (a / lr, b / decay if decay and a else 1) for name, (a, b) in rates.items()}
        groups = [{"match": match, "lr_factor": a, "decay_factor": b} for (a, b), match in _patterns(factors).items()]
        fields = {"optimizer": {self._kind: {"lr": lr, "weight_decay": decay} | self._fields}}
        return fields | ({"groups": groups} if groups else {})


def _patterns(factors: Mapping[str, tuple[float, float]]) -> dict[tuple[float, float], list[str]]:
    """Return regular expressions for the names whose factors are not 1. One stands for all repetitions of a block, if they agree."""
    alike: dict[str, dict[str, tuple[float, float]]] = defaultdict(dict)
    for name, own in factors.items():
        exact = re.sub(r"[\\.+*?()|\[\]{}^$]", r"\\\g<0>", name)
        alike[CONSTANT + ".*" if name.startswith(CONSTANT) else re.sub(r"\d+", r"\\d+", exact)][exact] = own
    patterns = defaultdict(list)
    for general, members in alike.items():
        for pattern, own in members.items():
            if own != (1, 1):
                patterns[own].append(general if len(members) > 1 and len(set(members.values())) == 1 else pattern)
    return {own: list(dict.fromkeys(found)) for own, found in patterns.items()}


def _settings(optimizer: type, group: Mapping[str, Any], scheduled: bool) -> tuple[str, dict[str, Any]]:
    """Return the kind of a group's optimizer, and the fields that all groups must share."""
    kind, names = _OPTIMIZERS[optimizer]
    if "initial_lr" in group and not scheduled:
        raise InvalidJob(
            "optimizer: it has an LRScheduler, which workers cannot run; remove it, and give the job a field such as schedule: cosine"
        )
    fields: dict[str, Any] = {}
    for key, value in group.items():
        if key in names:
            values = value if isinstance(value, tuple | list) else [value]
            fields |= {name: v if isinstance(v, bool) else float(v) for name, v in zip(names[key], values, strict=True)}
        elif key == "decoupled_weight_decay":
            kind = "adamw" if value else "adam"
        elif not (key in _PER_GROUP | _WITHOUT_EFFECT | {"initial_lr"} or (key in _MUST_BE_OFF and not value)):
            raise InvalidJob(f"optimizer: the setting {key}={value!r} of {optimizer.__name__} is not supported; remove it")
    return kind, fields
