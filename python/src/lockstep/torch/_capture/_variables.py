"""Finds the Python variables that the user's objects lead to, tells which have changed, and sets them."""

import ctypes
import dis
import inspect
import operator
import random
import re
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from types import CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor, nn, optim

from lockstep.torch._capture._lines import LIBRARIES
from lockstep.torch._private import is_traced, version

ELEMENTS = ...  # the key of all elements of a list, a set or an array
ABSENT = NotImplemented  # the value of a variable that does not exist
GENERATORS = (random.Random, np.random.RandomState, np.random.Generator)
SHARED_NUMBERS = (  # what a multiprocessing.Value holds
    *(ctypes.c_bool, ctypes.c_byte, ctypes.c_short, ctypes.c_int, ctypes.c_uint, ctypes.c_long, ctypes.c_ulong, ctypes.c_longlong),
    *(ctypes.c_float, ctypes.c_double),
)
LIGHTNING = ("lightning", "pytorch_lightning")  # packages

_DEPTH = 7  # references that the search follows in a row
_MAX_LISTED, _MAX_NAMED = 32, 256  # items; a longer container is taken for data, and is not searched
_MAX_COPIED = 1 << 20  # elements of an array; of a larger one, only a sample is compared
_SCALARS = (int, float, str, bytes, type(None), np.generic)
_RECIPE = (list, tuple, dict, Tensor, optim.Optimizer, optim.lr_scheduler.LRScheduler)
_SERVICE = ("close", "flush", "put", "acquire", "log", "finish")  # methods of files, queues, loggers and Trainers


class Variable(NamedTuple):
    """An attribute, an item, a variable of a function, or the elements of its owner. kind is that of its root."""

    name: str
    kind: str
    owner: Any
    key: Any
    old: Any
    new: Any

    def identifier(self) -> str:
        """Return the name as Source knows it: "x" for the variable x and its items, and ".x" for such an attribute."""
        return _identifier(self.name)

    def is_public(self) -> bool:
        return "._" not in self.name and self.name[0] != "_"

    def get(self) -> Any:
        return contents(self.owner).get(self.key, ABSENT)

    def set(self, value: Any) -> None:
        with suppress(Exception):  # an owner may refuse
            _assign(self.owner, self.key, value)

    def undo(self) -> None:
        self.set(self.old)


class Snapshot:
    """The variables that some roots lead to, by kind and name. An object has the first kind that reaches it.

    The kind recipe ends at the settings of an optimizer or a scheduler. The objects in without are not searched.
    """

    def __init__(self, roots: Mapping[str, Mapping[str, Any]], without: Iterable[object] = ()) -> None:
        self.objects: dict[str, Any] = {}  # by unique names
        self._found: list[tuple[str, str, Any, dict[Any, Any]]] = []
        self._seen = {id(x) for x in without}
        self._paths: dict[int, list[str]] = {}  # all that lead to an object, by its id

        further: list[tuple[str, Any, int]] = []
        for kind, named in roots.items():
            further += self._search(kind, [(name, x, 0) for name, x in named.items()])
        self._search("callback", further)

    def _search(self, kind: str, roots: list[tuple[str, Any, int]]) -> list[tuple[str, Any, int]]:
        """Return the objects that belong to another kind."""
        pending, others = deque(roots), []
        while pending:
            name, x, depth = pending.popleft()
            if depth > _DEPTH or issubclass(type(x), _SCALARS):
                continue
            self._paths.setdefault(id(x), []).append(name)
            if id(x) in self._seen:
                continue
            if kind == "recipe" and not isinstance(x, _RECIPE):
                others.append((name, x, depth))
                continue

            self._seen.add(id(x))
            while name in self.objects:
                name += "'"
            self.objects[name], own = x, contents(x)
            self._found.append((name, kind, x, own))
            pending += [(path, part, 1 if isinstance(part, nn.Module) else depth + 1) for path, part in _parts(name, x, own)]
        return others

    def holds(self, value: object) -> bool:
        """Report whether any variable now has an object."""
        return any(x is value for _, _, owner, _ in self._found for x in contents(owner).values())

    def variables(self) -> Iterator[Variable]:
        """Yield the variables that hold an object, with the values that they had."""
        for name, kind, x, own in self._found:
            values = [(key, value) for key, held in own.items() for value in (held if key is ELEMENTS else [held])]
            yield from (Variable(_path(name, x, key), kind, x, key, value, value) for key, value in values if id(value) in self._paths)

    def identifiers(self, variable: Variable) -> frozenset[str]:
        """Return the names under which Source may know a variable. Several variables may hold the same container."""
        is_item = variable.key is ELEMENTS or isinstance(variable.owner, dict)
        return frozenset(map(_identifier, [variable.name, *(self._paths.get(id(variable.owner), ()) if is_item else ())]))

    def of_kind(self, kind: str) -> dict[str, Any]:
        return {name: x for name, own, x, _ in self._found if own == kind}

    def changes(self) -> list[Variable]:
        found = []
        for name, kind, x, old in self._found:
            new = contents(x)
            if len(old) == len(new) and all(map(operator.is_, old.values(), new.values(), strict=True)) and list(old) == list(new):
                continue  # this is much faster for a large dict
            for key in old | new:
                if not same(before := old.get(key, ABSENT), after := new.get(key, ABSENT)):
                    found.append(Variable(_path(name, x, key), kind, x, key, before, after))
        return found


