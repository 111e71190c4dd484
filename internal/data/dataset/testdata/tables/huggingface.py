"""Writes small datasets as the datasets library publishes them, into the folder huggingface.

    python huggingface.py    needs datasets and pillow

The names of the classes are not in alphabetical order, and the test splits have the label -1.
"""

from pathlib import Path
from typing import Any

import datasets as ds
from PIL import Image

HERE = Path(__file__).parent / "huggingface"
COLORS = {"red": (200, 20, 20), "green": (20, 200, 20), "blue": (20, 20, 200)}
WORDS = {"pos": "good", "neg": "bad"}


def write(name: str, columns: dict[str, list[Any]], features: dict[str, Any], shards: int = 1) -> None:
    table = ds.Dataset.from_dict(columns, features=ds.Features(features))
    for i in range(shards):
        table.shard(shards, i).to_parquet(HERE / f"{name}-{i:05}-of-{shards:05}.parquet")


def images(split: str, n: int, shards: int) -> None:
    pixels = [Image.new("RGB", (8 + i % 2, 8), tuple(c + i for c in list(COLORS.values())[i % 3])) for i in range(n)]
    labels = [-1 if split == "test" else i % 3 for i in range(n)]
    write(f"images/{split}", {"image": pixels, "label": labels}, {"image": ds.Image(), "label": ds.ClassLabel(names=list(COLORS))}, shards)


def texts(split: str, n: int, shards: int) -> None:
    text = [f"the film number {i} that we saw was very {list(WORDS.values())[i % 2]}" for i in range(n)]
    labels = [-1 if split == "test" else i % 2 for i in range(n)]
    write(f"texts/{split}", {"text": text, "label": labels}, {"text": ds.Value("string"), "label": ds.ClassLabel(names=list(WORDS))}, shards)


if __name__ == "__main__":
    for make in (images, texts):
        make("train", 48, 2)
        make("validation", 6, 1)
        make("test", 3, 1)
    tag = ds.ClassLabel(names=["O", "B-PER", 'I-"PER"'])
    write("nested", {"tags": [[1, 2, 0], [], [-1]], "meta": [{"tag": 2, "n": 1}] * 3, "spans": [[{"tag": 1, "n": 1}]] * 3, "large": [[0]] * 3},
          {"tags": ds.List(tag), "meta": {"tag": tag, "n": ds.Value("int32")}, "spans": ds.List({"tag": tag, "n": ds.Value("int32")}), "large": ds.LargeList(tag)})
