"""Calls the user's function after each epoch, with the module, the optimizer and the scheduler as that epoch has left them."""

import inspect
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy as np
from torch import Tensor, nn, strided

from lockstep._errors import Error
from lockstep._train import Logger, Supervisor
from lockstep._warnings import warn
from lockstep.torch._capture._modes import in_modes, modes_of
from lockstep.torch._feed._layout import checksum
from lockstep.torch._feed._loader import parts_of
from lockstep.torch._feed._preview import Preview
from lockstep.torch._recipe._schedule import Schedule, settings_of
from lockstep.torch._recipe._state import State
from lockstep.torch._weights import File, named_tensors

_ROUNDING = 2e-6  # of a loss
_SAMPLE = 64  # items of an array or a list that are watched for changes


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


@dataclass
class LoggingCallback:
    """A callback that needs no weights. Unless the job needs the script for its batches, it does not wait, and logger runs instead."""

    callback: Callback
    logger: Logger

    def __call__(self, epoch: Epoch) -> object:
        return self.callback(epoch)


class Epochs:
    """Lends the module to a callback, which may be None. After the with block, the module has its first weights again.
    After an exception, the optimizer and the scheduler have their first states too.

    probe returns the loss of some fixed records, which the callback must not change. data are the user's training data,
    and preview places a fed job within its training.
    """

    def __init__(
        self,
        callback: Callback | None,
        module: nn.Module,
        loss: object,
        schedule: Schedule,
        state: State,
        probe: Callable[[], float],
        data: object,
        preview: Preview | None = None,
    ) -> None:
        self._state, self._preview = state, preview
        self.stopped = False  # by the callback
        self._probe, self._data = probe, data
        self._callback, self._module, self._loss, self._schedule = callback, module, loss, schedule
        self._tensors = named_tensors(module, loss)
        self._first: dict[str, Tensor] = {}  # of the tensors that were overwritten
        self.supervisor: Supervisor | None = None
        if callback is not None:
            check_callback(callback)
            self.supervisor = self._call

    def __enter__(self) -> "Epochs":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, exception: object, *_: object) -> None:
        if exception:
            self._schedule.rewind()
            self._state.rewind()

        while self._first:
            name, value = self._first.popitem()
            if self._tensors[name].shape == value.shape:
                self._tensors[name].detach().copy_(value)

    def _call(self, number: int, step: int, metrics: dict[str, float], weights: Path) -> bool:
        file, fed = File(weights), self._preview
        self._state.load(file, step)
        updates, step = step, fed.joining.unjoined(step) if fed else step  # the script counts the loader's steps
        if fed and step < min(number * fed.job_epoch(), fed.job_steps()):
            return False  # the next job finishes this epoch

        self._load(file, updates)
        self._schedule.advance(step)
        epoch = Epoch(number, step, metrics, self._schedule.rates(step))
        if fed:
            epoch.step += fed.job_start
            epoch.number = math.ceil(epoch.step / fed.steps_per_epoch())

        self._watch(epoch, is_last=epoch.step == (fed.total_steps() if fed else self._schedule.steps))
        self.stopped = epoch._stopped
        return self.stopped

    def _watch(self, epoch: Epoch, *, is_last: bool) -> None:
        """Run the callback, and name its changes."""
        assert self._callback is not None
        number, step = epoch.number, epoch.step
        loss, modes, recipe, attributes = self._probe(), modes_of(self._module), self._recipe(), self._attributes()
        with in_modes(modes):
            result = self._callback(epoch)
            layers = [m for m in modes if not list(m.children())]  # a ModuleList keeps its mode when all its parts are switched
            partly = self._module.training and any(m.training for m in layers)
            if partly and any(training and not m.training for m, training in modes.items()):
                warn("on_epoch has left a part of the module in eval mode, but the job keeps the first modes")
        now, present = self._recipe(), self._attributes()
        changed = next((what for what in recipe | now if recipe.get(what) != now.get(what)), None)
        if not changed and math.isfinite(loss) and self._loss_differs(loss):
            changed = "a value that the loss reads", "call fit once for each stage"
        if changed:
            message = f"on_epoch has changed {changed[0]} after epoch {number}, which the job does not follow; {changed[1]}"
            if not epoch._stopped and not is_last:
                raise Error(message)
            warn(message)  # the training is complete
        if name := next((name for name, value in present.items() if attributes.get(name, value) != value), None):
            warn(f"on_epoch has changed the attribute {name}, {self._effect(name, step)}; call fit once for each stage")
        if isinstance(result, bool) and not epoch._stopped:
            warn("on_epoch has returned True or False, which has no effect; epoch.stop() ends the job")

    def _effect(self, attribute: str, step: int) -> str:
        """Say what follows if an attribute changes after a step."""
        if self._preview and attribute.partition(".")[0] in {type(part).__name__ for part in parts_of(self._data)}:
            return f"which applies from step {max(step, len(self._preview)) + 1} at the earliest, and is lost if the script starts again"
        return "but the job keeps its first value"

    def _loss_differs(self, before: float) -> bool:
        if math.isnan(after := self._probe()):
            warn("after on_epoch the loss fails or is NaN in PyTorch, so it cannot be checked for changes; the job keeps the first loss")
        return abs(after - before) > _ROUNDING * abs(before)

    def _load(self, file: File, step: int) -> None:
        if not self._first:
            self._first = {name: t.clone() for name, t in self._tensors.items() if name.endswith("num_batches_tracked")}
        for name, value, calls in file.joined(self._tensors):
            tensor = self._tensors[name].detach()
            if name not in self._first:
                if isinstance(self._tensors[name], nn.Parameter) and tensor.equal(value):
                    continue  # a frozen model needs no copy
                self._first[name] = tensor.clone()
            tensor.copy_(value)

            counter = name.removesuffix("running_mean") + "num_batches_tracked"
            if counter in self._first and not value.equal(self._first[name]):
                self._tensors[counter].copy_(self._first[counter] + calls * step)

    def _recipe(self) -> dict[tuple[str, str], object]:
        """Return what a callback must not change, by its name and a remedy."""
        found: dict[tuple[str, str], object] = {}
        for name, tensor in named_tensors(self._module, self._loss).items():
            if isinstance(tensor, nn.Parameter):
                found[name, "change a copy, or call fit once for each stage"] = (tensor.requires_grad, checksum(tensor))
            elif name in self._first:
                found[name, "call module.eval() before you evaluate"] = checksum(tensor)
        states = [x for state in self._schedule.optimizer.state.values() for x in state.values()]
        found["the optimizer's state", "call fit once for each stage"] = [checksum(x) if isinstance(x, Tensor) else repr(x) for x in states]
        groups = [settings_of(group) for group in self._schedule.optimizer.param_groups]
        remedy = "pass an LRScheduler as scheduler=, such as a LambdaLR with your formula, and do not step it yourself"
        return found | {("the optimizer or its scheduler", remedy): (groups, getattr(self._schedule.scheduler, "last_epoch", None))}

    def _attributes(self) -> dict[str, object]:
        """Return the numbers and buffers that the graph may have taken as constants, and the attributes of the data. Some are only caches."""
        owners: list[tuple[str, Any]] = [*self._module.named_modules(prefix="module")]
        owners += self._loss.named_modules(prefix="loss") if isinstance(self._loss, nn.Module) else [("loss", self._loss)]
        found: dict[str, object] = {}
        for prefix, owner in owners:
            found |= {f"{prefix}.{k}": repr(v) for k, v in getattr(owner, "__dict__", {}).items() if isinstance(v, int | float) and k != "training"}
        for part in parts_of(self._data):
            public = {k: v for k, v in getattr(part, "__dict__", {}).items() if k != "epoch" and not k.startswith("_")}
            if hasattr(part, "set_epoch"):  # the callback may call it, as the loader's passes do
                public = {k: v for k, v in public.items() if type(v) is not int}
            found |= {f"{type(part).__name__}.{k}": _fingerprint(v) for k, v in public.items()}
        tensors = named_tensors(self._module, self._loss).items()
        return found | {name: checksum(t) for name, t in tensors if not isinstance(t, nn.Parameter) and name not in self._first}


