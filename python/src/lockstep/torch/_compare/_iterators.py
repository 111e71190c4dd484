"""Finds the iterators that a step advances, as in `next(self.betas)`.

An iterator is a counter whose state no variable shows. So the calls of `next` are watched instead: an iterator that two calls of
the step both advance carries a state from one step to the next. A step can also advance it in other ways, as with a loop or
islice. To see those, the variables that hold an iterator get a stand-in for the time of a call.
"""

import builtins
import io
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import count, islice
from types import MethodWrapperType
from typing import Any, NamedTuple

import numpy as np
from torch import Tensor

from lockstep.torch._capture._lines import Call, is_own, stack
from lockstep.torch._capture._variables import ABSENT, Snapshot, Variable, contents, is_installed, substituted
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._counters import lazily

_MAX_ITEMS = 1 << 22  # of an iterator, which a trial reads ahead


class Use(NamedTuple):
    """A place where the script's own code has advanced an iterator."""

    iterator: Any
    calls: tuple[Call, ...]
    is_number: bool  # its result


_Handle = Callable[[Any, Callable[[], Any]], Any]  # gets an iterator, and a function that really advances it


class _StandIn:
    """Takes the place of an iterator in the script's variables."""

    def __init__(self, iterator: Any, handle: _Handle) -> None:
        self.iterator, self._handle = iterator, handle

    def __getattr__(self, name: str) -> Any:
        return getattr(self.iterator, name)

    def __iter__(self) -> _StandIn:
        return self

    def __next__(self) -> Any:
        return self._handle(self.iterator, self.iterator.__next__)

    def send(self, value: Any) -> Any:
        return self._handle(self.iterator, partial(self.iterator.send, value))


@contextmanager
def _intercepted(handle: _Handle, objects: Sequence[Any]) -> Iterator[None]:
    """Pass the script's calls of next to handle, and all other uses of the iterators among the objects of a snapshot."""
    original, thread = next, threading.get_ident()

    def intercept(iterator: Any, *default: Any) -> Any:
        iterator = iterator.iterator if type(iterator) is _StandIn else iterator
        if threading.get_ident() == thread and is_own(sys._getframe(1).f_code):
            return handle(iterator, partial(original, iterator, *default))
        return original(iterator, *default)

    pairs = [(x, _StandIn(x.__self__, handle).__next__ if type(x) is MethodWrapperType else _StandIn(x, handle)) for x in objects if is_opaque(x)]
    with replaced(builtins, "next", intercept), substituted(objects, pairs):
        yield


def is_opaque(x: Any) -> bool:
    """Report whether an object is an iterator of Python or of a library, or its method __next__. A file does not count."""
    kind = type(x.__self__ if type(x) is MethodWrapperType and x.__name__ == "__next__" else x)
    return issubclass(kind, Iterator) and not issubclass(kind, io.IOBase) and is_installed(kind)


@contextmanager
def watching(objects: Sequence[Any] = ()) -> Iterator[list[Use]]:
    """Surround a call of the step, and collect its uses of iterators. objects are those of a snapshot of the step."""
    uses = list[Use]()

    def note(iterator: Any, advance: Callable[[], Any]) -> Any:
        item = advance()
        uses.append(Use(iterator, stack(), isinstance(item, int | float | np.number)))
        return item

    with _intercepted(note, objects):
        yield uses


def held(snapshot: Snapshot) -> Iterator[Variable]:
    """Yield the variables that hold an iterator whose state no variable shows."""
    for owner in snapshot.objects.values():
        for key, value in contents(owner).items() if not issubclass(type(owner), Tensor | np.ndarray) else ():
            if is_opaque(value):
                yield Variable(str(key), "step", owner, key, ABSENT, value)


class Future:
    """The numbers that some iterators will yield. Reading them uses the iterators up, so it is only for a process of its own."""

    def __init__(self, uses: list[Use], batches: int, objects: Sequence[Any]) -> None:
        self._uses, self._batches, self._objects = uses, batches, objects
        self._items: dict[int, list[Any]] = {}  # by the id of the iterator

    @contextmanager
    def after(self, batches: Any) -> Iterator[None]:
        """Let next return what it would return after some batches. batches may be a Number."""
        identities = [id(use.iterator) for use in self._uses]
        for use in self._uses:
            if (key := id(use.iterator)) not in self._items:
                self._items[key] = list(islice(use.iterator, min(identities.count(key) * self._batches, _MAX_ITEMS)))
        offsets = {key: count() for key in identities}

        def look_up(iterator: Any, advance: Callable[[], Any]) -> Any:
            if not (items := self._items.get(id(iterator))):
                return advance()
            index = batches * identities.count(id(iterator)) + next(offsets[id(iterator)])
            return lazily(lambda i: items[min(i, len(items) - 1)], index)

        with _intercepted(look_up, self._objects):
            yield
