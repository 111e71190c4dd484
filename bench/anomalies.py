"""Compares `lockstep train FILE --anomalies` with scikit-learn's IsolationForest, both with their defaults.

Run: python bench/anomalies.py labelled ADBENCH [TABLE ...] [--seeds 3] [--lockstep PROGRAM]
     python bench/anomalies.py planted DATA [TABLE ...] [--seeds 3] [--lockstep PROGRAM]

`labelled` measures ROC AUC on tables with known anomalies. ADBENCH is a folder with files such as 2_annthyroid.npz,
from adbench/datasets/Classical of https://github.com/Minqi824/ADBench (Han et al., 2022).

`planted` makes 75 amounts of a real table wrong, and counts them among the 75 rows with the highest scores.
DATA is a folder with the files that AMOUNTS names, as for tabular.py.

Both methods train on all rows of a table, with its anomalies and without labels, and score those rows.
Needs pandas and scikit-learn. Prints a table for results/default-models.md.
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
from numpy.typing import NDArray
from sklearn.ensemble import IsolationForest
from sklearn.metrics import roc_auc_score

# The tables of the Isolation Forest paper (Liu et al., 2008) that have 1,000 to 100,000 rows. No default was chosen on them.
HELD_OUT = ["annthyroid", "mammography", "satellite", "shuttle", "smtp"]

# The file and the column of amounts of each table, and its identifiers and dates, which are hidden from IsolationForest.
AMOUNTS = {
    "telco": ("telco-churn/train.csv", "TotalCharges", ["customerID"]),
    "bikes": ("bike-sharing/hour.csv", "cnt", ["instant", "dteday"]),
    "housing": ("california-housing/housing.csv", "total_rooms", []),
    "wine": ("wine-quality/winequality-white.csv", "total sulfur dioxide", []),
}
PLANTED = 75
FACTORS = [10, 0.1, -1, 0]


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


def forest_scores(rows: pd.DataFrame, seed: int) -> list[float]:
    return list(-IsolationForest(random_state=seed).fit(rows).score_samples(rows))


def summary(values: list[float]) -> str:
    return f"{mean(values):.3f}" + (f" ± {stdev(values):.3f}" if len(values) > 1 else "")


def labelled(name: str, data: Path, seeds: int, program: str) -> str:
    """Returns the row of a table in the report."""
    files = sorted(data.glob(f"*_{name}.npz"))
    if not files:
        raise SystemExit(f"{data} has no file *_{name}.npz")
    table = np.load(files[0])
    rows, labels = pd.DataFrame(table["X"]).add_prefix("x"), table["y"]
    ours = [float(roc_auc_score(labels, lockstep_scores(program, rows, seed))) for seed in range(seeds)]
    theirs = [float(roc_auc_score(labels, forest_scores(rows, seed))) for seed in range(seeds)]
    return (f"| {name} | {len(rows):,} | {rows.shape[1]} | {100 * labels.mean():.2f} % | {summary(ours)} | {summary(theirs)} "
            f"| {mean(ours) - mean(theirs):+.3f} |")


def planted(name: str, data: Path, seeds: int, program: str) -> str:
    """Returns the row of a table in the report. Each seed makes other amounts wrong."""
    if name not in AMOUNTS:
        raise SystemExit(f"no table {name}; expected one of {', '.join(AMOUNTS)}")
    file, column, hidden = AMOUNTS[name]
    clean = pd.read_csv(data / file, sep=None, engine="python", na_values=" ").astype({column: float})
    ours, theirs = [], []
    for seed in range(seeds):
        rows = clean.copy()
        wrong = np.random.default_rng(seed).choice(np.flatnonzero(rows[column] > 0), PLANTED, replace=False)
        rows.loc[wrong, column] = (rows.loc[wrong, column] * np.resize(FACTORS, PLANTED)).round(4)
        numbers = pd.get_dummies(rows.drop(columns=hidden), dtype=float)
        ours.append(found(wrong, lockstep_scores(program, rows, seed)))
        theirs.append(found(wrong, forest_scores(numbers.fillna(numbers.median()), seed)))
    by_factor = np.mean(ours, axis=0)
    return (f"| {name} | {len(clean):,} | `{column}` | " + " | ".join(f"{n:.1f}" for n in by_factor)
            + f" | {by_factor.sum():.1f} | {np.sum(theirs) / seeds:.1f} |")


def found(wrong: NDArray[np.intp], scores: list[float]) -> list[int]:
    """Counts, for each factor, the wrong rows among as many rows with the highest scores."""
    hits = np.isin(wrong, np.argsort(scores, kind="stable")[-len(wrong):])
    return [int(hits[i::len(FACTORS)].sum()) for i in range(len(FACTORS))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("test", choices=["labelled", "planted"])
    parser.add_argument("data", type=Path)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=f"by default {', '.join(HELD_OUT)}; or {', '.join(AMOUNTS)}")
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--lockstep", default="lockstep", help="the program")
    args = parser.parse_args()
    if args.seeds < 1:
        parser.error("expected at least one seed")
    program = os.path.abspath(args.lockstep) if os.sep in args.lockstep else args.lockstep
    commit = subprocess.check_output(Path(__file__).parent / "table/commit.sh", text=True).strip()
    print(f"Run at commit {commit}.\n\nscikit-learn {sklearn.__version__}, seeds: {args.seeds}\n")
    if args.test == "labelled":
        compare, tables = labelled, HELD_OUT
        print("| table | rows | columns | anomalies | lockstep | IsolationForest | difference |")
        print("| --- | ---: | ---: | ---: | ---: | ---: | ---: |")
    else:
        compare, tables = planted, list(AMOUNTS)
        print("| table | rows | column | ten times | a tenth | negative | zero | lockstep | IsolationForest |")
        print("| --- | ---: | --- | ---: | ---: | ---: | ---: | ---: | ---: |")
    for name in args.tables or tables:
        print(compare(name, args.data, args.seeds, program), flush=True)


if __name__ == "__main__":
    main()
