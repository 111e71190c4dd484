"""The same call continues: after a sleep, a kill or an upgrade, but never on other data in silence."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import recipes
import torch
from cluster import TIMEOUT, Cluster
from test_checkpoints import Script
from test_fed_jobs import LOCAL, fit
from test_feeding import Noisy
from torch.utils import data as D

import lockstep
from lockstep import _train
from lockstep.torch._epochs import Callback

PREVIOUS = os.getenv("LOCKSTEP_PREVIOUS", "")  # the program of the last release, at the root of its source
previous = pytest.mark.skipif(not PREVIOUS, reason="needs LOCKSTEP_PREVIOUS: .ci/run all upgrade")


def interrupt(epoch: lockstep.torch.Epoch) -> None:
    if epoch.number == 5:
        raise KeyboardInterrupt


class Labeled(D.Dataset[tuple[torch.Tensor, torch.Tensor]]):
    """Has a random transform, so its job is fed."""

    def __init__(self, x: torch.Tensor, y: torch.Tensor) -> None:
        self.x, self.y = x.flatten(0, 1), y.flatten()

    def __len__(self) -> int:
        return len(self.x)

    def __getitem__(self, i: int) -> tuple[torch.Tensor, torch.Tensor]:
        return self.x[i] + torch.rand(()), self.y[i]


@pytest.mark.parametrize(("local", "kind"), [(True, "loader"), (False, "stream")])
def test_only_the_same_data_are_continued(local: bool, kind: str, plain_cluster: Cluster) -> None:
    x = torch.randn(120, 4, 3, generator=torch.Generator().manual_seed(0))
    y = (x.sum(2) > 0).long()
    where = LOCAL if local else {"cluster": plain_cluster.addresses["c1"]}

    def train(on_epoch: Callback = lambda _: None, **more: bool) -> str:
        # The interruption comes in the loader's second pass, so a bookmark lets the next call skip the first.
        data = zip(x, y, strict=True) if kind == "stream" else D.DataLoader(Labeled(x[:60], y[:60]), 4)
        return fit(data, on_epoch=on_epoch, steps=120, steps_per_epoch=20, **where, **more)[1].weights_sha256

    with pytest.raises(KeyboardInterrupt):
        train(interrupt)

    y[50, 0] ^= 1  # after the batches that identify the job, and before its last one
    for _ in range(2):
        with pytest.raises(lockstep.Error, match="step 51 differs .* add fresh=True"):
            train()

    y[50, 0] ^= 1
    seen: list[int] = []
    continued = train(lambda epoch: seen.append(epoch.number))
    if local:  # a cluster may have cancelled the job before its first checkpoint
        assert seen == [5, 6], "the refusal has lost the checkpoint"
    assert continued == train(fresh=True)


@contextmanager
def asleep(folder: Path, wake: int = signal.SIGCONT) -> Iterator[lockstep.Client]:
    """Yield a cluster whose first job trains while script and program stand still. Then the program gets the signal wake."""

    class Sleeper(_train.Child):
        def events(self, *args: Any) -> Iterator[dict[str, Any]]:
            for event in super().events(*args):
                if "progress" in event and "w1" not in cluster.processes:
                    self._process.send_signal(signal.SIGSTOP)
                    try:
                        cluster.start("w1")
                        client.job(client.jobs()[0].id).wait(timeout=TIMEOUT)
                    finally:
                        self._process.send_signal(wake)
                yield event

    with closing(Cluster(folder, coordinators=1, tls=False)) as cluster, cluster.client() as client, pytest.MonkeyPatch.context() as patch:
        cluster.kill("w1")
        cluster.leader()
        patch.setattr(_train, "Child", Sleeper)
        yield client


def test_the_optimizers_state_arrives_after_a_sleep(tmp_path: Path) -> None:
    script = Script()
    with asleep(tmp_path) as client:
        script.fit(2, cluster=client)
    script.assert_equals(Script().loop(2))


def test_a_late_call_collects_the_model_and_the_optimizers_state(tmp_path: Path) -> None:
    script = Script()
    with asleep(tmp_path, signal.SIGKILL) as client:
        with pytest.raises(lockstep.Error, match="ended with code -9"):
            Script().fit(2, cluster=client)
        script.fit(2, cluster=client)
        assert len(client.jobs()) == 1
    script.assert_equals(Script().loop(2))


def test_a_script_that_is_killed_while_it_loads_gets_its_result_again(plain_cluster: Cluster) -> None:
    kill = "t.lockstep.torch._epochs.Epochs._load = lambda *_, **__: t.signal.raise_signal(t.signal.SIGKILL)"
    code = f"import test_calls as t; {kill}; t.Script().fit(3, cluster={plain_cluster.addresses['c1']!r})"
    env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    assert subprocess.run([sys.executable, "-c", code], env=env, timeout=5 * TIMEOUT, check=False).returncode == -signal.SIGKILL

    with plain_cluster.client() as client:
        jobs, script = len(client.jobs()), Script()
        script.fit(3, cluster=client)
        script.assert_equals(Script().loop(3))
        assert len(client.jobs()) == jobs

        Script().fit(3, cluster=client)
        assert len(client.jobs()) == jobs + 1


@pytest.mark.parametrize("local", [True, False])
def test_the_weights_arrive_without_the_optimizers_state(local: bool, plain_cluster: Cluster, recwarn: pytest.WarningsRecorder) -> None:
    where = LOCAL if local else {"cluster": plain_cluster.addresses["c1"]}
    script, want = Script().loop(1), Script().loop(3)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("lockstep.torch._recipe._state._FILE", "job.yaml/unwritable")
        script.fit(2, **where)

    said = " ".join(str(w.message) for w in recwarn)
    assert "could not download" in said and "further training starts without it" in said
    assert not script.optimizer.state
    torch.testing.assert_close(script.module.state_dict(), want.module.state_dict(), atol=2e-5, rtol=0)

    if not local:
        script = Script().loop(1)
        assert "collecting its result" in script.fit(2, **where).notes
        script.assert_equals(want)


@pytest.mark.parametrize("ending", [KeyboardInterrupt, SystemExit])  # the earlier job is cancelled, or waits
def test_fresh_takes_the_place_of_the_earlier_job(ending: type[BaseException], plain_cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    with plain_cluster.client() as client:
        before = len(client.jobs())
        with pytest.raises(ending):
            Script().fit(6, cluster=client, on_epoch=Mock(side_effect=ending))
        with pytest.raises(KeyboardInterrupt):
            Script().fit(6, cluster=client, on_epoch=interrupt, fresh=True)
        assert "without fresh=True continues" in capsys.readouterr().err

        Script().fit(6, cluster=client, on_epoch=lambda _: None)
        assert [job.state for job in client.jobs()[before:]] == ["cancelled", "succeeded"]


def test_fresh_gives_up_a_result_that_waits(tmp_path: Path) -> None:
    with asleep(tmp_path, signal.SIGKILL) as client:
        with pytest.raises(lockstep.Error, match="ended with code -9"):
            Script().fit(2, cluster=client)
        Script().fit(2, cluster=client, fresh=True)
        Script().fit(2, cluster=client)
        assert len(client.jobs()) == 3


def noisy(**options: Any) -> lockstep.Model:
    # The whole training takes less than a second, so it would end before a checkpoint is due by time.
    options["overrides"] = {"checkpoint.every": 6} | options.get("overrides", {})
    return fit(D.DataLoader(Noisy(), 4, shuffle=True), epochs=6, precision="mixed", **options)[1]


def assert_continues(want: str = "", **options: Any) -> None:
    """want is the hash; by default that of a new call on this machine."""
    epochs: list[lockstep.torch.Epoch] = []
    assert noisy(on_epoch=epochs.append, **options).weights_sha256 == (want or noisy(**LOCAL).weights_sha256)
    assert epochs[0].number > 1


@previous
def test_upgrade_of_a_worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.kill("w1")
        with monkeypatch.context() as patch:
            patch.setenv("LOCKSTEP_PROGRAM", PREVIOUS)
            cluster.start("w2")
        cluster.leader()
        with pytest.raises(KeyboardInterrupt):
            noisy(on_epoch=interrupt, cluster=client)

        cluster.kill("w2")
        cluster.start("w2")
        assert_continues(cluster=client, overrides={"workers.max": 3})
        assert len(client.jobs()) == 1


@previous
@pytest.mark.parametrize("old", ["c1", "w1"])
def test_upgrade_of_one_side_of_packed_batches(old: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def images(**where: Any) -> str:
        batches = ((torch.randint(4, (8, 3, 6, 6)) / 3, torch.randint(2, (8,))) for _ in range(50))
        return fit(batches, lambda: torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(108, 2)), steps=50, **where)[1].weights_sha256

    start = Cluster.start

    def start_release(self: Cluster, name: str) -> None:
        with monkeypatch.context() as patch:
            if name == old:
                patch.setenv("LOCKSTEP_PROGRAM", PREVIOUS)
            start(self, name)

    monkeypatch.setattr(Cluster, "start", start_release)
    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.leader()
        assert images(cluster=client) == images(**LOCAL)


@previous
def test_upgrade_of_the_package_without_the_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKSTEP_PROGRAM", PREVIOUS)
    script = Script()
    script.fit(4, **LOCAL)
    script.assert_equals(Script().loop(4))


@previous
@pytest.mark.parametrize("old", ["program", "cluster"])
def test_upgrade_of_one_part_still_follows_a_change(old: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setenv("LOCKSTEP_PROGRAM", PREVIOUS)
        with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster:
            cluster.leader()
            if old == "cluster":
                patch.undo()

            script = recipes.Script(recipes.RECIPES["table_of_scores"])
            script.data.noise = 0.1
            script.fit(cluster=cluster.addresses["c1"], epochs=7)
            mixed = recipes.Script(recipes.RECIPES["unfreezing"]).fit(cluster=cluster.addresses["c1"])

    assert mixed.weights_sha256 == recipes.Script(recipes.RECIPES["unfreezing"]).fit(**LOCAL).weights_sha256


@previous
def test_upgrade_of_both_keeps_the_hashes_of_harmless_callbacks() -> None:
    def results(**env: str) -> list[str]:
        names = ["averaged_model", "checkpoints", "frozen_norm", "running_loss", "split_and_back", "table_of_scores"]
        done = subprocess.run([sys.executable, recipes.__file__, *names], env=os.environ | env, capture_output=True, text=True, timeout=5 * TIMEOUT, check=True)
        assert "Error" not in done.stderr
        return [line for line in done.stderr.splitlines() if line.startswith(tuple(names))]

    got = results(PYTHONPATH=os.pathsep.join(sys.path))
    assert len(got) == 6 and got == results(PYTHONPATH=str(Path(PREVIOUS).parent / "python/src"), LOCKSTEP_PROGRAM=PREVIOUS)


@previous
def test_upgrade_of_the_program_without_the_package(plain_cluster: Cluster) -> None:
    env = os.environ | {"PYTHONPATH": os.pathsep.join([str(Path(PREVIOUS).parent / "python/src"), *sys.path])}
    places = [LOCAL, {"cluster": plain_cluster.addresses["c1"]}]
    code = f"import test_calls as t\nfor where in {places}: s = t.Script(); s.fit(4, **where); s.assert_equals(t.Script().loop(4))"
    subprocess.run([sys.executable, "-c", code], env=env, timeout=5 * TIMEOUT, check=True)


@previous
@pytest.mark.filterwarnings("ignore:fit saves the data of the epochs to disk", "ignore:scale")
@pytest.mark.parametrize("plan", [{}, {"machines": 2}])
@pytest.mark.parametrize("local", [True, False])
def test_upgrade_of_the_package(local: bool, plan: dict[str, int], plain_cluster: Cluster) -> None:
    """On this machine the old package has its own program; on the cluster it has the new one."""
    where = LOCAL if local else {"cluster": plain_cluster.addresses["c1"]}
    env = os.environ | {"PYTHONPATH": os.pathsep.join([str(Path(PREVIOUS).parent / "python/src"), *sys.path])}
    env |= {"LOCKSTEP_PROGRAM": PREVIOUS} if local else {}
    whole = f"print(t.noisy(**{where | plan}).weights_sha256);" if plan else ""  # a new call would be fed
    code = f"import test_calls as t; {whole} t.noisy(on_epoch=t.interrupt, **{where | plan})"
    done = subprocess.run([sys.executable, "-c", code], env=env, capture_output=True, text=True, timeout=5 * TIMEOUT, check=False)
    assert "the same call continues" in done.stderr

    assert_continues(done.stdout.strip(), **where | plan)
