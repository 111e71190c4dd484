"""Tests a wheel as a new user meets it, on any system, and prints the seconds from the wheel to the first model.

In a new virtual environment that is not activated, on a PATH without Go, the wheel and pandas run the first example of
docs/use/python.md. Then `lockstep demo` must give the hash of README.md. The times include pip's downloads, unless it has them in its cache.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TIMEOUT = 900  # seconds; guards against a hang
CHECK = "assert prices['value'].corr(houses['price']) > 0.9, prices"


def run(*args: object, cwd: Path, env: dict[str, str] | None = None) -> str:
    done = subprocess.run([*map(str, args)], cwd=cwd, env=env, stdout=subprocess.PIPE, encoding="utf-8", timeout=TIMEOUT, check=True)
    return done.stdout


@contextmanager
def timed(what: str) -> Iterator[None]:
    """Print the elapsed time, and the CPU time of the child processes, which Windows does not report."""
    began, before = time.monotonic(), os.times()
    yield
    cpu = sum(os.times()[2:4]) - sum(before[2:4])
    print(f"{time.monotonic() - began:6.1f} s, {cpu:5.1f} s of CPU  {what}", flush=True)


def first(pattern: str, file: str) -> str:
    found = re.search(pattern, (ROOT / file).read_text(encoding="utf-8"), re.DOTALL)
    return found[1] if found else sys.exit(f"{file} has nothing that matches {pattern}")


def choose_wheel(folder: Path, work: Path) -> Path:
    """Return the wheel in folder that pip accepts on this system."""
    flags = ["-q", "--no-index", "--no-deps", "--only-binary=:all:", f"--find-links={folder}", "--dest=chosen"]
    run(sys.executable, "-m", "pip", "download", *flags, "lockstep", cwd=work)
    (wheel,) = (work / "chosen").iterdir()
    return wheel


def write_houses(file: Path) -> None:
    rows = ((30 + i * 37 % 170, 1 + i % 7, i % 3) for i in range(1000))
    lines = (f"{area},{rooms},{'NEW'[district]},{area * (3 + district) + 10 * rooms}\n" for area, rooms, district in rows)
    file.write_text("area,rooms,district,price\n" + "".join(lines))


def test(wheel: Path, venv: Path, pip_flags: list[str], work: Path) -> str:
    """Return the hash of the demo."""
    scripts = venv / ("Scripts" if os.name == "nt" else "bin")
    example = first(r"```python\n(.*?)```", "docs/use/python.md")
    if len([line for line in example.splitlines() if line]) > 5:
        sys.exit("the first example of docs/use/python.md has more than five lines")
    write_houses(work / "train.csv")
    user = {name: value for name, value in os.environ.items() if not name.startswith("LOCKSTEP_") and name != "PYTHONPATH"}
    user |= dict.fromkeys(("PATH", "HOME", "USERPROFILE", "APPDATA", "LOCALAPPDATA", "XDG_CACHE_HOME", "XDG_DATA_HOME"), str(work))
    with timed("from the wheel to the first model and its predictions"):
        with timed("  python -m venv"):
            run(sys.executable, "-m", "venv", venv, cwd=work)
        with timed("  pip install"):
            run(scripts / "python", "-m", "pip", "install", "-q", "--disable-pip-version-check", *pip_flags, wheel, "pandas", cwd=work)
        with timed("  the example, on 1,000 rows"):
            run(scripts / "python", "-c", example + CHECK, cwd=work, env=user)
    with timed("lockstep demo"):
        output = run(scripts / "lockstep", "demo", "--json", "--out=digits.safetensors", cwd=work, env=user)
    return str(json.loads(output.splitlines()[-1])["weights_sha256"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="the folder with the wheels")
    parser.add_argument("--venv", type=Path, help="make the virtual environment here, and keep it")
    parser.add_argument("--hashes", type=Path, help="write the hash of the demo to a file in this folder, named after the platform")
    parser.add_argument("--pip", action="append", default=[], metavar="FLAG", help="a flag for pip install")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="lockstep-wheel-") as name:
        work = Path(name)
        got = test(choose_wheel(args.folder.resolve(), work), (args.venv or work / "venv").resolve(), args.pip, work)
    print(f"weights sha256:{got}")
    if args.hashes:
        args.hashes.mkdir(parents=True, exist_ok=True)
        (args.hashes / sysconfig.get_platform()).write_bytes(got.encode() + b"\n")
    if not got.startswith(want := first(r"weights sha256:([0-9a-f]{8,})", "README.md")):
        sys.exit(f"README.md says that the hash begins with {want}")


if __name__ == "__main__":
    main()
