"""Tells rounding errors from mistakes, by repeating a step with other rounding errors.

How far PyTorch's own results move shows what rounding can explain. That misses a ReLU or a maximum that only the job has flipped,
which can change a gradient by several percent. Such a flip is an accident of the exact weights, whereas a mistake stays the same
when the weights move a little. So a difference counts only as far as it repeats.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._capture._export import Step
from lockstep.torch._compare._reference import Reference, reference, restored
from lockstep.torch._lower._operators import name_of
from lockstep.torch._private import OpOverload, TorchDispatchMode, tree_leaves, tree_map_only

# Computes a step in both ways with the present weights, and returns the differences of the tensors by name.
Deviations = Callable[[], Iterable[tuple[str, Tensor]]]

_NUDGE = 3e-6  # a relative change of the weights that has more effect than rounding
_MOVE = 1e-3  # a relative change after which other activations are near 0, but the gradients are still alike
_REPEATS = 8  # what this many independent errors have in common is about 2 % of their size
_PARTIAL_SUMS = 16  # of a row, in lockstep's kernels
_LONG_PRODUCT = 16384  # terms in each sum; more than most hidden layers have, and fewer than a vocabulary
_PRODUCTS_AND_SUMS = ("mm", "addmm", "bmm", "sum", "mean", "_softmax_backward_data", "_log_softmax_backward_data")


def variants(
    step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str], level: float = 0.5
) -> Iterator[Iterable[tuple[Reference, float]]]:
    """Yield groups of steps that differ from the reference only by rounding, each with a factor for its distance.

    Each is computed when it is needed. Rounding explains the smallest distance within a group, because a ReLU that a nudge happens
    to flip must not make room for a mistake. A ResNet flips some in both directions. A smaller nudge rarely does, whereas the errors
    that a deep network amplifies shrink only in proportion.
    """
    with _OtherSums():
        summed = reference(step, batch, tensors, level)
    yield [(summed, 1)]

    del summed
    yield ((nudged(step, batch, tensors, trained, size, level), 1 / abs(size)) for size in (1, -1, 0.1, -0.1))


def nudged(
    step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str], size: float, level: float = 0.5
) -> Reference:
    """Return the step after a change of the last digits of some weights, by size times _NUDGE."""
    with _moved(tensors, trained, size * _NUDGE, seed=0):
        return reference(step, batch, tensors, level)


def repeating(deviations: Deviations, limits: Mapping[str, float], tensors: Mapping[str, Tensor], trained: Sequence[str]) -> list[str]:
    """Return the names in limits whose deviations repeat at nearby weights, with a norm above their limit."""
    wrong, common = list(limits), dict[str, Tensor]()
    for seed in range(1, _REPEATS + 1):
        with _moved(tensors, trained, _MOVE, seed):
            for name, deviation in deviations():
                if name in wrong:  # each element keeps its smallest deviation, or becomes 0 if the signs differ
                    earlier = common.get(name, deviation)
                    common[name] = deviation.clamp(earlier.clamp(max=0), earlier.clamp(min=0))

        wrong = [name for name in wrong if not (name in common and common[name].norm() <= limits[name])]
        if not wrong:
            break
    return wrong


@contextmanager
def _moved(tensors: Mapping[str, Tensor], trained: Sequence[str], amount: float, seed: int) -> Iterator[None]:
    """For a while, change the trained weights at random by a relative amount."""
    generator = torch.Generator().manual_seed(seed)
    with restored({name: tensors[name] for name in trained}):
        for name in trained:
            tensors[name].detach().mul_(torch.randn(tensors[name].shape, generator=generator).mul_(amount).add_(1))
        yield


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
