"""Applies a model to a DataFrame, by means of `lockstep predict`."""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

from lockstep._connection import StrPath
from lockstep._errors import Error, InvalidJob
from lockstep._frames import DataFrame, is_frame, is_pandas, write_csv
from lockstep._model import stored_durations
from lockstep._predictions import frame_of
from lockstep._spec import Encoder
from lockstep._warnings import warn

F = TypeVar("F", bound=DataFrame)

_USAGE = 2  # the exit code of the program for bad input
_MESSAGE = re.compile(r"^lockstep: (?:warning|note): (.*(?:\n[ \t].*)*)", re.MULTILINE)  # with its indented lines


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
    given: Any = records
    given = given if is_pandas(given) else given.lazy().collect()
    with tempfile.TemporaryDirectory(prefix="lockstep-") as scratch:
        file = Path(scratch, "records.csv")
        write_csv(stored_durations(given, model, overrides or {}), file)
        settings = [f"--set={setting}" for setting in Encoder().overrides(overrides or {})]
        output = _run(["predict", f"--records={file}", "--format=csv", "--verbatim", *settings, *_flags(flags), "--", model], scratch)
        rows = _rows_by_line(file)
    keep = flags.get("keep") or []
    return frame_of(output, given, rows, keep.split(",") if isinstance(keep, str) else keep)  # type: ignore[no-any-return]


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
    for message in _MESSAGE.findall(said):
        warn(message)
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
