"""The Python client for lockstep clusters.

    with lockstep.Client("127.0.0.1:7400") as cluster:
        job = cluster.submit({"name": "houses", "data": {"train": frame, "target": "price"}, "model": "auto"})
        job.wait()
        job.download("houses.safetensors")

docs/python.md in the repository is the manual.
"""

from lockstep._client import Client
from lockstep._errors import (
    DeadlineExceeded,
    Error,
    FailedPrecondition,
    InvalidJob,
    JobCancelled,
    JobFailed,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    Unreachable,
)
from lockstep._job import Job
from lockstep._status import Event, State, Status, Update

__all__ = [
    "Client",
    "DeadlineExceeded",
    "Error",
    "Event",
    "FailedPrecondition",
    "InvalidJob",
    "Job",
    "JobCancelled",
    "JobFailed",
    "NotFound",
    "PermissionDenied",
    "ResourceExhausted",
    "State",
    "Status",
    "Unreachable",
    "Update",
]
