"""Writes a Dataset as a folder of .npy files, the format arrays of a job."""

import pickle
import random
import struct
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO

import numpy as np
import torch
from torch import Tensor
from torch.utils.data import DataLoader, Dataset, IterableDataset, TensorDataset, default_collate

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._graph import MAX_INDEX

_FIRST = 8  # records that are read twice
_CHUNK_BYTES = 1 << 26
_HEADER_BYTES = 256  # of a .npy file, with room for any number of records


@dataclass
class Arrays:
    """What is known of the written records."""

    files: dict[str, Path]  # by the names of the inputs, and last of the target
    records: int
    first: list[Tensor]  # the first records
    targets: set[int]  # the values of an integer target

    @property
    def integers(self) -> dict[str, set[int]]:
        return {"y": self.targets}

    def sample(self, count: int) -> list[Tensor]:
        """Return records from all parts of the data, which may be sorted."""
        picked = np.linspace(0, self.records - 1, min(count, self.records)).astype(int)
        arrays = [np.load(file, mmap_mode="r")[picked] for file in self.files.values()]
        return [torch.from_numpy(array).to(like.dtype) for array, like in zip(arrays, self.first, strict=True)]


def random_state() -> bytes:
    """Return a value that changes when Python or NumPy draws a random number."""
    return pickle.dumps((random.getstate(), np.random.get_state()))


def write(folder: Path, dataset: Dataset[Any], what: str) -> Arrays:
    """Read each record once. what names the argument, for errors."""
    if isinstance(dataset, DataLoader):
        raise TypeError(f"{what}: got a DataLoader, whose sampler and collate_fn would be lost; give its dataset, and batch_size")
    if (
        isinstance(dataset, Tensor | np.ndarray | str | Path)
        or not isinstance(dataset, IterableDataset)
        and not hasattr(dataset, "__len__")
    ):
        raise TypeError(f"{what}: expected a Dataset such as TensorDataset(x, y), got {type(dataset).__name__}")
    before = random_state(), torch.get_rng_state()
    arrays = write_batches(folder, _batches(dataset, what), what)
    if before[0] != random_state() or not torch.equal(before[1], torch.get_rng_state()) or _varies(dataset, arrays):
        warn(
            f"{what} has random transforms, but it is read only once, so all epochs see the same records; "
            'remove them, and use the field augment of the job instead: overrides={"augment": […]}'
        )
    return arrays


def _varies(dataset: Dataset[Any], arrays: Arrays) -> bool:
    """Report whether the first records are different when they are read again, as with a generator of their own."""
    if isinstance(dataset, IterableDataset):
        return False
    again = _collated([dataset[i] for i in range(len(arrays.first[0]))], "")
    return any(
        a.shape != b.shape or not torch.allclose(a.double(), b.double(), 0, 0, equal_nan=True)
        for a, b in zip(again, arrays.first, strict=True)
    )


def _batches(dataset: Any, what: str) -> Iterator[Sequence[Tensor]]:
    if type(dataset) is TensorDataset:
        size = max(_FIRST, _CHUNK_BYTES * len(dataset) // max(sum(x.nbytes for x in dataset.tensors), 1))
        yield from (dataset[start : start + size] for start in range(0, len(dataset), size))
        return
    records = iter(dataset) if isinstance(dataset, IterableDataset) else (dataset[i] for i in range(len(dataset)))
    size = _FIRST
    while chunk := list(islice(records, size)):
        yield (batch := _collated(chunk, what))
        size = max(1, min(1024, _CHUNK_BYTES * len(chunk) // max(sum(x.nbytes for x in batch), 1)))


def _collated(records: list[Any], what: str) -> Sequence[Tensor]:
    try:
        batch = default_collate(records)
    except (RuntimeError, TypeError) as error:
        raise InvalidJob(
            f"{what}: all records must be tensors or numbers of the same shapes; pad sequences, and resize images ({error})"
        ) from None
    if not isinstance(batch, list | tuple) or not all(isinstance(x, Tensor) for x in batch):
        raise InvalidJob(f"{what}: a record must be a tuple of tensors or numbers: the inputs of the module, and last the target")
    return batch


def write_batches(folder: Path, batches: Iterator[Sequence[Tensor]], what: str) -> Arrays:
    """Write batches of the same shapes."""
    batch = next(batches, None)
    if batch is None or len(batch) < 2:
        raise InvalidJob(
            f"{what}: has no records"
            if batch is None
            else f"{what}: a record needs an input and a target; an autoencoder gives x twice"
        )
    if any(x.layout != torch.strided or x.is_complex() for x in batch):
        raise InvalidJob(f"{what}: has sparse or complex tensors; convert them with to_dense or view_as_real")
    names = [*(["x"] if len(batch) == 2 else (f"x{i}" for i in range(1, len(batch)))), "y"]
    first, records = [x[:_FIRST].detach().cpu().clone() for x in batch], 0
    paths, targets = {name: folder / f"{name}.npy" for name in names}, set[int]()
    inexact = False
    folder.mkdir()
    with ExitStack() as stack:
        files = [stack.enter_context(path.open("wb")) for path in paths.values()]
        while batch is not None:
            if [(x.shape[1:], x.dtype) for x in batch] != [(x.shape[1:], x.dtype) for x in first]:
                raise InvalidJob(
                    f"{what}: a record from number {records} on has other shapes or types than the first; pad sequences, and resize images"
                )
            records += len(batch[0])
            for file, x in zip(files, batch, strict=True):
                _append(file, x, records)
            inexact = inexact or any(x.dtype == torch.float64 and ((x.abs() > MAX_INDEX) & (x != x.float())).any() for x in batch)
            if not batch[-1].is_floating_point():
                targets.update(np.unique(batch[-1].cpu().numpy()).tolist())
            batch = next(batches, None)
    if inexact:
        warn(f"{what} has float64 numbers above {MAX_INDEX}, which lose their last digits in float32; subtract an offset first")
    return Arrays(paths, records, first, targets)


def _append(file: BinaryIO, x: Tensor, records: int) -> None:
    """Append records to a .npy file, and write their new number into its header."""
    array = (x.float() if x.is_floating_point() else x).detach().cpu().contiguous().numpy()
    header = repr({"descr": array.dtype.str, "fortran_order": False, "shape": (records, *array.shape[1:])})
    file.seek(0)
    file.write(b"\x93NUMPY\x01\x00" + struct.pack("<H", _HEADER_BYTES - 10) + header.encode().ljust(_HEADER_BYTES - 11) + b"\n")
    file.seek(0, 2)
    file.write(array.tobytes())
