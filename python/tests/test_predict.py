"""Predictions for DataFrames."""

import json
from pathlib import Path

import pandas as pd
import polars as pl
import pytest
from cluster import run

import lockstep


def parts(n: int = 90) -> pd.DataFrame:
    """Return a table whose classes a CSV reader would take for a number and for a missing value."""
    return pd.DataFrame({"size": [i % 9 for i in range(n)], "note": ["two\nlines", 'a "b"', "c"] * (n // 3), "code": ["007" if i % 9 < 4 else "08" for i in range(n)]})


@pytest.fixture(scope="module")
def model(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("parts")
    parts().to_csv(folder / "parts.csv", index=False)
    run("train", "parts.csv", "--target=code", "--set=data.columns.code=category", "--workers=1", f"--runs={folder / 'runs'}", cwd=folder)
    return folder / "parts.safetensors"


def test_predictions_are_those_of_the_command_at_the_index_of_their_records(model: Path) -> None:
    records = parts(9).set_axis(list("ihgfedcba"))
    got = lockstep.predict(model, records, top="all", keep=["size"])
    records.to_csv("records.csv", index=False)
    want = [json.loads(line) for line in run("predict", model, "--records=records.csv", "--json").splitlines()]
    assert list(got.index) == list("ihgfedcba")
    assert list(got["class"]) == list(records["code"]) == [row["class"] for row in want]
    assert list(got["probability"]) == [row["probability"] for row in want]
    assert list(got["size"]) == list(records["size"])
    assert (got["probability_007"] + got["probability_08"] - 1).abs().max() < 1e-6
    assert got["error"].isna().all()


def test_polars_gets_polars(model: Path) -> None:
    got = lockstep.predict(model, pl.DataFrame(parts(9).to_dict("list")))
    assert got["row"].to_list() == list(range(9))
    assert got["class"].to_list() == list(parts(9)["code"])


def test_a_bad_record_keeps_its_place(model: Path) -> None:
    records = parts(3).assign(size=["1", "large", "8"])
    with pytest.warns(UserWarning, match="1 of 3"):
        got = lockstep.predict(model, records)
    assert list(got["error"].notna()) == [False, True, False]
    assert list(got["class"].dropna()) == ["007", "08"]


def test_mistakes_are_named(model: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(lockstep.InvalidJob, match="size"):
        lockstep.predict(model, parts().drop(columns="size"))
    with pytest.raises(lockstep.InvalidJob, match="--topp"):
        lockstep.predict(model, parts(), topp=2)
    with pytest.raises(TypeError, match="DataFrame"):
        lockstep.predict(model, "parts.csv")
    monkeypatch.setenv("LOCKSTEP_PROGRAM", "no-such-program")
    with pytest.raises(lockstep.Error, match="needs the program"):
        lockstep.predict(model, parts())


def test_a_forecast_has_times() -> None:
    sales = pd.DataFrame({"day": pd.date_range("2024-01-01", periods=140), "sales": [10.0 + i % 7 for i in range(140)]})
    sales.to_csv("sales.csv", index=False)
    run("train", "sales.csv", "--target=sales", "--time=day", "--horizon=3", "--set=epochs=2", "--workers=1")
    got = lockstep.predict("sales.safetensors", sales)
    assert list(got["day"]) == list(pd.date_range("2024-05-20", periods=3))


def test_recommendations_say_whether_the_user_is_new() -> None:
    pd.DataFrame([(f"u{u}", f"i{(u + k) % 30}") for u in range(60) for k in range(6)], columns=["user", "item"]).to_csv("bought.csv", index=False)
    run("train", "bought.csv", "--user=user", "--item=item", "--set=epochs=1", "--workers=1")
    got = lockstep.predict("bought.safetensors", pd.DataFrame({"user": ["u1", "nobody"]}), top=1)
    assert list(got["popular"]) == [False, True]
