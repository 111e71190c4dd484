"""Takes a batch apart into tensors whose first axis counts the records, and puts it together again."""

import copy
import re
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NoReturn

import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep.torch._capture._lines import present_line
from lockstep.torch._private import tree_leaves

Place = tuple[Any, ...]  # the keys, indices and attributes that lead to a field of a batch

# A job gives these names to other values.
_RESERVED = re.compile(r"input|output|target|divisor|records|length\d*|x\d*|.*_\d+")


def _parts(x: Any) -> dict[Any, Any]:
    """Return the items of a container that holds tensors, and nothing for any other value."""
    if isinstance(x, Tensor):
        return {}
    if isinstance(x, Mapping | list | tuple):
        parts = dict(x.items() if isinstance(x, Mapping) else enumerate(x))
        return parts if any(isinstance(part, Tensor) or _parts(part) for part in parts.values()) else {}
    parts = dict(getattr(x, "__dict__", {}))
    return parts if any(isinstance(part, Tensor) for part in parts.values()) else {}


def fields(batch: Any, place: Place = ()) -> dict[Place, Any]:
    """Return the tensors and the other values in a batch."""
    found = {at: x for key, part in _parts(batch).items() for at, x in fields(part, (*place, key)).items()}
    return found or {place: batch}


def _filled(like: Any, values: Mapping[Place, Any], place: Place = ()) -> Any:
    if place in values:
        return values[place]
    parts = {key: _filled(part, values, (*place, key)) for key, part in _parts(like).items()}
    if isinstance(like, list | tuple):
        return type(like)(*parts.values()) if hasattr(like, "_fields") else type(like)(parts.values())
    if isinstance(like, Mapping):
        try:
            return type(like)(parts)  # type: ignore[call-arg]
        except TypeError:
            return parts
    vars(own := copy.copy(like)).update(parts)
    return own


def describe(place: Place) -> str:
    return "batch" + "".join(f"[{key!r}]" for key in place)


class _Absent:
    """Stands for a field that workers do not get. The step may pass it on, but not read it."""

    def __init__(self, place: Place) -> None:
        self._place = place

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise InvalidJob(
            f"your training step reads {describe(self._place)}, which is not a tensor with a row for each record. Only such "
            "tensors are sent to the workers. Convert it in the dataset or the collate_fn. For targets of different lengths, "
            "pad them and add a mask. For a single number, use torch.full([len(x)], value). If the value is a weight for a "
            f"loss, give that loss reduction='none'{present_line()}"
        )

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        self._refuse()

    def to(self, *_: Any, **__: Any) -> _Absent:
        return self

    @classmethod
    def __torch_function__(cls, _: Any, __: Any, args: Sequence[Any] = (), options: Mapping[str, Any] | None = None) -> Any:
        absent = [x for x in tree_leaves((args, options)) if isinstance(x, cls)]
        return absent[0]._refuse() if absent else NotImplemented

    __bool__ = __len__ = __iter__ = __getitem__ = __index__ = __float__ = __str__ = __hash__ = _refuse
    __eq__ = __lt__ = __le__ = __gt__ = __ge__ = __neg__ = _refuse
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __truediv__ = __rtruediv__ = _refuse


def same(a: Any, b: Any) -> bool:
    """Report whether two values are equal tensors, scalars or sequences of them."""
    if isinstance(a, list | tuple) and type(a) is type(b):
        return len(a) == len(b) and all(map(same, a, b, strict=True))
    if isinstance(a, Tensor) and isinstance(b, Tensor):
        return a.shape == b.shape and a.layout == torch.strided and bool(((a == b) | (a.isnan() & b.isnan())).all())
    return type(a) is type(b) and isinstance(a, int | float | str | None) and a == b


def checksum(tensor: Tensor) -> int:
    """The version counter of a tensor would miss a change through its attribute data."""
    flat = torch.empty(tensor.numel(), dtype=tensor.dtype).copy_(tensor.detach().to_dense().flatten())
    return zlib.crc32(flat.view(torch.uint8).numpy().data) if tensor.numel() else 0


def checksums(batch: Any) -> list[int]:
    return [checksum(x) for x in fields(batch).values() if isinstance(x, Tensor)]


def batch_axes(collate: Callable[[list[Any]], Any], record: Any) -> dict[Place, int]:
    """Return the axis of the batch in each tensor that has one."""
    two, four = fields(collate([record] * 2)), fields(collate([record] * 4))
    lengths = {at: list(zip(x.shape, four[at].shape, strict=True)) for at, x in two.items() if isinstance(x, Tensor)}
    return {at: pairs.index((2, 4)) for at, pairs in lengths.items() if pairs.count((2, 4)) == 1}


class Layout:
    """The structure of all batches. Without axes, the records are on the first axis of the tensors."""

    def __init__(self, batch: Any, axes: Mapping[Place, int] | None) -> None:
        self._like, found = batch, fields(batch)
        if axes is None:
            rows = {at: len(x) for at, x in found.items() if isinstance(x, Tensor) and x.dim()}
            axes = {at: 0 for at, n in rows.items() if n == next(iter(rows.values()))}
        self.axes = {at: axes[at] for at in found if at in axes}
        self._others = {at: x for at, x in found.items() if at not in axes}

    def is_tuple(self) -> bool:
        """Report whether a batch is just the tensors that flatten returns."""
        plain = {(i,): 0 for i in range(len(self.axes))}
        return isinstance(self._like, list | tuple) and not self._others and self.axes == plain

    def constants(self) -> list[Place]:
        """Return the other fields that were the same in all batches so far."""
        return [at for at, x in self._others.items() if not isinstance(x, _Absent)]

    def names(self) -> list[str]:
        """Return a name for each tensor: its key if that is possible, and otherwise x, or x1, x2, …."""
        keys = ["_".join(map(str, at)) for at in self.axes]
        folded = [key.lower() for key in keys]  # as some file systems see them
        return [
            key
            if re.fullmatch(r"[a-z]\w{0,60}", low, re.ASCII) and not _RESERVED.fullmatch(low) and folded.count(low) == 1
            else f"x{i + 1 if len(keys) > 1 else ''}"
            for i, (key, low) in enumerate(zip(keys, folded, strict=True))
        ]

    def flatten(self, batch: Any, what: str) -> list[Tensor]:
        """Return the tensors of a batch, and forget the other fields unless they are the same in all batches."""
        found = fields(batch)
        for at, axis in self.axes.items():
            if not isinstance(found.get(at), Tensor) or found[at].dim() <= axis:
                raise InvalidJob(f"{what}: a batch lacks the tensor {describe(at)}, which the first training batch has; give all batches the same structure")
        if what == "data" and (new := [at for at in found if at not in self.axes and at not in self._others]):
            raise InvalidJob(f"{what}: a batch has {describe(new[0])}, which the first batch lacks; give all batches the same structure")
        self._others = {at: x if same(x, found.get(at)) else _Absent(at) for at, x in self._others.items()}
        tensors = [found[at].movedim(axis, 0) if axis else found[at] for at, axis in self.axes.items()]
        if len({len(x) for x in tensors}) != 1:
            raise InvalidJob(
                f"{what}: a batch has no tensors with a row for each record; let the collate_fn stack or pad the records, and "
                "convert NumPy arrays with torch.as_tensor"
            )
        return tensors

    def rebuild(self, tensors: Sequence[Tensor]) -> Any:
        """Undo flatten."""
        pairs = zip(self.axes.items(), tensors, strict=True)
        return _filled(self._like, self._others | {at: x.movedim(0, axis).contiguous() if axis else x for (at, axis), x in pairs})
