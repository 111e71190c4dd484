"""Compares `lockstep train FILE --user … --item …` with ALS of the library implicit, and checks its metrics.

Run: python bench/recommend.py DATA [SET ...] [--lockstep PROGRAM]

DATA has ml-latest-small/ratings.csv and ml-100k/u.data of MovieLens (https://grouplens.org/datasets/movielens/).
The script repeats lockstep's split, and computes all metrics itself: those of lockstep from the lists of `predict`.
It fails if they differ from those that `train` prints. Needs implicit, pandas and scipy. Prints a table for results/default-models.md.
"""

import argparse
import itertools
import json
import math
import os
import resource
import subprocess
import tempfile
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import mean

import implicit
import pandas as pd
from scipy import sparse

COLUMNS = ["user", "item", "rating", "time"]
SETS: dict[str, Callable[[Path], pd.DataFrame]] = {
    "ml-latest-small": lambda data: pd.read_csv(data / "ml-latest-small/ratings.csv", header=0, names=COLUMNS),
    "ml-100k": lambda data: pd.read_csv(data / "ml-100k/u.data", sep="\t", names=COLUMNS),
}
TUNED = "ml-latest-small"  # the defaults were chosen on it
GRID = list(itertools.product((32, 64, 128), (10.0, 30.0), (1.0, 2.0)))  # factors, regularization, alpha

Lists = dict[int, list[int]]  # items by user


@dataclass
class Split:
    """The items of each user before the test items, those of them that they like, and the test items."""

    owned: Lists
    liked: Lists
    test: Lists


def split(rows: pd.DataFrame) -> Split:
    """Holds out the last fifth of the liked items, as docs/reference/tasks.md says."""
    s, middle = Split({}, {}, {}), (rows["rating"].min() + rows["rating"].max()) / 2
    for number, (user, own) in enumerate(rows.groupby("user", sort=False)):
        own = own.sort_values("time", kind="stable")
        items, liked = own["item"].tolist(), own["item"][own["rating"] >= middle].tolist()
        n = min(int(0.2 * len(liked) + (number % 10 + 0.5) / 10), 10, len(liked) - 1)
        s.owned[user], s.liked[user] = items, liked
        if n > 0:
            s.owned[user], s.liked[user], s.test[user] = items[:items.index(liked[-n])], liked[:-n], liked[-n:]
    return s


def measure(s: Split, lists: Lists) -> tuple[float, float]:
    """Returns recall and nDCG at 10."""
    recalls, gains = [], []
    for user, wanted in s.test.items():
        if len(lists[user]) != 10 or set(lists[user]) & set(s.owned[user]):
            raise SystemExit(f"user {user} does not get ten new items")
        hits = [rank for rank, item in enumerate(lists[user]) if item in wanted]
        recalls.append(len(hits) / len(wanted))
        gains.append(sum(1 / math.log2(rank + 2) for rank in hits) / sum(1 / math.log2(rank + 2) for rank in range(len(wanted))))
    return mean(recalls), mean(gains)


def popular(s: Split, rows: pd.DataFrame) -> Lists:
    """Ties are broken as lockstep does: by the id as text."""
    before = Counter(itertools.chain(*s.liked.values()))
    order = sorted(set(rows["item"]), key=lambda item: (-before[item], str(item)))
    return {user: list(itertools.islice(itertools.filterfalse(set(s.owned[user]).__contains__, order), 10)) for user in s.test}


