"""Calls the user's functions after epochs and steps, with the module, the optimizer and the scheduler as these have left them.

If the job uses ema, the module has the moving average of the weights during a callback. A callback that changes nothing has no
effect on the model. After stop(), a job with early_stop still restores its best weights. If a job was cancelled, or is suspended
and its script has gone, `lockstep resume` continues it without callbacks.
"""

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
from torch import nn
from torch.optim.lr_scheduler import LRScheduler

from lockstep._errors import InvalidJob
from lockstep._model import Model
from lockstep._progress import say
from lockstep._train import Hooks, Logger
from lockstep._warnings import warn
from lockstep.torch._capture._variables import Snapshot
from lockstep.torch._changes import BY_EPOCH, Change, Monitor
from lockstep.torch._course import Course, Cursor
from lockstep.torch._private import mark_stepped
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._schedule import Schedule, is_plateau
from lockstep.torch._relay import Relay
from lockstep.torch._remedies import in_callback
from lockstep.torch._weights import File, named_tensors

_CHECK_STEPS = 20  # within an epoch, at most one callback in this many steps gets the checks that run the user's code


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
    _has_overread: bool = field(default=False, init=False, repr=False)  # the loader's memory is already that of a later step
    _rates: Callable[[int], list[float]] = field(default=lambda _: [], init=False, repr=False, compare=False)  # like lr, for any step of the job

    def stop(self) -> None:
        """End the job when the callback returns. Its model has the weights of this step."""
        self._stopped = True


Callback = Callable[[Epoch], object]


class Follower(Protocol):
    """Counts steps by itself, and so must know what becomes of them."""

    def begin_job(self, course: Course) -> None:
        """Take each job before its first step."""

    def follow_plan(self, plan: Plan, schedule: Schedule) -> None:
        """Take the plan before the first step. schedule has its rates."""

    def end_plan(self, updates: int, steps: int) -> None:
        """Note that the planned job has ended after some updates, and that the next begins after some steps of the script."""

    def recover(self, steps: int) -> None:
        """Complete the commit for the callback after some steps, if the process was killed before that."""

    def commit(self) -> None:
        """Store what the callbacks have done. A repeated call that skips them no longer loses their changes."""


