"""Compares the default forecaster with the seasonal naive forecast, and on ETTh1 with DLinear in PyTorch.

    python bench/forecast/compare.py DATA [--lockstep PROGRAM] [--out FILE]

DATA has the folders time-series, weather, beijing-pm25, bike-sharing and etth1. Needs numpy and torch.
"""

import argparse
import copy
import csv
import json
import math
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import numpy as np

ETT = "etth1/ETTh1.csv"
ETT_COLUMNS = "HUFL,HULL,MUFL,MULL,LUFL,LULL,OT"
MONTH = 30 * 24  # rows; the usual split has 12, 4 and 4 of them
HORIZON = 96

# The file, and the flags of `lockstep train`. All else is a default.
SERIES = [
    ("time-series/airline-passengers.csv", "--target Passengers --time Month"),
    ("time-series/daily-min-temperatures.csv", "--target Temp --time Date"),
    ("time-series/monthly-sunspots.csv", "--target Sunspots --time Month"),
    ("weather/seattle-weather.csv", "--target temp_max,temp_min,precipitation,wind --time date"),
    ("weather/weather.csv", "--target temp_max,temp_min,precipitation,wind --time date --by location"),
    ("weather/seattle-weather-hourly-normals.csv", "--target temperature,pressure,wind --time date"),
    ("beijing-pm25/pollution.csv", "--target pm2.5 --time year,month,day,hour"),
    ("bike-sharing/day.csv", "--target cnt --time dteday"),
    ("bike-sharing/hour.csv", "--target cnt --time dteday,hr"),
]


def train(program: str, file: Path, flags: list[str]) -> dict[str, Any]:
    """Returns what `lockstep train --json` prints."""
    with tempfile.TemporaryDirectory() as folder:
        command = [program, "train", str(file), "--workers", "1", "--json", *flags]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(command)}\n{done.stderr}")
    return json.loads(done.stdout.splitlines()[-1])


def series_rows(name: str, result: dict[str, Any]) -> list[str]:
    """Returns a row of the table for each series and column."""
    rows = []
    for e in sorted(result["series"]["errors"], key=lambda e: (e["series"], e["column"])):
        naive = e["seasonal_naive_rmse"]
        rows.append(
            f"| {Path(name).stem} | {(e['series'] + ' ' + e['column']).strip()} | {result['series']['season']} "
            f"| {e['rmse']:.4g} | {naive:.4g} | {e['rmse'] / naive:.2f} | {100 * e['coverage']:.0f} % |"
        )
    return rows


