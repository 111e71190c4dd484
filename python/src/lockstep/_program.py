"""Finds the lockstep program, and writes its flags."""

import os
import shutil
import sys
from collections.abc import Iterator, Mapping
from importlib import metadata
from pathlib import Path
from typing import Any

from lockstep._errors import Error

_FILE = "lockstep.exe" if sys.platform == "win32" else "lockstep"


def find_program() -> str:
    """Return the path of $LOCKSTEP_PROGRAM, else of the program that came with this package, else of the one on the PATH."""
    named = os.getenv("LOCKSTEP_PROGRAM")
    for name in [named] if named else [*_installed(), "lockstep"]:
        if found := shutil.which(name):
            return found
    raise Error(
        f"this call needs the program {named or 'lockstep'} on this machine; "
        "run `CGO_ENABLED=0 go install ./cmd/lockstep` in a clone of "
        "https://github.com/lockstep-ml/lockstep and put it on the PATH, or name its path in $LOCKSTEP_PROGRAM"
    )


def _installed() -> Iterator[str]:
    """Yield where an installer may have put the program of the wheel."""
    packages = Path(__file__).parents[1]
    for distribution in metadata.distributions(name="lockstep", path=[str(packages)]):
        yield from (os.path.normpath(packages / file) for file in distribution.files or () if file.name == _FILE)
    yield str(packages / "bin" / _FILE)  # pip install --target records another path


def package_version() -> str:
    """Return the version under which this package was installed."""
    try:
        return metadata.version("lockstep")
    except metadata.PackageNotFoundError:  # the source, on the path of Python
        return "0+unknown"


def as_flags(flags: Mapping[str, Any]) -> Iterator[str]:
    """Yield keywords as flags of the program. A list repeats its flag."""
    for name, value in flags.items():
        flag = f"--{name.replace('_', '-')}"
        if value is True:
            yield flag
        elif isinstance(value, list | tuple):
            yield from (f"{flag}={item}" for item in value)
        elif value is not None and value is not False:
            yield f"{flag}={value}"
