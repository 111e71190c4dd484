"""Remembers the data that were read beyond the last step of a training that ended early, and that cannot be set back.

A further training on them would miss the prefetched batches, or find a counter at a later value than the script's own loop. The
damage belongs to the user's objects and outlasts the call of fit, so this record is kept for the whole process.
"""

import gc
import weakref
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat

from torch.utils.data import DataLoader, IterableDataset

from lockstep._errors import InvalidJob
from lockstep.torch._capture._variables import is_installed
from lockstep.torch._feed._bookmarks import is_restartable
from lockstep.torch._feed._memory import Memory, is_of_set_epoch
from lockstep.torch._feed._seeds import parts_of, variables_of

_NESTING = 4  # iterators around an iterator that are searched
_spent: dict[int, Callable[[], object]] = {}  # references to the objects, by their ids


def affected(loader: object, memory: Memory) -> list[object]:
    """Return the objects that would keep a trace of reading a loader too far. memory is from before some of its batches were read."""
    supplies = [x.new for x in memory.supplies()] if is_stream(loader) else []
    has_changed = memory.moved_files() or not all(map(is_of_set_epoch, memory.changes()))
    if supplies or isinstance(loader, Iterator) or (has_changed and not is_restartable(loader)):
        return _with_inner_iterators([loader, *(x for x in parts_of(loader) if not is_installed(type(x))), *supplies])
    return []


def is_stream(loader: object) -> bool:
    return not isinstance(loader, DataLoader) or isinstance(loader.dataset, IterableDataset)


def mark(objects: Iterable[object]) -> None:
    for x in objects:
        try:
            _spent[id(x)] = weakref.ref(x)
        except TypeError:  # most built-in iterators have no weak references
            _spent[id(x)] = repeat(x).__next__


def check(data: object) -> None:
    """Refuse data that are marked, or that lead to a marked object."""
    for x in _with_inner_iterators(variables_of([data]).objects.values()) if _spent else ():
        if (reference := _spent.get(id(x))) and reference() is x:
            raise InvalidJob(
                f"data: an earlier call of fit stopped early, after it had prefetched later batches from this {type(x).__name__} "
                "object. That cannot be undone, so this training would get other batches than your own loop. Create that object "
                "again, or end the earlier training with steps= or epochs= instead of stopping it"
            )


def _with_inner_iterators(objects: Iterable[object]) -> list[object]:
    """Return some objects, and the iterators that those among them read from, as islice and map do."""
    found = {id(x): x for x in objects}
    for _ in range(_NESTING):
        parts = gc.get_referents(*(x for x in found.values() if issubclass(type(x), Iterator)))
        parts += [item for x in parts if type(x) is tuple for item in x[:_NESTING]]  # map and zip keep a tuple of iterators
        found |= {id(x): x for x in parts if issubclass(type(x), Iterator)}
    return list(found.values())
