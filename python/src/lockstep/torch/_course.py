"""Knows where a training is, and writes the job that trains from there."""

import copy
import math
import shutil
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import torch
from torch import nn
from torch.utils.data import DataLoader

from lockstep._scratch import scratch
from lockstep._warnings import warn
from lockstep.torch._changes import Change
from lockstep.torch._compare._step import ReadsPadding
from lockstep.torch._feed._feeding import Feeding
from lockstep.torch._feed._reading import Splits
from lockstep.torch._feed._seeds import Generators, State, own_snapshot, parts_of, seeded, snapshot
from lockstep.torch._feed._stream import Start
from lockstep.torch._job import Job
from lockstep.torch._private import BatchNorm
from lockstep.torch._recipe._function import RateFunction
from lockstep.torch._recipe._schedule import is_plateau, plain_optimizer
from lockstep.torch._training import Training

_SEEDS = 1 << 48


class Cursor(NamedTuple):
    """What decides the order of records and the random numbers from some step of a training on."""

    step: int
    seed: int
    origin: int  # the step that is the first for that seed


class Reading(NamedTuple):
    """Where changed data are read again. start is that of the loader's pass, counted from there."""

    epochs: int
    within: int  # steps of the next epoch
    steps: int  # of the call
    start: Start | None
    generators: State | None = None  # the script's global ones, if all earlier data were fixed


@dataclass
class Place:
    """The start of a job. A position counts the steps of a training on the present data, which may have changed their length."""

    seed: int
    steps: int = 0  # of the call
    position: int = 0
    origin: int = 0  # as in Cursor, but a position
    loss: float | None = None  # the mean of the epoch's earlier steps, if a callback has ended a job within it
    reading: Reading | None = None  # the last
    widenings: list[tuple[int, bool]] = field(default_factory=list)  # arguments of Splits.continue_at since then, to repeat them
    is_stale: bool = False  # a callback has changed a fed loader since then
    link: dict[str, Any] = field(default_factory=dict)  # names the job before, for the program


