"""Refuses what neither a captured graph nor the comparison of one batch would reliably show."""

import math
from collections.abc import Mapping, Sequence
from itertools import pairwise

import torch
from torch import Tensor, nn

from lockstep._errors import InvalidJob
from lockstep.torch._capture._export import HOOK, Step
from lockstep.torch._compare._reference import forward, restored
from lockstep.torch._private import BatchNorm, InstanceNorm, has_hooks


def check_tensors(tensors: Mapping[str, Tensor]) -> None:
    spans = []
    for name, tensor in tensors.items():
        if nn.parameter.is_lazy(tensor):
            raise InvalidJob(f"{name} has no shape yet, because it is lazy; call the module once before fit")
        if tensor.device.type != "cpu" or (isinstance(tensor, nn.Parameter) and tensor.dtype != torch.float32):
            raise InvalidJob(f"{name} is {tensor.dtype} on {tensor.device}, but fit needs float32 on the CPU; call module.cpu().float() first")
        if has_hooks(tensor):
            raise InvalidJob(f"{name} has {HOOK}")
        if isinstance(tensor, nn.Parameter) and tensor.numel():
            extent = 1 + sum((length - 1) * stride for length, stride in zip(tensor.shape, tensor.stride(), strict=True))
            spans.append((tensor.data_ptr(), tensor.data_ptr() + extent * tensor.element_size(), name))
    for (_, end, first), (start, _, second) in pairwise(sorted(spans)):
        if start < end:
            raise InvalidJob(
                f"{first} and {second} are two parameters in the same memory, which is not supported. To tie the weights, use "
                "one parameter in both places, as in b.weight = a.weight or F.linear(x, a.weight.T)"
            )


def check_modules(step: Step) -> None:
    for path, m in step.named_modules():
        if has_hooks(m):
            raise InvalidJob(f"{path} has {HOOK}")
        if isinstance(m, InstanceNorm) and m.track_running_stats:
            raise InvalidJob(f"{path} is an instance norm with running statistics, which is not supported; remove track_running_stats")
        if isinstance(m, BatchNorm) and m.momentum is None and m.training and m.track_running_stats:
            raise InvalidJob(
                f"{path} has momentum=None, but lockstep supports only an exponential moving average of its statistics; give it "
                "a momentum, such as 0.1"
            )


def check_order(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
    """Refuse a loss that depends on the order of the records in a batch, which workers gather lane by lane."""
    rest, losses = range(2, len(batch[0])), []
    for order in ([0, 1, *rest], [1, 0, *rest], [1, *rest, 0]):  # a swap and a rotation generate all orders
        with restored(tensors):
            losses.append(forward(step, [x[order] for x in batch]).item())
    if not math.isclose(min(losses), max(losses), rel_tol=1e-4, abs_tol=1e-6):
        raise InvalidJob(
            "the loss depends on the order of the records within a batch, but a job does not preserve that order. Put samples "
            "that belong together, such as two views of an image or consecutive time steps, into one record"
        )
