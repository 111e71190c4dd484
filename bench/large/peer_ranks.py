"""Makes the peer one rank of a DistributedDataParallel job, with the Gloo backend."""

import argparse
from collections.abc import Iterator
from contextlib import contextmanager

import torch
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import fp16_compress_hook

# Each way to send the gradients has a communication hook, and a bucket size in MB. None is PyTorch's default.
HOOKS = {"float32": (None, None), "float16": (fp16_compress_hook, None), "float16, 2 MB buckets": (fp16_compress_hook, 2)}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--ranks", type=int, default=1, help="the number of processes, each of which gets an equal part of a batch")
    parser.add_argument("--rank", type=int, default=0)
    parser.add_argument("--store", help="a file that does not exist yet, through which the ranks find each other")
    parser.add_argument("--gradients", choices=HOOKS, default="float32")


@contextmanager
def joined(model: nn.Module, args: argparse.Namespace) -> Iterator[nn.Module]:
    """Yields the model, wrapped so that its backward pass all-reduces the gradients if there are several ranks."""
    if args.ranks == 1:
        yield model
        return

    hook, bucket = HOOKS[args.gradients]
    torch.distributed.init_process_group("gloo", init_method=f"file://{args.store}", rank=args.rank, world_size=args.ranks)
    try:
        # All ranks have loaded the same weights, and batch normalization keeps its statistics within a rank.
        parallel = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True, broadcast_buffers=False, init_sync=False, bucket_cap_mb=bucket)
        if hook:
            parallel.register_comm_hook(None, hook)
        yield parallel
        torch.distributed.barrier()
    finally:
        torch.distributed.destroy_process_group()
