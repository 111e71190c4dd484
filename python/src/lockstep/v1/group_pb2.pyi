from google.protobuf import timestamp_pb2 as _timestamp_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AddRequest(_message.Message):
    __slots__ = ["address", "id"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    address: str
    id: str
    def __init__(self, id: _Optional[str] = ..., address: _Optional[str] = ...) -> None: ...

class AddResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class BackupResponse(_message.Message):
    __slots__ = ["jobs", "state"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    jobs: int
    state: bytes
    def __init__(self, state: _Optional[bytes] = ..., jobs: _Optional[int] = ...) -> None: ...

class DrainRequest(_message.Message):
    __slots__ = ["undo", "worker_ids"]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    WORKER_IDS_FIELD_NUMBER: _ClassVar[int]
    undo: bool
    worker_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, worker_ids: _Optional[_Iterable[str]] = ..., undo: bool = ...) -> None: ...

class DrainResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class LimitRequest(_message.Message):
    __slots__ = ["jobs", "priority", "remove", "user", "workers"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    jobs: int
    priority: int
    remove: bool
    user: str
    workers: int
    def __init__(self, user: _Optional[str] = ..., workers: _Optional[int] = ..., jobs: _Optional[int] = ..., remove: bool = ..., priority: _Optional[int] = ...) -> None: ...

class LimitResponse(_message.Message):
    __slots__ = ["users"]
    USERS_FIELD_NUMBER: _ClassVar[int]
    users: _containers.RepeatedCompositeFieldContainer[UserLimit]
    def __init__(self, users: _Optional[_Iterable[_Union[UserLimit, _Mapping]]] = ...) -> None: ...

class NodeLogRequest(_message.Message):
    __slots__ = ["node_id"]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    def __init__(self, node_id: _Optional[str] = ...) -> None: ...

class NodeLogResponse(_message.Message):
    __slots__ = ["text"]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    text: str
    def __init__(self, text: _Optional[str] = ...) -> None: ...

class RemoveRequest(_message.Message):
    __slots__ = ["id"]
    ID_FIELD_NUMBER: _ClassVar[int]
    id: str
    def __init__(self, id: _Optional[str] = ...) -> None: ...

class RemoveResponse(_message.Message):
    __slots__ = ["unaware"]
    UNAWARE_FIELD_NUMBER: _ClassVar[int]
    unaware: bool
    def __init__(self, unaware: bool = ...) -> None: ...

class RestoreRequest(_message.Message):
    __slots__ = ["former_coordinator", "state"]
    FORMER_COORDINATOR_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    former_coordinator: str
    state: bytes
    def __init__(self, state: _Optional[bytes] = ..., former_coordinator: _Optional[str] = ...) -> None: ...

class RestoreResponse(_message.Message):
    __slots__ = ["jobs"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    jobs: int
    def __init__(self, jobs: _Optional[int] = ...) -> None: ...

class StateRequest(_message.Message):
    __slots__ = ["digest"]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    digest: bool
    def __init__(self, digest: bool = ...) -> None: ...

class StateResponse(_message.Message):
    __slots__ = ["addresses", "applied", "backlog", "certificate_ends", "cluster_id", "disk", "edition", "failure", "id", "log_version", "members", "newest_log_version", "sha256", "stalled", "store_available_bytes", "version"]
    class AddressesEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_ENDS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    EDITION_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NEWEST_LOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    STALLED_FIELD_NUMBER: _ClassVar[int]
    STORE_AVAILABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    addresses: _containers.ScalarMap[str, str]
    applied: int
    backlog: _types_pb2.Backlog
    certificate_ends: _timestamp_pb2.Timestamp
    cluster_id: str
    disk: _types_pb2.Disk
    edition: int
    failure: str
    id: str
    log_version: int
    members: _containers.RepeatedScalarFieldContainer[str]
    newest_log_version: int
    sha256: str
    stalled: bool
    store_available_bytes: int
    version: str
    def __init__(self, id: _Optional[str] = ..., edition: _Optional[int] = ..., applied: _Optional[int] = ..., members: _Optional[_Iterable[str]] = ..., certificate_ends: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., sha256: _Optional[str] = ..., version: _Optional[str] = ..., failure: _Optional[str] = ..., addresses: _Optional[_Mapping[str, str]] = ..., disk: _Optional[_Union[_types_pb2.Disk, _Mapping]] = ..., store_available_bytes: _Optional[int] = ..., log_version: _Optional[int] = ..., backlog: _Optional[_Union[_types_pb2.Backlog, _Mapping]] = ..., cluster_id: _Optional[str] = ..., newest_log_version: _Optional[int] = ..., stalled: bool = ...) -> None: ...

class UserLimit(_message.Message):
    __slots__ = ["jobs", "jobs_now", "priority", "user", "workers", "workers_now"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    JOBS_NOW_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_NOW_FIELD_NUMBER: _ClassVar[int]
    jobs: int
    jobs_now: int
    priority: int
    user: str
    workers: int
    workers_now: int
    def __init__(self, user: _Optional[str] = ..., workers: _Optional[int] = ..., jobs: _Optional[int] = ..., workers_now: _Optional[int] = ..., jobs_now: _Optional[int] = ..., priority: _Optional[int] = ...) -> None: ...
