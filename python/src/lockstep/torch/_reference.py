"""Computes in PyTorch what the job must reproduce: the loss, the gradients and the buffers of one batch, without randomness."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor
from torch._ops import OpOverload
from torch.utils._python_dispatch import TorchDispatchMode

from lockstep._errors import InvalidJob
from lockstep.torch._capture import Step
from lockstep.torch._data import random_state
from lockstep.torch._operators import is_random, name_of


@dataclass
class Reference:
    loss: float
    tensors: dict[str, Tensor]  # the gradients of the parameters that have one, and the buffers after the step


class _WithoutRandomness(TorchDispatchMode):
    """Replaces random numbers by the values that the job's layers have in inference."""

    def __torch_dispatch__(
        self, operator: OpOverload, _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        name, (a, b) = name_of(operator).removesuffix("_").removesuffix("_like"), (*args[1:], None, None)[:2]
        p = args[0].clone() if name == "bernoulli" and a is None else a
        result = operator(*args, **options or {})
        if not is_random(operator):
            return result
        if name == "bernoulli":
            return result.copy_(p > 0.5) if isinstance(p, Tensor) else result.fill_(p)
        if name in ("rand", "uniform"):
            return result.fill_(((a or 0) + (1 if b is None else b)) / 2)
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
            tensor.detach().copy_(saved[name])


def reference(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> Reference:
    """Run one step, and leave the module as it was."""
    parameters = {name: tensor for name, tensor in tensors.items() if tensor.requires_grad}
    buffers = {name: tensor for name, tensor in tensors.items() if not isinstance(tensor, torch.nn.Parameter)}
    with restored(buffers), torch.enable_grad(), _WithoutRandomness():
        loss = step(*(x.clone() for x in batch))
        if not isinstance(loss, Tensor) or loss.numel() != 1:
            raise InvalidJob("the loss must return one number, a mean or a sum over the batch")
        if not loss.requires_grad or not parameters:
            raise InvalidJob("the loss depends on no parameter that requires a gradient")
        gradients = torch.autograd.grad(loss, list(parameters.values()), allow_unused=True)
        found = {name: gradient.to_dense() for name, gradient in zip(parameters, gradients, strict=True) if gradient is not None}
        return Reference(loss.item(), found | {name: tensor.clone() for name, tensor in buffers.items()})


def check_stateless(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
    """Refuse a module that changes in Python from step to step, which a captured graph cannot. It must have run before."""

    def numbers() -> dict[str, object]:
        return {
            f"{path}.{name}": value
            for path, m in step.named_modules()
            for name, value in vars(m).items()
            if isinstance(value, int | float)
        }

    before, state = numbers(), random_state()
    reference(step, batch, tensors)
    if changed := [name for name, value in numbers().items() if repr(before.get(name)) != repr(value)]:
        raise InvalidJob(
            f"the forward pass changes {changed[0]}, but workers run no Python, so it would keep one value; remove that"
        )
    if state != random_state():
        raise InvalidJob(
            "the forward pass or the loss draws from random or numpy.random, which workers cannot do; use torch.rand for each record"
        )
