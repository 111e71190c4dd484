"""Reads the header of a model file."""

import json
from pathlib import Path

from lockstep._connection import StrPath

_MAX_HEADER = 100_000_000  # bytes, as safetensors defines


def read_metadata(model: StrPath) -> dict[str, str]:
    """Return the metadata of a model file. It is empty for a pretrained model, and for a file whose damage the program reports."""
    try:
        with Path(model).open("rb") as file:
            return dict(json.loads(file.read(min(int.from_bytes(file.read(8), "little"), _MAX_HEADER)))["__metadata__"])
    except (OSError, ValueError, LookupError, TypeError):
        return {}


def column_types(model: StrPath) -> dict[str, str]:
    """Return the type of each column that a model reads or predicts."""
    fit = json.loads(read_metadata(model).get("lockstep.fit", "{}"))
    return {column["name"]: column["type"] for column in fit.get("columns", []) + fit.get("target", [])}