def als(s: Split, rows: pd.DataFrame, factors: int, regularization: float, alpha: float) -> Lists:
    """Trains on all liked items before the test items, lockstep's validation items included."""
    items, users = sorted(set(rows["item"])), list(s.owned)
    column = {item: i for i, item in enumerate(items)}

    def matrix(lists: Lists) -> sparse.csr_matrix:
        cells = [(row, column[item]) for row, user in enumerate(users) for item in lists[user]]
        return sparse.csr_matrix(([1.0] * len(cells), tuple(zip(*cells, strict=True))), shape=(len(users), len(items)), dtype="float32")

    model = implicit.als.AlternatingLeastSquares(factors=factors, regularization=regularization, alpha=alpha, iterations=15, random_state=0, num_threads=1)
    model.fit(matrix(s.liked), show_progress=False)
    best, _ = model.recommend(list(range(len(users))), matrix(s.owned), N=10)
    return {user: [items[i] for i in best[row]] for row, user in enumerate(users)}


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def lockstep(program: str, rows: pd.DataFrame) -> tuple[Lists, list[float], float]:
    """Returns the lists for the test users, the metrics that train prints, and its CPU seconds. A refit would see the test items."""
    with tempfile.TemporaryDirectory() as folder:
        def run(*args: str) -> list[str]:
            done = subprocess.run([program, *args], cwd=folder, env={**os.environ, "LOCKSTEP_RUNS": "none"}, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise SystemExit(done.stderr)
            return done.stdout.splitlines()

        rows.to_csv(Path(folder, "t.csv"), index=False)
        run("init", "t.csv", "--user", "user", "--item", "item", "--time", "time", "--rating", "rating", "--set", "data.refit=false", "--out", "job.yaml")
        before = children_seconds()
        result = json.loads(run("train", "job.yaml", "--workers", "1", "--threads", "1", "--out", "m.safetensors", "--json")[-1])
        seconds = children_seconds() - before
        lists = [json.loads(line) for line in run("predict", "m.safetensors", "--job", "job.yaml", "--json")]
    printed = [result[of][metric] for of in ("metrics", "naive") for metric in ("recall_at_10", "ndcg_at_10")]
    return {int(p["user"]): [int(i["item"]) for i in p["items"]] for p in lists}, printed, seconds


def compare(name: str, order: str, rows: pd.DataFrame, program: str) -> str:
    """Returns a row of the report."""
    s = split(rows)
    lists, printed, seconds = lockstep(program, rows)
    ours, baseline = measure(s, lists), measure(s, popular(s, rows))
    if any(abs(a - b) > 1e-9 for a, b in zip(printed, ours + baseline, strict=True)):
        raise SystemExit(f"{name}: train prints {printed}, but the lists have {ours + baseline}")
    theirs, settings = max(((measure(s, als(s, rows, *g)), g) for g in GRID), key=lambda result: result[0][1])
    cells = " | ".join(f"{ndcg:.4f} / {recall:.4f}" for recall, ndcg in (ours, theirs, baseline))
    return f"| {name} | {'yes' if name == TUNED else 'no'} | {order} | {cells} | {', '.join(f'{v:g}' for v in settings)} | {seconds:.0f} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("sets", nargs="*", metavar="SET", help=", ".join(SETS))
    parser.add_argument("--lockstep", default="lockstep", help="the program")
    args = parser.parse_args()
    if not set(args.sets) <= set(SETS):
        parser.error(f"expected sets among {', '.join(SETS)}")
    program = os.path.abspath(args.lockstep) if os.sep in args.lockstep else args.lockstep
    commit = subprocess.check_output(Path(__file__).parent / "table/commit.sh", text=True).strip()
    lines = ["# The default recommender against ALS", "", f"Run at commit {commit}.", "",
             f"`python bench/recommend.py DATA`, with implicit {implicit.__version__}, on one thread, with one seed. Cells are nDCG / recall at 10 on each user's",
             "last liked items, among all items that the user does not have. lockstep has its defaults, which were chosen on the set marked as tuned.",
             f"ALS has the best of {len(GRID)} settings on the test items themselves. It does not use the order of a user's items, so each set is also",
             "measured with shuffled times.", "",
             "| set | tuned | times | lockstep | ALS | most popular | factors, regularization, alpha of ALS | CPU seconds of lockstep, without refit |",
             "| --- | --- | --- | ---: | ---: | ---: | --- | ---: |"]
    with ProcessPoolExecutor(4) as pool:
        results = []
        for name in args.sets or SETS:
            rows = SETS[name](args.data)
            shuffled = rows.assign(time=pd.Series(range(len(rows))).sample(frac=1, random_state=0).to_numpy())
            results += [pool.submit(compare, name, order, table, program) for order, table in (("real", rows), ("shuffled", shuffled))]
        print("\n".join(lines), flush=True)
        for result in results:
            print(result.result(), flush=True)


if __name__ == "__main__":
    main()
