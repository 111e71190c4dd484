"""Writes the synthetic reviews that the jobs in this folder train on. See golden.py."""

import csv
import random
from pathlib import Path

HERE = Path(__file__).parent
NEUTRAL = ["the", "dress", "top", "is", "a", "and", "it", "fits", "size", "color", "fabric", "i", "wear", "this", "very", "was"]
TONES = {
    "bad": ["poor", "itchy", "returned", "cheap", "odd"],
    "fair": ["okay", "plain", "decent", "thin"],
    "good": ["love", "soft", "great", "perfect", "cute"],
}


def review(rng: random.Random, number: int) -> dict[str, object]:
    """Returns a row. The third has no text, and the fourth one longer than a block of attention queries."""
    level = rng.randrange(3)
    tone = list(TONES)[level]
    length = {2: 0, 3: 70}.get(number, rng.randint(1, 24))
    row: dict[str, object] = {
        "age": rng.randint(18, 70),
        "department": rng.choice(["tops", "dresses", "jackets"]),
        "votes": rng.randrange(9),
        "rating": 1 + level + rng.randrange(3),
        "recommended": "yes" if level + rng.random() > 1.4 else "no",
    }
    row = {name: "" if rng.random() < 0.15 else value for name, value in row.items()}
    return {"text": " ".join(rng.choice(TONES[tone] if rng.random() < 0.4 else NEUTRAL) for _ in range(length)), **row, "tone": tone}


def main() -> None:
    rng = random.Random(1)
    for split, records, characters in (("train", 70, 70 * 12 + 1), ("test", 8, 2 * 12 + 1)):
        rows = [review(rng, i) for i in range(records)]
        with (HERE / f"{split}.csv").open("w", newline="") as file:
            writer = csv.DictWriter(file, list(rows[0]), lineterminator="\n")
            writer.writeheader()
            writer.writerows(rows)
        (HERE / f"{split}.txt").write_text("\n".join(str(row["text"]) for row in rows)[: characters - 1] + "\n")


if __name__ == "__main__":
    main()
