"""The status of a job, from the message of a coordinator."""

import math

import pytest

from lockstep._status import status_of
from lockstep.v1 import jobs_pb2, types_pb2


@pytest.mark.parametrize("start_is_best", [True, False])
def test_metrics_are_those_of_the_model(start_is_best: bool) -> None:
    start = types_pb2.EpochResult(epoch=-1, kept=True, train_loss=math.nan, validation_loss=1)
    first = types_pb2.EpochResult(epoch=0, kept=not start_is_best, validation_loss=2, start=start)
    last = types_pb2.EpochResult(epoch=1, validation_loss=3, start=start)
    (last.start if start_is_best else first).test_loss = 4
    status = status_of(jobs_pb2.Job(state=types_pb2.JOB_STATE_SUCCEEDED, history=[first, last]))
    assert status.metrics["validation_loss"] == (1 if start_is_best else 2)
    assert status.metrics["test_loss"] == 4
    assert [row["epoch"] for row in status.history] == [1, 2]


def test_metrics_are_the_result_that_the_leader_sends() -> None:
    job = jobs_pb2.Job(state=types_pb2.JOB_STATE_SUCCEEDED, result=types_pb2.EpochResult(train_loss=1), history=[types_pb2.EpochResult(train_loss=2)])
    assert status_of(job).metrics == {"train_loss": 1}


def test_steps_include_a_refit_after_an_early_stop() -> None:
    last = types_pb2.EpochResult(epoch=2, global_step=30, refit_steps=30)
    job = jobs_pb2.Job(state=types_pb2.JOB_STATE_RUNNING, epochs=9, steps_per_epoch=10, cursor=types_pb2.Cursor(epoch=2, step=25), history=[last])
    assert (status_of(job).step, status_of(job).steps) == (45, 60)
    job.state = types_pb2.JOB_STATE_SUCCEEDED
    assert status_of(job).step == 60
