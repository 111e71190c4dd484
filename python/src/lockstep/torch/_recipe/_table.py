"""Writes the rates of all steps as the schedule table, whose size must fit a job file."""

import json
from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from lockstep._errors import InvalidJob
from lockstep._warnings import warn

Curve = NDArray[np.float64]  # (steps, 1) factors of at most 1, or (steps, 2) with the momentum

_MAX_BYTES = 64 << 10  # half of what a job file may have besides its layers
_MAX_POINTS = _MAX_BYTES // 8
_TOLERANCES = (1e-6, 1e-5, 1e-4, 1e-3, 1e-2)  # relative; the first that fits is taken
_HARMLESS = 1e-4
_TINY = 1e-3  # smaller factors have the absolute tolerance of this one
_PERIODS = 16  # that are tried


def same(a: Curve, b: Curve) -> bool:
    """Report whether two curves differ only by rounding."""
    return a.shape == b.shape and np.allclose(a, b, rtol=1e-8, atol=1e-11)


def tables(curves: Sequence[Curve]) -> list[dict[str, Any]]:
    """Return a schedule for each curve. It leaves out the steps that interpolation or repetition gives."""
    periods = [_period(curve) for curve in curves]
    for tolerance in _TOLERANCES:
        found = [_table(period, len(curve), tolerance) for period, curve in zip(periods, curves, strict=True)]
        if all(found) and len(json.dumps(found)) <= _MAX_BYTES:
            if tolerance > _HARMLESS:
                warn(
                    f"scheduler: its learning rates are approximated within {100 * tolerance:g} %, because the exact schedule "
                    "is too large to store in a job"
                )
            return found
    raise InvalidJob(
        "scheduler: its learning rates are too irregular to store in a job; change the rate less often, for example once per "
        "epoch"
    )


def _period(curve: Curve) -> Curve:
    """Return the beginning of a curve that the rest repeats."""
    at_start = np.isclose(curve, curve[0], rtol=1e-10, atol=1e-13).all(axis=1)
    returns = np.flatnonzero(at_start[1:] & ~at_start[:-1])[:_PERIODS] + 1
    return next((curve[:n] for n in returns if same(curve, curve[np.arange(len(curve)) % n])), curve)


def _table(curve: Curve, length: int, tolerance: float) -> dict[str, Any]:
    """Return a schedule, or nothing if it needs too many points. This is the algorithm of Douglas and Peucker."""
    allowed = tolerance * np.maximum(curve, _TINY)
    points, spans = {0, len(curve) - 1}, [(0, len(curve) - 1)]
    while spans:
        a, b = spans.pop()
        error = np.abs(np.linspace(curve[a], curve[b], b - a + 1) - curve[a : b + 1])
        if (error > allowed[a : b + 1]).any():
            margin = max((b - a) // 16, 1)  # keeps the time from growing with the square of the steps
            worst = a + margin + int(error[margin:-margin].max(axis=1).argmax())
            points.add(worst)
            spans += [(a, worst), (worst, b)]
        if len(points) > _MAX_POINTS:
            return {}
    at = sorted(points)
    columns = {name: [float(f"{x:.8g}") for x in column] for name, column in zip(("factors", "momentum"), curve[at].T, strict=False)}
    return {"table": columns | ({"at": at} if len(at) < len(curve) else {}) | ({"length": length} if length > len(curve) else {})}
