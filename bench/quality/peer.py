"""Times steps of DistributedDataParallel on the test bed. Standard input has peerJob of peer.go, as JSON.

The ranks are forks of this process, so they import the libraries once and share frozen weights.
They train on random records of the job's shape. Rank 0 prints a line of JSON.
"""

import ctypes
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import fp16_compress_hook
from torch.nn import functional

Json = dict[str, Any]
CLONE_NEWNET = 0x40000000
WARM_STEPS = 2  # DDP rebuilds its buckets in the second
MAX_SECONDS = 12  # no further step begins when the steady ones have taken this long
HOOKS = {"none": (None, None), "fp16": (fp16_compress_hook, None), "fp16, 2 MB buckets": (fp16_compress_hook, 2)}


class Attention(nn.Module):
    def __init__(self, width: int, heads: int, causal: bool) -> None:
        super().__init__()
        self.heads, self.causal = heads, causal
        self.qkv, self.out = nn.Linear(width, 3 * width), nn.Linear(width, width)

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(x).unflatten(2, (3, self.heads, -1)).permute(2, 0, 3, 1, 4)
        return self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=self.causal).transpose(1, 2).flatten(2))


class Positions(nn.Module):
    def __init__(self, shape: torch.Size) -> None:
        super().__init__()
        self.vectors = nn.Parameter(0.02 * torch.randn(shape))

    def forward(self, x: Tensor) -> Tensor:
        return x + self.vectors


class Add(nn.Module):
    def forward(self, a: Tensor, b: Tensor) -> Tensor:
        return a + b


def layer(kind: str, f: Json, x: Tensor, job: Json) -> nn.Module:
    """Returns a layer of a job file with the fields f, for the input x."""
    kinds: dict[str, Callable[[], nn.Module]] = {
        "add": Add,
        "attention": lambda: Attention(x.shape[-1], f.get("heads", 1), f.get("causal", False)),
        "batch_norm": lambda: nn.BatchNorm2d(x.shape[1]),
        "conv2d": lambda: nn.Conv2d(x.shape[1], f["filters"], f.get("kernel", 3), f.get("stride", 1), f.get("padding", 0), bias=f.get("bias", True)),
        "dense": lambda: nn.Linear(x.shape[-1], f.get("units", job["Classes"]), f.get("bias", True)),
        "dropout": lambda: nn.Dropout(f["rate"]),
        "embedding": lambda: nn.Embedding(job["Tokens"], f["dim"]),
        "gelu": nn.GELU,
        "global_avg_pool": lambda: nn.Sequential(nn.AdaptiveAvgPool2d(1), nn.Flatten()),
        "layer_norm": lambda: nn.LayerNorm(x.shape[-1]),
        "max_pool": lambda: nn.MaxPool2d(f.get("size", 2), f.get("stride") or None, f.get("padding", 0)),
        "positions": lambda: Positions(x.shape[1:]),
        "relu": nn.ReLU,
    }
    return kinds[kind]()


class Layers(nn.Module):
    """The layers of a job file. The first pass creates them."""

    def __init__(self, job: Json) -> None:
        super().__init__()
        self.job, self.layers = job, nn.ModuleList()
        self.forward(records(job, 2))

    def forward(self, x: Tensor) -> Tensor:
        named = {"input": x}
        for i, node in enumerate(self.job["Layers"]):
            inputs = [named[name] for name in node["From"] or []] or [x]
            if i == len(self.layers):
                self.layers.append(layer(node["Kind"], node["Fields"] or {}, inputs[0], self.job))
            x = named[node["Name"]] = self.layers[i](*inputs)
        return x


class Pretrained(nn.Module):
    """A language model with LoRA, or an encoder with a classifier."""

    def __init__(self, job: Json) -> None:
        import transformers

        super().__init__()
        name, _, revision = job["Pretrained"].partition("@")
        if job["LoRA"]:
            import peft

            base = transformers.AutoModelForCausalLM.from_pretrained(name, revision=revision, dtype=torch.float32, use_cache=False)
            self.model = peft.get_peft_model(base, peft.LoraConfig(r=job["LoRA"], target_modules="all-linear"))
        else:
            self.model = transformers.AutoModelForSequenceClassification.from_pretrained(name, revision=revision, num_labels=job["Classes"], attn_implementation="eager")
        self.model.train(job["Dropout"])

    def forward(self, x: Tensor) -> Tensor:
        return self.model(x).logits


