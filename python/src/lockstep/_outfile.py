"""Checks and replaces the model files that this package writes itself. The program does so for the outputs of its commands."""

import hashlib
import os
import shutil
import uuid
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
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
        raise Error(
            f"{path} is the base model, and must not be overwritten, because the fine-tuned model cannot be used without it; "
            "name another file"
        )


@contextmanager
def replacing(path: Path) -> Iterator[Path]:
    """Yield an empty file that replaces path if the block succeeds. It gets the mode of the old file, or else obeys the umask."""
    partial = path.with_name(f"{path.name}.{uuid.uuid4().hex[:8]}.part")
    # The old file may be private, so others must not be able to open the new one while it is being written.
    partial.touch(0o600 if path.exists() else 0o666, exist_ok=False)
    try:
        yield partial
        with suppress(OSError):  # There may be no old file, and not every file system supports modes.
            shutil.copymode(path, partial)
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)


def _sha256(path: Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
    return digest.hexdigest()
