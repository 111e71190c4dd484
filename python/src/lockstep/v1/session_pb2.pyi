from google.protobuf import timestamp_pb2 as _timestamp_pb2
from lockstep.v1 import certificates_pb2 as _certificates_pb2
from lockstep.v1 import links_pb2 as _links_pb2
from lockstep.v1 import tunnels_pb2 as _tunnels_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Assignment(_message.Message):
    __slots__ = ["base_in_place", "checkpoint", "data_root", "generation", "invited", "job_id", "members", "newcomers", "orderly", "restore", "rules", "shards", "spec_yaml", "step_callbacks", "store_optimizer", "supervised", "test_manifest", "train_manifest", "validation_manifest", "with_optimizer"]
    BASE_IN_PLACE_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    DATA_ROOT_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    INVITED_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NEWCOMERS_FIELD_NUMBER: _ClassVar[int]
    ORDERLY_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    SPEC_YAML_FIELD_NUMBER: _ClassVar[int]
    STEP_CALLBACKS_FIELD_NUMBER: _ClassVar[int]
    STORE_OPTIMIZER_FIELD_NUMBER: _ClassVar[int]
    SUPERVISED_FIELD_NUMBER: _ClassVar[int]
    TEST_MANIFEST_FIELD_NUMBER: _ClassVar[int]
    TRAIN_MANIFEST_FIELD_NUMBER: _ClassVar[int]
    VALIDATION_MANIFEST_FIELD_NUMBER: _ClassVar[int]
    WITH_OPTIMIZER_FIELD_NUMBER: _ClassVar[int]
    base_in_place: bool
    checkpoint: _types_pb2.Checkpoint
    data_root: str
    generation: int
    invited: bool
    job_id: str
    members: _containers.RepeatedCompositeFieldContainer[_types_pb2.Member]
    newcomers: _containers.RepeatedCompositeFieldContainer[_types_pb2.Member]
    orderly: bool
    restore: bool
    rules: int
    shards: str
    spec_yaml: bytes
    step_callbacks: _types_pb2.StepCallbacks
    store_optimizer: bool
    supervised: bool
    test_manifest: bytes
    train_manifest: bytes
    validation_manifest: bytes
    with_optimizer: bool
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., members: _Optional[_Iterable[_Union[_types_pb2.Member, _Mapping]]] = ..., spec_yaml: _Optional[bytes] = ..., data_root: _Optional[str] = ..., train_manifest: _Optional[bytes] = ..., test_manifest: _Optional[bytes] = ..., checkpoint: _Optional[_Union[_types_pb2.Checkpoint, _Mapping]] = ..., validation_manifest: _Optional[bytes] = ..., restore: bool = ..., invited: bool = ..., orderly: bool = ..., shards: _Optional[str] = ..., rules: _Optional[int] = ..., base_in_place: bool = ..., newcomers: _Optional[_Iterable[_Union[_types_pb2.Member, _Mapping]]] = ..., supervised: bool = ..., step_callbacks: _Optional[_Union[_types_pb2.StepCallbacks, _Mapping]] = ..., with_optimizer: bool = ..., store_optimizer: bool = ...) -> None: ...

class CheckpointSaved(_message.Message):
    __slots__ = ["bytes", "copied", "cursor", "job_id", "sha256"]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    COPIED_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    copied: bool
    cursor: _types_pb2.Cursor
    job_id: str
    sha256: str
    def __init__(self, job_id: _Optional[str] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ..., sha256: _Optional[str] = ..., bytes: _Optional[int] = ..., copied: bool = ...) -> None: ...

