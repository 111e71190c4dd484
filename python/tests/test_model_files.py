"""A Model and its pickles keep their weights, and its classes keep their type."""

import hashlib
import json
import os
import pickle
import re
import shutil
import zipfile
from pathlib import Path
from typing import Any

import pandas as pd
import polars as pl
import pytest

import lockstep
from lockstep import _model, _snapshot

ROOT = Path(__file__).parents[2]
FILE = Path("model.safetensors")


@pytest.fixture(autouse=True)
def released(workdir: None) -> None:
    """Unpack the models of release 0.5. FILE predicts a class, and regression.safetensors a number, from the same table."""
    with zipfile.ZipFile(ROOT / "internal/testing/e2e/testdata/released/models/609a4b5.zip") as archive:
        archive.extractall(members=[name for name in archive.namelist() if "/" not in name])
    shutil.copyfile("classes.safetensors", FILE)


def flats() -> pd.DataFrame:
    return pd.read_csv("flats.csv").dropna()


def change(how: str) -> None:
    if how == "removed":
        FILE.unlink()
    elif how == "replaced":
        os.replace("regression.safetensors", FILE)
    else:
        shutil.copyfile("regression.safetensors", FILE)


@pytest.mark.parametrize(("large", "how"), [(False, "removed"), (False, "replaced"), (False, "rewritten"), (True, "removed"), (True, "replaced")])
def test_a_model_and_its_pickles_outlive_the_file(large: bool, how: str, monkeypatch: pytest.MonkeyPatch) -> None:
    if large:
        monkeypatch.setattr(_snapshot, "_MAX_IN_MEMORY", 100)
        monkeypatch.setattr(_snapshot, "_CHUNK", 100)
    want, content = lockstep.predict(FILE, flats()), FILE.read_bytes()
    model = lockstep.Model(FILE)
    model.metrics = {"test_loss": 1.0}
    before = pickle.dumps(model)
    change(how)
    for kept in (model, pickle.loads(before), pickle.loads(pickle.dumps(model))):
        with kept:
            pd.testing.assert_frame_equal(kept.predict(flats()), want)
        assert kept.save("saved.safetensors").read_bytes() == content
        assert kept.metrics == {"test_loss": 1.0}


@pytest.mark.parametrize(("keeps_open", "how"), [(True, "rewritten"), (False, "replaced"), (False, "removed")])
def test_a_large_file_that_is_lost_is_an_error(keeps_open: bool, how: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_snapshot, "_MAX_IN_MEMORY", 100)
    monkeypatch.setattr(_snapshot, "_KEEPS_OPEN", keeps_open)
    model = lockstep.Model(FILE)
    assert model.save("saved.safetensors").read_bytes() == FILE.read_bytes()
    change(how)
    for use in (lambda: model.predict(flats()), lambda: model.save("saved.safetensors"), lambda: pickle.dumps(model)):
        with pytest.raises(lockstep.Error, match="has changed since the model was opened"):
            use()


def test_a_file_that_is_replaced_while_it_is_loaded_gives_no_predictions(monkeypatch: pytest.MonkeyPatch) -> None:
    start = _model.Child
    with lockstep.Model(FILE) as model:
        with monkeypatch.context() as patch:
            patch.setattr(_model, "Child", lambda args: change("replaced") or start(args))
            with pytest.raises(lockstep.Error, match="repeat the call"):
                model.predict(flats())
        assert "class" in model.predict(flats())


def test_a_small_file_finds_its_base_after_it_is_removed() -> None:
    words = pd.read_csv("words.csv").head(3)
    want, model = lockstep.predict("small.safetensors", words), lockstep.Model("small.safetensors")
    os.remove("small.safetensors")
    files = set(os.listdir())
    with pickle.loads(pickle.dumps(model)) as copy:
        pd.testing.assert_frame_equal(copy.predict(words), want)
    assert set(os.listdir()) - {"home"} == files - {"home"}