def _identifier(path: str) -> str:
    _, dot, last = re.sub(r"\[.*?\]", "", path).rpartition(".")
    return dot + last


def contents(x: Any) -> dict[Any, Any]:
    """Return a shallow copy of the variables of an object."""
    kind: Any = type(x)
    if issubclass(kind, Tensor | np.ndarray):
        return {ELEMENTS: Elements.of(x)}
    if issubclass(kind, list | tuple | set | deque):
        return {ELEMENTS: tuple(x)}
    if issubclass(kind, dict):
        return dict(x.items())
    if issubclass(kind, SHARED_NUMBERS):
        return {"value": x.value}
    if kind is FunctionType:
        return _of_function(x) if not x.__code__.co_filename.startswith(LIBRARIES) or hasattr(x, "__wrapped__") else {}
    if kind is partial:
        return {"func": x.func, "args": x.args, "keywords": x.keywords}
    if inspect.ismethod(x) or inspect.isbuiltin(x):
        return {"__func__": getattr(x, "__func__", None), "__self__": x.__self__}
    if inspect.isclass(x):
        own = {} if is_installed(x) else {name: getattr(value, "__func__", value) for name, value in vars(x).items()}
        return {name: value for name, value in own.items() if name != "__init__" and (inspect.isfunction(value) or name[:2] != "__")}

    own = {} if inspect.ismodule(x) else dict(getattr(x, "__dict__", {}))
    if issubclass(kind, nn.Module):
        return {name: value for name, value in own.items() if name != "training" and "_hook" not in name}
    return own if (names := _visible(kind)) is None else {name: value for name, value in own.items() if name in names}


def _of_function(function: Any) -> dict[str, Any]:
    found = {"__defaults__": function.__defaults__, "__kwdefaults__": function.__kwdefaults__, **vars(function)}
    if "-packages" not in function.__code__.co_filename:
        found |= {name: function.__globals__[name] for name in _global_names(function.__code__) if name in function.__globals__}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # a variable has no value yet
            found[name] = cell.cell_contents
    return found


@lru_cache(maxsize=4096)
def _global_names(code: CodeType) -> tuple[str, ...]:
    inner = [name for constant in code.co_consts if isinstance(constant, CodeType) for name in _global_names(constant)]
    return (*(step.argval for step in dis.get_instructions(code) if step.opname in ("LOAD_GLOBAL", "STORE_GLOBAL")), *inner)


@lru_cache(maxsize=4096)
def _visible(kind: type) -> frozenset[str] | None:
    """Return None, or for a service of a library the attributes that may be the user's. Its own state must never be set back."""
    if kind.__module__.startswith(("accelerate.", "transformers.trainer_callback")):
        return frozenset()
    if any(base.__name__ == "Trainer" and base.__module__.partition(".")[0] in LIGHTNING for base in kind.__mro__):
        return frozenset()
    if any(base.__name__ == "TrainingArguments" for base in kind.__mro__):
        return frozenset({"max_grad_norm"})  # the only one that changes a step once the training has begun
    if not is_service(kind):
        return None

    methods = [x for base in kind.__mro__ if not is_installed(base) for x in vars(base).values() if inspect.isfunction(x)]
    return frozenset({"optimizer", "lr_scheduler", "args", *(name for x in methods for name in x.__code__.co_names)} - {"state", "control"})


def is_service(kind: type) -> bool:
    """Report whether a class derives from a library's file, queue, logger or the like."""
    return any(is_installed(base) and not vars(base).keys().isdisjoint(_SERVICE) for base in kind.__mro__)


def is_installed(kind: type | FunctionType | MethodType) -> bool:
    """Report whether a class or a function belongs to Python or to a package."""
    file = getattr(sys.modules.get(kind.__module__), "__file__", None) or ""
    return kind.__module__.partition(".")[0] in sys.stdlib_module_names or "-packages" in file or file.startswith(LIBRARIES)


