"""A value means the same at every entrance of a model."""

import base64
import io
import json
import os
import re
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from cluster import TIMEOUT, free_addresses, program, run
from PIL import Image

import lockstep

GUIDE = Path(__file__).parents[2] / "docs/reference/serving-and-export.md"
QUICK = ("--workers=1", "--threads=1", "--set=epochs=3")
TYPES = "--set=data.columns={store: id, code: category, dose: category, note: %s, photo: %s}"


def houses(n: int, *, later: bool = False) -> pd.DataFrame:
    """Return a column of each type, most with gaps. Later houses have new values in all of them."""
    r, more = np.random.default_rng(int(later)), 2 * later
    for name, level in ("dark", 20), ("light", 230):
        Image.new("RGB", (8, 8), (level, level, 0)).save(f"{name}.png")

    def gaps(values: Any) -> list[Any]:
        return [None if r.random() < 0.1 else value for value in values]

    rows = pd.DataFrame({
        "area": r.uniform(20, 100 + 200 * later, n).round(1),
        "rooms": pd.Series(gaps(r.integers(1, 5, n)), dtype=float),
        "town": gaps(r.choice([" Oslo", "Bern", "Rome", " Graz ", "Riga"][: 3 + more], n)),
        "store": r.integers(4000017, 4000021 + more, n),
        "code": [f"0{code}" for code in r.integers(1, 4 + more, n)],
        "dose": r.choice([0.1, 0.2, 0.3], n).astype("float32"),
        "wait": pd.to_timedelta(r.integers(1, 99, n), "m"),
        "listed": pd.to_datetime(gaps(pd.Timestamp(1968 + 56 * later, 1, 1) + pd.to_timedelta(r.integers(0, 20000, n), "h"))),
        "tags": gaps([[str(tag) for tag in r.choice(["lift", "pool", "view", "yard", "shed"][: 3 + more], r.integers(3), replace=False)] for _ in range(n)]),
        "shape": gaps(r.normal(size=(n, 3)).round(3).tolist()),
        "note": [f"{word} house" for word in r.choice(["old", "big", "dark", "new", "odd"][: 3 + more], n)],
        "photo": r.choice(["dark.png", "light.png"], n),
    })  # fmt: skip
    price = 10 * rows["area"] + 200 * (rows["town"] == "Bern") + 20 * rows["listed"].dt.hour.fillna(0) + r.normal(0, 30, n)
    return rows.assign(price=price.round(), kind=r.choice(["flat", "villa"], n))


def write(rows: pd.DataFrame, name: str) -> None:
    rows = rows.assign(wait=rows["wait"].dt.total_seconds())
    rows.assign(tags=rows["tags"].map(json.dumps, na_action="ignore"), shape=rows["shape"].map(json.dumps, na_action="ignore")).to_csv(name, index=False)


