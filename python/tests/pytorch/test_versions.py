"""Tests what keeps the package working with several versions of PyTorch."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from lockstep.torch._versions import NEWEST, OLDEST, OLDEST_TRANSFORMERS, checked, minor

ROOT = Path(__file__).parents[3]
PACKAGE = ROOT / "python/src/lockstep"


def test_installing_and_ci_have_the_same_versions() -> None:
    assert f'"torch>={OLDEST[0]}.{OLDEST[1]},<{NEWEST[0]}.{NEWEST[1] + 1}"' in (ROOT / "python/pyproject.toml").read_text()
    for name, version in (("torch-oldest", OLDEST), ("torch", NEWEST)):
        assert minor((ROOT / f".ci/{name}-requirements.txt").read_text().partition("torch==")[2]) == version


def test_the_guide_and_ci_have_the_same_oldest_transformers() -> None:
    assert minor((ROOT / ".ci/torch-oldest-requirements.txt").read_text().partition("transformers==")[2]) == OLDEST_TRANSFORMERS
    assert minor((ROOT / "docs/train/pytorch.md").read_text().partition("`Trainer` of transformers")[2]) == OLDEST_TRANSFORMERS


@pytest.mark.filterwarnings("error")
def test_other_versions_get_a_message() -> None:
    for version in ("{}.{}.0a0+git1f".format(*OLDEST), "{}.{}.1+cpu".format(*NEWEST)):
        with checked(version):
            pass
    with pytest.raises(ImportError, match="supports PyTorch .* but 2.9.1 is installed; run pip install"), checked("2.9.1"):
        pytest.fail("the imports have run")
    with pytest.warns(UserWarning, match="9.0.0 is installed.*upgrade lockstep"), checked("9.0.0"):
        pass
    with pytest.raises(ImportError, match="9.0.0 is installed; upgrade lockstep"), checked("9.0.0"):
        raise AttributeError("a private name has gone")


def used_names(source: str) -> Iterator[str]:
    """Yield all attributes, and the parts of the imports from PyTorch."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Attribute(attr=name) | ast.Call(ast.Name("getattr" | "hasattr" | "setattr"), [_, ast.Constant(name), *_]):
                yield name
            case ast.Import() | ast.ImportFrom() if re.match(r"\w+ torch\b", text := ast.unparse(node)):
                yield from re.findall(r"\w+", text)


def test_private_names_of_pytorch_are_in_one_file() -> None:
    sources = {file: file.read_text() for file in PACKAGE.rglob("*.py") if file.name != "_private.py"}
    own = set(re.findall(r"(?:def |self\.|\n +)(_\w+)", "".join(sources.values()))) | {"_replace", "_fields", "_asdict", "_make"}
    found = [
        f"{file.name}: {name}"
        for file, source in sources.items()
        if file.parent.name == "torch"
        for name in sorted(set(used_names(source)) - own)
        if re.fullmatch(r"_[^_].*|experimental|expr|shape_env", name)
    ]
    assert not found, found
