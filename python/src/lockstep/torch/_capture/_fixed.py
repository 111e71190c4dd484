"""Keeps the size of the batch a symbol in code that would make it a number.

A capture stops at the call that fixes the size, and is repeated with the next of these remedies:

1. len(x) is x.size(0) in the file of that call.
2. The number becomes the symbol in shapes, as in x.view(32, -1).
3. The call is pinned: it gets copies of its arguments with fixed shapes. What follows is a function of the whole batch.

None changes a result at the captured size. The last two are only for jobs in which all batches have that size.
"""

from collections.abc import Callable, Iterable
from contextlib import ExitStack
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._private import at, free_unbacked_symbols, is_variable, tree_leaves, tree_map

_RESHAPES = {"view", "reshape"}
_CREATORS = {"zeros", "ones", "empty", "full", "rand", "randn", "randint", "expand", "repeat", "new_zeros", "new_ones", "new_full"}
_MAX_PINS = 16  # each costs a capture


class Repeat(Exception):
    """The capture must be repeated."""


def batch_axes(x: Tensor) -> list[int]:
    return [axis for axis, length in enumerate(x.shape) if is_variable(length)]


def _resized(x: Tensor, shape: Iterable[int]) -> Tensor:
    """Exchange symbols in a shape for their values, or back. Unlike a view, it does not tell PyTorch that they are equal."""
    for axis, length in enumerate(shape):
        if is_variable(length) != is_variable(x.shape[axis]):
            x = x.index_select(axis, torch.arange(length))
    return x


class Remedies(ExitStack):
    """The remedies so far, for a batch of some records. fixed means that the job has no other size."""

    def __init__(self, records: int, fixed: bool) -> None:
        super().__init__()
        self._records, self._fixed = records, fixed
        self.has_symbol = records > 1
        self.replaces = False
        self.pins: set[int] = set()  # the numbers of calls

    def replace_len(self, names: dict[str, Any]) -> None:
        """Raise Repeat if it can hide the built-in len, which returns only plain numbers, in the global names of a file."""
        if "len" not in names:
            names["len"] = lambda x: x.size(0) if isinstance(x, Tensor) and x.dim() else len(x)
            self.callback(names.pop, "len")
            raise Repeat

    def escalate(self, call: int) -> None:
        """Raise Repeat if a remedy is left for a call that has fixed the size."""
        if self._fixed and call not in self.pins and len(self.pins) < _MAX_PINS:
            self.pins |= {call} if self.replaces else set()
            self.replaces = True
            raise Repeat

    def pinned(self, call: Callable[..., Any], args: tuple[Any, ...], options: dict[str, Any], overwrites: bool) -> Any:
        """Return call(args, options) for fixed shapes. overwrites means that it changes its first argument."""

        def number(n: Any) -> Any:
            return at(n, self._records) if is_variable(n) and not free_unbacked_symbols(n) else n

        copies, options = tree_map(lambda x: _resized(x, map(number, x.shape)) if isinstance(x, Tensor) else number(x), (args, options))
        result = call(copies, options)
        if overwrites and copies[0] is not args[0]:
            return args[0].copy_(_resized(copies[0], args[0].shape))
        return result

    def with_symbol(self, function: Callable[..., Any], args: tuple[Any, ...], symbol: int) -> tuple[Any, ...]:
        """Return the arguments of a call, with the symbol where a shape has the size of the batch."""
        name = getattr(function, "__name__", "")
        if not self.replaces or not args or name not in _RESHAPES | _CREATORS:
            return args
        listed = next((i for i, x in enumerate(args) if isinstance(x, tuple | list)), None)
        first = int(isinstance(args[0], Tensor))
        shape = list(args[first:] if listed is None else args[listed])
        if not all(isinstance(n, int) for n in tree_leaves(shape)):
            return args
        places = [axis for axis, n in enumerate(shape) if n == self._records]
        if name in _RESHAPES:
            axes = [] if free_unbacked_symbols(args[0]) else batch_axes(args[0])
            same = [axis for axis in axes if axis < len(shape) and shape[axis] % self._records == 0]
            places = same + places if len(axes) == 1 and shape[axes[0] : axes[0] + 1] != [-1] else []
        if not places:
            return args
        shape[places[0]] = shape[places[0]] // self._records * symbol
        return (*args[:first], *shape) if listed is None else (*args[:listed], shape, *args[listed + 1 :])
