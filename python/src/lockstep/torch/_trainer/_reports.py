"""Tells a Trainer of the steps that a job has made, so that it logs, evaluates and saves as in its own loop.

Losses arrive while the job trains on, and are logged at once. Whatever needs the weights happens while the job waits.
"""

import math
import warnings
from collections.abc import Mapping
from contextlib import nullcontext
from typing import Any

from lockstep._warnings import warn
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._course import Course
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._trainer import _review
from lockstep.torch._trainer._history import History

# The attributes that a continued call gets back.
_OWN = ("_sum", "_count", "_epoch_end", "_passes", "_pass_start")
_TRAINERS = ("_globalstep_last_logged", "_initial_global_step", "_total_loss_scalar")


class Reports:
    """Serves one call of Trainer.train. Arguments count the steps of the present job."""

    def __init__(self, trainer: Any, per_epoch: int, batches_per_epoch: int, start_time: float, *, is_stream: bool) -> None:
        self._trainer, self._start_time = trainer, start_time
        self._per_epoch, self._batches_per_epoch, self._is_stream = per_epoch, batches_per_epoch, is_stream
        self._losses: dict[int, float] = {}  # of the steps that the Trainer has not seen
        self._sum, self._count = 0.0, 0  # of the known losses since the last log
        self._passes, self._pass_start = 0, 0  # of a stream
        self._coverage = 1.0  # the fraction of the data that an epoch of the job has
        self._owed = {"should_evaluate": False, "should_save": False}  # from steps whose weights were not there

    def begin(self, schedule: Schedule, history: History, scaled: list[int], every: list[int], *, waits_for_epochs: bool) -> None:
        """Prepare for a job, which waits after the multiples of the Trainer's intervals, which are scaled, and of every."""
        self._schedule, self._history = schedule, history
        self._scaled, self._others = scaled, every
        self._every, self._waits_for_epochs = [*scaled, *every], waits_for_epochs
        self._first = self._epoch_end = self._trainer.state.global_step
        self._last, self._rates_from = self._first + schedule.steps, self._first
        self._has_met = False  # the job has waited for this call, or the call has caught up with it

    def begin_job(self, course: Course) -> None:
        """Implement Follower."""
        own, cursor = course.training, course.cursor()
        shift = self._first + course.steps - course.place.position  # from positions to the Trainer's steps
        is_whole = cursor and (self._first if course.steps == course.place.position else 0) % self._per_epoch == 0
        self._history.cursor = cursor._replace(origin=cursor.origin + shift) if cursor and is_whole else None

        if course.steps:  # a callback may have changed the rates
            self._rates_from = self._first + course.steps
            with warnings.catch_warnings():
                warnings.filterwarnings("ignore", "scheduler: it is made for")
                self._schedule = Schedule(own.optimizer, own.scheduler, own.scheduler_step, steps=self._last - self._rates_from)
        elif self._every or self._waits_for_epochs or self._last - self._first > self._per_epoch or course.job.adjusts():
            self._history.identify(course.job.checksum())

    def recover(self, steps: int) -> None:
        """Implement Follower."""
        self._history.recover(self._first + steps)

    def commit(self) -> None:
        """Implement Follower."""
        self._history.commit()

    def follow_plan(self, plan: Plan, schedule: Schedule) -> None:
        """Implement Follower. The job has the whole training, and the Trainer counts its updates, as it would on more devices."""
        trainer = self._trainer
        warn(
            f"adjust has changed the training to {plan.steps} steps of {plan.global_batch} records in place of the Trainer's "
            f"{trainer.state.max_steps} steps. global_step counts the new steps, and logging_steps, eval_steps and save_steps "
            "are rescaled to match. resume_from_checkpoint cannot continue from the checkpoints of this training"
        )
        state, records = trainer.state, trainer.args.train_batch_size * trainer.args.gradient_accumulation_steps
        self._own_intervals = {name: getattr(state, name) for name in ("logging_steps", "eval_steps", "save_steps")}
        scaled = {name: plan.scale(int(n), self._last) for name, n in self._own_intervals.items() if n}
        if "eval_steps" in scaled and "save_steps" in scaled and trainer.args.eval_strategy == "steps" and not state.save_steps % state.eval_steps:
            scaled["save_steps"] = scaled["eval_steps"] * (state.save_steps // state.eval_steps)  # the best model needs a checkpoint
        vars(state).update(scaled)
        self._every = [*(plan.scale(n, self._last) for n in self._scaled), *self._others]

        if not self._is_stream and plan.steps_per_epoch * plan.global_batch < (self._per_epoch - 1) * records:
            self._coverage = min(self._last / self._per_epoch, 1)  # the plan repeats the records of the Trainer's steps
        self._schedule, self._history.plan = schedule, plan
        self._own_length = self._last, self._per_epoch, self._batches_per_epoch
        per_epoch = plan.steps if self._is_stream else plan.steps_per_epoch
        self._set_length(plan.steps, per_epoch, per_epoch * trainer.args.gradient_accumulation_steps)

    def end_plan(self, updates: int, steps: int) -> None:
        """Implement Follower. The Trainer counts its own steps again."""
        trainer = self._trainer
        self._catch_up(updates)
        self._has_met = True
        self._pass_steps(updates)

        skipped = steps - trainer.state.global_step
        trainer.state.global_step = steps
        trainer._globalstep_last_logged += skipped
        trainer._initial_global_step += skipped
        self._history.plan, self._coverage = None, 1.0
        self._every = [*self._scaled, *self._others]
        vars(trainer.state).update(self._own_intervals)
        self._set_length(*self._own_length)
        self._write()

    def _set_length(self, steps: int, per_epoch: int, batches_per_epoch: int) -> None:
        self._last, self._per_epoch, self._batches_per_epoch = steps, per_epoch, batches_per_epoch
        state = self._trainer.state
        state.max_steps = steps
        if not self._is_stream:
            state.num_train_epochs = math.ceil(steps / per_epoch * self._coverage)
        for callback in self._trainer.callback_handler.callbacks:
            if (bar := getattr(callback, "training_bar", None)) is not None:
                bar.total = steps

    def log(self, losses: Mapping[int, float]) -> None:
        """Take the losses of some steps. The Trainer sees them up to the next wait, since a continued job may go back to that."""
        state = self._trainer.state
        self._losses |= {self._first + step: loss for step, loss in losses.items() if self._first + step > state.global_step}
        self._pass_steps(min(max(self._losses, default=0), self._next_wait(state.global_step) - 1))

    def end_step(self, steps: int, metrics: Mapping[str, float]) -> None:
        """Do all that has become due. The model has the weights after some steps."""
        trainer, step = self._trainer, self._first + steps
        self._catch_up(step)
        self._has_met = True
        if step <= trainer.state.global_step:  # in an earlier call
            return

        self._pass_steps(step - 1)
        if step not in self._losses and not self._count:
            self._losses[step] = metrics.get("train_loss", math.nan)
        self._advance()
        self._fire("on_step_end", has_weights=True)
        self._write()

    def end_epoch(self, steps: int, metrics: Mapping[str, float], number: int = 0) -> None:
        """Like end_step, at the end of an epoch. Its number may be 0 if that is unknown."""
        step = self._first + steps
        if number > 1:
            self._catch_up(step, is_sure=True)
            self._passes = number - 1
        self.end_step(steps, metrics)
        if step == self._trainer.state.global_step and step > self._epoch_end:
            self._close_epoch(has_weights=True)
            self._write()

    def _next_wait(self, step: int) -> int:
        """Return the first step after one at which the job shows its weights."""
        intervals = [*self._every, self._per_epoch] if self._waits_for_epochs else self._every
        return min([self._last, *((step // every + 1) * every for every in intervals)])

    def _catch_up(self, step: int, *, is_sure: bool = False) -> None:
        """Restore what the Trainer knew in an interrupted call, if the job has passed a wait without this one."""
        trainer = self._trainer
        first_wait = self._next_wait(self._first)
        has_passed = step > first_wait and step >= self._next_wait(first_wait)  # with local steps, a wait comes a little late
        if self._has_met or not (is_sure or has_passed or self._history.has_other_waits(step, self._every)):
            return

        self._has_met = True
        if (saved := self._history.restore(step)) is not None:
            self._restore(saved)
        if (saved is not None and step <= self._next_wait(trainer.state.global_step)) or trainer.args.eval_strategy == "no":
            return

        trainer.args.save_total_limit = None  # it could delete the best checkpoint
        warn(
            f"fit is continuing an earlier training, but output_dir lacks the evaluation results from before step {step}. Early "
            "stopping and the choice of the best model ignore those evaluations, and save_total_limit deletes nothing. Pass "
            "fresh=True to start from the beginning"
        )

    def _write(self) -> None:
        own = {name: getattr(self, name) for name in _OWN} | {name: getattr(self._trainer, name) for name in _TRAINERS}
        self._history.write(self._every, own)

    def _restore(self, saved: Mapping[str, Any]) -> None:
        """Undo _write. The Trainer has its state again. Release 0.8 has saved none of these values."""
        trainer, step = self._trainer, self._trainer.state.global_step
        self._losses = {later: loss for later, loss in self._losses.items() if later > step}
        self._sum, self._count, self._epoch_end = 0.0, 0, step
        trainer._globalstep_last_logged = trainer._initial_global_step = step
        trainer._total_loss_scalar = 0.0
        for name, value in saved.items():
            setattr(self if name in _OWN else trainer, name, value)
        self._show_loss()

    def _show_loss(self) -> None:
        """Give the Trainer the sum of the losses since its last log. The mean of the known ones stands in for the others."""
        trainer = self._trainer
        trainer._tr_loss.fill_(self._sum / max(self._count, 1) * (trainer.state.global_step - trainer._globalstep_last_logged))

    def _pass_steps(self, last: int) -> None:
        """Show the Trainer the steps up to one, without their weights."""
        state = self._trainer.state
        while state.global_step < last:
            self._advance()
            self._fire("on_step_end", has_weights=False)
            if not self._waits_for_epochs and state.global_step % self._per_epoch == 0:
                self._close_epoch(has_weights=False)

    def _advance(self) -> None:
        trainer, state = self._trainer, self._trainer.state
        state.global_step += 1
        trainer.control._new_step()  # a checkpoint has the flags of its own step
        whole, steps = (self._passes, state.global_step - self._pass_start) if self._is_stream else divmod(state.global_step, self._per_epoch)
        state.epoch = self._coverage * (whole + steps * trainer.args.gradient_accumulation_steps / self._batches_per_epoch)

        if (loss := self._losses.pop(state.global_step, None)) is not None:
            self._sum, self._count = self._sum + loss, self._count + 1
        self._show_loss()

    def _close_epoch(self, *, has_weights: bool) -> None:
        trainer = self._trainer
        self._fire("on_epoch_end", has_weights=has_weights)
        self._epoch_end = self._pass_start = trainer.state.global_step
        self._passes += 1
        if self._epoch_end < self._last and not trainer.control.should_training_stop:
            trainer.control = trainer.callback_handler.on_epoch_begin(trainer.args, trainer.state, trainer.control)

    def _fire(self, event: str, *, has_weights: bool) -> None:
        """Send an event, and let the Trainer do what its callbacks ask for. The user's own get it only with the weights."""
        trainer, handler, was_stopping = self._trainer, self._trainer.callback_handler, self._trainer.control.should_training_stop
        with nullcontext() if has_weights else replaced(handler, "callbacks", list(filter(_review.is_built_in, handler.callbacks))):
            control = trainer.control = getattr(handler, event)(trainer.args, trainer.state, trainer.control)

        for name in self._owed:
            is_due = self._owed[name] or getattr(control, name)
            self._owed[name] = is_due and not has_weights
            setattr(control, name, is_due and has_weights)

        control.should_log = control.should_log and self._count > 0
        if control.should_log:
            self._sum, self._count = 0.0, 0
        step = trainer.state.global_step
        rate = self._schedule.rates(max(step - self._rates_from, 1))[0]
        trainer._maybe_log_save_evaluate(trainer._tr_loss, None, trainer.model, None, trainer.state.epoch, None, self._start_time, learning_rate=rate)
        trainer.control.should_log = False

        if trainer.control.should_training_stop and not was_stopping and not has_weights:
            warn(
                f"a callback has asked to stop after step {step}, but the job cannot stop at a step where it only logs. It "
                f"stops after step {self._next_wait(step)} instead"
            )
