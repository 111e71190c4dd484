"""Gives later batches the form of the first ones, from which the job was made, and finds those that contradict them."""

from collections.abc import Callable, Collection
from typing import Any

import numpy as np
import torch

from lockstep._errors import InvalidJob
from lockstep.torch._feed._arrays import IGNORED, stored
from lockstep.torch._feed._layout import describe
from lockstep.torch._feed._reading import Splits
from lockstep.torch._feed._stream import records_of


class Misfit(InvalidJob):
    """The job cannot take a batch. The caller ends the job before it, and continues in another."""


class Fitting:
    """sizes are the only ones that the job computes, or empty. recheck refuses a step that does not suit data as they now are."""

    def __init__(self, data: Splits, sizes: Collection[int], recheck: Callable[[], None]) -> None:
        self._data, self._sizes = data, sizes
        self._recheck = recheck
        self._constants = data.layout.constants()
        self._dtypes = [stored(x).dtype for x in data.train.first]
        self._places = list(map(describe, data.layout.axes))

    def arrays(self, step: list[list[Any]]) -> dict[str, Any]:
        """Pad and join the pieces of a step."""
        size = records_of(step)
        if size > self._data.batch_size or (self._sizes and size not in self._sizes):
            raise Misfit(f"data: a batch has {size} records, which differs from the size of the first batches")
        for piece in step:
            self._check_shapes(piece)
        if self._constants != self._data.layout.constants():
            self._constants = self._data.layout.constants()
            self._recheck()

        train = self._data.train
        arrays = {name: self._joined(i, [piece[i] for piece in step]) for i, name in enumerate(train.files)}
        for place, (name, x) in zip(self._places, arrays.items(), strict=True):
            if x.dtype in (np.int32, np.int64) and IGNORED not in train.integers[name] and IGNORED in x:
                raise Misfit(
                    f"data: {place} has the label {IGNORED} (PyTorch's ignore_index), which did not occur in the first batches"
                )
        return arrays

    def _check_shapes(self, piece: list[Any]) -> None:
        train, narrowest = self._data.train, self._data.narrowest["train"]
        for place, x, shape, dtype in zip(self._places, piece, train.shapes, self._dtypes, strict=True):
            if (x.dtype, x.ndim) != (dtype, 1 + len(shape)):
                raise InvalidJob(
                    f"data: {place} has a different number of axes or a different dtype than in the first batch; give all "
                    "batches the same structure"
                )
            if any(have > room for have, room in zip(x.shape[1:], shape, strict=True)):
                raise Misfit(f"data: {place} has records of shape {list(x.shape[1:])}, but the first batches had at most {list(shape)}")

        if any(x.shape[1:] != train.shapes[i] and all(kept[i].shape[1:] == train.shapes[i] for kept in narrowest) for i, x in enumerate(piece)):
            rows = np.arange(self._data.sizes()[0]) % len(piece[0])  # the step may need a whole batch
            narrowest.append([torch.from_numpy(x[rows]).to(like.dtype) for x, like in zip(piece, train.first, strict=True)])
            self._recheck()  # this tensor was never padded before

    def _joined(self, i: int, parts: list[Any]) -> Any:
        shape = tuple(self._data.train.shapes[i])
        if len(parts) == 1 and parts[0].shape[1:] == shape:
            return parts[0]

        joined = np.full((sum(map(len, parts)), *shape), self._data.padding[i], parts[0].dtype)
        start = 0
        for x in parts:
            joined[start:][tuple(map(slice, x.shape))] = x
            start += len(x)
        return joined