def dlinear(values: np.ndarray, seed: int) -> tuple[float, float]:
    """Returns the test MSE and MAE of DLinear (Zeng et al., 2023) on standardized values (rows, columns)."""
    import torch

    torch.manual_seed(seed)
    torch.set_num_threads(1)
    window, kernel = 336, 25
    data = torch.tensor(values, dtype=torch.float32)
    # All windows whose targets lie in a split, as (windows, columns, window + horizon).
    training, validation, test = (
        data[max(begin * MONTH - window, 0) : end * MONTH].unfold(0, window + HORIZON, 1)
        for begin, end in [(0, 12), (12, 16), (16, 20)]
    )
    layers = torch.nn.ModuleList(torch.nn.Linear(window, HORIZON) for _ in range(2))

    def errors(batch: Any) -> Any:
        x = batch[..., :window]
        sums = torch.nn.functional.pad(x, (kernel // 2 + 1, kernel // 2), mode="replicate").cumsum(-1)
        trend = (sums[..., kernel:] - sums[..., :-kernel]) / kernel
        return layers[0](trend) + layers[1](x - trend) - batch[..., window:]

    optimizer = torch.optim.Adam(layers.parameters(), lr=0.005)
    best, best_state, waited = math.inf, layers.state_dict(), 0
    for epoch in range(10):
        optimizer.param_groups[0]["lr"] = 0.005 / 2 ** max(epoch - 1, 0)
        for rows in torch.randperm(len(training)).split(32):
            optimizer.zero_grad()
            errors(training[rows]).square().mean().backward()
            optimizer.step()
        with torch.no_grad():
            loss = errors(validation).square().mean().item()
        if loss < best:
            best, best_state, waited = loss, copy.deepcopy(layers.state_dict()), 0
        elif (waited := waited + 1) == 3:
            break
    layers.load_state_dict(best_state)
    with torch.no_grad():
        e = errors(test)
    return e.square().mean().item(), e.abs().mean().item()


def compare_on_ett(program: str, file: Path, seeds: int) -> tuple[list[str], list[str]]:
    """Returns the rows of ETTh1 for the table of series, and those of the comparison with DLinear."""
    names = ETT_COLUMNS.split(",")
    with file.open() as f:
        values = np.array([[float(row[name]) for name in names] for row in csv.DictReader(f)])
    mean, deviation = values[: 12 * MONTH].mean(0), values[: 12 * MONTH].std(0)
    flags = ["--target", ETT_COLUMNS, "--time", "date", "--horizon", str(HORIZON)]
    for split, value in {"train": {"path": str(file), "take": 20 * MONTH}, "test": {"last": 4 * MONTH}, "validation": {"last": 4 * MONTH}}.items():
        flags += ["--set", f"data.{split}={json.dumps(value)}"]
    results = [train(program, file, [*flags, "--set", f"seed={seed}"]) for seed in range(seeds)]

    def standardized(result: dict[str, Any], prefix: str) -> tuple[float, float]:
        errors = {e["column"]: e for e in result["series"]["errors"]}
        assert all(e["values"] == (4 * MONTH - HORIZON + 1) * HORIZON for e in errors.values())
        rmse, mae = (np.array([errors[name][prefix + metric] for name in names]) / deviation for metric in ("rmse", "mae"))
        return float(np.mean(rmse**2)), float(np.mean(mae))

    models = {
        "lockstep, `model: auto`": [standardized(result, "") for result in results],
        "DLinear, PyTorch": [dlinear((values - mean) / deviation, seed) for seed in range(seeds)],
        "seasonal naive": [standardized(results[0], "seasonal_naive_")],
    }
    rows = [
        f"| {name} | " + " | ".join(", ".join(f"{run[i]:.3f}" for run in runs) for i in range(2)) + " |" for name, runs in models.items()
    ]
    return series_rows(ETT, results[0]), rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path)
    parser.add_argument("--lockstep", default="lockstep")
    parser.add_argument("--seeds", type=int, default=2, help="of the comparison on ETTh1")
    parser.add_argument("--out", type=Path, default=Path(__file__).parent.parent / "results" / "forecast.md")
    args = parser.parse_args()
    data = args.data.resolve()
    program = str(Path(args.lockstep).resolve()) if "/" in args.lockstep else args.lockstep
    rows = [row for name, flags in SERIES for row in series_rows(name, train(program, data / name, flags.split()))]
    ett_rows, comparison = compare_on_ett(program, data / ETT, args.seeds)
    lines = [
        "# The default forecaster",
        "",
        "`python bench/forecast/compare.py DATA`. Lockstep's results do not depend on the hardware.",
        "",
        "## Against the seasonal naive forecast",
        "",
        "Each file is trained with `lockstep train FILE --target … --time …` and the default horizon; ETTh1 as below. Errors are over all",
        "windows and steps of the test set, in the units of the data. A season of 1 repeats the last value. The interval is from",
        "quantile 0.1 to 0.9, so its coverage should be 80 %.",
        "",
        "| file | series and column | season | RMSE | seasonal naive | ratio | coverage |",
        "|---|---|---:|---:|---:|---:|---:|",
        *rows,
        *ett_rows,
        "",
        "## Against DLinear on ETTh1",
        "",
        "Seven columns, 96 steps ahead, with 12, 4 and 4 months for training, validation and test. Errors are of columns that are",
        "standardized by the training months, one value per seed. DLinear reads 336 rows, and trains for up to 10 epochs with Adam",
        "at a rate of 0.005 that is halved after each from the second on.",
        "",
        "| model | MSE | MAE |",
        "|---|---:|---:|",
        *comparison,
    ]
    args.out.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
