"""Sends files to a coordinator, as far as it does not have them."""

import hashlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from lockstep._announcement import Announcement
from lockstep._archives import count_images
from lockstep._connection import Connection, Deadline, Endpoint
from lockstep._errors import Error, ResourceExhausted, Unreachable
from lockstep._progress import bytes_bar
from lockstep.v1 import files_pb2, jobs_pb2

_CHUNK_BYTES = 1 << 20
_MAX_ANNOUNCED = 4096  # files in one call of Files.Missing
_MAX_LISTED_BYTES = 32 << 20  # half of the largest message
_MIN_CHECKED_BYTES = 1 << 20  # a smaller upload costs no more than asking for room
_MIN_CHECKED_FILES = 256  # their inodes matter, however small they are


class Upload:
    """Local files with their hashes. files maps the paths of the upload to those on this machine."""

    def __init__(self, files: Mapping[str, Path], categories: Mapping[str, list[str]], deadline: Deadline, announcement: Announcement) -> None:
        self.entries: list[files_pb2.UploadFile] = []
        self._by_hash: dict[bytes, Path] = {}
        self._deadline, self._announcement = deadline, announcement
        announcement.begin("reading the data", 0, sum(path.stat().st_size for path in files.values()))
        for name, path in files.items():
            part = self._hash(path)
            self.entries.append(files_pb2.UploadFile(path=name, sha256=part.sha256, size=part.size, categories=categories.get(name)))

    def _hash(self, path: Path) -> files_pb2.FilePart:
        digest, size = hashlib.sha256(), 0
        with path.open("rb") as file:
            while data := file.read(_CHUNK_BYTES):
                self._deadline.remaining()
                digest.update(data)
                size += len(data)
                self._announcement.advance(len(data))
        self._by_hash[digest.digest()] = path
        return files_pb2.FilePart(sha256=digest.digest(), size=size)

    def list_in(self, upload: files_pb2.Upload, scratch: Path) -> None:
        """Name the files in a message, or if they are too many for that, in a file in the directory scratch."""
        if sum(entry.ByteSize() for entry in self.entries) <= _MAX_LISTED_BYTES:
            upload.files.extend(self.entries)
            return
        path = scratch / "list.json"
        with path.open("w") as file:
            for n, entry in enumerate(self.entries):
                fields = {"path": entry.path, "sha256": entry.sha256.hex(), "size": entry.size, "categories": list(entry.categories)}
                file.write(("," if n else "[") + json.dumps(fields))
            file.write("]")
        upload.list.CopyFrom(self._hash(path))

    def send(self, connection: Connection, request: jobs_pb2.SubmitRequest, progress: bool | None) -> None:
        """Send the files of a request if they fit. A broken transfer continues at the next coordinator, after what that one has."""
        if request.upload.HasField("list"):
            self._send(connection, {request.upload.list.sha256: request.upload.list.size}, False)
        sizes = {entry.sha256: entry.size for entry in self.entries}
        if sum(sizes.values()) >= _MIN_CHECKED_BYTES or len(sizes) >= _MIN_CHECKED_FILES:
            request.packed_images = sum(count_images(path, self._deadline) for path in self._by_hash.values())
            try:
                connection.call("Uploads/CheckRoom", request, files_pb2.CheckRoomResponse, self._deadline, submits=True)
            except (ResourceExhausted, Unreachable):
                raise
            except Error:  # the submission explains other objections
                pass
        self._send(connection, sizes, progress)

    def _send(self, connection: Connection, sizes: Mapping[bytes, int], progress: bool | None) -> None:
        files, most = list(sizes.items()), -1
        with bytes_bar(progress, "uploading") as shown:
            shown.total = sum(sizes.values())

            def attempt(endpoint: Endpoint) -> Iterator[None]:
                nonlocal most
                announced = 0
                for first in range(0, len(files), _MAX_ANNOUNCED):
                    parts = [files_pb2.FilePart(sha256=h, size=size) for h, size in files[first : first + _MAX_ANNOUNCED]]
                    missing = endpoint.unary("Files/Missing", files_pb2.MissingRequest(files=parts, resends=True), files_pb2.MissingResponse).files
                    announced += sum(part.size for part in parts)
                    have = announced - sum(part.size - part.have for part in missing)
                    shown.update(have - shown.n)
                    self._announcement.begin("sending the data", have, sum(sizes.values()))
                    if have > most:
                        most = have
                        yield  # tells retry that the upload advances
                    if missing:
                        self._send_parts(endpoint, missing, shown.update)

            # If one coordinator's disk is full, another one may have space. If all of them refuse, report the first refusal.
            refusals: list[ResourceExhausted] = []
            for _ in connection.addresses:
                try:
                    for _ in connection.retry(attempt, self._deadline, submits=True):
                        pass
                except ResourceExhausted as refusal:
                    # Stop if the leader has refused the job itself, for example over a quota. No coordinator would accept it.
                    self._announcement.advance(0)
                    refusals.append(refusal)
                    connection.switch_coordinator()
                else:
                    return
            raise refusals[0]

    def _send_parts(self, endpoint: Endpoint, parts: Sequence[files_pb2.FilePart], sent: Callable[[int], object]) -> None:
        failures: list[Exception] = []

        def chunks() -> Iterator[files_pb2.FileChunk]:
            try:
                for part in parts:
                    for chunk in self._chunks(part):
                        yield chunk
                        sent(len(chunk.data))
                        self._announcement.advance(len(chunk.data))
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
