"""Names the tensors of a module in a job, and moves them to and from safetensors files.

A tensor has its name in the state_dict. Where a layer needs it in another form, a suffix says which:

    fc.weight.T              transposed
    attn.in_proj_weight[0:8] some rows; the other rows are other tensors
    bn.running_mean*0.25     a term of a weighted sum, from one of several calls of a batch norm
"""

import copy
import hashlib
import json
import re
import struct
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import torch
from torch import Tensor, nn

from lockstep._errors import Error

CONSTANT = "constant:"  # begins the names of masks, index tables and other tensors that are not in the state_dict
LOSS = "loss:"  # begins the names of the parameters of a loss

_OPTIMIZER = "optimizer."  # begins the names of its state
_SUFFIX = re.compile(r"(?P<name>.*?)(?:(?P<transposed>\.T)|\[(?P<start>\d+):(?P<end>\d+)\]|\*(?P<factor>[\d.e-]+))?")


@dataclass(eq=False)
class Weight:
    """A parameter, a buffer or a constant."""

    name: str
    value: Tensor
    trained: bool = False
    whole: bool = False  # layers may use it only in its own shape
    calls: int = 0  # of the batch norm whose running mean it is


@dataclass(frozen=True)
class Part:
    """A weight in the form in which a layer stores it."""

    weight: Weight
    shape: tuple[int, ...]
    suffix: str = ""

    @property
    def name(self) -> str:
        return self.weight.name + self.suffix

    def of(self, tensor: Tensor) -> Tensor:
        """Return this part of a tensor that has the shape of the weight."""
        return _select(tensor, _parse(self.suffix)).reshape(self.shape)


def constant(value: Tensor) -> Weight:
    """Return a weight that is named after its content."""
    value = value.float().contiguous()
    digest = hashlib.sha256(str(list(value.shape)).encode() + value.numpy().tobytes())
    return Weight(f"{CONSTANT}exact:{digest.hexdigest()[:16]}", value)  # workers never quantize such a name


def named_tensors(module: nn.Module, loss: object) -> dict[str, Tensor]:
    """Return the parameters and buffers by their names in a job. A tied tensor has its first name."""
    owners = {"": module} | ({LOSS: loss} if isinstance(loss, nn.Module) else {})
    named = [(prefix + name, t) for prefix, m in owners.items() for name, t in (*m.named_parameters(), *m.named_buffers())]
    first = {id(tensor): name for name, tensor in reversed(named)}
    return {name: tensor for name, tensor in named if first[id(tensor)] == name}


def _parse(name: str) -> re.Match[str]:
    match = _SUFFIX.fullmatch(name)
    assert match
    return match


def _select(tensor: Tensor, suffix: re.Match[str]) -> Tensor:
    if suffix["transposed"]:
        return tensor.T
    return tensor[int(suffix["start"]) : int(suffix["end"])] if suffix["end"] else tensor


def write(path: Path, parts: Mapping[str, Part]) -> None:
    """Write the present values of some parts as a safetensors file."""
    header, end = {}, 0
    for name, part in parts.items():
        start, end = end, end + 4 * torch.Size(part.shape).numel()
        header[name] = {"dtype": "F32", "shape": part.shape, "data_offsets": [start, end]}
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    with path.open("wb") as file:
        file.write(struct.pack("<Q", len(text)) + text)
        for part in parts.values():
            part.of(part.weight.value.detach()).contiguous().numpy().tofile(file)


class File:
    """A safetensors file of lockstep. Its float32 tensors are read one at a time."""

    def __init__(self, path: Path) -> None:
        self.path = path
        with path.open("rb") as file:
            try:
                (length,) = struct.unpack("<Q", file.read(8))
                header = json.loads(file.read(min(length, path.stat().st_size)))
                self.metadata: dict[str, str] = header.pop("__metadata__", {})
                header.pop("lockstep.outlier_channels", None)  # not a weight
                self.entries = {name: entry for name, entry in header.items() if entry["dtype"] == "F32"}
            except (struct.error, ValueError, AttributeError, TypeError, KeyError):
                raise Error(f"{path} is not a safetensors file; name a model that lockstep has trained") from None
        self._start = 8 + length
        if self._start + max((entry["data_offsets"][1] for entry in header.values()), default=0) > path.stat().st_size:
            raise Error(f"{path} is cut short; copy or download it again")

    def __getitem__(self, name: str) -> Tensor:
        start, end = self.entries[name]["data_offsets"]
        with self.path.open("rb") as file:
            file.seek(self._start + start)
            return torch.frombuffer(bytearray(file.read(end - start)), dtype=torch.float32).view(self.entries[name]["shape"])

    def below(self, prefix: str) -> File:
        """Return a view of the tensors whose names begin with a prefix, by the rest of their names."""
        view = copy.copy(self)
        view.entries = {name.removeprefix(prefix): entry for name, entry in self.entries.items() if name.startswith(prefix)}
        return view

    def parts(self, tensors: Mapping[str, Tensor]) -> dict[str, list[str]]:
        """Return the names of the file by the tensor of which they are parts. All must fit."""
        found: dict[str, list[str]] = {}
        for name, entry in self.entries.items():
            if name.startswith(CONSTANT) or (name.startswith((LOSS, _OPTIMIZER)) and _parse(name)["name"] not in tensors):
                continue
            owner = name if name in tensors else _parse(name)["name"]
            if owner not in tensors:
                raise Error(
                    f"{self.path} has the tensor {name}, which the module lacks; load it into a module like the one that was trained"
                )
            want = _select(tensors[owner], _parse(name.removeprefix(owner)))
            if want.numel() != torch.Size(entry["shape"]).numel() or (
                want.dim() == len(entry["shape"]) and list(want.shape) != entry["shape"]
            ):
                raise Error(f"{self.path}: {name} has the shape {entry['shape']}, but the module needs {list(want.shape)}")
            found.setdefault(owner, []).append(name)
        return found

    def joined(self, tensors: Mapping[str, Tensor]) -> Iterator[tuple[str, Tensor, int]]:
        """Yield the name and the new value of each of the tensors that the file has, and the number of its parts."""
        for owner, names in self.parts(tensors).items():
            value = torch.zeros(tensors[owner].shape)
            for name in names:
                suffix = _parse(name.removeprefix(owner))
                into = _select(value, suffix)
                part = self[name].reshape(into.shape)
                into.copy_(into + float(suffix["factor"]) * part if suffix["factor"] else part)
            yield owner, value, len(names)