def _fingerprint(value: Any, depth: int = 2) -> object:
    """Return something that differs after a value is replaced, or after many of its items are changed in place."""
    if isinstance(value, int | float | str):
        return repr(value)

    items: object = None
    if type(value) in (list, tuple) and depth:
        items = [_fingerprint(x, depth - 1) for x in value[:: 1 + len(value) // _SAMPLE]]
    elif isinstance(value, np.ndarray):
        items = value.flat[np.linspace(0, value.size - 1, min(value.size, _SAMPLE)).astype(int)].tobytes()
    elif isinstance(value, Tensor) and value.dim() and value.layout == strided and not value.is_nested:
        items = checksum(value[:: 1 + len(value) // _SAMPLE])
    return _Same(value), items


@dataclass(eq=False)
class _Same:
    """Compares by identity. It keeps the value alive, whose id could otherwise pass to its successor."""

    value: object

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Same) and self.value is other.value


def check_callback(callback: Callback) -> None:
    """Find a wrong signature before the first epoch is spent."""
    try:
        inspect.signature(callback).bind(None)
    except TypeError as error:
        raise TypeError(f"on_epoch: expected a function of one argument, such as lambda epoch: validate(module); {error}") from None
    except ValueError:  # some built-in functions have no signature
        pass
    if inspect.iscoroutinefunction(callback) or inspect.isgeneratorfunction(callback):
        raise TypeError("on_epoch: expected a plain function, without async or yield")
