from google.protobuf import timestamp_pb2 as _timestamp_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Finding(_message.Message):
    __slots__ = ["at", "datasets", "job_ids", "jobs", "revoked", "source"]
    AT_FIELD_NUMBER: _ClassVar[int]
    DATASETS_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    JOB_IDS_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    at: _timestamp_pb2.Timestamp
    datasets: _containers.RepeatedScalarFieldContainer[str]
    job_ids: _containers.RepeatedScalarFieldContainer[str]
    jobs: int
    revoked: _containers.RepeatedScalarFieldContainer[str]
    source: str
    def __init__(self, at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., source: _Optional[str] = ..., jobs: _Optional[int] = ..., job_ids: _Optional[_Iterable[str]] = ..., datasets: _Optional[_Iterable[str]] = ..., revoked: _Optional[_Iterable[str]] = ...) -> None: ...

class LostJob(_message.Message):
    __slots__ = ["id", "owner", "submitted_at"]
    ID_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    id: str
    owner: str
    submitted_at: _timestamp_pb2.Timestamp
    def __init__(self, id: _Optional[str] = ..., owner: _Optional[str] = ..., submitted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class OrphanedModel(_message.Message):
    __slots__ = ["path", "worker_id"]
    PATH_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    path: str
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., path: _Optional[str] = ...) -> None: ...

class ReportRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ["absent_workers", "came_back", "found", "lost", "missing_checkpoints", "missing_datasets", "missing_models", "missing_uploads", "orphans"]
    class MissingModelsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ABSENT_WORKERS_FIELD_NUMBER: _ClassVar[int]
    CAME_BACK_FIELD_NUMBER: _ClassVar[int]
    FOUND_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    MISSING_CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    MISSING_DATASETS_FIELD_NUMBER: _ClassVar[int]
    MISSING_MODELS_FIELD_NUMBER: _ClassVar[int]
    MISSING_UPLOADS_FIELD_NUMBER: _ClassVar[int]
    ORPHANS_FIELD_NUMBER: _ClassVar[int]
    absent_workers: _containers.RepeatedScalarFieldContainer[str]
    came_back: _containers.RepeatedCompositeFieldContainer[Finding]
    found: _containers.RepeatedCompositeFieldContainer[Finding]
    lost: _containers.RepeatedCompositeFieldContainer[LostJob]
    missing_checkpoints: _containers.RepeatedScalarFieldContainer[str]
    missing_datasets: _containers.RepeatedScalarFieldContainer[str]
    missing_models: _containers.ScalarMap[str, str]
    missing_uploads: _containers.RepeatedScalarFieldContainer[str]
    orphans: _containers.RepeatedCompositeFieldContainer[OrphanedModel]
    def __init__(self, came_back: _Optional[_Iterable[_Union[Finding, _Mapping]]] = ..., found: _Optional[_Iterable[_Union[Finding, _Mapping]]] = ..., lost: _Optional[_Iterable[_Union[LostJob, _Mapping]]] = ..., missing_models: _Optional[_Mapping[str, str]] = ..., missing_datasets: _Optional[_Iterable[str]] = ..., orphans: _Optional[_Iterable[_Union[OrphanedModel, _Mapping]]] = ..., absent_workers: _Optional[_Iterable[str]] = ..., missing_uploads: _Optional[_Iterable[str]] = ..., missing_checkpoints: _Optional[_Iterable[str]] = ...) -> None: ...
