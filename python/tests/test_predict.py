"""Predictions for DataFrames."""

import json
import random
import tempfile
from datetime import date, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pandas as pd
import polars as pl
import pytest
from cluster import run
from polars.testing import assert_frame_equal

import lockstep
from lockstep import _scratch
from lockstep._predictions import frame_of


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


def test_errors_have_the_index_and_the_inputs_of_their_records(model: Path) -> None:
    records = parts(9).set_axis(list("ihgfedcba"))
    loaded = lockstep.Model(model)
    assert loaded.errors(records).empty

    records.loc[["i", "e"], "code"] = ["08", "007"]  # the first of these lies farther from the border between the classes
    got = loaded.errors(records)
    assert list(got.index) == ["i", "e"]
    assert list(got["target"]) == ["08", "007"]
    assert list(got["predicted"]) == ["007", "08"]
    assert list(got["confidence"]) == list(loaded.predict(records).loc[["i", "e"], "probability"])
    assert list(got["size"]) == [0, 4]
    assert loaded.errors(pl.DataFrame(records.to_dict("list")), 1)["row"].to_list() == [0]


def test_thresholds_decide_the_labels() -> None:
    records = pd.DataFrame([{"size": i % 9 + 0.5, "small": int(i % 9 < 4), "big": int(i % 9 > 5)} for i in range(90)])
    records.to_csv("sizes.csv", index=False)
    run("train", "sizes.csv", "--target=small,big", "--workers=1", "--runs=none")
    ends = records.iloc[[0, 8]]
    with lockstep.Model("sizes.safetensors") as loaded:
        assert list(loaded.predict(ends)["labels"]) == ["small", "big"]
        assert list(loaded.predict(ends, threshold=0)["labels"]) == ["small|big", "big|small"]
        assert list(loaded.errors(ends, threshold="big=1")["target"]) == ["big"]


def test_a_text_classifier_takes_a_folder_of_text_files() -> None:
    for label, text in {"ham": "see you at the office on day", "spam": "win a free prize with number"}.items():
        Path("mail", label).mkdir(parents=True)
        for i in range(40):
            Path("mail", label, f"{i}.txt").write_text(f"{text} {i}", encoding="utf-8")
    run("train", "mail", "--workers=1", "--runs=none")
    misfiled = Path("mail/spam/0.txt").rename("mail/ham/misfiled.txt").resolve()

    with lockstep.Model("mail.safetensors") as loaded:
        errors = loaded.errors("mail")
        assert errors[["file", "target", "predicted"]].to_numpy().tolist() == [[str(misfiled), "ham", "spam"]]
        predictions = loaded.predict(Path("mail/ham"), keep="text").set_index("file")
        assert list(predictions.loc[str(misfiled), ["text", "class"]]) == ["win a free prize with number 0", "spam"]


def test_answers_of_a_language_model_have_the_index_of_their_prompts() -> None:
    prompts = pd.DataFrame({"prompt": ["1+1?", "2+2?"]}, index=["a", "b"])
    got = frame_of("record,text,finish_reason,error\n0,2,stop,\n1,4,length,\n", prompts, {2: 0, 3: 1}, [])
    assert got.drop(columns="error").to_dict() == {"text": {"a": "2", "b": "4"}, "finish_reason": {"a": "stop", "b": "length"}}


def test_polars_gets_polars(model: Path) -> None:
    got = lockstep.predict(model, pl.DataFrame(parts(9).to_dict("list")))
    assert got["row"].to_list() == list(range(9))
    assert got["class"].to_list() == list(parts(9)["code"])
    assert got["error"].dtype == pl.String


def test_kept_columns_keep_their_types(model: Path) -> None:
    kept = {"id": ["1", "2", "3"], "score": [1, 2, 3], "weight": [1.0, 2.0, 3.0], "at": [datetime(2024, month, 1, tzinfo=ZoneInfo("Europe/Paris")) for month in (1, 4, 7)]}
    kept |= {"took": [timedelta(minutes=i) for i in range(3)], "empty": ["", None, "x"]}
    others = {"bin": pd.cut([1, 5, 9], 2), "flag": pd.array([True, None, False]), "large": pd.array([2**60 + 1, None, 3])}
    records, names = parts(3).assign(**kept, **others).set_axis([7, 7, 2]), [*kept, *others]
    pd.testing.assert_frame_equal(lockstep.predict(model, records, keep=names)[names], records[names])
    polars = pl.DataFrame({**parts(3).to_dict("list"), **kept})
    assert_frame_equal(lockstep.predict(model, polars, keep=",".join(kept)).select(*kept), polars.select(*kept))


def test_a_kept_column_may_have_the_name_of_a_prediction(model: Path) -> None:
    records = parts(3).assign(**{"class": ["a", "b", "c"], "line": [7, 8, 9]})
    for given in (records, pl.DataFrame(records.to_dict("list"))):
        got = lockstep.predict(model, given, keep=["class", "line"])
        assert [list(got[name]) for name in ("class_kept", "class", "line")] == [["a", "b", "c"], list(records["code"]), [7, 8, 9]]


