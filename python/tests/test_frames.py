"""What becomes of DataFrames."""

import csv
from datetime import timedelta
from pathlib import Path
from typing import Literal

import numpy as np
import pandas as pd
import polars as pl
import pytest

import lockstep
from lockstep import _frames
from lockstep._frames import write_csv


def rows(frame: object) -> list[list[str]]:
    write_csv(frame, Path("t.csv"))
    with open("t.csv", newline="", encoding="utf-8") as file:
        return list(csv.reader(file))


@pytest.mark.parametrize("library", [pd, pl])
@pytest.mark.parametrize("dtype", [np.float64, np.float32])
def test_floats_keep_every_bit(library: object, dtype: type) -> None:
    values = np.frombuffer(np.random.default_rng(0).bytes(40_000), dtype)
    values = np.append(values[np.isfinite(values)], np.array([-0.0, 0.1, np.finfo(dtype).smallest_subnormal], dtype))
    with pd.option_context("display.precision", 2), pl.Config(float_precision=2):
        written = rows(library.DataFrame({"x": values}))
    assert np.array([float(x) for (x,) in written[1:]], dtype).tobytes() == values.tobytes()


@pytest.mark.parametrize("library", [pd, pl])
def test_texts_lists_and_gaps(library: object) -> None:
    frame = library.DataFrame({"text": ['a, "b"\nü', None], "tags": [["x", "y"], None], "x": [None, 1.5]})
    assert rows(frame) == [["text", "tags", "x"], ['a, "b"\nü', '["x", "y"]', ""], ["", "", "1.5"]]
    assert list(frame["tags"][0]) == ["x", "y"]


@pytest.mark.parametrize("unit", ["ms", "us", "ns"])
def test_durations_are_seconds(unit: Literal["ms", "us", "ns"]) -> None:
    values = {"wait": [timedelta(seconds=3062.5), None, timedelta(days=-1)], "y": [1, 2, 3]}
    for frame in (
        pd.DataFrame(values).astype({"wait": f"timedelta64[{unit}]"}),
        pd.DataFrame(values, dtype=object),
        pl.DataFrame(values, schema_overrides={"wait": pl.Duration(unit)}),
    ):
        assert [wait for wait, _ in rows(frame)] == ["wait", "3062.5", "", "-86400.0"]


def test_categorical_columns() -> None:
    codes, words = range(200), [f"w{n}" for n in range(200)]
    frame = pd.DataFrame({"code": pd.Categorical(codes), "band": pd.cut(list(codes), 3), "word": pd.Categorical(words), "x": codes})
    assert write_csv(frame, Path("t.csv")) == ["code", "band"]
    schema = {"a": pl.Categorical(), "b": pl.Enum(["1"]), "c": pl.String()}
    assert write_csv(pl.DataFrame([["1"]] * 3, schema=schema), Path("t.csv")) == ["a", "b"]


@pytest.mark.parametrize("frame", [pd.DataFrame({"x": [1j]}), pd.DataFrame({"x": [b"a"]}), pl.DataFrame({"x": [b"a"]})])
def test_other_dtypes_are_refused(frame: object) -> None:
    with pytest.raises(lockstep.InvalidJob, match="column 'x' of a DataFrame holds"):
        rows(frame)


def test_sets_are_sorted_lists() -> None:
    assert rows(pd.DataFrame({"tags": [set("dcba")]})) == [["tags"], ['["a", "b", "c", "d"]']]


def test_numbered_columns_are_refused() -> None:
    with pytest.raises(lockstep.InvalidJob, match="add_prefix"):
        rows(pd.DataFrame(np.ones((2, 2))))


def test_index() -> None:
    frame = pd.DataFrame({"y": [1]}, index=[7])
    assert rows(frame) == [["y"], ["1"]]
    assert rows(frame.rename_axis("shop")) == [["shop", "y"], ["7", "1"]]
    assert rows(frame.set_axis(pd.to_datetime(["2024-01-31"]))) == [["index", "y"], ["2024-01-31", "1"]]
    with pytest.raises(lockstep.InvalidJob, match="duplicate or multi-level column names"):
        rows(pd.concat([frame, frame], axis=1))


@pytest.mark.parametrize("library", [pd, pl])
@pytest.mark.filterwarnings("ignore:data")
def test_members_of_objects_are_columns(library: object) -> None:
    ages, cities = [None if i % 7 == 0 else 20.5 + i for i in range(40)], [None if i % 7 == 0 else "ab"[i % 2] for i in range(40)]
    others = {"note": ['x, "y"\nz', "w"] * 20, "rate": [f"{i * 7 % 31},5" for i in range(40)], "y": [i * i % 31 + 0.5 for i in range(40)]}
    nested = library.DataFrame({"c": [age and {"age": age, "home": {"city": city}} for age, city in zip(ages, cities, strict=True)], **others})
    flat = library.DataFrame({"c.age": ages, "c.home.city": cities, **others})
    lockstep.train(nested, target="y", out="m.safetensors", workers=1, overrides={"epochs": 1, "data.columns.rate": "number"})
    with lockstep.Model("m.safetensors") as model:
        want = model.predict(flat)["value"].to_list()
        assert len(set(want)) > 30
        got = model.predict(nested, keep=["c.age"])
        assert (got["value"].to_list(), got["c.age"].to_list()) == (want, ages)
        assert model.predict(nested.head(1))["value"].to_list() == want[:1]


@pytest.mark.parametrize("columns", [["x", "n", "flag", "text, quoted", "string"], ["x", "n"], ["x"], ["string"]])
def test_plain_columns_are_written_as_pandas_writes_them(columns: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    frame = pd.DataFrame(
        {
            "x": [0.1 + 0.2, float("nan"), -0.0, 1e16, 5e-324, float("-inf"), 1e-5],
            "n": [2**62 + 1, 0, -1, 3, 4, 5, 6],
            "flag": [True, False] * 3 + [True],
            "text, quoted": pd.Series(["a,b", 'say "hi"', "two\nlines", "", None, "é\r", " NA"], dtype="str").fillna("x"),
            "string": pd.Series(["a", None, "", "1", "2", "3", "4"], dtype="string"),
        }
    )[columns]
    before = frame.copy()
    monkeypatch.setattr(_frames, "_CHUNK", 6)
    write_csv(frame, tmp_path / "t.csv")
    assert (tmp_path / "t.csv").read_bytes().decode() == frame.to_csv(index=False, lineterminator="\n")
    pd.testing.assert_frame_equal(frame, before)
