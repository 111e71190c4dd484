"""Finds what a dataset, a transform or a collate_fn remembers from one record to the next, and sets it back.

The memory of a loader consists of the positions of its open files, and of the variables that reading changes and that reach the
batches according to the script's source. It also has those that a callback or the step uses, as in `lr = 5 / data.reads`. A variable
that is only logged is not part of it. The reads that fit makes for its own purposes must leave no trace in the memory.

A cache stays the same when the same records are read a second time. A counter, such as `self.calls += 1` or `self.seen.append(i)`,
changes again. Records that depend on a counter may change in any epoch, however alike they are in the first ones.
"""

import dis
import inspect
import io
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache
from types import CodeType
from typing import Any

import numpy as np
from torch import Tensor, nn
from torch.utils.data import DataLoader, IterableDataset

from lockstep._errors import InvalidJob
from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._lines import is_own, quote
from lockstep.torch._capture._variables import ABSENT, Elements, Snapshot, Variable, functions_of, is_installed, is_service, same
from lockstep.torch._compare import _iterators

_READING = ("__getitem__", "__getitems__", "__iter__", "__next__", "__len__", "set_epoch")  # methods that a pass calls
_users = ContextVar("users", default=frozenset[CodeType]())  # the script's functions that run between the batches


@contextmanager
def used_by(*roots: object) -> Iterator[None]:
    """For a while, let the memory include the variables that the script's functions behind some objects use."""
    weights = [x for root in roots if isinstance(root, nn.Module) for x in (*root.parameters(), *root.buffers())]
    token = _users.set(_users.get() | {x.__code__ for x in functions_of(roots, weights) if is_own(x.__code__)})
    try:
        yield
    finally:
        _users.reset(token)


def script_uses(name: str) -> bool:
    """Report whether a function of the script that runs between the batches uses an attribute of this name."""
    return any(name in code.co_names for code in _users.get())


class Memory:
    """The memory of a loader at the time of a snapshot of its parts."""

    def __init__(self, snapshot: Snapshot) -> None:
        self._codes, self._running = _own_code(snapshot), _running(snapshot)
        self._snapshot = snapshot if self._codes else Snapshot({})
        self._positions = [(file, _position(file)) for file in _files(self._snapshot)]
        self._users = _users.get()

        objects = self._snapshot.objects.values()
        is_stream = any(isinstance(x, IterableDataset) for x in objects)  # another thread may fill its queue at any time
        self._sizes = {id(x): _size(x) for x in objects if _is_queue(x) and not is_stream}

    def has_changed(self) -> bool:
        return any(_can_rewind(file, start) for file, start in self.moved_files()) or bool(self.changes() or self.changed_queue())

    def changed_queue(self) -> Variable | None:
        """Return a queue of the memory whose size has changed. It cannot be set back, because other threads may use it."""
        queues = [x for x in self._snapshot.variables() if id(x.new) in self._sizes] if self._sizes else []
        return next((x for x in queues if _size(x.new) != self._sizes[id(x.new)] and self._reach_batches([x])), None)

    def supplies(self) -> list[Variable]:
        """Return the variables that still hold an iterator, a queue or a socket on which the batches depend. Reading uses those up."""
        ids = {id(x) for x in self._snapshot.objects.values() if _iterators.is_opaque(x) or _is_queue(x) or hasattr(type(x), "recv")}
        held = [x for x in self._snapshot.variables() if id(x.new) in ids] if ids else []
        return [x for x in held if self._snapshot.holds(x.new) and self._reach_batches([x])]

    def changes(self) -> list[Variable]:
        """Return the variables of the memory that have changed. The new keys of a dict are represented by one of them."""
        changes = self._snapshot.changes()

        # A full cache may replace some keys of its dict with others, so only the number of keys counts.
        growth = Counter[int]()
        for x in changes:
            growth[id(x.owner)] += (x.old is ABSENT) - (x.new is ABSENT)

        def counts(x: Variable) -> bool:
            is_key = isinstance(x.owner, dict) and (x.old is ABSENT or x.new is ABSENT)
            return growth[id(x.owner)] != 0 if is_key else _differs(x.old, x.new)

        distinct = {(id(x.owner), ABSENT if x.old is ABSENT and isinstance(x.owner, dict) else x.key): x for x in changes if counts(x)}
        return [x for x in distinct.values() if self._reach_batches([x])]

    def can_restore(self, *, is_stream: bool = False) -> bool:
        """Report whether restore would be complete. A stream may also take its records from a queue or a connection."""
        if self.changed_queue() or not all(_can_rewind(file, start) for file, start in self.moved_files()):
            return False

        # A snapshot has only a sample of a large array, and a file that was replaced has probably been closed.
        lost = [x for x in self._snapshot.changes() if (type(x.old) is Elements and not x.old.is_whole) or hasattr(type(x.old), "close")]
        opaque = [x for x in self._snapshot.variables() if _iterators.is_opaque(x.new) or (is_stream and _is_connection(x.new))]
        return not self._reach_batches([*lost, *opaque])

    def restore(self) -> bool:
        """Set the memory back, together with what has changed beside it. If that is not possible, change nothing and return False."""
        if not self.has_changed():
            return True
        if not self.can_restore():
            return False

        for file, start in self.moved_files():
            file.seek(start)
        for variable in self._snapshot.changes():
            # A collate_fn that is a method of the module leads to its weights, and a loader keeps its persistent workers.
            if not isinstance(variable.owner, Tensor | DataLoader) or self._reach_batches([variable]):
                variable.undo()
        return True

    def moved_files(self) -> list[tuple[Any, int | None]]:
        """Return the files that may have moved, with their earlier positions."""
        return [(file, start) for file, start in self._positions if start is None or start != _position(file)]

    def _reach_batches(self, variables: Iterable[Variable]) -> bool:
        names = frozenset(name for x in variables for name in self._snapshot.identifiers(x))
        return bool(names) and (_names_reach_batches(names, self._codes, self._running) or self._are_used(names))

    def used_counter(self) -> Variable | None:
        """Return a number or a list that reading has changed, and that a callback or the step uses."""
        counters = [x for x in self.changes() if isinstance(x.old, int | float) or isinstance(x.owner, list | deque)]
        return next((x for x in counters if not is_of_set_epoch(x) and self._are_used(self._snapshot.identifiers(x))), None)

    def _are_used(self, names: frozenset[str]) -> bool:
        return not names.isdisjoint(_used_names(self._users, self._codes, self._running))


