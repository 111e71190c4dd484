"""Keeps the content of a model file, whatever becomes of its path.

A small file is read into memory. A large one is kept open instead, which copies nothing: its content then outlives
removal and replacement by a rename, as lockstep writes files, but not a write in place. That is noticed, and an error.
"""

import hashlib
import os
import sys
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from io import BytesIO
from pathlib import Path
from typing import IO

from lockstep._errors import Error
from lockstep._metadata import metadata_in, whole_sha256

_MAX_IN_MEMORY = 64 << 20  # bytes
_CHUNK = 1 << 20  # bytes
_KEEPS_OPEN = sys.platform != "win32"  # there, an open file cannot be replaced


class Snapshot:
    """The content that the file at path has now, or else the given content that it once had."""

    def __init__(self, path: Path, content: bytes | None = None) -> None:
        self._path, self._content = path, content
        self._file: IO[bytes] | None = None
        with ExitStack() as stack:
            if content is None:
                file: IO[bytes] = stack.enter_context(path.open("rb"))
            elif len(content) > _MAX_IN_MEMORY and _KEEPS_OPEN:
                file, self._content = stack.enter_context(tempfile.TemporaryFile(prefix="lockstep-")), None
                file.write(content)
                file.seek(0)
            else:
                file = BytesIO(content)
            if self._content is None:
                self._stat = os.fstat(file.fileno())
                if self._stat.st_size <= _MAX_IN_MEMORY:
                    file = BytesIO(whole := file.read())
                    self._content = whole
                elif _KEEPS_OPEN:
                    self._file = file
                    weakref.finalize(self, stack.pop_all().close)
            self.metadata = metadata_in(file)

    def chunks(self) -> Iterator[bytes]:
        """Yield the content. An error may come after the last chunk."""
        if self._content is not None:
            yield self._content
            return
        with self._unchanged():
            if sys.platform != "win32" and self._file:  # threads and forks share the position in the file
                yield from (os.pread(self._file.fileno(), _CHUNK, at) for at in range(0, self._stat.st_size, _CHUNK))
            else:
                with self._path.open("rb") as file:
                    yield from iter(lambda: file.read(_CHUNK), b"")

    def content(self) -> bytes:
        whole = BytesIO()  # unlike a join, it needs the memory only once
        whole.writelines(self.chunks())
        return whole.getvalue()

    def sha256(self) -> str:
        """Return the hash that training printed for the model."""
        if stated := whole_sha256(self.metadata):
            return stated
        digest = hashlib.sha256()
        for chunk in self.chunks():
            digest.update(chunk)
        return digest.hexdigest()

    @contextmanager
    def readable(self) -> Iterator[Path]:
        """Yield a path at which another process can open the content."""
        needs_base = bool(whole_sha256(self.metadata))  # which the program looks for beside the file
        if self._is_at_path():
            yield self._path
            if not self._is_at_path():
                raise Error(f"{self._path} has changed while the model was loaded; repeat the call")
        elif self._file and not needs_base and (link := Path(f"/proc/{os.getpid()}/fd/{self._file.fileno()}")).exists():
            with self._unchanged():
                yield link
        else:
            folder = self._path.parent if needs_base and os.access(self._path.parent, os.W_OK) else None
            descriptor, copy = tempfile.mkstemp(prefix=".lockstep-", suffix=f"-{self._path.name}", dir=folder)
            try:
                with open(descriptor, "wb") as file:
                    file.writelines(self.chunks())
                yield Path(copy)
            finally:
                with suppress(OSError):
                    os.remove(copy)

    def _is_at_path(self) -> bool:
        with suppress(OSError):
            if self._content is None:
                return _same(self._path.stat(), self._stat)
            return self._path.stat().st_size == len(self._content) and self._path.read_bytes() == self._content
        return False

    @contextmanager
    def _unchanged(self) -> Iterator[None]:
        """Raise an error if a large file has lost its content before or during the block."""

        def check() -> None:
            with suppress(OSError):  # as when another machine has removed it from NFS
                if _same(os.fstat(self._file.fileno()) if self._file else self._path.stat(), self._stat):
                    return
            raise Error(
                f"{self._path} has changed since the model was opened, and the model was too large for lockstep to keep a copy. "
                "Open the file again"
            )

        check()
        yield
        check()


def _same(a: os.stat_result, b: os.stat_result) -> bool:
    return os.path.samestat(a, b) and (a.st_size, a.st_mtime_ns) == (b.st_size, b.st_mtime_ns)
