"""Trains models on this machine or on a lockstep cluster, and predicts with them.

    model = lockstep.train(frame, target="price")
    prices = model.predict(new_houses)

A Client queues jobs on a cluster, and follows them:

    with lockstep.Client() as cluster:
        job = cluster.submit({"name": "houses", "data": {"train": frame, "target": "price"}, "model": "auto"})
        job.wait()
        prices = job.predict(new_houses)

docs/use/python.md in the repository is the manual.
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
from lockstep._model import Model
from lockstep._nodes import Node
from lockstep._predict import predict
from lockstep._program import package_version as _package_version
from lockstep._search import Search, SearchStatus
from lockstep._status import Event, State, Status, Update
from lockstep._train import train

__version__ = _package_version()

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
    "Model",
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
    "train",
]
