"""The functions of the package."""

import os
import shutil
from collections.abc import Callable, Mapping
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from torch import nn, optim

from lockstep._client import Client
from lockstep._connection import StrPath
from lockstep._errors import Error
from lockstep._model import Model
from lockstep._progress import steps_bar
from lockstep._queries import launched_cluster
from lockstep._scratch import scratch
from lockstep._train import check_machines, train_with
from lockstep._warnings import warn
from lockstep.torch._accumulation import NeedsFeeding
from lockstep.torch._capture._export import Loss
from lockstep.torch._capture._wrappers import unwrapped
from lockstep.torch._changes import Change
from lockstep.torch._course import Course, Cursor
from lockstep.torch._epochs import Callback, Callbacks, Epochs, callbacks_of
from lockstep.torch._feed import _spent
from lockstep.torch._feed._feeding import Feeding
from lockstep.torch._feed._loader import Data
from lockstep.torch._feed._memory import used_by
from lockstep.torch._feed._seeds import snapshot
from lockstep.torch._interruption import explained
from lockstep.torch._job import JOB_FILE, Job
from lockstep.torch._lightning import _loop as _lightning
from lockstep.torch._relay import Relay
from lockstep.torch._trainer import _loop
from lockstep.torch._training import Precision, SchedulerStep, StepFunction, Training
from lockstep.torch._weights import LOSS, File, named_tensors


def fit(
    module: nn.Module | Any,
    data: Data | nn.Module | None = None,
    *loaders: Any,
    optimizer: optim.Optimizer | None = None,
    loss: Loss | None = None,
    step: StepFunction | None = None,
    epochs: int | None = None,
    steps: int | None = None,
    steps_per_epoch: int | None = None,
    batch_size: int | None = None,
    draws: int | None = None,
    scheduler: Any = None,
    scheduler_step: SchedulerStep | None = None,
    clip_norm: float | None = None,
    test: Data | None = None,
    validation: Data | None = None,
    precision: Precision | None = None,
    on_epoch: Callback | None = None,
    on_step: Callback | None = None,
    on_step_every: int | None = None,
    cluster: Client | str | None = None,
    overrides: Mapping[str, Any] | None = None,
    out: StrPath | None = None,
    progress: bool | None = None,
    **flags: Any,
) -> Model:
    """Train a module in place, and return the model with its metrics and its hash.

    What a job cannot compute as PyTorch does raises InvalidJob, if possible before anything is submitted. If that shows only during
    the training, the module keeps the weights so far. After any other error or Ctrl-C the module is unchanged, and the same call
    continues from the checkpoint, also on a cluster, but only if the data are the same.

    Args:
        module: gets the trained weights. Without loss and step, it is called with a batch and returns its own loss.
            Or a Trainer of transformers or TRL, which brings data and recipe; fit then also takes resume_from_checkpoint.
            Or a Trainer of Lightning, followed by the arguments of its method fit, as in fit(trainer, module, train, val).
        data: a DataLoader or another iterable of batches; or with batch_size, a Dataset. Random or endless data
            are read beside the training.
        optimizer: one of torch.optim. The job continues from its state, and leaves its own there.
        loss: a function of the module's output and the target, which is the last tensor of a batch.
        step: in place of loss, a function from a batch to its loss.
        epochs: passes over the data.
        steps: ends the training after this many updates, if need be within an epoch.
        steps_per_epoch: ends each epoch after this many updates, as for endless data. The next goes on with the next batch.
            epochs and scheduler_step then count these epochs, not passes.
        batch_size: records per step, summed over all workers; by default those of a batch of data.
        draws: if data are random, write this many epochs ahead and repeat them, so that the job does not need this process.
        scheduler: an LRScheduler that reads no metrics, or a function from the step, which counts from 0, to the rate of all
            parameter groups. Step a ReduceLROnPlateau in on_epoch instead.
        scheduler_step: whether the loop stepped it after each "batch" or "epoch". With "epoch", a function gets the epoch.
        clip_norm: as max_norm of clip_grad_norm_.
        test: records on which the metrics are measured.
        validation: records that are evaluated after each epoch, for early stopping.
        precision: "mixed" computes wide layers in int8; by default if the step uses autocast, and otherwise "float32".
        on_epoch: is called with an Epoch after each one, while module, optimizer and scheduler are as it has left them.
            If it changes them, the loss or the data, the training goes on with that, in a further job.
        on_step: is called in the same way after every on_step_every steps, and before on_epoch.
        cluster, overrides, out, progress, flags: as in lockstep.train, such as machines=8 or workers=2.
    """
    splits = {"train": data, "validation": validation, "test": test}
    recipe = loss, step, optimizer, scheduler, scheduler_step, clip_norm, epochs, steps, steps_per_epoch, batch_size
    callbacks = flags.pop("_callbacks", None) or callbacks_of(on_epoch, on_step, on_step_every)
    cluster = launched_cluster() if cluster is None else cluster
    check_machines(cluster, overrides or {}, flags)
    options = {"draws": draws, "precision": precision, "cluster": cluster, "overrides": overrides, "out": out, "progress": progress}
    if _lightning.is_trainer(module):
        if any(x is not None for x in (validation, test, *recipe, on_epoch, on_step)):
            raise TypeError(
                "with Lightning, fit takes no arguments for the loss, the optimizer, the training length or the callbacks; set "
                "them in the LightningModule or the Trainer"
            )
        return _lightning.train(module, [] if data is None else [data, *loaders], fit, options | flags)
    if loaders:
        raise TypeError(
            "fit got too many positional arguments; pass all arguments after the module and the data by keyword, as in optimizer="
        )
    if _loop.is_trainer(module):
        if any(x is not None for x in (*splits.values(), *recipe)):
            raise TypeError(
                "with a Trainer, fit takes no arguments for the data, loss, optimizer, schedule or training length; set them in "
                "the Trainer"
            )
        return _loop.train(module, fit, callbacks, options | flags)
    if data is None or optimizer is None:
        raise TypeError("fit needs a module with data and optimizer=, or a Trainer")

    trainer_loading = flags.pop("_loading", None)
    of_trainer = flags.pop("_training", {})  # the fields of Training that only a trainer sets
    training = Training(module, splits, *recipe, draws, overrides or {}, flags, progress, precision, **of_trainer)
    training.own_schedulers = callbacks.schedulers_of(optimizer) if scheduler is None and training.modes is None else ()
    _spent.check(data)
    with used_by(module, loss, step, callbacks.roots):
        restore = snapshot(*training.splits.values())
        try:
            with ExitStack() as loading, scratch() as folder, ExitStack() as exits:
                feeding = Feeding(cluster, exits, has_callbacks=bool(callbacks.on_epoch or callbacks.on_step))
                return _train(Path(folder), training, feeding, callbacks, out, trainer_loading or loading)
        except BaseException:
            restore()  # the same call then draws the same data, and finds its checkpoint
            raise


