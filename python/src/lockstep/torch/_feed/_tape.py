"""Keeps the batches that a fed job has taken from an iterator, which cannot give them again if the training starts over."""

import io
import pickle
import tempfile
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import suppress
from itertools import count
from typing import Any

from torch import Tensor

from lockstep.torch._feed._loader import Source
from lockstep.torch._feed._seeds import snapshot

_MAX_BYTES = 4 << 30

_Entry = tuple[Any, ...]  # one batch, or none at the end of a pass


class Tape:
    """Each iteration is the next pass of a source. After rewind they begin again, and go on beyond what was recorded."""

    def __init__(self, source: Source) -> None:
        assert source.draw
        self._loader = source.loader
        self._file = tempfile.TemporaryFile()  # noqa: SIM115
        self._live = _entries(source.draw)
        self._entries = self._record()

    def __len__(self) -> int:
        return len(self._loader)

    def __iter__(self) -> Iterator[Any]:
        while entry := next(self._entries):
            yield entry[0]

    def is_whole(self) -> bool:
        return not self._file.closed

    def rewind(self) -> "Tape":
        self._entries = self._replay()
        return self

    def close(self) -> None:
        self._live.close()
        self._discard()

    def _record(self) -> Iterator[_Entry]:
        for entry in self._live:
            if self.is_whole():
                self._restore_generators = snapshot(self._loader)
                self._append(entry)
            yield entry

    def _append(self, entry: _Entry) -> None:
        with suppress(Exception):  # a full disk or an unusual batch must not end a training that may never need the tape
            _Pickler(self._file, pickle.HIGHEST_PROTOCOL).dump(entry)
            self._file.flush()
            if self._file.tell() <= _MAX_BYTES:
                return
        self._discard()

    def _replay(self) -> Iterator[_Entry]:
        end = self._file.seek(0, io.SEEK_END)
        self._file.seek(0)
        while self._file.tell() < end:
            yield pickle.load(self._file)

        self._discard()
        self._restore_generators()  # or the iterator would draw its first random numbers again
        yield from self._live

    def _discard(self) -> None:
        with suppress(OSError):
            self._file.close()


def _entries(draw: Callable[[int], Iterable[Any]]) -> Generator[_Entry, None, None]:
    for epoch in count():
        for batch in draw(epoch):
            yield (batch,)
        yield ()


class _Pickler(pickle.Pickler):
    """Stores a slice without the rest of its tensor."""

    def reducer_override(self, x: Any) -> Any:
        return x.detach().clone().__reduce_ex__(pickle.HIGHEST_PROTOCOL) if isinstance(x, Tensor) else NotImplemented
