"""Measures the default model of a table when it continues, and on wide tables. results/default-models.md has the results.

Run: python bench/tables_life.py continuing DATA [TABLE ...] | wide DATA [TABLE ...] | categories | genes   [--seeds 3] [--lockstep PROGRAM]

For continuing, DATA has the folders tabular and text. For wide, it has the files of R packages that WIDE names.
Needs pandas, rdata and scikit-learn.
"""

import argparse
import json
import operator
import os
import resource
import subprocess
import tempfile
from collections.abc import Callable
from functools import reduce
from pathlib import Path
from statistics import mean

import numpy as np
import pandas as pd
import rdata
from sklearn.decomposition import PCA
from sklearn.linear_model import LogisticRegressionCV, RidgeClassifierCV, RidgeCV
from sklearn.model_selection import train_test_split
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

PENALTIES = np.logspace(-4, 5, 19)

# The old rows, the new rows, the target and the metric.
Change = tuple[pd.DataFrame, pd.DataFrame, str, str]


class Lockstep:
    """Runs the program in a folder."""

    def __init__(self, program: str, folder: Path) -> None:
        self.program, self.folder = program, folder

    def run(self, *args: str) -> str:
        env = {**os.environ, "LOCKSTEP_DATA_CACHE": str(self.folder / "cache")}
        return subprocess.run([self.program, *args], cwd=self.folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout

    def train(self, rows: pd.DataFrame, out: str, *flags: str) -> str:
        rows.to_csv(self.folder / "train.csv", index=False)
        return self.run("train", "train.csv", f"--out={out}.safetensors", "--workers=1", "--threads=1", "--runs=none", "--checkpoint-dir=none", *flags)

    def metrics(self, model: str, rows: pd.DataFrame) -> dict[str, float]:
        rows.to_csv(self.folder / "test.csv", index=False)
        lines = self.run("eval", f"{model}.safetensors", "--records=test.csv", "--json").splitlines()
        return dict(json.loads(next(line for line in lines if line.startswith("{")))["metrics"])


def banking(data: Path) -> Change:
    rows = pd.read_csv(data / "text/banking77/train.csv")
    intents = sorted(rows["category"].unique())
    return rows[rows["category"].isin(intents[:10])], rows[rows["category"].isin(intents[:20])], "category", "accuracy"


def california(data: Path) -> Change:
    rows = pd.read_csv(data / "tabular/california-housing/housing.csv").sample(frac=0.5, random_state=0)
    return rows[rows["latitude"] >= 36], rows[rows["latitude"] < 36], "median_house_value", "r2"


def shops(_: Path) -> Change:
    r = np.random.default_rng(0)

    def rows(count: int, largest: int) -> pd.DataFrame:
        shop, area = r.integers(count, size=1000), r.uniform(20, largest, 1000).round(1)
        return pd.DataFrame({"shop": [f"shop{s}" for s in shop], "area": area, "y": (area + 60 * (shop % 2) + r.normal(size=1000)).round(1)})

    return rows(4, 100), rows(8, 250), "y", "r2"


def adult(data: Path) -> Change:
    names = ["age", *(f"c{i}" for i in range(2, 15)), "income"]
    rows = pd.read_csv(data / "tabular/adult/adult-train.csv", names=names, skipinitialspace=True, nrows=6000)
    old = (rows["age"] < 35) & (rows["c2"] == "Private")
    return rows[old], rows[~old], "income", "roc_auc"


def beijing(data: Path) -> Change:
    rows = pd.read_csv(data / "tabular/beijing-pm25/pollution.csv").drop(columns="No").dropna().query("year == 2011")
    return rows[rows["month"] <= 3], rows[rows["month"].between(6, 8)], "pm2.5", "r2"


CHANGES: dict[str, Callable[[Path], Change]] = {"banking": banking, "california": california, "shops": shops, "adult": adult, "beijing": beijing}


def continuing(lockstep: Lockstep, data: Path, name: str, seeds: int) -> None:
    old, new, target, metric = CHANGES[name](data)
    lockstep.train(old, "old", f"--target={target}")

    scores = []
    for seed in range(seeds):
        train, test = train_test_split(new, test_size=0.2, random_state=seed)
        lockstep.train(train, "continued", "--set=model=old.safetensors")
        lockstep.train(train, "new", f"--target={target}")
        scores.append([lockstep.metrics(model, test) for model in ("continued", "new")])
    for shown in [metric, "rmse"] if name == "shops" else [metric]:
        means = " | ".join(f"{mean(s[shown] for s in model):.3f}" for model in zip(*scores, strict=True))
        print(f"| {name} | {len(old):,} | {len(new):,} | {shown} | {means} |", flush=True)


# The file, its matrix of inputs, and the path to its target.
WIDE = {
    "alon": ("alon.RData", "x", ["y"]),
    "golub": ("golub.RData", "x", ["y"]),
    "gravier": ("gravier.RData", "x", ["y"]),
    "khan": ("khan.RData", "x", ["y"]),
    "sorlie": ("sorlie.RData", "x", ["y"]),
    "gasoline": ("gasoline.RData", "NIR", ["octane"]),
    "mayonnaise": ("mayonnaise.RData", "NIR", ["oil.type"]),
    "meats": ("meats.RData", "", ["fat"]),
    "yarn": ("yarn.RData", "NIR", ["density"]),
    "nakayama": ("nakayama.RData", "x", ["y"]),
    "singh": ("singh.RData", "x", ["y"]),
    "cookie": ("cookie.rda", "NIR", ["constituents", "fat"]),
    "mash": ("NIR.rda", "xNIR", ["yGlcEtOH", "Glucose"]),
    "soil": ("NIRsoil.RData", "spc", ["Nt"]),
}


def read_wide(data: Path, name: str) -> pd.DataFrame:
    """Returns a table of an R package, with the target y."""
    file, inputs, path = WIDE[name]
    lists = rdata.read_rda(data / file, constructor_dict={"factor": rdata.conversion.DEFAULT_CLASS_MAP["factor"]}, default_encoding="utf8")
    table = lists[Path(file).stem]
    x = table[inputs] if inputs else {key: column for key, column in table.items() if key.startswith("x_")}
    x = np.column_stack(list(x.values())) if isinstance(x, dict) else np.asarray(x)

    y = pd.Series(reduce(operator.getitem, path, table))
    if y.dtype == "category" or name == "mayonnaise":
        y = "class " + y.astype(str)
    return pd.concat([pd.DataFrame(x).add_prefix("x"), y.rename("y")], axis=1).dropna()


def wide(lockstep: Lockstep, data: Path, name: str, seeds: int) -> None:
    rows = read_wide(data, name)
    classes = rows["y"].dtype.kind not in "if"
    metric = "accuracy" if classes else "r2"

    ours, linear = [], []
    for seed in range(seeds):
        train, test = train_test_split(rows, test_size=0.25, random_state=seed, stratify=rows["y"] if classes else None)
        test.to_csv(lockstep.folder / "held.csv", index=False)
        lockstep.train(train, "wide", "--target=y", "--test=held.csv")
        ours.append(lockstep.metrics("wide", test)[metric])

        # All principal components lose nothing for a model with an L2 penalty, and make it quick.
        features = make_pipeline(StandardScaler(), PCA(svd_solver="full"))
        x, held = features.fit_transform(train.drop(columns="y").to_numpy()), features.transform(test.drop(columns="y").to_numpy())
        models = [RidgeClassifierCV(PENALTIES), LogisticRegressionCV(Cs=PENALTIES[:13:2], cv=3, max_iter=500)] if classes else [RidgeCV(PENALTIES)]
        linear.append([model.fit(x, train["y"]).score(held, test["y"]) for model in models])
    print(f"| {name} | {len(rows)} | {rows.shape[1] - 1:,} | {metric} | {mean(ours):.3f} | {np.mean(linear, axis=0).max():.3f} |", flush=True)


def categories(lockstep: Lockstep) -> None:
    r = np.random.default_rng(0)
    rows = pd.DataFrame(np.char.add("v", r.integers(60, size=(50_000, 20)).astype(str))).add_prefix("c")
    lockstep.train(rows.assign(y=r.choice(["a", "b"], len(rows))), "categories", "--target=y", "--set=steps=1")
    *shards, parsed = sorted(file.stat().st_size / 1e6 for file in (lockstep.folder / "cache").rglob("*") if file.is_file())
    print(f"{(lockstep.folder / 'train.csv').stat().st_size / 1e6:.1f} MB of CSV; the cache has {parsed:.1f} MB of parsed rows, and {sum(shards):.1f} MB of shards and indexes")


def genes(lockstep: Lockstep) -> None:
    r = np.random.default_rng(0)
    with (lockstep.folder / "genes.csv").open("w") as file:
        print(*(f"ENSG{i:011}" for i in range(60_000)), "y", sep=",", file=file)
        for i in range(200):
            print(",".join(map(str, (r.normal(8, 2, 60_000) + i % 2 * (np.arange(60_000) < 3000)).round(2).tolist())), "ab"[i % 2], sep=",", file=file)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    output = lockstep.run("train", "genes.csv", "--target=y", "--workers=1", "--threads=1", "--runs=none", "--checkpoint-dir=none")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    print(f"{output}genes: {seconds:.0f} CPU seconds, {after.ru_maxrss / 1e3:.0f} MB in the largest process, {len(output.splitlines())} lines")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["continuing", "wide", "categories", "genes"])
    parser.add_argument("names", nargs="*")
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--lockstep", default="lockstep")
    args = parser.parse_args()

    with tempfile.TemporaryDirectory() as folder:
        lockstep = Lockstep(args.lockstep, Path(folder))
        if args.what == "continuing":
            for name in args.names[1:] or CHANGES:
                continuing(lockstep, Path(args.names[0]), name, args.seeds)
        elif args.what == "wide":
            for name in args.names[1:] or WIDE:
                wide(lockstep, Path(args.names[0]), name, args.seeds)
        elif args.what == "categories":
            categories(lockstep)
        else:
            genes(lockstep)


if __name__ == "__main__":
    main()
