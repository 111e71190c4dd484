"""Calls the user's function after each epoch, with the weights of that epoch in the module."""

import inspect
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn

from lockstep._errors import Error
from lockstep._train import Supervisor
from lockstep._warnings import warn
from lockstep.torch._schedule import Schedule, settings_of
from lockstep.torch._weights import File, named_tensors


@dataclass
class Epoch:
    """A finished epoch, for on_epoch."""

    number: int
    """It counts from 1."""
    step: int
    """The number of finished steps of all epochs."""
    metrics: dict[str, float]
    """train_loss, validation_loss and so on, as in Status.history."""
    lr: list[float]
    """The rate that the optimizer and its scheduler have given each parameter group for the last step."""
    _stopped: bool = field(default=False, init=False, repr=False)

    def stop(self) -> None:
        """End the job when the callback returns. Its model has the weights of this epoch."""
        self._stopped = True


Callback = Callable[[Epoch], object]


class Epochs:
    """Lends the module to a callback, which may be None. After the with block, the module has its first weights again."""

    def __init__(self, callback: Callback | None, module: nn.Module, loss: object, schedule: Schedule) -> None:
        self._callback, self._module, self._loss, self._schedule = callback, module, loss, schedule
        self._tensors = named_tensors(module, loss)
        self._first: dict[str, Tensor] = {}  # of the tensors that were overwritten
        self.supervisor: Supervisor | None = None
        if callback is not None:
            _check(callback)
            self.supervisor = self._call

    def __enter__(self) -> "Epochs":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, *exception: object) -> None:
        while self._first:
            name, value = self._first.popitem()
            if self._tensors[name].shape == value.shape:
                self._tensors[name].detach().copy_(value)

    def _call(self, number: int, step: int, metrics: dict[str, float], weights: Path) -> bool:
        assert self._callback is not None
        self._load(weights)
        epoch = Epoch(number, step, metrics, self._schedule.rates(step))
        modes = {m: m.training for m in self._module.modules()}
        recipe, attributes = self._recipe(), self._attributes()
        try:
            result = self._callback(epoch)
        finally:
            for m, training in modes.items():
                m.training = training
        now = self._recipe()
        if changed := next((what for what in recipe | now if recipe.get(what) != now.get(what)), None):
            message = f"on_epoch has changed {changed[0]} after epoch {number}, which the job does not follow; {changed[1]}"
            if not epoch._stopped and step != self._schedule.steps:
                raise Error(message)
            warn(message)  # the training is complete
        if name := next((name for name, value in self._attributes().items() if attributes.get(name, value) != value), None):
            warn(f"on_epoch has changed the attribute {name}, but the job goes on with its first value")
        if isinstance(result, bool) and not epoch._stopped:
            warn("on_epoch has returned True or False, which has no effect; epoch.stop() ends the job")
        return epoch._stopped

    def _load(self, weights: Path) -> None:
        if not self._first:
            self._first = {name: t.clone() for name, t in self._tensors.items() if name.endswith("num_batches_tracked")}
        for name, value, _ in File(weights).joined(self._tensors):
            tensor = self._tensors[name].detach()
            if name not in self._first:
                self._first[name] = tensor.clone()
            tensor.copy_(value)

    def _recipe(self) -> dict[tuple[str, str], object]:
        """Return what a callback must not change, by its name and a remedy."""
        found: dict[tuple[str, str], object] = {}
        for name, tensor in named_tensors(self._module, self._loss).items():
            if isinstance(tensor, nn.Parameter):
                found[name, "change a copy, or call fit once for each stage"] = (tensor.requires_grad, _checksum(tensor))
            elif name in self._first:
                found[name, "call module.eval() before you evaluate"] = _checksum(tensor)
        groups = [settings_of(group) for group in self._schedule.optimizer.param_groups]
        remedy = "pass an LRScheduler as scheduler=, and do not step it yourself"
        return found | {("the optimizer or its scheduler", remedy): (groups, getattr(self._schedule.scheduler, "last_epoch", None))}

    def _attributes(self) -> dict[str, object]:
        """Return the numbers and buffers that the graph may have taken as constants. Some are only caches."""
        owners: list[tuple[str, Any]] = [*self._module.named_modules(prefix="module")]
        owners += self._loss.named_modules(prefix="loss") if isinstance(self._loss, nn.Module) else [("loss", self._loss)]
        found: dict[str, object] = {}
        for prefix, owner in owners:
            found |= {f"{prefix}.{k}": repr(v) for k, v in getattr(owner, "__dict__", {}).items() if isinstance(v, int | float) and k != "training"}
        tensors = named_tensors(self._module, self._loss).items()
        return found | {name: _checksum(t) for name, t in tensors if not isinstance(t, nn.Parameter) and name not in self._first}


def _check(callback: Callback) -> None:
    """Find a wrong signature before the first epoch is spent."""
    try:
        inspect.signature(callback).bind(None)
    except TypeError as error:
        raise TypeError(f"on_epoch: expected a function of one argument, such as lambda epoch: validate(module); {error}") from None
    except ValueError:  # some built-in functions have no signature
        pass
    if inspect.iscoroutinefunction(callback) or inspect.isgeneratorfunction(callback):
        raise TypeError("on_epoch: expected a plain function, without async or yield")


def _checksum(tensor: Tensor) -> int:
    """The version counter of a tensor would miss a change through its attribute data."""
    return zlib.crc32(tensor.detach().cpu().to_dense().contiguous().view(-1).view(torch.uint8).numpy().data) if tensor.numel() else 0
