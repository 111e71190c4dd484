from lockstep.v1 import files_pb2 as _files_pb2
from lockstep.v1 import jobs_pb2 as _jobs_pb2
from lockstep.v1 import session_pb2 as _session_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ExamineRequest(_message.Message):
    __slots__ = ["budget_ms", "delta", "job", "model_bytes", "model_sha256"]
    BUDGET_MS_FIELD_NUMBER: _ClassVar[int]
    DELTA_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    MODEL_BYTES_FIELD_NUMBER: _ClassVar[int]
    MODEL_SHA256_FIELD_NUMBER: _ClassVar[int]
    budget_ms: int
    delta: _files_pb2.FilePart
    job: _session_pb2.Assignment
    model_bytes: int
    model_sha256: str
    def __init__(self, job: _Optional[_Union[_session_pb2.Assignment, _Mapping]] = ..., budget_ms: _Optional[int] = ..., model_sha256: _Optional[str] = ..., model_bytes: _Optional[int] = ..., delta: _Optional[_Union[_files_pb2.FilePart, _Mapping]] = ...) -> None: ...

class ExamineResponse(_message.Message):
    __slots__ = ["examination"]
    EXAMINATION_FIELD_NUMBER: _ClassVar[int]
    examination: bytes
    def __init__(self, examination: _Optional[bytes] = ...) -> None: ...

class FetchModelRequest(_message.Message):
    __slots__ = ["copy", "job_id", "part"]
    COPY_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    PART_FIELD_NUMBER: _ClassVar[int]
    copy: bool
    job_id: str
    part: _files_pb2.FilePart
    def __init__(self, job_id: _Optional[str] = ..., copy: bool = ..., part: _Optional[_Union[_files_pb2.FilePart, _Mapping]] = ...) -> None: ...

class FetchStateRequest(_message.Message):
    __slots__ = ["cursor", "generation", "job_id"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    cursor: _types_pb2.Cursor
    generation: int
    job_id: str
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ...) -> None: ...

class Frame(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class StateChunk(_message.Message):
    __slots__ = ["data", "total_bytes"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    total_bytes: int
    def __init__(self, data: _Optional[bytes] = ..., total_bytes: _Optional[int] = ...) -> None: ...
