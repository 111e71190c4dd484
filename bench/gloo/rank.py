"""Sums vectors over processes with Gloo, on demand, so that bench/gloo can measure it
in turn with the ring of lockstep. internal/bench/ranks.go describes the lines that it
reads and answers.
"""
import datetime
import sys
import time

import torch
import torch.distributed as dist

torch.set_num_threads(1)
rank, world, kind, *_, host = sys.stdin.readline().split()
rank, world, kind = int(rank), int(world), getattr(torch, kind)
timeout = datetime.timedelta(seconds=60)


def answer(*words):
    print(*words, flush=True)


store = dist.TCPStore(host, 0, world, True, timeout, wait_for_workers=False) if rank == 0 else None
answer(f"{host}:{store.port}" if store else "-")
master, port = sys.stdin.readline().split()[0].split(":")
if store is None:
    store = dist.TCPStore(master, int(port), world, False, timeout)
dist.init_process_group("gloo", store=store, rank=rank, world_size=world, timeout=timeout)
answer("ok")

v, together = torch.zeros(0, dtype=kind), torch.zeros(1, dtype=torch.int32)
period = torch.arange(1009, dtype=kind)


def repeated(pattern):
    return pattern.repeat(len(v) // len(pattern) + 1)[: len(v)]


for line in sys.stdin:
    order, size = line.split()
    if len(v) != int(size) // 4:
        v = torch.zeros(int(size) // 4, dtype=kind)
    if order == "check":
        v.copy_(repeated(period + rank))
    dist.all_reduce(together)  # all are there
    begin, cpu = time.perf_counter(), time.process_time()
    dist.all_reduce(v)
    took, cpu = time.perf_counter() - begin, time.process_time() - cpu
    if order == "check":
        assert torch.equal(v, repeated(period * world + world * (world - 1) // 2)), "wrong sum"
        v.zero_()
    answer(took, cpu)
dist.destroy_process_group()
