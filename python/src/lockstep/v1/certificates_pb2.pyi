from google.protobuf import timestamp_pb2 as _timestamp_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Identity(_message.Message):
    __slots__ = ["expires", "joined", "name", "revoked", "role", "spare_token_ids", "token_id"]
    EXPIRES_FIELD_NUMBER: _ClassVar[int]
    JOINED_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REVOKED_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    SPARE_TOKEN_IDS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_ID_FIELD_NUMBER: _ClassVar[int]
    expires: _timestamp_pb2.Timestamp
    joined: _timestamp_pb2.Timestamp
    name: str
    revoked: _timestamp_pb2.Timestamp
    role: str
    spare_token_ids: _containers.RepeatedScalarFieldContainer[str]
    token_id: str
    def __init__(self, name: _Optional[str] = ..., role: _Optional[str] = ..., joined: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., token_id: _Optional[str] = ..., spare_token_ids: _Optional[_Iterable[str]] = ..., expires: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., revoked: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class ListIdentitiesRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListIdentitiesResponse(_message.Message):
    __slots__ = ["identities"]
    IDENTITIES_FIELD_NUMBER: _ClassVar[int]
    identities: _containers.RepeatedCompositeFieldContainer[Identity]
    def __init__(self, identities: _Optional[_Iterable[_Union[Identity, _Mapping]]] = ...) -> None: ...

class ListRevocationsRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListRevocationsResponse(_message.Message):
    __slots__ = ["revocations"]
    REVOCATIONS_FIELD_NUMBER: _ClassVar[int]
    revocations: _containers.RepeatedCompositeFieldContainer[Revocation]
    def __init__(self, revocations: _Optional[_Iterable[_Union[Revocation, _Mapping]]] = ...) -> None: ...

class RecordIdentityRequest(_message.Message):
    __slots__ = ["identity"]
    IDENTITY_FIELD_NUMBER: _ClassVar[int]
    identity: Identity
    def __init__(self, identity: _Optional[_Union[Identity, _Mapping]] = ...) -> None: ...

class RecordIdentityResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Revocation(_message.Message):
    __slots__ = ["at", "keep_serial", "name"]
    AT_FIELD_NUMBER: _ClassVar[int]
    KEEP_SERIAL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    at: _timestamp_pb2.Timestamp
    keep_serial: str
    name: str
    def __init__(self, name: _Optional[str] = ..., at: _Optional[_Union[_timestamp_pb2.Timestamp, _Mapping]] = ..., keep_serial: _Optional[str] = ...) -> None: ...

class RevokeRequest(_message.Message):
    __slots__ = ["keep_serial", "name"]
    KEEP_SERIAL_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    keep_serial: str
    name: str
    def __init__(self, name: _Optional[str] = ..., keep_serial: _Optional[str] = ...) -> None: ...

class RevokeResponse(_message.Message):
    __slots__ = ["token_ids"]
    TOKEN_IDS_FIELD_NUMBER: _ClassVar[int]
    token_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, token_ids: _Optional[_Iterable[str]] = ...) -> None: ...
