"""The client against a real cluster."""

import hashlib
import json
import os
import shutil
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import pytest
from cluster import TIMEOUT, Cluster, free_addresses, train
from houses import houses

import lockstep
from lockstep._upload import Upload
from lockstep.v1 import jobs_pb2

REPOSITORY = Path(__file__).parents[2]


def job_for(data: object, **fields: object) -> dict[str, Any]:
    section = {"format": "csv", "train": data, "target": "price", "columns": {"district": "category"}, "test": {"fraction": 0.2}}
    training = {"loss": "mse", "optimizer": {"adam": {"lr": 1e-2}}, "epochs": 3, "global_batch": 16, "metrics": ["rmse"]}
    return {"name": "houses", "data": section, "model": [{"dense": 8}, "relu", {"dense": 1}], **training, **fields}


def reference(job: dict[str, Any]) -> str:
    Path("reference.yaml").write_text(json.dumps(job))
    return train("reference.yaml", cwd=Path.cwd())


def sha256(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def test_frames_give_the_model_of_train(client: lockstep.Client, capsys: pytest.CaptureFixture[str]) -> None:
    frame = houses(200)
    frame["area"] /= 3  # needs all digits
    frame.to_csv("train.csv", index=False)
    want = reference(job_for("train.csv"))
    for data in (frame, pl.DataFrame(frame.to_dict("list"))):
        job = client.submit(job_for(data, epochs=np.int64(3)))
        status = job.wait(timeout=TIMEOUT, progress=True)
        assert status.weights_sha256 == sha256(job.download("model.safetensors")) == want
    assert "30/30" in capsys.readouterr().err
    assert (status.owner, status.epoch, status.step) == ("anna", 3, 30)
    history = pd.DataFrame(job.history())
    assert list(history.epoch) == [1, 2, 3]
    assert job.metrics() == history.drop(columns=["epoch", "step", "seconds"]).iloc[-1].to_dict()
    assert sorted(job.metrics()) == ["test_loss", "test_rmse", "train_loss", "train_rmse"]
    assert job.logs()[0].message.startswith("submitted")
    assert client.jobs()[-1] == client.job(job.id).status() == status


def test_short_names_give_the_hash_of_the_long_spelling(client: lockstep.Client) -> None:
    job = job_for(houses(50))
    spelled_out = client.submit(job, overrides={"optimizer.adam.lr": 0.05, "global_batch": 8, "epochs": 1})
    short = client.submit(job, lr=0.05, batch_size=8, epochs=1, overrides={"lr": 0.1, "global_batch": 32})
    assert short.wait(timeout=TIMEOUT).weights_sha256 == spelled_out.wait(timeout=TIMEOUT).weights_sha256
    with pytest.raises(lockstep.InvalidJob, match="epochs"):
        client.validate(job, epochs=-1)


def test_job_file_with_folders_patterns_and_overrides(client: lockstep.Client) -> None:
    for folder in ("jobs", "parts"):
        Path(folder).mkdir()
    for n in range(3):
        houses(50, seed=n).to_csv(f"parts/{n}.csv", index=False)
    Path("parts/_SUCCESS").touch()
    Path("jobs/job.yaml").write_text(json.dumps(job_for("../parts")))
    want = train("jobs/job.yaml", "--set=optimizer.adam.lr=1e-5", cwd=Path.cwd())
    assert client.submit("jobs/job.yaml", overrides={"optimizer.adam.lr": 1e-5}).wait(timeout=TIMEOUT).weights_sha256 == want
    for overrides, files, steps in (
        ({"data.train": "../parts/[01].csv"}, None, 7),
        ({"data.train": houses(20)}, None, 2),
        ({"data.train": "other.csv"}, {"other.csv": "parts/0.csv"}, 4),
    ):
        job = client.submit("jobs/job.yaml", overrides={**overrides, "data.test": None}, files=files)
        assert job.wait(timeout=TIMEOUT).steps_per_epoch == steps


def test_files_of_the_cluster(plain_cluster: Cluster, client: lockstep.Client) -> None:
    houses(50).to_csv("train.csv", index=False)
    with plain_cluster.client() as plain:
        assert plain.submit(job_for("train.csv"), upload=False).wait(timeout=TIMEOUT).state == "succeeded"
    with pytest.raises(lockstep.InvalidJob):  # the role submit may not read them
        client.submit(job_for("train.csv"), upload=False)


def test_leader_killed_during_training(cluster: Cluster) -> None:
    houses(200).to_csv("train.csv", index=False)
    leader = cluster.leader()
    with cluster.client(first=leader) as client:
        for epochs in (60, 240, 960, 3840):  # a short job may end before the client sees it run
            spec, steps = job_for("train.csv", epochs=epochs, checkpoint={"every": 1000}), []
            job = client.submit(spec)
            for update in job.watch(timeout=TIMEOUT):
                steps += [row["step"] for row in update.steps]
                if update.status.state == "running" and leader in cluster.processes:
                    cluster.kill(leader)
            if leader not in cluster.processes:
                break
        else:
            pytest.fail("the job always ended before the kill")
        cluster.start(leader)
        assert sha256(job.download("model.safetensors")) == reference(spec)
    assert steps and steps == sorted(set(steps))


def test_files_that_are_too_many_for_a_message(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lockstep._upload._MAX_LISTED_BYTES", 0)
    monkeypatch.setattr("lockstep._upload._MIN_CHECKED_BYTES", 0)
    monkeypatch.setattr("lockstep._upload._MAX_ANNOUNCED", 2)
    Path("months").mkdir()
    for month in range(5):
        houses(40, seed=100 + month).to_csv(f"months/{month}.csv", index=False)
    spec = job_for("months", steps=2)
    with cluster.client() as client:
        job = client.submit(spec)
        job.wait(timeout=TIMEOUT)
        assert sha256(job.download("model.safetensors")) == reference(spec)


def test_leader_killed_with_the_only_copy(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    leader, send, sends = cluster.leader(), Upload.send, []

    def send_and_kill(*args: Any) -> None:
        sends.append(send(*args))
        if len(sends) == 1:
            cluster.kill(leader)

    monkeypatch.setattr(Upload, "send", send_and_kill)
    with cluster.client(first=leader) as client:
        before = len(client.jobs())
        job = client.submit(job_for(houses(60_000, seed=7), steps=2))  # two chunks
        cluster.start(leader)
        assert job.wait(timeout=TIMEOUT).state == "succeeded"
        assert (len(sends), len(client.jobs())) == (2, before + 1)


@pytest.mark.skipif(sys.platform == "win32", reason="needs SIGSTOP")
def test_coordinator_that_hangs_is_skipped(cluster: Cluster) -> None:
    follower = min(cluster.addresses.keys() - {cluster.leader()})
    cluster.processes[follower].send_signal(signal.SIGSTOP)
    try:
        with cluster.client(first=follower) as client, pytest.raises(lockstep.NotFound):
            client.job("nothing-1")
    finally:
        cluster.processes[follower].send_signal(signal.SIGCONT)


def test_cancel_resume_and_deadline(client: lockstep.Client) -> None:
    spec = job_for(houses(50), workers={"min": 2})  # stays queued
    job = client.submit(spec, request_id="once")
    assert client.submit(spec, request_id="once").id == job.id
    with pytest.raises(lockstep.DeadlineExceeded, match="timeout of 0.2 s"):
        job.wait(timeout=0.2)
    Path("model.safetensors").write_text("earlier")
    with pytest.raises(lockstep.FailedPrecondition, match="once it has succeeded"):
        job.download("model.safetensors")
    assert [(file.name, file.read_text()) for file in Path().iterdir()] == [("model.safetensors", "earlier")]
    assert job.cancel().state == "cancelled"
    with pytest.raises(lockstep.JobCancelled):
        job.wait(timeout=TIMEOUT)
    assert job.resume().state == "queued"
    job.cancel()


def test_unfinished_model(client: lockstep.Client) -> None:
    job = client.submit(job_for(houses(50), epochs=1_000_000))
    with pytest.raises(lockstep.FailedPrecondition, match="once it has succeeded"):
        job.download("final.safetensors")
    deadline = time.monotonic() + TIMEOUT
    while not any("checkpoint" in event.message for event in job.logs()) and time.monotonic() < deadline:
        time.sleep(0.1)
    job.cancel()

    model = job.download("so-far.safetensors", unfinished=True)
    assert b"unfinished_at" in model.read_bytes()
    assert len(lockstep.predict(model, houses(5))) == 5


def test_failed_job(client: lockstep.Client) -> None:
    job = client.submit(job_for(houses(50), optimizer={"sgd": {"lr": 1e6}}, epochs=20))
    with pytest.raises(lockstep.JobFailed, match=f"{job.id} failed: .+"):
        job.wait(timeout=TIMEOUT)


def test_warnings(client: lockstep.Client) -> None:
    with pytest.warns(UserWarning, match="test"):  # the test records are training records
        client.submit(job_for(houses(200)), overrides={"data.test": houses(200)}).wait(timeout=TIMEOUT)


@pytest.mark.parametrize(
    ("job", "message"),
    [
        (job_for("train.csv", optimizer={"adam": {"lrr": 1}}), 'did you mean "lr"'),
        (job_for("train.csv", **{f"unknown_{n}": "x" * 200 for n in range(200)}), "unknown_0"),
        (job_for("absent.csv"), "absent.csv does not exist"),
        (job_for("s3://bucket/train.csv"), "use `lockstep submit`"),
        (job_for(houses(20).drop(columns="price")), "price"),
        (job_for(houses(0)), "train"),
        (job_for({1, 2}), "data.train: a value of type set"),
        ({"name": "x", "data": houses(20)}, "DataFrame is allowed only as data.train"),
    ],
)
def test_invalid_jobs(client: lockstep.Client, job: dict[str, Any], message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        client.submit(job)


def test_roles_and_certificates(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    with cluster.client("vera") as viewer, pytest.raises(lockstep.PermissionDenied, match="role view"):
        viewer.submit(job_for(houses(20)))
    with lockstep.Client(cluster.addresses["c1"], patience=0) as plain, pytest.raises(lockstep.Unreachable, match="tls_ca"):
        plain.jobs()
    with pytest.raises(ValueError, match="needs tls_ca, tls_cert and tls_key"):
        lockstep.Client(tls_ca="ca.pem")
    with pytest.raises(ValueError, match="certificate and its key"):
        lockstep.Client(**{**cluster.certificates("anna"), "tls_key": cluster.certificates("vera")["tls_key"]})
    monkeypatch.setenv("LOCKSTEP_COORDINATORS", ",".join(cluster.addresses.values()))
    for option, file in cluster.certificates("vera").items():
        monkeypatch.setenv(f"LOCKSTEP_{option.upper()}", str(file))
    with lockstep.Client() as client, pytest.raises(lockstep.NotFound):
        client.job("nothing-1")


def test_dtypes_decide_the_types_of_columns(client: lockstep.Client) -> None:
    seconds = np.arange(200) * 37 % 3600
    frame = pd.DataFrame({"wait": pd.to_timedelta(seconds, unit="s"), "y": pd.Categorical([30, 10, 40, 20] * 50)})
    job = client.submit({"name": "dtypes", "data": {"train": frame, "target": "y"}, "epochs": 1})
    assert "numbers: [wait]" in job.wait(timeout=TIMEOUT).spec
    assert "test_accuracy" in job.metrics()


def test_no_cluster() -> None:
    with lockstep.Client(free_addresses(2), patience=0) as client, pytest.raises(lockstep.Unreachable, match="lockstep up"):
        client.jobs()
    with pytest.raises(ValueError, match="host:port"):
        lockstep.Client("http://localhost:7400")


def test_model_from_the_hub(client: lockstep.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    commit, cache = "0123456789" * 4, Path("hub/models--acme--tiny").absolute()
    shutil.copytree(REPOSITORY / "internal/models/pretrained/testdata/bert", cache / "snapshots" / commit)
    vocabulary = {word: n for n, word in enumerate(["[PAD]", "[UNK]", "[CLS]", "[SEP]", "good", "bad"])}
    tokenizer = {
        "pre_tokenizer": {"type": "BertPreTokenizer"},
        "post_processor": {"type": "BertProcessing", "cls": ["[CLS]", 2], "sep": ["[SEP]", 3]},
        "model": {"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "vocab": vocabulary},
    }
    (cache / "snapshots" / commit / "tokenizer.json").write_text(json.dumps(tokenizer))
    (cache / "refs").mkdir()
    (cache / "refs/main").write_text(commit)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", os.fspath(cache.parent))  # it reads the variables once
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setenv("HF_HUB_CACHE", os.fspath(cache.parent))
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    pd.DataFrame({"text": ["good good", "bad"] * 20, "label": ["yes", "no"] * 20}).to_csv("train.csv", index=False)
    data = {"format": "csv", "train": "train.csv", "target": "label", "columns": {"text": "text", "label": "category"}}
    spec = {"name": "tiny", "model": "hf://acme/tiny", "data": data, "epochs": 1}
    with pytest.raises(lockstep.InvalidJob, match="lacks modules.json"):
        client.submit(spec)
    (cache / "snapshots" / commit / ".gitattributes").touch()  # as after a download of the whole repository
    status = client.submit(spec).wait(timeout=TIMEOUT)
    assert f"hf://acme/tiny@{commit}" in status.spec
    assert status.weights_sha256 == reference(spec)
    monkeypatch.setitem(sys.modules, "huggingface_hub", None)
    with pytest.raises(lockstep.InvalidJob, match="pip install huggingface_hub"):
        client.submit(spec)


def test_an_upload_is_listed_and_can_be_cancelled(client: lockstep.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    send = Upload.send

    def pending() -> list[jobs_pb2.PendingJob]:
        answer = client._connection.call("Pending/List", jobs_pb2.ListPendingRequest(), jobs_pb2.ListPendingResponse)
        return [job for job in answer.jobs if job.phase == "uploading"]

    def once_listed(disturb: Callable[[str], object]) -> None:
        def wait_and_send(*args: Any) -> None:
            deadline = time.monotonic() + TIMEOUT
            while not (listed := pending()) and time.monotonic() < deadline:
                time.sleep(0.05)
            assert listed[0].progress.doing == "reading the data"
            disturb(listed[0].id)
            send(*args)

        monkeypatch.setattr(Upload, "send", wait_and_send)
        client.submit(job_for(houses(50, seed=11)))

    def cancel(job: str) -> None:
        client._connection.call("Jobs/Cancel", jobs_pb2.CancelRequest(job_id=job), jobs_pb2.CancelResponse)

    with pytest.raises(lockstep.FailedPrecondition, match="was cancelled"):
        once_listed(cancel)
    with pytest.raises(KeyboardInterrupt):
        once_listed(lambda _: signal.raise_signal(signal.SIGINT))
    assert not pending()