def _train(folder: Path, training: Training, feeding: Feeding, callbacks: Callbacks, out: StrPath | None, loading: ExitStack) -> Model:
    """Run the job of a training, and further ones if its callbacks or its loader need them. loading is as for train_with."""
    cluster, follower = feeding.cluster, callbacks.follower
    course, restore_out = _begin(folder, training, feeding, callbacks.cursor), _keep_out(out)
    if follower:
        follower.begin_job(course)

    with explained(course.job.name(), training.module, cluster, training.flags), Relay(course, callbacks.roots) as relay, ExitStack() as result:
        relay.resume()
        if follower:
            follower.recover(max(relay.seen, course.steps))
        with steps_bar(training.progress, "training") as bar:
            while True:
                if follower and course.steps:
                    follower.begin_job(course)
                epochs = Epochs(callbacks, relay)
                model, is_last = _run(relay, epochs, bar, cluster, out, result)
                if is_last:
                    bar.total = round(bar.n)  # the training may have stopped early
                    break

                if follower and course.job.schedule.had_plan:
                    follower.end_plan(model._steps, course.steps)
                    follower.commit()
                restore_out()
                result.close()  # the relay has the result now
                if epochs.feeder and epochs.feeder.refusal:
                    raise epochs.feeder.refusal
                relay.begin_job()

        course.job.schedule.advance(model._steps)
        model._steps += course.steps
        loading.push(relay.forget)
        loading.push(result.pop_all())
    return model


def _begin(folder: Path, training: Training, feeding: Feeding, cursor: Cursor | None) -> Course:
    """Write the first job. Only its loss shows whether an accumulation needs it to be fed."""
    restore = snapshot(*training.splits.values())
    with suppress(NeedsFeeding):
        return Course(folder, training, feeding, cursor)

    restore()
    for split in training.splits:
        shutil.rmtree(folder / split)
    assert training.accumulation
    training.accumulation = replace(training.accumulation, always_feeds=True)
    return Course(folder, training, feeding, cursor)


