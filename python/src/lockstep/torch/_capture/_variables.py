"""Finds the Python variables that a step may read and write."""

import inspect
import math
import re
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import islice
from typing import Any, NamedTuple

from torch import Tensor, nn

from lockstep.torch._capture._lines import LIBRARIES, is_users
from lockstep.torch._private import is_traced, tree_leaves, version

_DEPTH, _WIDTH = 4, 256  # bound the search: references that it follows in a row, and from one object
_SETTINGS = 32  # a longer list is taken for data


def references(x: Any, name: str) -> dict[str, Any]:
    """Return the variables of a function, the items of a container or the attributes of an object, by their names."""
    if inspect.isfunction(x):
        with suppress(ValueError):  # a variable has no value yet
            outer = inspect.getclosurevars(x)
            defaults = {f"{name}.__defaults__": x.__defaults__} if x.__defaults__ else {}
            return {**outer.nonlocals, **outer.globals, **defaults, **(x.__kwdefaults__ or {}), **vars(x)}
    if isinstance(x, partial):
        return {name: x.func, "args": x.args, **x.keywords}
    if inspect.ismethod(x):
        return {name: x.__func__, "self": x.__self__}
    if inspect.isbuiltin(x):
        return {f"{name}.__self__": x.__self__}
    if isinstance(x, dict | list | tuple):
        return {f"{name}[{key!r}]": item for key, item in islice(x.items() if isinstance(x, dict) else enumerate(x), _WIDTH)}
    opaque = inspect.ismodule(x) or inspect.isclass(x)
    return {} if opaque else {f"{name}.{key}": item for key, item in getattr(x, "__dict__", {}).items()}


def reachable(*roots: object) -> Iterator[tuple[str, Any]]:
    """Yield the names and the values that some functions or objects refer to."""
    return ((path, x) for _, _, found in _walk([("step", root) for root in roots], _DEPTH) for path, x in found.items())


def _walk(level: list[tuple[str, Any]], depth: int, longest: float = math.inf, without: Sequence[object] = ()) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Yield each object that some named ones lead to, with its name and its references. longest bounds the lists."""
    seen = {id(x): x for x in without}
    for _ in range(depth):
        owners, level = level, []
        for name, x in owners:
            if id(x) not in seen and not (type(x) in (list, tuple) and len(x) > longest):
                seen[id(x)], found = x, references(x, name)
                level += found.items()
                yield name, x, found


class _Attributes(dict[str, Any]):
    """A copy of the attributes of a class. Setting an item changes the class."""

    def __init__(self, kind: type, attributes: Mapping[str, Any]) -> None:
        super().__init__(attributes)
        self._kind = kind

    def __setitem__(self, name: str, value: Any) -> None:
        setattr(self._kind, name, value)


def definitions(kinds: Iterable[type]) -> dict[str, Any]:
    """Return the methods and attributes of modules and of the user's own classes, as named roots."""
    roots: dict[str, Any] = {}
    for base in {base: None for kind in kinds for base in kind.__mro__ if issubclass(base, nn.Module) or not is_installed(base)}:
        own = {name: x.__func__ if isinstance(x, staticmethod | classmethod) else x for name, x in vars(base).items()}
        roots |= {x.__qualname__: x for x in own.values() if inspect.isfunction(x) and is_users(x.__code__)}
        roots[f"class {base.__qualname__}"] = _Attributes(base, {name: x for name, x in own.items() if not name.startswith("__") and not callable(x)})
    return roots


def is_installed(kind: type) -> bool:
    """Report whether a class belongs to Python or to a package."""
    file = getattr(sys.modules.get(kind.__module__), "__file__", None) or ""
    return kind.__module__.partition(".")[0] in sys.stdlib_module_names or "-packages" in file or file.startswith(LIBRARIES)


def instances(roots: Mapping[str, object], kinds: tuple[type, ...]) -> dict[str, Any]:
    """Return the objects of some types that named roots lead to."""
    return {path: x for _, _, found in _walk(list(roots.items()), _DEPTH) for path, x in found.items() if issubclass(type(x), kinds)}


