"""Measures what padding costs a job of lockstep.torch, beside PyTorch with each batch padded to its longest text.

    python bench/modules/padding.py

It needs torch, transformers, the package in python/ and the command lockstep. Times are CPU seconds on one thread.
That of a job's epoch is the difference between runs of three epochs and of one, halved.
"""

import os
import tempfile
import time
from pathlib import Path
from unittest import mock

import lockstep.torch
import torch
from torch import Tensor
from torch.nn.utils.rnn import pad_sequence
from torch.utils.data import DataLoader
from transformers import BertConfig, BertForSequenceClassification


def collate(texts: list[Tensor]) -> dict[str, Tensor]:
    ids = pad_sequence(texts, batch_first=True)
    return {"input_ids": ids, "attention_mask": (ids > 0).long(), "labels": ids[:, 0] % 2}


def seconds(job: Path, epochs: int) -> float:
    before = sum(os.times()[2:4])  # of child processes
    lockstep.train(job, overrides={"epochs": epochs}, workers=1, threads=1)
    return sum(os.times()[2:4]) - before


def main() -> None:
    torch.manual_seed(0)
    torch.set_num_threads(1)
    lengths = [256, *torch.empty(95).log_normal_(3.5, 0.6).clamp(4, 256).int().tolist()]
    loader = DataLoader([torch.randint(1, 1000, [n]) for n in lengths], 16, collate_fn=collate)
    config = BertConfig(vocab_size=1000, hidden_size=256, intermediate_size=1024, num_hidden_layers=4, num_attention_heads=4)
    model = BertForSequenceClassification(config)
    optimizer = torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
    print(f"{sum(lengths) / len(lengths):.0f} tokens on average")
    for name, fill in (("the job", 0.8), ("the job, if it computed its padding", 0)):
        with tempfile.TemporaryDirectory() as folder, mock.patch("lockstep.torch._feed._lengths._MAX_FILL", fill):
            job = lockstep.torch.save(folder, model, loader, optimizer=optimizer, epochs=1)
            print(f"| {name} | {(seconds(job, 3) - seconds(job, 1)) / 2:.1f} |")
    for _ in range(2):  # the first warms up
        before = time.process_time()
        for batch in loader:
            model(**batch).loss.backward()
            optimizer.step()
            optimizer.zero_grad()
    print(f"| PyTorch | {time.process_time() - before:.1f} |")


if __name__ == "__main__":
    main()
