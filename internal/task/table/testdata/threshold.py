"""Writes threshold.json: logits and classes, with what scikit-learn finds at the threshold of the best F1."""

import json
from pathlib import Path

import numpy as np
from sklearn.metrics import precision_recall_curve, precision_score, recall_score


def main() -> None:
    random = np.random.default_rng(1)
    logits = np.round(random.normal(-3, 1.5, 300), 1)  # with ties
    p = 1 / (1 + np.exp(-logits))
    classes = random.random(300) < p
    precision, recall, thresholds = precision_recall_curve(classes, p)
    f1 = (2 * precision * recall / np.maximum(precision + recall, 1e-12))[:-1]
    flagged = p >= thresholds[f1.argmax()]
    golden = {
        "logits": logits.tolist(),
        "classes": classes.astype(int).tolist(),
        "precision": precision_score(classes, flagged),
        "recall": recall_score(classes, flagged),
    }
    Path(__file__).with_suffix(".json").write_text(json.dumps(golden) + "\n")


if __name__ == "__main__":
    main()
