"""Sends files to a coordinator, as far as it does not have them."""

import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from lockstep._connection import Connection, Deadline, Endpoint
from lockstep._errors import Error
from lockstep._progress import bytes_bar
from lockstep.v1 import files_pb2

_CHUNK_BYTES = 1 << 20


class Upload:
    """Local files with their hashes. files maps the paths of the upload to those on this machine."""

    def __init__(self, files: Mapping[str, Path], categories: Mapping[str, list[str]], deadline: Deadline) -> None:
        self.entries: list[files_pb2.UploadFile] = []
        self._by_hash: dict[bytes, Path] = {}
        for name, path in files.items():
            digest, size = hashlib.sha256(), 0
            with path.open("rb") as file:
                while data := file.read(_CHUNK_BYTES):
                    deadline.remaining()
                    digest.update(data)
                    size += len(data)
            self.entries.append(files_pb2.UploadFile(path=name, sha256=digest.digest(), size=size, categories=categories.get(name)))
            self._by_hash[digest.digest()] = path

    def send(self, connection: Connection, deadline: Deadline, progress: bool | None) -> None:
        """Send the files. A broken transfer continues at the next coordinator, after what that one has."""
        sizes = {entry.sha256: entry.size for entry in self.entries}
        request = files_pb2.MissingRequest(files=[files_pb2.FilePart(sha256=h, size=size) for h, size in sizes.items()])
        total, most = sum(sizes.values()), -1
        with bytes_bar(progress, "uploading") as shown:
            shown.total = total

            def attempt(endpoint: Endpoint) -> Iterator[None]:
                nonlocal most
                missing = endpoint.unary("Files/Missing", request, files_pb2.MissingResponse).files
                have = total - sum(part.size - part.have for part in missing)
                shown.update(have - shown.n)
                if have > most:
                    most = have
                    yield  # tells retry that the upload advances
                if missing:
                    self._send_parts(endpoint, missing, shown.update)

            for _ in connection.retry(attempt, deadline):
                pass

    def _send_parts(self, endpoint: Endpoint, parts: Sequence[files_pb2.FilePart], sent: Callable[[int], object]) -> None:
        failures: list[Exception] = []

        def chunks() -> Iterator[files_pb2.FileChunk]:
            try:
                for part in parts:
                    for chunk in self._chunks(part):
                        yield chunk
                        sent(len(chunk.data))
            except (OSError, Error) as error:  # gRPC runs this in a thread, and would hide the cause
                failures.append(error)

        endpoint.send("Files/Send", chunks(), files_pb2.SendResponse)
        if failures:
            raise failures[0]

    def _chunks(self, part: files_pb2.FilePart) -> Iterator[files_pb2.FileChunk]:
        path = self._by_hash[part.sha256]
        with path.open("rb") as file:
            file.seek(part.have)
            for offset in range(part.have, part.size, _CHUNK_BYTES) or [part.size]:  # a last chunk may be empty
                length = min(_CHUNK_BYTES, part.size - offset)
                if len(data := file.read(length)) < length:
                    raise Error(f"{path} changed during the upload; submit the job again")
                yield files_pb2.FileChunk(sha256=part.sha256, size=part.size, offset=offset, data=data)
