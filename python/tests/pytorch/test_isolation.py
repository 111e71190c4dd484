"""The trials in a forked process work in a script with many files or with a Client, and a crash does not pass for a result."""

import errno
import os
import resource
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import torch
from cluster import TIMEOUT, Cluster
from test_changes import Batch, Script, refused
from torch import Tensor

from lockstep.torch._compare import _isolation

pytestmark = pytest.mark.filterwarnings("ignore:.*will not be updated during the training", "error:fit could not check")


class Counting(Script):
    """Its loss is multiplied by a factor from the 10th call on, which only a forked trial shows."""

    def __init__(self, factor: float) -> None:
        super().__init__()
        self.factor, self.calls = factor, [0]

    def loss(self, batch: Batch) -> Tensor:
        self.calls[0] += 1
        return super().loss(batch) * (self.factor if self.calls[0] >= 10 else 1.0)


class CountingInTensor(Script):
    def __init__(self) -> None:
        super().__init__()
        self.module.seen = torch.zeros(())

    def loss(self, batch: Batch) -> Tensor:
        self.module.seen += 1
        return super().loss(batch)


def test_trials_leave_a_tensor_in_shared_memory_alone() -> None:
    private, shared = CountingInTensor(), CountingInTensor()
    shared.module.seen.share_memory_()  # as when a DataLoader has sent it to its workers
    private.fit()
    shared.fit()
    assert shared.module.seen == private.module.seen


@pytest.fixture
def many_files() -> Iterator[None]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 2048), limits[1]))
    with ExitStack() as files:
        for _ in range(1100):
            files.enter_context(open(os.devnull))
        yield
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def crash_forks(monkeypatch: pytest.MonkeyPatch, numbers: range) -> None:
    """Kill some of the forked processes, which count from 0."""
    fork, forks = os.fork, iter(range(1000))

    def crashing() -> int:
        number, child = next(forks), fork()
        if not child and number in numbers:
            os.kill(os.getpid(), signal.SIGKILL)
        return child

    monkeypatch.setattr(os, "fork", crashing)


@pytest.mark.usefixtures("many_files")
def test_many_open_files() -> None:
    assert Counting(1.0).fit().metrics["train_loss"] < 1
    with refused("changes during the training"):
        Counting(2.0).save()


def test_a_failing_fork_gives_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    def fork() -> int:
        raise OSError(errno.ENOMEM, "Cannot allocate memory")

    monkeypatch.setattr(os, "fork", fork)
    with pytest.warns(UserWarning, match="could not check.*cannot start a process.*Cannot allocate memory"):
        assert CountingInTensor().fit().metrics["train_loss"] < 1
    with pytest.warns(UserWarning, match="could not check"), refused("seems to depend on a counter.*cannot start a process.*self.factor"):
        Counting(2.0).save()


def test_a_crashed_trial_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    crash_forks(monkeypatch, range(0, 1000, 2))
    with refused("changes during the training"):
        Counting(2.0).save()
    Counting(1.0).save()
    assert Path("job/job.yaml").exists()


def test_a_trial_that_always_crashes_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    crash_forks(monkeypatch, range(1, 1000))  # the first process runs the step without made-up values
    with refused("step crashed"):
        Counting(2.0).save()


def test_a_system_on_which_every_fork_crashes_gives_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    crash_forks(monkeypatch, range(1000))
    with pytest.warns(UserWarning, match="could not check.*has crashed"):
        CountingInTensor().save()


def test_an_open_client_crashes_no_trial(plain_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def trial() -> str:
        time.sleep(0.02)  # gives the threads of gRPC time to start
        return "done"

    monkeypatch.setattr(_isolation, "_ATTEMPTS", 1)
    with plain_cluster.client() as client:
        for _ in range(40):
            client.jobs()
            assert _isolation.isolated(trial, TIMEOUT) == "done"
