from lockstep.v1 import files_pb2 as _files_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AppendBatchesRequest(_message.Message):
    __slots__ = ["batches_sha256", "crc32c", "data", "file", "first_step", "job_id", "last_sha256", "lease", "steps"]
    BATCHES_SHA256_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    FIRST_STEP_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_SHA256_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    batches_sha256: str
    crc32c: int
    data: bytes
    file: _files_pb2.FilePart
    first_step: int
    job_id: str
    last_sha256: str
    lease: int
    steps: int
    def __init__(self, job_id: _Optional[str] = ..., first_step: _Optional[int] = ..., steps: _Optional[int] = ..., file: _Optional[_Union[_files_pb2.FilePart, _Mapping]] = ..., last_sha256: _Optional[str] = ..., data: _Optional[bytes] = ..., lease: _Optional[int] = ..., batches_sha256: _Optional[str] = ..., crc32c: _Optional[int] = ...) -> None: ...

class AppendBatchesResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class AwaitBatchesRequest(_message.Message):
    __slots__ = ["batches_sha256", "generation", "job_key", "last_sha256", "read_wait_ms", "saving", "step"]
    BATCHES_SHA256_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    LAST_SHA256_FIELD_NUMBER: _ClassVar[int]
    READ_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    SAVING_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    batches_sha256: str
    generation: int
    job_key: str
    last_sha256: str
    read_wait_ms: int
    saving: bool
    step: int
    def __init__(self, job_key: _Optional[str] = ..., generation: _Optional[int] = ..., step: _Optional[int] = ..., last_sha256: _Optional[str] = ..., saving: bool = ..., read_wait_ms: _Optional[int] = ..., batches_sha256: _Optional[str] = ...) -> None: ...

class AwaitBatchesResponse(_message.Message):
    __slots__ = ["checkpoint", "stored", "until"]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    STORED_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    checkpoint: bool
    stored: int
    until: int
    def __init__(self, stored: _Optional[int] = ..., until: _Optional[int] = ..., checkpoint: bool = ...) -> None: ...

class PollFeedRequest(_message.Message):
    __slots__ = ["job_id", "lease"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    lease: int
    def __init__(self, job_id: _Optional[str] = ..., lease: _Optional[int] = ...) -> None: ...

class PollFeedResponse(_message.Message):
    __slots__ = ["batches_sha256", "free_bytes", "last_sha256", "next", "until"]
    BATCHES_SHA256_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_SHA256_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    batches_sha256: str
    free_bytes: int
    last_sha256: str
    next: int
    until: int
    def __init__(self, next: _Optional[int] = ..., until: _Optional[int] = ..., last_sha256: _Optional[str] = ..., batches_sha256: _Optional[str] = ..., free_bytes: _Optional[int] = ...) -> None: ...

class ReadBatchRequest(_message.Message):
    __slots__ = ["first_records", "job_key", "packed", "step"]
    FIRST_RECORDS_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    PACKED_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    first_records: _containers.RepeatedScalarFieldContainer[int]
    job_key: str
    packed: bool
    step: int
    def __init__(self, job_key: _Optional[str] = ..., step: _Optional[int] = ..., first_records: _Optional[_Iterable[int]] = ..., packed: bool = ...) -> None: ...

class ReadBatchResponse(_message.Message):
    __slots__ = ["data"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...
