"""Trains the jobs in this folder with PyTorch, and writes what pytorch_test.go compares.

    python make_data.py
    go test ./internal/jobs/prepare -run AgreesWithPyTorch -update    writes NAME.batches.json
    python golden.py                                        needs torch and safetensors

Only the record numbers of each batch come from lockstep. This script reads and encodes the data by
itself, and computes one record at a time, so that there is no padding. It writes the initial weights
to NAME.safetensors, and the loss of every step and the predictions for the test set to NAME.golden.json.
"""

import csv
import json
import statistics
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import torch
import torch.nn.functional as F
from safetensors.torch import save_file
from torch import Tensor, nn

HERE = Path(__file__).parent
Row = dict[str, str]
TRAIN, TEST = (list(csv.DictReader((HERE / name).read_text().splitlines())) for name in ("train.csv", "test.csv"))


class Vocabulary:
    """The most frequent tokens, after 0 for padding and 1 for unknown tokens."""

    def __init__(self, tokens: Iterable[str], size: int = 10000) -> None:
        counts = Counter(tokens)
        self.ids = {token: 2 + i for i, token in enumerate(sorted(counts, key=lambda t: (-counts[t], t))[: size - 2])}
        self.size = 2 + len(self.ids)

    def encode(self, tokens: Iterable[str]) -> Tensor:
        return torch.tensor([self.ids.get(token, 1) for token in tokens], dtype=torch.long)


def column(name: str) -> list[str]:
    return [row[name] for row in TRAIN if row[name]]


def moments(name: str) -> tuple[float, float]:
    values = [float(value) for value in column(name)]
    return statistics.mean(values), statistics.pstdev(values)


def standardized(row: Row, name: str) -> float:
    mean, deviation = moments(name)
    return (float(row[name] or 0) - mean) / deviation


def classes(name: str) -> list[str]:
    return sorted(set(column(name)))


def cross_entropy(logits: Tensor, rows: list[Row], name: str) -> Tensor:
    return F.cross_entropy(logits, torch.tensor([classes(name).index(row[name]) if row[name] else -100 for row in rows]))


class Reviews(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.vocabulary = Vocabulary(" ".join(column("text")).split(), 24)
        self.words, self.mix = nn.Embedding(self.vocabulary.size, 6), nn.Linear(6 + 5, 8)
        self.rating, self.recommended = nn.Linear(8, 1), nn.Linear(8, 2)
        self.optimizer = torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.9)

    def hidden(self, row: Row) -> Tensor:
        words = self.words(self.vocabulary.encode(row["text"].split()[:20]))
        facts = [standardized(row, "age"), *(float(row["department"] == d) for d in classes("department")), standardized(row, "votes")]
        return self.mix(torch.cat([words.sum(0) / max(len(words), 1), torch.tensor(facts)])).relu()

    def loss(self, batch: list[int]) -> Tensor:
        rows = [TRAIN[i] for i in batch]
        hidden = torch.stack([self.hidden(row) for row in rows])
        rated = [i for i, row in enumerate(rows) if row["rating"]]
        ratings = torch.tensor([standardized(rows[i], "rating") for i in rated])
        return F.mse_loss(self.rating(hidden)[rated, 0], ratings) + 0.5 * cross_entropy(self.recommended(hidden), rows, "recommended")

    def predict(self) -> Tensor:
        """Returns the rating in stars and the probabilities of the classes."""
        hidden, (mean, deviation) = torch.stack([self.hidden(row) for row in TEST]), moments("rating")
        return torch.cat([self.rating(hidden) * deviation + mean, self.recommended(hidden).softmax(1)], 1)


class Classifier(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.vocabulary = Vocabulary(" ".join(column("text")).split())
        self.words, self.attention = nn.Embedding(self.vocabulary.size, 6), nn.MultiheadAttention(6, 2)
        self.conv1d, self.gru, self.dense = nn.Conv1d(6, 5, 3, padding=1), nn.GRU(5, 4, bidirectional=True), nn.Linear(8, 3)
        self.optimizer = torch.optim.SGD(self.parameters(), lr=0.2, momentum=0.9)

    def forward(self, row: Row) -> Tensor:
        if not row["text"]:
            return self.dense(torch.zeros(8))
        x = self.words(self.vocabulary.encode(row["text"].split()))  # (T, 6)
        x = x + self.attention(x, x, x)[0]
        return self.dense(self.gru(self.conv1d(x.T).T.tanh())[0].max(0).values)

    def loss(self, batch: list[int]) -> Tensor:
        rows = [TRAIN[i] for i in batch]
        return cross_entropy(torch.stack([self(row) for row in rows]), rows, "tone")

    def predict(self) -> Tensor:
        return torch.stack([self(row) for row in TEST]).softmax(1)


class Block(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.layer_norm, self.attention = nn.LayerNorm(8), nn.MultiheadAttention(8, 2, batch_first=True)
        self.layer_norm_1, self.dense, self.dense_1 = nn.LayerNorm(8), nn.Linear(8, 16), nn.Linear(16, 8)

    def forward(self, x: Tensor) -> Tensor:
        h = self.layer_norm(x)
        x = x + self.attention(h, h, h, attn_mask=nn.Transformer.generate_square_subsequent_mask(12))[0]
        return x + self.dense_1(F.gelu(self.dense(self.layer_norm_1(x))))


class GPT(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.vocabulary = Vocabulary((HERE / "train.txt").read_text())
        self.words, self.positions = nn.Embedding(self.vocabulary.size, 8), nn.Embedding(12, 8)
        self.blocks, self.layer_norm = nn.Sequential(Block(), Block()), nn.LayerNorm(8)
        self.optimizer = torch.optim.AdamW(self.parameters(), lr=0.01, eps=1e-4, weight_decay=0.1)
        self.optimizer.register_step_pre_hook(self.clip)

    def clip(self, *_: object) -> None:
        nn.utils.clip_grad_norm_(self.parameters(), 1)

    def windows(self, name: str) -> Tensor:
        return self.vocabulary.encode((HERE / name).read_text()).unfold(0, 13, 12)

    def forward(self, tokens: Tensor) -> Tensor:
        return self.layer_norm(self.blocks(self.words(tokens) + self.positions.weight)) @ self.words.weight.T

    def loss(self, batch: list[int]) -> Tensor:
        windows = self.windows("train.txt")[batch]
        return F.cross_entropy(self(windows[:, :-1]).flatten(0, 1), windows[:, 1:].flatten())

    def predict(self) -> Tensor:
        """Returns the logits of every position."""
        return self(self.windows("test.txt")[:, :-1])


def write(name: str, model: Reviews | Classifier | GPT) -> None:
    save_file(model.state_dict(), HERE / f"{name}.safetensors")
    losses = []
    for batch in json.loads((HERE / f"{name}.batches.json").read_text()):
        model.optimizer.zero_grad()
        loss = model.loss(batch)
        loss.backward()
        model.optimizer.step()
        losses.append(loss.item())
    golden = {"losses": losses, "predictions": model.predict().flatten().tolist()}
    rounded = {key: [float(f"{x:.7g}") for x in values] for key, values in golden.items()}
    (HERE / f"{name}.golden.json").write_text(json.dumps(rounded, separators=(",", ":")) + "\n")


if __name__ == "__main__":
    for kind in (Reviews, Classifier, GPT):
        torch.manual_seed(1)
        write(kind.__name__.lower(), kind())
