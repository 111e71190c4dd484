from google.protobuf import timestamp_pb2 as _timestamp_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
JOB_STATE_CANCELLED: JobState
JOB_STATE_FAILED: JobState
JOB_STATE_QUEUED: JobState
JOB_STATE_RUNNING: JobState
JOB_STATE_SUCCEEDED: JobState
JOB_STATE_UNSPECIFIED: JobState
JOB_STATE_WAITING: JobState

class Backlog(_message.Message):
    __slots__ = ["bytes", "files", "names", "problem", "progress"]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    files: int
    names: _containers.RepeatedScalarFieldContainer[str]
    problem: str
    progress: int
    def __init__(self, files: _Optional[int] = ..., bytes: _Optional[int] = ..., names: _Optional[_Iterable[str]] = ..., problem: _Optional[str] = ..., progress: _Optional[int] = ...) -> None: ...

class Checkpoint(_message.Message):
    __slots__ = ["bytes", "copied", "cursor", "sha256", "stored", "worker_ids"]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    COPIED_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    STORED_FIELD_NUMBER: _ClassVar[int]
    WORKER_IDS_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    copied: bool
    cursor: Cursor
    sha256: str
    stored: bool
    worker_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cursor: _Optional[_Union[Cursor, _Mapping]] = ..., sha256: _Optional[str] = ..., bytes: _Optional[int] = ..., worker_ids: _Optional[_Iterable[str]] = ..., copied: bool = ..., stored: bool = ...) -> None: ...

class Cursor(_message.Message):
    __slots__ = ["epoch", "step"]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    step: int
    def __init__(self, epoch: _Optional[int] = ..., step: _Optional[int] = ...) -> None: ...

class Disk(_message.Message):
    __slots__ = ["free_bytes", "total_bytes"]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    free_bytes: int
    total_bytes: int
    def __init__(self, free_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ...) -> None: ...

