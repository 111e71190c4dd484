"""Lets Lightning's own loop catch up with a job, which has made some steps and now waits.

The loop runs once for each batch that the job has trained on, but makes no update. So it counts, logs, validates, stops and saves
by its own rules. The job waits wherever one of those needs the weights.

The workers report only the loss. To measure whatever else training_step logs or collects, that method runs for the last few
batches before each wait, with sample batches and the present weights.
"""

import math
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._reference import restored
from lockstep.torch._lightning._review import derives
from lockstep.torch._lightning._step import Step
from lockstep.torch._private import tree_map_only

Rates = Callable[[int], list[float]]  # returns the rates of the parameter groups in a step, which counts from 1


class Replay:
    """Serves one call of Trainer.fit, whose first epoch has begun. Steps count as global_step does.

    It also stands in for the loop's fetcher of batches. sizes has the records of a full batch and of an epoch's last one.
    """

    def __init__(self, trainer: Any, step: Step, samples: Sequence[Any], sizes: tuple[int, int]) -> None:
        self._trainer, self._loop = trainer, trainer.fit_loop.epoch_loop
        self._step, self._samples, self._sizes = step, samples, sizes
        self.losses: dict[int, float] = {}  # of the steps that the loop has not seen
        self.short_steps: dict[int, int] = {}  # the records of the steps that the loader has not filled. A stream shows them only then
        self.is_sum = False  # the job sums over the records of an update, and reports that sum divided by their number
        self.scheduler: Any = None  # the one that fit steps itself
        self.is_finished = False  # Lightning would train no further
        self.done = False  # the last batch has ended its epoch. The loop reads this attribute of its fetcher

        self._outputs: Mapping[str, Any] = {}  # of the last call of training_step
        self._target, self._ends_pass = trainer.global_step, False  # the arguments of reach
        self._rates: Rates | None = None
        self._present_rates: list[Any] = []  # of the optimizer, while it shows those of an earlier step
        self._is_silent = False
        self._loop.reset()

    def __getstate__(self) -> None:
        """Leave this object empty in a pickle, as _Loop does. The workers of a validation loader start while the trainer holds our methods."""

    def reach(self, step: int, *, ends_pass: bool = False, rates: Rates | None = None) -> None:
        """Run the loop up to a step, whose weights the module has. ends_pass says that the loader has ended there."""
        trainer, loop = self._trainer, self._loop
        self._target, self._ends_pass, self._rates = step, ends_pass, rates

        # The end of a stream may become known only after its last step. If the loop has run ahead to validate, it is in the next epoch.
        is_at_step = step == trainer.global_step and loop.batch_progress.current.ready >= trainer.accumulate_grad_batches
        loop.batch_progress.is_last_batch |= ends_pass and is_at_step

        with replaced(loop.automatic_optimization, "run", self._update), replaced(loop, "_update_learning_rates", self._step_schedulers):
            while not self.is_finished:
                if loop.done or (loop.restarting and loop._num_ready_batches_reached()):
                    self._next_epoch()
                elif trainer.global_step < step or self._validates_within_update():
                    self._next_batch()
                else:
                    break
        self._step.epoch = trainer.current_epoch

    def skip(self, step: int, *, ends_pass: bool) -> None:
        """Like reach, but only count. An interrupted call has already run the hooks of these steps."""
        trainer = self._trainer
        hooks = sys.modules[type(self._loop).__module__].call
        with ExitStack() as silence:
            for name in ("_call_callback_hooks", "_call_lightning_module_hook"):
                silence.enter_context(replaced(hooks, name, lambda *_, **__: None))
            silence.enter_context(replaced(trainer.lightning_module, "_call_batch_hook", lambda _, batch, *__: batch))
            silence.enter_context(replaced(trainer, "limit_val_batches", 0))
            silence.enter_context(replaced(self, "_is_silent", True))
            self.reach(step, ends_pass=ends_pass)

    def _validates_within_update(self) -> bool:
        """Report whether a validation is due before the next update is complete. It then needs the present weights."""
        trainer, progress = self._trainer, self._loop.batch_progress
        if not trainer.enable_validation or math.isinf(trainer.num_training_batches):
            return False

        batches, per_update = progress.current.ready, trainer.accumulate_grad_batches
        before_update = min(per_update - batches % per_update, trainer.num_training_batches - batches) - 1
        counted = progress.total.ready if trainer.check_val_every_n_epoch is None else batches
        return counted % trainer.val_check_batch + before_update >= trainer.val_check_batch

    def _next_epoch(self) -> None:
        epochs = self._trainer.fit_loop
        epochs.on_advance_end()
        epochs.on_iteration_done()
        self.is_finished = epochs.done
        if not self.is_finished:
            with replaced(sys.modules[type(epochs).__module__], "_set_sampler_epoch", lambda *_: None):
                epochs.on_advance_start()  # fit calls the set_epoch of a sampler itself
            self._loop.on_iteration_done()
            self._loop.reset()

    def _next_batch(self) -> None:
        trainer, loop = self._trainer, self._loop
        batches = loop.batch_progress.current.ready + 1  # of the epoch, with this one
        self.done = batches == trainer.num_training_batches
        ends_update = self.done or batches % trainer.accumulate_grad_batches == 0 or self._ends_stream(batches)
        is_last = trainer.global_step + 1 == self._target and ends_update
        self.done |= is_last and self._ends_pass

        groups = trainer.optimizers[0].param_groups
        with ExitStack() as undo:
            if not is_last:  # these callbacks look at the clock, and must not save or stop at a step whose weights are gone
                others = [x for x in trainer.callbacks if not derives(x, "Timer", "ModelCheckpoint")]
                undo.enter_context(replaced(trainer, "callbacks", others))
            self._present_rates = [group["lr"] for group in groups]
            if self._rates and self.scheduler:  # for LearningRateMonitor, and for a step that logs its rate
                _set_rates(groups, self._rates(trainer.global_step + 1))
            undo.callback(self._restore_rates)
            loop.advance(self)
        loop.on_advance_end(self)
        loop.on_iteration_done()

    def _ends_stream(self, batches: int) -> bool:
        """Report whether some batches of an epoch complete the short last update of a loader without a length."""
        trainer = self._trainer
        records = self.short_steps.get(trainer.global_step + 1)
        if not (records and self._ends_pass and math.isinf(trainer.num_training_batches)):
            return False

        # The job waits only at multiples of a number of steps. To validate there, a count across epochs needs full updates.
        if trainer.enable_validation and trainer.check_val_every_n_epoch is None:
            return False
        return batches % trainer.accumulate_grad_batches == math.ceil(records / self._sizes[0])

    def _restore_rates(self) -> None:
        _set_rates(self._trainer.optimizers[0].param_groups, self._present_rates)
        self._present_rates = []

    def __next__(self) -> tuple[Any, int, int]:
        index = self._loop.batch_progress.total.ready % len(self._samples)
        return tree_map_only(Tensor, Tensor.clone, self._samples[index]), index, 0

    def _update(self, optimizer: Any, batch_index: int, arguments: Mapping[str, Any]) -> Mapping[str, Any]:
        """Replace the forward pass, the backward pass and the update of a batch, and return the outputs of training_step."""
        outputs = {} if self._is_silent else self._log_batch(arguments)
        self._restore_rates()  # a checkpoint may follow
        if not self._loop._should_accumulate():
            self.losses.pop(self._trainer.global_step + 1, None)
            self._loop.automatic_optimization.optim_progress.optimizer.step.increment_ready()
            self._loop.automatic_optimization.optim_progress.optimizer.step.increment_completed()
        return outputs

    def _log_batch(self, arguments: Mapping[str, Any]) -> Mapping[str, Any]:
        trainer, module, step = self._trainer, self._trainer.lightning_module, self._step
        number, log = trainer.global_step + 1, module.log
        last_log = self._target - self._target % (trainer.log_every_n_steps or self._target)
        is_sampled = (self._target - number) * trainer.accumulate_grad_batches < len(self._samples) or number == last_log
        if is_sampled or not self._outputs:
            with (
                torch.no_grad(),
                restored(dict(module.named_buffers())),
                replaced(module, "log", lambda name, *args, **options: name in step.loss_names or log(name, *args, **options)),
            ):
                self._outputs = self._loop.automatic_optimization._training_step(arguments).asdict()
        if number not in self.losses:
            return self._outputs

        records, full = self._update_records(), self._sizes[0]
        size = max(0, min(full, records - full * (self._loop.batch_idx % trainer.accumulate_grad_batches)))
        mean_size = records / math.ceil(records / full)
        loss = torch.tensor(self.losses[number] * (trainer.accumulate_grad_batches * mean_size if self.is_sum else 1))
        with replaced(module, "_current_fx_name", "training_step"):
            for name in step.loss_names:
                log(name, loss, **step.logged[name][1] | {"batch_size": size})
        return {**self._outputs, "loss": loss / trainer.accumulate_grad_batches}

    def _update_records(self) -> int:
        """Return the number of records in the present update."""
        trainer, (full, last) = self._trainer, self._sizes
        if records := self.short_steps.get(trainer.global_step + 1):
            return records

        first = self._loop.batch_idx - self._loop.batch_idx % trainer.accumulate_grad_batches
        left = trainer.num_training_batches - first
        return full * (left - 1) + last if left <= trainer.accumulate_grad_batches else full * trainer.accumulate_grad_batches

    def _step_schedulers(self, **options: Any) -> None:
        """Replace _update_learning_rates. If another scheduler than that of fit changes a rate, a further job follows the change."""
        strategy = self._trainer.strategy
        others = [x for x in strategy.lr_scheduler_configs if x.scheduler is not self.scheduler and not self._is_silent]
        with replaced(strategy, "lr_scheduler_configs", others):
            type(self._loop)._update_learning_rates(self._loop, **options)


def _set_rates(groups: Sequence[dict[str, Any]], rates: Sequence[Any]) -> None:
    for group, rate in zip(groups, rates, strict=False):
        group["lr"] = rate
