"""Reads a few records in a way that can be repeated, to notice that a callback has changed the training data."""

from collections.abc import Sized
from contextlib import ExitStack
from itertools import islice
from typing import Any

import numpy as np
from torch.utils.data import BatchSampler, DataLoader, IterableDataset, default_collate

from lockstep.torch._feed._collation import worker_options
from lockstep.torch._feed._layout import checksums
from lockstep.torch._feed._seeds import own_snapshot, parts_of, seeded

_RECORDS = 32
_BATCHES = 8  # of a list


def can_probe(data: Any) -> bool:
    """Report whether records can be read by their indices. Reading a stream would use it up, and each pass of a loader calls set_epoch."""
    if isinstance(data, DataLoader):
        batcher: Any = data.batch_sampler
        if type(batcher) is not BatchSampler or isinstance(data.dataset, IterableDataset) or not isinstance(batcher.sampler, Sized):
            return False
        return not any(hasattr(part, "set_epoch") and part is not batcher.sampler for part in parts_of(data))
    return isinstance(data, Sized) and hasattr(type(data), "__getitem__") and not isinstance(data, IterableDataset)


def probe(data: Any) -> object:
    """Return a value that is equal while a loader, a dataset or a list gives the same records for the same random numbers."""
    with ExitStack() as undo:
        undo.callback(own_snapshot(parts_of(data)))
        undo.enter_context(seeded(parts_of(data)))
        if isinstance(data, list | tuple):
            return len(data), [checksums(data[i]) for i in _spread(len(data), _BATCHES)]
        if not isinstance(data, DataLoader):
            return len(data), checksums(default_collate([data[i] for i in _spread(len(data), _RECORDS)]))

        batcher: Any = data.batch_sampler
        kind = type(batcher.sampler)
        is_plain = kind in (list, tuple, range) or (kind.__module__.startswith("torch.") and not hasattr(kind, "set_epoch"))
        drawn = [int(i) for i in islice(batcher.sampler, _RECORDS)] if is_plain else []  # any other may have a state
        indices = _spread(len(data.dataset), _RECORDS) if not drawn or len(batcher.sampler) == len(data.dataset) else drawn
        batches = BatchSampler(indices, batcher.batch_size, drop_last=False)
        options = worker_options(data) | {"num_workers": min(data.num_workers, 1)}
        return len(data), drawn, list(map(checksums, DataLoader(data.dataset, batch_sampler=batches, collate_fn=data.collate_fn, **options)))


def _spread(length: int, count: int) -> list[int]:
    return np.linspace(0, length - 1, min(count, length)).astype(int).tolist()
