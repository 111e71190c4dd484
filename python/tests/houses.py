"""A table to train on. `python houses.py ROWS FILE` writes it."""

import sys

import numpy as np
import pandas as pd


def houses(rows: int, seed: int = 0) -> pd.DataFrame:
    random = np.random.default_rng(seed)
    area, rooms = random.uniform(30, 200, rows).round(1), random.integers(1, 7, rows)
    district = random.integers(0, 3, rows)
    price = (area * (3 + district) + 10 * rooms + random.normal(0, 20, rows)).round(2)
    return pd.DataFrame({"area": area, "rooms": rooms, "district": np.array(["north", "east", "west"])[district], "price": price})


if __name__ == "__main__":
    houses(int(sys.argv[1])).to_csv(sys.argv[2], index=False)
