"""Finds the Python variables that a step may read and write."""

import inspect
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import islice
from typing import Any

from lockstep.torch._private import is_traced, tree_leaves

_DEPTH, _WIDTH = 4, 256  # bound the search: references that it follows in a row, and from one object


def references(x: Any, name: str) -> dict[str, Any]:
    """Return the variables of a function, the items of a container or the attributes of an object, by their names."""
    if inspect.isfunction(x):
        with suppress(ValueError):  # a variable has no value yet
            outer = inspect.getclosurevars(x)
            return {**outer.nonlocals, **outer.globals, **vars(x)}
    if isinstance(x, partial):
        return {name: x.func, "args": x.args, **x.keywords}
    if inspect.ismethod(x):
        return {name: x.__func__, "self": x.__self__}
    if isinstance(x, dict | list | tuple):
        return {f"{name}[{key!r}]": item for key, item in islice(x.items() if isinstance(x, dict) else enumerate(x), _WIDTH)}
    opaque = inspect.ismodule(x) or inspect.isclass(x)
    return {} if opaque else {f"{name}.{key}": item for key, item in getattr(x, "__dict__", {}).items()}


def reachable(*roots: object) -> Iterator[tuple[str, Any]]:
    """Yield the names and the values that some functions or objects refer to."""
    level, seen = [("step", root) for root in roots], set[int]()
    for _ in range(_DEPTH):
        new = {id(x): (name, x) for name, x in level if id(x) not in seen}
        seen |= new.keys()
        level = [entry for name, x in new.values() for entry in references(x, name).items()]
        yield from level


@contextmanager
def without_traces(*roots: object) -> Iterator[None]:
    """Take the symbols and empty tensors out of the variables, such as running sums, in which a capture leaves them."""
    owners = {id(x): x for x in (*roots, *(x for _, x in reachable(*roots)))}
    cleaners = [clean for owner in owners.values() for clean in _cleaners(owner)]
    try:
        yield
    finally:
        for clean in cleaners:
            clean()


def _cleaners(x: Any) -> Iterator[Callable[[], None]]:
    if inspect.isfunction(x):
        yield partial(_clean_dict, x.__globals__, dict(x.__globals__))
        for cell in x.__closure__ or ():
            with suppress(ValueError):  # a variable has no value yet
                yield partial(_clean_cell, cell, cell.cell_contents)
    elif isinstance(x, list | deque):
        yield partial(_clean_list, x, list(x))
    elif isinstance(x, dict):
        yield partial(_clean_dict, x, dict(x.items()))
    elif isinstance(getattr(x, "__dict__", None), dict) and not inspect.ismodule(x):
        yield partial(_clean_dict, vars(x), dict(vars(x)))


def _is_left(now: Any, before: Any) -> bool:
    return now is not before and any(map(is_traced, tree_leaves(now)))


def _clean_cell(cell: Any, before: Any) -> None:
    if _is_left(cell.cell_contents, before):
        cell.cell_contents = before


def _clean_list(items: list[Any] | deque[Any], before: list[Any]) -> None:
    if any(map(_is_left, items, before + [None] * len(items))):
        items.clear()
        items.extend(before)


def _clean_dict(items: dict[Any, Any], before: dict[Any, Any]) -> None:
    for key in [key for key, value in list(items.items()) if _is_left(value, before.get(key))]:
        if key in before:
            items[key] = before[key]
        else:
            del items[key]
