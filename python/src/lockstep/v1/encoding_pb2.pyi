from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class EncodeRequest(_message.Message):
    __slots__ = ["id", "input", "setup", "shard", "shard_bytes", "shard_end"]
    ID_FIELD_NUMBER: _ClassVar[int]
    INPUT_FIELD_NUMBER: _ClassVar[int]
    SETUP_FIELD_NUMBER: _ClassVar[int]
    SHARD_BYTES_FIELD_NUMBER: _ClassVar[int]
    SHARD_END_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    id: int
    input: bytes
    setup: bytes
    shard: int
    shard_bytes: int
    shard_end: bytes
    def __init__(self, id: _Optional[int] = ..., setup: _Optional[bytes] = ..., input: _Optional[bytes] = ..., shard: _Optional[int] = ..., shard_bytes: _Optional[int] = ..., shard_end: _Optional[bytes] = ...) -> None: ...

class EncodeResponse(_message.Message):
    __slots__ = ["id", "kept_sha256", "output"]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEPT_SHA256_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    id: int
    kept_sha256: str
    output: bytes
    def __init__(self, id: _Optional[int] = ..., output: _Optional[bytes] = ..., kept_sha256: _Optional[str] = ...) -> None: ...

class RemakeRequest(_message.Message):
    __slots__ = ["job_key", "sha256", "upcoming"]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    UPCOMING_FIELD_NUMBER: _ClassVar[int]
    job_key: str
    sha256: str
    upcoming: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, job_key: _Optional[str] = ..., sha256: _Optional[str] = ..., upcoming: _Optional[_Iterable[str]] = ...) -> None: ...

class RemakeResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...
