"""Reads the benchmark's data files for PyTorch. As in lockstep, each file is decoded or tokenized once."""

import csv
import json
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import torch
from torch import Tensor

Batch = tuple[Tensor, Tensor]  # the input and the target


@dataclass
class Split:
    records: int
    collate: Callable[[Tensor], Batch]  # makes a batch of the records with these indices
    is_text: bool = False

    def batches(self, size: int, order: Tensor | None = None) -> Iterator[Batch]:
        return map(self.collate, (torch.arange(self.records) if order is None else order).split(size))


@dataclass
class Data:
    train: Split
    test: Split
    sizes: list[int]  # what the model must know: the number of classes, tokens or ids


def paths(root: Path, name: str) -> tuple[Path, Path]:
    """Returns the training file and the test file."""
    return root / name, root / "test" / name


def photos(root: Path, stretch: bool = False) -> Data:
    """Decodes on all threads, and keeps the pixels as bytes. With stretch, it preprocesses as ViT of transformers does."""
    import numpy as np
    from PIL import Image

    def decode(path: Path) -> Tensor:
        with Image.open(path) as photo:
            side = min(photo.size)
            left, top = (photo.width - side) // 2, (photo.height - side) // 2
            small = (photo if stretch else photo.crop((left, top, left + side, top + side))).resize((224, 224), Image.Resampling.BILINEAR)
        return torch.from_numpy(np.array(small))

    def split(folder: Path) -> Split:
        files = sorted(folder.glob("*/*.jpg"))
        with ThreadPoolExecutor(torch.get_num_threads()) as pool:
            pixels = list(pool.map(decode, files))
        labels = torch.tensor([classes.index(path.parent.name) for path in files])

        def collate(indices: Tensor) -> Batch:
            x = torch.stack([pixels[i] for i in indices.tolist()]).permute(0, 3, 1, 2).float()  # channels last
            return x.div_(127.5).sub_(1) if stretch else x.div_(255), labels[indices]

        return Split(len(files), collate)

    train, test = paths(root, "photos")
    classes = sorted(folder.name for folder in train.iterdir())
    return Data(split(train), split(test), [len(classes)])


def windows(tokens: list[int], length: int) -> Split:
    """Cuts a text into windows, which it must fill."""
    ids = torch.tensor(tokens)
    inputs, targets = ids[:-1].view(-1, length), ids[1:].view(-1, length)
    return Split(len(inputs), lambda i: (inputs[i], targets[i].flatten()), is_text=True)


def characters(root: Path, length: int) -> Data:
    train, test = (path.read_text(encoding="utf-8") for path in paths(root, "text.txt"))
    counts = Counter(train)
    index = {c: i for i, c in enumerate(sorted(counts, key=lambda c: (-counts[c], c)), 2)}  # 0 is padding, and 1 any other character
    return Data(windows([index[c] for c in train], length), windows([index.get(c, 1) for c in test], length), [len(index) + 2])


def language(root: Path, model: str) -> Data:
    import transformers

    # This class reads tokenizer.json as it is, like lockstep. AutoTokenizer gives SmolLM2 another pre-tokenizer, which shifts the windows.
    tokenizer = transformers.PreTrainedTokenizerFast.from_pretrained(model)
    ends = [transformers.AutoConfig.from_pretrained(model).eos_token_id]
    texts = [path.read_text(encoding="utf-8") for path in paths(root, "text.txt")]
    train, test = (windows(ids + ends, 128) for ids in tokenizer(texts)["input_ids"])
    return Data(train, test, [])


def chats(root: Path, model: str, last: int) -> Data:
    """Reads chats of one length. The targets cover only their last positions, and are -100 there outside of the answer."""
    import transformers

    def split(path: Path) -> Split:
        records = [json.loads(line)["messages"] for line in path.read_text(encoding="utf-8").splitlines()]
        texts = [tokenizer.apply_chat_template(messages, tokenize=False) for messages in records]
        ids = torch.tensor(tokenizer([str(text).rstrip("\n") for text in texts])["input_ids"])  # a record ends with the answer's end token
        answers = torch.tensor([len(answer) + 1 for answer in tokenizer([messages[-1]["content"] for messages in records])["input_ids"]])
        targets = ids[:, -last:].masked_fill(torch.arange(last) < last - answers[:, None], -100)
        return Split(len(records), lambda i: (ids[i, :-1], targets[i].flatten()), is_text=True)

    tokenizer = transformers.PreTrainedTokenizerFast.from_pretrained(model)
    train, test = map(split, paths(root, "chats.jsonl"))
    return Data(train, test, [])


def intents(root: Path, model: str) -> Data:
    import transformers

    def read(path: Path) -> list[dict[str, str]]:
        with path.open(newline="", encoding="utf-8") as file:
            return list(csv.DictReader(file))

    def split(rows: list[dict[str, str]]) -> Split:
        ids = torch.tensor(tokenizer([row["text"] for row in rows])["input_ids"])  # all texts have one length
        labels = torch.tensor([classes[row["category"]] for row in rows])
        return Split(len(rows), lambda i: (ids[i], labels[i]), is_text=True)

    tokenizer = transformers.AutoTokenizer.from_pretrained(model)
    train, test = map(read, paths(root, "intents.csv"))
    classes = {name: i for i, name in enumerate(sorted({row["category"] for row in train}))}
    return Data(split(train), split(test), [len(classes)])


def ratings(root: Path) -> Data:
    import numpy as np

    def split(rows: Tensor) -> Split:
        ids, stars = rows[:, :2] + 1, (rows[:, 2].float() - mean) / deviation  # 0 is an unknown id
        return Split(len(rows), lambda i: (ids[i], stars[i]))

    train, test = (torch.from_numpy(np.loadtxt(path, delimiter=",", skiprows=1, dtype=np.int64)) for path in paths(root, "ratings.csv"))
    deviation, mean = torch.std_mean(train[:, 2].float())
    return Data(split(train), split(test), (train[:, :2].amax(0) + 2).tolist())
