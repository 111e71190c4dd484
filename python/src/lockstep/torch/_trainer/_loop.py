"""Runs Trainer.train, in which one job takes the place of all epochs.

So the Trainer itself creates its loader, optimizer and scheduler, resumes, evaluates, saves, and loads the best model.
"""

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Any

from lockstep._errors import InvalidJob
from lockstep._model import Model
from lockstep._warnings import warn
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._epochs import Callback, Epoch, LoggingCallback, check_callback
from lockstep.torch._interruption import qualified
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._trainer import _batches, _review
from lockstep.torch._trainer._history import History
from lockstep.torch._trainer._loss import Loss


def is_trainer(value: object) -> bool:
    return _review.ancestor(value, "transformers", "Trainer") is not None


def train(trainer: Any, fit: Callable[..., Model], on_epoch: Callback | None, options: Mapping[str, Any]) -> Model:
    """Do what trainer.train does. options are for fit, except resume_from_checkpoint. The model also has the fields of a TrainOutput."""
    _review.check(trainer)
    if on_epoch is not None:
        check_callback(on_epoch)

    options = dict(options)
    checkpoint = options.pop("resume_from_checkpoint", None)
    if trainer.args.bf16 or trainer.args.fp16:
        options["precision"] = options.get("precision") or "mixed"
    if not options.get("machines"):  # which chooses the lanes
        options["overrides"] = {**_batches.lanes(trainer), **(options.get("overrides") or {})}

    loop = _Loop(trainer, fit, on_epoch, options)
    with ExitStack() as stack:
        for name in loop.switched_off:
            stack.enter_context(replaced(trainer.args, name, False))
        stack.enter_context(replaced(trainer, "_run_epoch", loop.run))
        stack.enter_context(replaced(trainer, "get_train_dataloader", partial(_batches.create_loader, trainer, trainer.get_train_dataloader)))
        stack.callback(setattr, trainer.args, "save_total_limit", trainer.args.save_total_limit)  # the loop may lift it
        stack.callback(_remove_noise, trainer)
        output = trainer.train(resume_from_checkpoint=checkpoint)

    if loop.model is None:
        raise InvalidJob(f"the checkpoint has all {trainer.state.max_steps} steps; raise num_train_epochs or max_steps to train further")
    if options.get("out") and trainer.args.load_best_model_at_end and trainer.state.best_global_step not in (None, output.global_step):
        warn("out has the weights of the last step; the best ones are in trainer.model, which trainer.save_model writes")

    loop.model.metrics |= output.metrics
    vars(loop.model).update(global_step=output.global_step, training_loss=output.training_loss)
    return loop.model


def _remove_noise(trainer: Any) -> None:
    """After an error the Trainer leaves the hook of NEFTune in the model, and the next training would add a second."""
    if handle := getattr(trainer, "neftune_hook_handle", None):
        handle.remove()


