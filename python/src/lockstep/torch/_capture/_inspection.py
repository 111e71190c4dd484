"""Refuses what neither a captured graph nor the comparison of one batch would reliably show."""

import inspect
import math
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

import torch
from torch import Tensor, nn

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._export import HOOK, Step
from lockstep.torch._capture._variables import reachable, references
from lockstep.torch._compare._reference import forward, restored
from lockstep.torch._feed._seeds import random_state
from lockstep.torch._private import BatchNorm, InstanceNorm, has_hooks


def check_tensors(tensors: Mapping[str, Tensor]) -> None:
    spans = []
    for name, tensor in tensors.items():
        if nn.parameter.is_lazy(tensor):
            raise InvalidJob(f"{name} has no shape yet; call the module once before")
        if tensor.device.type != "cpu" or (isinstance(tensor, nn.Parameter) and tensor.dtype != torch.float32):
            raise InvalidJob(f"{name} is {tensor.dtype} on {tensor.device}; call module.cpu().float() first")
        if has_hooks(tensor):
            raise InvalidJob(f"{name} has {HOOK}")
        if isinstance(tensor, nn.Parameter) and tensor.numel():
            extent = 1 + sum((length - 1) * stride for length, stride in zip(tensor.shape, tensor.stride(), strict=True))
            spans.append((tensor.data_ptr(), tensor.data_ptr() + extent * tensor.element_size(), name))
    for (_, end, first), (start, _, second) in pairwise(sorted(spans)):
        if start < end:
            raise InvalidJob(
                f"{first} and {second} are two parameters in the same memory; to tie them, use one parameter in both places, "
                "as in b.weight = a.weight or F.linear(x, a.weight.T)"
            )


def check_modules(step: Step) -> None:
    for path, m in step.named_modules():
        if has_hooks(m):
            raise InvalidJob(f"{path} has {HOOK}")
        if isinstance(m, InstanceNorm) and m.track_running_stats:
            raise InvalidJob(f"{path} is an instance norm with running statistics; remove track_running_stats")
        if isinstance(m, BatchNorm) and m.momentum is None and m.training and m.track_running_stats:
            raise InvalidJob(f"{path} has momentum=None, but jobs keep a moving average; give it a momentum, such as 0.1")


def check_order(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
    """Refuse a loss that depends on the order of the records in a batch, which workers gather lane by lane."""
    rest, losses = range(2, len(batch[0])), []
    for order in ([0, 1, *rest], [1, 0, *rest], [1, *rest, 0]):  # a swap and a rotation generate all orders
        with restored(tensors):
            losses.append(forward(step, [x[order] for x in batch]).item())
    if not math.isclose(min(losses), max(losses), rel_tol=1e-4, abs_tol=1e-6):
        raise InvalidJob(
            "the loss depends on the order of the records within a batch, which a job does not keep; "
            "put what belongs together, such as two views or neighbors in time, into one record"
        )


def _reachable_numbers(function: object) -> Iterator[tuple[str, str]]:
    """Yield the names and the values of the Python numbers that a function may read, and the lengths of its containers."""
    for name, x in reachable(function):
        if isinstance(x, int | float):
            yield name, repr(x)
        elif isinstance(x, list | dict | set | deque):
            yield name, repr(len(x))


def _identifier(path: str) -> str:
    """Return a variable, or the last attribute of a path with its dot."""
    return "".join(path.rpartition(".")[1:])


def check_stateless(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
    """Refuse a module or a loss that changes in Python from call to call. Their first call may fill caches."""
    function = getattr(step, "function", step.loss)

    def numbers() -> dict[str, str]:
        owners = [*step.named_modules(), ("loss" if function is step.loss else "step", getattr(function, "__self__", function))]
        found = [(f"{path}.{name}", x) for path, owner in owners for name, x in getattr(owner, "__dict__", {}).items()]
        if inspect.isfunction(function) and function is not step.loss:
            found += references(function, "step").items()
        return {name: repr(x) for name, x in found if isinstance(x, int | float)}

    def loss() -> str:
        with restored(tensors):
            return repr(forward(step, batch).item())

    first, before, further, state, second = loss(), numbers(), set(_reachable_numbers(function)), random_state(), loss()
    changed = [name for name, value in numbers().items() if before.get(name) != value]
    if read := [name for name in changed if step.metrics.source.names_reach_loss({_identifier(name)})]:
        raise InvalidJob(f"each call changes {read[0]}, but workers run no Python, so it would keep one value; remove that")
    if state != random_state():
        raise InvalidJob("the module or the loss draws from random or numpy.random, which workers cannot do; use torch.rand")
    if first != second:
        raise InvalidJob(
            f"two calls with the same records and without dropout give the losses {first} and {second}, so the module or the loss "
            "keeps state, or draws other random numbers than those of torch.rand, randn, randint and bernoulli; "
            "workers can do neither"
        )
    changed += [name for name, _ in further.symmetric_difference(_reachable_numbers(function))]
    if changed:  # these may serve only for logging
        warn(f"each call changes {min(changed)}, but workers run no Python, so only the trial calls of fit do; in the job it keeps one value")
