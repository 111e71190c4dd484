"""Checks the path of a model file that this package writes itself. The program checks the outputs of its commands."""

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

from lockstep._connection import StrPath
from lockstep._errors import Error


def check_output(path: Path, *, certificates: Iterable[StrPath | None] = (), base: Iterable[tuple[int, str]] = ()) -> None:
    """Refuse a directory, a certificate or key, and a file of the model's base, which is known by its size and SHA-256."""
    if path.is_dir():
        raise IsADirectoryError(f"{path} is a directory; name a file, such as {path / 'model.safetensors'}")
    if not path.is_file():
        return
    if any(file and os.path.exists(file) and path.samefile(file) for file in certificates):
        raise Error(f"{path} is a certificate or key of this client, which the model would replace; name another file")
    if any(path.stat().st_size == size and _sha256(path) == digest for size, digest in base):
        raise Error(f"{path} is the base of the model, which cannot be used without it; name another file")


def _sha256(path: Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
    return digest.hexdigest()