def supply_refusal(variable: Variable) -> InvalidJob:
    return InvalidJob(
        f"data: the batches depend on {variable.identifier().lstrip('.')}, which is an iterator, a queue or a connection that reading "
        "changes. fit reads some records as a test, and cannot undo that, so the training would get other batches than your own loop. "
        "Use an integer attribute as a counter, or create that object in the __iter__ method of an IterableDataset"
    )


def check_cache(memory: Memory, read: Callable[[], object]) -> None:
    """Refuse a loader whose memory cannot be set back after a test read, unless repeating that read shows it to be a cache."""
    read()
    if memory.has_changed():
        raise InvalidJob(
            "data: the batches depend on a counter of the dataset or its collate_fn. fit reads some records as a test, and cannot "
            "set that counter back, because the dataset also holds an iterator, a file that it writes or that has no tell(), or a "
            "large array that it changes. Open such files in __getitem__, or move the counter into the __iter__ method of an "
            "IterableDataset as a local variable"
        )


def _differs(old: Any, new: Any) -> bool:
    """Compare plain data by value. Any other object, and a large array in place of None, is taken for something that was loaded."""
    if isinstance(new, Tensor | np.ndarray):
        return _differs(Elements.of(old), Elements.of(new)) if type(old) is type(new) else Elements.of(new).is_whole
    if isinstance(new, Elements):
        return not same(old._replace(writes=new.writes), new)
    if isinstance(new, list | tuple | deque | set | dict):
        if type(old) is not type(new) or len(old) != len(new):
            return True
        earlier = set(map(id, old))  # an object that has moved was not loaded, as after deque.rotate
        return any(a is not b and (id(b) in earlier or _differs(a, b)) for a, b in zip(old, new, strict=True))
    return isinstance(new, int | float | str | np.generic) and not same(old, new)


def _is_queue(x: Any) -> bool:
    return hasattr(type(x), "qsize") and is_installed(type(x))


def _size(queue: Any) -> int | None:
    try:
        return queue.qsize()
    except (NotImplementedError, OSError):  # a queue of multiprocessing has no size on macOS
        return None


def _is_connection(x: Any) -> bool:
    return is_service(type(x)) and not isinstance(x, Tensor | np.ndarray) and not hasattr(type(x), "seek")


def _can_rewind(file: Any, start: int | None) -> bool:
    """A file that was written may be a cache, which must stay."""
    return start is not None and not getattr(file, "closed", False) and not getattr(file, "writable", bool)()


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


