"""What the cluster reports about a job, as plain data."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from lockstep._remedy import spell
from lockstep.v1 import jobs_pb2, types_pb2

State = Literal["queued", "running", "waiting", "succeeded", "failed", "cancelled"]

STATES: dict[object, State] = {
    types_pb2.JOB_STATE_QUEUED: "queued",
    types_pb2.JOB_STATE_RUNNING: "running",
    types_pb2.JOB_STATE_WAITING: "waiting",
    types_pb2.JOB_STATE_SUCCEEDED: "succeeded",
    types_pb2.JOB_STATE_FAILED: "failed",
    types_pb2.JOB_STATE_CANCELLED: "cancelled",
}


@dataclass(frozen=True)
class Status:
    """A job at one moment."""

    id: str
    name: str
    state: State
    reason: str
    """Why the job is in this state, such as too few workers."""
    error: str
    """What failed and what to do; empty unless the job has failed."""
    epoch: int
    """The number of finished epochs."""
    epochs: int
    step: int
    """The number of finished steps of all epochs."""
    steps_per_epoch: int
    owner: str
    weights_sha256: str
    """The hex digest of the model file; empty until the job has succeeded."""
    warnings: tuple[str, ...]
    metrics: dict[str, float]
    """The results of the epoch that gives the model: train_loss, validation_loss, test_accuracy and so on."""
    history: list[dict[str, float]] = field(repr=False)
    """One row per finished epoch: epoch (from 1), step, seconds and the keys of metrics."""
    spec: str = field(repr=False)
    """The job file with its overrides, and with what an automatic job has chosen."""
    step_fraction: float = 0.0
    """How much of the current step is computed, from 0 to 1; 0 unless steps take seconds."""
    repeated_steps: int = 0
    """The steps of the finished epochs that were computed again because a gradient overflowed."""
    steps: int = 0
    """The most steps that the job will have. Those of a refit count once it has begun."""


@dataclass(frozen=True)
class Update:
    """What has happened to a job since the previous update."""

    status: Status
    steps: list[dict[str, float]]
    """One row per new step: step, loss, learning_rate, records_per_second and the job's metrics."""


@dataclass(frozen=True)
class Event:
    """One line of a job's log."""

    at: datetime
    node: str
    message: str


def status_of(job: jobs_pb2.Job) -> Status:
    return Status(
        id=job.id,
        name=job.name,
        state=STATES[job.state],
        reason=spell(job.reason),
        error=spell(job.error),
        epoch=job.history[-1].epoch + 1 if job.history else 0,
        epochs=job.epochs,
        step=_finished_steps(job),
        steps_per_epoch=job.steps_per_epoch,
        owner=job.owner,
        weights_sha256=job.weights_sha256,
        warnings=tuple(map(spell, job.warnings)),
        metrics=_metrics(job),
        history=[{"epoch": e.epoch + 1, "step": e.global_step, "seconds": e.seconds, **_results(e)} for e in job.history],
        spec=job.spec_yaml.decode(),
        step_fraction=job.step_fraction,
        repeated_steps=job.repeated_steps,
        steps=_known_steps(job) if job.history and job.history[-1].refit_steps else job.epochs * job.steps_per_epoch,
    )


def _metrics(job: jobs_pb2.Job) -> dict[str, float]:
    """Return the results of the model, which has none before its first epoch ends."""
    return _results(job.result) if job.HasField("result") else {}


def _known_steps(job: jobs_pb2.Job) -> int:
    """Return the steps of the finished epochs, and of the refit that follows them."""
    return job.history[-1].global_step + job.history[-1].refit_steps


def _finished_steps(job: jobs_pb2.Job) -> int:
    if job.state == types_pb2.JOB_STATE_SUCCEEDED and job.history:  # it may have ended early
        return _known_steps(job)
    return job.cursor.epoch * job.steps_per_epoch + job.cursor.step


def _results(epoch: types_pb2.EpochResult) -> dict[str, float]:
    row = _split("train", epoch.train_loss, epoch.train_metrics)
    if epoch.HasField("validation_loss"):
        row |= _split("validation", epoch.validation_loss, epoch.validation_metrics)
    if epoch.HasField("test_loss"):
        row |= _split("test", epoch.test_loss, epoch.test_metrics)
    return row


def _split(split: str, loss: float, metrics: Mapping[str, float]) -> dict[str, float]:
    return {f"{split}_loss": loss} | {f"{split}_{name}": metrics[name] for name in sorted(metrics)}


def step_row(point: types_pb2.StepPoint) -> dict[str, float]:
    return {
        "step": point.global_step,
        "loss": point.loss,
        "learning_rate": point.learning_rate,
        "records_per_second": point.records_per_second,
        **point.metrics,
    }
