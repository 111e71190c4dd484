"""The settings that messages recommend can be pasted into a call."""

import ast
import json
import re
from pathlib import Path
from typing import Any

import pytest

import lockstep
from lockstep._remedy import spell

SPELLINGS = Path(__file__).parents[2] / "internal/base/remedy/testdata/spellings.json"
JOB = """name: t
data: {format: csv, train: t.csv, target: y}
model: [dense]
loss: mse
optimizer: {adam: 0.01}
epochs: 1
global_batch: 8
schedule: plateau
resolved: true
"""


def pasted(message: object) -> Any:
    found = re.search(r"`overrides=([^`]+)`", str(message))
    assert found, message
    return ast.literal_eval(found[1])


@pytest.fixture
def job() -> str:
    """A job that lacks validation data and, being resolved, gets none by default, on a table with a constant column."""
    Path("t.csv").write_text("x,Owner's price ($),y\n" + "".join(f"{i * 7919 % 1009}.5,1,{i * i % 97}.25\n" for i in range(200)))
    Path("job.yaml").write_text(JOB)
    return "job.yaml"


def test_spellings() -> None:
    for case in json.loads(SPELLINGS.read_text(encoding="utf-8")):
        assert pasted(spell(case["Flag"])) == {case["Path"]: case["Value"]}


def test_remedies_of_a_cluster(client: lockstep.Client, job: str) -> None:
    with pytest.raises(lockstep.InvalidJob) as refusal:
        client.validate(job)
    overrides = pasted(refusal.value)

    overrides |= pasted("\n".join(client.validate(job, overrides=overrides)))
    assert overrides == {"data.validation.fraction": 0.1, "data.columns.Owner's price ($)": "ignore"}
    assert "Owner" not in "\n".join(client.validate(job, overrides=overrides))


def test_remedies_of_the_program(job: str) -> None:
    with pytest.raises(lockstep.InvalidJob) as refusal:
        lockstep.train(job)
    overrides = pasted(refusal.value)

    with pytest.warns(UserWarning, match="Owner") as warned:
        lockstep.train(job, overrides=overrides)
    overrides |= pasted(warned[0].message)
    assert "Owner" not in lockstep.train(job, overrides=overrides).notes
