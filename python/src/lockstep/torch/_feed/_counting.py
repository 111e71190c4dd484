"""Finds the counters of a dataset, a transform or a collate_fn, such as `self.calls += 1` for a curriculum.

If the records depend on such a counter, they may change in any epoch, however alike they are in the first ones. The test reads of
fit must also not advance it. A counter that is only logged does not count. An iterator is a counter that cannot be set back, so
it is refused.
"""

import inspect
import io
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from types import CodeType
from typing import Any

from torch import Tensor
from torch.utils.data import DataLoader

from lockstep._errors import InvalidJob
from lockstep.torch._capture._flow import Source, incremented
from lockstep.torch._capture._lines import is_own, quote
from lockstep.torch._capture._variables import ABSENT, Snapshot, Variable, is_installed
from lockstep.torch._compare import _iterators

_READING = ("__getitem__", "__getitems__", "__iter__", "__next__", "__len__")  # methods that a loader calls
_LOGGED_STEPS = 10_000  # more than a loader is ever read ahead


class Counters:
    """The counters among the variables of a snapshot."""

    def __init__(self, snapshot: Snapshot) -> None:
        self._names = _counters_of(_own_code(snapshot))
        self._snapshot = snapshot if self._names else Snapshot({})  # a snapshot of a large dataset takes much memory
        self._positions = [(file, _position(file)) for file in _files(self._snapshot)]  # a counter may track them

    def have_moved(self) -> bool:
        return any(map(self._is_counter, self._snapshot.changes()))

    def restore(self) -> None:
        """Set the counters back, together with what has changed beside them, such as a cache whose slots they number."""
        if not self.have_moved() or not self._rewind():
            return

        for variable in self._snapshot.changes():
            # A collate_fn that is a method of the module leads to its weights, and a loader keeps its persistent workers.
            if self._is_counter(variable) or not isinstance(variable.owner, Tensor | DataLoader):
                variable.undo()

    def moved_alone(self) -> list[Variable]:
        """Return the counters that have moved, unless something else has changed with them, which would then no longer fit."""
        changed = [x for x in self._snapshot.changes() if not isinstance(x.owner, Tensor | DataLoader)]
        are_counters = all(self._is_counter(x) and isinstance(x.new, int | float) for x in changed)
        return changed if are_counters and all(start == _position(file) for file, start in self._positions) else []

    def _rewind(self) -> bool:
        """Set the open files back, and report whether that was possible. A file that was written may be a cache, which must stay."""
        moved = [(file, start) for file, start in self._positions if start is None or start != _position(file)]
        if any(start is None or _position(file) is None or getattr(file, "writable", bool)() for file, start in moved):
            return False

        for file, start in moved:
            file.seek(start)
        return True

    def _is_counter(self, variable: Variable) -> bool:
        return not self._names.isdisjoint(re.findall(r"\w+", variable.name))


class CounterLog:
    """The values that the counters of a loader had before its recent steps.

    fit reads ahead of the training. If the training ends early, the script and a further call must find the counters as a loop
    would have left them.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        self._counters = Counters(snapshot)
        self._moving: dict[str, Variable] = {}
        self._values: dict[int, dict[str, Any]] = {}  # by step
        self._last: dict[str, Any] = {}

    def note(self, step: int, *, searches: bool) -> None:
        """Record the values before a step. A search for further counters is too slow for every step."""
        if searches:
            self._moving = {x.name: x for x in self._counters.moved_alone()} or self._moving
        self._values[step] = self._last = {name: x.get() for name, x in self._moving.items()}
        self._values.pop(step - _LOGGED_STEPS, None)

    def rewind(self, step: int) -> None:
        """Set the counters to their values before a step, except those that the script has set since the last note."""
        if step and step not in self._values:
            return

        for name, variable in self._moving.items():
            if variable.get() == self._last[name]:
                variable.set(self._values.get(step, {}).get(name, variable.old))
        self.note(step, searches=False)


def _files(snapshot: Snapshot) -> list[Any]:
    """Return the open files of a snapshot. A text file that is only written is a log, and does not count."""
    files = [x for x in snapshot.objects.values() if hasattr(type(x), "seek") and not getattr(x, "closed", False)]
    return [x for x in files if not isinstance(x, io.TextIOBase) or x.readable()]


def _position(file: Any) -> int | None:
    try:
        return file.tell()
    except (AttributeError, OSError, ValueError):
        return None


def _own_code(snapshot: Snapshot) -> frozenset[CodeType]:
    return frozenset(x.__code__ for x in snapshot.objects.values() if inspect.isfunction(x) and is_own(x.__code__))


def _source(snapshot: Snapshot) -> Source:
    """Return the script's code that produces batches. Other methods, such as setters and getters, count only if it calls them."""
    codes = _own_code(snapshot)
    running = {code.co_name for code in codes if code.co_varnames[:1] != ("self",)}
    running.update(x.__name__ for x in snapshot.objects.values() if inspect.ismethod(x))

    # A library calls the methods that the script overrides, such as transform of torchvision.
    bases = {base for x in snapshot.objects.values() if inspect.isclass(x) for base in x.__mro__ if is_installed(base)}
    running.update(code.co_name for code in codes if code.co_name[:2] != "__" and any(code.co_name in vars(base) for base in bases))
    return Source({code.co_filename for code in codes}, None, (), running={*running, *_READING})


