"""Stores the generators of a loader at the start of its passes, so that a restarted script need not read the earlier ones.

They are only a cache. Without them the loader runs from its beginning, and gives the same batches.
"""

import hashlib
import json
import os
import shutil
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from torch import Tensor
from torch.utils.data import BatchSampler, DataLoader, IterableDataset

from lockstep._errors import Error
from lockstep.torch._feed._collation import follows_generators
from lockstep.torch._feed._layout import checksums
from lockstep.torch._feed._seeds import State

_MAX_MARKS = 1000  # of a training; each takes about 40 kB
_MAX_AGE = 30 * 24 * 3600  # seconds; without its marks, a call only reads the loader again


class Mark(NamedTuple):
    """The start of a pass."""

    step: int
    number: int
    state: State
    checksums: list[int]  # of its first batch


class Bookmarks:
    """The marks of one training. Nothing is stored before open, or for a loader that has other state than its generators."""

    def __init__(self, loader: Any) -> None:
        self.usable = is_restartable(loader)  # so reading it again changes no later batch
        self.distrusts_earlier = False  # the marks of earlier calls may be for other data, so open deletes them
        self._folder: Path | None = None
        self._first: Mark | None = None
        self._expected: Mark | None = None
        self._last, self._spacing = 0, 0  # in steps

    def open(self, job: bytes, steps: int) -> None:
        """Name the training after its first job."""
        if not self.usable or not self._first or self._folder:
            return

        parent = Path(os.getenv("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "lockstep", "loaders")
        self._folder = parent / hashlib.sha256(job + repr((steps, self._first.checksums)).encode()).hexdigest()[:32]
        self._spacing = steps // _MAX_MARKS
        if self.distrusts_earlier:
            self.remove()
        with suppress(OSError):
            for folder in parent.iterdir():
                if time.time() - folder.stat().st_mtime > _MAX_AGE:
                    shutil.rmtree(folder)

    def note(self, step: int, number: int, state: State, batch: list[Tensor]) -> None:
        """Take the start of a pass, with its first batch."""
        if not self.usable:
            return

        mark = Mark(step, number, state, checksums(batch))
        self._first = self._first or mark
        if self._expected and self._expected.checksums != mark.checksums:
            self.remove()
            raise Error(
                f"data: cannot continue the training, because the loader now gives a different batch for step {step + 1} than "
                "before. Either the data have changed, or the loader keeps state between epochs. Run the script again; fit "
                "will then read the loader from its first epoch"
            )
        self._expected = None

        if self._folder and step > self._last + self._spacing:
            self._last = step
            with suppress(OSError):
                self._folder.mkdir(parents=True, exist_ok=True)
                (self._folder / str(step)).write_text(json.dumps(mark, default=lambda array: array.tolist()))

    def find(self, step: int) -> Mark | None:
        """Return the last mark up to a step."""
        if not self._folder:
            return None

        stored = [int(file.name) for file in self._folder.glob("*") if file.name.isdecimal()]
        for start in sorted((start for start in stored if start <= step), reverse=True):
            with suppress(OSError, ValueError, TypeError):  # a kill may have cut it short
                return Mark(*json.loads((self._folder / str(start)).read_text()))
        return self._first

    def expect(self, mark: Mark) -> None:
        """Check that the next pass begins as it did when the mark was made."""
        self._expected = mark

    def remove(self) -> None:
        if self._folder:
            shutil.rmtree(self._folder, ignore_errors=True)


def is_restartable(loader: Any) -> bool:
    """Report whether a pass seems to depend only on its number and on the generators."""
    if type(loader) is not DataLoader or type(loader.batch_sampler) is not BatchSampler or isinstance(loader.dataset, IterableDataset):
        return False
    if not type(loader.batch_sampler.sampler).__module__.startswith("torch."):
        return False
    if loader.num_workers:  # their state ends with them
        return loader.in_order and not loader.persistent_workers
    return follows_generators(loader)
