"""Finds where the padding of each record begins. That is a guess from the data, which the comparison must confirm."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

import numpy as np

from lockstep.torch._feed._arrays import Arrays

_MIN_POSITIONS = 16
_MAX_FILL = 0.8  # with less padding, the copies cost about what they save
_CHUNK_BYTES = 1 << 26
_SAMPLE = 256  # records that show the values of the padding


class Lengths:
    """Arrays whose first axes are equally long share a length: behind it, each holds only its padding value."""

    def __init__(self, data: Arrays) -> None:
        self._integers = set(data.integers)
        self._groups: dict[int, dict[str, Any]] = {}  # the padding value, by the number of positions and by array
        for name, shape in zip(data.files, data.shapes, strict=True):
            if len(shape) in (1, 2) and shape[0] >= _MIN_POSITIONS and all(shape):
                values, counts = np.unique(data[name][:: max(1, data.records // _SAMPLE), -1], return_counts=True)
                self._groups.setdefault(shape[0], {})[name] = values[counts.argmax()]
        lengths = {steps: self._of(_mapped(data), steps) for steps in self._groups}
        worth = [steps for steps, own in lengths.items() if own.mean() <= _MAX_FILL * steps]
        data.shortest = [int(lengths[steps].argmin()) for steps in worth]
        shifted = {steps - 1: steps for steps in worth if steps - 1 not in lengths}  # a decoder reads x[:, :-1]
        self._sources = {steps: steps for steps in worth} | shifted
        self.names = {steps: f"length{i + 1 if i else ''}" for i, steps in enumerate(self._sources)}
        """The input with the lengths, for each number of positions that is worth packing."""

    def write(self, data: Arrays, inputs: Collection[str]) -> None:
        """Add those of the lengths to a split that are among the inputs."""
        for name, lengths in self.arrays(_mapped(data), inputs).items():
            np.save(data.folder / f"{name}.npy", lengths)

    def arrays(self, data: Mapping[str, Any], inputs: Collection[str]) -> dict[str, Any]:
        """Return those of the lengths of some records that are among the inputs."""
        return {name: self._of(data, self._sources[steps]).clip(max=steps) for steps, name in self.names.items() if name in inputs}

    def _of(self, data: Mapping[str, Any], steps: int) -> Any:
        lengths = np.ones(len(next(iter(data.values()))), np.int32)
        for name, value in self._groups[steps].items():
            for rows, x in _chunks(data[name]):
                real = (x != value).reshape(len(x), steps, -1).any(2)
                lengths[rows] = np.maximum(lengths[rows], (real * np.arange(1, steps + 1)).max(1))
        # Another integer may be a length or a position, and so declare real what looks like padding.
        for name in self._integers - {name for group in self._groups.values() for name in group}:
            for rows, x in _chunks(data[name]):
                places = x.reshape(len(x), -1).astype(np.int64)
                lengths[rows] = np.maximum(lengths[rows], np.where(places <= steps, places + 1, 0).max(1, initial=0))
        return lengths.clip(max=steps)


def _mapped(data: Arrays) -> dict[str, Any]:
    return {name: data[name] for name in data.files}


def _chunks(array: Any) -> Iterator[tuple[slice, Any]]:
    size = max(1, _CHUNK_BYTES // max(8 * array[0].size, 1))
    for start in range(0, len(array), size):
        yield slice(start, start + size), array[start : start + size]
