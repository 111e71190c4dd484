"""Commands and calls that lose their cluster, and that are repeated."""

import re
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from cluster import TIMEOUT, Cluster, program, run

import lockstep

JOB = "{name: net, data: {format: csv, train: table.csv, target: y}, model: [dense], loss: mse, optimizer: {sgd: 0.01}, epochs: 2, global_batch: 8, lanes: 1}"


def write_job() -> None:
    Path("table.csv").write_text("x,y\n" + "".join(f"{x % 5 / 2},{x % 7 / 2}\n" for x in range(64)))
    Path("job.yaml").write_text(JOB)


@pytest.fixture
def idle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """A coordinator without a worker, and the files of a job."""
    write_job()
    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster:
        cluster.kill("w1")
        cluster.leader()
        monkeypatch.setenv("LOCKSTEP_COORDINATORS", cluster.addresses["c1"])
        yield cluster


@contextmanager
def following(*flags: str) -> Iterator[Any]:
    """Run submit --out until it has printed the id net-1."""
    args = [program(), "submit", "job.yaml", "--out=model.safetensors", *flags]
    with subprocess.Popen(args, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert process.stdout and next(line for line in process.stdout if line.startswith("net-")) == "net-1\n"
            yield process
        finally:
            process.kill()


def test_submit_gives_up_attaches_and_waits(idle: Cluster) -> None:
    with following("--reconnect-timeout=1s") as process:
        idle.kill("c1")
        assert "`lockstep watch net-1`" in process.stdout.read()
        assert process.wait(TIMEOUT) == 1

    idle.start("c1")
    idle.leader()
    assert run("submit", "job.yaml") == "net-2\n"
    with following() as process:
        idle.kill("c1")
        assert any("waiting for the cluster" in line for line in process.stdout)
        idle.start("c1")
        idle.start("w1")
        assert "the cluster answers again" in process.stdout.read()
        assert process.wait(TIMEOUT) == 0
    assert Path("model.safetensors").stat().st_size


def test_wait_outlasts_the_patience(idle: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    with lockstep.Client(patience=0, reconnect_timeout=TIMEOUT) as client, lockstep.Client(reconnect_timeout=0.1) as limited:
        job = client.submit("job.yaml")
        same = limited.job(job.id)
        idle.kill("c1")
        with pytest.raises(lockstep.Unreachable, match="net-1"):
            same.wait()
        with pytest.raises(lockstep.DeadlineExceeded):
            job.wait(timeout=6)
        assert "waiting for the cluster" in capsys.readouterr().err

        idle.start("c1")
        idle.start("w1")
        job.wait(timeout=TIMEOUT)
        idle.kill("c1")
        idle.start("c1")
        assert job.download("model.safetensors").stat().st_size


def test_submit_outlasts_the_patience(idle: Cluster) -> None:
    with lockstep.Client(patience=0, reconnect_timeout=TIMEOUT) as client, lockstep.Client(reconnect_timeout=0.1) as limited:
        assert client.jobs() == limited.jobs() == []
        idle.kill("c1")
        with pytest.raises(lockstep.Unreachable, match="reconnect_timeout") as lost:
            limited.submit("job.yaml")
        (request_id,) = re.findall(r'request_id="(.+?)"', str(lost.value))

        with ThreadPoolExecutor() as threads:
            waiting = threads.submit(client.submit, "job.yaml", request_id=request_id)
            time.sleep(1)
            idle.start("c1")
            assert waiting.result(TIMEOUT).id == "net-1"
        assert client.submit("job.yaml", request_id=request_id).id == "net-1"
        assert len(client.jobs()) == 1


def test_upload_passes_over_a_full_coordinator(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_job()
    Path("table.csv").write_text("x,y\n" + "".join(f"{x % 5 / 2},{x % 7 / 2}\n" for x in range(4000)))
    with closing(Cluster(tmp_path, coordinators=3, tls=False)) as cluster:
        full = min(set(cluster.addresses) - {cluster.leader()})
        cluster.kill(full)
        cluster.start(full, "--sent-data=0.000001")  # in GiB, so about 1 kB
        with lockstep.Client([cluster.addresses[full]], patience=TIMEOUT) as only:
            assert only.submit("job.yaml").id == "net-1"


def test_submit_that_begins_during_an_outage(idle: Cluster) -> None:
    idle.kill("c1")
    with lockstep.Client(patience=0) as hasty, pytest.raises(lockstep.Unreachable, match="set reconnect_timeout"):
        hasty.submit("job.yaml")
    command = [program(), "submit", "job.yaml"]
    assert "set --reconnect-timeout" in subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False).stderr

    with lockstep.Client(patience=0, reconnect_timeout=TIMEOUT) as client, ThreadPoolExecutor() as threads:
        waiting = threads.submit(client.submit, "job.yaml")
        with subprocess.Popen([*command, f"--reconnect-timeout={TIMEOUT}s"], stderr=subprocess.PIPE, text=True) as process:
            assert process.stderr
            assert "waiting for the cluster" in process.stderr.readline()
            idle.start("c1")
            assert process.wait(TIMEOUT) == 0
        waiting.result(TIMEOUT)
        assert len(client.jobs()) == 2


def test_train_without_a_limit_waits_at_the_start(idle: Cluster) -> None:
    idle.kill("c1")
    script = f"import lockstep; lockstep.train('job.yaml', cluster={idle.addresses['c1']!r}, reconnect_timeout=float('inf'))"
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout
        assert any("waiting for the cluster" in line for line in process.stdout)
        idle.start("c1")
        idle.start("w1")
        output = process.stdout.read()
        assert process.wait(TIMEOUT) == 0, output


def test_repeated_call_finds_its_job_after_the_dataset_is_removed(idle: Cluster) -> None:
    run("data", "add", "points", "table.csv")
    with following("--set=data.name=points"):
        pass  # the command ends before its job
    idle.start("w1")
    with lockstep.Client() as client:
        client.job("net-1").wait(timeout=TIMEOUT)
    run("data", "remove", "points")

    def submit(*flags: str) -> subprocess.CompletedProcess[str]:
        args = [program(), "submit", "job.yaml", "--watch", "--set=data.name=points", *flags]
        return subprocess.run(args, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    assert 'no dataset "points"' in submit("--lr=0.5").stderr
    same = submit()
    assert same.returncode == 0, same.stderr
    assert same.stdout.startswith("net-1\n")
    assert "`lockstep download net-1`" in same.stderr


def test_a_revoked_user_does_not_wait(tmp_path: Path) -> None:
    write_job()
    with closing(Cluster(tmp_path, coordinators=1, tls=True)) as cluster:
        cluster.kill("w1")
        cluster.leader()
        run("certs", "--role=admin", "ada")
        address = cluster.addresses["c1"]

        with lockstep.Client(address, timeout=TIMEOUT, patience=1, reconnect_timeout=TIMEOUT, **cluster.certificates("anna")) as client:
            job = client.submit("job.yaml")
            run("cluster", "revoke", "anna", "-c", address, *cluster._tls_flags("ada"))
            with pytest.raises(lockstep.Unreachable, match="certificates"):
                job.wait(timeout=TIMEOUT / 2)