class ConnectRequest(_message.Message):
    __slots__ = ["checkpoint_saved", "heartbeat", "hello", "job_done", "job_failed", "leaving", "mismatch", "network", "note", "pace", "progress", "ready", "recalled", "ring_broken", "vacated"]
    CHECKPOINT_SAVED_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    HELLO_FIELD_NUMBER: _ClassVar[int]
    JOB_DONE_FIELD_NUMBER: _ClassVar[int]
    JOB_FAILED_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    MISMATCH_FIELD_NUMBER: _ClassVar[int]
    NETWORK_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    PACE_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    RECALLED_FIELD_NUMBER: _ClassVar[int]
    RING_BROKEN_FIELD_NUMBER: _ClassVar[int]
    VACATED_FIELD_NUMBER: _ClassVar[int]
    checkpoint_saved: CheckpointSaved
    heartbeat: Heartbeat
    hello: Hello
    job_done: JobDone
    job_failed: JobFailed
    leaving: Leaving
    mismatch: Mismatch
    network: _links_pb2.Network
    note: Note
    pace: Pace
    progress: Progress
    ready: Ready
    recalled: Recalled
    ring_broken: RingBroken
    vacated: Vacated
    def __init__(self, hello: _Optional[_Union[Hello, _Mapping]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ..., progress: _Optional[_Union[Progress, _Mapping]] = ..., checkpoint_saved: _Optional[_Union[CheckpointSaved, _Mapping]] = ..., ring_broken: _Optional[_Union[RingBroken, _Mapping]] = ..., job_done: _Optional[_Union[JobDone, _Mapping]] = ..., job_failed: _Optional[_Union[JobFailed, _Mapping]] = ..., note: _Optional[_Union[Note, _Mapping]] = ..., pace: _Optional[_Union[Pace, _Mapping]] = ..., network: _Optional[_Union[_links_pb2.Network, _Mapping]] = ..., leaving: _Optional[_Union[Leaving, _Mapping]] = ..., mismatch: _Optional[_Union[Mismatch, _Mapping]] = ..., ready: _Optional[_Union[Ready, _Mapping]] = ..., vacated: _Optional[_Union[Vacated, _Mapping]] = ..., recalled: _Optional[_Union[Recalled, _Mapping]] = ...) -> None: ...

class ConnectResponse(_message.Message):
    __slots__ = ["assignment", "callback", "coordinators", "memo", "reachability", "recall", "reconnect_spread_ms", "release", "revocations", "welcome"]
    ASSIGNMENT_FIELD_NUMBER: _ClassVar[int]
    CALLBACK_FIELD_NUMBER: _ClassVar[int]
    COORDINATORS_FIELD_NUMBER: _ClassVar[int]
    MEMO_FIELD_NUMBER: _ClassVar[int]
    REACHABILITY_FIELD_NUMBER: _ClassVar[int]
    RECALL_FIELD_NUMBER: _ClassVar[int]
    RECONNECT_SPREAD_MS_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    REVOCATIONS_FIELD_NUMBER: _ClassVar[int]
    WELCOME_FIELD_NUMBER: _ClassVar[int]
    assignment: Assignment
    callback: _tunnels_pb2.Callback
    coordinators: _containers.RepeatedScalarFieldContainer[str]
    memo: Memo
    reachability: _tunnels_pb2.Reachability
    recall: Recall
    reconnect_spread_ms: int
    release: Release
    revocations: _containers.RepeatedCompositeFieldContainer[_certificates_pb2.Revocation]
    welcome: Welcome
    def __init__(self, welcome: _Optional[_Union[Welcome, _Mapping]] = ..., assignment: _Optional[_Union[Assignment, _Mapping]] = ..., release: _Optional[_Union[Release, _Mapping]] = ..., reachability: _Optional[_Union[_tunnels_pb2.Reachability, _Mapping]] = ..., callback: _Optional[_Union[_tunnels_pb2.Callback, _Mapping]] = ..., recall: _Optional[_Union[Recall, _Mapping]] = ..., revocations: _Optional[_Iterable[_Union[_certificates_pb2.Revocation, _Mapping]]] = ..., coordinators: _Optional[_Iterable[str]] = ..., reconnect_spread_ms: _Optional[int] = ..., memo: _Optional[_Union[Memo, _Mapping]] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ["certificate_ends", "load", "log"]
    CERTIFICATE_ENDS_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    LOG_FIELD_NUMBER: _ClassVar[int]
    certificate_ends: _timestamp_pb2.Timestamp
    load: _types_pb2.Load
    log: bytes
    def __init__(self, load: _Optional[_Union[_types_pb2.Load, _Mapping]] = ..., certificate_ends: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., log: _Optional[bytes] = ...) -> None: ...

class Held(_message.Message):
    __slots__ = ["cursor", "generation", "job_id", "model_path", "receipt"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    MODEL_PATH_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    cursor: _types_pb2.Cursor
    generation: int
    job_id: str
    model_path: str
    receipt: bool
    def __init__(self, job_id: _Optional[str] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ..., generation: _Optional[int] = ..., model_path: _Optional[str] = ..., receipt: bool = ...) -> None: ...

class Hello(_message.Message):
    __slots__ = ["address", "available_memory_bytes", "cpus", "edition", "encoding_threads", "held", "incarnation", "int8_mixed_speedup", "int8_speedup", "isa", "labels", "machine", "memory_bytes", "memos", "mixed_speedup", "newest_edition", "reachability", "remembers", "speed", "threads", "throttled", "tunnels", "version", "worker_id"]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    CPUS_FIELD_NUMBER: _ClassVar[int]
    EDITION_FIELD_NUMBER: _ClassVar[int]
    ENCODING_THREADS_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    INT8_MIXED_SPEEDUP_FIELD_NUMBER: _ClassVar[int]
    INT8_SPEEDUP_FIELD_NUMBER: _ClassVar[int]
    ISA_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    MACHINE_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMOS_FIELD_NUMBER: _ClassVar[int]
    MIXED_SPEEDUP_FIELD_NUMBER: _ClassVar[int]
    NEWEST_EDITION_FIELD_NUMBER: _ClassVar[int]
    REACHABILITY_FIELD_NUMBER: _ClassVar[int]
    REMEMBERS_FIELD_NUMBER: _ClassVar[int]
    SPEED_FIELD_NUMBER: _ClassVar[int]
    THREADS_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_FIELD_NUMBER: _ClassVar[int]
    TUNNELS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    address: str
    available_memory_bytes: int
    cpus: _containers.RepeatedScalarFieldContainer[int]
    edition: int
    encoding_threads: int
    held: _containers.RepeatedCompositeFieldContainer[Held]
    incarnation: str
    int8_mixed_speedup: float
    int8_speedup: float
    isa: str
    labels: str
    machine: str
    memory_bytes: int
    memos: _containers.RepeatedCompositeFieldContainer[Memo]
    mixed_speedup: float
    newest_edition: int
    reachability: _tunnels_pb2.Reachability
    remembers: bool
    speed: float
    threads: int
    throttled: float
    tunnels: bool
    version: str
    worker_id: str
    def __init__(self, worker_id: _Optional[str] = ..., address: _Optional[str] = ..., incarnation: _Optional[str] = ..., isa: _Optional[str] = ..., threads: _Optional[int] = ..., version: _Optional[str] = ..., held: _Optional[_Iterable[_Union[Held, _Mapping]]] = ..., edition: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., speed: _Optional[float] = ..., tunnels: bool = ..., reachability: _Optional[_Union[_tunnels_pb2.Reachability, _Mapping]] = ..., labels: _Optional[str] = ..., int8_speedup: _Optional[float] = ..., mixed_speedup: _Optional[float] = ..., int8_mixed_speedup: _Optional[float] = ..., encoding_threads: _Optional[int] = ..., memos: _Optional[_Iterable[_Union[Memo, _Mapping]]] = ..., remembers: bool = ..., newest_edition: _Optional[int] = ..., available_memory_bytes: _Optional[int] = ..., throttled: _Optional[float] = ..., machine: _Optional[str] = ..., cpus: _Optional[_Iterable[int]] = ...) -> None: ...

class JobDone(_message.Message):
    __slots__ = ["generation", "history", "job_id", "stopped", "weights_sha256"]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    WEIGHTS_SHA256_FIELD_NUMBER: _ClassVar[int]
    generation: int
    history: _containers.RepeatedCompositeFieldContainer[_types_pb2.EpochResult]
    job_id: str
    stopped: str
    weights_sha256: str
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., weights_sha256: _Optional[str] = ..., history: _Optional[_Iterable[_Union[_types_pb2.EpochResult, _Mapping]]] = ..., stopped: _Optional[str] = ...) -> None: ...

class JobFailed(_message.Message):
    __slots__ = ["error", "generation", "history", "job_id", "worker_only"]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    WORKER_ONLY_FIELD_NUMBER: _ClassVar[int]
    error: str
    generation: int
    history: _containers.RepeatedCompositeFieldContainer[_types_pb2.EpochResult]
    job_id: str
    worker_only: bool
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., error: _Optional[str] = ..., worker_only: bool = ..., history: _Optional[_Iterable[_Union[_types_pb2.EpochResult, _Mapping]]] = ...) -> None: ...

class Leaving(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Memo(_message.Message):
    __slots__ = ["cluster_id", "sealed"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    SEALED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    sealed: bytes
    def __init__(self, cluster_id: _Optional[str] = ..., sealed: _Optional[bytes] = ...) -> None: ...

class Mismatch(_message.Message):
    __slots__ = ["error", "job_id", "outvoted", "suspect_worker_ids"]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    OUTVOTED_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_WORKER_IDS_FIELD_NUMBER: _ClassVar[int]
    error: str
    job_id: str
    outvoted: bool
    suspect_worker_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, job_id: _Optional[str] = ..., suspect_worker_ids: _Optional[_Iterable[str]] = ..., outvoted: bool = ..., error: _Optional[str] = ...) -> None: ...

class NotLeader(_message.Message):
    __slots__ = ["leader_address", "none"]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NONE_FIELD_NUMBER: _ClassVar[int]
    leader_address: str
    none: bool
    def __init__(self, leader_address: _Optional[str] = ..., none: bool = ...) -> None: ...

class Note(_message.Message):
    __slots__ = ["job_id", "message", "topic"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    message: str
    topic: str
    def __init__(self, job_id: _Optional[str] = ..., message: _Optional[str] = ..., topic: _Optional[str] = ...) -> None: ...

class OtherCluster(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Pace(_message.Message):
    __slots__ = ["generation", "job_id", "records_per_second"]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    RECORDS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    generation: int
    job_id: str
    records_per_second: float
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., records_per_second: _Optional[float] = ...) -> None: ...

class Progress(_message.Message):
    __slots__ = ["cursor", "generation", "history", "job_id", "points", "records_per_second", "step_fraction"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    POINTS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    STEP_FRACTION_FIELD_NUMBER: _ClassVar[int]
    cursor: _types_pb2.Cursor
    generation: int
    history: _containers.RepeatedCompositeFieldContainer[_types_pb2.EpochResult]
    job_id: str
    points: _containers.RepeatedCompositeFieldContainer[_types_pb2.StepPoint]
    records_per_second: float
    step_fraction: float
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., cursor: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ..., points: _Optional[_Iterable[_Union[_types_pb2.StepPoint, _Mapping]]] = ..., history: _Optional[_Iterable[_Union[_types_pb2.EpochResult, _Mapping]]] = ..., records_per_second: _Optional[float] = ..., step_fraction: _Optional[float] = ...) -> None: ...

class Ready(_message.Message):
    __slots__ = ["job_id"]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    job_id: str
    def __init__(self, job_id: _Optional[str] = ...) -> None: ...

class Recall(_message.Message):
    __slots__ = ["job_ids", "keep"]
    JOB_IDS_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    job_ids: _containers.RepeatedScalarFieldContainer[str]
    keep: bool
    def __init__(self, job_ids: _Optional[_Iterable[str]] = ..., keep: bool = ...) -> None: ...

class Recalled(_message.Message):
    __slots__ = ["receipts"]
    RECEIPTS_FIELD_NUMBER: _ClassVar[int]
    receipts: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, receipts: _Optional[_Iterable[bytes]] = ...) -> None: ...

class Release(_message.Message):
    __slots__ = ["deleted", "ended", "generation", "hand_over", "job_id", "orderly", "reason", "receipt", "save", "succeeded"]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HAND_OVER_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    ORDERLY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    SAVE_FIELD_NUMBER: _ClassVar[int]
    SUCCEEDED_FIELD_NUMBER: _ClassVar[int]
    deleted: bool
    ended: bool
    generation: int
    hand_over: bool
    job_id: str
    orderly: bool
    reason: str
    receipt: bytes
    save: bool
    succeeded: bool
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., reason: _Optional[str] = ..., deleted: bool = ..., orderly: bool = ..., save: bool = ..., hand_over: bool = ..., receipt: _Optional[bytes] = ..., ended: bool = ..., succeeded: bool = ...) -> None: ...

class RingBroken(_message.Message):
    __slots__ = ["error", "generation", "held", "job_id", "suspect_worker_id"]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    SUSPECT_WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    error: str
    generation: int
    held: _types_pb2.Cursor
    job_id: str
    suspect_worker_id: str
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ..., suspect_worker_id: _Optional[str] = ..., error: _Optional[str] = ..., held: _Optional[_Union[_types_pb2.Cursor, _Mapping]] = ...) -> None: ...

class Vacated(_message.Message):
    __slots__ = ["generation", "job_id"]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    generation: int
    job_id: str
    def __init__(self, job_id: _Optional[str] = ..., generation: _Optional[int] = ...) -> None: ...

class Welcome(_message.Message):
    __slots__ = ["coordinator_id", "heartbeat_ms", "worker_ttl_ms"]
    COORDINATOR_ID_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    WORKER_TTL_MS_FIELD_NUMBER: _ClassVar[int]
    coordinator_id: str
    heartbeat_ms: int
    worker_ttl_ms: int
    def __init__(self, coordinator_id: _Optional[str] = ..., heartbeat_ms: _Optional[int] = ..., worker_ttl_ms: _Optional[int] = ...) -> None: ...
