"""A job on the cluster: watching, controlling and using it."""

import hashlib
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import closing
from datetime import UTC
from pathlib import Path
from typing import Any

from lockstep._connection import Connection, Deadline, Endpoint, StrPath
from lockstep._errors import Error, FailedPrecondition, JobCancelled, JobFailed
from lockstep._frames import DataFrame
from lockstep._outfile import check_output, replacing
from lockstep._predict import predict
from lockstep._progress import bytes_bar, log_steps, set_status, steps_bar
from lockstep._remedy import spell
from lockstep._scratch import scratch
from lockstep._status import Event, Status, Update, status_of, step_row
from lockstep._warnings import warn
from lockstep.v1 import jobs_pb2


class Job:
    """A handle of a job, from Client.submit or Client.job. Every method asks the cluster."""

    def __init__(self, connection: Connection, job_id: str, notes: Sequence[str] = (), *, reference: str = "") -> None:
        self._connection = connection
        self.id = job_id
        self._reference = reference or job_id  # never names another job, even if the cluster goes back in time
        self.notes = tuple(map(spell, notes))
        """What the cluster said about the job and its data when Client.submit queued it."""

    def __repr__(self) -> str:
        return f"Job({self.id!r})"

    def status(self) -> Status:
        """Return the job as it is now."""
        job = self._connection.call("Jobs/Get", jobs_pb2.GetRequest(job_id=self._reference), jobs_pb2.GetResponse).job
        self._reference = job.reference or job.id
        return status_of(job)

    def metrics(self) -> dict[str, float]:
        """Return the results of the model, such as test_accuracy. See Status.metrics."""
        return self.status().metrics

    def history(self) -> list[dict[str, float]]:
        """Return one row per finished epoch, ready for pandas.DataFrame. See Status.history."""
        return self.status().history

    def logs(self) -> list[Event]:
        """Return the job's events, oldest first: decisions with their reasons, faults and checkpoints."""

        def attempt(endpoint: Endpoint) -> Iterator[list[jobs_pb2.LogsResponse]]:
            yield list(endpoint.receive("Jobs/Logs", jobs_pb2.LogsRequest(job_id=self._reference), jobs_pb2.LogsResponse))

        (messages,) = self._connection.retry(attempt, Deadline(self._connection.timeout))
        return [Event(e.at.ToDatetime(UTC), e.node, e.message) for m in messages for e in m.events]

    def cancel(self) -> Status:
        """End the job. Its workers save a checkpoint of the last step, for resume() and download(path, unfinished=True)."""
        request = jobs_pb2.CancelRequest(job_id=self._reference)
        return status_of(self._connection.call("Jobs/Cancel", request, jobs_pb2.CancelResponse).job)

    def resume(self) -> Status:
        """Queue a cancelled or failed job again. It continues from its last checkpoint."""
        request = jobs_pb2.ResumeRequest(job_id=self._reference)
        return status_of(self._connection.call("Jobs/Resume", request, jobs_pb2.ResumeResponse).job)

    def delete(self) -> None:
        """Forget a job that has ended, with its checkpoints and its model."""
        self._connection.call("History/Delete", jobs_pb2.DeleteRequest(job_id=self._reference), jobs_pb2.DeleteResponse)

    def predict[F: DataFrame](self, records: F, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> F:
        """Download the model of a succeeded job, and apply it to a DataFrame as lockstep.predict does."""
        with scratch() as folder:
            return predict(self.download(Path(folder, "model.safetensors")), records, overrides=overrides, **flags)

    def watch(self, *, timeout: float | None = None) -> Generator[Update]:
        """Yield an update at once and after each change, until the job has ended.

        No step is reported twice unless a rollback voided it. Steps that only a lost leader knew are missing.
        """
        request = jobs_pb2.WatchRequest(job_id=self._reference)

        def attempt(endpoint: Endpoint) -> Iterator[Update]:
            for message in endpoint.receive("Jobs/Watch", request, jobs_pb2.WatchResponse):
                if message.HasField("job"):  # as the first one has
                    status = status_of(message.job)
                    request.after_step = min([request.after_step, *message.job.rollbacks[request.rollbacks :]])
                    request.rollbacks = len(message.job.rollbacks)
                if message.points:
                    request.after_step = message.points[-1].global_step
                yield Update(status, [step_row(point) for point in message.points])

        return self._connection.retry(attempt, Deadline(timeout), follows=self.id)

    def wait(self, *, timeout: float | None = None, progress: bool | None = None) -> Status:
        """Wait until the job has succeeded, or raise JobFailed. After a timeout or Ctrl-C the job keeps running.

        progress is as in lockstep.train. Each of Status.warnings becomes a Python warning, once.
        """
        warned: set[str] = set()
        with steps_bar(progress, self.id) as shown, closing(self.watch(timeout=timeout)) as updates:
            loss = ""
            for update in updates:
                status = update.status
                for warning in status.warnings:
                    if warning not in warned:
                        warned.add(warning)
                        warn(f"{self.id}: {warning}")
                if update.steps:
                    loss = f", loss {update.steps[-1]['loss']:.4g}"
                doing = f"epoch {min(status.epoch + 1, status.epochs)}/{status.epochs}{loss}"
                doing = doing if status.state == "running" else status.reason
                set_status(shown, doing)
                shown.total = status.step if status.state == "succeeded" else status.steps
                shown.n = round(status.step + status.step_fraction, 2) if status.step_fraction else status.step
                shown.update(0)
                log_steps(shown, doing)
                if status.state in ("queued", "waiting"):  # no update may follow for a long time
                    shown.refresh()
        if status.state == "cancelled":
            raise JobCancelled(f"{self.id} was cancelled (reason: {status.reason}); resume() continues it")
        if status.state != "succeeded":
            raise JobFailed(f"{self.id} failed: {status.error or status.reason}")
        return status

    def download(
        self, path: StrPath, *, unfinished: bool = False, timeout: float | None = None, progress: bool | None = None
    ) -> Path:
        """Write the model of a succeeded job to a file. It is replaced only after the SHA-256 was verified.

        With unfinished=True, a running, cancelled or failed job gives the model of its last checkpoint. A worker must be alive for that.
        """
        path, deadline = Path(path), Deadline(timeout)
        check_output(path, certificates=self._connection.certificates)
        with replacing(path) as partial:
            got, want = self._receive(partial, unfinished, deadline, progress)
            if not want:
                request = jobs_pb2.GetRequest(job_id=self._reference)
                want = self._connection.call(
                    "Jobs/Get", request, jobs_pb2.GetResponse, deadline, follows=self.id
                ).job.weights_sha256
            if not want:
                raise FailedPrecondition(
                    f"cannot download the model of {self.id}: the cluster was rolled back to before the job finished, for "
                    "example because a backup was restored. Wait until the job has succeeded again, and repeat the download"
                )
            if got != want:
                raise Error(f"the model of {self.id} arrived damaged, with sha256 {got} instead of {want}; download it again")
        return path

    def _receive(self, path: Path, unfinished: bool, deadline: Deadline, progress: bool | None) -> tuple[str, str]:
        """Write the model to a file. Return its hex digest, and the digest that the cluster announces for an unfinished model."""
        request, digest = jobs_pb2.DownloadRequest(job_id=self._reference, unfinished=unfinished), hashlib.sha256()
        announced = ""
        with path.open("wb") as file, bytes_bar(progress, "downloading") as shown:

            def attempt(endpoint: Endpoint) -> Iterator[bytes]:
                nonlocal announced
                received = 0  # every attempt starts at the first byte
                for message in endpoint.receive("Jobs/Download", request, jobs_pb2.DownloadResponse):
                    if message.total_bytes:
                        if file.tell() and message.sha256 != announced:
                            raise Error(
                                f"the download was interrupted, and the last checkpoint of {self.id} has changed since; download it again"
                            )
                        announced = message.sha256
                    shown.total = message.total_bytes or shown.total
                    new = message.data[file.tell() - received :]
                    received += len(message.data)
                    if new:
                        yield new

            for data in self._connection.retry(attempt, deadline, follows=self.id):
                file.write(data)
                digest.update(data)
                shown.update(len(data))
        return digest.hexdigest(), announced
