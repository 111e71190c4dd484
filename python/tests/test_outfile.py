"""No function replaces one of its inputs."""

import hashlib
import json
from pathlib import Path

import pytest
from cluster import Cluster

import lockstep


def test_train_keeps_its_table(tmp_path: Path) -> None:
    (table := tmp_path / "t.csv").write_text("x,y\n1,2\n")
    with pytest.raises(lockstep.Error, match="is an input"):
        lockstep.train(table, target="y", out=table)
    assert table.read_text() == "x,y\n1,2\n"


def test_save_keeps_the_base(tmp_path: Path) -> None:
    (base := tmp_path / "base.safetensors").write_bytes(b"base")
    (other := tmp_path / "other.safetensors").write_bytes(b"else")
    manifest = {"base": [{"size": 4, "sha256": hashlib.sha256(b"base").hexdigest()}]}
    header = json.dumps({"__metadata__": {"lockstep.base": json.dumps(manifest)}}).encode()
    (small := tmp_path / "small.safetensors").write_bytes(len(header).to_bytes(8, "little") + header)
    model = lockstep.Model(small)
    with pytest.raises(lockstep.Error, match="is the base model"):
        model.save(base)
    assert base.read_bytes() == b"base"
    assert model.save(other).read_bytes() == model.save(small).read_bytes()


def test_download_keeps_the_key(cluster: Cluster) -> None:
    with cluster.client("vera") as viewer, pytest.raises(lockstep.Error, match="a certificate or key"):
        lockstep.Job(viewer._connection, "houses-1").download(cluster.certificates("vera")["tls_key"])
