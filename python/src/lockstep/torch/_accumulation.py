"""Gives a job the gradient of a loop that accumulates batches.

Such a loop computes one loss for each batch, and divides it by the number of batches in a full update. Lightning does that even in
the short last update of an epoch. A job joins the batches of an update, and sums one term for each record. The two agree if each
term is multiplied by a weight:

    weight = 1 / (batches * sum of the divisors in the record's batch)

A record's divisor is 1 for a plain mean. For a masked or weighted mean, it is the record's number of labels or its class weight.
The weights depend on which records share a batch. So this process computes them for each step that it feeds to the job, and sends
them as the last columns of the target. A loss that adds several means has one column for each.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import ClassVar

import torch
from torch import Tensor

from lockstep._errors import InvalidJob


class NeedsFeeding(InvalidJob):
    """The loss needs weights, but the data were written without them. The caller starts again with always_feeds, if it still can."""


@dataclass(frozen=True)
class Accumulation:
    """How Lightning accumulates. is_even says that all of its updates are known to be full, so that a plain mean needs no weights."""

    batch_size: int
    batches: int  # of a full update
    is_even: bool
    remedy: str  # tells the user how to do without accumulation
    always_feeds: bool = True  # otherwise fixed data are written once, unless the loss turns out to need weights
    is_summed: ClassVar[bool] = True  # otherwise the job takes the mean of the weighted terms, and so reports the loss of the update

    def needs_weights(self, *, is_mean: bool, ignores_labels: bool) -> bool:
        """Report whether the loss of the joined batches may differ from that of the update. is_mean says that it is a plain mean."""
        return not (self.is_even and is_mean)

    def divisor(self, batches: int) -> float:
        """Return what divides the loss of each batch in an update that has some batches."""
        return self.batches

    def check(self, *, normalizes_batch: bool, mixes_records: bool) -> None:
        """Refuse a network in which the records of an accumulated batch affect each other. A job would mix the whole update."""
        if normalizes_batch:
            raise InvalidJob(
                "batch normalization is not supported with gradient accumulation, because the Trainer normalizes each batch on "
                f"its own, but a job would normalize all accumulated batches together; {self.remedy}"
            )
        if mixes_records:
            raise InvalidJob(
                "gradient accumulation is not supported with this loss, because it does not just add means or sums over the "
                "records. An example is a Dice loss. The Trainer computes the loss for each batch, but a job would compute it "
                f"for all accumulated batches together; {self.remedy}"
            )

    def loss(self, of_batch: Callable[[Sequence[Tensor]], Tensor], update: Sequence[Tensor]) -> Tensor:
        """Return the loss of an update as the loop computes it. update has the joined tensors of its batches."""
        batches = zip(*(x.split(self.batch_size) for x in update), strict=True)
        losses = [of_batch([x.clone() for x in batch]) for batch in batches]
        return torch.stack(losses).sum() / self.divisor(len(losses))

    def weights(self, divisors: Tensor, *, is_sum: bool) -> Tensor:
        """Return the weights of an update's records, given their divisors. is_sum says that the loss of a batch divides by nothing."""
        batches = divisors.split(self.batch_size)
        totals = torch.cat([x.sum().expand(len(x)) for x in batches])
        scale = 1 if self.is_summed else len(divisors)
        return scale / (self.divisor(len(batches)) * totals.masked_fill((totals == 0) | is_sum, 1))
