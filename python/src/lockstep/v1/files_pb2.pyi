from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CheckRoomResponse(_message.Message):
    __slots__ = ["ample"]
    AMPLE_FIELD_NUMBER: _ClassVar[int]
    ample: bool
    def __init__(self, ample: bool = ...) -> None: ...

class DataMissing(_message.Message):
    __slots__ = ["paths"]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    paths: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, paths: _Optional[_Iterable[str]] = ...) -> None: ...

class FetchRequest(_message.Message):
    __slots__ = ["files", "follow"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[FilePart]
    follow: bool
    def __init__(self, files: _Optional[_Iterable[_Union[FilePart, _Mapping]]] = ..., follow: bool = ...) -> None: ...

class FileChunk(_message.Message):
    __slots__ = ["data", "offset", "sha256", "size"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    offset: int
    sha256: bytes
    size: int
    def __init__(self, sha256: _Optional[bytes] = ..., size: _Optional[int] = ..., offset: _Optional[int] = ..., data: _Optional[bytes] = ...) -> None: ...

class FilePart(_message.Message):
    __slots__ = ["have", "sha256", "size"]
    HAVE_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    have: int
    sha256: bytes
    size: int
    def __init__(self, sha256: _Optional[bytes] = ..., size: _Optional[int] = ..., have: _Optional[int] = ...) -> None: ...

class MissingRequest(_message.Message):
    __slots__ = ["files", "output", "resends"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    RESENDS_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[FilePart]
    output: bool
    resends: bool
    def __init__(self, files: _Optional[_Iterable[_Union[FilePart, _Mapping]]] = ..., output: bool = ..., resends: bool = ...) -> None: ...

class MissingResponse(_message.Message):
    __slots__ = ["files"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[FilePart]
    def __init__(self, files: _Optional[_Iterable[_Union[FilePart, _Mapping]]] = ...) -> None: ...

class SendResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Upload(_message.Message):
    __slots__ = ["files", "list", "root"]
    FILES_FIELD_NUMBER: _ClassVar[int]
    LIST_FIELD_NUMBER: _ClassVar[int]
    ROOT_FIELD_NUMBER: _ClassVar[int]
    files: _containers.RepeatedCompositeFieldContainer[UploadFile]
    list: FilePart
    root: str
    def __init__(self, files: _Optional[_Iterable[_Union[UploadFile, _Mapping]]] = ..., root: _Optional[str] = ..., list: _Optional[_Union[FilePart, _Mapping]] = ...) -> None: ...

class UploadFile(_message.Message):
    __slots__ = ["categories", "path", "sha256", "size"]
    CATEGORIES_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    categories: _containers.RepeatedScalarFieldContainer[str]
    path: str
    sha256: bytes
    size: int
    def __init__(self, path: _Optional[str] = ..., sha256: _Optional[bytes] = ..., size: _Optional[int] = ..., categories: _Optional[_Iterable[str]] = ...) -> None: ...
