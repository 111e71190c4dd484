"""The client of a cluster: submitting and listing jobs."""

import os
import tempfile
import uuid
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from lockstep._connection import Connection, Deadline, StrPath, credentials
from lockstep._errors import DataMissing, Error, InvalidJob, UploadInterrupted
from lockstep._files import Source, collect
from lockstep._job import Job
from lockstep._spec import Encoder
from lockstep._status import Status, status_of
from lockstep._upload import Upload
from lockstep.v1 import jobs_pb2

# How often files are sent again, because the coordinator that had them was lost.
_RESENDS = 3


class Client:
    """A connection to a cluster. Threads may share it.

    Args:
        coordinators: host:port of one or more coordinators, as a list or with commas. With several, calls survive the
            loss of any one. The default is $LOCKSTEP_COORDINATORS, or else 127.0.0.1:7400.
        tls_ca, tls_cert, tls_key: the files for mutual TLS, from `lockstep certs`. The defaults are $LOCKSTEP_TLS_CA,
            $LOCKSTEP_TLS_CERT and $LOCKSTEP_TLS_KEY; without them the connection is not encrypted.
        timeout: seconds after which a call that has no timeout parameter raises DeadlineExceeded.
        patience: seconds for which a call is retried while no coordinator answers, before it raises Unreachable.
    """

    def __init__(
        self,
        coordinators: str | Sequence[str] | None = None,
        *,
        tls_ca: StrPath | None = None,
        tls_cert: StrPath | None = None,
        tls_key: StrPath | None = None,
        timeout: float = 60,
        patience: float = 15,
    ) -> None:
        if coordinators is None:
            coordinators = os.getenv("LOCKSTEP_COORDINATORS") or "127.0.0.1:7400"
        if isinstance(coordinators, str):
            coordinators = [address.strip() for address in coordinators.split(",")]
        tls = credentials(
            tls_ca or os.getenv("LOCKSTEP_TLS_CA"),
            tls_cert or os.getenv("LOCKSTEP_TLS_CERT"),
            tls_key or os.getenv("LOCKSTEP_TLS_KEY"),
        )
        self._connection = Connection(coordinators, tls, timeout, patience)

    def __repr__(self) -> str:
        return f"Client({','.join(self._connection.addresses)!r})"

    def __enter__(self) -> "Client":  # noqa: PYI034 - typing.Self needs Python 3.11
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
            overrides: replaces fields by their paths, as --set does: {"optimizer.adam.lr": 0.01}. None removes one.
            files: further files, folders or DataFrames, by the paths at which the job reads them.
            data_root: where relative paths start; by default the job file's directory, or the working directory.
            upload: if False, the job reads the files below data_root on the cluster's machines.
            request_id: a call with the id of an earlier one returns that job, instead of queueing another.
            timeout: seconds for uploading and checking, after which DeadlineExceeded is raised.
            progress: shows a progress bar during a long upload; by default in a terminal or a notebook.
        """
        deadline, encoder = Deadline(timeout), Encoder()
        if isinstance(job, Mapping):
            request, folder = jobs_pb2.SubmitRequest(job_yaml=encoder.job(job), file_name="job"), Path()
        else:
            request, folder = jobs_pb2.SubmitRequest(job_yaml=Path(job).read_bytes(), file_name=str(job)), Path(job).parent
        request.overrides.extend(encoder.overrides(overrides or {}))
        request.request_id = request_id or str(uuid.uuid4())
        if upload:
            request.upload.root = os.path.abspath(data_root or folder)
            answer = self._submit_with_files(request, encoder.frames, files or {}, deadline, progress)
        elif encoder.frames or files:
            raise ValueError("DataFrames and files must be uploaded; leave out upload=False")
        else:
            request.data_root = os.fspath(data_root or os.path.abspath(folder))
            answer = self._submit(request, deadline)
        for note in answer.notes:
            if note.startswith("warning: "):
                warnings.warn(note.removeprefix("warning: "), stacklevel=2)
        return Job(self._connection, answer.job_id, answer.notes)

    def _submit(self, request: jobs_pb2.SubmitRequest, deadline: Deadline) -> jobs_pb2.SubmitResponse:
        return self._connection.call("Jobs/Submit", request, jobs_pb2.SubmitResponse, deadline)

    def _submit_with_files(
        self,
        request: jobs_pb2.SubmitRequest,
        frames: Mapping[str, Source],
        files: Mapping[str, Source],
        deadline: Deadline,
        progress: bool | None,
    ) -> jobs_pb2.SubmitResponse:
        given = {**frames, **files}
        request.validate_only = bool(given)  # a named dataset needs no upload, and must not stand in for the given files
        try:
            answer = self._submit(request, deadline)  # the cluster checks the job file, and says which files it names
            if not given:
                return answer
            paths: tuple[str, ...] = ()
        except DataMissing as missing:
            if not (paths := missing.paths):
                raise Error("the cluster runs an older release, which takes no uploads from this client; upgrade it") from None
        request.validate_only = False
        if unread := [name for name in (frames if paths else given) if name not in paths]:
            raise InvalidJob(f"the job would not read the given {', '.join(unread)}; remove data.name to upload data")
        with tempfile.TemporaryDirectory(prefix="lockstep-") as scratch:
            upload = Upload(*collect(paths, given, Path(request.upload.root), Path(scratch)), deadline)
            request.upload.files.extend(upload.entries)
            resends = _RESENDS if upload.entries else 0
            while True:
                try:
                    upload.send(self._connection, deadline, progress)
                    return self._submit(request, deadline)
                except (DataMissing, UploadInterrupted):
                    if (resends := resends - 1) < 0:
                        raise
