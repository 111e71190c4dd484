"""The splits of a folder are those that the command finds: internal/cli/inventory_test.go reads the same table."""

import io
import itertools
import json
import os
import re
import shutil
import tarfile
import warnings
from pathlib import Path
from typing import Any

import pytest

import lockstep

ROOT = Path(__file__).parents[2]
TABLE = json.loads((ROOT / "internal/cli/testdata/splits.json").read_text())


def write(path: Path, text: str | None) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if text:
        path.write_text(text)
        return
    with tarfile.open(path, "w") as archive:
        for i in range(10):
            info = tarfile.TarInfo(f"c{i % 2}/{i}.pgm")
            info.size = len(image := b"P5 1 1 255\n" + bytes([i]))
            archive.addfile(info, io.BytesIO(image))


# Every case trains, so below the last tier each form runs with one kind of data.
SAMPLE = zip(TABLE["forms"], itertools.cycle(TABLE["kinds"]))
CASES = list(itertools.product(TABLE["forms"], TABLE["kinds"]) if os.environ.get("LOCKSTEP_TIER") == "all" else SAMPLE)


@pytest.mark.parametrize(("form", "kind"), CASES, ids=lambda x: x["name"])
def test_splits(form: dict[str, Any], kind: dict[str, Any]) -> None:
    for part in ("models/pretrained/testdata/qwen2", "data/dataset/testdata/letters"):
        shutil.copytree(ROOT / "internal" / part, "base", dirs_exist_ok=True)
    for names in (*form["splits"].values(), form.get("others", [])):
        for name in names:
            write(Path("d", name + kind["extension"]), kind.get("text"))
    Path("d/README.md").write_text(form.get("card", ""))

    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # of so few records
        path = form["path"].replace(".EXT", kind["extension"])
        lockstep.train(path, overrides={"steps": 1}, runs="runs", workers=1, threads=1, **kind["flags"]).close()

    found = {}
    (job,) = Path("runs").glob("*/job.yaml")
    for split, named in re.findall(r"""\b(train|validation|test): ["']?(d\b[^\s,"'}]*)""", job.read_text()):
        files = Path(named).rglob("*" + kind["extension"]) if Path(named).is_dir() else Path().glob(named)
        found[split] = sorted(file.relative_to("d").with_suffix("").as_posix() for file in files)
    assert found == form["splits"]
