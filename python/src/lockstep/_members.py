"""Gives a model the members of the dicts and structs in a DataFrame, as columns such as customer.age."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any

from lockstep._frames import holds_objects, is_pandas
from lockstep._metadata import input_columns, key_columns
from lockstep._warnings import warn

_ABSENT = object()


def with_members(frame: Any, metadata: Mapping[str, str], keep: Sequence[str]) -> Any:
    """Return the frame with a column for each member that the model reads, or that is kept."""
    inputs, added = input_columns(metadata), {}
    for path in dict.fromkeys([*inputs, *key_columns(metadata), *keep]):
        name = next((parent for parent in _parents(path) if parent in frame.columns), None)
        if name is None or path in frame.columns:
            continue
        column = frame[name]
        if not holds_objects(column) and not (column.isna() if is_pandas(frame) else column.is_null()).all():
            continue
        values = [_member(value, path[len(name) + 1 :]) for value in column.to_list()]
        if all(value is _ABSENT for value in values):
            if path not in inputs:
                continue
            warn(f"no record has the nested field {path!r}, so that column is treated as missing values")
        added[path] = [None if value is _ABSENT else value for value in values]
    if not added:
        return frame
    if not is_pandas(frame):
        return frame.with_columns(sys.modules["polars"].Series(path, values) for path, values in added.items())
    pandas = sys.modules["pandas"]
    return pandas.concat([frame, pandas.DataFrame(added, index=frame.index, dtype=object)], axis=1)


def _parents(path: str) -> list[str]:
    """Return a.b and a for a.b.c."""
    return [path[:end] for end in reversed(range(len(path))) if path[end] == "."]


def _member(value: object, path: str) -> object:
    if not isinstance(value, dict):
        return None
    members = {str(key): member for key, member in value.items()}
    if path in members:
        return members[path]
    return next((_member(members[key], path[len(key) + 1 :]) for key in _parents(path) if key in members), _ABSENT)
