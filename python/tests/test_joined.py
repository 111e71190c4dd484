"""A user who has run `lockstep join` needs no parameters. The rules are those of docs/clusters/users.md."""

import hashlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster import TIMEOUT, free_addresses, program, run, train
from houses import houses

import lockstep
from lockstep._settings import resolve

NONE = (None, None, None)


@pytest.fixture(autouse=True)
def no_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("COORDINATORS", "TLS_CA", "TLS_CERT", "TLS_KEY"):
        monkeypatch.delenv(f"LOCKSTEP_{name}", raising=False)


@pytest.fixture
def address(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The address of `lockstep up`, which anna has joined. Its only worker is unreachable."""
    listen, advertised = free_addresses(2)
    admin = {**os.environ, "LOCKSTEP_HOME": str(tmp_path / "admin")}
    with subprocess.Popen([program(), "up", "--listen", listen, "--workers=0"], env=admin, stdout=subprocess.PIPE, text=True) as up:
        try:
            assert up.stdout
            join = next(line for line in up.stdout if "lockstep join" in line).split()[1:]
            next(line for line in up.stdout if "Ctrl-C" in line)
            with monkeypatch.context() as first:
                first.setenv("LOCKSTEP_HOME", admin["LOCKSTEP_HOME"])
                token = run("token", "create", "--user=anna").strip()
            run("join", listen, "--token", token)
            # It listens on another port than it advertises.
            flags = ["--id=far", "--threads=1", "--listen=127.0.0.1:0", f"--advertise={advertised}"]
            with subprocess.Popen([program(), *join, *flags], env=admin) as worker:
                try:
                    yield listen
                finally:
                    worker.kill()
        finally:
            up.send_signal(signal.SIGINT)


def test_a_joined_user_submits_without_parameters(address: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    houses(300).to_csv("train.csv", index=False)
    Path("job.yaml").write_text("{name: houses, data: {train: train.csv, target: price}, model: auto, epochs: 2}")
    with lockstep.Client() as client:
        job = client.submit("job.yaml")
        job.wait(timeout=TIMEOUT)
        job.download("model.safetensors")
        leader, worker = client.nodes()
    assert hashlib.sha256(Path("model.safetensors").read_bytes()).hexdigest() == train("job.yaml", cwd=tmp_path)
    assert "submitted by anna" in run("logs", job.id)
    assert lockstep.train("job.yaml", cluster="joined").weights_sha256 == hashlib.sha256(Path("model.safetensors").read_bytes()).hexdigest()
    assert (leader.address, leader.unreachable) == (address, "")
    assert worker.id == "far"
    assert worker.address in worker.unreachable

    # The stored certificate goes only to that cluster, and never replaces one that is given.
    folder = tmp_path / "home" / ".lockstep" / "user"
    stored, other = (folder / "ca.pem", folder / "cert.pem", folder / "cert-key.pem"), "127.0.0.1:1"
    assert resolve(f"{other},{address}", NONE) == ([other, address], stored)
    assert resolve(other, NONE) == ([other], NONE)
    assert resolve(None, ("ca", "cert", "key")) == (["127.0.0.1:7400"], ("ca", "cert", "key"))
    with monkeypatch.context() as variables:
        variables.setenv("LOCKSTEP_COORDINATORS", other)
        assert resolve(None, NONE) == ([other], NONE)
        variables.setenv("LOCKSTEP_TLS_CA", "ca")
        assert resolve(address, NONE) == ([address], ("ca", None, None))
    with monkeypatch.context() as variables:
        variables.setenv("LOCKSTEP_HOME", str(tmp_path / "admin"))
        assert resolve(None, NONE)[1][0] == tmp_path / "admin" / "user" / "ca.pem"
    run("leave")
    assert resolve(None, NONE) == (["127.0.0.1:7400"], NONE)


def test_a_damaged_record_stops_only_those_who_need_it(tmp_path: Path) -> None:
    record = tmp_path / "home" / ".lockstep" / "user" / "cluster.json"
    record.parent.mkdir(parents=True)
    for text in ("{", '{"coordinators": []}'):
        record.write_text(text)
        with pytest.raises(lockstep.Error, match=r"cluster\.json.*join again"):
            resolve(None, NONE)
        assert resolve("127.0.0.1:1", NONE) == (["127.0.0.1:1"], NONE)


def test_joined_names_the_cluster_as_it_does_for_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKSTEP_COORDINATORS", "joined")
    with pytest.raises(lockstep.Error, match="you have not joined"):
        resolve(None, NONE)
    folder = tmp_path / "home" / ".lockstep" / "user"
    folder.mkdir(parents=True)
    (folder / "cluster.json").write_text('{"coordinators": ["a:1"]}')
    assert resolve(None, NONE) == (["a:1"], (folder / "ca.pem", folder / "cert.pem", folder / "cert-key.pem"))
    assert resolve("joined", ("ca", "cert", "key")) == (["a:1"], ("ca", "cert", "key"))


def test_those_who_have_joined_get_their_remedy(tmp_path: Path) -> None:
    (gone,) = free_addresses(1)
    home = tmp_path / "home" / ".lockstep"
    (home / "worker" / "identity").mkdir(parents=True)
    (home / "worker" / "identity" / "cluster.json").write_text(f'{{"coordinators": ["{gone}"]}}')
    with lockstep.Client(gone, patience=0) as client, pytest.raises(lockstep.Unreachable, match=f"user's token.*lockstep join {gone} --token"):
        client.jobs()
    run("certs", f"--dir={home / 'user'}", "--role=view", "cert")
    (home / "worker" / "identity" / "cluster.json").rename(home / "user" / "cluster.json")
    with lockstep.Client(patience=0) as client, pytest.raises(lockstep.Unreachable, match="lockstep join NEW:PORT"):
        client.jobs()


def test_an_unusable_home_means_not_joined(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", os.devnull)
    assert resolve(None, NONE) == (["127.0.0.1:7400"], NONE)
