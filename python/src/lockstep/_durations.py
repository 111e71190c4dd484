"""Gives a model the durations of a DataFrame as the release that trained it read them."""

import json
import re
import sys
from collections.abc import Mapping
from typing import Any

from lockstep._frames import is_pandas
from lockstep._metadata import column_types
from lockstep._warnings import warn

_LAST_EDITION_OF_FIRST_RULES = 5
_LAST_EDITION_OF_SECOND_RULES = 6


def stored_durations(frame: Any, metadata: Mapping[str, str], overrides: Mapping[str, Any]) -> Any:
    """Return the frame for a model. One with data.rules: 1 does not read seconds, but the integers or the texts that a file has."""
    pandas = is_pandas(frame)
    names = [name for name, dtype in frame.dtypes.items() if dtype.kind == "m"] if pandas else [c.name for c in frame if c.dtype == sys.modules["polars"].Duration]
    if not names or not metadata or overrides.get("data.rules", _rules(metadata)) != 1:
        return frame
    types = column_types(metadata)
    frame = frame.copy(deep=False) if pandas else frame
    for name in (name for name in names if name in types):
        column = frame[name]
        if pandas and types[name] != "number":  # the client of that release sent texts
            frame[name] = column.astype(str).where(column.notna())
            continue
        if pandas:
            frame[name] = column.fillna(sys.modules["pandas"].Timedelta(0)).astype("int64").astype("Int64").where(column.notna())
        else:
            frame = frame.with_columns(column.to_physical())
        warn(
            f"column {name!r}: this model expects durations in the unit of its training data, as models from lockstep 0.3 do. "
            "Check that the training data also used this column's unit, "
            f"{column.dt.unit if pandas else column.dtype.time_unit}. To avoid the problem, train the model again; new models "
            "always convert durations to seconds"
        )
    return frame


def _rules(metadata: Mapping[str, str]) -> int:
    """Return the version of a model file, as Stored in internal/base/rules does."""
    if stated := re.search(r"^data: .*[{ ]rules: (\d+)[,}]", metadata.get("lockstep.job", ""), re.MULTILINE):
        return int(stated[1])
    edition = json.loads(metadata.get("lockstep.provenance", "{}")).get("edition", 0)
    return 1 if 0 < edition <= _LAST_EDITION_OF_FIRST_RULES else 3 if edition > _LAST_EDITION_OF_SECOND_RULES else 2
