"""Runs Trainer.train, in which fit takes the place of all epochs. After a foreign checkpoint from within an epoch, the rest of that is a call of its own.

So the Trainer itself creates its loader, optimizer and scheduler, resumes, evaluates, saves, and loads the best model.

The job can run without the script if the data is fixed, the Trainer neither evaluates nor saves before the last step, and there
is no custom callback or log method. With gradient accumulation, a worker needs memory for only one batch of the Trainer, unless
lanes or machines is set. If the loss of the joined batches is not that of the Trainer's update, the job is fed with weights for the
records. With packing or padding_free, the updates match the Trainer's, but the job still pads the rows.
"""

import math
import warnings
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from lockstep._errors import Error, InvalidJob
from lockstep._model import Model
from lockstep._progress import say
from lockstep._queries import interrupted_job
from lockstep._warnings import warn
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._step import ReadsPadding
from lockstep.torch._course import Cursor
from lockstep.torch._epochs import Callbacks, Epoch
from lockstep.torch._feed._memory import used_by
from lockstep.torch._feed._seeds import Generators
from lockstep.torch._interruption import qualified
from lockstep.torch._job import job_name
from lockstep.torch._recipe._schedule import Schedule, is_plateau
from lockstep.torch._remedies import for_trainer, in_stages
from lockstep.torch._trainer import _batches, _resuming, _review
from lockstep.torch._trainer._history import History
from lockstep.torch._trainer._loss import Loss
from lockstep.torch._trainer._reports import Reports
from lockstep.torch._training import adjusts, without_adjust

_NEFTUNE = (
    "neftune_noise_alpha scales its noise by the width of each batch, but a job pads all batches to one width; "
    "remove it, or let the collator pad all batches to one length"
)


def is_trainer(value: object) -> bool:
    return _review.ancestor(value, "transformers", "Trainer") is not None


def train(trainer: Any, fit: Callable[..., Model], callbacks: Callbacks, options: Mapping[str, Any]) -> Model:
    """Do what trainer.train does. options are for fit, except resume_from_checkpoint. The model also has the fields of a TrainOutput.

    If no step is left, there is no model, and the result is the Trainer's own.
    """
    _review.check(trainer)

    options = dict(options)
    checkpoint = options.pop("resume_from_checkpoint", None)
    _resuming.check_checkpoint(trainer, checkpoint)
    if checkpoint and _adjusts(options):  # a plan for the rest would begin with a warm-up, and choose another length
        warn(
            "adjust has no effect with resume_from_checkpoint: the rest of the training keeps the Trainer's batch size, learning "
            "rate and number of steps"
        )
        options = without_adjust(options)
    if checkpoint and options.get("cluster") is not None and (job := interrupted_job(job_name(trainer.model), options["cluster"], options)):
        say(
            f"lockstep: the cluster has the unfinished job {job}. This call continues that job only if it began at the same "
            f"checkpoint. Otherwise the job stays on the cluster until you run `lockstep cancel {job}`"
        )
    if options.get("progress") is None and trainer.args.disable_tqdm:
        options["progress"] = False
    if trainer.args.bf16 or trainer.args.fp16:
        options["precision"] = options.get("precision") or "mixed"
    if not options.get("machines"):  # which chooses the lanes
        options["overrides"] = {**_batches.lanes(trainer), **(options.get("overrides") or {})}

    with ExitStack() as loading, ExitStack() as stack:  # the result waits until the Trainer has evaluated and saved it
        loop = _Loop(trainer, fit, callbacks, options, loading)
        stack.enter_context(for_trainer())
        stack.enter_context(used_by(trainer.model, trainer, trainer.callback_handler.callbacks, callbacks.roots))
        for name in loop.switched_off:
            stack.enter_context(replaced(trainer.args, name, False))
        stack.enter_context(replaced(trainer, "_run_epoch", loop.run))
        stack.enter_context(replaced(trainer, "get_train_dataloader", partial(_batches.create_loader, trainer, trainer.get_train_dataloader)))
        stack.callback(setattr, trainer.args, "save_total_limit", trainer.args.save_total_limit)  # the loop may lift it
        stack.callback(_remove_noise, trainer)
        output = trainer.train(resume_from_checkpoint=checkpoint)
        if loop.model and options.get("out") and not loop.is_last:  # it has stopped within the resumed epoch
            loop.model.save(options["out"])

    if loop.model is None:
        warn(
            f"the checkpoint has all {trainer.state.max_steps} steps of the training already, so no job has run; raise "
            "num_train_epochs or max_steps to train further"
        )
        return output
    if options.get("out") and trainer.args.load_best_model_at_end and trainer.state.best_global_step not in (None, output.global_step):
        warn(
            "the file given as out= has the weights of the last step, not those of the best checkpoint. To save the best "
            "weights, call trainer.save_model"
        )

    loop.model.metrics |= output.metrics
    vars(loop.model).update(global_step=output.global_step, training_loss=output.training_loss)
    return loop.model


