"""Searches, and the calls that check, list and delete."""

import json
from pathlib import Path

import pandas as pd
import pytest
from cluster import TIMEOUT, Cluster, run, train
from houses import houses

import lockstep

JOB = {"name": "tuned", "data": {"train": "train.csv", "target": "price"}, "model": "auto", "epochs": 2}
SEARCH = {"method": "grid", "halving": False, "metric": "rmse", "fields": {"optimizer.adamw.lr": [0.0001, 0.02]}}


def test_a_search_survives_the_leader_and_finds_what_the_command_finds(cluster: Cluster, client: lockstep.Client) -> None:
    search = client.tune({**JOB, "search": SEARCH}, overrides={"data.train": houses(300)})
    leader = cluster.leader()
    cluster.kill(leader)
    try:
        status = search.wait(timeout=TIMEOUT)
    finally:
        cluster.start(leader)
    trials = pd.DataFrame(search.trials())
    assert list(trials["optimizer.adamw.lr"][1:]) == [0.0001, 0.02]
    assert search.best().metrics()[status.metric] == trials["validation_rmse"].min()

    houses(300).to_csv("train.csv", index=False)
    Path("job.yaml").write_text(json.dumps({**JOB, "search": SEARCH}))
    run("tune", "job.yaml", "--workers=1")
    assert train("job.best.yaml", cwd=Path()) == search.best().status().weights_sha256

    assert client.search(search.id).status() == status
    assert search.id in [found.id for found in client.searches()]
    winner = search.best()
    search.delete()
    for gone in (search.status, winner.status):
        with pytest.raises(lockstep.NotFound):
            gone()


def test_a_cancelled_search_has_no_winner(client: lockstep.Client) -> None:
    search = client.tune(JOB, search=SEARCH, overrides={"data.train": houses(300), "workers.min": 2})
    assert search.cancel().state == "cancelled"
    with pytest.raises(lockstep.JobCancelled):
        search.wait(timeout=TIMEOUT)
    with pytest.raises(lockstep.FailedPrecondition, match="no trial"):
        search.best()


def test_tune_needs_a_search(client: lockstep.Client) -> None:
    with pytest.raises(lockstep.InvalidJob, match="no search section"):
        client.tune(JOB, overrides={"data.train": houses(300)})


def test_submit_warns_of_a_search_and_delete_forgets_the_job(client: lockstep.Client) -> None:
    with pytest.warns(UserWarning, match="trained once.*Client.tune"):
        job = client.submit({**JOB, "search": SEARCH}, overrides={"data.train": houses(300), "workers.min": 2})
    with pytest.raises(lockstep.FailedPrecondition):
        job.delete()
    job.cancel()
    job.delete()
    assert job.id not in [status.id for status in client.jobs()]


def test_validate_reads_the_data_and_queues_nothing(client: lockstep.Client) -> None:
    before = [status.id for status in client.jobs()]
    notes = client.validate(JOB, overrides={"data.train": houses(300).assign(same=1, leak=lambda frame: frame["price"])})
    assert any("leak" in note for note in notes)
    with pytest.raises(lockstep.InvalidJob, match="price"):
        client.validate(JOB, overrides={"data.train": houses(300).drop(columns="price")})
    assert [status.id for status in client.jobs()] == before


def test_all_machines(client: lockstep.Client) -> None:
    client.submit(JOB, overrides={"data.train": houses(300)}).wait(timeout=TIMEOUT)  # so the worker has connected
    notes = client.validate(JOB, overrides={"data.train": houses(300), "scale.machines": "all"})
    assert any("1 worker with 1 core" in note and "same hash" in note for note in notes)


def test_nodes(cluster: Cluster, client: lockstep.Client) -> None:
    client.submit(JOB, overrides={"data.train": houses(300)}).wait(timeout=TIMEOUT)  # so the worker has connected
    nodes = pd.DataFrame(client.nodes()).set_index("id")
    assert sorted(nodes["role"]) == ["follower", "follower", "leader", "worker"]
    assert nodes.loc["c2", "address"] == cluster.addresses["c2"]
    assert (nodes.loc["w1", "alive"], nodes.loc["w1", "threads"]) == (True, 1)