class EpochResult(_message.Message):
    __slots__ = ["epoch", "global_step", "kept", "partial", "points", "refit_steps", "repeated_steps", "seconds", "seen", "start", "test_loss", "test_metrics", "train_loss", "train_metrics", "uncalibrated", "validation_loss", "validation_metrics"]
    class TestMetricsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    class TrainMetricsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    class ValidationMetricsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    GLOBAL_STEP_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    POINTS_FIELD_NUMBER: _ClassVar[int]
    REFIT_STEPS_FIELD_NUMBER: _ClassVar[int]
    REPEATED_STEPS_FIELD_NUMBER: _ClassVar[int]
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TEST_LOSS_FIELD_NUMBER: _ClassVar[int]
    TEST_METRICS_FIELD_NUMBER: _ClassVar[int]
    TRAIN_LOSS_FIELD_NUMBER: _ClassVar[int]
    TRAIN_METRICS_FIELD_NUMBER: _ClassVar[int]
    UNCALIBRATED_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_LOSS_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_METRICS_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    global_step: int
    kept: bool
    partial: bool
    points: _containers.RepeatedCompositeFieldContainer[StepPoint]
    refit_steps: int
    repeated_steps: int
    seconds: float
    seen: bool
    start: EpochResult
    test_loss: float
    test_metrics: _containers.ScalarMap[str, float]
    train_loss: float
    train_metrics: _containers.ScalarMap[str, float]
    uncalibrated: EpochResult
    validation_loss: float
    validation_metrics: _containers.ScalarMap[str, float]
    def __init__(self, epoch: _Optional[int] = ..., train_loss: _Optional[float] = ..., train_metrics: _Optional[_Mapping[str, float]] = ..., test_loss: _Optional[float] = ..., test_metrics: _Optional[_Mapping[str, float]] = ..., seconds: _Optional[float] = ..., global_step: _Optional[int] = ..., kept: bool = ..., validation_loss: _Optional[float] = ..., validation_metrics: _Optional[_Mapping[str, float]] = ..., start: _Optional[_Union[EpochResult, _Mapping]] = ..., seen: bool = ..., repeated_steps: _Optional[int] = ..., refit_steps: _Optional[int] = ..., uncalibrated: _Optional[_Union[EpochResult, _Mapping]] = ..., partial: bool = ..., points: _Optional[_Iterable[_Union[StepPoint, _Mapping]]] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ["at", "message", "node", "routine", "step"]
    AT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ROUTINE_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    at: _timestamp_pb2.Timestamp
    message: str
    node: str
    routine: bool
    step: int
    def __init__(self, at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., node: _Optional[str] = ..., message: _Optional[str] = ..., routine: bool = ..., step: _Optional[int] = ...) -> None: ...

class Load(_message.Message):
    __slots__ = ["available_memory_bytes", "cpu_wait", "disk", "memory_bytes", "records_per_second", "ring_bytes_per_second", "step_seconds"]
    class StepSecondsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    AVAILABLE_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    CPU_WAIT_FIELD_NUMBER: _ClassVar[int]
    DISK_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    RECORDS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    RING_BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    STEP_SECONDS_FIELD_NUMBER: _ClassVar[int]
    available_memory_bytes: int
    cpu_wait: float
    disk: Disk
    memory_bytes: int
    records_per_second: float
    ring_bytes_per_second: float
    step_seconds: _containers.ScalarMap[str, float]
    def __init__(self, records_per_second: _Optional[float] = ..., memory_bytes: _Optional[int] = ..., step_seconds: _Optional[_Mapping[str, float]] = ..., ring_bytes_per_second: _Optional[float] = ..., disk: _Optional[_Union[Disk, _Mapping]] = ..., available_memory_bytes: _Optional[int] = ..., cpu_wait: _Optional[float] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ["address", "lanes", "origin", "worker_id"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LANES_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    address: str
    lanes: _containers.RepeatedScalarFieldContainer[int]
    origin: str
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., address: _Optional[str] = ..., lanes: _Optional[_Iterable[int]] = ..., origin: _Optional[str] = ...) -> None: ...

class Span(_message.Message):
    __slots__ = ["begin_nanos", "nanos", "phase", "step", "work"]
    BEGIN_NANOS_FIELD_NUMBER: _ClassVar[int]
    NANOS_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    WORK_FIELD_NUMBER: _ClassVar[int]
    begin_nanos: int
    nanos: int
    phase: str
    step: int
    work: float
    def __init__(self, phase: _Optional[str] = ..., step: _Optional[int] = ..., begin_nanos: _Optional[int] = ..., nanos: _Optional[int] = ..., work: _Optional[float] = ...) -> None: ...

class StepCallbacks(_message.Message):
    __slots__ = ["every", "offset", "scaled", "scaled_from", "with_losses", "with_order"]
    EVERY_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    SCALED_FIELD_NUMBER: _ClassVar[int]
    SCALED_FROM_FIELD_NUMBER: _ClassVar[int]
    WITH_LOSSES_FIELD_NUMBER: _ClassVar[int]
    WITH_ORDER_FIELD_NUMBER: _ClassVar[int]
    every: _containers.RepeatedScalarFieldContainer[int]
    offset: int
    scaled: _containers.RepeatedScalarFieldContainer[int]
    scaled_from: int
    with_losses: bool
    with_order: bool
    def __init__(self, every: _Optional[_Iterable[int]] = ..., offset: _Optional[int] = ..., with_losses: bool = ..., with_order: bool = ..., scaled: _Optional[_Iterable[int]] = ..., scaled_from: _Optional[int] = ...) -> None: ...

class StepPoint(_message.Message):
    __slots__ = ["cursor", "global_step", "gradient_norm", "learning_rate", "loss", "metrics", "records_per_second"]
    class MetricsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    GLOBAL_STEP_FIELD_NUMBER: _ClassVar[int]
    GRADIENT_NORM_FIELD_NUMBER: _ClassVar[int]
    LEARNING_RATE_FIELD_NUMBER: _ClassVar[int]
    LOSS_FIELD_NUMBER: _ClassVar[int]
    METRICS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    cursor: Cursor
    global_step: int
    gradient_norm: float
    learning_rate: float
    loss: float
    metrics: _containers.ScalarMap[str, float]
    records_per_second: float
    def __init__(self, global_step: _Optional[int] = ..., cursor: _Optional[_Union[Cursor, _Mapping]] = ..., loss: _Optional[float] = ..., metrics: _Optional[_Mapping[str, float]] = ..., records_per_second: _Optional[float] = ..., learning_rate: _Optional[float] = ..., gradient_norm: _Optional[float] = ...) -> None: ...

class TraceRequest(_message.Message):
    __slots__ = ["job_id", "worker_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    worker_id: str
    def __init__(self, job_id: _Optional[str] = ..., worker_id: _Optional[str] = ...) -> None: ...

class TraceResponse(_message.Message):
    __slots__ = ["clock_start", "cpu_wait", "spans"]
    CLOCK_START_FIELD_NUMBER: _ClassVar[int]
    CPU_WAIT_FIELD_NUMBER: _ClassVar[int]
    SPANS_FIELD_NUMBER: _ClassVar[int]
    clock_start: _timestamp_pb2.Timestamp
    cpu_wait: float
    spans: _containers.RepeatedCompositeFieldContainer[Span]
    def __init__(self, clock_start: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., spans: _Optional[_Iterable[_Union[Span, _Mapping]]] = ..., cpu_wait: _Optional[float] = ...) -> None: ...

class JobState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
