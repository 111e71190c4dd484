"""Reads the training, validation and test data of a call into the folder of its job.

Of training data that differ between epochs, it writes only a sample if the job can be fed, and otherwise whole epochs, the draws.
"""

import math
import re
import shutil
import tempfile
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

from torch import Tensor
from torch.utils.data import DataLoader, IterableDataset

from lockstep._errors import InvalidJob
from lockstep._progress import bar
from lockstep._scratch import scratch
from lockstep._warnings import warn
from lockstep.torch._feed import _loader, _spent
from lockstep.torch._feed._arrays import IGNORED, Arrays, files_checksum
from lockstep.torch._feed._feeding import Feeding
from lockstep.torch._feed._layout import Layout, checksums, describe
from lockstep.torch._feed._loader import Source
from lockstep.torch._feed._memory import Memory
from lockstep.torch._feed._preview import Preview
from lockstep.torch._feed._seeds import snapshot, variables_of
from lockstep.torch._feed._stream import Start, Stream
from lockstep.torch._recipe._schedule import plain_optimizer
from lockstep.torch._recipe._settings import with_constant_settings
from lockstep.torch._remedies import drop_last
from lockstep.torch._training import Training

_DRAWN_BYTES = 8 << 30  # of all draws, by default. It does not depend on the free space, because the hash depends on it
_WATCHED = 8  # batches that must not vary if a loader with steps_per_epoch is to count as fixed
_CHECK_EVERY = 256  # batches, after which the space is checked again
_TIMED_SECONDS = 1.0  # of reading, from which the time for the rest is estimated
_LONG_SECONDS = 5.0  # a read that takes longer is worth a check of its first batches, which costs a further capture


class _Uneven(InvalidJob):
    """The batches differ in size. The caller feeds them if it can."""


