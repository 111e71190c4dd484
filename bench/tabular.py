"""Compares `lockstep train FILE --target COLUMN` with LightGBM, both with their defaults.

Run: python bench/tabular.py DATA [TABLE ...] [--seeds 3] [--lockstep PROGRAM]

DATA is a folder with the files that TABLES names. Each seed draws a test set of a fifth of the
rows. LightGBM trains on all other rows; lockstep holds a tenth of them out for early stopping.
Needs lightgbm, pandas and scikit-learn. Prints a table for results/default-models.md.
"""

import argparse
import json
import os
import platform
import resource
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, stdev

import lightgbm
import pandas as pd
from sklearn import datasets, metrics
from sklearn.model_selection import train_test_split


@dataclass(frozen=True)
class Table:
    """A table with its target and its metric, as lockstep names it."""

    read: Callable[[Path], pd.DataFrame]
    target: str
    metric: str
    tuned: bool = True  # the defaults were chosen on it
    identifiers: tuple[str, ...] = ()  # hidden from LightGBM; lockstep must find them
    dates: tuple[str, ...] = ()  # numbers for LightGBM


def adult(data: Path) -> pd.DataFrame:
    names = [f"c{i}" for i in range(1, 15)] + ["income"]
    files = [data / "adult" / f"adult-{part}.csv" for part in ("train", "test")]
    rows = pd.concat([pd.read_csv(file, names=names, skipinitialspace=True) for file in files])
    return rows.assign(income=rows["income"].str.rstrip("."))


def telco(data: Path) -> pd.DataFrame:
    return pd.concat([pd.read_csv(data / "telco-churn" / f"{part}.csv", na_values=" ") for part in ("train", "test")])


def bikes(data: Path) -> pd.DataFrame:
    return pd.read_csv(data / "bike-sharing/hour.csv").drop(columns=["casual", "registered"])


def csv(name: str, separator: str = ",") -> Callable[[Path], pd.DataFrame]:
    return lambda data: pd.read_csv(data / name, sep=separator)


TABLES = {
    "adult": Table(adult, "income", "roc_auc"),
    "telco-churn": Table(telco, "Churn", "roc_auc", identifiers=("customerID",)),
    "bike-sharing": Table(bikes, "cnt", "rmse", identifiers=("instant",), dates=("dteday",)),
    "california-housing": Table(csv("california-housing/housing.csv"), "median_house_value", "rmse"),
    "red-wine": Table(csv("wine-quality/winequality-red.csv", ";"), "quality", "rmse"),
    "white-wine": Table(csv("wine-quality/winequality-white.csv", ";"), "quality", "rmse"),
    "beijing-pm25": Table(csv("beijing-pm25/pollution.csv"), "pm2.5", "rmse", tuned=False, identifiers=("No",)),
    "breast-cancer": Table(lambda _: datasets.load_breast_cancer(as_frame=True).frame, "target", "roc_auc", tuned=False),
    "diabetes": Table(lambda _: datasets.load_diabetes(as_frame=True).frame, "target", "rmse", tuned=False),
    "digits": Table(lambda _: datasets.load_digits(as_frame=True).frame, "target", "accuracy", tuned=False),
}


