from lockstep.v1 import peer_pb2 as _peer_pb2
from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EpochWeightsRequest(_message.Message):
    __slots__ = ["epoch", "job_id", "lease", "step"]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    job_id: str
    lease: int
    step: int
    def __init__(self, job_id: _Optional[str] = ..., epoch: _Optional[int] = ..., lease: _Optional[int] = ..., step: _Optional[int] = ...) -> None: ...

class PollEpochRequest(_message.Message):
    __slots__ = ["busy", "decided", "decided_step", "job_id", "lease", "stop"]
    BUSY_FIELD_NUMBER: _ClassVar[int]
    DECIDED_FIELD_NUMBER: _ClassVar[int]
    DECIDED_STEP_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    busy: bool
    decided: int
    decided_step: int
    job_id: str
    lease: int
    stop: bool
    def __init__(self, job_id: _Optional[str] = ..., decided: _Optional[int] = ..., stop: bool = ..., busy: bool = ..., lease: _Optional[int] = ..., decided_step: _Optional[int] = ...) -> None: ...

class PollEpochResponse(_message.Message):
    __slots__ = ["epoch"]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    epoch: _types_pb2.EpochResult
    def __init__(self, epoch: _Optional[_Union[_types_pb2.EpochResult, _Mapping]] = ...) -> None: ...
