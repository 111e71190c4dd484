"""The Python client for lockstep clusters.

    with lockstep.Client() as cluster:
        job = cluster.submit({"name": "houses", "data": {"train": frame, "target": "price"}, "model": "auto"})
        job.wait()
        prices = job.predict(new_houses)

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
from lockstep._nodes import Node
from lockstep._predict import predict
from lockstep._search import Search, SearchStatus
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
    "Node",
    "NotFound",
    "PermissionDenied",
    "ResourceExhausted",
    "Search",
    "SearchStatus",
    "State",
    "Status",
    "Unreachable",
    "Update",
    "predict",
]