def _adjusts(options: Mapping[str, Any]) -> bool:
    return adjusts(options.get("overrides") or {}, options)


def _remove_noise(trainer: Any) -> None:
    """After an error the Trainer leaves the hook of NEFTune in the model, and the next training would add a second."""
    if handle := getattr(trainer, "neftune_hook_handle", None):
        handle.remove()


class _Loop:
    def __init__(self, trainer: Any, fit: Callable[..., Model], callbacks: Callbacks, options: Mapping[str, Any], loading: ExitStack) -> None:
        self._trainer, self._fit, self._loading = trainer, fit, loading
        self._users, self._options = callbacks, options
        self.switched_off = [name for name in _review.SWITCHED_OFF if getattr(trainer.args, name, None)]
        self.model: Model | None = None
        self.is_last = False  # the present job has all remaining steps
        self._cursor: Cursor | None = None  # of the checkpoint
        self._obstacle = ""  # a change by a callback that has ended the job

    def run(self, *, epoch: int, train_dataloader: Any, num_update_steps_per_epoch: int, start_time: float, **more: Any) -> None:
        """Replace Trainer._run_epoch: train to the end, or the rest of a resumed epoch."""
        trainer, loader = self._trainer, train_dataloader
        self._per_epoch, self._is_stream = num_update_steps_per_epoch, _review.length(loader) is None
        checkpoint = None if self.model else more.get("resume_from_checkpoint")
        if self.model is None:
            self._reports = Reports(trainer, self._per_epoch, more["steps_in_epoch"], start_time, is_stream=self._is_stream)
            if lines := list(_review.unhonored(trainer, loader, self.switched_off)):
                warn("\n  ".join(["the job differs from the Trainer's own loop:", *lines, "grad_norm and total_flos are not measured"]))

        self._loading.close()  # the Trainer has the result of an earlier job
        trainer._load_rng_state(checkpoint)
        trainer.current_gradient_accumulation_steps = trainer.args.gradient_accumulation_steps  # a loss may read it
        saved = _resuming.load_cursor(Path(checkpoint)) if checkpoint and not trainer.args.ignore_data_skip else None
        self._cursor = saved[0] if saved else None
        if saved:  # the loader begins as it did in the first call
            Generators([]).set(saved[1])
        if hasattr(loader, "set_epoch"):
            loader.set_epoch(0 if saved else epoch)

        self._first_step, self._update_size = trainer.state.global_step, _batches.update_size(trainer, loader)
        self._loss = Loss(trainer, self._per_epoch)
        self._accumulation = _batches.accumulation(trainer, loader, self._loss, adjusts=_adjusts(self._options))
        steps = trainer.state.max_steps - self._first_step
        skipped = more.get("steps_trained_in_current_epoch", 0) if checkpoint and not (saved or trainer.args.ignore_data_skip) else 0
        if skipped and steps > 0:
            order = _resuming.load_order(str(checkpoint), loader)
            loader = _resuming.rest_of_epoch(loader, skipped, order)
            left = math.ceil(len(order) / (self._update_size or trainer.args.train_batch_size)) if order else self._per_epoch - self._first_step % self._per_epoch
            steps = min(steps, left)

        if steps > 0:
            self._history = History(trainer)
            self._loading.push(self._forget)
            if self._options.get("fresh"):
                self._history.remove()
            caveat = "" if trainer.model_init or more.get("resume_from_checkpoint") else _review.late_seed(trainer)
            with qualified(caveat), replaced(trainer, "_save_checkpoint", self._history.save_checkpoint):
                self._train(loader, steps)
        trainer.control.should_training_stop |= not skipped or steps <= 0

    def _train(self, loader: Any, steps: int) -> None:
        trainer, args = self._trainer, self._trainer.args
        self.is_last, self._last_step = self._first_step + steps == trainer.state.max_steps, 0
        with warnings.catch_warnings():
            if not self.is_last:
                warnings.filterwarnings("ignore", "scheduler: it is made for")
            scheduler = None if is_plateau(trainer.lr_scheduler) else trainer.lr_scheduler  # the Trainer steps that after an evaluation
            interval = None if scheduler is None else "batch"
            callbacks = self._callbacks(Schedule(trainer.optimizer, scheduler, interval, steps=steps))
            try:
                self.model = self._fit(
                    trainer.model.train(),
                    loader,
                    step=self._loss,
                    optimizer=trainer.optimizer,
                    scheduler=scheduler,
                    scheduler_step=interval,
                    steps=steps + (self._first_step if self._cursor else 0),
                    batch_size=self._update_size,
                    clip_norm=args.max_grad_norm if (args.max_grad_norm or 0) > 0 else None,
                    _callbacks=callbacks,
                    _loading=self._loading,
                    _training={"accumulation": self._accumulation},
                    **(self._options if self.is_last else {**self._options, "out": None}),
                )
            except ReadsPadding as error:
                if error.by_noise and args.neftune_noise_alpha:
                    raise InvalidJob(_NEFTUNE) from None
                raise

        if self._obstacle:
            raise InvalidJob(
                f"{self._obstacle}, but the training cannot continue with that change; {in_stages()}. The model has the weights of "
                "that step"
            )
        if self.model._replaced and (args.eval_strategy, args.save_strategy) != ("no", "no"):
            raise Error(
                "another call has taken over this training, and runs its evaluations and saves its checkpoints; use the model "
                "that the other call of fit returns"
            )
        self._reports.end_epoch(self.model._steps, self.model.metrics)
        self._reports.commit()

    def _forget(self, exception: object, *_: object) -> None:
        """Serve as __exit__ of a job's result, which waits for the same call after an exception."""
        if not exception and not self._options.get("unfinished"):
            self._history.remove()

    def _callbacks(self, schedule: Schedule) -> Callbacks:
        """Return the callbacks of the job, which waits for the script only where it must."""
        trainer, first = self._trainer, self._first_step
        scaled, users = _review.intervals(trainer, first, first + schedule.steps), self._users
        has_epochs = any([users.on_epoch, self._is_stream, first % self._per_epoch + schedule.steps > self._per_epoch, _adjusts(self._options)])
        waits_for_epochs = has_epochs and any([users.on_epoch, self._is_stream, scaled, users.every, _review.needs_epochs(trainer)])
        self._reports.begin(schedule, self._history, scaled, list(users.every), waits_for_epochs=waits_for_epochs)

        own = {type(x).__name__: x for x in trainer.callback_handler.callbacks if not _review.is_built_in(x)}
        return Callbacks(
            on_epoch=self._after_epoch if has_epochs else None,
            on_step=self._after_step if scaled or users.every else None,
            every=users.every,
            roots={"trainer": trainer, **own, **users.roots} if has_epochs or scaled or users.every else {},
            first_step=first,
            first_epoch=first // self._per_epoch,
            last_epoch=None if self.is_last else trainer.state.num_train_epochs,
            scaled=scaled,
            cursor=self._cursor,
            logger=self._reports.log,
            follower=self._reports,
            only_logs=not waits_for_epochs,
        )

    def _after_step(self, epoch: Epoch) -> object:
        self._settings = _review.settings(self._trainer)
        self._reports.end_step(epoch.step, epoch.metrics)

        before, self._last_step = min(self._last_step, epoch.step - 1), epoch.step
        is_due = self._users.is_due(self._first_step + before, self._first_step + epoch.step)
        return self._users_turn(self._users.on_step if is_due else None, epoch)

    def _after_epoch(self, epoch: Epoch) -> object:
        self._settings = _review.settings(self._trainer)
        self._reports.end_epoch(epoch.step, epoch.metrics, epoch.number)
        return self._users_turn(self._users.on_epoch, epoch)

    def _users_turn(self, callback: Callable[[Epoch], object] | None, epoch: Epoch) -> object:
        """Run a callback of fit, and let job and Trainer stop together."""
        trainer, step = self._trainer, self._first_step + epoch.step
        result = callback(epoch) if callback else None
        changed = [name for name, value in _review.settings(trainer).items() if value != self._settings[name]]
        if changed and not trainer.control.should_training_stop:
            self._obstacle = f"a callback has changed the Trainer's {changed[0]} after step {step}"
            trainer.control.should_training_stop = True
            epoch.stop()
        if trainer.control.should_training_stop and trainer.state.global_step <= step < trainer.state.max_steps:
            epoch.stop()
        trainer.control.should_training_stop |= epoch._stopped
        return result
