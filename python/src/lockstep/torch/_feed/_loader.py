"""Says how a job gets the batches of a DataLoader, another iterable or a Dataset.

Records that are the same in every epoch are read once, and the job shuffles them if the sampler does. Any other loader
is run for each epoch, beside the training or ahead of it: that keeps random transforms, collators and samplers.

Records count as fixed if reading all of them moves no generator, and a second reading gives them all again. The first test finds
even a rare transform. The second finds what draws from elsewhere, such as a generator that is created for each record.

Further test reads let most random loaders show that early. If the loader has num_workers, all tests happen only in its worker
processes. Otherwise the generators and the memory of the dataset are set back afterwards. An iterator cannot be set back, so a
dataset whose records depend on one is refused.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count, islice
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils import data as torch_data
from torch.utils.data import DataLoader, Dataset, DistributedSampler, IterableDataset, TensorDataset, default_collate

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._feed._collation import Collation, examine, worker_options
from lockstep.torch._feed._layout import checksums, fields
from lockstep.torch._feed._memory import Memory, advanced_iterators, iterator_refusal, may_seek
from lockstep.torch._feed._seeds import parts_of, state_reader, variables_of

type Data = Dataset[Any] | Iterable[Any]

_FIRST = 8  # records in the first chunk of a Dataset
_RECORDS_AGAIN = 128  # the first records of a Dataset, which are read twice at once, so that most random ones show early
_MISSED = 1e-6  # the accepted probability that Source.covering_passes lack a certain record
_AGAIN = 64  # batches of a DataLoader that are read twice, to notice a generator or a counter of its own
_RESTARTED = 4  # batches that new workers read again, to notice what depends on their seeds
_CHUNK_BYTES = 1 << 26


class Varies(Exception):
    """Source.once has met a random number. The caller starts again with Source.draw."""


@dataclass
class Source:
    """It has once, draw or both."""

    once: Callable[[], Iterable[Any]] | None = None  # returns all records, in batches
    again: Callable[[], Iterable[Any]] | None = None  # returns the batches of once in any order, unless they are known to be fixed
    draw: Callable[[int], Iterable[Any]] | None = None  # returns the batches of an epoch
    shuffled: bool = False  # the job may put the records into other batches
    drop_last: bool = False  # once returns records that an epoch leaves out
    batch_size: int | None = None
    batches: int | None = None  # of an epoch, if that is known
    records: int | None = None  # of an epoch, if a sampler or a Dataset tells
    indices: Sequence[int] | None = None  # in the dataset, of the records that once returns
    covering_passes: float = math.inf  # passes after which every record has been drawn, if the sampler tells
    loader: Any = None  # the object that draw reads
    collation: Collation = field(default_factory=Collation)

    def any_epoch(self, epoch: int) -> Iterable[Any]:
        """Return the batches of an epoch by draw, or else by once."""
        return self.draw(epoch) if self.draw else self.once() if self.once else ()


def has_batches(data: Data, *, in_lists: bool) -> bool:
    """Tell batches from records. A list may hold either."""
    if isinstance(data, list | tuple):
        return in_lists
    return isinstance(data, Iterable) and not hasattr(type(data), "__getitem__")


def of_batches(data: Any, what: str, *, several: bool) -> Source:
    """several says that more than one epoch is wanted."""
    if isinstance(data, list | tuple):
        return Source(once=lambda: data, batches=len(data))
    loader = _unwrapped(data, what)
    source = Source(draw=lambda epoch: _epoch(loader, epoch, several), loader=loader)
    with suppress(TypeError):  # a stream has no length
        source.batches = len(loader)
    if type(loader).__iter__ is not DataLoader.__iter__:
        return source
    source.collation, batcher = examine(loader), loader.batch_sampler
    if source.collation.iterator and not loader.num_workers:
        raise iterator_refusal(what, source.collation.iterator)
    if type(batcher) is not torch_data.BatchSampler or isinstance(loader.dataset, IterableDataset) or source.collation.axes == {}:
        return source
    if source.batches:
        source.records = min(len(batcher.sampler), source.batches * batcher.batch_size)
    indices, shuffled = _indices(batcher.sampler)
    source.batch_size, source.shuffled = batcher.batch_size, shuffled and source.collation.separate
    if indices and source.records:
        dropped = 1 - source.records / len(indices) if shuffled else 0
        source.covering_passes = math.ceil(math.log(_MISSED, dropped)) if dropped else 1
    by_epoch = any(hasattr(part, "set_epoch") for part in (*parts_of(loader.dataset), *parts_of(loader.collate_fn)))
    if indices and source.collation.repeats and shuffled == source.shuffled and not by_epoch:
        source.drop_last = batcher.drop_last and shuffled
        used = permuted(indices) if shuffled else indices[: len(batcher) * batcher.batch_size]
        source.once, source.indices = lambda: _once(loader, used, batcher.batch_size), used
        if not (loader.collate_fn is default_collate and _is_stored(loader.dataset)):
            source.again = lambda: _again(loader, _split(used, batcher.batch_size))
    return source


def continued(source: Source) -> Source:
    """Return a source whose draws go on where the reader has left the one before, and begin a new pass when the data end."""

    def passes() -> Iterator[Any]:
        for epoch in count():
            batch = None
            for batch in source.any_epoch(epoch):
                yield batch
            if batch is None:
                return

    stream = passes()
    return Source(draw=lambda _: stream, shuffled=source.shuffled, batch_size=source.batch_size, collation=source.collation)


def permuted(indices: Sequence[int]) -> Any:
    """A lane of a job draws from consecutive records, so sorted ones would not meet in a batch as they do in PyTorch."""
    order = np.arange(indices.start, indices.stop, indices.step) if isinstance(indices, range) else np.array(indices)
    np.random.RandomState(0).shuffle(order)
    return order


def _unwrapped(loader: Any, what: str) -> Any:
    """Return the loader of the global batches."""
    if type(loader).__module__.startswith("tqdm."):
        loader = loader.iterable
    if type(loader).__module__.startswith("accelerate."):
        shards = [loader.batch_sampler, loader.dataset, getattr(loader, "state", None)]
        if any(getattr(shard, "num_processes", 1) > 1 for shard in shards) or getattr(loader, "skip_batches", 0) > 0:
            raise InvalidJob(f"{what}: Accelerate gives this process only some of the batches; run one process, and skip no batches")
        loader = getattr(loader, "base_dataloader", loader)
    batcher: Any = getattr(loader, "batch_sampler", None)
    sampler: Any = getattr(batcher, "sampler", None)
    if (replicas := max(getattr(x, "num_replicas", None) or 1 for x in parts_of(loader))) == 1:
        return loader
    if (type(loader), type(batcher), type(sampler)) != (DataLoader, torch_data.BatchSampler, DistributedSampler):
        raise InvalidJob(
            f"{what}: its sampler yields only the records of one of {replicas} processes, but fit needs all records; create the "
            "sampler with num_replicas=1"
        )
    whole = DistributedSampler[int](sampler.dataset, 1, 0, sampler.shuffle, sampler.seed)
    whole.set_epoch(sampler.epoch)
    size = replicas * batcher.batch_size
    if what == "data":
        warn(
            f"data has {replicas} replicas in its distributed sampler, so fit combines their batches into a global batch of "
            f"{size} records; call fit in only one process"
        )
    kept = {name: getattr(loader, name) for name in ("collate_fn", "generator", "persistent_workers")}
    return DataLoader(loader.dataset, size, sampler=whole, drop_last=batcher.drop_last, **kept, **worker_options(loader))


def _indices(sampler: Any) -> tuple[Sequence[int], bool]:
    """Return the records that a sampler yields in every epoch, if they are known, and whether it shuffles them."""
    kind = type(sampler)
    if kind in (list, tuple, range):
        return sampler, False
    if kind is torch_data.SubsetRandomSampler:
        return [int(i) for i in sampler.indices], True
    if kind in (torch_data.SequentialSampler, DistributedSampler):
        return range(len(sampler)), getattr(sampler, "shuffle", False)
    is_random = kind is torch_data.RandomSampler or kind.__name__ == "SeedableRandomSampler"  # of Accelerate
    if is_random and not sampler.replacement and len(sampler) == len(sampler.data_source):
        return range(len(sampler)), True
    return [], False


def _is_stored(dataset: Any) -> bool:
    """Report whether reading a dataset runs none of the script's code."""
    return all(type(x) in (TensorDataset, torch_data.Subset, torch_data.ConcatDataset, list, tuple) for x in parts_of(dataset))


