"""Runs one job of the benchmark in PyTorch, on the files that lockstep gets.

It trains, evaluates after each epoch, writes the model as safetensors, and prints a line of JSON
with the work that it did and the seconds of each step.

Without arguments, it runs one job for each line of its standard input, which lists that job's
arguments as JSON. Benchmarks that time only steps thus import the libraries once.
"""

import argparse
import json
import math
import sys
import time
import zlib
from pathlib import Path
from typing import Any

import peer_ranks
import peer_settings
import peer_start
import safetensors.torch
import torch
from peer_networks import TASKS, Task
from torch import Tensor, nn

RATE = 1e-4


def optimizer_of(task: Task) -> torch.optim.Optimizer:
    groups: dict[tuple[float, float], list[Tensor]] = {}
    for name, p in task.model.named_parameters():
        if p.requires_grad:
            head, no_decay = task.pretrained and "classifier" in name, task.pretrained and p.ndim < 2
            groups.setdefault((task.head_rate if head else RATE, 0.0 if no_decay else 0.01), []).append(p)
    if task.sparse:
        return torch.optim.SparseAdam(list(task.model.parameters()), RATE)
    return torch.optim.AdamW([{"params": p, "lr": lr, "weight_decay": decay} for (lr, decay), p in groups.items()], fused=True)


def cosine(step: int, steps: int) -> float:
    warm_up = steps // 10
    if step < warm_up:
        return (step + 1) / warm_up
    return (1 + math.cos(math.pi * (step - warm_up) / (steps - warm_up))) / 2


@torch.inference_mode()
def evaluate(task: Task, batch: int, autocast: torch.autocast) -> float:
    """Returns the mean loss of the test records."""
    task.model.eval()
    total = 0.0
    for x, target in task.data.test.batches(batch):
        with autocast:
            total += task.loss(task.model(x), target).item() * len(x)
    task.model.train()
    return total / task.data.test.records


def digest(texts: list[Tensor]) -> dict[str, int]:
    """Returns the number and the checksum of the tokens, as start.go does."""
    ids = b"".join(x.numpy().astype("<i4").tobytes() for x in texts)
    return {"count": len(ids) // 4, "crc": zlib.crc32(ids)}


def train(task: Task, model: nn.Module, args: argparse.Namespace) -> dict[str, Any]:
    """Trains the task's model through the given one, which is the same module or its DistributedDataParallel wrapper."""
    model.train()
    trained = [p for p in model.parameters() if p.requires_grad]
    optimizer = optimizer_of(task)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: cosine(step, args.steps)) if task.pretrained else None
    autocast = peer_settings.use(args.setting)
    seconds: list[float] = []
    losses: list[float] = []
    texts: list[Tensor] = []
    first_loss = 0.0
    for order in peer_start.epochs(args.start, task.data.train.records):
        began = time.perf_counter()
        for x, target in task.data.train.batches(args.batch // args.ranks, order[args.rank :: args.ranks]):
            if not seconds:
                x = peer_start.first_input(args.start, x)
            with autocast:
                loss = task.loss(model(x), target)
            if not seconds:
                first_loss = loss.item()
            loss.backward()
            if task.clip:
                nn.utils.clip_grad_norm_(trained, 1.0, foreach=True)
            optimizer.step()
            optimizer.zero_grad()
            if schedule:
                schedule.step()
            if task.data.train.is_text:
                texts.append(x)
            seconds.append(time.perf_counter() - began)
            began += seconds[-1]
        losses.append(evaluate(task, args.batch, autocast))
    work = {
        "steps": len(seconds),
        "epochs": len(losses),
        "records": task.data.train.records,
        "test_records": task.data.test.records,
        "trained": sum(p.numel() for p in trained),
    }
    return {"work": work, "tokens": digest(texts), "first_loss": first_loss, "loss": losses[-1], "step_seconds": seconds}


def save(model: nn.Module, path: Path) -> None:
    """Writes the trained parameters and the buffers: with LoRA, only the adapters."""
    tensors = {name: p for name, p in model.named_parameters() if p.requires_grad} | dict(model.named_buffers())
    safetensors.torch.save_file({name: t.detach().contiguous() for name, t in tensors.items()}, path)


def run(arguments: list[str]) -> dict[str, Any]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("network", choices=TASKS)
    parser.add_argument("data", type=Path)
    parser.add_argument("start", type=Path, help="the folder with the initial weights and the order of the records")
    for name in ("--steps", "--batch", "--threads"):
        parser.add_argument(name, type=int, required=True)
    parser.add_argument("--out", type=Path, help="the model file")
    parser.add_argument("--compile", action="store_true")
    parser.add_argument("--setting", default=peer_settings.DEFAULT, help="one of those that --trial prints")
    parser.add_argument("--trial", action="store_true", help="only print the seconds of a pass in each setting")
    peer_ranks.add_arguments(parser)
    args = parser.parse_args(arguments)
    torch.set_num_threads(args.threads)
    torch.manual_seed(1)
    task = TASKS[args.network](args.data)
    peer_start.load_weights(task, args.start)
    if args.trial:
        return peer_settings.trial(task, args.batch)
    if args.compile:
        for module in task.blocks or [task.model]:
            module.compile()
        task.loss = torch.compile(task.loss)
    with peer_ranks.joined(task.model, args) as model:
        report = train(task, model, args)
    if args.out:
        save(task.model, args.out)
    return report


def main() -> None:
    jobs = [sys.argv[1:]] if len(sys.argv) > 1 else map(json.loads, sys.stdin)
    for arguments in jobs:
        print(json.dumps(run(arguments)), flush=True)


if __name__ == "__main__":
    main()
