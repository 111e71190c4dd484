#!/usr/bin/env python3
"""Makes pairs of BANKING77 questions with the same intent. No question is used twice.

Run: python3 pairs.py BANKING77_FOLDER OUT_FOLDER
"""

import csv
import random
import sys
from pathlib import Path

PAIRS_PER_INTENT = {"train.csv": 15, "test.csv": 8}


def write_pairs(source: Path, out: Path, per_intent: int) -> None:
    questions: dict[str, list[str]] = {}
    with source.open(newline="", encoding="utf-8") as f:
        for row in csv.DictReader(f):
            questions.setdefault(row["category"], []).append(row["text"].strip())
    rng = random.Random(0)
    rows = []
    for intent, texts in questions.items():
        chosen = rng.sample(texts, 2 * per_intent)
        rows += [(a, b, intent) for a, b in zip(chosen[::2], chosen[1::2], strict=True)]
    rng.shuffle(rows)
    with out.open("w", newline="", encoding="utf-8") as f:
        csv.writer(f).writerows([("question", "similar", "intent"), *rows])


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    source, out = Path(sys.argv[1]), Path(sys.argv[2])
    out.mkdir(parents=True, exist_ok=True)
    for name, per_intent in PAIRS_PER_INTENT.items():
        write_pairs(source / name, out / f"pairs-{name}", per_intent)


if __name__ == "__main__":
    main()
