"""Finds out which steps of a training a trial call stands for.

A training has too many steps to try each of them. So a trial gives the user's code a Number in place of each counter, such as
batch_idx. A Number knows its value in every step, and so does the result of any arithmetic on it. To act on that value, the code
must ask for it, as `if batch_idx % 4 == 0` asks for a truth value. All steps with the same answers run the same code, so one trial
covers them. A step that ignores its counters needs one trial, and a step that logs every hundredth batch needs two.

A Number is not a subclass of int, because Python would then read its value without asking, as in `weights[step]`.
"""

import ast
import json
import math
import mmap
import operator
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import islice, repeat
from types import FrameType
from typing import Any

import numpy as np
from torch.overrides import TorchFunctionMode

from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._lines import Call, own_stack, quote
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._private import tree_map_only

_MAX_BATCHES = 1 << 21  # of a longer training, the first ones and the last one are covered
_FEW = 8  # answers to one question, which are all tried even if the source shows that they are only logged


class Coverage:
    """The batches of a training that no trial has covered yet. The forked processes of the trials share this memory."""

    def __init__(self, batches: int) -> None:
        self._batches = np.append(np.arange(min(batches - 1, _MAX_BATCHES)), batches - 1)
        self._is_covered = np.frombuffer(mmap.mmap(-1, len(self._batches)), bool)

    def untried(self) -> Any:
        return self._batches[~self._is_covered]

    def add(self, batches: Any) -> None:
        self._is_covered[np.searchsorted(self._batches, batches)] = True


class Questions:
    """Records what one call of the step asks of its counters. The source shows whether a line that asks only logs."""

    def __init__(self, present: int, batches: Any, source: Source) -> None:
        self._present, self._source = present, source
        self._is_recording = False
        self.counter = Number(self, present, iter)
        """The number of the present batch."""
        self.alike = batches
        """The batches that would have given the same answers so far."""
        self.line = ""
        """The last line that has told batches apart."""
        self.askers: list[tuple[Call, ...]] = []
        """The user's calls that were running at each question, without repetitions."""

    @contextmanager
    def recording(self) -> Iterator[None]:
        with replaced(self, "_is_recording", True):
            yield

    def answer(self, number: Number, convert: Callable[[Any], Any] | None = None, *, is_text: bool = False) -> Any:
        """Return the present value of a Number, or its converted value, and forget the batches that have another."""
        number = lazily(convert, number) if convert else number
        if not self._is_recording:
            return number.present

        calls = own_stack()
        if calls and calls not in self.askers:
            self.askers.append(calls)

        is_truth = type(number.present) is bool
        if is_truth or _are_few(number.values(self.alike.data)) or (not is_text and self._source.value_reaches_loss(calls)):
            agrees = map(operator.eq, number.values(self.alike.data), repeat(number.present))
            self.narrow(np.fromiter(agrees, bool), quote(next(iter(calls), None)))
        else:  # the value is only logged, but the source cannot show everything, so the first batch gets a trial of its own
            self.narrow(self.alike != 0, self.line)
        return number.present

    def hash(self, number: Number, frame: FrameType) -> int:
        """Return the hash of a Number. If a frame evaluates `number in {10, 20}`, the question is only whether the set has it."""
        keys = self._searched(frame) if self._is_recording else None
        if keys is None:
            return hash(self.answer(number))

        self.answer(number, keys.__contains__)
        return hash(number.present)

    def _searched(self, frame: FrameType) -> frozenset[Any] | None:
        """Return the set or the keys of the dict in which a frame is looking for a value, if they are all numbers."""
        function = self._source.definition(frame.f_code)
        position = next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))
        for node in ast.walk(function) if function else ():
            match node:
                case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[searched]) if _position_of(node) == position:
                    # The frame has its operands on a stack that Python does not show. Only a forked process gets here.
                    keys = eval(compile(ast.Expression(searched), frame.f_code.co_filename, "eval"), frame.f_globals | dict(frame.f_locals))
                    is_plain = type(keys) in (set, frozenset, dict) and all(type(key) in (int, float) for key in keys)
                    return frozenset(keys) if is_plain else None
        return None

    def narrow(self, keep: Any, line: str) -> None:
        """Keep the present batch, and those for which a mask is true."""
        alike = self.alike[keep | (self.alike == self._present)]
        if len(alike) < len(self.alike):
            self.alike, self.line = alike, line


