"""Finds the iterators that a step advances, as in `next(self.betas)`.

An iterator is a counter whose state no variable shows. So the calls of `next` are watched instead: an iterator that two calls of
the step both advance carries a state from one step to the next.
"""

import builtins
import io
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from itertools import count, islice
from types import MethodWrapperType
from typing import Any, NamedTuple

import numpy as np
from torch import Tensor

from lockstep.torch._capture._lines import Call, is_own, stack
from lockstep.torch._capture._variables import ABSENT, Snapshot, Variable, contents, is_installed
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._counters import lazily

_MAX_ITEMS = 1 << 22  # of an iterator, which a trial reads ahead


class Use(NamedTuple):
    """A call of next in the script's own code."""

    iterator: Any
    calls: tuple[Call, ...]
    is_number: bool  # its result


def _intercepted(handle: Callable[[Any, Callable[[], Any]], Any]) -> AbstractContextManager[None]:
    """Pass the script's calls of next to handle, which gets the iterator and a function that makes the real call."""
    original, thread = next, threading.get_ident()

    def intercept(iterator: Any, *default: Any) -> Any:
        if threading.get_ident() == thread and is_own(sys._getframe(1).f_code):
            return handle(iterator, partial(original, iterator, *default))
        return original(iterator, *default)

    return replaced(builtins, "next", intercept)


@contextmanager
def watching() -> Iterator[list[Use]]:
    """Surround a call of the step, and collect its uses of iterators."""
    uses = list[Use]()

    def note(iterator: Any, advance: Callable[[], Any]) -> Any:
        item = advance()
        uses.append(Use(iterator, stack(), isinstance(item, int | float | np.number)))
        return item

    with _intercepted(note):
        yield uses


def held(snapshot: Snapshot) -> Iterator[Variable]:
    """Yield the variables that hold an iterator of Python or of a library, or its method __next__. A file does not count."""
    for owner in snapshot.objects.values():
        for key, value in contents(owner).items() if not issubclass(type(owner), Tensor | np.ndarray) else ():
            kind = type(value.__self__ if type(value) is MethodWrapperType else value)
            if issubclass(kind, Iterator) and not issubclass(kind, io.IOBase) and is_installed(kind):
                yield Variable(str(key), "step", owner, key, ABSENT, value)


class Future:
    """The numbers that some iterators will yield. Reading them uses the iterators up, so it is only for a process of its own."""

    def __init__(self, uses: list[Use], batches: int) -> None:
        self._uses, self._batches = uses, batches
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

        with _intercepted(look_up):
            yield
