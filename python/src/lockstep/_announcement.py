"""Has the cluster list a job while its files are read and sent."""

import contextlib
import threading
from collections.abc import Iterator

from lockstep._connection import Connection, Deadline
from lockstep._errors import DeadlineExceeded, Error, FailedPrecondition, ResourceExhausted, Unreachable
from lockstep._progress import say
from lockstep.v1 import jobs_pb2

_EVERY = 1.0  # seconds between two announcements
_TIMEOUT = 3.0  # seconds for one of them, or for a withdrawal


class Announcement:
    """The progress of an upload, in bytes, and whether it may go on."""

    def __init__(self) -> None:
        self._doing, self._done, self._total = "reading the data", 0, 0
        self._refusal: Error | None = None

    def begin(self, doing: str, done: int, total: int) -> None:
        """Begin a stage of the upload."""
        self._doing, self._done, self._total = doing, done, total

    def advance(self, count: int) -> None:
        """Add to the bytes that are done. Raises the cluster's error if the job was cancelled, or exceeds a limit."""
        self._done = min(self._done + count, self._total)
        if self._refusal:
            raise self._refusal

    @contextlib.contextmanager
    def running(self, connection: Connection, request: jobs_pb2.SubmitRequest) -> Iterator[None]:
        """Announce a request with detach every second, over a connection that does not queue behind the upload."""
        if not request.detach:
            yield
            return

        job = jobs_pb2.SubmitRequest(
            request_id=request.request_id, job_yaml=request.job_yaml, file_name=request.file_name, overrides=request.overrides
        )
        ended = threading.Event()
        thread = threading.Thread(target=self._announce, args=(connection, job, ended), daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def _announce(self, connection: Connection, job: jobs_pb2.SubmitRequest, ended: threading.Event) -> None:
        with contextlib.closing(connection.sibling()) as side:
            while not self._refusal and not ended.wait(_EVERY):
                progress = jobs_pb2.SubmissionProgressResponse(doing=self._doing, done=self._done, total=self._total)
                message = jobs_pb2.AnnounceRequest(job=job, progress=progress)
                try:
                    side.call("Pending/Announce", message, jobs_pb2.AnnounceResponse, Deadline(_TIMEOUT))
                except (FailedPrecondition, ResourceExhausted) as refusal:
                    self._refusal = refusal
                except Error:  # the upload notices an outage itself
                    pass


def withdraw(connection: Connection, request: jobs_pb2.SubmitRequest, *, only_upload: bool) -> None:
    """Drop the job of a request, unless it is queued already or the cluster does not answer."""
    message = jobs_pb2.WithdrawRequest(request_id=request.request_id, only_upload=only_upload)
    with contextlib.closing(connection.sibling()) as side, contextlib.suppress(Error):  # the job may be queued already
        try:
            side.call("Pending/Withdraw", message, jobs_pb2.WithdrawResponse, Deadline(_TIMEOUT))
        except (DeadlineExceeded, Unreachable):
            if not only_upload:
                say("lockstep: could not withdraw the job; if `lockstep jobs` lists it later, end it with `lockstep cancel`")
