import multiprocessing
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from cluster import Cluster

import lockstep

# A shell starts its background jobs with Ctrl-C ignored. The tests that press it would then hang.
signal.signal(signal.SIGINT, signal.default_int_handler)

# The workers of a DataLoader are forked from a server, which imports a user's script once. Here the script is pytest, so each
# worker would spend seconds on importing PyTorch.
multiprocessing.set_forkserver_preload(["lockstep.torch"])


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three coordinators with mutual TLS. A test that kills one starts it again."""
    with closing(Cluster(tmp_path_factory.mktemp("cluster"), coordinators=3, tls=True)) as started:
        yield started


@pytest.fixture(scope="session")
def plain_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("plain"), coordinators=1, tls=False)) as started:
        started.leader()
        yield started


@pytest.fixture
def client(cluster: Cluster) -> Iterator[lockstep.Client]:
    with cluster.client() as connected:
        yield connected


@pytest.fixture(autouse=True)
def workdir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run each test in a directory of its own, which also holds the runs and caches of `lockstep train`."""
    monkeypatch.chdir(tmp_path)
    for variable in ("HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME"):
        monkeypatch.setenv(variable, str(tmp_path / "home"))
    monkeypatch.delenv("LOCKSTEP_HOME", raising=False)
