"""Compares `lockstep train FILE --anomalies` with scikit-learn's IsolationForest, both with their defaults.

Run: python bench/anomalies.py DATA [TABLE ...] [--seeds 3] [--lockstep PROGRAM]

DATA is a folder with files such as 2_annthyroid.npz, from adbench/datasets/Classical of
https://github.com/Minqi824/ADBench (Han et al., 2022). Both methods train on all rows of a table, with
its anomalies and without labels, and score those rows. Needs pandas and scikit-learn. Prints a table for results/anomalies.md.
"""

import argparse
import os
import subprocess
import tempfile
from pathlib import Path
from statistics import mean, stdev

import numpy as np
import pandas as pd
import sklearn
from sklearn.ensemble import IsolationForest
from sklearn.metrics import roc_auc_score

# The tables of the Isolation Forest paper (Liu et al., 2008) that have 1,000 to 100,000 rows. No default was chosen on them.
HELD_OUT = ["annthyroid", "mammography", "satellite", "shuttle", "smtp"]


def lockstep_scores(program: str, rows: pd.DataFrame, seed: int) -> list[float]:
    with tempfile.TemporaryDirectory() as folder:
        rows.to_csv(Path(folder, "rows.csv"), index=False)
        for command in (["train", "rows.csv", "--anomalies", "--workers", "1", "--set", f"seed={seed}"],
                        ["predict", "rows.safetensors", "--records", "rows.csv", "--out", "scores.csv"]):
            done = subprocess.run([program, *command, "--threads", "1"], cwd=folder, env={**os.environ, "LOCKSTEP_RUNS": "none"},
                                  capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise SystemExit(done.stderr)
        return list(pd.read_csv(Path(folder, "scores.csv"))["score"])


def summary(values: list[float]) -> str:
    return f"{mean(values):.3f}" + (f" ± {stdev(values):.3f}" if len(values) > 1 else "")


def compare(name: str, data: Path, seeds: int, program: str) -> str:
    """Returns the row of a table in the report."""
    files = sorted(data.glob(f"*_{name}.npz"))
    if not files:
        raise SystemExit(f"{data} has no file *_{name}.npz")
    table = np.load(files[0])
    rows, labels = pd.DataFrame(table["X"]).add_prefix("x"), table["y"]
    ours = [float(roc_auc_score(labels, lockstep_scores(program, rows, seed))) for seed in range(seeds)]
    theirs = [float(roc_auc_score(labels, -IsolationForest(random_state=seed).fit(rows).score_samples(rows))) for seed in range(seeds)]
    return (f"| {name} | {len(rows):,} | {rows.shape[1]} | {100 * labels.mean():.2f} % | {summary(ours)} | {summary(theirs)} "
            f"| {mean(ours) - mean(theirs):+.3f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help="by default " + ", ".join(HELD_OUT))
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--lockstep", default="lockstep", help="the program")
    args = parser.parse_args()
    if args.seeds < 1:
        parser.error("expected at least one seed")
    program = os.path.abspath(args.lockstep) if os.sep in args.lockstep else args.lockstep
    print(f"scikit-learn {sklearn.__version__}, seeds: {args.seeds}\n")
    print("| table | rows | columns | anomalies | lockstep | IsolationForest | difference |")
    print("| --- | ---: | ---: | ---: | ---: | ---: | ---: |")
    for name in args.tables or HELD_OUT:
        print(compare(name, args.data, args.seeds, program), flush=True)


if __name__ == "__main__":
    main()
