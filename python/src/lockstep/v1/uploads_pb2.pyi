from lockstep.v1 import files_pb2 as _files_pb2
from lockstep.v1 import jobs_pb2 as _jobs_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DescribeUploadRequest(_message.Message):
    __slots__ = ["anomalies", "answer_column", "by", "combine", "gaps", "horizon", "image_encoder", "item", "known", "model", "path", "period", "prompt_column", "quantiles", "rating", "split_group", "split_time", "target", "test", "text_encoder", "time", "upload", "user"]
    ANOMALIES_FIELD_NUMBER: _ClassVar[int]
    ANSWER_COLUMN_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    COMBINE_FIELD_NUMBER: _ClassVar[int]
    GAPS_FIELD_NUMBER: _ClassVar[int]
    HORIZON_FIELD_NUMBER: _ClassVar[int]
    IMAGE_ENCODER_FIELD_NUMBER: _ClassVar[int]
    ITEM_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    MODEL_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    PROMPT_COLUMN_FIELD_NUMBER: _ClassVar[int]
    QUANTILES_FIELD_NUMBER: _ClassVar[int]
    RATING_FIELD_NUMBER: _ClassVar[int]
    SPLIT_GROUP_FIELD_NUMBER: _ClassVar[int]
    SPLIT_TIME_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    TEST_FIELD_NUMBER: _ClassVar[int]
    TEXT_ENCODER_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    anomalies: bool
    answer_column: str
    by: str
    combine: str
    gaps: str
    horizon: int
    image_encoder: str
    item: str
    known: str
    model: str
    path: str
    period: str
    prompt_column: str
    quantiles: _containers.RepeatedScalarFieldContainer[float]
    rating: str
    split_group: str
    split_time: str
    target: str
    test: str
    text_encoder: str
    time: str
    upload: _files_pb2.Upload
    user: str
    def __init__(self, upload: _Optional[_Union[_files_pb2.Upload, _Mapping]] = ..., target: _Optional[str] = ..., path: _Optional[str] = ..., test: _Optional[str] = ..., split_group: _Optional[str] = ..., split_time: _Optional[str] = ..., quantiles: _Optional[_Iterable[float]] = ..., anomalies: bool = ..., time: _Optional[str] = ..., by: _Optional[str] = ..., known: _Optional[str] = ..., horizon: _Optional[int] = ..., period: _Optional[str] = ..., combine: _Optional[str] = ..., gaps: _Optional[str] = ..., user: _Optional[str] = ..., item: _Optional[str] = ..., rating: _Optional[str] = ..., model: _Optional[str] = ..., text_encoder: _Optional[str] = ..., image_encoder: _Optional[str] = ..., prompt_column: _Optional[str] = ..., answer_column: _Optional[str] = ...) -> None: ...

class DescribeUploadResponse(_message.Message):
    __slots__ = ["columns", "job_yaml", "notes", "splits", "target"]
    COLUMNS_FIELD_NUMBER: _ClassVar[int]
    JOB_YAML_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    SPLITS_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    columns: _containers.RepeatedScalarFieldContainer[str]
    job_yaml: str
    notes: _containers.RepeatedScalarFieldContainer[str]
    splits: _containers.RepeatedCompositeFieldContainer[UploadSplit]
    target: str
    def __init__(self, job_yaml: _Optional[str] = ..., columns: _Optional[_Iterable[str]] = ..., target: _Optional[str] = ..., splits: _Optional[_Iterable[_Union[UploadSplit, _Mapping]]] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class UploadSplit(_message.Message):
    __slots__ = ["name", "path", "records"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    path: str
    records: int
    def __init__(self, name: _Optional[str] = ..., path: _Optional[str] = ..., records: _Optional[int] = ...) -> None: ...
