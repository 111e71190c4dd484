"""Computes in PyTorch what the job must reproduce: the loss, the gradients and the buffers of one batch, without randomness."""

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep.torch._capture._export import Step
from lockstep.torch._lower._operators import is_random, name_of
from lockstep.torch._lower.rules._noise import integer_range
from lockstep.torch._private import OpOverload, TorchDispatchMode


@dataclass
class Reference:
    loss: float
    tensors: dict[str, Tensor]  # the gradients of the parameters that have one, and the buffers after the step


class WithoutRandomness(TorchDispatchMode):
    """Replaces random numbers by the values that the job's layers have in inference. level is that of uniform numbers.

    In inference, normal noise is replaced by its mean, and randint returns the middle of its range.
    """

    def __init__(self, level: float) -> None:
        super().__init__()
        self._level = level

    def __torch_dispatch__(
        self, operator: OpOverload, _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        name, (a, b) = name_of(operator).removesuffix("_").removesuffix("_like"), (*args[1:], None, None)[:2]
        p = a if a is not None else args[0].clone() if name_of(operator) == "bernoulli" else 0.5
        result = operator(*args, **options or {})
        if not is_random(operator):
            return result
        if name == "bernoulli":
            return result.copy_(p > self._level) if isinstance(p, Tensor) else result.fill_(p)
        if name in ("randint", "random") and (choices := integer_range(args)):
            return result.fill_(choices[int(len(choices) * self._level)])
        if name == "exponential":
            return result.fill_(math.log(2) / (a or 1))
        if name in ("rand", "uniform"):
            return result.fill_((a or 0) * (1 - self._level) + (1 if b is None else b) * self._level)
        return result.fill_(a or 0) if name in ("randn", "normal") and not isinstance(a, Tensor) else result


@contextmanager
def restored(tensors: Mapping[str, Tensor]) -> Iterator[None]:
    """Undo all changes of some tensors, and of PyTorch's random generator."""
    saved = {name: tensor.detach().clone() for name, tensor in tensors.items()}
    try:
        with torch.random.fork_rng(devices=[]):
            yield
    finally:
        for name, tensor in tensors.items():
            if tensor.layout != torch.strided or not tensor.equal(saved[name]):  # writing would copy the pages of a mapped file
                tensor.detach().copy_(saved[name])


def forward(step: Step, batch: Sequence[Tensor], level: float = 0.5) -> Tensor:
    """Return the loss."""
    with torch.enable_grad(), WithoutRandomness(level):
        loss = step(*(x.clone() for x in batch))
    if not isinstance(loss, Tensor) or loss.numel() != 1:
        raise InvalidJob("the loss must return one number, a mean or a sum over the batch")
    if not loss.requires_grad:
        raise InvalidJob("the loss depends on no parameter that requires a gradient")
    return loss


def reference(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], level: float = 0.5) -> Reference:
    """Run one step, and leave the module as it was."""
    parameters = {name: tensor for name, tensor in tensors.items() if tensor.requires_grad}
    buffers = {name: tensor for name, tensor in tensors.items() if not isinstance(tensor, torch.nn.Parameter)}
    with restored(buffers):
        loss = forward(step, batch, level)
        after = {name: tensor.clone() for name, tensor in buffers.items()}
        with WithoutRandomness(level):  # a checkpointed block runs again
            gradients = torch.autograd.grad(loss, list(parameters.values()), allow_unused=True)
    found = {name: gradient.to_dense() for name, gradient in zip(parameters, gradients, strict=True) if gradient is not None}
    return Reference(loss.item(), found | after)
