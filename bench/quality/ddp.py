"""Trains the job of small-gpt.yaml as one rank of DistributedDataParallel, with a compression hook.

WORLD_SIZE, RANK and MASTER_ADDR come from the environment. It prints a line of JSON with the
test loss and the seconds of training and evaluation.
"""

import argparse
import json
import math
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch import Tensor, nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks, powerSGD_hook
from torch.nn import functional

LENGTH, WIDTH, HEADS, TOKENS = 32, 48, 3, 67


class Block(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.norm, self.qkv, self.out = nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 3 * WIDTH), nn.Linear(WIDTH, WIDTH)
        self.mlp = nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 4 * WIDTH), nn.GELU(), nn.Linear(4 * WIDTH, WIDTH))

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(self.norm(x)).unflatten(2, (3, HEADS, -1)).permute(2, 0, 3, 1, 4)
        x = x + self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        return x + self.mlp(x)


class GPT(nn.Module):
    """Maps windows of LENGTH + 1 characters to their mean loss."""

    def __init__(self) -> None:
        super().__init__()
        self.embedding, self.positions = nn.Embedding(TOKENS, WIDTH), nn.Parameter(0.02 * torch.randn(LENGTH, WIDTH))
        nn.init.normal_(self.embedding.weight, std=0.02)
        self.layers = nn.Sequential(Block(), Block(), nn.LayerNorm(WIDTH), nn.Linear(WIDTH, TOKENS))

    def forward(self, windows: Tensor) -> Tensor:
        logits = self.layers(self.embedding(windows[:, :-1]) + self.positions)
        return functional.cross_entropy(logits.flatten(0, 1), windows[:, 1:].flatten())


def read(path: Path) -> tuple[Tensor, Tensor]:
    """Returns the windows of the text, without and with only its last tenth."""
    text = path.read_text(encoding="utf-8")
    index = {c: i for i, c in enumerate(sorted(set(text)), 2)}
    windows = torch.tensor([index[c] for c in text]).unfold(0, LENGTH + 1, LENGTH)
    cut = len(windows) * 9 // 10
    return windows[:cut], windows[cut:]


def distribute(model: nn.Module, hook: str) -> nn.Module:
    ddp = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True)
    if hook == "fp16":
        ddp.register_comm_hook(None, default_hooks.fp16_compress_hook)
    elif hook.startswith("PowerSGD"):
        state = powerSGD_hook.PowerSGDState(None, int(hook.removeprefix("PowerSGD-")), start_powerSGD_iter=10, batch_tensors_with_same_shape=True)
        ddp.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
    return ddp


def rate_factor(step: int, warmup: int, steps: int) -> float:
    return (step + 1) / warmup if step < warmup else (1 + math.cos(math.pi * (step - warmup) / (steps - warmup))) / 2


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("text", type=Path)
    for name in ("--batch", "--steps", "--warmup"):
        parser.add_argument(name, type=int, required=True)
    parser.add_argument("--lr", type=float, required=True)
    parser.add_argument("--hook", required=True, help="none, fp16 or PowerSGD-RANK")
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.manual_seed(1)
    dist.init_process_group("gloo")
    rank, world = dist.get_rank(), dist.get_world_size()
    (train, test), model = read(args.text), GPT()
    ddp = distribute(model, args.hook)
    optimizer = torch.optim.AdamW(model.parameters(), args.lr, weight_decay=0.1, fused=True)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: rate_factor(step, args.warmup, args.steps))
    began = time.perf_counter()
    order = torch.cat([torch.randperm(len(train)) for _ in range(args.steps * args.batch // len(train) + 1)])
    for batch in order.split(args.batch)[: args.steps]:
        ddp(train[batch[rank::world]]).backward()
        nn.utils.clip_grad_norm_(model.parameters(), 1.0, foreach=True)
        optimizer.step()
        optimizer.zero_grad()
        schedule.step()
    with torch.no_grad():
        loss = torch.stack([model(part) * len(part) for part in test[rank::world].split(256)]).sum() / len(test)
    dist.all_reduce(loss)
    print(json.dumps({"loss": loss.item(), "seconds": time.perf_counter() - began}))
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