class _Loop:
    def __init__(self, trainer: Any, fit: Callable[..., Model], on_epoch: Callback | None, options: Mapping[str, Any]) -> None:
        self._trainer, self._fit = trainer, fit
        self._on_epoch, self._options = on_epoch, options
        self.switched_off = [name for name in _review.SWITCHED_OFF if getattr(trainer.args, name, None)]
        self.model: Model | None = None

    def run(self, *, epoch: int, train_dataloader: Any, num_update_steps_per_epoch: int, start_time: float, **more: Any) -> None:
        """Replace Trainer._run_epoch: train to the end."""
        trainer = self._trainer
        self._per_epoch, self._start_time = num_update_steps_per_epoch, start_time
        self._batches_per_epoch, self._is_stream = more["steps_in_epoch"], _review.length(train_dataloader) is None
        self._first_step, self._passes = trainer.state.global_step, 0
        steps = trainer.state.max_steps - self._first_step

        if lines := list(_review.unhonored(trainer, train_dataloader, self._per_epoch, self.switched_off)):
            warn("\n  ".join(["the job differs from the Trainer's own loop:", *lines, "grad_norm and total_flos are not measured"]))

        trainer._load_rng_state(more.get("resume_from_checkpoint"))
        trainer.current_gradient_accumulation_steps = trainer.args.gradient_accumulation_steps  # a loss may read it
        if hasattr(train_dataloader, "set_epoch"):
            train_dataloader.set_epoch(epoch)
        if steps > 0:
            self._history = History(trainer)
            caveat = "" if trainer.model_init or more.get("resume_from_checkpoint") else _review.late_seed(trainer)
            with qualified(caveat), replaced(trainer, "_save_checkpoint", self._history.save):
                self._train(train_dataloader, steps)
        trainer.control.should_training_stop = True

    def _train(self, loader: Any, steps: int) -> None:
        trainer, args = self._trainer, self._trainer.args
        schedule = Schedule(trainer.optimizer, trainer.lr_scheduler, "batch", steps=steps)
        self.model = self._fit(
            trainer.model.train(),
            loader,
            step=Loss(trainer),
            optimizer=trainer.optimizer,
            scheduler=trainer.lr_scheduler,
            scheduler_step="batch",
            steps=steps,
            batch_size=_batches.update_size(trainer, loader),
            clip_norm=args.max_grad_norm if (args.max_grad_norm or 0) > 0 else None,
            on_epoch=self._callback(schedule),
            **self._options,
        )
        if not self._passes and self.model._steps > self._per_epoch:
            self._catch_up(self.model._steps)
        self._passes += 1
        self._report(self.model._steps, self.model.metrics, schedule.rates(self.model._steps)[0])

    def _callback(self, schedule: Schedule) -> Callback | None:
        """Return on_epoch for the job, which waits for the script only if it must."""
        if self._on_epoch is not None or self._is_stream:
            return self._after_epoch
        if schedule.steps <= self._per_epoch:
            return None
        if _review.needs_weights(self._trainer):
            return self._after_epoch
        return LoggingCallback(self._after_epoch, partial(self._log, schedule))

    def _log(self, schedule: Schedule, steps: int, metrics: Mapping[str, float]) -> None:
        if steps < schedule.steps:  # the last epoch is reported with its weights
            self._passes += 1
            self._report(steps, metrics, schedule.rates(steps)[0])

    def _after_epoch(self, epoch: Epoch) -> object:
        trainer = self._trainer
        if not self._passes and epoch.number > 1:
            self._catch_up(epoch.step)
        self._passes = epoch.number
        self._report(epoch.step, epoch.metrics, epoch.lr[0])
        result = self._on_epoch(epoch) if self._on_epoch else None

        if trainer.control.should_training_stop:
            epoch.stop()
        elif not epoch._stopped:
            trainer.control = trainer.callback_handler.on_epoch_begin(trainer.args, trainer.state, trainer.control)
        return result

    def _catch_up(self, steps: int) -> None:
        """Restore what the Trainer knew in an interrupted call, whose job has now made some steps."""
        trainer, step = self._trainer, self._first_step + steps
        is_complete = self._history.restore(step) and step - trainer.state.global_step <= self._per_epoch
        if is_complete or trainer.args.eval_strategy == "no":
            return

        trainer.args.save_total_limit = None  # it could delete the best checkpoint
        warn(
            f"the job continues an earlier call, but output_dir lacks its evaluations before step {step}, so early stopping and the "
            "best model do without them, and save_total_limit deletes nothing; fresh=True starts from the beginning"
        )

    def _epochs(self, last_steps: int) -> float:
        """Count the epochs as the Trainer does. last_steps are those of the present pass."""
        trainer = self._trainer
        whole, steps = (self._passes - 1, last_steps) if self._is_stream else divmod(trainer.state.global_step, self._per_epoch)
        return whole + steps * trainer.args.gradient_accumulation_steps / self._batches_per_epoch

    def _report(self, steps: int, metrics: Mapping[str, float], rate: float) -> None:
        """Tell the Trainer that an epoch has ended after some steps of the job, and let it do all that has become due."""
        trainer, state = self._trainer, self._trainer.state
        if state.global_step == self._first_step + steps:
            return

        before, state.global_step = state.global_step, self._first_step + steps
        state.epoch = self._epochs(state.global_step - before)
        trainer._tr_loss += metrics.get("train_loss", float("nan")) * (state.global_step - before)

        def due(kind: str) -> bool:
            every = _review.interval(trainer, kind)
            return every > 0 and state.global_step // every > before // every

        trainer.control.should_log = due("logging")
        trainer.control.should_evaluate = due("eval") and state.global_step >= trainer.args.eval_delay
        trainer.control.should_save = due("save")
        for event in (trainer.callback_handler.on_step_end, trainer.callback_handler.on_epoch_end):
            trainer.control = event(trainer.args, state, trainer.control)
            trainer._maybe_log_save_evaluate(
                trainer._tr_loss, None, trainer.model, None, state.epoch, None, self._start_time, learning_rate=rate
            )
