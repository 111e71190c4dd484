"""Compares the time and memory of `lockstep data` with those of pyarrow.csv.read_csv on a generated table.

python bench/tables/read.py --lockstep ./lockstep --megabytes 300 3000
"""

import argparse
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

NUMBERS, CATEGORIES = 16, 3
JOB = """name: read
data:
  format: csv
  train: table.csv
  test: {fraction: 0.2}
  target: y
  columns: {k0: category, k1: category, k2: category}
model: [dense: 1]
loss: mse
optimizer: {adam: {lr: 0.01}}
epochs: 1
global_batch: 32
"""


def write_table(path: Path, megabytes: int) -> None:
    """Writes rows of an index, numbers, categories and a target. All but the index repeat after 50,000 rows."""
    rng = random.Random(0)

    def row() -> str:
        numbers = [
            f"{rng.gauss(0, 100):.4f}" if i % 4 else str(rng.randrange(10000))
            for i in range(NUMBERS)
        ]
        return ",".join(
            [
                *numbers,
                *(f"kind{rng.randrange(5)}" for _ in range(CATEGORIES)),
                f"{rng.random():.5f}",
            ]
        )

    rows = [row() for _ in range(50000)]
    with path.open("w") as out:
        out.write(
            ",".join(
                [
                    "n",
                    *(f"x{i}" for i in range(NUMBERS)),
                    *(f"k{i}" for i in range(CATEGORIES)),
                    "y",
                ]
            )
            + "\n"
        )
        n = 0
        while out.tell() < megabytes * 1_000_000:
            out.write(
                "".join(
                    f"{(n + i) * 7},{rows[(n + i) % len(rows)]}\n" for i in range(1000)
                )
            )
            n += 1000


def measure(command: list[str]) -> tuple[float, float, float]:
    """Returns the CPU seconds, the wall seconds and the peak memory in MiB of a command."""
    start = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(f"{command} failed")
    return (
        usage.ru_utime + usage.ru_stime,
        time.monotonic() - start,
        usage.ru_maxrss / 1024,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--lockstep", nargs="+", default=["lockstep"], help="the programs to measure"
    )
    parser.add_argument(
        "--megabytes",
        nargs="+",
        type=int,
        default=[300],
        help="sizes of the table; pyarrow reads only the first",
    )
    parser.add_argument(
        "--repeat",
        type=int,
        default=3,
        help="runs of each command; the one with the least CPU time counts",
    )
    parser.add_argument(
        "--keep", type=Path, help="a folder to leave the table and the job in"
    )
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        folder = args.keep or Path(scratch)
        folder.mkdir(parents=True, exist_ok=True)
        table, job = folder / "table.csv", folder / "job.yaml"
        job.write_text(JOB)
        print("| MB | command | CPU s | wall s | peak MiB |\n|---:|---|---:|---:|---:|")
        for megabytes in args.megabytes:
            write_table(table, megabytes)
            commands = {
                f"{program} data {file.name}": [program, "data", str(file)]
                for program in args.lockstep
                for file in (table, job)
            }
            if megabytes == args.megabytes[0]:
                commands["import pyarrow.csv"] = [
                    sys.executable,
                    "-c",
                    "import pyarrow.csv",
                ]
                commands["pyarrow.csv.read_csv"] = [
                    sys.executable,
                    "-c",
                    f"import pyarrow.csv; pyarrow.csv.read_csv({str(table)!r})",
                ]
            for name, command in commands.items():
                cpu, wall, memory = min(measure(command) for _ in range(args.repeat))
                print(
                    f"| {megabytes} | `{name}` | {cpu:.2f} | {wall:.2f} | {memory:.0f} |",
                    flush=True,
                )


if __name__ == "__main__":
    main()