@pytest.fixture(scope="module")
def go_program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build testdata/predict.go, before a test hides the home with the caches of Go."""
    built = tmp_path_factory.mktemp("go") / "predict.exe"
    subprocess.run(["go", "build", "-o", built, "predict.go"], cwd=Path(__file__).with_name("testdata"), check=True)
    return built


@contextmanager
def serving(model: str) -> Iterator[str]:
    (address,) = free_addresses(1)
    with subprocess.Popen([program(), "serve", model, f"--listen={address}"], stdout=subprocess.DEVNULL) as server:
        try:
            deadline = time.monotonic() + TIMEOUT
            while server.poll() is None and time.monotonic() < deadline:
                with suppress(OSError), urllib.request.urlopen(f"http://{address}/readyz"):
                    break
                time.sleep(0.05)
            yield address
        finally:
            server.terminate()


def by_the_guide(model: str, rows: pd.DataFrame, monkeypatch: pytest.MonkeyPatch, *, from_csv: bool = False) -> Any:
    run("export", model, "--onnx=houses.onnx", "--raw")
    monkeypatch.setattr(pd, "read_parquet", lambda _: rows)  # which would need pyarrow
    names: dict[str, Any] = {}
    for block in re.findall(r"^```python\n(.*?)^```", GUIDE.read_text(), re.DOTALL | re.MULTILINE)[: 1 + from_csv]:
        exec(block, names)  # noqa: S102
    return names["outputs"]


def by_the_command(model: str, *flags: str) -> pd.DataFrame:
    return pd.read_csv(io.StringIO(run("predict", model, "new.csv", "--format=csv", *flags)))


@pytest.mark.filterwarnings("ignore::UserWarning")  # of values that the first model has not seen
@pytest.mark.parametrize("encodable", [True, False])
def test_every_type_of_column_through_every_entrance(encodable: bool, go_program: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(houses(300), "first.csv")
    write(houses(300, later=True), "second.csv")
    new = pd.concat([houses(30), houses(30, later=True)], ignore_index=True).drop(columns=["price", "kind"])
    write(new, "new.csv")
    types = TYPES % (("ignore", "ignore") if encodable else ("text", "image"))
    run("train", "first.csv", "--target=price,kind", types, f"--set=data.compact={str(encodable).lower()}", *QUICK)
    assert "the inputs grow" in run("train", "second.csv", "--set=model=first.safetensors", "--out=second.safetensors", *QUICK)

    for model in "first.safetensors", "second.safetensors":
        want = by_the_command(model, "--top=all")
        assert want["price_value"].nunique() == len(new)

        zoned = new.assign(listed=new["listed"].dt.tz_localize("-08:00"), store=new["store"].astype("float32"))
        assert lockstep.predict(model, zoned)["price_value"].to_list() == want["price_value"].to_list()

        if not encodable:  # a request cannot name a file
            zoned["photo"] = ["data:image/png;base64," + base64.b64encode(Path(name).read_bytes()).decode() for name in zoned["photo"]]
        texts = {"listed": zoned["listed"].map(pd.Timestamp.isoformat, na_action="ignore"), "wait": zoned["wait"].dt.total_seconds()}
        texts["dose"] = zoned["dose"].astype(float).round(1)
        body = zoned.assign(**texts).to_json(orient="records").encode()
        with serving(model) as address, urllib.request.urlopen(f"http://{address}/predict", body) as answer:
            assert [p["outputs"]["price"]["values"][0] for p in json.load(answer)["predictions"]] == want["price_value"].to_list()

        in_go = json.loads(subprocess.run([go_program, model], input=body, capture_output=True, timeout=TIMEOUT, check=True).stdout)
        assert [p["Outputs"][0]["Values"][0] for p in in_go] == want["price_value"].to_list()

        if encodable:
            values, classes, probabilities = by_the_guide(model, zoned.assign(code=zoned["code"].astype(int)), monkeypatch)
            assert np.abs(values[:, 0] - want["price_value"]).max() < 1e-4 * want["price_value"].std()
            assert np.abs(probabilities[:, 1] - want["kind_probability_villa"]).max() < 1e-4
            assert list(classes) == want["kind_class"].to_list()
            with pytest.raises(TypeError, match="format or unit"):
                by_the_guide(model, new.assign(listed=20240131), monkeypatch)
        else:
            with pytest.raises(AssertionError, match=r'"photo" \(image\), "note" \(text\).*lockstep serve'):
                run("export", model, "--onnx=houses.onnx", "--raw")


@pytest.mark.parametrize(
    ("flags", "columns"),
    [
        (["--target=price", "--quantiles=0.1,0.5,0.9", "--set=data.normalise=robust"], "quantile"),
        (["--target=tags", "--set=data.normalise=standard", "--set=data.max_categories=2"], "probability"),
        (["--target=kind", "--set=loss=binary_cross_entropy"], "probability_"),
    ],
)
def test_other_targets_in_onnx(flags: list[str], columns: str, monkeypatch: pytest.MonkeyPatch) -> None:
    write(houses(200), "first.csv")
    write(new := houses(30, later=True), "new.csv")
    run("train", "first.csv", *flags, TYPES % ("ignore", "ignore"), *QUICK)
    want = by_the_command("first.safetensors", *(["--top=all"] if "--target=kind" in flags else [])).filter(like=columns).to_numpy()
    np.testing.assert_allclose(by_the_guide("first.safetensors", new, monkeypatch)[-1], want, atol=1e-4 * np.abs(want).max())
    ranks = not any("normalise" in flag for flag in flags)
    assert ("its rank" in run("export", "first.safetensors", "--onnx=network.onnx")) == ranks
    assert (b"lockstep.expects" in Path("network.onnx").read_bytes()) == ranks


@pytest.mark.parametrize("columns", [3, 120])
def test_calibrated_classifiers_and_spectra_in_onnx(columns: int, monkeypatch: pytest.MonkeyPatch) -> None:
    r = np.random.default_rng(0)
    new = pd.DataFrame(np.sin(np.arange(columns) / 20) + r.normal(0, 0.02, (80, columns))).add_prefix("nm")
    new.assign(kind=np.where(new["nm1"] > 0.05, "a", "b")).to_csv("new.csv", index=False)
    run("train", "new.csv", "--target=kind", *QUICK)
    want = by_the_command("new.safetensors", "--top=all")["probability_b"]
    assert np.abs(by_the_guide("new.safetensors", new, monkeypatch)[1][:, 1] - want).max() < 1e-4


def test_images_as_paths_pil_images_and_arrays() -> None:
    r = np.random.default_rng(0)
    arrays = [r.integers(0, 90, (12, 16, 3), "uint8") + np.uint8(150 * (i % 2)) for i in range(12)]
    paths = [Path("photos", ["dark", "light"][i % 2], f"{i:02}.png") for i in range(12)]
    for path, array in zip(paths, arrays, strict=True):
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(array).save(path)
    run("train", "photos", *QUICK)

    with lockstep.Model("photos.safetensors") as model:
        by_file = model.predict("photos")
        want = by_file.set_index(by_file["file"].map(os.path.basename))["probability"].sort_index().to_list()
        assert len(set(want)) == len(paths)
        forms: list[Any] = [paths, [Image.fromarray(array) for array in arrays], arrays, np.stack(arrays), np.stack(arrays) / 255, np.stack(arrays).astype(int)]
        for images in forms:
            assert model.predict(images)["probability"].to_list() == want
        assert model.predict(arrays[3])["probability"].to_list() == want[3:4]
        for channels_first in arrays[0].transpose(2, 0, 1), [arrays[0].transpose(2, 0, 1)]:
            with pytest.raises(ValueError, match="height, width, channels"):
                model.predict(channels_first)

    frame = pd.DataFrame({"id": range(12), "image": paths}, index=list("lkjihgfedcba"))
    got = lockstep.predict("photos.safetensors", frame, keep="id")
    assert (got.index.to_list(), got["id"].to_list(), got["probability"].to_list()) == (frame.index.to_list(), list(range(12)), want)


@pytest.mark.skipif(not Path("/dev/stdin").exists(), reason="needs a name for a pipe")
def test_a_pipe_stands_for_a_file() -> None:
    houses(50)[["area", "price"]].to_csv("new.csv", index=False)
    run("train", "new.csv", "--target=price", *QUICK)
    command = [program(), "predict", "new.safetensors", "/dev/stdin"]
    piped = subprocess.run(command, input=Path("new.csv").read_text(), capture_output=True, text=True, timeout=TIMEOUT, check=True)
    assert piped.stdout == run("predict", "new.safetensors", "--records=new.csv")


def train_on_garages() -> pd.DataFrame:
    """Write garages.safetensors, and return 2,500 of its rows. "None" is a category among them, and "" is a gap."""
    r = np.random.default_rng(0)
    rows = pd.DataFrame({"area": r.uniform(20, 100, 2500).round(1), "garage": r.choice(["None", "Attached", ""], 2500)})
    rows.assign(price=rows["area"] - 50 * (rows["garage"] == "None"))[:300].to_csv("garages.csv", index=False)
    run("train", "garages.csv", "--target=price", *QUICK)
    return rows


def test_the_onnx_guide_reads_a_csv_file_in_batches_as_the_command_does(monkeypatch: pytest.MonkeyPatch) -> None:
    onnxruntime = pytest.importorskip("onnxruntime")
    rows = train_on_garages()
    rows.to_csv("new.csv", index=False)
    sizes, run_session = [], onnxruntime.InferenceSession.run

    def counted(session: Any, names: Any, inputs: dict[str, Any]) -> Any:
        sizes.append(len(inputs["area"]))
        return run_session(session, names, inputs)

    monkeypatch.setattr(onnxruntime.InferenceSession, "run", counted)
    (values,) = by_the_guide("garages.safetensors", rows, monkeypatch, from_csv=True)
    assert np.abs(values[:, 0] - by_the_command("garages.safetensors")["value"]).max() < 1e-2
    assert max(sizes) <= 1024


def test_python_warns_of_an_emptied_column() -> None:
    rows = train_on_garages()[:100]
    with pytest.warns(UserWarning, match='"area" is missing in 100 of 100 rows'):
        lockstep.predict("garages.safetensors", rows.assign(area=np.nan))
