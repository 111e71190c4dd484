"""Writes metrics.json: weighted records, and their metrics by scikit-learn and SciPy.

Run: python3 testdata/metrics.py
train_epoch_test.go trains a network that copies x to its output on these records.
"""

import json
import math
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from scipy import stats
from sklearn import metrics

Array = NDArray[Any]
ROWS = 150
rng = np.random.default_rng(1)
WEIGHTS = rng.choice([0, 0.25, 1, 1, 3], ROWS)
KEPT = WEIGHTS > 0


def coarse(x: Array) -> Array:
    """Rounds to odd multiples of 1/16, which are exact in float32 and often tie."""
    return (np.floor(x * 8) + 0.5) / 8


def classification(logits: Array, y: Array) -> dict[str, float]:
    p = np.exp(logits) / np.exp(logits).sum(axis=1, keepdims=True)
    p, y, w = p[KEPT], y[KEPT], WEIGHTS[KEPT]
    labels = np.arange(p.shape[1])
    predicted = p.argmax(axis=1)
    want = {
        "accuracy": metrics.accuracy_score(y, predicted, sample_weight=w),
        "perplexity": math.exp(metrics.log_loss(y, p, sample_weight=w, labels=labels)),
    }
    for name in ("precision", "recall", "f1"):
        score = getattr(metrics, name + "_score")
        want[name] = score(y, predicted, sample_weight=w, average="macro", zero_division=0)
        each = score(y, predicted, sample_weight=w, labels=labels, average=None, zero_division=np.nan)
        want |= {f"{name}_{c}": each[c] for c in labels}
    for c in labels:
        want[f"average_precision_{c}"] = metrics.average_precision_score(y == c, p[:, c], sample_weight=w) if c in y else math.nan
    if len(labels) == 2:
        want["average_precision"] = want[f"average_precision_{int(w[y == 1].sum() <= w[y == 0].sum())}"]
    if len(labels) > 2:
        want["top_k"] = metrics.top_k_accuracy_score(y, p, k=2, sample_weight=w, labels=labels)
    elif len(set(y)) == 1:
        want["roc_auc"] = math.nan
    else:
        want["roc_auc"] = metrics.roc_auc_score(y, p[:, 1], sample_weight=w)
    return want


def regression(x: Array, y: Array) -> dict[str, float]:
    varying = y.std(axis=0) > 0
    ranks = {"spearman": stats.spearmanr(x[KEPT, 0], y[KEPT, 0]).statistic if varying[0] else math.nan} if y.shape[1] == 1 else {}
    return ranks | {
        "mae": metrics.mean_absolute_error(y, x, sample_weight=WEIGHTS),
        "rmse": math.sqrt(metrics.mean_squared_error(y, x, sample_weight=WEIGHTS)),
        "r2": metrics.r2_score(y[:, varying], x[:, varying], sample_weight=WEIGHTS) if varying.any() else math.nan,
    }


def case(x: Array, y: Array, classes: int, want: dict[str, float]) -> dict[str, Any]:
    return {
        "cols": x.shape[1],
        "classes": classes,
        "x": x.ravel().tolist(),
        "y": y.ravel().tolist(),
        "weights": WEIGHTS.tolist(),
        "want": {k: None if math.isnan(v) else float(v) for k, v in want.items()},
    }


def main() -> None:
    cases = {}
    y: np.ndarray  # the targets, with one or two axes
    for name, rate in (("rare class", 0.1), ("one class", 0)):
        y = (rng.random(ROWS) < rate).astype(int)
        x = coarse(rng.normal(size=ROWS) + 2 * y - 1)[:, None]
        cases[name] = case(x, y, 2, classification(np.hstack([0 * x, x]), y))

    # Class 2 is never predicted, 3 is only predicted, and 4 is absent. No two logits of a row tie.
    y = rng.integers(3, size=ROWS)
    x = coarse(rng.normal(size=(ROWS, 5)) + np.eye(5)[y] - [0, 0, 9, 0, 12]) + np.arange(5) / 128
    cases["absent classes"] = case(x, y, 5, classification(x, y))

    noise = rng.normal(size=(ROWS, 3))
    for name, y in (
        ("large mean", 1e6 + coarse(noise[:, :1])),
        ("columns", coarse(noise * [1, 5, 0] + [0, 100, 3])),
        ("constant", np.full((ROWS, 1), float(np.float32(0.1)))),
    ):
        x = (y + coarse(rng.normal(size=y.shape) / 2)).astype(np.float32).astype(float)
        cases[name] = case(x, y, 0, regression(x, y))

    y = (rng.random(ROWS) < 0.85).astype(int)
    x = coarse(rng.normal(size=ROWS) + 2 * y - 1)[:, None]
    cases["rare first class"] = case(x, y, 2, classification(np.hstack([0 * x, x]), y))

    # Ratings from 1 to 5, so that most targets tie.
    y = rng.integers(1, 6, size=(ROWS, 1)).astype(float)
    x = coarse(y + rng.normal(size=y.shape))
    cases["ratings"] = case(x, y, 0, regression(x, y))

    lines = [f"{json.dumps(name)}:{json.dumps(c, separators=(',', ':'))}" for name, c in cases.items()]
    Path(__file__).with_suffix(".json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main()
