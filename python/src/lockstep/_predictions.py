"""Turns the CSV of `lockstep predict` into a DataFrame with proper types.

Times and kept columns retain the types of the input. A kept column that has the name of an output column gets the suffix _kept.
"""

import csv
import datetime
import io
import re
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from lockstep._frames import is_pandas

_INTEGER = re.compile(r"0|-?[1-9]\d{0,17}")
_FLOAT = re.compile(r"-?((0|[1-9]\d{0,17})(\.\d+)?(e[-+]?\d+)?)|NaN|[-+]Inf")
_TIME = re.compile(r"\d{4}-\d\d-\d\d([ T][\d:.]+(?P<zone>Z|[-+][\d:]+)?)?")

# Names of the columns whose type does not depend on their cells.
_TEXTS = re.compile(r"error|text|(.*_)?labels|(column|expected)(_\d)?")
_FLOATS = re.compile(r"(.*_)?(probability|value|quantile|mean|score|fraction)(_.*)?|(residual|distance)(_2)?|confidence|difference")
_CLASSES = re.compile(r"((?P<output>.*)_)?class(_\d+)?|tag|item|target|predicted")


def frame_of(output: str, records: Any, rows: Mapping[int, int], keep: Sequence[str], classes: Mapping[str, list[str]] | None = None) -> Any:
    """Return the predictions for records.

    rows has the number of the record that begins in each line of their file, and classes those of the model, as from classes_of.
    """
    names, *table = csv.reader(io.StringIO(output, newline=""))
    # The program adds "_kept" to a kept column if its CSV output already has that name. Remove that suffix here, because the
    # frame leaves out some CSV columns, such as "line". The loop below adds it back where the name is still taken.
    names = [name.removesuffix("_kept") if name not in keep and name.removesuffix("_kept") in keep else name for name in names]
    kept = {name: name for name in keep}  # the column of the records for each kept column of the result
    for name in keep:
        if names[0] in ("line", "record") and names[1:].count(name) > 1:  # the prediction has a column of that name too
            names[names.index(name, 1)] = f"{name}_kept"
            kept[f"{name}_kept"] = kept.pop(name, name)
    cells = {name: [row[i] or None for row in table] for i, name in enumerate(names) if (i, name) != (0, "line")}
    places = [rows[int(row[0])] for row in table] if names[0] == "line" else None  # a forecast is of no record
    if names[0] == "record" and "finish_reason" in names:  # a language model numbers its answers
        places = [int(row[0]) for row in table]
        del cells["record"]
    where = []  # the series and the time of a forecast
    if "step" in names and "step" not in kept:
        where = names[0 if places is None else names.index("error") + 1 : names.index("step")]
    sources = {name: _source(records, kept.get(name, name)) for name in (*kept, *where)}
    columns = {}
    for name, column in cells.items():
        if places is not None and not where and name in kept and kept[name] in records.columns:
            given = records[kept[name]]
            columns[name] = given.iloc[places].reset_index(drop=True) if is_pandas(records) else given.gather(places)
            continue
        if classes and name not in sources and (match := _CLASSES.fullmatch(name)) and (known := classes.get(match["output"], classes[""])):
            columns[name] = _class_column(column, known, is_pandas(records))
            continue
        source = sources.get(name)
        kind = _kind(name, {cell for cell in column if cell}, source, [name] == where[-1:])
        columns[name] = (_pandas if is_pandas(records) else _polars)(column, kind, source)
    if not is_pandas(records):
        return sys.modules["polars"].DataFrame(columns if places is None else {"row": places, **columns})
    frame = sys.modules["pandas"].DataFrame(columns)
    return frame if places is None else frame.set_axis(records.index[places])


def _source(records: Any, name: str) -> Any:
    """Return a column of the records without its missing values, or None if there are no others."""
    if not is_pandas(records):
        column = records[name].drop_nulls() if name in records.columns else []
    elif name in records.columns:
        column = records[name].dropna()
    else:
        level = name if name in records.index.names else None if name == "index" else ""
        column = records.index.get_level_values(level).dropna() if level in records.index.names else []
    return column if len(column) else None


def _kind(name: str, given: set[str], source: Any, is_time: bool) -> type:
    """Return the type of a column with these cells. Unlike with read_csv, classes such as 007 and NA stay texts."""
    sample = None if source is None else next(iter(source))
    if (isinstance(sample, datetime.date) or (is_time and given)) and all(map(_TIME.fullmatch, given)):
        return datetime.datetime
    if isinstance(sample, str) or (source is None and _TEXTS.fullmatch(name)):
        return str
    if (isinstance(sample, float) or (source is None and _FLOATS.fullmatch(name))) and all(map(_FLOAT.fullmatch, given)):
        return float
    if not given:
        return str
    if given <= {"True", "False"} or given <= {"true", "false"}:
        return bool
    return int if all(map(_INTEGER.fullmatch, given)) else float if all(map(_FLOAT.fullmatch, given)) else str


def _class_column(cells: list[str | None], classes: list[str], pandas: bool) -> Any:
    """Return a column of the type that holds all classes of the model. Numbers such as 401.10 are codes, and stay texts."""
    names = {*classes, *filter(None, cells)}
    kind = _kind("class", names, None, False)
    if kind is float and (len(set(map(float, names))) < len(names) or not all(_INTEGER.fullmatch(n) or repr(float(n)) == n for n in names)):
        kind = str
    if pandas and None in cells and kind in (int, bool):  # or a record with an error would turn the integers into floats
        return sys.modules["pandas"].Series(_values(cells, kind), dtype="Int64" if kind is int else "boolean")
    return (_pandas if pandas else _polars)(cells, kind, None)


def _values(cells: list[str | None], kind: type) -> list[Any]:
    return [None if cell is None else cell.lower() == "true" if kind is bool else kind(cell) for cell in cells]


def _pandas(cells: list[str | None], kind: type, source: Any) -> Any:
    pandas = sys.modules["pandas"]
    if kind is not datetime.datetime:
        return pandas.Series(_values(cells, kind), dtype=kind if kind in (str, float) else None)
    zoned = any((time := _TIME.fullmatch(cell or "")) and time["zone"] for cell in cells)  # the offset changes in summer
    times = pandas.to_datetime(pandas.Series(cells), format="ISO8601", utc=zoned)
    if source is None or source.dtype.kind != "M":
        return times
    return (times if zoned else times.dt.tz_localize(next(iter(source)).tzinfo)).astype(source.dtype)


def _polars(cells: list[str | None], kind: type, source: Any) -> Any:
    polars = sys.modules["polars"]
    if kind is not datetime.datetime:
        return polars.Series(_values(cells, kind), dtype=kind)
    dtype = source.dtype if source is not None and source.dtype.is_temporal() else None
    if dtype is None and all(len(cell) == len("2024-01-31") for cell in cells if cell):
        dtype = polars.Date
    times = polars.Series(cells, dtype=str).str.to_datetime(time_zone=getattr(dtype, "time_zone", None))
    return times if dtype is None else times.cast(dtype)