class Course:
    """training has the arguments of the call as callbacks have left them, and part those of the present job.

    With a cursor, the call begins there, as from a checkpoint of a Trainer.
    """

    def __init__(self, folder: Path, training: Training, feeding: Feeding, cursor: Cursor | None) -> None:
        self.folder, self.training, self._feeding = folder, training, feeding
        self.part, self._limit = training, training.setting("steps")  # the latter counts the steps of the call
        self.link: dict[str, Any] = {}  # of the present job
        self._first_epoch = 0
        self._reading: Reading | None = None  # of the present data
        self._captures = True  # the next job needs a new capture
        self._data_checksum = 0

        if cursor is None:
            self.job = Job(folder, copy.copy(training), feeding)  # the job adds its precision
            self.job.write(local=feeding.cluster is None)
            self._data, self.place = self.job.data, Place(int(training.changed().get("seed", self.job.seed)))
            return

        self._data = Splits(folder, training, feeding)
        self._limit = self._limit and self._limit - cursor.step
        self._first_epoch = cursor.step // self._data.whole_epoch()
        self.place = Place(cursor.seed, position=cursor.step, origin=cursor.origin)
        self.write_job()

    @property
    def steps(self) -> int:
        """Those of the call before the present job."""
        return self.place.steps

    def epochs(self) -> int:
        """Return the whole epochs of the call before the present job."""
        return self.place.position // self._data.whole_epoch() - self._first_epoch

    def epochs_left(self) -> int:
        """Return the number of epochs in which the present job and its successors train."""
        position, whole = self.place.position, self._data.whole_epoch()
        return math.ceil((position % whole + self._left(position, self.steps)) / whole)

    def cursor(self) -> Cursor | None:
        """Return the cursor of the present job; None if the training does not depend on one."""
        return Cursor(self.place.position, self.place.seed, self.place.origin) if self.job.is_random else None

    def position(self, updates: int, epochs: int) -> int:
        """Return the position after some updates of the present job. epochs is the number of those that end there, or 0."""
        data, plan, whole = self._data, self.job.schedule.plan, self._data.whole_epoch()
        if data.preview:
            return data.job_start + data.preview.joining.unjoined(updates)
        if epochs and updates < self.job.schedule.job_steps():  # an override may have held out records
            return (data.job_start // whole + epochs) * whole
        if plan:
            epochs, rest = divmod(updates, plan.steps_per_epoch)
            return epochs * whole + min(rest * plan.global_batch // data.batch_size, whole - 1)
        return data.job_start + updates

    def of_epoch(self, metrics: dict[str, float], position: int) -> dict[str, float]:
        """Return the job's metrics at a position, with a train_loss that also covers the epoch's steps in earlier jobs."""
        place, whole, sizes = self.place, self._data.whole_epoch(), self._data.sizes()
        if place.loss is None or "train_loss" not in metrics:
            return metrics

        earlier = place.position % whole * sizes[0]  # records
        later = (position - place.position - 1) * sizes[0] + sizes[0 if position % whole else -1]
        return metrics | {"train_loss": (earlier * place.loss + later * metrics["train_loss"]) / (earlier + later)}

    def left(self, position: int, updates: int) -> int:
        """Return the script's steps after some updates of the present job, which end at a position."""
        steps = self.steps + (position - self._data.job_start if self.job.schedule.plan else updates)
        return self._left(position, steps)

    def _left(self, position: int, steps: int) -> int:
        epochs = self.training.setting("epochs")
        limits = [epochs and epochs * self._data.whole_epoch() - position, self._limit and self._limit - steps]
        return min(n for n in limits if n is not None)

    def end_job(self, updates: int, position: int, change: Change, loss: float | None = None) -> None:
        """Move on to the end of the present job. Without a change, the job has ended by itself. loss is as in Place."""
        job, place, whole = self.job, self.place, self._data.whole_epoch()
        steps = position - place.position if job.schedule.plan else updates
        is_early = not change.what and (job.schedule.plan or updates < job.schedule.steps)  # before a batch that does not fit
        if job.schedule.plan:
            job.schedule.end_plan()
            warn(
                "adjust has no effect from now on, because the training has to continue in a new job. Your script's own batch "
                f"size, learning rate and optimizer apply again. The {updates} steps so far count as the first {steps} steps of "
                "your script" + ("" if change.what else ". Pass draws= to train in one job")
            )
        if key := self.training.stateful_override():
            warn(
                f"the state of the override {key} is reset after step {place.steps + steps}, because the training has to "
                "continue in a new job" + ("" if change.what else "; pass draws= to train in one job")
            )

        job.schedule.advance(steps)
        self._follow(change)
        self._move(steps, position, reseeds=bool(is_early or (place.origin % whole and not position % whole)))
        place.loss = loss if position % whole else None
        place.link = self.link | {"epochs": self.epochs(), "steps": place.steps}
        if change.of_data:
            self._plan_reading()

    def _follow(self, change: Change) -> None:
        own = self.training
        arguments = own.arguments() | change.replaced
        scheduler = arguments["scheduler"]
        if isinstance(scheduler, RateFunction):  # a function belongs to no optimizer, so it also serves a new one
            scheduler.optimizer = plain_optimizer(arguments["optimizer"])
        elif change.replaced and scheduler is not None:
            is_idle = plain_optimizer(scheduler.optimizer) is not plain_optimizer(arguments["optimizer"])
            arguments["scheduler"] = None if is_idle or is_plateau(scheduler) else scheduler

        self._take(arguments, self.job.modes, () if change.replaced.keys() & {"optimizer", "scheduler"} else self.job.schedule.peaks)
        self._captures = change.of_network or (not change.what and self._data.preview is not None)

        optimized = {id(x) for group in plain_optimizer(arguments["optimizer"]).param_groups for x in group["params"]}
        # Fine-tuning often unfreezes a whole block, and keeps its batch norms from the optimizer on purpose.
        norms = {id(x) for m in own.module.modules() if isinstance(m, BatchNorm) for x in m.parameters()}
        idle = [name for name, x in own.module.named_parameters() if x.requires_grad and id(x) not in optimized and id(x) not in norms]
        if idle and change.of_network:
            warn(
                f"{idle[0]} requires a gradient, but it is not trained, because it is not among the optimizer's parameters; add "
                "it with optimizer.add_param_group"
            )

    def _take(self, arguments: Mapping[str, Any], modes: Mapping[nn.Module, bool], peaks: Sequence[float]) -> None:
        own = self.training
        interval = None if arguments["scheduler"] is None else own.scheduler_step or "batch"  # only the whole length shows when it steps
        self.training = copy.copy(own)
        vars(self.training).update({name: x for name, x in arguments.items() if name != "data"})
        self.training.splits = {**own.splits, "train": arguments["data"]}
        self.training.scheduler_step, self.training.peak_rates = interval, peaks
        self.training.modes = {m: modes.get(m, True) for m in own.module.modules()}

    def _move(self, steps: int, position: int, *, reseeds: bool) -> None:
        """Advance the place. With reseeds, the job is one for wider batches: as in release 0.9, it has its own seed, and reads far ahead."""
        place = self.place
        place.steps += steps
        place.position = position
        if reseeds:
            place.seed, place.origin = (place.seed + position - place.origin) % _SEEDS, position
            place.widenings.append((position, True))

    def _plan_reading(self) -> None:
        place, preview = self.place, self._data.preview
        start = preview.stream.start_of(place.position) if preview else None
        epochs, within = divmod(place.position, self._data.whole_epoch())
        has_drawn = preview or "draws" in self._data.order or (place.reading and not place.reading.generators)
        generators = None if has_drawn else _generators_after(self._data.loader, epochs - self._first_epoch)
        place.reading = Reading(epochs, within, place.steps, start and (start[0] - place.position, *start[1:]), generators)
        place.widenings, place.is_stale = [], False

    def restore(self, place: Place, arguments: Mapping[str, Any], modes: Mapping[nn.Module, bool], peaks: Sequence[float]) -> None:
        """Go to where an earlier call has ended a job."""
        self.place, self._captures = place, True
        self._take(arguments, modes, peaks)
        for m, mode in modes.items():
            if self.job.modes.get(m) != mode:
                m.training = mode

    def restore_lengths(self, lengths: Sequence[int]) -> None:
        """Like restore, for the steps of the jobs that release 0.9 has ended."""
        self.job.schedule.advance(sum(lengths))
        self._follow(Change())
        for steps in lengths:
            self._move(steps, self.place.position + steps, reseeds=True)

    def write_job(self) -> None:
        """Write the job that begins at the place. The script's generators stay as they are."""
        restore = snapshot()
        try:
            with warnings.catch_warnings():
                warnings.filterwarnings("ignore", "scheduler: it is made for|the module is in eval mode")
                self._write_job()
        except ReadsPadding:
            if not self.place.is_stale or isinstance(self._data.loader, Iterator):
                raise
            self._plan_reading()  # the earlier, smaller records need no padding, because they will not come again
            self.write_job()
        finally:
            restore()

    def _write_job(self) -> None:
        for file in self.folder.glob("*.safetensors"):
            file.unlink()
        self._captures |= self._prepare_data()

        place, data = self.place, self._data
        whole, steps = data.whole_epoch(), self._left(place.position, place.steps)
        epoch, step = divmod(place.position - place.origin, whole)
        start = {name: n for name, n in (("epoch", epoch), ("step", step)) if n}
        steps = min(steps, data.steps_per_epoch()) if place.position % whole else steps
        self.part = self.training.continued(steps, data.steps_per_epoch(), place.seed, start)

        if self._captures or not self.job.rewrite(copy.copy(self.part)):
            self.job = Job(self.folder, copy.copy(self.part), data=data)  # the job adds its precision
            self.job.write(local=self._feeding.cluster is None)

    def _prepare_data(self) -> bool:
        """Bring the data to the place, and report whether they have other records or shapes."""
        place = self.place
        is_new = place.reading is not None and place.reading[:3] != (self._reading or ())[:3]
        if place.reading and is_new:
            self._read_again(place.reading)

        for position, far in place.widenings:
            if position > self._data.job_start:
                self._data.continue_at(position, far=far)
        if self._data.continue_at(place.position, far=False):
            place.widenings.append((place.position, False))
            return True
        return is_new

    def _read_again(self, reading: Reading) -> None:
        """Read the data as if the script had begun with them, and go to the same step of the same epoch."""
        place, training = self.place, copy.copy(self.training)
        if self._data.preview:
            self._data.preview.stream.bookmarks.remove()
        restore = snapshot()
        self._feeding.exits.close()
        restore()
        for arrays in self._data.arrays.values():
            shutil.rmtree(arrays.folder)

        parts = parts_of(training.splits["train"])
        restore_own = own_snapshot(parts)
        with seeded(parts, (place.seed + reading.steps) % (1 << 32)):
            data = self._data = Splits(self.folder, training, self._feeding)
        self._reading, self._data_checksum = reading, 0

        whole = data.whole_epoch()
        position = reading.epochs * whole + min(reading.within, whole - 1)
        if place.steps == reading.steps:
            place.origin = position if place.origin == place.position else 0
            place.position = position
        if self._limit:  # the preview must know the last step
            training.steps = position + self._limit - reading.steps

        start = reading.start and (position + reading.start[0], *reading.start[1:])
        if data.preview and not start and not training.steps_per_epoch:
            known = reading.generators or []
            start = reading.epochs * whole, reading.epochs, [*known, *data.preview.stream.state[len(known) :]]
        if data.preview and start:  # the job reads its first steps once more
            restore_own()
        data.continue_at(position, far=False, start=start)

    def has_other_records(self) -> bool | None:
        """Read fixed data again, and report whether they differ from the job's or have become random. Return None for other data."""
        data = self._data
        if data.preview or (data.batched and data.indices is None and not isinstance(data.loader, list | tuple)):
            return None

        with scratch() as folder, seeded(parts_of(data.loader)), ExitStack() as undo:
            undo.callback(own_snapshot(parts_of(data.loader)))
            again = Splits(Path(folder), replace(self.training, draws=1))
            if (again.batched, again.indices is None) != (data.batched, data.indices is None):
                return True
            if data.is_permuted:
                again.permute()
            return again.checksum() != data.checksum()

    def checksum(self) -> int:
        """Identify the written job and its data, so that a repeated call can tell whether it has arrived at the same."""
        if self._reading and not self._data_checksum and not self._data.preview:
            self._data_checksum = self._data.checksum()
        return self.job.checksum(with_data=False) ^ self._data_checksum


def _generators_after(loader: Any, passes: int) -> State:
    """Return the global generators as the script's own loop would have them after some passes over fixed data."""
    generators, restore = Generators([]), snapshot()
    for _ in range(passes if isinstance(loader, DataLoader) and loader.generator is None else 0):
        torch.empty((), dtype=torch.int64).random_()  # each pass draws a seed for its workers, even if it has none
    state = generators.get()
    restore()
    return state
