"""A hyperparameter search on the cluster."""

import json
from collections.abc import Generator, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any

from lockstep._connection import Connection, Deadline, Endpoint
from lockstep._errors import FailedPrecondition, JobCancelled, JobFailed
from lockstep._job import Job
from lockstep._progress import bar, set_status
from lockstep._status import STATES, State
from lockstep.v1 import jobs_pb2, searches_pb2


@dataclass(frozen=True)
class SearchStatus:
    """A search at one moment."""

    id: str
    name: str
    state: State
    reason: str
    """Why the search has failed, or what its trials wait for."""
    owner: str
    metric: str
    """What trials are ranked by, as a key of Status.metrics: validation_loss, for example."""
    done: int
    planned: int
    best: dict[str, Any] | None
    """The row of the best trial so far; None until a trial has delivered a model."""
    trials: list[dict[str, Any]] = field(repr=False)
    """One row per trial that has begun: trial (0 is the job as it is), job, the hyperparameters, the metric, stopped and error."""


class Search:
    """A handle of a search, from Client.tune or Client.search. Every method asks the cluster."""

    def __init__(self, connection: Connection, search_id: str, *, reference: str = "") -> None:
        self._connection = connection
        self.id = search_id
        self._reference = reference or search_id  # as in Job

    def __repr__(self) -> str:
        return f"Search({self.id!r})"

    def status(self) -> SearchStatus:
        """Return the search as it is now."""
        request = searches_pb2.GetSearchRequest(search_id=self._reference)
        search = self._connection.call("Searches/Get", request, searches_pb2.GetSearchResponse).search
        self._reference = search.reference or search.id
        return search_status_of(search)

    def trials(self) -> list[dict[str, Any]]:
        """Return one row per trial, ready for pandas.DataFrame. See SearchStatus.trials."""
        return self.status().trials

    def best(self) -> Job:
        """Return the job of the best trial so far: once the search has ended, that of the winner."""
        best = self.status().best
        if best is None:
            raise FailedPrecondition(f"no trial of {self.id} has produced a model; call wait() to wait for the end of the search")
        job = Job(self._connection, best["job"])
        job.status()  # learns its reference
        return job

    def cancel(self) -> SearchStatus:
        """End the search and its running trials."""
        request = searches_pb2.CancelSearchRequest(search_id=self._reference)
        return search_status_of(self._connection.call("Searches/Cancel", request, searches_pb2.CancelSearchResponse).search)

    def delete(self) -> None:
        """Forget a search that has ended, with the jobs and models of its trials."""
        self._connection.call("History/Delete", jobs_pb2.DeleteRequest(job_id=self._reference), jobs_pb2.DeleteResponse)

    def watch(self, *, timeout: float | None = None) -> Generator[SearchStatus]:
        """Yield the status at once and after each change, until the search has ended."""
        request = searches_pb2.WatchSearchRequest(search_id=self._reference)

        def attempt(endpoint: Endpoint) -> Iterator[SearchStatus]:
            for message in endpoint.receive("Searches/Watch", request, searches_pb2.WatchSearchResponse):
                yield search_status_of(message.search)

        return self._connection.retry(attempt, Deadline(timeout), follows=self.id)

    def wait(self, *, timeout: float | None = None, progress: bool | None = None) -> SearchStatus:
        """Wait until the search has succeeded, or raise JobFailed. After a timeout or Ctrl-C it keeps running."""
        with bar(progress, self.id, unit="trial") as shown, closing(self.watch(timeout=timeout)) as updates:
            for status in updates:
                shown.n, shown.total = status.done, status.done if status.state == "succeeded" else status.planned
                set_status(shown, status.reason or (f"best {status.metric} {status.best[status.metric]:.4g}" if status.best else ""), refresh=True)
        if status.state == "cancelled":
            raise JobCancelled(f"{self.id} was cancelled; best() returns its best completed trial")
        if status.state != "succeeded":
            raise JobFailed(f"{self.id} failed: {status.reason}")
        return status


def search_status_of(search: searches_pb2.Search) -> SearchStatus:
    metric = f"{'train' if search.split == 'training' else search.split}_{search.metric}"
    return SearchStatus(
        id=search.id,
        name=search.name,
        state=STATES[search.state],
        reason=search.reason,
        owner=search.owner,
        metric=metric,
        done=search.done,
        planned=search.planned,
        best=_row(search.best, metric) if search.HasField("best") else None,
        trials=[_row(trial, metric) for trial in search.trials],
    )


def _row(trial: searches_pb2.SearchTrial, metric: str) -> dict[str, Any]:
    settings = {path: _value(value) for path, _, value in (setting.partition("=") for setting in trial.settings)}
    result = trial.result if trial.done and not trial.error else None
    return {"trial": trial.number, "job": trial.job_id, **settings, metric: result, "stopped": trial.stopped > 0, "error": trial.error}


def _value(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text
