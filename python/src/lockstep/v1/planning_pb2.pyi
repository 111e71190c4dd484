from lockstep.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MeasureLinkRequest(_message.Message):
    __slots__ = ["rate", "to"]
    RATE_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    rate: bool
    to: _types_pb2.Member
    def __init__(self, to: _Optional[_Union[_types_pb2.Member, _Mapping]] = ..., rate: bool = ...) -> None: ...

class MeasureLinkResponse(_message.Message):
    __slots__ = ["bits_per_second", "latency_nanos"]
    BITS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    LATENCY_NANOS_FIELD_NUMBER: _ClassVar[int]
    bits_per_second: float
    latency_nanos: int
    def __init__(self, bits_per_second: _Optional[float] = ..., latency_nanos: _Optional[int] = ...) -> None: ...

class SurveyRequest(_message.Message):
    __slots__ = ["attach_key", "call_digest", "dataset", "labels", "probe", "resume_cancelled"]
    ATTACH_KEY_FIELD_NUMBER: _ClassVar[int]
    CALL_DIGEST_FIELD_NUMBER: _ClassVar[int]
    DATASET_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    RESUME_CANCELLED_FIELD_NUMBER: _ClassVar[int]
    attach_key: str
    call_digest: str
    dataset: str
    labels: str
    probe: bool
    resume_cancelled: bool
    def __init__(self, labels: _Optional[str] = ..., dataset: _Optional[str] = ..., probe: bool = ..., attach_key: _Optional[str] = ..., call_digest: _Optional[str] = ..., resume_cancelled: bool = ...) -> None: ...

class SurveyResponse(_message.Message):
    __slots__ = ["bits_per_second", "cores", "earlier_job_id", "latency_nanos", "memory_bytes", "scale_override", "slow", "source", "speeds"]
    class Source(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = []
    class SlowWorker(_message.Message):
        __slots__ = ["id", "speed"]
        ID_FIELD_NUMBER: _ClassVar[int]
        SPEED_FIELD_NUMBER: _ClassVar[int]
        id: str
        speed: float
        def __init__(self, id: _Optional[str] = ..., speed: _Optional[float] = ...) -> None: ...
    BITS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    CORES_FIELD_NUMBER: _ClassVar[int]
    EARLIER_JOB_ID_FIELD_NUMBER: _ClassVar[int]
    LATENCY_NANOS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    SCALE_OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    SLOW_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ASSUMED: SurveyResponse.Source
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_JOBS: SurveyResponse.Source
    SOURCE_ONE_MACHINE: SurveyResponse.Source
    SOURCE_PARTLY_PROBED: SurveyResponse.Source
    SOURCE_PROBED: SurveyResponse.Source
    SPEEDS_FIELD_NUMBER: _ClassVar[int]
    bits_per_second: int
    cores: int
    earlier_job_id: str
    latency_nanos: int
    memory_bytes: _containers.RepeatedScalarFieldContainer[int]
    scale_override: str
    slow: _containers.RepeatedCompositeFieldContainer[SurveyResponse.SlowWorker]
    source: SurveyResponse.Source
    speeds: _containers.RepeatedScalarFieldContainer[float]
    def __init__(self, memory_bytes: _Optional[_Iterable[int]] = ..., cores: _Optional[int] = ..., bits_per_second: _Optional[int] = ..., source: _Optional[_Union[SurveyResponse.Source, str]] = ..., latency_nanos: _Optional[int] = ..., slow: _Optional[_Iterable[_Union[SurveyResponse.SlowWorker, _Mapping]]] = ..., earlier_job_id: _Optional[str] = ..., scale_override: _Optional[str] = ..., speeds: _Optional[_Iterable[float]] = ...) -> None: ...
