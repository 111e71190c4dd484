"""The status of a job, from the message of a coordinator."""

from lockstep._status import status_of
from lockstep.v1 import jobs_pb2, types_pb2


def test_metrics_are_the_result_that_the_leader_sends() -> None:
    job = jobs_pb2.Job(state=types_pb2.JOB_STATE_SUCCEEDED, result=types_pb2.EpochResult(train_loss=1), history=[types_pb2.EpochResult(train_loss=2)])
    assert status_of(job).metrics == {"train_loss": 1}


def test_steps_include_a_refit_after_an_early_stop() -> None:
    last = types_pb2.EpochResult(epoch=2, global_step=30, refit_steps=30)
    job = jobs_pb2.Job(state=types_pb2.JOB_STATE_RUNNING, epochs=9, steps_per_epoch=10, cursor=types_pb2.Cursor(epoch=2, step=25), history=[last])
    assert (status_of(job).step, status_of(job).steps) == (45, 60)
    job.state = types_pb2.JOB_STATE_SUCCEEDED
    assert status_of(job).step == 60
