"""Runs Trainer.fit, in which one call of fit takes the place of all epochs.

A further call is needed only after a checkpoint from within an epoch, for a training without an end, and after a hook has changed
the trainer's settings, such as its optimizer.
"""

import ast
import copy
import math
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice
from types import SimpleNamespace
from typing import Any

from torch.utils.data import IterableDataset

from lockstep._errors import InvalidJob
from lockstep._model import Model
from lockstep._progress import say
from lockstep._warnings import warn
from lockstep.torch._accumulation import Accumulation
from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._lines import is_own
from lockstep.torch._capture._modes import modes_of
from lockstep.torch._capture._variables import LIGHTNING
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._epochs import Callbacks, Epoch
from lockstep.torch._feed._loader import LeftToScript
from lockstep.torch._feed._memory import Memory, may_seek, script_uses, supply_refusal, used_by
from lockstep.torch._feed._seeds import own_snapshot, parts_of, snapshot, variables_of, without_trace
from lockstep.torch._lightning import _review
from lockstep.torch._lightning._replay import Replay
from lockstep.torch._lightning._review import UNACCUMULATED
from lockstep.torch._lightning._sampled import Sampled
from lockstep.torch._lightning._step import Step
from lockstep.torch._lower._network import Network
from lockstep.torch._remedies import for_trainer, in_stages
from lockstep.torch._trainer._review import length, package_of
from lockstep.torch._training import adjusts, changed_fields

_ARGUMENTS = ("model", "train_dataloaders", "val_dataloaders", "datamodule", "ckpt_path", "weights_only")  # of Trainer.fit
_SAMPLES = 8  # batches on which the metrics of training_step are measured
_ENDLESS = 1000  # epochs of one job, if the trainer has no limit


def is_trainer(value: object) -> bool:
    return _review.derives(value, "Trainer")


def train(trainer: Any, arguments: list[Any], fit: Callable[..., Model], options: Mapping[str, Any]) -> Any:
    """Do what trainer.fit does, and return the model, or None if no step was left. options are for both of them."""
    options = dict(options)
    named = {name: options.pop(name) for name in _ARGUMENTS if name in options}
    _review.check_trainer(trainer)
    overrides = options.get("overrides") or {}
    if adjusts(overrides, options) or changed_fields(overrides, options).keys() & {"epochs", "steps", "global_batch", "drop_last"}:
        raise InvalidJob(
            "with Lightning, adjust and overrides cannot change the batch size or the number of batches; change them in the "
            "loader or the Trainer instead"
        )

    options["precision"] = options.get("precision") or _review.PRECISIONS[trainer.precision]
    if options.get("progress") is None and trainer.progress_bar_callback is None:  # as with enable_progress_bar=False
        options["progress"] = False
    loop = _Loop(trainer, fit, options)
    with (
        replaced(trainer, "_run_stage", loop.run_stage),
        replaced(trainer.fit_loop, "setup_data", loop.set_up_data),
        for_trainer(lightning=True),
        used_by(*arguments[:1], named.get("model"), trainer.callbacks),
    ):
        trainer.fit(*arguments, **named)
    if loop.model is None:
        warn("the Trainer has no step left to train, so no job has run; raise max_epochs or max_steps to train further")
    return loop.model


