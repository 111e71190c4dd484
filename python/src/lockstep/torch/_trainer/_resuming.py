"""Continues the checkpoints of a Trainer.

A job has its own order of records and its own random numbers, so its checkpoints have its cursor, from which a later job draws the same.
For any other checkpoint, the loader's first batches are skipped; or the epoch gets the records that release 0.9 has listed.
"""

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from itertools import count, islice
from pathlib import Path
from typing import Any

import numpy as np
from torch.utils.data import BatchSampler, DataLoader, IterableDataset

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._course import Cursor
from lockstep.torch._feed._collation import worker_options
from lockstep.torch._feed._seeds import State
from lockstep.torch._recipe._plan import Plan

_CURSOR = "lockstep_cursor.json"
_ORDER = "lockstep_remaining.npy"
_PLAN = "lockstep_plan.json"


def save_cursor(checkpoint: Path, cursor: Cursor | None, generators: State) -> None:
    """Store what a job needs to go on as this one does. generators are those with which the loader has begun the training."""
    (checkpoint / _ORDER).unlink(missing_ok=True)
    if cursor is None:
        (checkpoint / _CURSOR).unlink(missing_ok=True)
    else:
        (checkpoint / _CURSOR).write_text(json.dumps([cursor, generators], default=lambda array: array.tolist()))


def load_cursor(checkpoint: Path) -> tuple[Cursor, State] | None:
    """Return what save_cursor has stored, if anything."""
    file = checkpoint / _CURSOR
    if not file.exists():
        return None

    with suppress(OSError, ValueError, TypeError):
        cursor, generators = json.loads(file.read_text())
        return Cursor(*cursor), generators
    warn(f"{file} is damaged, so the training goes on with another order of records and other random numbers")
    return None


def save_plan(checkpoint: Path, plan: Plan | None) -> None:
    """Mark a checkpoint whose global_step counts the steps of a plan."""
    if plan is None:
        (checkpoint / _PLAN).unlink(missing_ok=True)
    else:
        (checkpoint / _PLAN).write_text(json.dumps(asdict(plan)))


def check_checkpoint(trainer: Any, checkpoint: Any) -> None:
    """Refuse such a checkpoint before the Trainer loads it. True stands for the last one."""
    if checkpoint is True and Path(trainer.args.output_dir).is_dir():
        checkpoint = sys.modules["transformers.trainer_utils"].get_last_checkpoint(trainer.args.output_dir)
    if isinstance(checkpoint, str | Path) and Path(checkpoint, _PLAN).exists():
        raise InvalidJob(
            f"resume_from_checkpoint: the Trainer cannot continue from {checkpoint}, because that training used adjust, which "
            "changed the batch size, learning rate and number of steps. To continue an interrupted job, repeat the call "
            "without resume_from_checkpoint. To start a new training, load the checkpoint's weights"
        )


def load_order(checkpoint: str, loader: Any) -> list[int] | None:
    """Return the indices of the records that the epoch has left, if release 0.9 has stored them."""
    base, file = _base(loader), Path(checkpoint, _ORDER)
    if not file.exists():
        return None

    with suppress(OSError, ValueError, EOFError):
        order = np.load(file)
        if _size(base) and order.max() < len(base.dataset):
            return order.tolist()
    warn(f"{file} is damaged or does not fit the dataset, so the rest of its epoch may repeat some records and leave out others")
    return None


def rest_of_epoch(loader: Any, skipped: int, order: Sequence[int] | None) -> Any:
    """Return a loader of the records in order, or else of the batches after the skipped ones. Those of a stream do not end with its pass."""
    base = _base(loader)
    if not isinstance(base, DataLoader) or isinstance(base.dataset, IterableDataset) or base.batch_sampler is None:
        return _Skipping(loader, skipped)

    options = {"collate_fn": base.collate_fn, **worker_options(base)}
    batches = [] if order else list(islice(base.batch_sampler, skipped, None))
    if not _size(base):
        return DataLoader(base.dataset, batch_sampler=batches, **options)
    return DataLoader(base.dataset, _size(base), sampler=list(order or (i for batch in batches for i in batch)), **options)


def _base(loader: Any) -> Any:
    return getattr(loader, "base_dataloader", loader)  # without the wrapper of Accelerate


def _size(loader: Any) -> int:
    """Return the size of a loader's batches, or 0 if it forms them in a way of its own."""
    batcher: Any = getattr(loader, "batch_sampler", None)
    return batcher.batch_size if type(batcher) is BatchSampler and not isinstance(loader.dataset, IterableDataset) else 0


class _Skipping:
    def __init__(self, loader: Any, skipped: int) -> None:
        self._passes = partial(_passes, loader)  # an attribute would show the loader's set_epoch to fit
        self._skipped = skipped

    def __iter__(self) -> Iterator[Any]:
        return islice(self._passes(), self._skipped, None)


def _passes(loader: Any) -> Iterator[Any]:
    for epoch in count():
        if hasattr(loader, "set_epoch"):
            loader.set_epoch(epoch)
        batch = None
        for batch in loader:
            yield batch
        if batch is None:
            return
