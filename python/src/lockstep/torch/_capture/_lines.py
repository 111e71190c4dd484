"""Finds the lines of the user's source, for messages."""

import contextlib
import inspect
import linecache
import os
import sys
import sysconfig
import traceback
from collections.abc import Callable, Iterable, Iterator
from itertools import takewhile
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import torch

Call = tuple[CodeType, int]  # a running function, and its line

LIBRARIES = (f"{Path(torch.__file__).parent}{os.sep}", f"{Path(__file__).parents[1]}{os.sep}", contextlib.__file__)
INSTALLED = (sysconfig.get_path("stdlib"), sysconfig.get_path("purelib"))


def is_users(code: CodeType) -> bool:
    return not code.co_filename.startswith((*LIBRARIES, "<frozen"))


def is_own(code: CodeType) -> bool:
    """Like is_users, but without the code of Python and of any installed package."""
    return is_users(code) and not code.co_filename.startswith(INSTALLED)


def run_step(function: Callable[..., Any], *args: Any) -> Any:
    """Call a function. The callers of this one are not part of the step."""
    return function(*args)


def users_frames(frames: Iterable[tuple[FrameType, int]]) -> Iterator[tuple[FrameType, int]]:
    """Yield the frames within the step that belong neither to torch nor to this package. They begin with the innermost."""
    for frame, number in takewhile(lambda entry: entry[0].f_code is not run_step.__code__, frames):
        if not frame.f_code.co_filename.startswith(LIBRARIES):
            yield frame, number


def running_frames() -> Iterator[tuple[FrameType, int]]:
    return users_frames(traceback.walk_stack(inspect.currentframe()))


def stack() -> tuple[Call, ...]:
    return tuple((frame.f_code, number) for frame, number in running_frames())


def own_stack() -> tuple[Call, ...]:
    """Like stack, but without the calls in installed packages, unless the script itself is installed."""
    calls = stack()
    return tuple(call for call in calls if not call[0].co_filename.startswith(INSTALLED)) or calls


def innermost(frames: Iterable[tuple[FrameType, int]]) -> Call | None:
    return next(((frame.f_code, number) for frame, number in frames), None)


def quote(call: Call | None) -> str:
    """Return the end of a message, which shows a line."""
    if call is None:
        return ""
    file, number = call[0].co_filename, call[1]
    return f"\n  at {file}:{number}: {linecache.getline(file, number).strip()}"


def present_line() -> str:
    return quote(innermost(running_frames()))


def line_of(error: Exception) -> str:
    return quote(innermost(users_frames(reversed(list(traceback.walk_tb(error.__traceback__))))))


def lines_that_change(state: Callable[[], object], run: Callable[[], object]) -> list[tuple[Call, ...]]:
    """Call run, and return the stack of each line after which state gives another value. It is slow."""
    before, found = state(), list[tuple[Call, ...]]()
    last: tuple[Call, ...] = ()

    def watch(frame: FrameType, event: str, _: object) -> Any:
        nonlocal before, last
        is_standard = frame.f_globals.get("__name__", "").partition(".")[0] in sys.stdlib_module_names
        if is_standard or frame.f_code.co_filename.startswith(LIBRARIES):
            return None
        if (now := state()) != before:
            before = now
            found.append(last)

        running = frame.f_back if event == "return" else frame
        last = tuple((caller.f_code, number) for caller, number in users_frames(traceback.walk_stack(running))) if running else ()
        return watch

    previous = sys.gettrace()
    sys.settrace(watch)
    try:
        run()
    finally:
        sys.settrace(previous)
    return found
