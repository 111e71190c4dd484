from google.protobuf import timestamp_pb2 as _timestamp_pb2
from lockstep.v1 import jobs_pb2 as _jobs_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CancelSearchRequest(_message.Message):
    __slots__ = ["search_id"]
    SEARCH_ID_FIELD_NUMBER: _ClassVar[int]
    search_id: str
    def __init__(self, search_id: _Optional[str] = ...) -> None: ...

class CancelSearchResponse(_message.Message):
    __slots__ = ["search"]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    search: Search
    def __init__(self, search: _Optional[_Union[Search, _Mapping]] = ...) -> None: ...

class GetSearchRequest(_message.Message):
    __slots__ = ["search_id"]
    SEARCH_ID_FIELD_NUMBER: _ClassVar[int]
    search_id: str
    def __init__(self, search_id: _Optional[str] = ...) -> None: ...

class GetSearchResponse(_message.Message):
    __slots__ = ["search"]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    search: Search
    def __init__(self, search: _Optional[_Union[Search, _Mapping]] = ...) -> None: ...

class ListSearchesRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListSearchesResponse(_message.Message):
    __slots__ = ["searches"]
    SEARCHES_FIELD_NUMBER: _ClassVar[int]
    searches: _containers.RepeatedCompositeFieldContainer[Search]
    def __init__(self, searches: _Optional[_Iterable[_Union[Search, _Mapping]]] = ...) -> None: ...

class Search(_message.Message):
    __slots__ = ["best", "done", "ended_at", "id", "maximize", "metric", "name", "owner", "planned", "reason", "reference", "request", "split", "state", "submitted_at", "trials"]
    BEST_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    MAXIMIZE_FIELD_NUMBER: _ClassVar[int]
    METRIC_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PLANNED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    TRIALS_FIELD_NUMBER: _ClassVar[int]
    best: SearchTrial
    done: int
    ended_at: _timestamp_pb2.Timestamp
    id: str
    maximize: bool
    metric: str
    name: str
    owner: str
    planned: int
    reason: str
    reference: str
    request: SubmitSearchRequest
    split: str
    state: _types_pb2.JobState
    submitted_at: _timestamp_pb2.Timestamp
    trials: _containers.RepeatedCompositeFieldContainer[SearchTrial]
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., state: _Optional[_Union[_types_pb2.JobState, str]] = ..., reason: _Optional[str] = ..., owner: _Optional[str] = ..., submitted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., ended_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., request: _Optional[_Union[SubmitSearchRequest, _Mapping]] = ..., metric: _Optional[str] = ..., split: _Optional[str] = ..., maximize: bool = ..., planned: _Optional[int] = ..., done: _Optional[int] = ..., trials: _Optional[_Iterable[_Union[SearchTrial, _Mapping]]] = ..., best: _Optional[_Union[SearchTrial, _Mapping]] = ..., reference: _Optional[str] = ...) -> None: ...

class SearchTrial(_message.Message):
    __slots__ = ["baseline", "done", "edition", "error", "job_id", "number", "places", "result", "results", "settings", "stopped", "weights_sha256"]
    BASELINE_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    EDITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    PLACES_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    WEIGHTS_SHA256_FIELD_NUMBER: _ClassVar[int]
    baseline: bool
    done: bool
    edition: int
    error: str
    job_id: str
    number: int
    places: _containers.RepeatedScalarFieldContainer[float]
    result: float
    results: _containers.RepeatedScalarFieldContainer[float]
    settings: _containers.RepeatedScalarFieldContainer[str]
    stopped: int
    weights_sha256: str
    def __init__(self, number: _Optional[int] = ..., settings: _Optional[_Iterable[str]] = ..., places: _Optional[_Iterable[float]] = ..., job_id: _Optional[str] = ..., baseline: bool = ..., done: bool = ..., results: _Optional[_Iterable[float]] = ..., result: _Optional[float] = ..., stopped: _Optional[int] = ..., error: _Optional[str] = ..., weights_sha256: _Optional[str] = ..., edition: _Optional[int] = ...) -> None: ...

class SubmitSearchRequest(_message.Message):
    __slots__ = ["job", "method", "parallel", "search_yaml", "trials"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    METHOD_FIELD_NUMBER: _ClassVar[int]
    PARALLEL_FIELD_NUMBER: _ClassVar[int]
    SEARCH_YAML_FIELD_NUMBER: _ClassVar[int]
    TRIALS_FIELD_NUMBER: _ClassVar[int]
    job: _jobs_pb2.SubmitRequest
    method: str
    parallel: int
    search_yaml: bytes
    trials: int
    def __init__(self, job: _Optional[_Union[_jobs_pb2.SubmitRequest, _Mapping]] = ..., search_yaml: _Optional[bytes] = ..., trials: _Optional[int] = ..., method: _Optional[str] = ..., parallel: _Optional[int] = ...) -> None: ...

class SubmitSearchResponse(_message.Message):
    __slots__ = ["reference", "search_id", "warnings"]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    SEARCH_ID_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    reference: str
    search_id: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, search_id: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., reference: _Optional[str] = ...) -> None: ...

class WatchSearchRequest(_message.Message):
    __slots__ = ["search_id"]
    SEARCH_ID_FIELD_NUMBER: _ClassVar[int]
    search_id: str
    def __init__(self, search_id: _Optional[str] = ...) -> None: ...

class WatchSearchResponse(_message.Message):
    __slots__ = ["search"]
    SEARCH_FIELD_NUMBER: _ClassVar[int]
    search: Search
    def __init__(self, search: _Optional[_Union[Search, _Mapping]] = ...) -> None: ...