def network(job: Json) -> nn.Module:
    if not job["Pretrained"]:
        return Layers(job)
    if job["Tokens"]:
        return Pretrained(job)

    import timm

    return timm.create_model("hf-hub:" + job["Pretrained"], pretrained=True, num_classes=job["Classes"])


def records(job: Json, count: int) -> Tensor:
    shape = (count, *job["Shape"])
    return torch.randint(job["Tokens"], shape) if job["Tokens"] else torch.randn(shape).to(memory_format=torch.channels_last)


def enter(machine: Json) -> None:
    """Moves this process to a machine of the test bed."""
    with open(f"/run/netns/{machine['Namespace']}") as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns")
    Path(machine["Procs"]).write_text(str(os.getpid()))


def proceed(rank: int, job: Json, seconds: list[float]) -> bool:
    """Tells all ranks whether another step follows. After those that warm up, it waits until the test bed is slowed."""
    if rank == 0 and len(seconds) == WARM_STEPS:
        warm = Path(job["Warm"])
        warm.touch()
        while warm.exists():
            time.sleep(0.05)
    more = torch.tensor([int(rank == 0 and len(seconds) < WARM_STEPS + job["Steps"] and sum(seconds[WARM_STEPS:]) < MAX_SECONDS)])
    if len(job["Ranks"]) > 1:
        torch.distributed.all_reduce(more)
    return bool(more)


def train(rank: int, job: Json, model: nn.Module) -> None:
    world, (hook, bucket) = len(job["Ranks"]), HOOKS[job["Hook"]]
    trained, clip = [p for p in model.parameters() if p.requires_grad], (job["Optimizer"]["Fields"] or {}).get("clip_norm")
    optimizer = torch.optim.SGD(trained, 1e-3, 0.9, fused=True) if job["Optimizer"]["Kind"] == "sgd" else torch.optim.AdamW(trained, 1e-4, fused=True)
    enter(job["Ranks"][rank])
    if world > 1:
        torch.distributed.init_process_group("gloo", init_method=f"file://{job['Store']}", rank=rank, world_size=world)
        model = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True, broadcast_buffers=False, init_sync=False, bucket_cap_mb=bucket)
        if hook:
            model.register_comm_hook(None, hook)
    seconds: list[float] = []
    while proceed(rank, job, seconds):
        x = records(job, len(range(rank, job["Batch"], world)))
        began = time.perf_counter()
        logits = model(x).flatten(0, -2)
        functional.cross_entropy(logits, torch.randint(logits.shape[1], (len(logits),))).backward()
        if clip:
            nn.utils.clip_grad_norm_(trained, clip, foreach=True)
        optimizer.step()
        optimizer.zero_grad()
        seconds.append(time.perf_counter() - began)
    if rank == 0:
        print(json.dumps({"version": torch.__version__, "seconds": seconds[WARM_STEPS:]}), flush=True)
    if world > 1:
        torch.distributed.barrier()
    os._exit(0)  # shutting the interpreter down takes long under a quota


def main() -> None:
    job = json.load(sys.stdin)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    model = network(job)
    if not job["Tokens"]:
        model.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    trained = sum(p.numel() for p in model.parameters() if p.requires_grad)
    if abs(trained / job["Trained"] - 1) > 0.01:
        sys.exit(f"the model trains {trained} parameters, and that of lockstep {job['Trained']}")
    torch.optim.AdamW([nn.Parameter(torch.zeros(1))]).step()  # imports what optimizers need
    torch.multiprocessing.start_processes(train, (job, model), len(job["Ranks"]), start_method="fork")
    os._exit(0)


if __name__ == "__main__":
    main()
