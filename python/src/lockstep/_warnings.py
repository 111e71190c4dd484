"""Passes the warnings of the program and of the cluster on as Python warnings."""

import inspect
import warnings

from lockstep._remedy import spell
from lockstep._text import escape

_INNER_PACKAGES = (__package__, "contextlib", "lightning", "pytorch_lightning")  # whose frames lie between the user's call and a warning


def warn(message: str) -> None:
    """Warn at the line that called this package, so that filters by module and line apply to the user's code."""
    level, frame = 1, inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").partition(".")[0] in _INNER_PACKAGES:
        level, frame = level + 1, frame.f_back
    lines = spell(message).split("\n ")  # a warning may continue on indented lines
    warnings.warn("\n ".join(map(escape, lines)), stacklevel=level)
