"""The examples of docs/use/python.md and docs/reference/api.md work as written, except for the addresses."""

import hashlib
import importlib
import os
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
from cluster import TIMEOUT, Cluster, program
from houses import houses

DOCS = Path(__file__).parents[2] / "docs"


def blocks(page: str, language: str, cluster: Cluster) -> list[str]:
    addresses = list(cluster.addresses.values())
    text = re.sub(r"127\.0\.0\.1:740(\d)", lambda m: addresses[int(m[1]) % len(addresses)], (DOCS / page).read_text())
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def shell(script: str) -> str:
    path = f"{Path(program()).parent}{os.pathsep}{os.environ['PATH']}"
    command = ["bash", "-euo", "pipefail", "-c", script]
    done = subprocess.run(command, env={**os.environ, "PATH": path}, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def same_files(*names: str) -> bool:
    return len({hashlib.sha256(Path(name).read_bytes()).digest() for name in names}) == 1


def test_python_examples(plain_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOCKSTEP_COORDINATORS", plain_cluster.addresses["c1"])
    first, *others = blocks("use/python.md", "python", plain_cluster)
    houses(300).to_csv("train.csv", index=False)
    names: dict[str, Any] = {}
    exec(first, names)  # noqa: S102
    assert names["prices"]["value"].corr(names["houses"]["price"]) > 0.9
    for block in others:
        exec(block, names)  # noqa: S102
    assert names["prices"]["value"].corr(names["houses"]["price"]) > 0.9  # now of the search
    assert len(names["search"].trials()) >= 4
    (command,) = re.findall(r"`(lockstep train train.csv .*?)`", (DOCS / "use/python.md").read_text())
    shell(f"{command} --out local.safetensors")
    assert same_files("houses.safetensors", "local.safetensors")


def test_grpcurl_walk_through(plain_cluster: Cluster) -> None:
    output = shell("\n".join(block for block in blocks("reference/api.md", "sh", plain_cluster) if "-cacert" not in block))
    assert "JOB_STATE_SUCCEEDED" in output
    assert '"testLoss"' in output
    assert 'target: "y"' in output
    shell("lockstep train job.yaml --out local.safetensors")
    assert same_files("model.safetensors", "local.safetensors")


def test_client_of_the_api_page(plain_cluster: Cluster) -> None:
    shell(blocks("reference/api.md", "sh", plain_cluster)[0])  # writes train.csv and job.yaml
    (client,) = blocks("reference/api.md", "python", plain_cluster)
    exec(client, {})  # noqa: S102
    shell("lockstep train job.yaml --out local.safetensors")
    assert same_files("model.safetensors", "local.safetensors")


def test_package_has_the_stubs_of_all_services() -> None:
    services = [
        (file.stem, service)
        for file in (DOCS.parent / "proto/lockstep/v1").glob("*.proto")
        for service in re.findall(r"^service (\w+)", file.read_text(), re.MULTILINE)
    ]
    assert ("uploads", "Uploads") in services
    for file, service in services:
        assert hasattr(importlib.import_module(f"lockstep.v1.{file}_pb2_grpc"), f"{service}Stub")


def test_grpcurl_with_tls(cluster: Cluster) -> None:
    cluster.leader()
    Path("certs").symlink_to(cluster.folder / "certs")
    (block,) = [block for block in blocks("reference/api.md", "sh", cluster) if "-cacert" in block]
    assert '"leader": true' in shell(block)
