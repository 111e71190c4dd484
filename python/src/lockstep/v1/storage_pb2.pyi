from lockstep.v1 import files_pb2 as _files_pb2
from lockstep.v1 import jobs_pb2 as _jobs_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CommitRequest(_message.Message):
    __slots__ = ["cursor", "file", "job_id", "optimizer", "parts"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    OPTIMIZER_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    cursor: _types_pb2.Cursor
    file: _files_pb2.FilePart
    job_id: str
    optimizer: bool
    parts: _containers.RepeatedCompositeFieldContainer[_files_pb2.FilePart]
    def __init__(self, job_id: _Optional[str] = ..., file: _Optional[_Union[_files_pb2.FilePart, _Mapping]] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ..., parts: _Optional[_Iterable[_Union[_files_pb2.FilePart, _Mapping]]] = ..., optimizer: bool = ...) -> None: ...

class CommitResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class MirrorRequest(_message.Message):
    __slots__ = ["files", "user"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[_files_pb2.FilePart]
    user: str
    def __init__(self, user: _Optional[str] = ..., files: _Optional[_Iterable[_Union[_files_pb2.FilePart, _Mapping]]] = ...) -> None: ...

class MirrorResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class NotSentByRequest(_message.Message):
    __slots__ = ["files", "user"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[_files_pb2.FilePart]
    user: str
    def __init__(self, user: _Optional[str] = ..., files: _Optional[_Iterable[_Union[_files_pb2.FilePart, _Mapping]]] = ...) -> None: ...

class NotSentByResponse(_message.Message):
    __slots__ = ["files"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[_files_pb2.FilePart]
    def __init__(self, files: _Optional[_Iterable[_Union[_files_pb2.FilePart, _Mapping]]] = ...) -> None: ...

class ReplicateRequest(_message.Message):
    __slots__ = ["data_root", "file", "held_lists", "job_id", "parts", "room_bytes"]
    DATA_ROOT_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    HELD_LISTS_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    ROOM_BYTES_FIELD_NUMBER: _ClassVar[int]
    data_root: str
    file: _files_pb2.FilePart
    held_lists: _containers.RepeatedScalarFieldContainer[str]
    job_id: str
    parts: _containers.RepeatedCompositeFieldContainer[_files_pb2.FilePart]
    room_bytes: int
    def __init__(self, data_root: _Optional[str] = ..., file: _Optional[_Union[_files_pb2.FilePart, _Mapping]] = ..., job_id: _Optional[str] = ..., parts: _Optional[_Iterable[_Union[_files_pb2.FilePart, _Mapping]]] = ..., room_bytes: _Optional[int] = ..., held_lists: _Optional[_Iterable[str]] = ...) -> None: ...

class ReplicateResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...
