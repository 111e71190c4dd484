"""Applies a model to a DataFrame, by means of `lockstep predict`."""

import csv
import io
import os
import re
import shutil
import subprocess
import sys
import tempfile
import warnings
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from lockstep._connection import StrPath
from lockstep._errors import Error, InvalidJob
from lockstep._frames import DataFrame, is_frame, is_pandas, write_csv
from lockstep._spec import Encoder

F = TypeVar("F", bound=DataFrame)

_USAGE = 2  # the exit code of the program for bad input
_INTEGER = re.compile(r"0|-?[1-9]\d{0,17}")
_FLOAT = re.compile(r"-?((0|[1-9]\d{0,17})(\.\d+)?(e[-+]?\d+)?)|NaN|[-+]Inf")


def predict(model: StrPath, records: F, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> F:
    """Apply a model file to a DataFrame on this machine, and return a DataFrame of the same library.

    The columns are those of `lockstep predict --format csv`. Each prediction has the index of its record or, with polars,
    its number in the column row. A record that cannot be read has a text in the column error.

    Args:
        overrides: replaces fields of the model's job, as --set does: {"data.unknown": "zero"}.
        flags: those of the command, such as top=3 or keep=["id"].
    """
    if not is_frame(records):
        raise TypeError(f"records: expected a DataFrame of pandas or polars, got {type(records).__name__}")
    with tempfile.TemporaryDirectory(prefix="lockstep-") as scratch:
        file = Path(scratch, "records.csv")
        write_csv(records, file)
        settings = [f"--set={setting}" for setting in Encoder().overrides(overrides or {})]
        output = _run(["predict", f"--records={file}", "--format=csv", "--verbatim", *settings, *_flags(flags), "--", model], scratch)
        rows = _rows_by_line(file)
    return _frame(output, records, rows)  # type: ignore[no-any-return]


def _flags(flags: Mapping[str, Any]) -> Iterator[str]:
    for name, value in flags.items():
        flag = f"--{name.replace('_', '-')}"
        if value is True:
            yield flag
        elif isinstance(value, list | tuple):
            yield from (f"{flag}={item}" for item in value)
        elif value is not None and value is not False:
            yield f"{flag}={value}"


def _run(args: Sequence[StrPath], scratch: str) -> str:
    """Run the program, pass on its warnings, and return its output."""
    name = os.getenv("LOCKSTEP_PROGRAM") or "lockstep"
    if (program := shutil.which(name)) is None:
        raise Error(f"predict needs the program {name} on this machine; install it, or name its path in $LOCKSTEP_PROGRAM")
    done = subprocess.run([program, *args], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    said = done.stderr.decode(errors="replace").replace(scratch + os.sep, "")
    if done.returncode != 0:
        raise (InvalidJob if done.returncode == _USAGE else Error)(said.strip() or f"{program} ended with code {done.returncode}")
    for line in said.splitlines():
        if line.startswith("lockstep: warning: "):
            warnings.warn(line.removeprefix("lockstep: warning: "), stacklevel=3)
    return done.stdout.decode()


def _rows_by_line(file: Path) -> dict[int, int]:
    """Return the number of the row that begins in each line; a quoted cell may have several lines."""
    starts, quoted = [], False
    with file.open("rb") as lines:
        for number, line in enumerate(lines, 1):
            if not quoted:
                starts.append(number)
            quoted ^= line.count(b'"') % 2 == 1
    return {line: row for row, line in enumerate(starts[1:])}


def _frame(output: str, records: Any, rows: Mapping[int, int]) -> Any:
    names, *table = csv.reader(io.StringIO(output, newline=""))
    columns = {name: _typed([row[i] for row in table]) for i, name in enumerate(names) if (i, name) != (0, "line")}
    places = [rows[int(row[0])] for row in table] if names[0] == "line" else None  # a forecast is of no record
    if not is_pandas(records):
        return sys.modules["polars"].DataFrame(columns if places is None else {"row": places, **columns})
    pandas = sys.modules["pandas"]
    frame = pandas.DataFrame(columns, index=None if places is None else records.index[places])
    for name, dtype in records.dtypes.items():
        if dtype.kind == "M" and name in frame:
            frame[name] = pandas.to_datetime(frame[name])
    return frame


def _typed(cells: list[str]) -> list[Any]:
    """Return the values of a column. Unlike with read_csv, classes such as 007 and NA stay texts."""
    given = {cell for cell in cells if cell}
    if given <= {"True", "False"} or given <= {"true", "false"}:
        return [cell.lower() == "true" if cell else None for cell in cells]
    kind = int if all(map(_INTEGER.fullmatch, given)) else float if all(map(_FLOAT.fullmatch, given)) else str
    return [kind(cell) if cell else None for cell in cells]