class LeftToScript(partial[Any]):
    """Takes the place of a method set_epoch that the script's framework does not call, so that fit does not call it either."""


def _epoch(loader: Any, epoch: int, several: bool) -> Iterator[Any]:
    """Call set_epoch as a training loop does. If the attribute epoch shows the user's value, count from that and restore it.

    Other objects count from 0. A single draw leaves them alone, because the user's own loop may have set them.
    """
    shown = [(part, getattr(part, "epoch", None)) for part in parts_of(loader) if hasattr(part, "set_epoch")]
    shown = [(part, n) for part, n in shown if not isinstance(part.set_epoch, LeftToScript)]
    counting = [(part, n if isinstance(n, int) else 0) for part, n in shown if several or epoch or isinstance(n, int)]
    try:
        for part, first in counting:
            part.set_epoch(first + epoch)
        for batch in loader:  # noqa: UP028 - yield from would close the user's generator
            yield batch
    finally:
        for part, first in counting:
            part.set_epoch(first)


class _Watcher:
    """Reports with each batch whether its process has drawn random numbers, which the main process cannot see of its workers."""

    def __init__(self, loader: DataLoader[Any]) -> None:
        self._collate, self._set_up = loader.collate_fn, loader.worker_init_fn
        if not loader.num_workers:
            self._watch(loader.dataset)

    def set_up(self, worker: int) -> None:
        if self._set_up:
            self._set_up(worker)
        self._watch(getattr(torch_data.get_worker_info(), "dataset", None))

    def _watch(self, dataset: Any) -> None:
        self._read_state = state_reader([*parts_of(dataset), self._collate])
        self._state = self._read_state()

    def collate(self, records: Any) -> tuple[Any, bool]:
        return self._collate(records), self._read_state() != self._state


