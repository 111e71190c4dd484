from google.protobuf import timestamp_pb2 as _timestamp_pb2
from lockstep.v1 import files_pb2 as _files_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AnnounceRequest(_message.Message):
    __slots__ = ["job", "progress"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    job: SubmitRequest
    progress: SubmissionProgressResponse
    def __init__(self, job: _Optional[_Union[SubmitRequest, _Mapping]] = ..., progress: _Optional[_Union[SubmissionProgressResponse, _Mapping]] = ...) -> None: ...

class AnnounceResponse(_message.Message):
    __slots__ = ["has_result", "listed", "preparing"]
    HAS_RESULT_FIELD_NUMBER: _ClassVar[int]
    LISTED_FIELD_NUMBER: _ClassVar[int]
    PREPARING_FIELD_NUMBER: _ClassVar[int]
    has_result: bool
    listed: bool
    preparing: bool
    def __init__(self, listed: bool = ..., has_result: bool = ..., preparing: bool = ...) -> None: ...

class Benchmark(_message.Message):
    __slots__ = ["steps", "workers"]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    steps: int
    workers: int
    def __init__(self, steps: _Optional[int] = ..., workers: _Optional[int] = ...) -> None: ...

class BenchmarkEstimate(_message.Message):
    __slots__ = ["round_steps", "step_seconds"]
    ROUND_STEPS_FIELD_NUMBER: _ClassVar[int]
    STEP_SECONDS_FIELD_NUMBER: _ClassVar[int]
    round_steps: int
    step_seconds: _containers.RepeatedScalarFieldContainer[float]
    def __init__(self, step_seconds: _Optional[_Iterable[float]] = ..., round_steps: _Optional[int] = ...) -> None: ...

class CancelRequest(_message.Message):
    __slots__ = ["cause", "detail", "job_id", "lease"]
    class Cause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    CAUSE_CLIENT_FAILED: CancelRequest.Cause
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_INTERRUPTED: CancelRequest.Cause
    CAUSE_UNSPECIFIED: CancelRequest.Cause
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    cause: CancelRequest.Cause
    detail: str
    job_id: str
    lease: int
    def __init__(self, job_id: _Optional[str] = ..., cause: _Optional[_Union[CancelRequest.Cause, str]] = ..., detail: _Optional[str] = ..., lease: _Optional[int] = ...) -> None: ...

class CancelResponse(_message.Message):
    __slots__ = ["job"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: Job
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class CollectRequest(_message.Message):
    __slots__ = ["job_id", "lease"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    lease: int
    def __init__(self, job_id: _Optional[str] = ..., lease: _Optional[int] = ...) -> None: ...

class CollectResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Coordinator(_message.Message):
    __slots__ = ["address", "alive", "backlog", "certificate_ends", "disk", "id", "leader", "store_available_bytes", "trouble", "version"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_ENDS_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    STORE_AVAILABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TROUBLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    address: str
    alive: bool
    backlog: _types_pb2.Backlog
    certificate_ends: _timestamp_pb2.Timestamp
    disk: _types_pb2.Disk
    id: str
    leader: bool
    store_available_bytes: int
    trouble: str
    version: str
    def __init__(self, id: _Optional[str] = ..., address: _Optional[str] = ..., leader: bool = ..., alive: bool = ..., certificate_ends: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., trouble: _Optional[str] = ..., version: _Optional[str] = ..., disk: _Optional[_Union[_types_pb2.Disk, _Mapping]] = ..., store_available_bytes: _Optional[int] = ..., backlog: _Optional[_Union[_types_pb2.Backlog, _Mapping]] = ...) -> None: ...

class DeleteRequest(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class DeleteResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class DescribeRequest(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class DescribeResponse(_message.Message):
    __slots__ = ["about", "examination", "problem"]
    ABOUT_FIELD_NUMBER: _ClassVar[int]
    EXAMINATION_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    about: bytes
    examination: bytes
    problem: str
    def __init__(self, about: _Optional[bytes] = ..., examination: _Optional[bytes] = ..., problem: _Optional[str] = ...) -> None: ...

class DownloadRequest(_message.Message):
    __slots__ = ["base_sha256", "job_id", "optimizer", "unfinished", "without_base"]
    BASE_SHA256_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    OPTIMIZER_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_BASE_FIELD_NUMBER: _ClassVar[int]
    base_sha256: str
    job_id: str
    optimizer: bool
    unfinished: bool
    without_base: bool
    def __init__(self, job_id: _Optional[str] = ..., without_base: bool = ..., base_sha256: _Optional[str] = ..., optimizer: bool = ..., unfinished: bool = ...) -> None: ...

class DownloadResponse(_message.Message):
    __slots__ = ["data", "sha256", "total_bytes", "unfinished_at"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_AT_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    sha256: str
    total_bytes: int
    unfinished_at: int
    def __init__(self, data: _Optional[bytes] = ..., total_bytes: _Optional[int] = ..., sha256: _Optional[str] = ..., unfinished_at: _Optional[int] = ...) -> None: ...

class Follows(_message.Message):
    __slots__ = ["epochs", "reference", "steps"]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    epochs: int
    reference: str
    steps: int
    def __init__(self, reference: _Optional[str] = ..., epochs: _Optional[int] = ..., steps: _Optional[int] = ...) -> None: ...

class GetRequest(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ["job"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: Job
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class Job(_message.Message):
    __slots__ = ["archived", "baseline", "checkpoints", "collected", "cursor", "ended_at", "epochs", "error", "feed_limit", "generation", "history", "id", "invited", "labels", "lanes", "members", "naive", "name", "optimizer_sha256", "owner", "parameters", "priority", "reason", "records", "records_per_second", "reference", "repeated_steps", "replaced", "result", "rollbacks", "settings", "spec_yaml", "started_at", "state", "step_fraction", "steps_per_epoch", "submitted_at", "unused_workers", "wait", "warning_workers", "warnings", "weights_sha256", "workers_max", "workers_min"]
    class BaselineEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    class NaiveEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    BASELINE_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINTS_FIELD_NUMBER: _ClassVar[int]
    COLLECTED_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    ENDED_AT_FIELD_NUMBER: _ClassVar[int]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    FEED_LIMIT_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    INVITED_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LANES_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NAIVE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OPTIMIZER_SHA256_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PARAMETERS_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    REPEATED_STEPS_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    ROLLBACKS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    SPEC_YAML_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STEPS_PER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    STEP_FRACTION_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    UNUSED_WORKERS_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    WARNING_WORKERS_FIELD_NUMBER: _ClassVar[int]
    WEIGHTS_SHA256_FIELD_NUMBER: _ClassVar[int]
    WORKERS_MAX_FIELD_NUMBER: _ClassVar[int]
    WORKERS_MIN_FIELD_NUMBER: _ClassVar[int]
    archived: bool
    baseline: _containers.ScalarMap[str, float]
    checkpoints: _containers.RepeatedCompositeFieldContainer[_types_pb2.Checkpoint]
    collected: bool
    cursor: _types_pb2.Cursor
    ended_at: _timestamp_pb2.Timestamp
    epochs: int
    error: str
    feed_limit: str
    generation: int
    history: _containers.RepeatedCompositeFieldContainer[_types_pb2.EpochResult]
    id: str
    invited: _containers.RepeatedScalarFieldContainer[str]
    labels: _containers.RepeatedScalarFieldContainer[str]
    lanes: int
    members: _containers.RepeatedCompositeFieldContainer[_types_pb2.Member]
    naive: _containers.ScalarMap[str, float]
    name: str
    optimizer_sha256: str
    owner: str
    parameters: int
    priority: int
    reason: str
    records: int
    records_per_second: float
    reference: str
    repeated_steps: int
    replaced: bool
    result: _types_pb2.EpochResult
    rollbacks: _containers.RepeatedScalarFieldContainer[int]
    settings: _containers.RepeatedScalarFieldContainer[str]
    spec_yaml: bytes
    started_at: _timestamp_pb2.Timestamp
    state: _types_pb2.JobState
    step_fraction: float
    steps_per_epoch: int
    submitted_at: _timestamp_pb2.Timestamp
    unused_workers: str
    wait: Wait
    warning_workers: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    weights_sha256: str
    workers_max: int
    workers_min: int
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., state: _Optional[_Union[_types_pb2.JobState, str]] = ..., reason: _Optional[str] = ..., priority: _Optional[int] = ..., submitted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., started_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., ended_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., spec_yaml: _Optional[bytes] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ..., epochs: _Optional[int] = ..., steps_per_epoch: _Optional[int] = ..., records: _Optional[int] = ..., parameters: _Optional[int] = ..., generation: _Optional[int] = ..., members: _Optional[_Iterable[_Union[_types_pb2.Member, _Mapping]]] = ..., history: _Optional[_Iterable[_Union[_types_pb2.EpochResult, _Mapping]]] = ..., checkpoints: _Optional[_Iterable[_Union[_types_pb2.Checkpoint, _Mapping]]] = ..., weights_sha256: _Optional[str] = ..., error: _Optional[str] = ..., records_per_second: _Optional[float] = ..., lanes: _Optional[int] = ..., workers_min: _Optional[int] = ..., workers_max: _Optional[int] = ..., naive: _Optional[_Mapping[str, float]] = ..., settings: _Optional[_Iterable[str]] = ..., owner: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., rollbacks: _Optional[_Iterable[int]] = ..., step_fraction: _Optional[float] = ..., invited: _Optional[_Iterable[str]] = ..., unused_workers: _Optional[str] = ..., repeated_steps: _Optional[int] = ..., baseline: _Optional[_Mapping[str, float]] = ..., labels: _Optional[_Iterable[str]] = ..., archived: bool = ..., reference: _Optional[str] = ..., feed_limit: _Optional[str] = ..., wait: _Optional[_Union[Wait, _Mapping]] = ..., replaced: bool = ..., optimizer_sha256: _Optional[str] = ..., warning_workers: _Optional[_Iterable[str]] = ..., result: _Optional[_Union[_types_pb2.EpochResult, _Mapping]] = ..., collected: bool = ...) -> None: ...

class ListPendingRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListPendingResponse(_message.Message):
    __slots__ = ["jobs"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[PendingJob]
    def __init__(self, jobs: _Optional[_Iterable[_Union[PendingJob, _Mapping]]] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ["after", "paged", "recent", "without_spec"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    PAGED_FIELD_NUMBER: _ClassVar[int]
    RECENT_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_SPEC_FIELD_NUMBER: _ClassVar[int]
    after: int
    paged: bool
    recent: bool
    without_spec: bool
    def __init__(self, paged: bool = ..., after: _Optional[int] = ..., recent: bool = ..., without_spec: bool = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ["archived", "jobs", "next"]
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    archived: int
    jobs: _containers.RepeatedCompositeFieldContainer[Job]
    next: int
    def __init__(self, jobs: _Optional[_Iterable[_Union[Job, _Mapping]]] = ..., next: _Optional[int] = ..., archived: _Optional[int] = ...) -> None: ...

class LogsRequest(_message.Message):
    __slots__ = ["follow", "job_id"]
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    follow: bool
    job_id: str
    def __init__(self, job_id: _Optional[str] = ..., follow: bool = ...) -> None: ...

class LogsResponse(_message.Message):
    __slots__ = ["events"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_types_pb2.Event]
    def __init__(self, events: _Optional[_Iterable[_Union[_types_pb2.Event, _Mapping]]] = ...) -> None: ...

class NodesRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class NodesResponse(_message.Message):
    __slots__ = ["cluster_id", "coordinators", "jobs_without_model", "log_upgrade_pending", "workers"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    COORDINATORS_FIELD_NUMBER: _ClassVar[int]
    JOBS_WITHOUT_MODEL_FIELD_NUMBER: _ClassVar[int]
    LOG_UPGRADE_PENDING_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    coordinators: _containers.RepeatedCompositeFieldContainer[Coordinator]
    jobs_without_model: _containers.RepeatedScalarFieldContainer[str]
    log_upgrade_pending: bool
    workers: _containers.RepeatedCompositeFieldContainer[Worker]
    def __init__(self, coordinators: _Optional[_Iterable[_Union[Coordinator, _Mapping]]] = ..., workers: _Optional[_Iterable[_Union[Worker, _Mapping]]] = ..., cluster_id: _Optional[str] = ..., jobs_without_model: _Optional[_Iterable[str]] = ..., log_upgrade_pending: bool = ...) -> None: ...

class PendingJob(_message.Message):
    __slots__ = ["error", "id", "name", "owner", "phase", "priority", "progress", "settings", "submitted_at"]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    SUBMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    error: str
    id: str
    name: str
    owner: str
    phase: str
    priority: int
    progress: SubmissionProgressResponse
    settings: _containers.RepeatedScalarFieldContainer[str]
    submitted_at: _timestamp_pb2.Timestamp
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., owner: _Optional[str] = ..., priority: _Optional[int] = ..., phase: _Optional[str] = ..., submitted_at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., progress: _Optional[_Union[SubmissionProgressResponse, _Mapping]] = ..., error: _Optional[str] = ..., settings: _Optional[_Iterable[str]] = ...) -> None: ...

class Replaced(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ResumeRequest(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class ResumeResponse(_message.Message):
    __slots__ = ["job"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: Job
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class RunsRequest(_message.Message):
    __slots__ = ["details", "ids", "limit", "tensorboard"]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    TENSORBOARD_FIELD_NUMBER: _ClassVar[int]
    details: bool
    ids: _containers.RepeatedScalarFieldContainer[str]
    limit: int
    tensorboard: bool
    def __init__(self, ids: _Optional[_Iterable[str]] = ..., limit: _Optional[int] = ..., details: bool = ..., tensorboard: bool = ...) -> None: ...

class RunsResponse(_message.Message):
    __slots__ = ["data", "name", "run_id"]
    DATA_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RUN_ID_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    name: str
    run_id: str
    def __init__(self, run_id: _Optional[str] = ..., name: _Optional[str] = ..., data: _Optional[bytes] = ...) -> None: ...

class SubmissionProgressRequest(_message.Message):
    __slots__ = ["request_id"]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    request_id: str
    def __init__(self, request_id: _Optional[str] = ...) -> None: ...

class SubmissionProgressResponse(_message.Message):
    __slots__ = ["doing", "done", "job_id", "total"]
    DOING_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    doing: str
    done: int
    job_id: str
    total: int
    def __init__(self, doing: _Optional[str] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., job_id: _Optional[str] = ...) -> None: ...

class SubmitRequest(_message.Message):
    __slots__ = ["applied_overrides", "attach_key", "benchmark", "call_digest", "data_root", "detach", "feeds", "file_digests", "file_name", "find_only", "follows", "job_yaml", "notes", "omit_cluster_notes", "overrides", "packed_images", "request_id", "resume_cancelled", "scale_override", "step_callbacks", "supervised", "table_bytes", "upload", "validate_only", "wants_lease", "with_optimizer", "written_yaml"]
    class FileDigestsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    APPLIED_OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    ATTACH_KEY_FIELD_NUMBER: _ClassVar[int]
    BENCHMARK_FIELD_NUMBER: _ClassVar[int]
    CALL_DIGEST_FIELD_NUMBER: _ClassVar[int]
    DATA_ROOT_FIELD_NUMBER: _ClassVar[int]
    DETACH_FIELD_NUMBER: _ClassVar[int]
    FEEDS_FIELD_NUMBER: _ClassVar[int]
    FILE_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    FILE_NAME_FIELD_NUMBER: _ClassVar[int]
    FIND_ONLY_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    JOB_YAML_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    OMIT_CLUSTER_NOTES_FIELD_NUMBER: _ClassVar[int]
    OVERRIDES_FIELD_NUMBER: _ClassVar[int]
    PACKED_IMAGES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    RESUME_CANCELLED_FIELD_NUMBER: _ClassVar[int]
    SCALE_OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    STEP_CALLBACKS_FIELD_NUMBER: _ClassVar[int]
    SUPERVISED_FIELD_NUMBER: _ClassVar[int]
    TABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    WANTS_LEASE_FIELD_NUMBER: _ClassVar[int]
    WITH_OPTIMIZER_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_YAML_FIELD_NUMBER: _ClassVar[int]
    applied_overrides: _containers.RepeatedScalarFieldContainer[str]
    attach_key: str
    benchmark: Benchmark
    call_digest: str
    data_root: str
    detach: bool
    feeds: bool
    file_digests: _containers.ScalarMap[str, str]
    file_name: str
    find_only: bool
    follows: Follows
    job_yaml: bytes
    notes: _containers.RepeatedScalarFieldContainer[str]
    omit_cluster_notes: bool
    overrides: _containers.RepeatedScalarFieldContainer[str]
    packed_images: int
    request_id: str
    resume_cancelled: bool
    scale_override: str
    step_callbacks: _types_pb2.StepCallbacks
    supervised: bool
    table_bytes: int
    upload: _files_pb2.Upload
    validate_only: bool
    wants_lease: bool
    with_optimizer: bool
    written_yaml: bytes
    def __init__(self, job_yaml: _Optional[bytes] = ..., file_name: _Optional[str] = ..., data_root: _Optional[str] = ..., overrides: _Optional[_Iterable[str]] = ..., validate_only: bool = ..., request_id: _Optional[str] = ..., file_digests: _Optional[_Mapping[str, str]] = ..., upload: _Optional[_Union[_files_pb2.Upload, _Mapping]] = ..., packed_images: _Optional[int] = ..., table_bytes: _Optional[int] = ..., detach: bool = ..., supervised: bool = ..., step_callbacks: _Optional[_Union[_types_pb2.StepCallbacks, _Mapping]] = ..., attach_key: _Optional[str] = ..., resume_cancelled: bool = ..., find_only: bool = ..., with_optimizer: bool = ..., feeds: bool = ..., omit_cluster_notes: bool = ..., benchmark: _Optional[_Union[Benchmark, _Mapping]] = ..., wants_lease: bool = ..., call_digest: _Optional[str] = ..., scale_override: _Optional[str] = ..., follows: _Optional[_Union[Follows, _Mapping]] = ..., applied_overrides: _Optional[_Iterable[str]] = ..., written_yaml: _Optional[bytes] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class SubmitResponse(_message.Message):
    __slots__ = ["attached", "benchmark", "finished", "job_id", "lease", "notes", "reference"]
    ATTACHED_FIELD_NUMBER: _ClassVar[int]
    BENCHMARK_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    attached: bool
    benchmark: BenchmarkEstimate
    finished: bool
    job_id: str
    lease: int
    notes: _containers.RepeatedScalarFieldContainer[str]
    reference: str
    def __init__(self, job_id: _Optional[str] = ..., notes: _Optional[_Iterable[str]] = ..., reference: _Optional[str] = ..., attached: bool = ..., benchmark: _Optional[_Union[BenchmarkEstimate, _Mapping]] = ..., lease: _Optional[int] = ..., finished: bool = ...) -> None: ...

class Wait(_message.Message):
    __slots__ = ["client_lost", "epoch", "kind", "step", "suspended"]
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    CLIENT_LOST_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    KIND_BATCH: Wait.Kind
    KIND_CALLBACK: Wait.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    KIND_MEMORY: Wait.Kind
    KIND_STORE: Wait.Kind
    KIND_UNSPECIFIED: Wait.Kind
    STEP_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_FIELD_NUMBER: _ClassVar[int]
    client_lost: bool
    epoch: int
    kind: Wait.Kind
    step: int
    suspended: bool
    def __init__(self, kind: _Optional[_Union[Wait.Kind, str]] = ..., epoch: _Optional[int] = ..., step: _Optional[int] = ..., client_lost: bool = ..., suspended: bool = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["after_step", "attends", "job_id", "lease", "rollbacks", "without_spec"]
    AFTER_STEP_FIELD_NUMBER: _ClassVar[int]
    ATTENDS_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    ROLLBACKS_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_SPEC_FIELD_NUMBER: _ClassVar[int]
    after_step: int
    attends: bool
    job_id: str
    lease: int
    rollbacks: int
    without_spec: bool
    def __init__(self, job_id: _Optional[str] = ..., after_step: _Optional[int] = ..., rollbacks: _Optional[int] = ..., without_spec: bool = ..., attends: bool = ..., lease: _Optional[int] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["job", "points"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    POINTS_FIELD_NUMBER: _ClassVar[int]
    job: Job
    points: _containers.RepeatedCompositeFieldContainer[_types_pb2.StepPoint]
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ..., points: _Optional[_Iterable[_Union[_types_pb2.StepPoint, _Mapping]]] = ...) -> None: ...

class WithdrawRequest(_message.Message):
    __slots__ = ["only_upload", "request_id"]
    ONLY_UPLOAD_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    only_upload: bool
    request_id: str
    def __init__(self, request_id: _Optional[str] = ..., only_upload: bool = ...) -> None: ...

class WithdrawResponse(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class Worker(_message.Message):
    __slots__ = ["address", "alive", "certificate_ends", "cpus", "drained", "draining", "faulty", "id", "incompatible", "isa", "job_id", "labels", "lanes", "last_seen", "load", "machine", "memory_limit_bytes", "revoked", "stopped", "threads", "unreachable", "version"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ALIVE_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_ENDS_FIELD_NUMBER: _ClassVar[int]
    CPUS_FIELD_NUMBER: _ClassVar[int]
    DRAINED_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    FAULTY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    INCOMPATIBLE_FIELD_NUMBER: _ClassVar[int]
    ISA_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    LANES_FIELD_NUMBER: _ClassVar[int]
    LAST_SEEN_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    MACHINE_FIELD_NUMBER: _ClassVar[int]
    MEMORY_LIMIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    THREADS_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    address: str
    alive: bool
    certificate_ends: _timestamp_pb2.Timestamp
    cpus: _containers.RepeatedScalarFieldContainer[int]
    drained: bool
    draining: bool
    faulty: bool
    id: str
    incompatible: str
    isa: str
    job_id: str
    labels: _containers.RepeatedScalarFieldContainer[str]
    lanes: _containers.RepeatedScalarFieldContainer[int]
    last_seen: _timestamp_pb2.Timestamp
    load: _types_pb2.Load
    machine: str
    memory_limit_bytes: int
    revoked: bool
    stopped: bool
    threads: int
    unreachable: str
    version: str
    def __init__(self, id: _Optional[str] = ..., address: _Optional[str] = ..., alive: bool = ..., job_id: _Optional[str] = ..., isa: _Optional[str] = ..., threads: _Optional[int] = ..., version: _Optional[str] = ..., last_seen: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., lanes: _Optional[_Iterable[int]] = ..., load: _Optional[_Union[_types_pb2.Load, _Mapping]] = ..., memory_limit_bytes: _Optional[int] = ..., certificate_ends: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., faulty: bool = ..., unreachable: _Optional[str] = ..., labels: _Optional[_Iterable[str]] = ..., drained: bool = ..., draining: bool = ..., revoked: bool = ..., incompatible: _Optional[str] = ..., stopped: bool = ..., machine: _Optional[str] = ..., cpus: _Optional[_Iterable[int]] = ...) -> None: ...