class Number:
    """Stands in for an int or a float. values returns what it would be in each of some batches."""

    __slots__ = ("present", "questions", "values")

    def __init__(self, questions: Questions, present: Any, values: Callable[[Iterable[int]], Iterable[Any]]) -> None:
        self.questions, self.present, self.values = questions, present, values

    def __getattribute__(self, name: str) -> Any:
        return type(self.present) if name == "__class__" else object.__getattribute__(self, name)  # isinstance reads it

    def __getattr__(self, name: str) -> Any:
        getattr(self.present, name)  # a search for an attribute that numbers lack is not a question
        return getattr(_plain(self), name)

    def __bool__(self) -> bool:
        return self.questions.answer(self, bool)

    def __int__(self) -> int:
        return self.questions.answer(self, int)

    def __index__(self) -> int:
        return self.questions.answer(self, operator.index)

    def __float__(self) -> float:
        return self.questions.answer(self, float)

    def __hash__(self) -> int:
        return self.questions.hash(self, sys._getframe(1))

    def __format__(self, spec: str) -> str:
        return format(self.questions.answer(self, is_text=True), spec)

    def __repr__(self) -> str:
        return format(self)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> Any:
        return np.array(_plain(self), dtype)

    def __reduce_ex__(self, _: object) -> Any:
        return type(self.present), (_plain(self),)

    @classmethod
    def __torch_function__(cls, function: Callable[..., Any], _: object, args: tuple[Any, ...] = (), options: Any = None) -> Any:
        args, options = tree_map_only(Number, _plain, (args, options or {}))
        return function(*args, **options)


def lazily(function: Callable[..., Any], *operands: Any) -> Any:
    """Apply a function to numbers. If one of them is a Number, so is the result, and no value has been asked for."""
    numbers = [x for x in operands if type(x) is Number]
    if not numbers or not all(isinstance(x, int | float | np.number) for x in operands):
        return function(*map(_plain, operands))

    def values(batches: Iterable[int]) -> Iterable[Any]:
        return map(function, *(x.values(batches) if type(x) is Number else repeat(x) for x in operands))  # noqa: B912 - repeat is endless

    return Number(numbers[0].questions, function(*(x.present if type(x) is Number else x for x in operands)), values)


def _add_arithmetic() -> None:
    def method(function: Callable[..., Any], *, reflected: bool = False) -> Callable[..., Any]:
        return lambda *operands: lazily(function, *(reversed(operands) if reflected else operands))

    for name in ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow", "and", "or", "xor", "lshift", "rshift"):
        setattr(Number, f"__{name}__", method(getattr(operator, f"__{name}__")))
        setattr(Number, f"__r{name}__", method(getattr(operator, f"__{name}__"), reflected=True))
    for name in ("eq", "ne", "lt", "le", "gt", "ge", "neg", "pos", "abs"):
        setattr(Number, f"__{name}__", method(getattr(operator, name)))
    for function in (round, math.floor, math.ceil, math.trunc):
        setattr(Number, f"__{function.__name__}__", method(function))
    setattr(Number, "__divmod__", lambda a, b: (a // b, a % b))  # noqa: B010 - like the others


_add_arithmetic()


class _PlainArguments(TorchFunctionMode):
    def __torch_function__(self, *arguments: Any) -> Any:
        return Number.__torch_function__(*arguments)


@contextmanager
def accepting_numbers() -> Iterator[None]:
    """Let json and functions such as torch.tensor, which insist on Python's own numbers, take a Number."""
    default = json.JSONEncoder.default

    def encode(encoder: json.JSONEncoder, x: Any) -> Any:
        return x.questions.answer(x, is_text=True) if type(x) is Number else default(encoder, x)

    with _PlainArguments(), replaced(json.JSONEncoder, "default", encode):
        yield


def _plain(x: Any) -> Any:
    return x.questions.answer(x) if type(x) is Number else x


def _position_of(node: ast.expr) -> tuple[int | None, ...]:
    """Return a position as co_positions has it."""
    return node.lineno, node.end_lineno, node.col_offset, node.end_col_offset


def _are_few(values: Iterable[Any]) -> bool:
    seen = set()
    for value in values:
        seen.add(value)
        if len(seen) > _FEW:
            return False
    return True
