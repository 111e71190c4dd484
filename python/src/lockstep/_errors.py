"""The exceptions, one for each reaction of the caller."""

from typing import Any

import grpc
from google.rpc import status_pb2

from lockstep._remedy import spell
from lockstep._text import escape
from lockstep.v1 import files_pb2


class Error(Exception):
    """The base of all exceptions of this package."""

    def __str__(self) -> str:
        return escape(spell(super().__str__()), keep="\n\t")


class InvalidJob(Error, ValueError):
    """The job or its data has mistakes, which the message lists. Nothing was queued, unless lockstep.torch.fit finds them as it trains."""


class NotFound(Error, LookupError):
    """The cluster has no such job or search."""


class FailedPrecondition(Error):
    """The state of the job does not allow the call, such as a download before it has succeeded."""


class PermissionDenied(Error):
    """The role of the certificate does not allow the call."""


class ResourceExhausted(Error):
    """The user has reached a limit, or the cluster has no room for the files."""


class Unreachable(Error, ConnectionError):
    """No coordinator answers. Check the addresses and certificates, and that a quorum is running."""


class DeadlineExceeded(Error, TimeoutError):
    """The timeout has passed. The call may have taken effect, and a job keeps running."""


class JobFailed(Error):
    """The job ended without a model. The message says why."""


class JobCancelled(JobFailed):
    """The job was cancelled. Job.resume continues it."""


class DataMissing(InvalidJob):
    """The coordinators lack the job's files: upload them. paths are those that the job names."""

    def __init__(self, message: str, paths: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.paths = paths


class UploadInterrupted(Error):
    """Another transfer or an eviction interfered with an upload: ask where to continue."""


_BY_CODE: dict[grpc.StatusCode, type[Error]] = {
    grpc.StatusCode.INVALID_ARGUMENT: InvalidJob,
    grpc.StatusCode.NOT_FOUND: NotFound,
    grpc.StatusCode.FAILED_PRECONDITION: FailedPrecondition,
    grpc.StatusCode.PERMISSION_DENIED: PermissionDenied,
    grpc.StatusCode.RESOURCE_EXHAUSTED: ResourceExhausted,
    grpc.StatusCode.DEADLINE_EXCEEDED: DeadlineExceeded,
    grpc.StatusCode.OUT_OF_RANGE: UploadInterrupted,
}


def from_rpc(error: grpc.RpcError) -> Error:
    """Return the exception for a coordinator's answer."""
    message = error.details() or error.code().name
    trailers: Any = error.trailing_metadata() or ()  # pairs, which the stubs of grpc do not say
    for detail in status_pb2.Status.FromString(dict(trailers).get("grpc-status-details-bin", b"")).details:
        if detail.Unpack(missing := files_pb2.DataMissing()):
            return DataMissing(message, tuple(missing.paths))
    return _BY_CODE.get(error.code(), Error)(message)