class Splits:
    """The written records, and how the job uses them.

    If the training data turn out to take long, check_early is called once with their first batches, and may raise an error.
    """

    layout: Layout

    def __init__(
        self, folder: Path, training: Training, feeding: Feeding | None = None, check_early: Callable[[FirstBatches], None] | None = None
    ) -> None:
        self._folder, self._training = folder, training
        self._check_early, self._began = check_early, time.monotonic()
        self.arrays: dict[str, Arrays] = {}  # by split
        self.order: dict[str, Any] = {}  # the fields shuffle, drop_last, draws and feed
        self.preview: Preview | None = None  # if the job is fed
        self.is_fed = False  # unlike preview, FirstBatches keeps it
        self.indices: Sequence[int] | None = None  # in the dataset, of the training records if each is written once
        self._why_drawn = ""  # ends the messages about the limits of draws
        self.narrowest: dict[str, list[list[Tensor]]] = {}  # by split and tensor, the batch to which the job adds most padding
        self.job_start = 0  # the first step of the present job, in a training on these data
        self.is_permuted = False
        self.affected: list[object] = []  # by writing epochs ahead, as _spent.affected returns them
        self.partial = False  # the steps end within the first epoch, whose rest is not read
        self.batched = _loader.has_batches(training.splits["train"], in_lists=training.batch_size is None)
        self._lists_have_batches = self.batched
        source = self._watching_optimizer(self._source("train", training.splits["train"]))
        if not self.batched and training.batch_size is None:
            raise TypeError(
                "batch_size is missing, and data is a Dataset, which has no batches; pass batch_size=, or pass a DataLoader as "
                "data"
            )
        self.loader = training.splits["train"] if source.loader is None else source.loader  # without its wrappers
        self._pass_batches = source.batches or 0  # of one pass over the data; 0 if unknown
        if training.steps_per_epoch and not self.batched:
            raise TypeError("steps_per_epoch cannot be used with a Dataset; pass a DataLoader as data instead")
        self.batch_size = training.setting("global_batch") or source.batch_size or 0  # 0 until the first batch is read
        if not self._read_if_fixed(source, feeding):
            source = source if self.batched else self._batch_dataset()
            self._read_varying(source, feeding)
        self._check_early = None
        self.train, self.shuffled = self.arrays["train"], source.shuffled
        self._seen_padding = source.collation.padding
        if (records := self._epoch_records()) < 2:
            raise InvalidJob(f"data: has {'only one record' if records else 'no whole batch'}; at least two records are needed")
        for split in list(training.splits)[1:]:
            held = self._source(split, training.splits[split])
            self._write(split, held, held.any_epoch(0))
            self._seen_padding = held.collation.padding | self._seen_padding
        self._finish()

    def continue_at(self, step: int, *, far: bool = True, start: Start | None = None) -> bool:
        """Prepare for a further job, as Preview.continue_at does. Report whether its first batches differ from the earlier ones."""
        self.job_start, before = step, (self.train.records, self.sizes())
        for arrays in self.arrays.values():
            arrays.remove_derived()
        if self.preview:
            self._sample(self.preview, self.preview.continue_at(step, far=far, start=start))
            self._finish()
        return before != (self.train.records, self.sizes())

    def sizes(self, split: str = "train") -> list[int]:
        """Return the sizes of the batches of a split, the largest first."""
        if split == "train" and self.preview:
            return self.preview.sizes()
        records = self._epoch_records() if split == "train" else self.arrays[split].records
        batch = min(self.batch_size, records)
        return [batch, records % batch] if records % batch else [batch]

    def _epoch_records(self) -> int:
        """Return the number of written records that an epoch trains on."""
        records = self.arrays["train"].records // self.order.get("draws", 1)
        drops = self._training.changed().get("drop_last", self.order.get("drop_last"))
        return records - records % self.batch_size if drops else records

    def steps_per_epoch(self) -> int:
        """Return the steps of an epoch of the present job. If that begins within one, it has only its rest."""
        return self.whole_epoch() - self.job_start % self.whole_epoch()

    def whole_epoch(self) -> int:
        if self.preview:
            return self.preview.steps_per_epoch()
        return max(1, math.ceil(self._epoch_records() / self.batch_size))

    def checksum(self) -> int:
        """Tell these training records from others."""
        return files_checksum(self.train.files.values())

    def check_finite(self, names: Collection[str]) -> None:
        """Refuse NaN and +inf in some arrays. The program would name only the job's temporary files."""
        for split, arrays in self.arrays.items():
            for place, name in zip(self.layout.axes, arrays.files, strict=True):
                if name in names and name in arrays.not_finite:
                    value, (record, *index) = arrays.not_finite[name]
                    which = f"record {self.indices[record]}" if split == "train" and self.indices is not None else "a record"
                    raise InvalidJob(
                        f"{arrays.what}: {which} has {'NaN' if math.isnan(value) else value}{f' at {index}' if index else ''} in "
                        f"{describe(place)}, which a job cannot train on; replace it before the step, as with torch.nan_to_num "
                        "in the dataset, or remove the record"
                    )

    def permute(self) -> None:
        """Store the training records of a Dataset in a random order, as those of a shuffling DataLoader are."""
        changed = self._training.changed()
        by_position = any(key.startswith("data") and re.search(r"\b(skip|take)\b", f"{key} {changed[key]}") for key in changed)
        if not self.batched and changed.get("shuffle") != "none" and not by_position and not self.is_permuted:
            self.is_permuted = True
            self._check_space(self.train.size())
            self.train.reorder(_loader.permuted(range(self.train.records)))

    def _pass_records(self, source: Source) -> int:
        """Return the records of one pass over the data, or 0 if unknown. A list has a batch size only once it is read."""
        return self._pass_batches * (source.batch_size or 0)

    def _check_epoch(self, per_pass: int) -> None:
        """Warn if steps_per_epoch changes the meaning of another argument. per_pass are the steps of a pass over the data."""
        length = self._training.steps_per_epoch
        if not length or per_pass in (0, length):
            return
        meaning = (
            f"treats {length} steps as one epoch, because steps_per_epoch is set, but reading all of the data takes {per_pass} "
            "steps"
        )
        if epochs := self._training.setting("epochs"):
            warn(
                f"epochs={epochs} {meaning}. To train on all of the data {epochs} times, replace epochs={epochs} with "
                f"steps={epochs * per_pass}"
            )
        if self._training.scheduler_step == "epoch":
            warn(
                f'scheduler_step="epoch" {meaning}. To change the learning rate only after all of the data was read, use '
                f'scheduler_step="batch" with a LambdaLR that depends on step // {per_pass}'
            )

    def _source(self, split: str, data: Any) -> Source:
        if not _loader.has_batches(data, in_lists=self._lists_have_batches):
            return _loader.of_records(data, _what(split), watched=split == "train" and self._training.setting("epochs") != 1)
        several = split == "train" and (self._training.setting("epochs") or 1) > 1 and self._training.draws != 1
        return _loader.of_batches(data, _what(split), several=several)

    def _watching_optimizer(self, source: Source) -> Source:
        """Return a source that refuses a loader which changes the optimizer, also while it runs beside the training."""
        once, draw, optimizer = source.once, source.draw, plain_optimizer(self._training.optimizer)
        if once:
            source.once = lambda: with_constant_settings(once(), optimizer)
        if draw:
            source.draw = lambda epoch: with_constant_settings(draw(epoch), optimizer)
        return source

    def _read_if_fixed(self, source: Source, feeding: Feeding | None) -> bool:
        """Write the training records if they are the same in every epoch, and report whether they are."""
        if self._must_feed():  # the weights of an accumulation depend on which records share a batch
            return False
        if source.once and (feeding or not self._training.steps_per_epoch):
            restore = snapshot(self.loader)
            with suppress(_loader.Varies, _Uneven):
                self._read_fixed(replace(source))
                return True
            restore()
            self.arrays, self.narrowest, self.order = {}, {}, {}
            self.partial, self.indices = False, None
        return False

    def _must_feed(self) -> bool:
        return bool(self._training.accumulation and self._training.accumulation.always_feeds)

    def _batch_dataset(self) -> Source:
        """Put a random Dataset into a DataLoader, so that each epoch draws its transforms anew."""
        shuffle = not isinstance(self.loader, IterableDataset) and self._training.changed().get("shuffle") != "none"
        self.loader, self.batched = DataLoader(self.loader, self.batch_size, shuffle), True
        source = self._watching_optimizer(self._source("train", self.loader))
        self._pass_batches = source.batches or 0
        return source

    def _read_varying(self, source: Source, feeding: Feeding | None) -> None:
        if feeding and (obstacle := feeding.obstacle(self._training, source)):
            if self._must_feed():
                raise InvalidJob(
                    f"gradient accumulation needs fit to read from the loader during the training, but {obstacle} prevents that; "
                    f"remove {obstacle}"
                )
            self._why_drawn = (
                f". Without {obstacle}, fit would read from the loader during the training, and no epoch would be repeated"
            )
        elif feeding:
            self._feed(source, feeding)
            return

        memory = Memory(variables_of([self.loader] if feeding else []))
        self._draw(_loader.continued(source) if self._training.steps_per_epoch else source)
        self.affected = _spent.affected(self.loader, memory)
        if feeding and feeding.has_callbacks and self.affected and (counter := memory.used_counter()):
            raise InvalidJob(
                f"data: a callback uses {counter.identifier().lstrip('.')}, which reading the data changes. It would find the value "
                f"from the end of the training, because {obstacle} makes fit read all epochs in advance; remove {obstacle}"
            )

    def _read_fixed(self, source: Source) -> None:
        assert source.once
        if self._training.steps_per_epoch:
            self._read_periods(source)
            return
        if self._is_partial(source):
            self._draw(source)
            return
        self.indices = source.indices
        seen: set[tuple[int, ...]] = set()

        def noted(batch: Any) -> Any:
            seen.add(tuple(checksums(batch)))
            return batch

        self._write("train", source, map(noted, source.once()) if source.again else source.once())
        self.order = ({} if source.shuffled else {"shuffle": "none"}) | ({"drop_last": True} if source.drop_last else {})

        repeats_records = self._training.total_steps(self.whole_epoch()) > self.whole_epoch() and self._training.draws != 1
        if source.again and repeats_records:
            with bar(self._training.progress, "checking data", total=source.batches, unit="batch", delay=2, leave=False) as shown:
                for batch in source.again():
                    if tuple(checksums(batch)) not in seen:
                        raise _loader.Varies
                    shown.update()

    def _read_periods(self, source: Source) -> None:
        """Write fixed records in epochs of steps_per_epoch. As draws, they also keep a randomness that the first batches do not show."""
        assert source.once
        if (source.records or 0) % (source.batch_size or 1) and not self._is_partial(source):
            raise _Uneven("data: its last batch is short")

        for _ in islice(source.once(), _WATCHED):  # it may raise Varies
            pass
        self._draw(_loader.continued(source))

    def _feed(self, source: Source, feeding: Feeding) -> None:
        size = self._training.setting("global_batch")
        flatten = partial(self._flatten, "train", source)
        stream = Stream(source, flatten, None if size == source.batch_size else size, continuous=bool(self._training.steps_per_epoch))
        feeding.exits.push(stream.close)
        file = feeding.exits.enter_context(tempfile.TemporaryFile(dir=self._folder))  # noqa: SIM115
        self.preview, self.is_fed = Preview(stream, self._training, file, has_callbacks=feeding.has_callbacks), True
        self._sample(self.preview, self.preview.read())
        self._check_epoch(self.preview.pass_steps())

    def _sample(self, preview: Preview, pieces: Iterable[tuple[list[Tensor], bool]]) -> None:
        first = 0
        with bar(self._training.progress, "reading data", unit="batch", delay=2, leave=False) as shown:
            for piece, sampled in pieces:
                if sampled:
                    self.arrays["train"].append(piece, ragged=True)
                first = first or len(piece[0])
                self._note("train", preview.stream.source, piece, first)
                self._check_if_slow(preview.stream.source, preview.stream.size or first, None)
                shown.update()

        self.arrays["train"].complete = False
        self.batch_size = preview.batch_size()
        self.order = {"feed": {"steps_per_epoch": preview.job_epoch()}}

    def _is_partial(self, source: Source) -> bool:
        needed = self._needed_batches(source)
        return bool(source.draw and needed and needed < (source.batches or 0))

    def _needed_batches(self, source: Source) -> int | None:
        """Return how many batches of the source the steps of the job need at most, if they are limited."""
        steps = self._training.setting("steps")
        return steps and steps * max(1, math.ceil(self.batch_size / (source.batch_size or 1)))

    def _draw(self, source: Source) -> None:
        self.partial = self._is_partial(source)
        needed, length = self._needed_batches(source), self._training.steps_per_epoch
        source.batches = min(filter(None, [source.batches, needed]), default=None) if source.batches else None
        records = self._write("train", source, source.any_epoch(0), length or self._training.setting("steps"))
        if length and records != length * self.batch_size:
            raise _Uneven(
                f"steps_per_epoch: an epoch needs {length * self.batch_size} records, but the batches of data give {records}. "
                "Make the loader yield enough batches, all of the same size, and choose a size that divides batch_size"
            )
        per_epoch, size = self.steps_per_epoch(), self.arrays["train"].size()
        epochs = math.ceil(self._training.total_steps(per_epoch) / per_epoch)
        # A continued source needs the draws of one pass, or it would lose its later records.
        least = min(epochs, math.ceil(self._pass_records(source) / records) or epochs) if length else 1
        draws = min(epochs, self._training.draws or max(least, _DRAWN_BYTES // max(size, 1)))
        if draws < least:
            warn(
                f"with draws={draws}, the training repeats the first {draws * records} records, and never uses the others; pass "
                f"draws={least} to train on all records"
            )
        elif draws < epochs and not self._training.draws:
            warn(
                f"fit saves only {draws} of the {epochs} epochs from the loader to disk, and the training repeats them. If the "
                f"loader's data differ from epoch to epoch, the model sees less variety. Pass draws={epochs} to save all "
                f"epochs, which takes {epochs * size / 1e9:.0f} GB. Alternatively, augment the data with the job's augment "
                f"field, which needs no disk space{self._why_drawn}"
            )
        self._check_space((draws - 1) * size)
        for epoch in range(1, draws):
            if (drawn := self._write("train", source, source.any_epoch(epoch), length)) != records:
                raise _Uneven(
                    f"data: epoch {epoch + 1} has {drawn} records, but the first has {records}; "
                    "give a DataLoader whose epochs are equally long, or all batches as one epoch"
                )
        self.order = ({} if source.shuffled and draws < epochs else {"shuffle": "none"}) | ({"draws": draws} if draws > 1 else {})
        self._check_epoch(math.ceil(self._pass_records(source) / self.batch_size))

    def _write(self, split: str, source: Source, batches: Iterable[Any], steps: int | None = None) -> int:
        """Append an epoch to a split, or what some steps need of it, and return the number of its records."""
        what, sizes, records = _what(split), list[int](), 0
        with bar(self._training.progress, f"reading {what}", total=source.batches, unit="batch", delay=2, leave=False) as shown:
            for batch in batches:
                tensors = self._flatten(split, source, batch)
                self.arrays[split].append(tensors, ragged=self.batched)
                sizes.append(len(tensors[0]))
                records += sizes[-1]
                if len(sizes) % _CHECK_EVERY == 1:
                    self._check_rest(split, source, sizes)
                if split == "train" and self.batched:
                    self._check_size(source, sizes)
                if self.batched and sizes[-1]:
                    self._note(split, source, tensors, sizes[0])
                expected = (source.batches or 0) * sizes[0] or source.records
                self._check_if_slow(source, self.batch_size, records / expected if expected else None)
                shown.update()
                if steps and records >= steps * self.batch_size:
                    break
        if split not in self.arrays:
            raise InvalidJob(f"{what}: has no records")
        return records

    def _check_if_slow(self, source: Source, batch_size: int, fraction: float | None) -> None:
        """Call check_early if the read is a long one. fraction is the part of it that is done, if that is known."""
        if not self._check_early or self.arrays["train"].records < 2 * batch_size:
            return
        elapsed = time.monotonic() - self._began
        remaining = elapsed / fraction - elapsed if fraction and elapsed >= _TIMED_SECONDS else 0
        if max(elapsed, remaining) < _LONG_SECONDS:
            return

        check, self._check_early = self._check_early, None
        with scratch() as folder:
            check(FirstBatches(self, source, batch_size, Path(folder)))

    def _flatten(self, split: str, source: Source, batch: Any) -> list[Tensor]:
        if split not in self.arrays:
            self._begin(split, source, batch)
        return self.layout.flatten(batch, _what(split))

    def _begin(self, split: str, source: Source, batch: Any) -> None:
        if split == "train":
            self.layout = Layout(batch, source.collation.axes or None)
        names = self.layout.names()
        if self._training.loss is not None:
            if not self.layout.is_tuple():
                raise InvalidJob(
                    "data: the records do not have the form that loss= needs, which is a tuple of tensors or numbers with the "
                    "module's inputs first and the target last; for other batches, pass step=, a function from a batch to its "
                    "loss"
                )
            if len(names) < 2:
                raise InvalidJob(
                    "data: the records do not have both an input and a target, which loss= needs; instead of loss=, pass step=, "
                    "a function from a batch to its loss"
                )
            names = ["x", "y"] if len(names) == 2 else [*names[:-1], "y"]
        self.arrays[split] = Arrays(self._folder / split, names, _what(split))

    def _check_size(self, source: Source, sizes: list[int]) -> None:
        """Check the size of a training batch, the last of sizes."""
        size = source.batch_size = source.batch_size or sizes[0]
        self.batch_size = self.batch_size or size
        if not 0 < sizes[-1] <= size or sizes[-2:-1] not in ([], [size]):
            raise _Uneven(
                f"data: has batches of {' and '.join(map(str, sorted({size, *sizes})))} records, but when fit saves an epoch to "
                f"disk, only its last batch may be smaller than the others; {drop_last()} or a sampler with one batch size, and "
                "a collate_fn that gives one row for each record"
                + self._why_drawn
            )

    def _note(self, split: str, source: Source, batch: list[Tensor], size: int) -> None:
        """Keep a batch if it is narrow. A short training batch is kept beside those of the full size."""
        kept, records = self.narrowest.setdefault(split, [batch] * len(batch)), len(batch[0])
        for i in [i for i, x in enumerate(batch) if x[0].numel() < kept[i][i][0].numel()]:
            if records == size or split != "train":
                kept[i] = batch
            elif records > 1 and not source.drop_last:
                kept[len(batch) :] = [batch]

    def _check_rest(self, split: str, source: Source, sizes: list[int]) -> None:
        """Refuse a source whose next batches do not fit on the disk, or that seems endless."""
        size, records = self.arrays[split].size(), self.arrays[split].records
        left = source.batches - len(sizes) if source.batches else min(len(sizes), _CHECK_EVERY if source.draw else 1)
        self._check_space(size // max(records, 1) * sizes[-1] * left)
        wanted = split == "train" and (self._training.setting("steps") or self._training.steps_per_epoch or self._training.draws)
        if source.draw and not source.batches and not wanted and size > _DRAWN_BYTES:
            for_training = "if it is endless, pass steps=; otherwise pass draws=, the number of epochs to save to disk"
            remedy = for_training if split == "train" else "limit it with itertools.islice"
            raise InvalidJob(f"{_what(split)}: has no length, and has not ended after {size / 1e9:.1f} GB; {remedy}")

    def _check_space(self, size: int) -> None:
        if size > (free := shutil.disk_usage(self._folder).free):
            raise InvalidJob(
                f"the data need {size / 1e9:.1f} GB of temporary disk space, but {self._folder.parent} has {free / 1e9:.1f} GB "
                "free; limit them with steps or draws, or set TMPDIR to a larger disk"
            )

    def _usual_padding(self, name: str) -> float:
        """Guess the padding of a tensor that the collate_fn was not seen to pad. The comparison refuses a wrong guess."""
        values = self.train.integers.get(name)
        return IGNORED if values and (IGNORED in values or name == "labels") else 0

    def _finish(self) -> None:
        """Pad all splits alike, and give the training data the integers of all."""
        places = zip(self.layout.axes, self.train.files, strict=True)
        self.padding = [self._seen_padding.get(at, self._usual_padding(name)) for at, name in places]

        shapes = self.train.shapes
        for split, arrays in self.arrays.items():
            if list(map(len, arrays.shapes)) != list(map(len, shapes)) or (not self.batched and arrays.shapes != shapes):
                raise InvalidJob(f"{split}: its records have other shapes than those of the training data")
            shapes = [tuple(map(max, a, b, strict=True)) for a, b in zip(shapes, arrays.shapes, strict=True)]
        for arrays in self.arrays.values():
            self._check_space(arrays.growth(shapes))
            arrays.finish(shapes, self.padding)
            for name, values in self.train.integers.items():
                values |= arrays.integers.get(name, set())
        for name, value in zip(self.train.files, self.padding, strict=True):
            if self.preview and value == IGNORED and name in self.train.integers:  # a later batch may be padded
                self.train.integers[name].add(IGNORED)


class FirstBatches(Splits):
    """A copy of the training records that some Splits have written so far. It has only whole batches, and is never trained on."""

    def __init__(self, splits: Splits, source: Source, batch_size: int, folder: Path) -> None:
        vars(self).update(vars(splits))
        self.train = splits.arrays["train"].copied(folder / "train")
        self.arrays, self.preview, self.partial = {"train": self.train}, None, False
        self.batch_size, self.shuffled = batch_size, source.shuffled
        self._seen_padding = source.collation.padding
        self._finish()

        # The length of a stream is only an estimate. So is that of a loader whose last batch may be dropped after regrouping.
        is_exact = source.batch_size in (None, batch_size) and "drop_last" not in self._training.changed()
        self._epoch = self._training.steps_per_epoch or (math.ceil((source.records or 0) / batch_size) if is_exact else 0)
        self.knows_epoch = bool(self._epoch)

    def sizes(self, split: str = "train") -> list[int]:
        return [self.batch_size]

    def whole_epoch(self) -> int:
        """Return the steps of an epoch of all data. Unless knows_epoch, it is a lower bound."""
        return self._epoch or self.train.records // self.batch_size


def _what(split: str) -> str:
    return "data" if split == "train" else split
