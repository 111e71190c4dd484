"""Models of earlier releases, and warnings."""

import json
import zipfile
from pathlib import Path

import pandas as pd
import polars as pl
import pytest
from cluster import run

import lockstep

MODELS = Path(__file__).parents[2] / "internal/testing/e2e/testdata/released/models"


@pytest.mark.parametrize("exported", [False, True])
def test_a_model_of_the_third_release_reads_durations_as_it_did(exported: bool) -> None:
    with zipfile.ZipFile(MODELS / "0ec33f1.zip") as archive:
        archive.extractall()
    model = "parquet.safetensors"
    if exported:  # its job then states the rules
        run("export", model, "--safetensors", model := "exported.safetensors")
    want = [json.loads(line)["values"][0] for line in Path("want/parquet-typed.parquet.json").read_text().splitlines()[1:]]
    records = pl.read_parquet("typed.parquet").head(len(want))
    in_pandas = pd.DataFrame(records.to_dict(as_series=False)).astype({"wait": "timedelta64[ns]"})
    for frame in (records, in_pandas):
        with pytest.warns(UserWarning, match="'wait': .*durations .* unit, ns") as caught:
            got = lockstep.predict(model, frame)
        assert list(got["value"]) == pytest.approx(want, rel=1e-4)
        assert {warning.filename for warning in caught} == {__file__}
    in_pandas.loc[0, "wait"] = pd.NaT
    with pytest.warns(UserWarning, match="durations"):
        assert lockstep.predict(model, in_pandas)["error"].isna().all()


@pytest.mark.filterwarnings("ignore:data\\.")  # the table is tiny
def test_warnings_of_a_job_and_of_its_predictions_point_to_the_caller(client: lockstep.Client) -> None:
    rows = pd.DataFrame({"x": range(40), "y": [2 * x for x in range(40)]})
    spec = {"name": "line", "data": {"format": "csv", "train": rows, "validation": rows.head(8) + 0.5, "target": "y"}, "model": ["dense"], "loss": "mse"}
    spec |= {"optimizer": {"sgd": 0.1}, "epochs": 5, "global_batch": 8, "lanes": 1}
    first = client.submit(spec)
    first.wait()
    with pytest.warns(UserWarning, match="outside the training range") as caught:
        first.predict(pd.DataFrame({"x": [4000]}))
    assert caught[0].filename == __file__

    first.download("start.safetensors")
    worse = client.submit(spec | {"start": {"weights": "start.safetensors"}, "optimizer": {"adam": 50}, "epochs": 1, "early_stop": {"patience": 1}})
    with pytest.warns(UserWarning, match="no epoch was better than") as caught:
        worse.wait()
    assert [warning.filename for warning in caught] == [__file__]