def test_warnings_speak_of_the_frame(model: Path) -> None:
    with pytest.warns(UserWarning, match='column "size" is missing in the only row') as emptied:
        lockstep.predict(model, parts(3).assign(size=None)[:1])
    with pytest.warns(UserWarning, match='row 2: column "size": 900 is outside') as far:
        lockstep.predict(model, parts(3).assign(size=[1, 2, 900]))
    assert not any("records.csv" in str(warning.message) for warning in [*emptied, *far])


def test_a_bad_record_keeps_its_place(model: Path) -> None:
    records = parts(3).assign(size=["1", "large", "8"])
    with pytest.warns(UserWarning, match="1 of 3"):
        got = lockstep.predict(model, records)
    assert list(got["error"].notna()) == [False, True, False]
    assert list(got["class"].dropna()) == ["007", "08"]


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("columns", [["size"], ["note", "size"]])
def test_every_row_is_answered_in_its_place(model: Path, columns: list[str]) -> None:
    """Among the rows are those that a file would lose: empty ones, its header, and a total."""
    cells = [("c", "1"), ("two\nlines", "8"), ('"c', "5"), ("c\rc", "2"), (None, None), (None, None), ("-", "-"), ("note", "size"), ("Total", None)]
    if len(columns) == 1:
        run("train", model.with_name("parts.csv"), "--target=code", "--set=data.columns.note=ignore", "--workers=1", "--out=size.safetensors")
        model = Path("size.safetensors")
    with lockstep.Model(model) as loaded:

        def answers(rows: list[int], library: type) -> list[str]:
            table = {name: [cells[row][name == "size"] for row in [0, 1, *rows]] for name in columns}
            got = loaded.predict(library(table))
            assert list(got.index if library is pd.DataFrame else got["row"]) == list(range(2 + len(rows)))
            return [f"{p:.4f}" if p is not None and p > 0 else "error" for p in list(got["probability"])[2:]]

        alone = [answers([row, 0], pd.DataFrame)[0] for row in range(len(cells))]
        for seed in range(40):
            rows = random.Random(seed).choices(range(len(cells)), k=1 + seed % 7)
            assert answers(rows, (pd.DataFrame, pl.DataFrame)[seed % 2]) == [alone[row] for row in rows], seed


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
    for history in (sales, sales.set_index("day"), pd.read_csv("sales.csv")):
        assert list(lockstep.predict("sales.safetensors", history)["day"]) == list(pd.date_range("2024-05-20", periods=3))
    dates = pl.read_csv("sales.csv", try_parse_dates=True)
    days = pl.date_range(date(2024, 5, 20), date(2024, 5, 22), eager=True)
    for dtype in (pl.Date(), pl.String(), pl.Datetime("ms"), pl.Datetime("us", "UTC")):
        got = lockstep.predict("sales.safetensors", dates.cast({"day": dtype}))
        assert got["day"].equals(days if dtype == pl.String else days.cast(dtype), check_dtypes=True)
        assert got["error"].dtype == pl.String


def test_recommendations_say_whether_the_user_is_new() -> None:
    pd.DataFrame([(f"u{u}", f"i{(u + k) % 30}") for u in range(60) for k in range(6)], columns=["user", "item"]).to_csv("bought.csv", index=False)
    run("train", "bought.csv", "--user=user", "--item=item", "--set=epochs=1", "--workers=1")
    got = lockstep.predict("bought.safetensors", pd.DataFrame({"user": ["u1", "nobody"]}), top=1)
    assert list(got["popular"]) == [False, True]
    types = lockstep.predict("bought.safetensors", pl.DataFrame({"user": ["u1"]})).schema.to_python()
    assert types == {"row": int, "user": str, "rank": int, "item": str, "score": float, "popular": bool, "error": str}


def test_anomalies_have_types_in_empty_columns() -> None:
    sizes = pl.DataFrame({"a": [i % 9 + 0.5 for i in range(300)], "b": [i % 9 + i / 300 for i in range(300)]})
    sizes.write_csv("sizes.csv")
    run("train", "sizes.csv", "--anomalies", "--set=epochs=1", "--workers=1")
    got = lockstep.predict("sizes.safetensors", sizes)
    assert got["column_3"].is_null().all()
    ranks = {name + rank: kind for rank in ("", "_2", "_3") for name, kind in (("column", str), ("fraction", float), ("expected", str))}
    assert got.schema.to_python() == {"row": int, "score": float, **ranks, "residual": float, "distance": float, "error": str}


def test_records_avoid_a_folder_in_memory(model: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "home/.cache").mkdir(parents=True)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    monkeypatch.setattr(_scratch, "in_memory", lambda folder, _: folder.name != ".cache")
    assert len(lockstep.predict(model, parts(9))) == 9
