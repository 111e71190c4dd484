"""Brings a job and its files to the cluster.

If a model was saved with --without-base, its base model is not uploaded.
"""

import os
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lockstep._announcement import Announcement, withdraw
from lockstep._connection import Connection, Deadline, StrPath
from lockstep._errors import DataMissing, DeadlineExceeded, InvalidJob, Unreachable, UploadInterrupted
from lockstep._files import Source, collect
from lockstep._scratch import scratch
from lockstep._spec import Encoder
from lockstep._upload import Upload
from lockstep.v1 import jobs_pb2

# How often files are sent again, because the coordinator that had them was lost.
_RESENDS = 3


@dataclass(frozen=True)
class Submission:
    """The parameters of Client.submit."""

    job: StrPath | Mapping[str, Any]
    overrides: Mapping[str, Any] | None
    files: Mapping[str, Source] | None
    data_root: StrPath | None
    upload: bool
    request_id: str | None
    deadline: Deadline
    progress: bool | None

    def send[A](
        self,
        connection: Connection,
        call: Callable[[jobs_pb2.SubmitRequest], A],
        *,
        validate_only: bool = False,
        detach: bool = False,
    ) -> A:
        """Upload the files, and return what call answers to the request of the job."""
        encoder = Encoder()
        if isinstance(self.job, Mapping):
            request, folder = jobs_pb2.SubmitRequest(job_yaml=encoder.job(self.job), file_name="job"), Path()
        else:
            file = Path(self.job)
            request, folder = jobs_pb2.SubmitRequest(job_yaml=file.read_bytes(), file_name=str(self.job)), file.parent
        request.overrides.extend(encoder.overrides(self.overrides or {}))
        request.request_id, request.validate_only = self.request_id or str(uuid.uuid4()), validate_only
        request.detach = detach
        if not self.upload and (encoder.frames or self.files):
            raise ValueError(
                "upload=False cannot be used with DataFrames or files=, because they must be uploaded; remove upload=False"
            )

        connection.reach(self.deadline)
        try:
            if self.upload:
                request.upload.root = os.path.abspath(self.data_root or folder)
                return self._with_files(connection, call, request, encoder.frames)
            request.data_root = os.fspath(self.data_root or os.path.abspath(folder))
            return call(request)
        except Unreachable as error:
            if validate_only:
                raise
            advice = f'the cluster may have accepted the job; repeat the call with request_id="{request.request_id}", which cannot queue it twice'
            raise Unreachable(f"{error}\n{advice}") from None
        except (Exception, KeyboardInterrupt) as error:  # a client that gives up leaves no job, unlike one that is lost
            if detach:
                withdraw(connection, request, only_upload=not isinstance(error, (KeyboardInterrupt, DeadlineExceeded)))
            raise

    def _with_files[A](
        self,
        connection: Connection,
        call: Callable[[jobs_pb2.SubmitRequest], A],
        request: jobs_pb2.SubmitRequest,
        frames: Mapping[str, Source],
    ) -> A:
        given, validate_only = {**frames, **(self.files or {})}, request.validate_only
        request.validate_only |= bool(given)  # a named dataset needs no upload, and must not stand in for the given files
        try:
            answer = call(request)  # the cluster checks the job file, and says which files it names
            if not given:
                return answer
            paths: tuple[str, ...] = ()
        except DataMissing as missing:
            paths = missing.paths
        request.validate_only = validate_only
        if unread := [name for name in (frames if paths else given) if name not in paths]:
            raise InvalidJob(
                f"the job would ignore the data that you passed ({', '.join(unread)}), because data.name selects a dataset on "
                "the cluster; remove data.name to upload your data"
            )
        with scratch() as folder:
            announcement = Announcement()
            with announcement.running(connection, request):
                upload = Upload(*collect(paths, given, Path(request.upload.root), Path(folder)), self.deadline, announcement)
            upload.list_in(request.upload, Path(folder))
            resends = _RESENDS if upload.entries else 0
            while True:
                try:
                    with announcement.running(connection, request):
                        upload.send(connection, request, self.progress)
                    return call(request)
                except (DataMissing, UploadInterrupted):
                    if (resends := resends - 1) < 0:
                        raise
