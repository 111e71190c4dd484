from google.protobuf import timestamp_pb2 as _timestamp_pb2
from lockstep.v1 import files_pb2 as _files_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AddDataRequest(_message.Message):
    __slots__ = ["data_root", "labels", "name", "upload"]
    DATA_ROOT_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_FIELD_NUMBER: _ClassVar[int]
    data_root: str
    labels: str
    name: str
    upload: _files_pb2.Upload
    def __init__(self, name: _Optional[str] = ..., data_root: _Optional[str] = ..., upload: _Optional[_Union[_files_pb2.Upload, _Mapping]] = ..., labels: _Optional[str] = ...) -> None: ...

class AddDataResponse(_message.Message):
    __slots__ = ["added", "version"]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    added: bool
    version: DataVersion
    def __init__(self, version: _Optional[_Union[DataVersion, _Mapping]] = ..., added: bool = ...) -> None: ...

class DataVersion(_message.Message):
    __slots__ = ["added_at", "added_by", "bytes", "files", "jobs", "labels", "name", "version"]
    ADDED_AT_FIELD_NUMBER: _ClassVar[int]
    ADDED_BY_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    added_at: _timestamp_pb2.Timestamp
    added_by: str
    bytes: int
    files: int
    jobs: _containers.RepeatedScalarFieldContainer[str]
    labels: _containers.RepeatedScalarFieldContainer[str]
    name: str
    version: int
    def __init__(self, name: _Optional[str] = ..., version: _Optional[int] = ..., files: _Optional[int] = ..., bytes: _Optional[int] = ..., added_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., added_by: _Optional[str] = ..., jobs: _Optional[_Iterable[str]] = ..., labels: _Optional[_Iterable[str]] = ...) -> None: ...

class ListDataRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListDataResponse(_message.Message):
    __slots__ = ["versions"]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    versions: _containers.RepeatedCompositeFieldContainer[DataVersion]
    def __init__(self, versions: _Optional[_Iterable[_Union[DataVersion, _Mapping]]] = ...) -> None: ...

class RemoveDataRequest(_message.Message):
    __slots__ = ["name", "version"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    name: str
    version: int
    def __init__(self, name: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class RemoveDataResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...