def _parts(name: str, x: Any, own: dict[Any, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the objects that one refers to, with their names."""
    if isinstance(x, list | tuple) and len(x) <= _MAX_LISTED:
        yield from ((f"{name}[{i}]", part) for i, part in enumerate(x))
    elif ELEMENTS not in own and len(own) <= _MAX_NAMED:
        yield from ((_path(name, x, key), part) for key, part in own.items())
    if not is_installed(type(x)):
        yield from ((base.__qualname__, base) for base in type(x).__mro__)


def _path(name: str, x: Any, key: Any) -> str:
    name = name.rstrip("'")
    if isinstance(x, dict):
        return f"{name.removesuffix('._modules')}.{key}" if name.endswith("._modules") else f"{name}[{key!r}]"
    if key is ELEMENTS or key == "__func__":
        return name
    return "self" if key == "__self__" else key if inspect.isfunction(x) else f"{name}.{key}"


class Elements(NamedTuple):
    """A copy of an array, or of a sample if it is large."""

    values: Any
    is_whole: bool
    writes: int = 0  # the version of a large tensor

    @classmethod
    def of(cls, x: Any, limit: float = _MAX_COPIED) -> Elements:
        is_tensor = isinstance(x, Tensor)
        if is_tensor and (is_traced(x) or x.layout != torch.strided or x.device.type != "cpu" or nn.parameter.is_lazy(x)):
            return cls(None, False)
        if (size := x.numel() if is_tensor else x.size) <= limit:
            return cls(x.detach().clone() if is_tensor else np.array(x), True)

        places = np.unravel_index(np.linspace(0, size - 1, 1024).astype(np.int64), tuple(x.shape))
        return cls(x.detach()[places], False, version(x)) if is_tensor else cls(np.array(x[places]), False)


def same(a: Any, b: Any) -> bool:
    """Report whether two values of a variable are one object, equal numbers or texts, or equal elements."""
    kind = type(a)
    if a is b or kind is not type(b):
        return a is b
    if kind is Elements:
        x, y = a.values, b.values
        return x is y or (a.writes == b.writes and x.shape == y.shape and bool(((x == y) | (x != x) & (y != y)).all()))  # noqa: PLR0124 - NaN
    if kind is tuple:
        return len(a) == len(b) and (all(map(operator.is_, a, b, strict=True)) or all(map(same, a, b, strict=True)))
    return issubclass(kind, _SCALARS) and repr(a) == repr(b)


def _assign(x: Any, key: Any, value: Any) -> None:
    if isinstance(value, Elements):
        if value.is_whole:
            (x.data if isinstance(x, Tensor) else x)[...] = value.values
    elif key is ELEMENTS:
        x.clear()
        (x.update if isinstance(x, set) else x.extend)(value)
    elif inspect.isclass(x):
        setattr(x, key, value)
        if value is ABSENT:
            delattr(x, key)
    elif isinstance(x, SHARED_NUMBERS) or (inspect.isfunction(x) and key in ("__defaults__", "__kwdefaults__")):
        setattr(x, key, value)
    elif inspect.isfunction(x) and key in x.__code__.co_freevars:
        (x.__closure__ or ())[x.__code__.co_freevars.index(key)].cell_contents = None if value is ABSENT else value
    else:
        is_global = inspect.isfunction(x) and key in _global_names(x.__code__)
        items = x.__globals__ if is_global else x if isinstance(x, dict) else vars(x)
        items[key] = value
        if value is ABSENT:
            del items[key]


@contextmanager
def substituted(owners: Sequence[Any], pairs: Sequence[tuple[Any, Any]]) -> Iterator[None]:
    """For a while, let the variables of some owners hold the second object of each pair in place of the first."""
    _substitute(owners, {id(old): new for old, new in pairs})
    try:
        yield
    finally:
        _substitute(owners, {id(new): old for old, new in pairs})


def _substitute(owners: Sequence[Any], substitutes: Mapping[int, Any]) -> None:
    def mapped(x: Any) -> Any:
        if type(x) is not tuple or len(x) > _MAX_LISTED:
            return substitutes.get(id(x), x)
        items = tuple(map(mapped, x))
        return x if all(map(operator.is_, x, items, strict=True)) else items

    for owner in owners if substitutes else ():
        for key, value in contents(owner).items() if not issubclass(type(owner), Tensor | np.ndarray | partial) else ():
            if (new := mapped(value)) is not value:
                Variable("", "", owner, key, value, new).set(new)


def functions_of(root: object, without: Iterable[object]) -> list[FunctionType]:
    return [x for x in Snapshot({"step": {"step": root}}, without).objects.values() if inspect.isfunction(x)]
