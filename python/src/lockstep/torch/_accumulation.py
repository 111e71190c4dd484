"""Gives a job the gradient of a loop that accumulates batches.

Such a loop computes one loss for each batch, and divides it by the number of batches in a full update. It does that even in the
short last update of an epoch. A job joins the batches of an update, and sums one term for each record. The two agree if each
term is multiplied by a weight:

    weight = 1 / (batches * sum of the divisors in the record's batch)

A record's divisor is 1 for a plain mean. For a masked or weighted mean, it is the record's number of labels or its class weight.
The weights depend on which records share a batch. So this process computes them for each step that it feeds to the job, and sends
them as the last column of the target.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import torch
from torch import Tensor


@dataclass(frozen=True)
class Accumulation:
    """How a loop accumulates. is_even says that all of its updates are known to be full, so that a plain mean needs no weights."""

    batch_size: int
    batches: int  # of a full update
    is_even: bool

    def loss(self, of_batch: Callable[[Sequence[Tensor]], Tensor], update: Sequence[Tensor]) -> Tensor:
        """Return the loss of an update as the loop computes it. update has the joined tensors of its batches."""
        batches = zip(*(x.split(self.batch_size) for x in update), strict=True)
        return torch.stack([of_batch([x.clone() for x in batch]) for batch in batches]).sum() / self.batches

    def weights(self, divisors: Tensor, *, is_sum: bool) -> Tensor:
        """Return the weights of an update's records, given their divisors. is_sum says that the loss of a batch divides by nothing."""
        totals = torch.cat([x.sum().expand(len(x)) for x in divisors.split(self.batch_size)])
        return 1 / (self.batches * totals.masked_fill((totals == 0) | is_sum, 1))
