"""Chooses the records of the comparison.

A large model of tokens gets a few records of its narrowest batch. PyTorch computes them as the loader gave them, and the job with all its
padding, so one comparison checks both the layers and the padding.
"""

from collections.abc import Mapping, Sequence

import torch
from torch import Tensor

from lockstep.torch._feed._collation import padded
from lockstep.torch._feed._reading import Splits

_RECORDS = 8
_MAX_WORK = 10**10  # weights times tokens; about a second for a step
_EXTRA = 8  # positions of padding that show whether a step reads it


class Sampler:
    """count is the number of records to compare, and full_count the number for a loss that relates them to each other."""

    def __init__(self, data: Splits, tensors: Mapping[str, Tensor], batch_size: int) -> None:
        self._data = data
        self._narrow: list[Tensor] = []
        self.count = self.full_count = max(2, min(batch_size, _RECORDS))

        affordable = _MAX_WORK // max(1, sum(x.numel() for x in tensors.values()))  # tokens
        if self.count * _tokens(data.train.first) <= affordable:
            return

        batches = [batch for batch in data.narrowest.get("train", ()) if self.short(batch)]
        self._narrow = min(batches, key=_tokens, default=[])
        if not any(name.endswith("running_mean") for name in tensors):  # a batch norm of two records gives only their order
            self.count = max(2, min(self.count, affordable // _tokens(self._narrow or data.train.first)))

    def records(self, count: int) -> list[Tensor]:
        """Return records for PyTorch."""
        if not self._narrow:
            return self._data.train.sample(count)
        order = self.longest_first(self._narrow)
        picked = order[torch.linspace(0, len(order) - 1, count).round().long()]
        return [x[picked].cpu() for x in self._narrow]

    def in_job(self, records: Sequence[Tensor]) -> list[Tensor]:
        """Return records with the padding that they have in the job."""
        if not self.short(records):
            return list(records)
        return list(map(padded, records, self._data.train.shapes, self._data.padding, strict=True))

    def widened(self, records: Sequence[Tensor]) -> list[Tensor]:
        """Like in_job, with only a little of the padding if the comparison has the rest."""
        full = self.in_job(records)
        if not self._narrow:
            return full
        return [wide[tuple(slice(n + _EXTRA) for n in x.shape)].contiguous() for x, wide in zip(records, full, strict=True)]

    def shows_padding(self) -> bool:
        """Report whether the records have more and less padding, and get further padding, in each tensor that the job pads."""
        ragged = {i for kept in self._data.narrowest.values() for batch in kept for i in self.short(batch)}
        records = self.records(self.count)
        return all(i in self.short(records) and len(self._filled(records, i).unique()) > 1 for i in ragged)

    def short(self, batch: Sequence[Tensor]) -> list[int]:
        """Return the places of the tensors that the job pads."""
        return [i for i, x in enumerate(batch) if x.shape[1:] != self._data.train.shapes[i]]

    def longest_first(self, batch: Sequence[Tensor]) -> Tensor:
        """Return an order of the records of a short batch. The longest matters most, because it has no padding at all."""
        return torch.stack([self._filled(batch, i) for i in self.short(batch)]).sum(0).argsort(descending=True, stable=True)

    def _filled(self, batch: Sequence[Tensor], i: int) -> Tensor:
        return (batch[i] != self._data.padding[i]).flatten(1).sum(1)


def _tokens(batch: Sequence[Tensor]) -> int:
    """Return the length of the longest sequence of ids in a record, at least 1."""
    return max([1, *(x.shape[1] for x in batch if x.dim() == 2 and x.dtype in (torch.int32, torch.int64))])