def classes(roots: Mapping[str, object], without: Sequence[object]) -> list[type]:
    """Return the types of named roots and of the objects that they lead to, but not through data or the objects in without."""
    return list({type(x): None for _, x, _ in _walk(list(roots.items()), _DEPTH + 1, _SETTINGS, without)})


class Number(NamedTuple):
    value: int | float
    set: Callable[[Any], None] | None


def numbers(roots: Mapping[str, object], depth: int = _DEPTH, without: Sequence[object] = ()) -> dict[str, Number]:
    """Return the Python numbers that named roots lead to, but not through the objects in without."""
    result: dict[str, Number] = {}
    for name, owner, found in _walk(list(roots.items()), depth, _SETTINGS, without):
        if own := {path: x for path, x in found.items() if issubclass(type(x), int | float)}:
            setters = _setters(owner, name)
            result |= {path: Number(x, setters.get(path)) for path, x in own.items() if path not in result}
    return result


def identities(roots: Mapping[str, object], depth: int, without: Sequence[object] = ()) -> dict[str, Number]:
    """Like numbers, for all other references, the lengths of lists and the names of attributes. Each set restores the present state."""
    result: dict[str, Number] = {}
    for name, owner, found in _walk(list(roots.items()), depth, _SETTINGS, without):
        if others := {path: x for path, x in found.items() if path not in result and not issubclass(type(x), int | float)}:
            setters = _setters(owner, name)
            result |= {path: _identity(x, setters.get(path)) for path, x in others.items()}

        if type(owner) is list:
            result[f"len({name})"] = Number(len(owner), partial(_restore_list, owner, owner.copy()))
        elif type(owner) is dict and len(owner) <= _WIDTH:
            result[f"{name}._keys"] = Number(len(owner), partial(_restore_names, owner, owner.copy()))
        elif not inspect.ismodule(owner) and type(own := getattr(owner, "__dict__", None)) is dict:
            restore = partial(_restore_names, own, own.copy())
            result[f"vars({name})"] = Number(hash(frozenset(key for key in own if not key.startswith("_"))), restore)
            result[f"{name}.__dict__"] = Number(hash(frozenset(own)), restore)
    return result


def _identity(x: Any, setter: Callable[[Any], None] | None) -> Number:
    """A tensor that is written to gets another number, and cannot be restored."""
    value = hash((id(x), version(x)) if issubclass(type(x), Tensor) else x if type(x) is str else id(x))
    return Number(value, (lambda _: setter(x)) if setter else None)


def _restore_list(items: list[Any], first: list[Any], _: object) -> None:
    items[:] = first


def _restore_names(own: dict[str, Any], first: dict[str, Any], _: object) -> None:
    for name in own.keys() ^ first.keys():
        if name in first:
            own[name] = first[name]
        else:
            del own[name]


def is_private(name: str) -> bool:
    """Report whether a name of numbers or identities leads through a private variable, which may well be a cache."""
    return bool(re.search(r"(^|[.(])_", name))


def changes(before: Mapping[str, Number], after: Mapping[str, Number]) -> list[str]:
    """Return the names of the numbers that have another value."""
    return [name for name, x in after.items() if name in before and repr(x.value) != repr(before[name].value)]


def _setters(x: Any, name: str) -> dict[str, Callable[[Any], None]]:
    """Return the functions that replace the references of an object, by their names."""
    if inspect.isfunction(x):
        cells = zip(x.__code__.co_freevars, x.__closure__ or (), strict=True)
        outer: dict[str, Callable[[Any], None]] = {key: partial(x.__globals__.__setitem__, key) for key in x.__code__.co_names}
        return outer | {key: partial(setattr, cell, "cell_contents") for key, cell in cells} | {key: partial(setattr, x, key) for key in vars(x)}
    if isinstance(x, dict | list):
        return {f"{name}[{key!r}]": partial(x.__setitem__, key) for key in islice(x if isinstance(x, dict) else range(len(x)), _WIDTH)}
    return {f"{name}.{key}": partial(vars(x).__setitem__, key) for key in getattr(x, "__dict__", {})}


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
