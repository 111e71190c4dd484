"""Writes batches as a folder of .npy files, the format arrays of a job."""

import copy
import shutil
import struct
import zlib
from collections.abc import Iterable, Sequence
from math import prod
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._feed._collation import padded
from lockstep.torch._lower._graph import MAX_INDEX

IGNORED = -100  # the label that PyTorch's losses leave out

_FIRST = 8  # records
_MAX_VALUES = 1 << 20  # distinct integers of a file; of more, only the smallest and the largest are remembered
_CHUNK_BYTES = 1 << 26
_HEADER_BYTES = 256  # of a .npy file, with room for any number of records


class Arrays:
    """The records of a split. what names its argument, for errors. The files are valid after finish."""

    def __init__(self, folder: Path, names: Sequence[str], what: str) -> None:
        self.folder, self.what = folder, what
        self.files = {name: folder / f"{name}.npy" for name in names}
        self.records = 0
        self.complete = True  # otherwise they are a sample of the records
        self.first: list[Tensor] = []  # the first records
        self.shapes: list[tuple[int, ...]] = []  # of a record in each file: the largest so far
        self.integers: dict[str, set[int]] = {}  # the values in each file of integers
        self.not_finite: dict[str, tuple[float, list[int]]] = {}  # the first NaN or +inf in each file, with its index. A mask may have -inf
        self.shortest: list[int] = []  # records that every sample has
        self._batches: list[list[torch.Size]] = []
        self._inexact = False
        folder.mkdir(exist_ok=True)
        for file in self.files.values():
            file.write_bytes(bytes(_HEADER_BYTES))

    def copied(self, folder: Path) -> Arrays:
        """Return the records so far, with files of their own in a new folder."""
        other = copy.deepcopy(self)
        other.folder, other.files = folder, {name: folder / path.name for name, path in self.files.items()}
        shutil.copytree(self.folder, folder)
        return other

    def size(self) -> int:
        """Return the bytes of the finished files."""
        return self.records * sum(prod(shape) * stored(x).itemsize for shape, x in zip(self.shapes, self.first, strict=True))

    def growth(self, shapes: Sequence[tuple[int, ...]]) -> int:
        """Return the bytes of the padded copies that finish writes."""
        ragged = [i for i, shape in enumerate(shapes) if any(batch[i][1:] != shape for batch in self._batches)]
        return self.records * sum(prod(shapes[i]) * stored(self.first[i]).itemsize for i in ragged)

    def append(self, batch: Sequence[Tensor], *, ragged: bool = False) -> None:
        """Write a batch. With ragged, its axes may have other lengths than those of earlier batches."""
        if any(x.layout != torch.strided or x.is_complex() for x in batch):
            raise InvalidJob(f"{self.what}: has sparse or complex tensors, which are not supported; convert them with to_dense or view_as_real")
        if not self.first:
            self.first, self.shapes = [x[:_FIRST].detach().cpu().clone() for x in batch], [x.shape[1:] for x in batch]
        for i, ((name, path), x, like) in enumerate(zip(self.files.items(), batch, self.first, strict=True)):
            if (x.dtype, x.dim()) != (like.dtype, like.dim()) or not (ragged or x.shape[1:] == like.shape[1:]):
                raise InvalidJob(
                    f"{self.what}: record {self.records} or a later one has other shapes or types than the first record; pad "
                    "sequences and resize images, so that all records match"
                )
            self.shapes[i], array = tuple(map(max, self.shapes[i], x.shape[1:], strict=True)), stored(x)
            with path.open("ab") as file:
                array.tofile(file)
            if not x.is_floating_point():
                values = np.bincount(array.ravel()).nonzero()[0] if x.dtype == torch.uint8 else np.unique(array)
                (seen := self.integers.setdefault(name, set())).update(values.tolist())
                if len(seen) > 2 * _MAX_VALUES:
                    self.integers[name] = {*sorted(seen)[:_MAX_VALUES], max(seen)}
            elif name not in self.not_finite and not array.max(initial=0) < np.inf:
                record, *place = map(int, np.unravel_index(np.argmin(array < np.inf), array.shape))
                self.not_finite[name] = float(array[(record, *place)]), [self.records + record, *place]
            self._inexact |= x.dtype == torch.float64 and bool(((x.abs() > MAX_INDEX) & (x != x.float())).any())
        self.records += len(batch[0])
        self._batches.append([x.shape for x in batch])

    def finish(self, shapes: Sequence[tuple[int, ...]], padding: Sequence[float] = ()) -> None:
        """Give the records of each file a shape, by padding them with its value, and write the headers."""
        self.shapes = list(shapes)
        for i, (name, path) in enumerate(self.files.items()):
            dtype = stored(self.first[i]).dtype
            if any(batch[i][1:] != shapes[i] for batch in self._batches):
                with path.open("rb") as old, path.with_suffix(".padded").open("wb") as new:
                    new.write(old.read(_HEADER_BYTES))
                    for batch in self._batches:
                        x = torch.from_numpy(np.fromfile(old, dtype, prod(batch[i]))).view(batch[i])
                        new.write(padded(x, shapes[i], padding[i]).numpy().tobytes())
                path.with_suffix(".padded").replace(path)
                self.first[i] = padded(self.first[i], shapes[i], padding[i])
                if name in self.integers:
                    self.integers[name].add(int(padding[i]))
            header = repr({"descr": dtype.str, "fortran_order": False, "shape": (self.records, *shapes[i])}).encode()
            with path.open("r+b") as file:
                file.write(
                    b"\x93NUMPY\x01\x00" + struct.pack("<H", _HEADER_BYTES - 10) + header.ljust(_HEADER_BYTES - 11) + b"\n"
                )
        self._batches = [[torch.Size([batch[0][0], *shape]) for shape in shapes] for batch in self._batches]
        if self._inexact and self.what:
            warn(
                f"{self.what} has float64 numbers above {MAX_INDEX}, which lose their last digits in float32; subtract an offset first"
            )

    def remove_derived(self) -> None:
        """Remove the files that a job has added."""
        for path in set(self.folder.iterdir()) - set(self.files.values()):
            path.unlink()

    def reorder(self, order: Any) -> None:
        """Rewrite the finished files with their records in another order."""
        rows = max(1, _CHUNK_BYTES * self.records // max(self.size(), 1))
        for name, path in self.files.items():
            with path.open("rb") as old, path.with_suffix(".reordered").open("wb") as new:
                new.write(old.read(_HEADER_BYTES))
                new.writelines(self[name][order[start : start + rows]].tobytes() for start in range(0, self.records, rows))
            path.with_suffix(".reordered").replace(path)

    def __getitem__(self, name: str) -> Any:
        return np.load(self.files[name], mmap_mode="r")

    def sample(self, count: int) -> list[Tensor]:
        """Return records from all parts of the data, which may be sorted."""
        picked = np.linspace(0, self.records - 1, min(count, self.records)).astype(int)
        for place, record in zip(range(1, len(picked)), sorted(set(self.shortest) - set(picked)), strict=False):
            picked[place] = record
        return [torch.from_numpy(self[name][picked]).to(like.dtype) for name, like in zip(self.files, self.first, strict=True)]


def files_checksum(paths: Iterable[Path], total: int = 0) -> int:
    for path in paths:
        with path.open("rb") as file:
            while chunk := file.read(1 << 20):
                total = zlib.crc32(chunk, total)
    return total


def stored(x: Tensor) -> Any:
    """Return a tensor as the array that a job reads."""
    return (x.float() if x.is_floating_point() else x).detach().cpu().contiguous().numpy()