def _running(snapshot: Snapshot) -> frozenset[CodeType]:
    """Return the script's functions that produce batches. Other methods, such as setters and getters, count only if those call them."""
    methods = {*_READING, *(x.__name__ for x in snapshot.objects.values() if inspect.ismethod(x))}

    # A library calls the methods that the script overrides, such as transform of torchvision.
    bases = {base for x in snapshot.objects.values() if inspect.isclass(x) for base in x.__mro__ if is_installed(base)}
    methods.update(name for base in bases for name in vars(base) if name[:2] != "__")
    return frozenset(code for code in _own_code(snapshot) if code.co_varnames[:1] != ("self",) or code.co_name in methods)


def _source(codes: frozenset[CodeType], running: frozenset[CodeType]) -> Source:
    return Source({code.co_filename for code in codes}, None, (), running)


@lru_cache(maxsize=256)
def _names_reach_batches(names: frozenset[str], codes: frozenset[CodeType], running: frozenset[CodeType]) -> bool:
    is_default = not names.isdisjoint({"__defaults__", "__kwdefaults__"})  # the source knows it by the name of its parameter
    return is_default or _source(codes, running).names_reach_loss(set(names), trusts_calls=True)


@lru_cache(maxsize=16)
def _used_names(users: frozenset[CodeType], codes: frozenset[CodeType], running: frozenset[CodeType]) -> set[str]:
    """A callback often leads to the dataset, whose own methods use its counters and logs. Those methods do not count."""
    return _source(codes, running).used_by(users, codes)


@contextmanager
def advanced_iterators(snapshot: Snapshot) -> Iterator[list[str]]:
    """Surround a second reading of some records, by which a cache is full. Collect the lines where they depend on an iterator."""
    lines, held = list[str](), {id(getattr(x.new, "__self__", x.new)) for x in _iterators.held(snapshot)}
    if not held:
        yield lines
        return

    with _iterators.watching(list(snapshot.objects.values())) as uses:
        yield lines

    source = _source(_own_code(snapshot), _running(snapshot))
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


def is_of_set_epoch(variable: Variable) -> bool:
    """Report whether the owner's set_epoch, which fit calls before each pass, overwrites a variable whatever its value is."""
    code = getattr(getattr(variable.owner, "set_epoch", None), "__code__", None)
    if code is None or not is_own(code):
        return code is not None and variable.key in code.co_names

    for step in dis.get_instructions(code):
        if step.opcode in dis.hasjump or (step.argval == variable.key and step.opname.endswith("_ATTR")):
            return step.opname == "STORE_ATTR"
    return False


def first_setting(changed: Iterable[Variable], snapshot: Snapshot) -> Variable | None:
    """Return one of some changed variables that decides the batches of a loader. The snapshot is the loader's.

    A variable does not count if it is only logged.
    """
    codes = _own_code(snapshot)
    source = _source(codes, _running(snapshot))

    # A variable outside the snapshot, such as an attribute of the module, counts only if the loader's own code names it.
    owners, names = set(map(id, snapshot.objects.values())), {name for code in codes for name in code.co_names}
    changed = [x for x in changed if id(x.owner) in owners or x.identifier().lstrip(".") in names]

    # A dict may be a shared configuration, of which the loader reads only some keys.
    dicts = {id(x.owner): x for x in changed if isinstance(x.owner, dict)}
    keys = {owner: source.constant_keys(snapshot.identifiers(x)) for owner, x in dicts.items()}
    candidates = {x.identifier(): x for x in changed if not keys.get(id(x.owner)) or x.key in keys[id(x.owner)]}
    return next((x for x in candidates.values() if _is_setting(x, snapshot)), None)


def _is_setting(variable: Variable, snapshot: Snapshot) -> bool:
    name = variable.identifier().lstrip(".")
    holders = [x for x in snapshot.objects.values() if name in getattr(x, "__dict__", ())]
    methods = [(base, x) for holder in holders for base in type(holder).__mro__ for x in vars(base).values() if inspect.isfunction(x)]
    users = [base for base, x in methods if name in x.__code__.co_names]

    # The dicts and the private attributes of a library are taken for its caches.
    in_library = variable.is_public() and not isinstance(variable.owner, dict) and any(map(is_installed, users))
    return in_library or _names_reach_batches(snapshot.identifiers(variable), _own_code(snapshot), _running(snapshot))