@contextmanager
def advanced_iterators(snapshot: Snapshot) -> Iterator[list[str]]:
    """Surround a second reading of some records, by which a cache is full. Collect the lines where they depend on an iterator."""
    lines, held = list[str](), {id(getattr(x.new, "__self__", x.new)) for x in _iterators.held(snapshot)}
    if not held:
        yield lines
        return

    with _iterators.watching(list(snapshot.objects.values())) as uses:
        yield lines

    source = _source(snapshot)
    stacks = dict.fromkeys(use.calls[:1] for use in uses if id(use.iterator) in held and use.calls)
    lines += [quote(calls[0]) for calls in stacks if source.value_reaches_loss(calls, trusts_calls=True)]


def may_seek(snapshot: Snapshot) -> bool:
    """Report whether the data have an open file. An iterator such as csv.reader has no state if the dataset seeks before each record."""
    return bool(_files(snapshot))


def iterator_refusal(what: str, line: str) -> InvalidJob:
    return InvalidJob(
        f"{what}: the dataset or its collate_fn advances an iterator, and the batches depend on it. fit reads some records as a test, "
        "and cannot set an iterator back, so the training would get other batches than your own loop. Use an integer attribute as "
        f"the counter, or create the iterator in the __iter__ method of an IterableDataset{line}"
    )


def first_setting(changed: Iterable[Variable], snapshot: Snapshot) -> Variable | None:
    """Return one of some changed variables that decides the batches of a loader. The snapshot is the loader's.

    A variable does not count if it is only logged, if reading writes it like a cache, or if it belongs to set_epoch, which fit calls itself.
    """
    texts = {x for code in _own_code(snapshot) for x in code.co_consts if type(x) is str}

    def is_unread_item(variable: Variable) -> bool:
        """A new item is taken for a cache. If the code names other keys of a dict but not this one, the dict is a shared configuration."""
        if not isinstance(variable.owner, dict):
            return False
        return variable.old is ABSENT or (variable.key not in texts and any(text in variable.owner for text in texts))

    # A variable outside the snapshot, such as an attribute of the module, counts only if the loader's own code names it.
    owners, names = set(map(id, snapshot.objects.values())), {name for code in _own_code(snapshot) for name in code.co_names}
    changed = [x for x in changed if id(x.owner) in owners or x.identifier().lstrip(".") in names]

    source = _source(snapshot)
    candidates = {x.identifier(): x for x in changed if not is_unread_item(x)}  # a dict may have thousands of changed items
    return next((x for x in candidates.values() if _is_setting(x, snapshot, source)), None)


def _is_setting(variable: Variable, snapshot: Snapshot, source: Source) -> bool:
    identifier = variable.identifier()
    name, is_item = identifier.lstrip("."), isinstance(variable.owner, dict)
    holders = [x for x in snapshot.objects.values() if name in getattr(x, "__dict__", ())]
    methods = [(base, x) for holder in holders for base in type(holder).__mro__ for x in vars(base).values() if inspect.isfunction(x)]
    users = [(base, x.__name__) for base, x in methods if name in x.__code__.co_names]
    if identifier in source.written() or any(method == "set_epoch" for _, method in users):
        return False

    in_library = not is_item and any(is_installed(base) for base, _ in users)
    return in_library or source.names_reach_loss({identifier}, trusts_calls=True)


@lru_cache(maxsize=64)
def _counters_of(functions: frozenset[CodeType]) -> frozenset[str]:
    """Return the names of the variables and attributes that some functions increment, and on which their results depend."""
    source = Source({code.co_filename for code in functions}, None, (), running={code.co_name for code in functions})
    names = {name for code in functions if (definition := source.definition(code)) for name in incremented(definition)}
    return frozenset(name.lstrip(".") for name in names if name and source.names_reach_loss({name}, trusts_calls=True))
