"""Writes the splits that jobs.py names into DATA/splits, so that all seeds of a job share their test data."""

import csv
import json
import random
import re
import shutil
import sys
from collections.abc import Iterable, Sequence
from itertools import groupby
from pathlib import Path

Row = Sequence[str]
PAIRS_JOB = """name: pairs
data: {format: csv, train: train.csv, test: test.csv, columns: {question: text, similar: text}}
model: hf://google/bert_uncased_L-2_H-128_A-2
"""


def read(path: Path) -> list[list[str]]:
    with path.open(newline="") as file:
        return list(csv.reader(file))


def write(path: Path, header: Row, rows: Iterable[Row]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w", newline="") as file:
        csv.writer(file).writerows([header, *rows])


def split(folder: Path, header: Row, rows: Iterable[Row], train: int, test: int) -> None:
    drawn = random.Random(1).sample(list(rows), train + test)
    write(folder / "train.csv", header, drawn[:train])
    write(folder / "test.csv", header, drawn[train:])


def glosses(wordnet: Path) -> Iterable[Row]:
    """Yields the definition of each synset, and its lexicographer's file, of which there are 45."""
    for path in sorted(wordnet.glob("data.*")):
        for line in path.read_text().splitlines():
            if not line.startswith(" "):  # the license is indented
                yield line.partition("| ")[2].partition(";")[0].strip(), "file" + line.split()[1]


def pairs(intents: Path) -> Iterable[Row]:
    """Yields pairs of questions with the same intent."""
    for _, rows in groupby(read(intents)[1:], lambda row: row[1]):
        texts = [text for text, _ in rows]
        yield from zip(texts[::2], texts[1::2], strict=False)


def split_images(folder: Path, classes: Path, train: int, test: int) -> None:
    """Copies some images of each class."""
    for source in sorted(classes.iterdir()):
        files = sorted(source.iterdir())
        for name, chosen in ("train", files[:train]), ("test", files[-test:]):
            (folder / name / source.name).mkdir(parents=True, exist_ok=True)
            for file in chosen:
                shutil.copyfile(file, folder / name / source.name / file.name)


def main(data: Path) -> None:
    out = data / "splits"
    header, *rows = read(data / "california-housing/housing.csv")
    split(out / "housing", header, rows, 16_000, 4_640)
    split(out / "wordnet", ["text", "kind"], glosses(data / "wordnet"), 100_000, 10_000)
    split_images(out / "cifar", data / "cifar10/test", 800, 200)
    split_images(out / "cifar-small", data / "cifar10/test", 300, 200)

    descriptions = dict(read(data / "e2e/devset.csv")[1:])  # one for each restaurant
    split(out / "e2e", ["prompt", "completion"], descriptions.items(), 80, 40)

    clinc = json.loads((data / "clinc/data_full.json").read_text())
    for name in "train", "test":
        write(out / "pairs" / f"{name}.csv", ["question", "similar"], pairs(data / "banking77" / f"{name}.csv"))
        write(out / "clinc" / f"{name}.csv", ["text", "intent"], clinc[name])
    (out / "pairs/job.yaml").write_text(PAIRS_JOB)
    (out / "tweets.conll").write_text("\n".join((data / "btc" / name).read_text() for name in ("b.conll", "h.conll")))

    news = [(f"{title}. {description}", "topic" + topic) for topic, title, description in read(data / "ag-news/test.csv")]
    split(out / "news", ["text", "topic"], news, 5_600, 2_000)
    anatomy = "".join((data / "anem" / name).read_text() for name in ("AnEM.train", "AnEM.test"))
    (out / "anatomy.conll").write_text(re.sub(r"\t\d+\t\d+\t", "\t", anatomy))  # without the offsets of the words


if __name__ == "__main__":
    main(Path(sys.argv[1]))
