"""Measures the thresholds of multi-label classifiers, and checks the report of `lockstep eval` against scikit-learn.

Run: python bench/multilabel.py GOEMOTIONS MULAN [CASE ...] [--seed 1] [--workers 1] [--lockstep PROGRAM]

GOEMOTIONS is the folder goemotions/data of https://github.com/google-research/google-research (Demszky et al., 2020).
MULAN is the folder data/multi-label of https://github.com/tsoumakas/mulan, for the gene functions of yeast (Elisseeff
and Weston, 2001) and the scenes of photos (Boutell et al., 2004).

Each case keeps the test rows that its authors chose, and holds out a tenth of its training rows for validation, as
lockstep does by default. Needs pandas, SciPy and scikit-learn. Prints a table for results/multi-label.md.
"""

import argparse
import json
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray
from scipy.io import arff
from sklearn.metrics import (
    f1_score,
    precision_recall_curve,
    precision_recall_fscore_support,
)

ENCODER = ["--model", "hf://sentence-transformers/all-MiniLM-L6-v2"]
# The dataset and the extra arguments of each case.
CASES = {
    "goemotions": ("goemotions", ENCODER),
    "goemotions-frozen": ("goemotions", [*ENCODER, "--set", "model.mode=frozen"]),
    "yeast": ("yeast", []),
    "scene": ("scene", []),
}
MULAN_LABELS = {"yeast": 14, "scene": 6}
GOEMOTIONS_ROWS = {"train": 2000, "test": 1000}


def read(args: argparse.Namespace, dataset: str, split: str) -> tuple[pd.DataFrame, list[str]]:
    """Returns the rows of a split, with a column of 0 and 1 for each label, and the names of those columns."""
    if dataset in MULAN_LABELS:
        rows = pd.DataFrame(arff.loadarff(args.mulan / dataset / f"{dataset}-{split}.arff")[0])
        labels = list(rows.columns[-MULAN_LABELS[dataset] :])
        return rows.astype(dict.fromkeys(labels, int)), labels

    labels = (args.goemotions / "emotions.txt").read_text(encoding="utf-8").split()
    rows = pd.read_csv(args.goemotions / f"{split}.tsv", sep="\t", names=["text", "ids", "id"], nrows=GOEMOTIONS_ROWS[split])
    for number, label in enumerate(labels):
        rows[label] = [int(str(number) in ids.split(",")) for ids in rows["ids"]]
    return rows[["text", *labels]], labels


def best_threshold(actual: NDArray[Any], probabilities: NDArray[Any]) -> float:
    """Returns the threshold with the best F1, out of all probabilities. It is reached by equal probabilities too."""
    precision, recall, thresholds = precision_recall_curve(actual.ravel(), probabilities.ravel())
    f1 = precision * recall / np.maximum(precision + recall, 1e-12)
    return float(thresholds[f1[:-1].argmax()])


def check_report(report: dict[str, Any], actual: NDArray[Any], predicted: NDArray[Any]) -> None:
    """Fails unless eval's report has scikit-learn's scores for the labels that predict has returned."""
    names = ["precision", "recall", "f1", "support"]
    want = precision_recall_fscore_support(actual, predicted, zero_division=0)
    np.testing.assert_allclose([[label[name] for label in report["labels"]] for name in names], want, atol=1e-9)
    for mean in ["micro", "macro"]:
        want = precision_recall_fscore_support(actual, predicted, average=mean, zero_division=0)
        np.testing.assert_allclose([report[mean][name] for name in names[:3]], want[:3], atol=1e-9)


def measure(args: argparse.Namespace, case: str, folder: str) -> list[str]:
    def run(*words: str) -> list[dict[str, Any]]:
        done = subprocess.run([args.lockstep, *words, "--json"], cwd=folder, check=True, stdout=subprocess.PIPE, text=True)
        return [json.loads(line) for line in done.stdout.splitlines()]

    dataset, extra = CASES[case]
    rows, labels = read(args, dataset, "train")
    validation = rows.sample(frac=0.1, random_state=args.seed)
    test, _ = read(args, dataset, "test")
    for name, split in [("train", rows.drop(validation.index)), ("validation", validation), ("test", test)]:
        split.to_csv(Path(folder, f"{name}.csv"), index=False)

    files = ["train.csv", "--set", "data.validation=validation.csv", "--test", "test.csv", "--out", "m.safetensors"]
    [result] = run("train", *files, "--target", ",".join(labels), "--set", f"seed={args.seed}", "--workers", str(args.workers), *extra)
    [report] = run("eval", "m.safetensors", "test.csv")
    answers = run("predict", "m.safetensors", "test.csv")

    actual, probabilities = test[labels].to_numpy(), np.array([a["values"] for a in answers])
    predicted = np.array([[label in {c["class"] for c in a["labels"]} for label in labels] for a in answers])
    check_report(report, actual, predicted)
    np.testing.assert_allclose(result["metrics"]["micro_f1"], report["micro"]["f1"], atol=1e-9)

    known = validation[labels].to_numpy()
    guesses = np.array([a["values"] for a in run("predict", "m.safetensors", "validation.csv")])
    single = best_threshold(known, guesses)
    each = [best_threshold(known[:, i], guesses[:, i]) if known[:, i].any() else single for i in range(len(labels))]
    rivals = [f1_score(actual, chosen, average="micro") for chosen in [probabilities > 0.5, probabilities >= single, probabilities >= each]]

    chosen = result["held_out"]["label_thresholds"]
    scores = [f"{score:.4f}" for score in [result["baselines"][0]["value"], *rivals, report["micro"]["f1"]]]
    return [case, *scores, f"{chosen['common']}, {len(chosen.get('own', {}))} own", result["weights_sha256"][:8]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("goemotions", type=Path)
    parser.add_argument("mulan", type=Path)
    parser.add_argument("cases", nargs="*", default=list(CASES))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--lockstep", default="lockstep")
    args = parser.parse_args()

    print("| Case | Baseline | At 0.5 | Best single threshold | Best for each label | Default | Its thresholds | Model |")
    print("| --- | ---: | ---: | ---: | ---: | ---: | --- | --- |")
    for case in args.cases:
        with tempfile.TemporaryDirectory() as folder:
            print("|", " | ".join(measure(args, case, folder)), "|", flush=True)


if __name__ == "__main__":
    main()