def _watched(loader: DataLoader[Any], batches: Iterable[Any], seed: int) -> Iterator[Any]:
    """Yield the batches with some indices, from new workers if the loader has any. A random number raises Varies."""
    watcher = _Watcher(loader)
    options = worker_options(loader) | {"worker_init_fn": watcher.set_up, "generator": torch.Generator().manual_seed(seed)}
    sampler = (indices.tolist() if isinstance(indices, np.ndarray) else list(indices) for indices in batches)
    for batch, drew in DataLoader(loader.dataset, batch_sampler=sampler, collate_fn=watcher.collate, **options):
        if drew:
            raise Varies
        yield batch


def _split(indices: Sequence[int], size: int) -> list[Sequence[int]]:
    return [indices[start : start + size] for start in range(0, len(indices), size)]


def _once(loader: DataLoader[Any], indices: Sequence[int], size: int) -> Iterator[Any]:
    batches = _split(indices, size)
    sums: dict[int, list[int]] = {}
    if loader.num_workers:
        sums = dict(enumerate(map(checksums, _watched(loader, batches[:_RESTARTED], seed=1))))

    order = [*range(len(batches)), *(i % len(batches) for i in range(min(_AGAIN, 4 * len(batches))))]
    for n, batch in enumerate(_watched(loader, (batches[i] for i in order), seed=0)):
        own = checksums(batch) if order[n] < _AGAIN else []
        if own and sums.setdefault(order[n], own) != own:
            raise Varies
        if n < len(batches):
            yield batch


def _again(loader: DataLoader[Any], batches: list[Sequence[int]]) -> Iterator[Any]:
    """New workers may repeat the random numbers of the first ones, so they get other seeds and another order."""
    read = _watched(loader, [batches[0], *reversed(batches)], seed=1)
    next(read)  # a cache of the latest records now has the contents that it will have at the end
    yield from _without_counter(read, loader)


def _without_counter(batches: Iterable[Any], data: Any) -> Iterator[Any]:
    """Yield the batches of a second reading, and raise Varies if that changes the memory of the data."""
    memory = Memory(variables_of([data]))
    yield from batches
    if memory.has_changed():
        raise Varies


def of_records(dataset: Any, what: str, *, watched: bool) -> Source:
    """Return the source of a Dataset. If watched, reading it raises Varies when its records turn out to be random."""
    if isinstance(dataset, Tensor | np.ndarray | str | Path) or not isinstance(dataset, IterableDataset | Sized):
        raise TypeError(f"{what}: expected a DataLoader, or a Dataset such as TensorDataset(x, y), got {type(dataset).__name__}")
    records = None if isinstance(dataset, IterableDataset) else len(dataset)
    read = partial(_chunks, dataset, what, watched)
    again = None if _is_stored(dataset) else lambda: _without_counter(read(), dataset)
    return Source(once=read, again=again, shuffled=True, records=records)


def _chunks(dataset: Any, what: str, watched: bool) -> Iterator[Any]:
    if type(dataset) is TensorDataset:
        size = max(_FIRST, _CHUNK_BYTES * len(dataset) // max(sum(x.nbytes for x in dataset.tensors), 1))
        yield from (dataset[start : start + size] for start in range(0, len(dataset), size))
        return
    stream, size = isinstance(dataset, IterableDataset), _FIRST
    read_state = state_reader(parts_of(dataset))
    before, start = read_state(), 0
    records = iter(dataset) if stream else (dataset[i] for i in range(len(dataset)))
    while True:
        chunk = list(islice(records, size))
        if watched and before != read_state():
            raise Varies
        if not chunk:
            return

        batch = _collated(chunk, what)
        if watched and not stream and start < _RECORDS_AGAIN:
            first = chunk[: _RECORDS_AGAIN - start]
            variables = variables_of([] if start else [dataset])
            memory = Memory(variables)
            with advanced_iterators(variables) as lines:
                again = [dataset[start + i] for i in range(len(first))]

            repeats = checksums(_collated(first, what)) == checksums(_collated(again, what))
            if lines and not (repeats and may_seek(variables)):
                raise iterator_refusal(what, lines[0])
            if not repeats or memory.has_changed():
                raise Varies
        yield batch

        before, start = read_state(), start + len(chunk)
        size = max(1, min(1024, _CHUNK_BYTES * len(chunk) // max(sum(x.nbytes for x in _tensors(batch)), 1)))


def _tensors(batch: Any) -> list[Tensor]:
    return [x for x in fields(batch).values() if isinstance(x, Tensor)]


def _collated(records: list[Any], what: str) -> Any:
    try:
        return default_collate(records)
    except (RuntimeError, TypeError) as error:
        raise InvalidJob(
            f"{what}: the records cannot be stacked into a batch, because they are not all tensors or numbers of the same "
            f"shapes; pad sequences, and resize images ({error})"
        ) from None