def split(table: Table, data: Path, seed: int) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Returns the training and the test rows, each in the order of the file."""
    rows = table.read(data).dropna(subset=[table.target]).reset_index(drop=True)
    rows = rows.astype({name: "category" for name in rows.select_dtypes(exclude="number").columns})
    classes = None if table.metric == "rmse" else rows[table.target]
    train, test = train_test_split(rows, test_size=0.2, random_state=seed, stratify=classes)
    return train.sort_index(), test.sort_index()


def run_lightgbm(table: Table, train: pd.DataFrame, test: pd.DataFrame, seed: int) -> float:
    def features(rows: pd.DataFrame) -> pd.DataFrame:
        dates = {name: pd.to_datetime(rows[name].astype(str)).astype("int64") for name in table.dates}
        return rows.drop(columns=[table.target, *table.identifiers]).assign(**dates)

    kind = lightgbm.LGBMRegressor if table.metric == "rmse" else lightgbm.LGBMClassifier
    model = kind(random_state=seed, n_jobs=1, verbose=-1).fit(features(train), train[table.target])
    truth, x = test[table.target], features(test)
    if table.metric == "roc_auc":
        return float(metrics.roc_auc_score(truth, model.predict_proba(x)[:, 1]))
    score = metrics.accuracy_score if table.metric == "accuracy" else metrics.root_mean_squared_error
    return float(score(truth, model.predict(x)))


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_lockstep(command: Sequence[str], table: Table, train: pd.DataFrame, test: pd.DataFrame) -> tuple[float, float]:
    """Returns the test metric and the CPU seconds of a `lockstep train` command."""
    with tempfile.TemporaryDirectory() as folder:
        train.to_csv(Path(folder, "train.csv"), index=False)
        test.to_csv(Path(folder, "test.csv"), index=False)
        before = children_seconds()
        done = subprocess.run([*command, "train.csv", "--target", table.target, "--test", "test.csv", "--json"], cwd=folder,
                              env={**os.environ, "LOCKSTEP_RUNS": "none"}, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(done.stderr)
    return float(json.loads(done.stdout.splitlines()[-1])["metrics"][table.metric]), children_seconds() - before


def summary(values: Sequence[float]) -> str:
    digits = 0 if mean(values) > 1000 else 2 if mean(values) > 10 else 4
    return f"{mean(values):,.{digits}f}" + (f" ± {stdev(values):,.{digits}f}" if len(values) > 1 else "")


def compare(name: str, data: Path, seeds: int, program: str) -> str:
    """Returns the row of a table in the report."""
    table, ours, theirs, seconds = TABLES[name], [], [], []
    for seed in range(seeds):
        train, test = split(table, data, seed)
        score, cpu = run_lockstep([program, "train", "--workers", "1", "--threads", "1", "--set", f"seed={seed}"], table, train, test)
        ours.append(score)
        seconds.append(cpu)
        theirs.append(run_lightgbm(table, train, test, seed))
    gain = 100 * (mean(ours) / mean(theirs) - 1) * (-1 if table.metric == "rmse" else 1)
    return (f"| {name} | {'yes' if table.tuned else 'no'} | {len(train) + len(test):,} | {table.metric} | {summary(ours)} | {summary(theirs)} "
            f"| {gain:+.1f} % | {mean(seconds):.0f} |")


def processor() -> str:
    info = Path("/proc/cpuinfo")
    names = [line.split(":")[1].strip() for line in info.read_text().splitlines() if line.startswith("model name")] if info.exists() else []
    return names[0] if names else platform.machine()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=", ".join(TABLES))
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--lockstep", default="lockstep", help="the program")
    args = parser.parse_args()
    if args.seeds < 1 or not set(args.tables) <= set(TABLES):
        parser.error(f"expected at least one seed, and tables among {', '.join(TABLES)}")
    program = os.path.abspath(args.lockstep) if os.sep in args.lockstep else args.lockstep
    commit = subprocess.check_output(Path(__file__).parent / "table/commit.sh", text=True).strip()
    lines = ["# The default model against LightGBM", "", f"Run at commit {commit}.", "",
             f"`python bench/tabular.py DATA --seeds {args.seeds}`, with LightGBM {lightgbm.__version__}, on one thread of {processor()}.",
             "Test metrics are means over the seeds, with their standard deviation. A positive gain means that lockstep is better.",
             "The defaults were chosen on the tables marked as tuned.", "",
             "| table | tuned | rows | metric | lockstep | LightGBM | gain | CPU seconds of lockstep |",
             "| --- | --- | ---: | --- | ---: | ---: | ---: | ---: |"]
    print("\n".join(lines), flush=True)
    for name in args.tables or TABLES:
        print(compare(name, args.data, args.seeds, program), flush=True)


if __name__ == "__main__":
    main()
