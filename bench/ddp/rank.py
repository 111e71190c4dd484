"""Trains a network of `lockstep bench scale` as one worker of PyTorch's
DistributedDataParallel, so that bench/ddp can measure both in alternation.
internal/bench/scalerank.go describes the lines that it reads and answers.
"""
import datetime
import pathlib
import statistics
import sys
import time

import torch
import torch.distributed as dist
from torch.nn import functional as F
from torch.nn.parallel import DistributedDataParallel

sys.path.append(str(pathlib.Path(__file__).parent.parent / "torch"))
from networks import MODELS

torch.set_num_threads(1)
torch.manual_seed(1)
rank, world, name = sys.stdin.readline().split()[:3]
rank, world = int(rank), int(world)
timeout = datetime.timedelta(minutes=5)


def answer(*words):
    print(*words, flush=True)


def trainer(compiled):
    """Returns a function that trains some steps."""
    net, x, target = MODELS[name]()
    if world > 1:
        net = DistributedDataParallel(net)
    if compiled:
        net = torch.compile(net)
    optimizer = torch.optim.SGD(net.parameters(), lr=0.01, momentum=0.9)

    def train(steps):
        for _ in range(steps):
            optimizer.zero_grad(set_to_none=True)
            F.cross_entropy(net(x).flatten(0, -2), target.flatten()).backward()
            optimizer.step()

    train(5)
    return train


def slowest(train, steps=4):
    """Returns the time of the slowest rank."""
    dist.barrier()
    begin = time.perf_counter()
    train(steps)
    took = torch.tensor(time.perf_counter() - begin)
    dist.all_reduce(took, dist.ReduceOp.MAX)
    return took.item()


store = dist.TCPStore("127.0.0.1", 0, world, True, timeout, wait_for_workers=False) if rank == 0 else None
answer(store.port if store else "-")
port = int(sys.stdin.readline().split()[0])
if store is None:
    store = dist.TCPStore("127.0.0.1", port, world, False, timeout)
dist.init_process_group("gloo", store=store, rank=rank, world_size=world, timeout=timeout)
eager, compiled = trainer(False), trainer(True)
train = compiled if statistics.median(slowest(compiled) / slowest(eager) for _ in range(9)) < 1 else eager
answer("ok")

for line in sys.stdin:
    steps = int(line.split()[1])
    dist.barrier()
    begin, cpu = time.perf_counter(), time.process_time()
    train(steps)
    answer(time.perf_counter() - begin, time.process_time() - cpu, 0, 0, 0)
dist.destroy_process_group()