def pickle_of_release(create: object, argument: object, file: str) -> bytes:
    class Released:
        def __reduce__(self) -> tuple[Any, ...]:
            return create, (argument,), {"metrics": {}, "weights_sha256": hashlib.sha256(Path(file).read_bytes()).hexdigest(), "notes": "a"}

    return pickle.dumps(Released())


def test_pickles_of_release_0_5_load_unless_their_file_has_another_model() -> None:
    by_path = pickle_of_release(lockstep.Model, str(FILE), str(FILE))
    for old in (by_path, pickle_of_release(_model._from_bytes, FILE.read_bytes(), str(FILE))):
        with pickle.loads(old) as model:
            assert model.notes == "a"
            assert "class" in model.predict(flats())
    pickle.loads(pickle_of_release(lockstep.Model, "small.safetensors", "lora.safetensors"))  # the hash is that of the whole model
    change("replaced")
    with pytest.raises(lockstep.Error, match="contains a different model"):
        pickle.loads(by_path)


def test_pickles_of_release_0_6_load() -> None:
    class Released:
        def __reduce__(self) -> tuple[Any, ...]:
            return _model._restore, ("gone.safetensors", FILE.read_bytes(), {"metrics": {}, "weights_sha256": "", "notes": "a"})

    with pickle.loads(pickle.dumps(Released())) as model:
        assert model.notes == "a"
        assert "class" in model.predict(flats())


def rename_classes(source: str, old: list[str], new: list[str]) -> None:
    """Write a model with other names of classes to FILE."""
    content = Path(source).read_bytes()
    end = 8 + int.from_bytes(content[:8], "little")
    header = json.loads(content[8:end])
    metadata = header["__metadata__"]
    metadata["lockstep.fit"] = metadata["lockstep.fit"].replace(json.dumps(old, separators=(",", ":")), json.dumps(new))
    text = json.dumps(header).encode()
    FILE.write_bytes(len(text).to_bytes(8, "little") + text + content[end:])


@pytest.mark.filterwarnings("ignore:1 of 2 records")
@pytest.mark.parametrize(
    ("classes", "kind"),
    [(["10", "20", "2A"], str), (["401.10", "250.00", "3.5"], str), (["1", "1.0", "2"], str), (["1", "2", "2.5"], float), (["10", "20", "30"], int)],
)
def test_the_type_of_a_class_follows_from_all_classes(classes: list[str], kind: type) -> None:
    rename_classes("classes.safetensors", ["Basel", "Bern", "Chur"], classes)
    with lockstep.Model(FILE) as model:
        for records in (flats().head(1), flats().head(2).assign(area=["50", "large"])):
            for given in (records, pl.DataFrame(records.to_dict("list"))):
                got = model.predict(given, top=2)
                for value in (got["class"].to_list()[0], got["class_2"].to_list()[0]):
                    assert type(value) is kind
                    assert value in map(kind, classes)


def test_each_output_has_its_own_classes() -> None:
    rename_classes("outputs.safetensors", ["no", "yes"], ["1.50", "2.50"])
    assert set(lockstep.predict(FILE, flats())["sold_class"]) <= {"1.50", "2.50"}
    fit = {"target": [{"name": name, "type": "category", "categories": [name]} for name in ("a, b", "c")]}
    job = 'outputs:\n  - {from: x, target: "a, b", loss: cross_entropy}\n  - {from: y, target: c}\n'
    assert lockstep._metadata.classes_of({"lockstep.fit": json.dumps(fit), "lockstep.job": job}) == {"x": ["a, b"], "y": ["c"], "": ["a, b", "c"]}


def test_the_version_is_that_of_the_project() -> None:
    (version,) = re.findall(r'^version = "(.*)"$', (ROOT / "python/pyproject.toml").read_text(), re.MULTILINE)
    assert lockstep.__version__.startswith(version)
