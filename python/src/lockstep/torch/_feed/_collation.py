"""Finds out what the collate_fn of a DataLoader does, by applying it to some records."""

import copy
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils.data import DataLoader, IterableDataset, default_collate, get_worker_info

from lockstep.torch._feed._layout import Place, batch_axes, checksums, fields, same
from lockstep.torch._feed._memory import Memory, advanced_iterators, may_seek
from lockstep.torch._feed._seeds import own_snapshot, snapshot, variables_of, without_trace

_PROBE = 32  # records


@dataclass
class Collation:
    """The defaults stand for a function about which nothing is known."""

    axes: dict[Place, int] | None = None  # of the batch
    padding: dict[Place, float] = field(default_factory=dict)  # the values with which it pads
    separate: bool = False  # the rows of a record do not depend on the other records, except for padding at their end
    repeats: bool = False  # the records were the same when they were read and collated again, and depend on no counter
    iterator: str = ""  # a quoted line that advances an iterator, on which the batches depend


def _fetch(dataset: Any, indices: Sequence[int]) -> Any:
    """Read records as a DataLoader does."""
    many = getattr(dataset, "__getitems__", None)
    return many(list(indices)) if many else [dataset[i] for i in indices]


def worker_options(loader: DataLoader[Any]) -> dict[str, Any]:
    """Return the arguments with which another DataLoader starts its processes like this one."""
    names = "num_workers", "worker_init_fn", "multiprocessing_context", "prefetch_factor", "timeout"
    return {name: getattr(loader, name) for name in names} if loader.num_workers else {}


def examine(loader: DataLoader[Any]) -> Collation:
    """A loader with workers is examined in a worker. Here its dataset could open a file, which all later workers would share."""
    dataset: Any = loader.dataset
    stream = isinstance(dataset, IterableDataset)
    if loader.batch_sampler is None or (stream and loader.collate_fn is default_collate):
        return Collation()

    def read() -> Collation:
        try:
            own = copy.deepcopy(dataset) if stream else dataset  # reading may use a stream up
            sampler = None if stream else _spread(own)
            probe = partial(_probe, loader.collate_fn, None if loader.num_workers else own)
            return next(iter(DataLoader(own, _PROBE, sampler=sampler, collate_fn=probe, **worker_options(loader))))
        except Exception:  # noqa: BLE001 - the user's code need not accept these batches; its real mistakes show when the loader runs
            return Collation()

    return without_trace(loader, read)


def follows_generators(loader: DataLoader[Any]) -> bool:
    """Report whether a loader without workers gives some records again if the global generators are set back."""

    def read() -> list[int]:
        restore = snapshot()
        try:
            return checksums(loader.collate_fn([_own(record) for record in _fetch(loader.dataset, _spread(loader.dataset))]))
        finally:
            restore()

    restore_own = own_snapshot([loader])  # only after both reads, because a generator of the dataset must make them differ
    try:
        first, memory = read(), Memory(variables_of([loader]))
        return first == read() and not memory.has_changed()
    except Exception:  # noqa: BLE001 - as in examine
        return False
    finally:
        restore_own()


def _spread(dataset: Any) -> list[int]:
    return np.linspace(0, len(dataset) - 1, _PROBE).astype(int).tolist()


def _probe(collate: Callable[[list[Any]], Any], dataset: Any, records: list[Any]) -> Collation:
    """Stand in for the collate_fn of a loader."""
    if worker := get_worker_info():
        dataset = worker.dataset

    def read() -> list[Any]:
        return records if isinstance(dataset, IterableDataset) else list(_fetch(dataset, _spread(dataset)))

    def collate_copies(some: list[Any]) -> Any:
        return collate([_own(record) for record in some])

    collate_copies(records)  # this fills the caches of the collate_fn, so that only a counter changes from now on
    variables = variables_of([dataset, collate])
    memory = Memory(variables)
    with advanced_iterators(variables) as lines:
        found = _examine(collate_copies, list(records), read)
        collate_copies(records)

    if lines and not (found.repeats and may_seek(variables)):
        found.iterator = lines[0]
    found.repeats &= not found.iterator and not memory.has_changed()
    return found


def _own(x: Any) -> Any:
    """Copy a record, which a collate_fn may change. deepcopy would copy all of the tensor of which the record is a view."""
    return copy.deepcopy(x, {id(part): part.clone() for part in fields(x).values() if isinstance(part, Tensor)})


def _examine(collate: Callable[[list[Any]], Any], records: list[Any], read: Callable[[], list[Any]]) -> Collation:
    """read returns the records again."""
    axes = batch_axes(collate, records[0])

    def rows(some: list[Any]) -> dict[Place, Tensor]:
        return {at: x.movedim(axes[at], 0) for at, x in fields(collate(some)).items() if at in axes}

    together, again, pairs = rows(records), rows(read()), [rows([record] * 2) for record in records]
    found = Collation(axes, separate=True, repeats=all(same(x, again[at]) for at, x in together.items()))
    for at, x in together.items():
        alone = [pair[at][0] for pair in pairs]
        if any(row.shape != x.shape[1:] for row in alone):
            found.padding[at] = _added(x, torch.cat([row.flatten() for row in alone]))
        found.separate &= same(x, torch.cat([padded(row[None], x.shape[1:], found.padding.get(at, 0)) for row in alone]))
    return found


def _added(batch: Tensor, records: Tensor) -> float:
    """Return the value that has become more frequent than any other. That also works if the collate_fn sorts or masks."""
    values, places = torch.cat([batch.flatten(), records]).unique(return_inverse=True)
    after, before = (part.bincount(minlength=len(values)) for part in places.split([batch.numel(), len(records)]))
    if batch.is_floating_point() and (after - before).max() * 2 < abs(batch.numel() - records.numel()):
        return 0  # it has not added one value, as when it resizes images
    return values[(after - before).argmax()].item()


def padded(batch: Tensor, shape: Sequence[int], value: float) -> Tensor:
    """Give each record a shape, by padding the ends of its axes."""
    amounts = [n for have, want in zip(batch.shape[:0:-1], shape[::-1], strict=True) for n in (0, want - have)]
    return torch.nn.functional.pad(batch, amounts, value=value) if any(amounts) else batch
