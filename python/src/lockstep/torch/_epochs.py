"""Calls the user's functions after epochs and steps, with the module, the optimizer and the scheduler as these have left them."""

import inspect
import math
import shutil
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn, Protocol

import numpy as np
from torch import Tensor, nn

from lockstep._errors import Error
from lockstep._model import Model
from lockstep._train import Feeder, Hooks, Logger
from lockstep._warnings import warn
from lockstep.torch._changes import Changed, Monitor
from lockstep.torch._job import Job
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._weights import File, named_tensors


@dataclass
class Epoch:
    """A finished epoch, for on_epoch; or for on_step, the steps of an epoch so far."""

    number: int
    """It counts from 1."""
    step: int
    """The number of finished steps of all epochs. A step is one update, also if a plan has raised the batch."""
    metrics: dict[str, float]
    """train_loss, validation_loss and so on, as in Status.history. Within an epoch there are only those of training."""
    lr: list[float]
    """The rate that the optimizer and its scheduler have given each parameter group for the last step, with the changes of a plan."""
    _stopped: bool = field(default=False, init=False, repr=False)
    _remaining: Any = field(default=None, init=False, repr=False, compare=False)  # see Callbacks.with_order

    def stop(self) -> None:
        """End the job when the callback returns. Its model has the weights of this step."""
        self._stopped = True


Callback = Callable[[Epoch], object]


class PlanFollower(Protocol):
    """Counts steps by itself, and so must know if a plan changes them."""

    def follow_plan(self, plan: Plan, schedule: Schedule) -> None:
        """Take the plan before the first step. schedule has its rates."""

    def end_plan(self, updates: int, steps: int) -> None:
        """Note that the planned job has ended after some updates, and that the next begins after some steps of the script."""


