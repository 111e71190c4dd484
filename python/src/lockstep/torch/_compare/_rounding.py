"""Repeats a step in PyTorch with other rounding errors. How far its results move shows what rounding can explain."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._capture._export import Step
from lockstep.torch._compare._reference import Reference, reference, restored
from lockstep.torch._lower._operators import name_of
from lockstep.torch._private import OpOverload, TorchDispatchMode, tree_leaves, tree_map_only

_NUDGE = 3e-6  # a relative change of the weights that has more effect than rounding
_PARTIAL_SUMS = 16  # of a row, in lockstep's kernels
_LONG_PRODUCT = 16384  # terms in each sum; more than most hidden layers have, and fewer than a vocabulary
_PRODUCTS_AND_SUMS = ("mm", "addmm", "bmm", "sum", "mean", "_softmax_backward_data", "_log_softmax_backward_data")


def variants(
    step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str], level: float = 0.5
) -> Iterator[Reference]:
    """Yield steps that differ from the reference only by rounding. Each is computed when it is needed."""
    with _OtherSums():
        summed = reference(step, batch, tensors, level)
    yield summed

    del summed
    for sign in (1, -1):  # rounding can flip a ReLU or a maximum, and deep networks amplify it
        yield nudged(step, batch, tensors, trained, sign, level)


def nudged(
    step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str], sign: int, level: float = 0.5
) -> Reference:
    """Return the step after a change of the last digits of some weights."""
    generator = torch.Generator().manual_seed(0)
    with restored({name: tensors[name] for name in trained}):
        for name in trained:
            tensors[name].detach().mul_(torch.randn(tensors[name].shape, generator=generator).mul_(sign * _NUDGE).add_(1))
        return reference(step, batch, tensors, level)


class _OtherSums(TorchDispatchMode):
    """Sums the denominator of a softmax and long matrix products as lockstep does, and other sums in float64, one operator at a time.

    A partial sum that holds a probable token loses the thousands of improbable ones that follow. That error depends on the
    order of summation, and hardly on the last digits of the weights.
    """

    def __torch_dispatch__(
        self, operator: OpOverload, _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        name, options = name_of(operator), options or {}
        if name in ("_softmax", "_log_softmax") and args[0].dim() and args[0].numel():
            x, axis = args[:2]
            shifted = x - x.amax(axis, keepdim=True)
            total = _sum(shifted.exp(), axis)
            return shifted.exp() / total if name == "_softmax" else shifted - total.log()

        if name in ("logsumexp", "sum") and args[0].is_floating_point() and args[0].dim() and args[1:] and len(args[1] or ()) == 1:
            x, (axis,), result = *args[:2], operator(*args, **options)
            if name == "sum":
                return result.copy_(_sum(x, axis).view_as(result))
            largest = x.amax(axis, keepdim=True).nan_to_num(0, 0, 0)
            return result.copy_((largest + _sum((x - largest).exp(), axis).log()).view_as(result))

        single = all(x.dtype == torch.float32 for x in tree_leaves(args) if isinstance(x, Tensor))
        if name == "mm" and single and not options and args[0].shape[1] >= _LONG_PRODUCT:
            return _product(*args)
        if name in _PRODUCTS_AND_SUMS and single and not options:
            return operator(*tree_map_only(Tensor, Tensor.double, args)).float()
        return operator(*args, **options)


def _product(a: Tensor, b: Tensor) -> Tensor:
    """Add the terms one by one. PyTorch adds them in blocks, which keeps more of the small ones."""
    result = torch.zeros(len(a), b.shape[1])
    for column, row in zip(a.T[..., None], b, strict=True):
        result.addcmul_(column, row)
    return result


def _sum(x: Tensor, axis: int) -> Tensor:
    rows = functional.pad(x.movedim(axis, -1).float(), [0, -x.shape[axis] % _PARTIAL_SUMS])
    sums = torch.zeros(*rows.shape[:-1], _PARTIAL_SUMS)
    for start in range(0, rows.shape[-1], _PARTIAL_SUMS):
        sums += rows[..., start : start + _PARTIAL_SUMS]
    return sums.sum(-1, keepdim=True).movedim(-1, axis).to(x.dtype)
