"""The client finds the token of a private coordinator, as it must on macOS and Windows."""

import http.server
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from cluster import Cluster

import lockstep
from lockstep._local_token import PrivateChannels


@pytest.fixture
def private_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    monkeypatch.setenv("LOCKSTEP_HOME", str(tmp_path / "anna"))
    monkeypatch.setenv("LOCKSTEP_PRIVATE_TOKEN", "true")
    monkeypatch.setenv("no_proxy", "127.0.0.1,localhost")
    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as started:
        yield started


def test_client_follows_a_restart_with_a_new_token(private_cluster: Cluster) -> None:
    with private_cluster.client() as client:
        assert client.jobs() == []
        private_cluster.kill("c1")
        private_cluster.start("c1")
        assert client.jobs() == []


def test_other_user_is_refused(private_cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    private_cluster.leader()
    monkeypatch.setenv("LOCKSTEP_HOME", str(tmp_path / "ben"))
    with private_cluster.client() as client, pytest.raises(lockstep.Error, match="serves only the user who started it"):
        client.jobs()


def test_token_of_a_killed_node_is_not_sent_to_the_next_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    requests: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            requests.append(str(self.headers))
            self.send_response(200)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        monkeypatch.setenv("LOCKSTEP_HOME", str(tmp_path))
        (tmp_path / "tokens").mkdir()
        (tmp_path / "tokens" / f"127.0.0.1-{server.server_port}").write_text("left-behind")
        serving = threading.Thread(target=server.handle_request, daemon=True)
        serving.start()
        assert PrivateChannels([]).to(f"localhost:{server.server_port}") is None
        serving.join()

    assert len(requests) == 1
    assert "left-behind" not in requests[0]
