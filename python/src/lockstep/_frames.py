"""Writes DataFrames of pandas and polars as CSV or JSON Lines, without importing either."""

import csv
import datetime
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

from lockstep._errors import InvalidJob

# A categorical column of more texts than this is left to the cluster, which may give it an embedding.
_MAX_TEXT_CATEGORIES = 100

# The module csv formats the cells of these pandas types as DataFrame.to_csv does, in less than half of the time.
_PLAIN_TYPES = ("bool", "int64", "float64", "str", "string")
_CHUNK = 100_000  # cells that are converted to Python objects at once

_FIELD = re.compile(r'(?:((?:"[^"]*")+)|([^,\n]*))([,\n])')  # of CSV: quoted or plain, and what ends it


class DataFrame(Protocol):
    """A DataFrame of pandas or polars."""

    @property
    def columns(self) -> Any: ...


def _is(value: object, module: str, name: str) -> bool:
    return module in sys.modules and isinstance(value, getattr(sys.modules[module], name))


def is_pandas(value: object) -> bool:
    return _is(value, "pandas", "DataFrame")


def is_frame(value: object) -> bool:
    return is_pandas(value) or _is(value, "polars", "DataFrame") or _is(value, "polars", "LazyFrame")


def collected(frame: Any) -> Any:
    """Return frame, or the rows of a LazyFrame."""
    return frame if is_pandas(frame) else frame.lazy().collect()


def holds_objects(column: Any) -> bool:
    """Report whether a column has dicts or structs."""
    if _is(column, "polars", "Series"):
        return bool(column.dtype == sys.modules["polars"].Struct)
    return column.dtype.kind == "O" and any(isinstance(value, dict) for value in column)


def write_table(frame: Any, path: Path) -> list[str]:
    """Like write_csv, but a frame with objects becomes JSON Lines, whose reader makes columns of the members as the job asks.

    The program recognizes that format whatever the file is called.
    """
    categories = write_csv(frame := collected(frame), path)
    if objects := {str(name) for name in frame.columns if holds_objects(frame[name])}:
        rows = _csv_rows(path.read_bytes().decode())
        names = next(rows)
        with path.open("w", encoding="utf-8") as file:
            for row in rows:
                record = {name: _object(cell) if name in objects else cell for name, cell in zip(names, row, strict=True)}
                print(json.dumps(record, ensure_ascii=False), file=file)
    return categories


def _csv_rows(text: str) -> Iterator[list[str]]:
    """Yield the rows that write_csv wrote. The module csv limits the length of a cell, for the whole process."""
    row = []
    for field in _FIELD.finditer(text):
        row.append(field[1][1:-1].replace('""', '"') if field[1] else field[2])
        if field[3] == "\n":
            yield row
            row = []


def _object(cell: str) -> object:
    """Return the object that a cell holds, without the numbers that JSON lacks, or else the cell."""
    try:
        return json.loads(cell, parse_constant=lambda word: None if word == "NaN" else word) if cell.startswith("{") else cell
    except ValueError:
        return cell


def write_csv(frame: Any, path: Path) -> list[str]:
    """Write a frame, and return the names of its categorical columns.

    Each float gets the shortest text that reads back to the same bits. Durations become seconds, and lists and sets JSON.
    """
    if is_pandas(frame):
        return _write_pandas(frame, path)
    return _write_polars(collected(frame), path)


def _write_pandas(frame: Any, path: Path) -> list[str]:
    if frame.columns.nlevels > 1 or not frame.columns.is_unique:
        raise InvalidJob(
            "the DataFrame has duplicate or multi-level column names; flatten or rename the columns, so that each has a unique "
            "name"
        )
    if frame.columns.dtype.kind in "iuf":  # the header would pass for a row
        raise InvalidJob("the columns of a DataFrame need names, not numbers; `frame.add_prefix('c')` turns the numbers into names")
    named = [name for name in frame.index.names if name is not None and name not in frame.columns]
    if named:
        frame = frame.reset_index(named)
    elif frame.index.dtype.kind == "M" and frame.index.name is None:  # times
        frame = frame.reset_index()
    if len(frame.columns) and all(isinstance(name, str) and dtype.name in _PLAIN_TYPES for name, dtype in frame.dtypes.items()):
        _write_plain(frame, path)
        return []
    frame = frame.copy(deep=False)
    categories = []
    for name, dtype in frame.dtypes.items():
        if str(dtype).startswith(("category", "dictionary")):  # the latter is of Arrow
            if _is_category(frame[name].dropna().unique().tolist()):
                categories.append(str(name))
        elif dtype.kind == "m":
            frame[name] = frame[name].dt.total_seconds()
        elif dtype.kind not in "biufMOU":
            raise _unsupported(name, dtype)
        elif dtype.kind == "O":
            if unknown := [value for value in frame[name] if isinstance(value, bytes | complex)]:
                raise _unsupported(name, type(unknown[0]).__name__)
            if any(_cell(value) is not value for value in frame[name]):
                frame[name] = [_cell(value) for value in frame[name]]
    frame.to_csv(path, index=False, lineterminator="\n")
    return categories


def _write_plain(frame: Any, path: Path) -> None:
    """Write a pandas frame whose columns all have one of _PLAIN_TYPES."""
    rows, isna = max(_CHUNK // len(frame.columns), 1), sys.modules["pandas"].isna
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(frame.columns)
        for start in range(0, len(frame), rows):
            cells = frame.iloc[start : start + rows].to_numpy(dtype=object, copy=True)
            cells[isna(cells)] = ""
            writer.writerows(cells.tolist())


def _write_polars(frame: Any, path: Path) -> list[str]:
    polars = sys.modules["polars"]
    categories, converted = [], []
    for column in frame:
        dtype = column.dtype
        if dtype in (polars.Categorical, polars.Enum):
            if _is_category(column.drop_nulls().unique().to_list()):
                categories.append(column.name)
        elif dtype == polars.Duration:
            converted.append(column.cast(polars.Int64) / {"ms": 1e3, "us": 1e6, "ns": 1e9}[dtype.time_unit])
        elif dtype.is_nested():
            converted.append(polars.Series(column.name, [_cell(value) for value in column.to_list()], polars.String))
        elif not (dtype.is_numeric() or dtype.is_temporal() or dtype in (polars.Boolean, polars.String, polars.Null)):
            raise _unsupported(column.name, dtype)
    frame.with_columns(converted).write_csv(path)
    return categories


def _is_category(values: list[object]) -> bool:
    return len(values) <= _MAX_TEXT_CATEGORIES or not isinstance(values[0], str) or all(str(v).isdigit() for v in values)


def _unsupported(name: object, dtype: object) -> InvalidJob:
    return InvalidJob(f"the column {name!r} of a DataFrame holds {dtype}, which lockstep does not support; convert it to numbers or text, or drop it")


def _is_nested(value: object) -> bool:
    return isinstance(value, list | tuple | dict | set | frozenset) or _is(value, "numpy", "ndarray")


def _cell(value: object) -> object:
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    return json.dumps(value, ensure_ascii=False, default=_plain) if _is_nested(value) else value


def _plain(value: Any) -> object:
    if isinstance(value, set | frozenset):  # their order changes from one process to the next
        return sorted(value, key=str)
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    return value.tolist() if hasattr(value, "tolist") else str(value)