@dataclass
class Callbacks:
    """What a call of fit does while it trains."""

    on_epoch: Callback | None = None
    on_step: Callback | None = None
    every: Sequence[int] = ()  # on_step is called after the multiples of these
    roots: Mapping[str, Any] = field(default_factory=dict)  # the user's objects behind them

    first_step: int = 0  # every also counts this many steps before the call
    first_epoch: int = 0  # and messages these epochs
    last_epoch: int | None = None  # of the whole training as the script counts it, if this call may end before; 0 if there is none
    scaled: Sequence[int] = ()  # like every, but a plan keeps their fraction of the training
    cursor: Cursor | None = None  # at which the call begins
    logger: Logger | None = None
    on_short_step: Callable[[int, int], None] | None = None  # gets a fed step that is not full and its records, before logger gets its loss
    follower: Follower | None = None
    only_logs: bool = False  # the logger can do the work of on_epoch, unless the job needs the script anyway
    calls_step: bool = False  # they call the step themselves, so its lists and counters must not keep the checks of fit

    def schedulers_of(self, optimizer: Any) -> list[Any]:
        """Return those that the callbacks refer to, except for plateaus, which need not move."""
        found = Snapshot({"callback": self.roots}).objects.values() if not self.follower else ()
        return [x for x in found if issubclass(type(x), LRScheduler) and not is_plateau(x) and x.optimizer is optimizer]

    def is_due(self, before: int, step: int, more: Sequence[int] = ()) -> bool:
        """Report whether on_step is to be called for one of the steps after before, up to step."""
        return any((self.first_step + step) // n > (self.first_step + before) // n for n in (*self.every, *more))


class Epochs:
    """Lends the module to the callbacks of the present job, and ends that job if they change the training."""

    def __init__(self, callbacks: Callbacks, relay: Relay) -> None:
        self._callbacks, self._relay = callbacks, relay
        self._course, self._job = relay.course, relay.course.job
        self._schedule, self._preview = self._job.schedule, self._job.data.preview
        self._start, self._epochs = self._course.steps, self._course.epochs()  # of earlier jobs
        self._scaled = callbacks.scaled
        arguments = self._course.training.arguments()
        self._monitor = Monitor(self._job, arguments, self._course.has_other_records, resets_modes=callbacks.follower is not None)

        self._tensors = named_tensors(self._job.step.module, self._job.step.loss)
        self._statistics = {name: x.clone() for name, x in self._tensors.items() if name.endswith(("running_mean", "num_batches_tracked"))}
        self._trained = {name: x.requires_grad for name, x in self._tensors.items()}
        self._last: int | None = None  # the step of the last callback
        self._checked = 0  # the last step at which the loss was checked
        self._has_missed = False  # the job has passed callbacks of which this call knows nothing
        self._keeps_tensors = False  # the last callback has changed them
        self._stepped = self._start + relay.seen > 0  # a callback has stepped a scheduler of its own, or a warning has said that none did
        self.stopped = False  # by a callback
        self.handed_over = False  # a further job follows a change
        self.feeder = self._job.feeder(supervised=callbacks.on_epoch is not None, may_resize=lambda: self._course.place.is_stale)

    def hooks(self, bar: Any) -> Hooks:
        own, feeder = self._callbacks, self.feeder
        adjusts = self._job.adjusts()
        waits = own.on_step or (own.on_epoch and (feeder or not own.only_logs))
        offset, every = own.first_step + self._start, [*own.every, *(() if adjusts else own.scaled)]
        steps: dict[str, Any] = {"every": every, "offset": offset, "with_losses": bool(own.logger)}
        if adjusts and own.scaled:
            steps |= {"scaled": list(own.scaled), "scaled_from": self._schedule.steps}

        if feeder:
            feeder.on_request = self._relay.renew
            feeder.may_replay = not self._relay.script.decides_data()
            feeder.next_wait = lambda step: min((((offset + step) // n + 1) * n - offset for n in every), default=math.inf)
            feeder.answered = None if self._relay.answered is None else self._relay.answered - self._start

        hooks = Hooks(self._call if waits else None, feeder, own.logger and self._log, steps if own.on_step or own.logger else None)
        hooks.on_plan = self._follow_plan if adjusts else None
        hooks.on_link = self._course.link.update
        hooks.follows, hooks.bar, hooks.name_epoch = self._course.place.link, bar, self._name_epoch
        return hooks

    def _name_epoch(self, number: int) -> str:
        """Return the script's name for an epoch of the present job."""
        own, plan, before = self._callbacks, self._schedule.plan, self._callbacks.first_epoch + self._epochs
        last = own.last_epoch
        if plan or last is None:
            last = before + (math.ceil(plan.steps / plan.steps_per_epoch) if plan else self._course.epochs_left())
        return f"epoch {before + number}/{max(last, before + number)}" if last else f"epoch {before + number}"

    def _follow_plan(self, fields: Mapping[str, Any]) -> None:
        plan = Plan(**fields)
        self._scaled = [plan.scale(n, self._schedule.steps) for n in self._scaled]
        if self._job.follow_plan(plan) and self._callbacks.follower:
            self._callbacks.follower.follow_plan(plan, self._schedule)

    def finish(self, model: Model, *, is_last: bool) -> None:
        """Give the module the result of the job, after a check that the script has meant it up to its last step."""
        if self.handed_over or self._keeps_tensors:
            return

        steps, step = model._steps, self._job.step
        with model._readable() as path:
            file = File(Path(path))
            if self._checked < steps and not self._course.part.flags.get("unfinished"):
                if step.metrics.dropped() or step.records:  # no other step depends on the weights for what it computes
                    self._load(file, steps)
                self._check(steps, file, is_last=True)
            self._load(file, steps, is_final=is_last)

    def _log(self, losses: dict[int, float]) -> None:
        if self.feeder and self._callbacks.on_short_step:
            for step in losses:
                if records := self.feeder.short_records(step):
                    self._callbacks.on_short_step(self._start + step, records)

        assert self._callbacks.logger
        self._callbacks.logger({self._start + step: loss for step, loss in losses.items()})

    def _call(self, number: int, step: int, metrics: dict[str, float], weights: Path, ends_epoch: bool) -> bool:
        if self.stopped or self.handed_over:  # a worker of release 0.8 has replaced the one that was told
            return True

        file, fed, own = File(weights), self._preview, self._callbacks
        self._job.state.load(file, step)
        before = step - 1 if self._last is None or self._last > step else self._last
        if self._last is None and self._relay.answered is None and not own.follower:  # a Trainer has a warning of its own
            self._has_missed = bool(own.on_epoch and number > 1) or step >= 2 * min(own.every, default=math.inf)
        thorough = ends_epoch or self._last is None or step // _CHECK_STEPS > before // _CHECK_STEPS
        self._last = step

        is_due = not ends_epoch or own.is_due(self._start + before, self._start + step, self._scaled)
        goes_on = bool(fed and fed.joining.unjoined(step) < min(number * fed.job_epoch(), fed.job_steps()))  # in this job, or in the next
        due = {"on_step": own.on_step if is_due else None, "on_epoch": own.on_epoch if ends_epoch and not goes_on else None}
        callbacks = {name: callback for name, callback in due.items() if callback}
        if callbacks and self._start + step > self._relay.seen:
            position = self._course.position(step, number if ends_epoch else 0)
            epoch = Epoch(self._epochs + number, self._start + step, self._course.of_epoch(metrics, position), self._schedule.rates(step))
            epoch._rates = lambda step: self._schedule.rates(step - self._start)
            epoch._has_overread = bool(fed and fed.is_stateful and fed.stream.is_past(position))
            self._run(callbacks, epoch, file, position, thorough=thorough)
        elif callbacks and fed and self._start + step < self._relay.seen and self._relay.script.decides_data():
            warn(
                "the job was interrupted, and is repeating steps from before a callback changed the loader. Those steps now "
                "use the changed data, so the model will differ from that of an uninterrupted run. To avoid that, start over "
                "with fresh=True"
            )
        return self.stopped or self.handed_over

    def _run(self, callbacks: Mapping[str, Callback], epoch: Epoch, file: File, position: int, *, thorough: bool) -> None:
        """Run the callbacks of a step, and save what they have changed before the job learns their decision."""
        own, relay, plan = self._callbacks, self._relay, self._schedule.plan
        step = epoch.step - self._start
        is_last = step >= plan.steps if plan else self._course.left(position, step) <= 0
        self._load(file, step)
        reads_values = self._job.step.metrics.dropped() or self._job.step.records
        records = self._check(step, file, is_last=is_last) if thorough or is_last or reads_values else []
        while own.calls_step and records:
            records.pop().undo()
        self._schedule.advance(step)
        mark_stepped(self._schedule.optimizer)

        follower, failure, loss = own.follower, None, epoch.metrics.get("train_loss")
        read_ahead = not self._preview or self._preview.stream.is_past(position)
        with self._monitor.watching(relay.snapshot(), step, position, read_ahead=read_ahead, goes_on=not is_last, thorough=thorough) as change:
            try:
                _call_all(callbacks, epoch)
            except BaseException as error:
                if not follower:
                    raise
                failure = error
        if failure and follower:  # the Trainer's own part may be complete, and need no repetition
            if not change.what:
                follower.commit()
            raise failure

        ends_epoch = "on_epoch" in callbacks or not position % self._job.data.whole_epoch()
        self._monitor.check_workers(change, ends_epoch=ends_epoch)
        if follower and not ends_epoch:
            self._monitor.refuse_data(change, "the Trainer's own loop has already read the next batch, so make the change in on_epoch_end")

        self.stopped = epoch._stopped
        place = f"after epoch {own.first_epoch + epoch.number}" if "on_epoch" in callbacks else f"after step {own.first_step + epoch.step}"
        self._check_schedulers(change, is_due="on_epoch" in callbacks or not own.on_epoch)
        if self._has_missed and (change.variables or change.what):
            self._has_missed = False
            warn(
                f"fit is continuing an earlier training {place}, but this machine has no saved state of your callbacks. They "
                "may therefore behave differently than in an uninterrupted run. Call fit with the checkpoint_dir of the "
                "earlier training, or start over with fresh=True"
            )
        if is_last or self.stopped:
            self._keeps_tensors = bool(change.tensors)
            if change.tensors:
                warn(
                    f"a callback has changed {change.tensors[0]} {place}, at the end of the training. Your PyTorch module has "
                    "that change, but the model that fit returns does not"
                )
        else:
            assigned = {(id(variable.owner), variable.key) for variable in change.variables}
            for variable in records:
                if (id(variable.owner), variable.key) not in assigned:
                    variable.undo()
            if change.leaves_eval and "on_epoch" not in callbacks and not follower:
                warn(
                    "on_step has left the module in eval mode, but the job continues in training mode; call module.train() at "
                    "the end of on_step"
                )
            self._follow(change, place, step, position, file, loss)

        if follower:
            follower.commit()

    def _follow(self, change: Change, place: str, step: int, position: int, file: File, loss: float | None) -> None:
        course, relay = self._course, self._relay
        relay.script.note(change.variables, decisive=change.of_network or change.of_data or change.of_loader or bool(change.replaced))
        course.place.is_stale |= change.of_loader
        if self._preview and (change.of_loader or change.of_data):
            self._preview.stream.fingerprint.end_at(0)
        if not change.what:
            relay.note(self._start + step, has_news=bool(change.variables))
            return

        message = f"a callback has changed {' and '.join(change.what)} {place}"
        if obstacle := change.obstacle or self._obstacle(change, step, position):
            self._stop(f"{message}, but the training cannot continue with that change; {obstacle}", step, file)

        for name, value, _ in File(course.folder / "start.safetensors").joined(self._tensors) if change.tensors else ():
            if name in change.tensors:  # no job has overwritten a frozen one
                relay.keep(self._tensors[name], value)

        course.end_job(step, position, change, loss)
        relay.hand_over(change)
        self.handed_over = True
        if change.doubt:
            warn(f"{message}. The training continues with that change; {change.doubt}")
        elif change.what != [BY_EPOCH]:
            say(f"lockstep: {message}; the training goes on with that change")

    def _check_schedulers(self, change: Change, *, is_due: bool) -> None:
        """Warn once if the script may have forgotten to pass its scheduler."""
        schedulers = self._course.training.own_schedulers
        self._stepped |= any(variable.owner is x for variable in change.variables for x in schedulers)
        if schedulers and is_due and not self._stepped:
            name = type(schedulers[0]).__name__
            warn(
                f"optimizer: its {name} scheduler has had no effect so far, because it was not passed to fit, and no callback "
                "has called its step(). To use it from the start, pass it to fit as scheduler="
            )
            self._stepped = True

    def _obstacle(self, change: Change, step: int, position: int) -> str:
        moves_scheduler = change.of_recipe and self._schedule.scheduler is not None
        if self._schedule.plan and (moves_scheduler or self._course.left(position, step) <= 0):
            return "adjust has replaced your learning rate schedule and number of steps, so remove adjust"

        if change.of_data and self._preview and self._preview.is_stateful and position % self._job.data.whole_epoch():
            return "the dataset keeps a state that reading this epoch again would advance, so make the change at the end of an epoch"

        holds_out = [key for key in self._course.training.changed() if key.startswith("data.")]
        if holds_out and position % self._job.data.whole_epoch():
            return (
                f"the override {holds_out[0]} keeps fit from knowing the position within the epoch, so make the change at the "
                "end of an epoch"
            )
        return ""

    def _check(self, step: int, file: File, *, is_last: bool) -> list[Any]:
        """Stop if the loss or, at the end, fixed data have changed within the job. Return what undoes the step's records."""
        self._checked = step
        self._schedule.advance(step - 1)  # as the last step has seen it
        with self._job.step.recording() as records:
            line = self._monitor.difference()
        if line is not None or (is_last and not self._preview and self._monitor.has_other_data()):
            switched = [f"requires_grad of {name}" for name, x in self._tensors.items() if x.requires_grad != self._trained[name]]
            what = "the training data" if line is None else next(iter(switched), "a value that the loss reads")
            cause = f"the script has changed {what} before step {self._start + step}, but the job has continued without that change"
            self._load(file, step)
            self._schedule.advance(step)
            self._stop(f"{cause}; keep that value constant, or set it in {in_callback()}{line or ''}", step, file)
        return records

    def _stop(self, message: str, step: int, weights: File) -> NoReturn:
        """Refuse to go on. The module has the weights, and a new file keeps them in case the error ends the script."""
        step += self._start
        for folder in (Path.cwd(), None):
            with suppress(OSError):
                prefix = f"{self._job.name()}-step-{step}-"
                with tempfile.NamedTemporaryFile(prefix=prefix, suffix=".safetensors", dir=folder, delete=False) as kept, weights.path.open("rb") as file:
                    shutil.copyfileobj(file, kept)
                raise InvalidJob(f"{message}\n  lockstep.torch.load(module, {kept.name!r}) loads the weights after step {step}") from None
        raise InvalidJob(message) from None

    def _load(self, file: File, step: int, *, is_final: bool = False) -> None:
        """Unless is_final, the relay can take the weights back."""
        for name, value, calls in file.joined(self._tensors):
            tensor, counter = self._tensors[name], name.removesuffix("running_mean") + "num_batches_tracked"
            if isinstance(tensor, nn.Parameter) and tensor.equal(value):
                continue  # a frozen model needs no copy
            if not is_final:
                self._relay.keep(tensor)
            tensor.detach().copy_(value)

            if counter in self._statistics and not value.equal(self._statistics[name]):
                self._relay.keep(self._tensors[counter])
                self._tensors[counter].copy_(self._statistics[counter] + calls * step)


def _call_all(callbacks: Mapping[str, Callback], epoch: Epoch) -> None:
    for name, callback in callbacks.items():
        if not epoch._stopped and isinstance(callback(epoch), bool) and not epoch._stopped:
            warn(f"{name} has returned True or False, which has no effect; call epoch.stop() to end the job")


def callbacks_of(on_epoch: Callback | None, on_step: Callback | None, every: int | None) -> Callbacks:
    """Check the arguments of fit."""
    for name, callback in {"on_epoch": on_epoch, "on_step": on_step}.items():
        if callback is not None:
            _check_callback(name, callback)
    if (on_step is None) != (every is None):
        raise TypeError("on_step and on_step_every must be given together, as in on_step=validate, on_step_every=500")
    if every is not None and (not isinstance(every, int | np.integer) or every < 1):
        raise TypeError(f"on_step_every: expected an integer of at least 1, got {every!r}")
    return Callbacks(on_epoch, on_step, [int(every)] if every else [], {name: f for name, f in (("on_epoch", on_epoch), ("on_step", on_step)) if f})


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
