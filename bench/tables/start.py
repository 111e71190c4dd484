"""Compares the time from `lockstep train table.csv` to its first step with that of pandas and LightGBM to their first tree.

python bench/tables/start.py --lockstep dist/lockstep --tables 2000000x12 3000x2000 --grow 10

This Python needs pandas and lightgbm. Linux only.
"""

import argparse
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

LIGHTGBM = """
import time
import lightgbm, pandas
began = time.monotonic()
table = pandas.read_csv("table.csv")
target = table.pop("y")
lightgbm.train({"objective": "regression", "verbose": -1}, lightgbm.Dataset(table, target), 1)
print("tree", time.monotonic() - began, flush=True)
"""


@dataclass
class Run:
    wall: float  # seconds until the awaited line
    cpu: float  # seconds of all processes, until they have ended
    memory: float  # peak MiB of the largest process
    line: str


def write_table(path: Path, rows: int, columns: int) -> None:
    """Writes numbers with two decimals; the last column is the target, a noisy sum of the first two."""
    rng = random.Random(1)
    numbers = [str(i / 100) for i in range(10000)]
    with path.open("w") as out:
        out.write(",".join(f"x{i}" for i in range(columns - 1)) + ",y\n")
        for _ in range(rows):
            x = rng.choices(numbers, k=columns - 1)
            y = float(x[0]) + float(x[1]) + rng.gauss(0, 5)
            out.write(f"{','.join(x)},{y:.2f}\n")
    os.utime(path, (time.time() - 60,) * 2)  # or it counts as still being written


def measure(command: list[str], folder: Path, cache: str, awaited: str) -> Run:
    """Runs a command in folder, and notes when it prints a line that begins with awaited."""
    began, wall, line, output = time.monotonic(), 0.0, "", ""
    process = subprocess.Popen(
        command,
        cwd=folder,
        env=dict(os.environ, XDG_CACHE_HOME=cache),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    for text in process.stdout or []:
        output += text
        if not line and text.startswith(awaited):
            wall, line = time.monotonic() - began, text
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0 or not line:
        sys.exit(f"{command[0]} failed:\n{output[-2000:]}")
    return Run(wall, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024, line)


def compare(lockstep: str, rows: int, columns: int, repeat: int) -> None:
    """Prints the medians for one table. The programs take turns."""
    train = [lockstep, "train", "table.csv", "--target", "y", "--set", "steps=1"]
    runs: dict[str, list[Run]] = {}
    disk = os.environ.get("TMPDIR", "/var/tmp")  # /tmp may be in memory
    with tempfile.TemporaryDirectory(dir=disk) as name:
        folder = Path(name)
        write_table(folder / "table.csv", rows, columns)
        for _ in range(repeat):
            with tempfile.TemporaryDirectory(dir=name) as cache:
                for label, command, awaited in [
                    ("lockstep, first job", train, "epoch"),
                    ("lockstep, second job", [*train, "--set", "seed=2"], "epoch"),
                    ("pandas and LightGBM", [sys.executable, "-c", LIGHTGBM], "tree"),
                ]:
                    run = measure(command, folder, cache, awaited)
                    runs.setdefault(label, []).append(run)
    for label, all_runs in runs.items():
        wall = f"{statistics.median(r.wall for r in all_runs):.1f}"
        if all_runs[0].line.startswith("tree"):
            own = statistics.median(float(r.line.split()[1]) for r in all_runs)
            wall += f" ({own:.1f} after the imports)"
        cpu = statistics.median(r.cpu for r in all_runs)
        memory = statistics.median(r.memory for r in all_runs)
        print(
            f"| {rows:,} x {columns:,} | {label} | {wall} | {cpu:.1f} | {memory:.0f} |",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lockstep", type=Path, required=True, help="the program")
    parser.add_argument(
        "--tables", nargs="+", default=["2000000x12", "3000x2000"], help="ROWSxCOLUMNS"
    )
    parser.add_argument(
        "--grow",
        type=int,
        default=10,
        help="also run the first table once with this many times the rows; 1: do not",
    )
    parser.add_argument("--repeat", type=int, default=3, help="runs of each program")
    args = parser.parse_args()
    sizes = [(*map(int, size.split("x")), args.repeat) for size in args.tables]
    if args.grow > 1:
        sizes.append((sizes[0][0] * args.grow, sizes[0][1], 1))
    commit = subprocess.check_output(Path(__file__).parents[1] / "table/commit.sh", text=True).strip()
    print(
        f"# Time to the first step on a table\n\nRun at commit {commit}.\n\n"
        f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}, median of {args.repeat} runs "
        "(one for the grown table). Both programs use all cores.\n"
        "The time of lockstep ends when it reports a job of one step, which includes the evaluation on the validation set.\n"
        "A first job has an empty cache. CPU time is that of all processes until they end, memory that of the largest.\n\n"
        "| rows x columns | program | seconds to the first step or tree | CPU seconds | peak MiB |\n"
        "| --- | --- | ---: | ---: | ---: |",
        flush=True,
    )
    for rows, columns, repeat in sizes:
        compare(str(args.lockstep.resolve()), rows, columns, repeat)


if __name__ == "__main__":
    main()
