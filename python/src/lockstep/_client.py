"""The client of a cluster: its jobs, searches and machines."""

import math
from collections.abc import Mapping, Sequence
from typing import Any, Self

from lockstep._connection import Connection, Deadline, StrPath, credentials
from lockstep._files import Source
from lockstep._job import Job
from lockstep._nodes import Node, nodes_of
from lockstep._remedy import spell
from lockstep._search import Search, SearchStatus, search_status_of
from lockstep._settings import remedy, resolve
from lockstep._spec import Encoder
from lockstep._status import Status, status_of
from lockstep._submission import Submission
from lockstep._warnings import warn
from lockstep.v1 import jobs_pb2, searches_pb2

_PATIENCE = 15  # seconds


def _with_short_names(overrides: Mapping[str, Any] | None, **settings: float | None) -> dict[str, Any]:
    """Return the overrides, followed by the settings that are not None. The last override of a field wins."""
    given = {name: value for name, value in settings.items() if value is not None}
    return {path: value for path, value in (overrides or {}).items() if path not in given} | given


class Client:
    """A connection to a cluster. Threads may share it.

    Args:
        coordinators: host:port of one or more coordinators, as a list or with commas. With several, calls survive the
            loss of any one. The default is $LOCKSTEP_COORDINATORS, the cluster that this user has joined, or 127.0.0.1:7400.
        tls_ca, tls_cert, tls_key: the files for mutual TLS, from `lockstep certs`. The defaults are $LOCKSTEP_TLS_CA,
            $LOCKSTEP_TLS_CERT and $LOCKSTEP_TLS_KEY, or the files from `lockstep join`; without any, nothing is encrypted.
        timeout: seconds after which a call that has no timeout parameter raises DeadlineExceeded.
        patience: seconds for which a call is retried while no coordinator answers, before it raises Unreachable; by default 15.
        reconnect_timeout: replaces patience in submit, tune, wait, watch and download, and limits the wait of lockstep.train for this cluster.
            By default there is no limit, unless patience is given, which then applies to those calls.
            A submission waits for a cluster that has never answered this client only if reconnect_timeout is given.
    """

    def __init__(
        self,
        coordinators: str | Sequence[str] | None = None,
        *,
        tls_ca: StrPath | None = None,
        tls_cert: StrPath | None = None,
        tls_key: StrPath | None = None,
        timeout: float = 60,
        patience: float | None = None,
        reconnect_timeout: float | None = None,
    ) -> None:
        addresses, files = resolve(coordinators, (tls_ca, tls_cert, tls_key))
        self._connection = Connection(addresses, credentials(*files), timeout, _PATIENCE if patience is None else patience, remedy(addresses, files))
        self._connection.reconnect_timeout = next(limit for limit in (reconnect_timeout, patience, math.inf) if limit is not None)
        self._connection.waits_at_start = reconnect_timeout is not None
        self._reconnect_timeout = reconnect_timeout
        self._connection.certificates = files
        self._flags = dict(zip(("coordinators", "tls_ca", "tls_cert", "tls_key"), (addresses, *files), strict=True))  # for the program

    def __repr__(self) -> str:
        return f"Client({','.join(self._connection.addresses)!r})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections. Jobs keep running."""
        self._connection.close()

    def job(self, job_id: str) -> Job:
        """Return the handle of a job, or raise NotFound."""
        job = Job(self._connection, job_id)
        job.status()
        return job

    def jobs(self) -> list[Status]:
        """Return all jobs, oldest first."""
        found: list[Status] = []
        request = jobs_pb2.ListRequest(paged=True)
        while True:
            page = self._connection.call("Jobs/List", request, jobs_pb2.ListResponse)
            found.extend(map(status_of, page.jobs))
            if not page.next:
                return found
            request.after = page.next

    def submit(
        self,
        job: StrPath | Mapping[str, Any],
        *,
        overrides: Mapping[str, Any] | None = None,
        lr: float | None = None,
        batch_size: int | None = None,
        epochs: int | None = None,
        files: Mapping[str, Source] | None = None,
        data_root: StrPath | None = None,
        upload: bool = True,
        request_id: str | None = None,
        timeout: float | None = None,
        progress: bool | None = None,
    ) -> Job:
        """Upload the files that a job names, and queue it. If the job or its data has mistakes, raise InvalidJob.

        Args:
            job: the path of a job file, or its fields. data.train, data.validation and data.test may be DataFrames.
            overrides: replaces fields by their paths, as --set does: {"data.missing": "drop"}. None removes one.
            lr, batch_size, epochs: the learning rate of any optimizer, the global batch size and the number of epochs. They win over overrides.
            files: further files, folders or DataFrames, by the paths at which the job reads them.
            data_root: where relative paths start; by default the job file's directory, or the working directory.
            upload: if False, the job reads the files below data_root on the cluster's machines.
            request_id: a call with the id of an earlier one returns that job, instead of queueing another.
            timeout: seconds for uploading and checking, after which DeadlineExceeded is raised.
            progress: shows a progress bar during a long upload; by default in a terminal or a notebook.
        """
        overrides = _with_short_names(overrides, lr=lr, batch_size=batch_size, epochs=epochs)
        submission = Submission(job, overrides, files, data_root, upload, request_id, Deadline(timeout), progress)
        answer = self._submit(submission, validate_only=False)
        for note in answer.notes:
            if note.startswith("warning: "):
                warn(note.removeprefix("warning: "))
        return Job(self._connection, answer.job_id, answer.notes, reference=answer.reference)

    def validate(
        self,
        job: StrPath | Mapping[str, Any],
        *,
        overrides: Mapping[str, Any] | None = None,
        lr: float | None = None,
        batch_size: int | None = None,
        epochs: int | None = None,
        files: Mapping[str, Source] | None = None,
        data_root: StrPath | None = None,
        upload: bool = True,
        timeout: float | None = None,
        progress: bool | None = None,
    ) -> list[str]:
        """Check a job and its data as submit does, and queue nothing. Return the notes and warnings, or raise InvalidJob."""
        overrides = _with_short_names(overrides, lr=lr, batch_size=batch_size, epochs=epochs)
        submission = Submission(job, overrides, files, data_root, upload, None, Deadline(timeout), progress)
        return [spell(note) for note in self._submit(submission, validate_only=True).notes]

    def _submit(self, submission: Submission, *, validate_only: bool) -> jobs_pb2.SubmitResponse:
        def call(request: jobs_pb2.SubmitRequest) -> jobs_pb2.SubmitResponse:
            return self._connection.call("Jobs/Submit", request, jobs_pb2.SubmitResponse, submission.deadline, submits=True)

        return submission.send(self._connection, call, validate_only=validate_only, detach=not validate_only)

    def tune(
        self,
        job: StrPath | Mapping[str, Any],
        *,
        search: Mapping[str, Any] | None = None,
        parallel: int = 0,
        overrides: Mapping[str, Any] | None = None,
        lr: float | None = None,
        batch_size: int | None = None,
        epochs: int | None = None,
        files: Mapping[str, Source] | None = None,
        data_root: StrPath | None = None,
        upload: bool = True,
        request_id: str | None = None,
        timeout: float | None = None,
        progress: bool | None = None,
    ) -> Search:
        """Start a hyperparameter search. The parameters are those of submit, and:

        Args:
            search: the search section, instead of the job's: {"trials": 8, "fields": {"epochs": [10, 20]}}.
            parallel: the maximum number of trials at a time; by default 4 for Bayesian search, and else one per worker.
        """
        overrides = _with_short_names(overrides, lr=lr, batch_size=batch_size, epochs=epochs)
        submission = Submission(job, overrides, files, data_root, upload, request_id, Deadline(timeout), progress)
        section = b"" if search is None else Encoder().job({"search": search})

        def call(request: jobs_pb2.SubmitRequest) -> searches_pb2.SubmitSearchResponse:
            whole = searches_pb2.SubmitSearchRequest(job=request, search_yaml=section, parallel=parallel)
            return self._connection.call("Searches/Submit", whole, searches_pb2.SubmitSearchResponse, submission.deadline, submits=True)

        answer = submission.send(self._connection, call)
        for warning in answer.warnings:
            warn(warning)
        return Search(self._connection, answer.search_id, reference=answer.reference)

    def search(self, search_id: str) -> Search:
        """Return the handle of a search, or raise NotFound."""
        search = Search(self._connection, search_id)
        search.status()
        return search

    def searches(self) -> list[SearchStatus]:
        """Return all searches, oldest first, without their trials."""
        answer = self._connection.call("Searches/List", searches_pb2.ListSearchesRequest(), searches_pb2.ListSearchesResponse)
        return [search_status_of(search) for search in answer.searches]

    def nodes(self) -> list[Node]:
        """Return the coordinators and the workers, ready for pandas.DataFrame."""
        return nodes_of(self._connection.call("Jobs/Nodes", jobs_pb2.NodesRequest(), jobs_pb2.NodesResponse))