def _run(relay: Relay, epochs: Epochs, bar: Any, cluster: Client | str | None, out: StrPath | None, loading: ExitStack) -> tuple[Model, bool]:
    """Train the present job, and report whether the training ends with it. Otherwise the relay has saved its end."""
    course, feeder = relay.course, epochs.feeder
    job, training = course.job, course.part
    flags, overrides = {**training.flags, **job.state.flags()}, dict(training.overrides)
    if training.draws and training.plans() and cluster is not None and "draws" in job.data.order:
        overrides = {"draws": job.data.order["draws"]} | overrides  # it changes nothing, but tells fit-jobs that they were asked for

    file = course.folder / JOB_FILE
    model = train_with(epochs.hooks(bar), file, None, cluster, overrides, out, training.progress, flags, temporary=True, loading=loading)
    steps, may_go_on = model._steps, not (epochs.stopped or epochs.handed_over or flags.get("unfinished"))
    job.state.finish(steps)

    position = course.position(steps, 0)
    if feeder:
        goes_on = may_go_on and feeder.goes_on(steps)
    else:  # the job may have had only the rest of an epoch
        goes_on = may_go_on and steps == job.schedule.steps and not job.schedule.plan and course.left(position, steps) > 0
    if model._replaced and (goes_on or epochs.handed_over):
        raise Error(
            "another call of fit has taken over this training, and continues it in a new job; use the model that the other call "
            "returns"
        )

    if feeder and not (goes_on or epochs.handed_over or flags.get("unfinished")):
        feeder.check_data(steps)
    epochs.finish(model, is_last=not goes_on)
    if goes_on:
        course.end_job(steps, position, Change())
        relay.hand_over(Change())
    elif feeder and not (epochs.handed_over or flags.get("unfinished")):
        feeder.finish(steps)
    elif not (epochs.handed_over or flags.get("unfinished") or job.schedule.plan) and course.left(position, steps) > 0:
        _spent.mark(job.data.affected)
    return model, not (goes_on or epochs.handed_over)


def _keep_out(out: StrPath | None) -> Callable[[], None]:
    """Return a function that takes back the model file of a job that was not the last, which would pass for the result."""
    path = Path(out) if out else None
    earlier = Model(path) if path and path.is_file() and os.access(path, os.R_OK) else None

    def restore() -> None:
        try:
            if path and earlier:
                earlier.save(path.resolve())
            elif path and path.is_file():
                path.resolve().unlink()
        except (OSError, Error) as error:
            warn(
                f"could not remove an intermediate model from {path}: {error}. Do not use that file until the training has ended"
            )

    return restore


def save(
    folder: StrPath,
    module: nn.Module,
    data: Data,
    *,
    optimizer: optim.Optimizer,
    loss: Loss | None = None,
    step: StepFunction | None = None,
    epochs: int | None = None,
    steps: int | None = None,
    steps_per_epoch: int | None = None,
    batch_size: int | None = None,
    draws: int | None = None,
    scheduler: Any = None,
    scheduler_step: SchedulerStep | None = None,
    clip_norm: float | None = None,
    test: Data | None = None,
    validation: Data | None = None,
    precision: Precision | None = None,
) -> Path:
    """Write the job that fit would train into a new folder, and return its job file for `lockstep train` or `lockstep submit`."""
    folder, splits = Path(folder), {"train": data, "validation": validation, "test": test}
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise FileExistsError(f"{folder} exists and is not an empty folder; name another folder")
    folder.mkdir(parents=True, exist_ok=True)
    try:
        recipe = loss, step, optimizer, scheduler, scheduler_step, clip_norm, epochs, steps, steps_per_epoch, batch_size, draws
        Job(folder, Training(module, splits, *recipe, precision=precision)).write()
    except BaseException:
        shutil.rmtree(folder)
        raise
    return folder / JOB_FILE


def load(module: nn.Module, model: Model | StrPath, *, loss: Loss | None = None) -> None:
    """Copy the parameters and buffers of a trained job into its module, and into a loss that has parameters.

    After step, loss is an nn.ParameterList of the optimizer's parameters that the module lacks.
    A tensor that does not fit the module raises an error before anything is changed.
    If model is the path of a file, the num_batches_tracked of batch normalization layers is not updated.
    """
    if missing := _load(unwrapped(module), loss, model):
        warn(
            f"{len(missing)} parameters of the module, such as {missing[0]}, were not loaded and keep their values. The trained "
            "model does not contain them, because the loss did not depend on them"
        )


def _load(module: nn.Module, loss: Loss | None, model: Model | StrPath) -> list[str]:
    """Return the trainable parameters that the model lacks."""
    with model._readable() if isinstance(model, Model) else nullcontext(model) as path:
        file, tensors = File(Path(path)), named_tensors(module, loss)
        if not (found := file.parts(tensors)):
            raise Error(f"{path} has no tensors of this module; load a model that was trained from a module like this one")
        if skipped := {name for name in file.entries if name.startswith(LOSS)}.difference(*found.values()):
            warn(
                f"the tensor {min(skipped)} was not loaded, because it belongs to the loss and not to the module; to load it, "
                "pass the loss module as loss="
            )
        for name, value, calls in file.joined(tensors):
            counter = tensors.get(name.removesuffix("running_mean") + "num_batches_tracked")
            if counter is not None and isinstance(model, Model) and not value.equal(tensors[name]):
                counter += calls * model._steps
            tensors[name].detach().copy_(value)
    return [name for name, tensor in tensors.items() if tensor.requires_grad and name not in found]
