#!/usr/bin/env python3
"""Writes contrastive.json: three steps of SGD on the contrastive loss in PyTorch, with hard
negatives, record weights and equal texts. loss_contrastive_test.go reads it.

Run: python3 testdata/contrastive.py
"""

import json
from pathlib import Path

import torch
from torch import Tensor, nn
from torch.nn import functional as F

TOKENS, RECORDS, SCALE = 9, 7, 5.0


def main() -> None:
    torch.manual_seed(1)
    table, dense = nn.Embedding(TOKENS, 4), nn.Linear(4, 3)
    params = {"0.weight": table.weight, "3.weight": dense.weight, "3.bias": dense.bias}
    start = {name: p.flatten().tolist() for name, p in params.items()}
    table.double()
    dense.double()
    anchors, positives, negatives = (
        [torch.randint(TOKENS, (2 + (r + t) % 3,)).tolist() for r in range(RECORDS)] for t in range(3)
    )
    positives[4], anchors[5], negatives[2], negatives[6] = positives[0], anchors[1], anchors[3], positives[6]
    weights = torch.tensor([1, 2, 0.5, 1, 0, 1, 3], dtype=torch.float64)
    candidates = positives + negatives
    known = [[anchors[i], positives[i]] for i in range(RECORDS)]
    duplicate = torch.tensor(
        [
            [j != i and (text in known[i] or (j < RECORDS and anchors[j] == anchors[i])) for j, text in enumerate(candidates)]
            for i in range(RECORDS)
        ]
    )

    def embed(texts: list[list[int]]) -> Tensor:
        return F.normalize(torch.stack([dense(table(torch.tensor(t)).mean(0).tanh()) for t in texts]))

    optimizer = torch.optim.SGD(params.values(), lr=0.1)
    own, losses, accuracies = torch.arange(RECORDS), [], []
    for _ in range(3):
        scores = (SCALE * embed(anchors) @ embed(candidates).T).masked_fill(duplicate, -torch.inf)
        loss = F.cross_entropy(scores, own, reduction="none") @ weights / weights.sum()
        hits = (scores.topk(4).indices == own[:, None]).any(1)
        losses.append(loss.item())
        accuracies.append((hits.double() @ weights / weights.sum()).item())
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
    case = {
        "texts": [anchors, negatives, positives],
        "weights": weights.tolist(),
        "start": start,
        "losses": losses,
        "accuracies": accuracies,
        "end": {name: p.flatten().tolist() for name, p in params.items()},
    }
    Path(__file__).with_suffix(".json").write_text(json.dumps(case) + "\n")


if __name__ == "__main__":
    main()
