"""Finds the lines that read a list, a set, a dict or an array which every step changes, as in `if len(self.losses) % 4 == 0`.

Such a container is a counter, but no Number can stand for it. A trial therefore replaces it with an object of a subclass that
records who reads it, and the source of those lines decides whether the loss depends on it.
"""

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

import numpy as np

from lockstep.torch._capture._lines import Call, own_stack
from lockstep.torch._capture._variables import ABSENT, ELEMENTS, Elements, Variable, same, substituted

_READS = ("__len__", "__iter__", "__reversed__", "__contains__", "__getitem__", "__add__", "count", "index", "copy")
_ARRAY_READS = ("__array_wrap__", "__array_function__", "__bool__", "__int__", "__index__", "__float__", "item", "tolist")
_KEYED_READS = ("__len__", "__iter__", "__reversed__", "keys", "values", "items", "copy")  # a cache looks up single keys
_DICTS = (dict, defaultdict, OrderedDict, Counter)


def container_of(variable: Variable) -> Any:
    """Return the object that a changed variable stands for now."""
    return variable.owner if variable.key is ELEMENTS or _is_new_key(variable) else variable.get()


def _is_new_key(variable: Variable) -> bool:
    return type(variable.owner) in _DICTS and variable.old is ABSENT


def is_counter(variable: Variable) -> bool:
    """Report whether a call has changed the length of a list, a set or a dict, or the elements of a NumPy array."""
    old, new, kind = variable.old, variable.new, type(container_of(variable))
    if _is_new_key(variable):
        return True
    if type(old) is not type(new):
        return False
    if kind is np.ndarray:
        return variable.key is ELEMENTS or not same(Elements.of(old), Elements.of(new))
    return kind in (list, deque, set, *_DICTS) and len(old) != len(new)


@contextmanager
def watching(counters: Sequence[Variable], owners: Sequence[Any]) -> Iterator[list[tuple[Call, ...]]]:
    """Surround a call of the step, and collect the stacks that read some counters. owners are the objects that may hold them."""
    reads = list[tuple[Call, ...]]()

    def note() -> None:
        if (calls := own_stack()) and calls not in reads:
            reads.append(calls)

    found = {id(x): x for x in map(container_of, counters)}.values()
    with ExitStack() as stack:
        for kinds in ((list, deque, set, np.ndarray), _DICTS):  # the copy of a dict must hold the substitutes of its values
            stack.enter_context(substituted(owners, [(x, _watched(x, note)) for x in found if type(x) in kinds]))
        reads.clear()  # a constructor may read its own object
        yield reads


def _watched(x: Any, note: Callable[[], None]) -> Any:
    """Return an equal container that calls note when it is read."""
    kind = type(x)

    def method(name: str) -> Callable[..., Any]:
        def read(*args: Any, **options: Any) -> Any:
            result = getattr(kind, name)(*args, **options)

            # A forward hook may append each activation to a list, of which the loss takes the last. The trace covers such items.
            items = result if type(result) is list else [result]
            if name != "__getitem__" or kind is np.ndarray or any(isinstance(item, int | float | np.number) for item in items):
                note()
            return result

        return read

    names = _KEYED_READS if kind in (set, *_DICTS) else _READS + _ARRAY_READS
    subclass = type(kind.__name__, (kind,), {name: method(name) for name in names if hasattr(kind, name)})
    if kind is defaultdict:
        return subclass(x.default_factory, x)
    if kind is np.ndarray:
        return x.view(subclass)
    return subclass(x, x.maxlen) if kind is deque else subclass(x)
