"""Saves the variables that callbacks have changed, so that a new process decides as the interrupted one would have.

A variable is known by the path to its owner at the start of the call. So is each object of that time in a saved value.
"""

import io
import pickle
import warnings
from collections.abc import Iterable, Mapping
from typing import Any

from torch import Tensor

from lockstep._warnings import warn
from lockstep.torch._capture._variables import ABSENT, ELEMENTS, GENERATORS, Elements, Snapshot, Variable, contents
from lockstep.torch._feed._layout import checksum
from lockstep.torch._feed._seeds import Generators

_Key = tuple[str, Any]  # the name of an owner, and a key in that


class Script:
    """first is a snapshot from before any callback, and tensors are those of the module."""

    def __init__(self, first: Snapshot, tensors: Mapping[str, Tensor]) -> None:
        self._first = first
        self._objects = first.objects | {f"tensor {name}": x for name, x in tensors.items()}
        self._names = {id(x): name for name, x in self._objects.items()}
        self._generators = {name: getattr(x, "bit_generator", x) for name, x in first.of_kind("callback").items() if type(x) in GENERATORS}
        self._changed: dict[_Key, Variable] = {}  # each with its first value
        self._decisive: set[_Key] = set()  # those that may have changed the loss or the data
        self._restored: set[_Key] = set()

    def decides_data(self) -> bool:
        return any(self._changed[key].kind == "data" for key in self._decisive)

    def shared_with(self, variables: Iterable[Variable]) -> str | None:
        """Name one of some variables that a callback has also changed. The keys that a cache gains do not count."""
        own = (x for x in variables if not (x.old is ABSENT and isinstance(x.owner, dict)))
        return next((self._changed[key].name for x in own if (key := (self._names.get(id(x.owner), ""), x.key)) in self._decisive), None)

    def note(self, variables: Iterable[Variable], *, decisive: bool) -> None:
        """Take the changes of a callback. An owner that is newer than the call is saved with the variable that holds it."""
        for variable in variables:
            if name := self._names.get(id(variable.owner)):
                self._changed.setdefault((name, variable.key), variable)
                is_log = variable.kind == "step" and isinstance(variable.owner, list) and len(variable.new) > len(variable.old)
                if decisive and variable.kind != "callback" and not is_log:
                    self._decisive.add((name, variable.key))

    def undo(self, arguments: Iterable[object]) -> None:
        """Let the same call find its first job again: take back the recipe, what decides loss and data, and replaced arguments."""
        replaced = {id(x) for x in arguments if x is not None}
        for variable in self._first.changes():
            if variable.kind == "recipe":
                variable.undo()
        for key, variable in self._changed.items():
            if key in self._decisive or id(variable.old) in replaced:
                variable.undo()

    def dump(self, extra: object = None) -> bytes:
        """Pickle the variables that allow it, the global generators and those of callbacks, and the caller's extra."""
        entries = {key: (x.name, x.kind, _mark(x.old), key in self._decisive, _present(x)) for key, x in self._changed.items()}
        own = {name: x.__getstate__() for name, x in self._generators.items()}
        try:
            return self._pickled((entries, [], Generators([]).get(), own, extra))
        except Exception:  # noqa: BLE001 - pickle raises all kinds
            lost = [entries.pop(key)[0] for key in list(entries) if not self._can_pickle((key, entries[key]))]
            return self._pickled((entries, lost, Generators([]).get(), own, extra))

    def restore(self, saved: bytes) -> tuple[list[str], Any]:
        """Load what dump has saved. Return the names of the variables that this call has too, and extra.

        A variable that does not have its first value has outlived the interrupted call, and stays.
        """
        unpickler = _Unpickler(io.BytesIO(saved))
        unpickler.objects = self._objects
        entries, lost, generators, own, extra = unpickler.load()
        if lost:
            warn(
                f"{lost[0]} could not be saved, so the callbacks continue with its initial value, and may decide differently "
                "than before the interruption; pass fresh=True to start over"
            )

        names = []
        for (owner, key), (name, kind, first, decisive, value) in entries.items():
            if (x := self._objects.get(owner)) is None:
                continue
            variable = Variable(name, kind, x, key, contents(x).get(key, ABSENT), value)
            if (owner, key) in self._restored or _mark(variable.old) == first:
                variable.set(value)
                self._restored.add((owner, key))
            elif variable.old is ABSENT:  # the script was edited
                continue

            self._changed.setdefault((owner, key), variable)
            self._decisive.update([(owner, key)] if decisive else ())
            names.append(name)
        if names or extra is not None:
            Generators([]).set(generators)
            for name in own.keys() & self._generators.keys():
                self._generators[name].__setstate__(own[name])
        return names, extra

    def _pickled(self, value: object) -> bytes:
        file = io.BytesIO()
        pickler = _Pickler(file)
        pickler.names = self._names
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            pickler.dump(value)
        return file.getvalue()

    def _can_pickle(self, value: object) -> bool:
        try:
            self._pickled(value)
        except Exception:  # noqa: BLE001 - as in dump
            return False
        return True


class _Pickler(pickle.Pickler):
    names: Mapping[int, str]

    def persistent_id(self, x: Any) -> str | None:
        return None if type(x) is tuple or x is ABSENT or x is ELEMENTS else self.names.get(id(x))


class _Unpickler(pickle.Unpickler):
    objects: Mapping[str, Any]

    def persistent_load(self, name: Any) -> Any:
        return self.objects[name]


def _present(variable: Variable) -> Any:
    return Elements.of(variable.owner, limit=float("inf")) if isinstance(variable.old, Elements) else variable.get()


def _mark(value: Any) -> object:
    """Return what is equal for the first values of a variable in two processes."""
    if isinstance(value, Elements):
        return checksum(value.values) if isinstance(value.values, Tensor) else getattr(value.values, "shape", None)
    if isinstance(value, tuple):
        return len(value)
    return repr(value) if isinstance(value, int | float | str) else type(value).__name__
