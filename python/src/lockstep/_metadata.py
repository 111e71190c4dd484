"""Reads the header of a model file."""

import functools
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

from lockstep._connection import StrPath

_MAX_HEADER = 100_000_000  # bytes, as safetensors defines
_NAME = r'("(?:[^"\\]|\\.)*"|[^,}]+)'
_OUTPUT = re.compile(rf"\{{from: {_NAME}, target: {_NAME}")  # in the canonical form of a job
_KEYS = re.compile(r", (?:time|by|item|rating|words): (\[[^]]*]|[^,}]+)")


def read_metadata(model: StrPath) -> dict[str, str]:
    """Return the metadata of a model file. It is empty for a pretrained model, and for a file whose damage the program reports."""
    try:
        with Path(model).open("rb") as file:
            return metadata_in(file)
    except OSError:
        return {}


def metadata_in(file: IO[bytes]) -> dict[str, str]:
    """Return the metadata of an open model file, without its tokenizers, which are large."""
    try:
        metadata = dict(json.loads(file.read(min(int.from_bytes(file.read(8), "little"), _MAX_HEADER)))["__metadata__"])
    except (ValueError, LookupError, TypeError):
        return {}
    return {key: text for key, text in metadata.items() if not key.startswith("lockstep.tokenizer.")}


def _decoded(metadata: Mapping[str, str], key: str) -> Mapping[str, Any]:
    text = metadata.get(key)
    return _object(text) if isinstance(text, str) else {}


@functools.lru_cache(maxsize=4)  # every prediction looks at the same metadata several times
def _object(text: str) -> Mapping[str, Any]:
    try:
        return dict(json.loads(text))
    except (ValueError, TypeError):  # the program reports damage
        return {}


def whole_sha256(metadata: Mapping[str, str]) -> str:
    """Return the hash of the whole model if the file was written without its base, and otherwise ""."""
    return str(_decoded(metadata, "lockstep.base").get("model", {}).get("sha256", ""))


def base_files(metadata: Mapping[str, str]) -> list[tuple[int, str]]:
    """Return the size and the hash of each file that a model without its base needs."""
    return [(file["size"], file["sha256"]) for file in _decoded(metadata, "lockstep.base").get("base", [])]


def forecasts(metadata: Mapping[str, str]) -> bool:
    """Report whether a model reads the rows of a table as the history of series."""
    return bool(re.search(r"^data: \{format: series\b", metadata.get("lockstep.job", ""), re.MULTILINE))


def reads_images(metadata: Mapping[str, str]) -> bool:
    """Report whether a model was trained on a folder or an archive of images."""
    return bool(re.search(r"^data: \{format: images\b", metadata.get("lockstep.job", ""), re.MULTILINE))


def column_types(metadata: Mapping[str, str]) -> dict[str, str]:
    """Return the type of each column that a model reads or predicts."""
    fit = _decoded(metadata, "lockstep.fit")
    return {column["name"]: column["type"] for column in fit.get("columns", []) + fit.get("target", [])}


def input_columns(metadata: Mapping[str, str]) -> list[str]:
    """Return the columns that a model reads."""
    return [column["name"] for column in _decoded(metadata, "lockstep.fit").get("columns", [])]


def key_columns(metadata: Mapping[str, str]) -> list[str]:
    """Return the other columns that new records may need, such as the time and the names of series."""
    lists = _KEYS.findall(metadata.get("lockstep.job", ""))
    return [name.strip(' "') for names in lists for name in names.strip("[]").split(",")]


def classes_of(metadata: Mapping[str, str]) -> dict[str, list[str]]:
    """Return the classes, tags or items of each named output, and under "" those of all outputs."""
    fit = _decoded(metadata, "lockstep.fit")
    targets = {column["name"]: column.get("categories", []) for column in fit.get("target", []) if column["type"] == "category"}
    outputs = {output.strip('"'): target.strip('"') for output, target in _OUTPUT.findall(metadata.get("lockstep.job", ""))}
    named = {output: targets[target] for output, target in outputs.items() if target in targets}
    return {**named, "": fit.get("classes") or [name for names in targets.values() for name in names]}