@dataclass
class Callbacks:
    """What a call of fit does while it trains."""

    on_epoch: Callback | None = None
    on_step: Callback | None = None
    every: Sequence[int] = ()  # on_step is called after the multiples of these
    first_step: int = 0  # every also counts this many steps before the call
    logger: Logger | None = None
    on_job: Callable[[int], None] | None = None  # gets the checksum of the call's first job
    follower: PlanFollower | None = None
    only_logs: bool = False  # the logger can do the work of on_epoch, unless the job needs the script anyway
    with_order: bool = False  # on_step gets the indices in the dataset of the epoch's further records, if they are fixed

    def is_due(self, before: int, step: int) -> bool:
        """Report whether on_step is to be called for one of the steps after before, up to step."""
        return any((self.first_step + step) // n > (self.first_step + before) // n for n in self.every)


class Epochs:
    """Lends the module to the callbacks of a written job. After the with block, the module has its first weights again.
    After an exception, the optimizer and the scheduler have their first states too.
    """

    def __init__(self, callbacks: Callbacks, job: Job) -> None:
        self._callbacks, self._job = callbacks, job
        self._schedule, self._state = job.schedule, job.state
        self._preview = job.data.preview
        self._start = self._preview.job_start if self._preview else 0  # the steps of earlier jobs
        self._monitor = Monitor(job)

        self._tensors = named_tensors(job.step.module, job.step.loss)
        self._first: dict[str, Tensor] = {}  # of the tensors that were overwritten
        self._last: int | None = None  # the step of the last callback
        self._has_ended = False  # the last step was checked
        self.stopped = False  # by a callback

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

    def hooks(self, feeder: Feeder | None) -> Hooks:
        own = self._callbacks
        waits = own.on_step or (own.on_epoch and (feeder or not own.only_logs))
        steps = {"every": list(own.every), "offset": own.first_step + self._start, "with_losses": bool(own.logger), "with_order": own.with_order}
        on_plan = self._follow_plan if self._job.adjusts() else None
        return Hooks(self._call if waits else None, feeder, own.logger and self._log, steps if own.on_step or own.logger else None, on_plan)

    def _follow_plan(self, fields: Mapping[str, Any]) -> None:
        plan = Plan(**fields)
        if self._job.follow_plan(plan) and self._callbacks.follower:
            self._callbacks.follower.follow_plan(plan, self._schedule)

    def finish(self, model: Model) -> None:
        """Check that the script has meant this job up to its last step."""
        if self._has_ended or self.stopped:
            return
        with model._readable() as path:
            if self._job.step.metrics.dropped():  # no other step depends on the weights for what it computes
                self._load(File(Path(path)), model._steps)
            self._check_end(model._steps, Path(path))

    def _unjoined(self, steps: int) -> int:
        """Return the steps of the loader for those of the job, whose plan may join several batches."""
        return self._preview.joining.unjoined(steps) if self._preview else steps

    def _log(self, losses: dict[int, float]) -> None:
        assert self._callbacks.logger
        self._callbacks.logger({self._start + step: loss for step, loss in losses.items()})

    def _call(self, number: int, step: int, metrics: dict[str, float], weights: Path, ends_epoch: bool) -> bool:
        file, fed = File(weights), self._preview
        self._state.load(file, step)
        if self.stopped:  # a worker of release 0.8 has replaced the one that was told
            return True

        before = step - 1 if self._last is None or self._last > step else self._last
        is_due = not ends_epoch or self._callbacks.is_due(self._start + before, self._start + step)
        self._last = step
        goes_on = bool(fed and self._unjoined(step) < min(number * fed.job_epoch(), fed.job_steps()))  # in this job, or in the next
        callbacks = {
            "on_step": self._callbacks.on_step if is_due else None,
            "on_epoch": self._callbacks.on_epoch if ends_epoch and not goes_on else None,
        }
        if not any(callbacks.values()):
            return False

        self._load(file, step)
        epoch = Epoch(number, self._start + step, metrics, self._schedule.rates(step))
        if fed:
            epoch.number = math.ceil(self._unjoined(epoch.step) / fed.steps_per_epoch())
        if (records := file.remaining_records()) is not None and (indices := self._job.data.indices) is not None:
            epoch._remaining = np.asarray(indices)[records]

        is_last = self._unjoined(epoch.step) == (fed.total_steps() if fed else self._schedule.job_steps())
        if is_last:
            self._check_end(step, weights)
        self._schedule.advance(step)
        for name, callback in callbacks.items():
            if callback and not epoch._stopped:
                self._run(name, callback, epoch, weights, is_last=is_last, ends_epoch=ends_epoch)
        self.stopped = epoch._stopped
        if self.stopped and not is_last and self._monitor.is_behind:
            try:
                self._check()
            except Changed as change:  # perhaps only in this callback
                warn(change.message("the script", f"by step {epoch.step}"))
        return self.stopped

    def _run(self, name: str, callback: Callback, epoch: Epoch, weights: Path, *, is_last: bool, ends_epoch: bool) -> None:
        """Run a callback, and name its changes."""
        loader_waits = ends_epoch and self._callbacks.on_epoch is not None
        read_ahead = not (self._preview and loader_waits and len(self._preview) <= self._unjoined(epoch.step))
        try:
            with self._monitor.around(callback, self._first, read_ahead=read_ahead, is_last=is_last):
                if isinstance(callback(epoch), bool) and not epoch._stopped:
                    warn(f"{name} has returned True or False, which has no effect; epoch.stop() ends the job")
        except Changed as change:
            place = f"after epoch {epoch.number}" if name == "on_epoch" else f"after step {epoch.step}"
            message = change.message("the script" if change.line else name, place)
            if not epoch._stopped and not is_last:
                self._stop(message, epoch.step, weights)
            warn(message)  # the training is complete

    def _check(self) -> None:
        self._monitor.check_loss()
        if not self._preview:  # a fed loader has run since its records were read
            self._monitor.check_records()

    def _check_end(self, step: int, weights: Path) -> None:
        self._has_ended = True
        self._schedule.advance(step - 1)  # as the last step has seen it
        try:
            self._check()
        except Changed as change:
            self._stop(change.message("the script", f"before step {self._start + step}"), self._start + step, weights)

    def _stop(self, message: str, step: int, weights: Path) -> NoReturn:
        """Raise an error, and keep the weights in a new file."""
        for folder in (Path.cwd(), None):
            with suppress(OSError):
                prefix = f"{self._job.name()}-step-{step}-"
                with tempfile.NamedTemporaryFile(prefix=prefix, suffix=".safetensors", dir=folder, delete=False) as kept, weights.open("rb") as file:
                    shutil.copyfileobj(file, kept)
                raise Error(f"{message}\n  lockstep.torch.load(module, {kept.name!r}) loads the weights after step {step}") from None
        raise Error(message) from None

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


def callbacks_of(on_epoch: Callback | None, on_step: Callback | None, every: int | None) -> Callbacks:
    """Check the arguments of fit."""
    for name, callback in {"on_epoch": on_epoch, "on_step": on_step}.items():
        if callback is not None:
            _check_callback(name, callback)
    if (on_step is None) != (every is None):
        raise TypeError("on_step and on_step_every belong together, as in on_step=validate, on_step_every=500")
    if every is not None and (not isinstance(every, int | np.integer) or every < 1):
        raise TypeError(f"on_step_every: expected an integer of at least 1, got {every!r}")
    return Callbacks(on_epoch, on_step, [int(every)] if every else [])


def _check_callback(name: str, callback: Callback) -> None:
    """Find a wrong signature before the first epoch is spent."""
    try:
        inspect.signature(callback).bind(None)
    except TypeError as error:
        raise TypeError(f"{name}: expected a function of one argument, such as lambda epoch: validate(module); {error}") from None
    except ValueError:  # some built-in functions have no signature
        pass
    if inspect.iscoroutinefunction(callback) or inspect.isgeneratorfunction(callback):
        raise TypeError(f"{name}: expected a plain function, without async or yield")