class _Loop:
    def __init__(self, trainer: Any, fit: Callable[..., Model], options: Mapping[str, Any]) -> None:
        self._trainer, self._fit, self._options = trainer, fit, options
        self.model: Model | None = None
        self._has_overread = False  # as in the Epoch of the last wait

    def __getstate__(self) -> None:
        """Leave this object empty in a pickle. If a loader holds a data module, its workers get the trainer, which holds our methods."""

    def set_up_data(self) -> None:
        """Replace FitLoop.setup_data. It begins a pass over the loaders, which fit discards, so their state must be set back."""
        epochs, self._restore_loaders = self._trainer.fit_loop, own_snapshot([])
        with replaced(epochs, "_load_combined_loader_states", self._load_loader_states):
            type(epochs).setup_data(epochs)
        self._restore_loaders()

    def _load_loader_states(self) -> None:
        """Replace Lightning's last call before it begins that pass."""
        epochs = self._trainer.fit_loop
        type(epochs)._load_combined_loader_states(epochs)
        self._restore_loaders = snapshot(*epochs._combined_loader.flattened)

    def run_stage(self) -> None:
        """Replace Trainer._run_stage. A callback such as LearningRateFinder runs Lightning's own loop before this one."""
        trainer, epochs = self._trainer, self._trainer.fit_loop
        _review.check_hooks(trainer)
        trainer._signal_connector.teardown()  # its handler would put off SIGTERM until the job's next wait

        self._rewind, first_step = _rewinder(trainer), trainer.global_step

        # Lightning's progress bar would stand still between the job's waits, and fight with the bar of fit for the terminal.
        self._bar = trainer.progress_bar_callback
        others = [x for x in trainer.callbacks if x is not self._bar]
        try:
            with replaced(epochs, "advance", self._run_epochs), replaced(trainer, "callbacks", others):
                type(trainer)._run_stage(trainer)
        except BaseException as error:
            # After a refusal the module keeps its weights. Otherwise it has its start weights again, so the counts must go back too.
            if not (isinstance(error, InvalidJob) and trainer.global_step > first_step):
                self._rewind()
            raise

    def _run_epochs(self) -> None:
        """Replace the method advance of Lightning's loop over the epochs."""
        trainer = self._trainer
        self._loader, sizes = _loader_of(trainer)

        trainer.fit_loop._data_fetcher.teardown()  # Lightning has begun to read the loader, which may have started processes
        trainer.fit_loop._data_fetcher = None
        if not (samples := _samples_of(self._loader)):
            raise InvalidJob("the training loader has no batches; check the dataset, and the loader's drop_last")

        self._sample = samples[0]
        self._step = Step(trainer, self._sample)
        self._sampled = Sampled(trainer, self._step)
        if names := sorted(self._sampled.logged):
            say(f"lockstep: the workers report only the loss, so {len(samples)} sample batches are used to measure {', '.join(names)}")

        self._replay = Replay(trainer, self._step, samples, sizes)
        self._replay.reach(trainer.global_step)  # a checkpoint may be from the end of an epoch
        while not self._replay.is_finished:
            with _setting_epochs_of_samplers(trainer.fit_loop._combined_loader.flattened):
                changed = self._train()
            self._rewind = _rewinder(trainer)  # the module keeps the weights of a finished call
            if changed:
                self._follow(changed)
        raise StopIteration  # by which Lightning's loop ends

    def _follow(self, changed: list[str]) -> None:
        """Prepare a further call of fit, after a hook has changed some of the trainer's settings."""
        trainer, epochs = self._trainer, self._trainer.fit_loop
        message = f"a hook has changed the Trainer's {' and '.join(changed)} after step {trainer.global_step}"
        of_data = "train_dataloader" in changed or _review.BATCHES in changed
        if of_data or epochs.epoch_loop.batch_progress.current.ready or self._has_overread:
            advice = in_stages() if of_data else "make the change in on_train_epoch_start or on_train_epoch_end"
            if self._has_overread:
                advice = f"fit has prefetched later batches, and cannot set the state of the dataset back, so {in_stages()}"
            raise InvalidJob(f"{message}, but the training cannot continue with that change; {advice}. The module has the weights of that step")

        _review.check_hooks(trainer)
        for loader in epochs._combined_loader.flattened:
            sys.modules[type(epochs).__module__]._set_sampler_epoch(loader, trainer.current_epoch)
        say(f"lockstep: {message}; the training goes on with that change")

    def _changed_settings(self) -> list[str]:
        """Return the settings that the present job does not follow. A new max_epochs can wait for the end of the epoch."""
        changed = [] if self._replay.is_finished else _review.changed_settings(self._trainer, self._settings)
        is_within_epoch = self._trainer.fit_loop.epoch_loop.batch_progress.current.ready > 0
        return [] if changed == ["max_epochs"] and is_within_epoch else changed

    def _train(self) -> list[str]:
        """Train to the end, the rest of an epoch, or until a hook changes the trainer's settings. Return the names of those."""
        trainer, replay = self._trainer, self._replay
        self._settings = _review.settings(trainer)
        self._accumulation = _accumulation_of(trainer, _loader_of(trainer)[1])
        self._per_epoch = 0 if math.isinf(trainer.num_training_batches) else math.ceil(trainer.num_training_batches / trainer.accumulate_grad_batches)

        self._first, self._has_waited = trainer.global_step, False
        epochs = trainer.max_epochs - trainer.current_epoch if trainer.max_epochs > 0 else None
        steps = trainer.max_steps - self._first if trainer.max_steps > 0 else None
        within = trainer.fit_loop.epoch_loop.batch_progress.current.ready // trainer.accumulate_grad_batches
        if within and self._per_epoch:  # like Lightning, the job reads the loader from its start
            epochs, steps = None, min(self._per_epoch - within, steps or self._per_epoch)
        elif not (epochs or steps):
            epochs = _ENDLESS

        config = _recorded_scheduler(trainer, whole_epochs=not within)
        replay.scheduler = config and config.scheduler
        self._every = _intervals(trainer, self._per_epoch) + ([self._first + steps] if steps else [])
        clips_values = trainer.gradient_clip_algorithm == "value"
        self.model = self._fit(
            trainer.lightning_module,
            self._loader,
            step=self._step,
            optimizer=trainer.optimizers[0],
            scheduler=replay.scheduler,
            scheduler_step=config and {"step": "batch", "epoch": "epoch"}[config.interval],
            epochs=epochs,
            steps=steps,
            batch_size=self._accumulation and self._accumulation.batch_size * self._accumulation.batches,
            clip_norm=None if clips_values else trainer.gradient_clip_val or None,
            _callbacks=self._callbacks(),
            _training={
                "accumulation": self._accumulation,
                "check_network": self._check_network,
                "clip_value": trainer.gradient_clip_val if clips_values else None,
                "modes": modes_of(trainer.lightning_module),  # Lightning does not call train()
            },
            **self._options,
        )

        last = self._first + self.model._steps
        if trainer.global_step < last:  # the job has ended without this call, or an override has ended it early
            replay.skip(last - 1, ends_pass=False)
            replay.reach(last, ends_pass=not self._per_epoch)
        is_complete = self.model._steps == (steps or _ENDLESS * self._per_epoch)
        changed = self._changed_settings()
        replay.is_finished |= not (is_complete or changed)
        return changed

    def _check_network(self, network: Network) -> None:
        """Note how each job reports its loss."""
        self._replay.is_sum = network.is_sum

    def _callbacks(self) -> Callbacks:
        """Return the callbacks of the job. fit saves the variables of their roots, and restores them after an interruption."""
        trainer = self._trainer
        stateful = [x for x in trainer.callbacks if _review.derives(x, "EarlyStopping", "Checkpoint", "BaseFinetuning") or package_of(x) not in LIGHTNING]
        roots = [x for x in stateful if not _review.derives(x, "ProgressBar")] + [x.scheduler for x in trainer.lr_scheduler_configs]
        return Callbacks(
            on_epoch=lambda epoch: self._wait(epoch, ends_pass=self._first + epoch.step != trainer.max_steps),
            on_step=(lambda epoch: self._wait(epoch, ends_pass=False)) if self._every else None,
            every=self._every,
            roots={"callbacks": roots},
            first_step=self._first,
            first_epoch=trainer.current_epoch,
            last_epoch=None if trainer.max_steps > 0 else max(trainer.max_epochs, 0),
            logger=lambda losses: self._replay.losses.update({self._first + step: loss for step, loss in losses.items()}),
            on_short_step=lambda step, records: self._replay.short_steps.update({self._first + step: records}),
            calls_step=True,
        )

    def _wait(self, epoch: Epoch, *, ends_pass: bool) -> None:
        """Bring Lightning to the step at which the job waits, and stop the job if Lightning would stop."""
        trainer, replay = self._trainer, self._replay
        first, step = self._first, self._first + epoch.step
        if not self._has_waited:  # an interrupted call may have served the earlier waits
            self._has_waited = True
            for number in range(1, epoch.number):
                replay.skip(first + number * (self._per_epoch or epoch.step // epoch.number), ends_pass=not self._per_epoch)
            replay.skip(max([first, *((step - 1) // n * n for n in self._every)]), ends_pass=False)

        number, self._has_overread = trainer.current_epoch, epoch._has_overread
        self._step.confirm_loss_names(self._sample)
        with self._sampled.watching():
            replay.reach(step, ends_pass=ends_pass, rates=lambda step: epoch._rates(step - first))
        if self._bar and getattr(self._bar, "is_enabled", True) and trainer.current_epoch > number and (metrics := trainer.progress_bar_metrics):
            say(f"Epoch {number}: {', '.join(f'{name}={value:.4g}' for name, value in metrics.items())}")
        if replay.is_finished or self._changed_settings():
            epoch.stop()


class _Limited:
    """The batches of a CombinedLoader, which may join several loaders, up to limit_train_batches."""

    def __init__(self, combined: Any, length: Any) -> None:
        self._combined, self._length = combined, length
        self.loader = combined.flattened[0]  # fit looks for its sampler and its generator here

    def __len__(self) -> int:
        return self._length  # for a stream it is infinite, so len raises the usual TypeError

    def __iter__(self) -> Iterator[Any]:
        return (batch for batch, _, _ in islice(self._combined, None if math.isinf(self._length) else self._length))


def _rewinder(trainer: Any) -> Callable[[], None]:
    """Return a function that sets Lightning's counts of epochs, batches and steps back to their present values."""
    loop = trainer.fit_loop.epoch_loop
    counters = [trainer.fit_loop.epoch_progress, loop.batch_progress, loop.scheduler_progress, loop.automatic_optimization.optim_progress]
    states, logged_steps = [copy.deepcopy(x.state_dict()) for x in counters], loop._batches_that_stepped

    def rewind() -> None:
        for counter, state in zip(counters, states, strict=True):
            counter.load_state_dict(state)
        loop._batches_that_stepped = logged_steps

    return rewind


def _loader_of(trainer: Any) -> tuple[Any, tuple[int, int]]:
    """Return the training batches, and the records of a full batch and of an epoch's last one as far as they are known."""
    combined, loader = trainer.fit_loop._combined_loader, trainer.train_dataloader
    if any(isinstance(x, Iterator) for x in combined.flattened):
        raise InvalidJob(
            "the training data is an iterator, which can be read only once, but fit must read the first batches twice; wrap "
            "the code that produces them in an IterableDataset"
        )
    if trainer.accumulate_grad_batches > 1 and not getattr(loader, "batch_size", None):
        raise InvalidJob(
            "to accumulate batches, a job needs one DataLoader with a batch_size, but the training data is not such a loader; "
            f"{UNACCUMULATED}"
        )

    size = last = getattr(loader, "batch_size", None) or 1
    with suppress(TypeError, AttributeError):  # a stream may have no length
        records = len(loader.dataset if isinstance(loader.dataset, IterableDataset) else loader.sampler)
        last = max(1, min(size, records - size * (trainer.num_training_batches - 1)))
    is_whole = loader is combined.flattened[0] and trainer.num_training_batches == (length(loader) or math.inf)
    is_whole &= not (length(loader) and _assigns_at_end(getattr(loader, "dataset", None)))
    return loader if is_whole else _Limited(combined, trainer.num_training_batches), (size, last)


@contextmanager
def _setting_epochs_of_samplers(loaders: list[Any]) -> Iterator[None]:
    """For a while, let fit call set_epoch only where Lightning does, which is on samplers, unless a hook makes such calls too."""
    with ExitStack() as stack:
        for loader in [] if script_uses("set_epoch") else loaders:
            samplers = getattr(loader, "sampler", None), getattr(getattr(loader, "batch_sampler", None), "sampler", None)
            for part in parts_of(loader):
                if hasattr(type(part), "set_epoch") and hasattr(part, "__dict__") and not any(part is x for x in samplers):
                    stack.enter_context(replaced(part, "set_epoch", LeftToScript(type(part).set_epoch, part)))
        yield


def _samples_of(loader: Any) -> list[Any]:
    """Return the first batches, and leave the loader as it was. Refuse a stream that would lose them."""
    parts = parts_of(loader)
    is_local_stream = any(isinstance(x, IterableDataset) for x in parts) and not any(getattr(x, "num_workers", 0) for x in parts)
    variables = variables_of([loader] if is_local_stream else [])
    memory = Memory(variables)

    def read() -> list[Any]:
        samples = [copy.deepcopy(batch) for batch in islice(loader, _SAMPLES)]
        if (supplies := memory.supplies()) and not may_seek(variables):
            raise supply_refusal(supplies[0])
        return samples

    return without_trace(loader, read)


def _assigns_at_end(dataset: Any) -> bool:
    """Report whether a stream sets an attribute after its last record. Lightning never gets there if the stream has a length."""
    code = getattr(getattr(type(dataset), "__iter__", None), "__code__", None)
    definition = Source((), None, ()).definition(code) if code and is_own(code) else None
    nodes = list(ast.walk(definition)) if isinstance(definition, ast.FunctionDef) else []
    yielding = [x for x in nodes if isinstance(x, ast.For | ast.While | ast.Expr) and any(isinstance(y, ast.Yield | ast.YieldFrom) for y in ast.walk(x))]
    end = max((x.end_lineno or 0 for x in yielding), default=math.inf)
    return any(isinstance(x, ast.Attribute) and isinstance(x.ctx, ast.Store) and x.lineno > end for x in nodes)


def _accumulation_of(trainer: Any, sizes: tuple[int, int]) -> Accumulation | None:
    """Return how the trainer accumulates batches, if it does. sizes are as _loader_of returns them."""
    batches, per_update = trainer.num_training_batches, trainer.accumulate_grad_batches
    if per_update == 1:
        return None

    loader = trainer.train_dataloader
    if isinstance(getattr(loader, "dataset", None), IterableDataset):  # its length may be an estimate, so any update may be short
        return Accumulation(sizes[0], per_update, is_even=False, remedy=UNACCUMULATED)

    full_updates = 0 if math.isinf(batches) else (batches - (sizes[0] != sizes[1])) // per_update
    is_even = full_updates * per_update == batches or 0 < trainer.max_steps <= full_updates
    return Accumulation(sizes[0], per_update, is_even, UNACCUMULATED)


def _recorded_scheduler(trainer: Any, *, whole_epochs: bool) -> Any:
    """Return the configuration of the scheduler whose rates fit records ahead, or None. Lightning steps all others."""
    configs = [x for x in trainer.lr_scheduler_configs if x.scheduler.optimizer is trainer.optimizers[0]]  # a hook may have replaced it
    if scheduler := _review.stepped_scheduler(trainer.lightning_module):
        configs.append(SimpleNamespace(scheduler=scheduler, interval="step", frequency=1, reduce_on_plateau=False))

    is_plain = not _review.overrides(trainer.lightning_module, "lr_scheduler_step")
    recordable = [x for x in configs if is_plain and x.frequency == 1 and not x.reduce_on_plateau]
    frequent = [x for x in configs if x.interval == "step" and not (x.reduce_on_plateau and x.frequency > 1)]
    if len(frequent) > 1 or any(x not in recordable for x in frequent):
        raise InvalidJob(
            'the schedulers of configure_optimizers are not supported: a job follows only one scheduler with "interval": "step", '
            "and that scheduler must not use a metric, a frequency or lr_scheduler_step. Combine several schedulers with "
            'SequentialLR or ChainedScheduler, use a LambdaLR, or set "interval": "epoch"'
        )

    if frequent:
        return frequent[0]
    ahead = [x for x in configs if not x.reduce_on_plateau]
    return ahead[0] if whole_epochs and len(ahead) == 1 and ahead == recordable else None


def _intervals(trainer: Any, per_epoch: int) -> list[int]:
    """Return the numbers of steps after whose multiples Lightning needs the weights, apart from the ends of the epochs."""
    found = [x._every_n_train_steps for x in trainer.checkpoint_callbacks if _review.derives(x, "ModelCheckpoint")]
    found.append(trainer.min_steps)
    progress = trainer.fit_loop.epoch_loop.batch_progress

    # These count batches. Unless the third value is true, they start again in each epoch.
    counts = [("the scheduler's frequency", x.frequency, False) for x in trainer.lr_scheduler_configs if x.interval == "step" and x.reduce_on_plateau]
    if trainer.enable_validation:
        counts.append(("val_check_interval", trainer.val_check_batch, trainer.check_val_every_n_epoch is None))
    for name, batches, is_global in counts:
        if batches == trainer.num_training_batches:
            continue
        steps, rest = divmod(batches, trainer.accumulate_grad_batches)
        has_short_updates = per_epoch and trainer.num_training_batches % trainer.accumulate_grad_batches
        if rest or (is_global and (has_short_updates or (progress.total.ready - progress.current.ready) % trainer.accumulate_grad_batches)):
            if name != "val_check_interval" or not per_epoch:
                raise InvalidJob(
                    f"{name} would pause the training in the middle of a gradient accumulation, which is not supported; "
                    f"{UNACCUMULATED}"
                )
            warn(
                f"the training will be slow: {name} falls in the middle of a gradient accumulation, so the job must pause after "
                f"every step. To avoid that, {UNACCUMULATED}"
            )
            found.append(1)
            continue

        # The intervals count from step 0, but earlier epochs may have had another accumulate_grad_batches.
        steps_seen = (progress.total if is_global else progress.current).ready // trainer.accumulate_grad_batches
        offset = trainer.global_step - steps_seen
        found.append(math.gcd(steps, offset) if is_global else math.gcd(steps, per_epoch, offset) if per_epoch else 1)
        if found[-1] < steps:
            warn(
                f"the training will be slow: {name} does not divide the number of batches in an epoch, so the job must pause "
                f"every {found[-1]} steps. Use a number of batches that divides {trainer.num_training_batches}, or count them "
                "across epochs with check_val_every_n_epoch=None"
            )
    return sorted(set(filter(None, found)))
