"""Writes DataFrames of pandas and polars as CSV, without importing either."""

import json
import sys
from pathlib import Path
from typing import Any, Protocol

from lockstep._errors import InvalidJob


class DataFrame(Protocol):
    """A DataFrame of pandas or polars."""

    @property
    def columns(self) -> Any: ...


def _is(value: object, module: str, name: str) -> bool:
    return module in sys.modules and isinstance(value, getattr(sys.modules[module], name))


def is_frame(value: object) -> bool:
    return _is(value, "pandas", "DataFrame") or _is(value, "polars", "DataFrame") or _is(value, "polars", "LazyFrame")


def write_csv(frame: Any, path: Path) -> None:
    """Write a frame. Each float gets the shortest text that reads back to the same bits; lists and sets become JSON."""
    if _is(frame, "pandas", "DataFrame"):
        _write_pandas(frame, path)
    else:
        _write_polars(frame.lazy().collect(), path)


def _write_pandas(frame: Any, path: Path) -> None:
    if frame.columns.nlevels > 1 or not frame.columns.is_unique:
        raise InvalidJob("each column of a DataFrame needs one name of its own; flatten or rename the columns")
    if frame.columns.dtype.kind in "iuf":  # the header would pass for a row
        raise InvalidJob("the columns of a DataFrame need names, not numbers; `frame.add_prefix('c')` gives them some")
    named = [name for name in frame.index.names if name is not None and name not in frame.columns]
    if named:
        frame = frame.reset_index(named)
    elif frame.index.dtype.kind == "M" and frame.index.name is None:  # times
        frame = frame.reset_index()
    frame = frame.copy(deep=False)
    for name, dtype in frame.dtypes.items():
        if dtype.kind == "O" and any(map(_is_nested, frame[name])):
            frame[name] = [_cell(value) for value in frame[name]]
    frame.to_csv(path, index=False, lineterminator="\n")


def _write_polars(frame: Any, path: Path) -> None:
    polars = sys.modules["polars"]
    nested = [polars.Series(c.name, [_cell(v) for v in c.to_list()], polars.String) for c in frame if c.dtype.is_nested()]
    frame.with_columns(nested).write_csv(path)


def _is_nested(value: object) -> bool:
    return isinstance(value, list | tuple | dict | set | frozenset) or _is(value, "numpy", "ndarray")


def _cell(value: object) -> object:
    return json.dumps(value, ensure_ascii=False, default=_plain) if _is_nested(value) else value


def _plain(value: Any) -> object:
    if isinstance(value, set | frozenset):  # their order changes from one process to the next
        return sorted(value, key=str)
    return value.tolist() if hasattr(value, "tolist") else str(value)
