"""Applies a model to a DataFrame or to images, by means of `lockstep predict`."""

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, overload

from lockstep._connection import StrPath
from lockstep._durations import stored_durations
from lockstep._frames import DataFrame, collected, is_frame, is_pandas, write_csv
from lockstep._image_records import Images, predict_files, predict_images
from lockstep._images import image_names, with_absolute_paths
from lockstep._members import with_members
from lockstep._metadata import classes_of, column_types, forecasts, read_metadata, reads_images
from lockstep._pipe import Reply, call
from lockstep._predictions import frame_of
from lockstep._program import as_flags
from lockstep._scratch import scratch
from lockstep._spec import Encoder
from lockstep._warnings import warn

# Applies the model to a file of records, and keeps some of its columns.
Run = Callable[[Path, list[str]], Reply]


@overload
def predict[F: DataFrame](model: StrPath, records: F, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> F: ...
@overload
def predict(model: StrPath, records: Images, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> Any: ...
def predict(model: StrPath, records: Any, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> Any:
    """Apply a model file to a DataFrame on this machine, and return a DataFrame of the same library.

    The columns are those of `lockstep predict --format csv`. Each prediction has the index of its record or, with polars,
    its number in the column row. A record that cannot be read has a text in the column error.
    A model of an image folder takes a folder, or paths, PIL images and arrays: one, a list, or a DataFrame with a column of them.
    A model of one text column also takes a folder of text files.
    Every call loads the model; lockstep.Model does so once.

    Args:
        overrides: replaces fields of the model's job, as --set does: {"data.unknown": "zero"}.
        flags: those of the command, such as top=3 or keep=["id"].
    """

    def run(file: Path, keep: list[str]) -> Reply:
        given = {name: value for name, value in flags.items() if keep or name != "keep"}
        return call(command(model, file, overrides, given), file.parent, apart=False)  # so that it ends with the terminal

    return apply(run, read_metadata(model), records, overrides, kept_columns(flags.get("keep")))


def command(model: StrPath, records: StrPath, overrides: Mapping[str, Any] | None, flags: Mapping[str, Any], verb: str = "predict") -> list[str]:
    """Return the arguments of the program."""
    settings = [f"--set={setting}" for setting in Encoder().overrides(overrides or {})]
    return [verb, f"--records={records}", "--format=csv", "--verbatim", *settings, *as_flags(flags), "--", os.fspath(model)]


def kept_columns(keep: Any) -> list[str]:
    return keep.split(",") if keep and isinstance(keep, str) else list(keep or [])


def apply(run: Run, metadata: Mapping[str, str], records: Any, overrides: Mapping[str, Any] | None, keep: list[str]) -> Any:
    """Write records to a file, call run with it, pass on the warnings, and return the predictions."""
    if reads_images(metadata):
        return predict_images(lambda path: run(path, []), records, keep, classes_of(metadata))
    if isinstance(records, str | os.PathLike) and Path(records).is_dir() and "text" in column_types(metadata).values():
        return predict_files(lambda path: run(path, keep), records, keep, classes_of(metadata))
    if not is_frame(records):
        raise TypeError(f"records: expected a DataFrame of pandas or polars, got {type(records).__name__}")
    given = with_members(collected(records), metadata, keep)
    types = column_types(metadata)
    written = _with_whole_ids(given, metadata)
    if "image" in types.values():
        written = with_absolute_paths(written, [name for name in image_names(given) if types.get(name) == "image"])
    with scratch() as folder:
        file = Path(folder, "records.csv")
        write_csv(stored_durations(written, metadata, overrides or {}), plain := Path(folder, "frame.csv"))
        rows = _copy_rows(plain, file, numbered=not forecasts(metadata))
        reply = run(file, keep)
    for message in reply.warnings:
        warn(_in_terms_of_frame(message, file, rows))
    return frame_of(reply.output.decode(errors="replace"), given, rows, keep, classes_of(metadata))


def _in_terms_of_frame(message: str, file: Path, rows: Mapping[int, int]) -> str:
    """Remove the temporary file from a message, and replace its line by the position of the row, counted from 0."""

    def place(match: re.Match[str]) -> str:
        row = rows.get(int(match[1] or 0))
        return "" if row is None else f"row {row}: "

    return re.sub(rf"{re.escape(file.name)}: (?:line (\d+): )?", place, message)


def _with_whole_ids(frame: Any, metadata: Mapping[str, str]) -> Any:
    """Widen the ids that pandas would write like 4.000017e+06, unless the model has learned that spelling."""
    if not is_pandas(frame):
        return frame
    types = column_types(metadata)
    ids = [name for name, dtype in frame.dtypes.items() if types.get(name) in ("id", "category") and str(dtype).lower() == "float32"]
    if not ids or re.search(r'"[\d.]+e\+\d+"', metadata.get("lockstep.fit", "")):
        return frame
    return frame.astype({name: float for name in ids if (frame[name].dropna() % 1 == 0).all()})


def _copy_rows(source: Path, file: Path, *, numbered: bool) -> dict[int, int]:
    """Copy a CSV file, and return the number of the row that begins in each line; a quoted cell may have several lines.

    If numbered, the copy has these numbers in a first column without a name. No row then passes for an empty one, a header or a total.
    """
    starts: list[int] = []
    quoted = False
    with source.open("rb") as lines, file.open("wb") as copy:
        for number, line in enumerate(lines, 1):
            if not quoted:
                if numbered:
                    copy.write(b"%d," % (len(starts) - 1) if starts else b",")
                starts.append(number)
            copy.write(line)
            quoted ^= line.count(b'"') % 2 == 1
    return {line: row for row, line in enumerate(starts[1:])}
