"""Compares the default forecaster with AutoETS, Theta and the seasonal naive forecast, on futures that none has seen.

    python bench/forecast/compare.py DATA [--lockstep PROGRAM] [--sets NAME,…]

sets.py lists the files of DATA, and requirements.txt the packages. The tables and the forecasts of the peers
are kept in DATA/prepared. Prints the tables for results/default-models.md.
"""

import argparse
import subprocess
import sys
import tempfile
import warnings
from importlib.metadata import version
from pathlib import Path

import numpy as np
import pandas as pd
from sets import SETS, SeriesSet

PEERS = ["AutoETS", "Theta", "SeasonalNaive"]
MATCH = 1.01  # a ratio of MASE up to this counts as a match


def prepare(s: SeriesSet, data: Path) -> Path:
    """Writes history.csv, and future.csv with the forecasts of the peers. It returns their folder."""
    folder = data / "prepared" / s.name.replace(" ", "-")
    if (folder / "future.csv").exists():
        return folder
    from statsforecast import models

    histories, futures = [], []
    for i, y in enumerate(s.series(data)):
        times = pd.date_range(end="2020-01-01", periods=len(y), freq=s.frequency, unit="s")
        table = pd.DataFrame({"series": f"s{i}", "time": times, "value": y})
        past, future = y[: -s.horizon], table[-s.horizon :].copy()
        future["step"] = range(1, s.horizon + 1)
        future["scale"] = np.abs(past[s.season :] - past[: -s.season]).mean()
        for peer in PEERS:
            with warnings.catch_warnings(action="ignore"):
                forecast = getattr(models, peer)(season_length=s.season).forecast(past, s.horizon, level=[80])
            future[peer], future[peer + "_low"], future[peer + "_high"] = (np.asarray(forecast[key]) for key in ("mean", "lo-80", "hi-80"))
        histories.append(table[: -s.horizon])
        futures.append(future)
    folder.mkdir(parents=True, exist_ok=True)
    pd.concat(histories).to_csv(folder / "history.csv", index=False)
    pd.concat(futures).to_csv(folder / "future.csv", index=False)
    return folder


def forecast(program: str, s: SeriesSet, history: Path) -> pd.DataFrame:
    """Returns what `lockstep predict` writes after the one-line command."""
    train = ["train", str(history), "--target", "value", "--time", "time", "--by", "series", "--horizon", str(s.horizon), "--workers", "1"]
    predict = ["predict", "history.safetensors", "--records", str(history), "--out", "forecast.csv"]
    with tempfile.TemporaryDirectory() as folder:
        for command in train, predict:
            done = subprocess.run([program, *command], cwd=folder, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise SystemExit(f"{s.name}: lockstep {' '.join(command)}\n{done.stderr}")
        names = {"value": "lockstep", "value_q0.1": "lockstep_low", "value_q0.9": "lockstep_high", "value_mean": "lockstep_mean"}
        return pd.read_csv(Path(folder) / "forecast.csv").rename(columns=names)[["series", "step", *names.values()]]


def measure(program: str, s: SeriesSet, data: Path) -> dict[str, float]:
    folder = prepare(s, data)
    future = pd.read_csv(folder / "future.csv")
    t = future.merge(forecast(program, s, folder / "history.csv"), on=["series", "step"], validate="1:1")
    assert len(t) == len(future) and not t["lockstep"].isna().any(), f"{s.name}: forecasts are missing"
    result = {name: ((t[name] - t["value"]).abs() / t["scale"]).mean() for name in ["lockstep", "lockstep_mean", *PEERS]}
    for name in "lockstep", "AutoETS":
        result[name + " coverage"] = 100 * t["value"].between(t[name + "_low"], t[name + "_high"]).mean()
    result["ratio"] = result["lockstep"] / min(result["AutoETS"], result["Theta"])
    result["total"] = (t["lockstep_mean"] / t["scale"]).sum() / (t["value"] / t["scale"]).sum()
    result["series"] = t["series"].nunique()
    return result


def row(s: SeriesSet, r: dict[str, float]) -> str:
    errors = " | ".join(f"{r[name]:.3f}" for name in ["lockstep", *PEERS, "ratio", "lockstep_mean"])
    return f"| {s.name} | {r['series']:.0f} | {s.season} | {s.horizon} | {errors} | {r['total']:.2f} | {r['lockstep coverage']:.0f} % | {r['AutoETS coverage']:.0f} % |"


def section(title: str, results: dict[SeriesSet, dict[str, float]]) -> list[str]:
    if not results:
        return []
    t = pd.DataFrame(results.values())
    wins, matches, ratio = (t["ratio"] < 1).sum(), (t["ratio"] <= MATCH).sum(), np.exp(np.log(t["ratio"]).mean())
    return [
        "",
        f"## {title}",
        "",
        f"Lockstep beats the better of AutoETS and Theta on {wins} of {len(t)} sets, and is within 1 % of it or better on {matches}. The geometric mean of",
        f"the ratios is {ratio:.3f}. Its intervals cover {t['lockstep coverage'].mean():.0f} % on average, and those of AutoETS {t['AutoETS coverage'].mean():.0f} %.",
        "",
        "| set | series | season | horizon | lockstep | AutoETS | Theta | seasonal naive | ratio | mean | total | coverage | of AutoETS |",
        "|---|" + "---:|" * 12,
        *(row(s, r) for s, r in results.items()),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path)
    parser.add_argument("--lockstep", default="lockstep")
    parser.add_argument("--sets", help="their names, with commas between them; by default all")
    args = parser.parse_args()
    program = str(Path(args.lockstep).resolve()) if "/" in args.lockstep else args.lockstep
    results = {}
    for s in SETS:
        if not args.sets or s.name in args.sets.split(","):
            results[s] = measure(program, s, args.data.resolve())
            print(row(s, results[s]), file=sys.stderr, flush=True)
    commit = subprocess.check_output(Path(__file__).parents[1] / "table/commit.sh", text=True).strip()
    lines = [
        "# The default forecaster",
        "",
        f"Run at commit {commit}.",
        "",
        f"`python bench/forecast/compare.py DATA`, with statsforecast {version('statsforecast')}. Lockstep's results do not depend on the hardware.",
        "",
        "The last `horizon` values of each series are cut off. Lockstep gets the rest with `lockstep train FILE --target … --time … --by …",
        "--horizon …` and `lockstep predict`; the peers get it with the season. Errors are the mean absolute scaled error (MASE) on the values",
        "that were cut off. [sets.py](../forecast/sets.py) names the sources, and takes evenly spaced series of each. All series of a set end on the same date.",
        "",
        "`lockstep` is the MASE of the median, and `ratio` divides it by that of the better of AutoETS and Theta. `mean` is the MASE of lockstep's",
        "mean, and `total` the sum of the means divided by that of the values, both scaled as for MASE. Intervals should cover 80 %.",
        "On car parts, that scaling lets a few parts that had hardly sold before dominate `total`.",
        *section("Sets that had no part in choosing the defaults", {s: r for s, r in results.items() if not s.tuning}),
        *section("Sets on which the defaults were chosen", {s: r for s, r in results.items() if s.tuning}),
    ]
    print("\n".join(lines))


if __name__ == "__main__":
    main()
