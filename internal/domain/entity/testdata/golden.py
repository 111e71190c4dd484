"""Writes golden.json: random tags with the entities and scores of seqeval. Run it in this folder."""

import json
import random

from seqeval.metrics import f1_score, precision_score, recall_score
from seqeval.metrics.sequence_labeling import get_entities


def sentence(rng: random.Random, scheme: str, types: list[str]) -> list[str]:
    """Returns valid tags of a scheme."""
    tags: list[str] = []
    for _ in range(rng.randint(1, 5)):
        kind, n = rng.choice(types), rng.randint(1, 3)
        prefixes = ["B"] + ["I"] * (n - 1)
        if scheme == "IOB1" and not (tags and tags[-1] != "O" and tags[-1][1:] == kind):
            prefixes[0] = "I"
        if scheme == "IOBES":
            prefixes[-1] = "E" if n > 1 else "S"
        tags += ["O"] * n if rng.random() < 0.3 else [p + kind for p in prefixes]
    return tags


def case(rng: random.Random, scheme: str, types: list[str], noise: float) -> dict[str, object]:
    """Returns sentences, and predictions that need not be valid in the scheme."""
    names = ["O"] + [p + t for p in ("BIES" if scheme == "IOBES" else "BI") for t in types]
    true = [sentence(rng, scheme, types) for _ in range(12)]
    predicted = [[rng.choice(names) if rng.random() < noise else t for t in s] for s in true]
    if noise == 1:
        predicted = [["O"] * len(s) for s in true]
    scores = [f(true, predicted, zero_division=0) for f in (precision_score, recall_score, f1_score)]
    return {
        "names": names,
        "true": [" ".join(s) for s in true],
        "predicted": [" ".join(s) for s in predicted],
        "entities": [" ".join(f"{t}:{a}:{b + 1}" for t, a, b in get_entities(s)) for s in predicted],
        "scores": [float(s) for s in scores],
    }


def main() -> None:
    rng = random.Random(1)
    kinds = [(["-PER", "-creative-work"], 0.1), (["-PER", "-LOC"], 0.5), ([""], 0.3), (["-PER"], 1)]
    cases = [case(rng, s, types, noise) for s in ("IOB1", "IOB2", "IOBES") for types, noise in kinds]
    with open("golden.json", "w") as f:
        f.write("[\n" + ",\n".join(json.dumps(c) for c in cases) + "\n]\n")


if __name__ == "__main__":
    main()
