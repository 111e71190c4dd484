"""Writes a graph of layers as the fields of a job file."""

import json
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from math import prod
from pathlib import Path
from typing import Any

import numpy as np
import torch

from lockstep._errors import InvalidJob
from lockstep.torch._lower._graph import MAX_INDEX, Layer, ordered
from lockstep.torch._lower._interpret import compute, source_of
from lockstep.torch._lower._loss import BuiltIn
from lockstep.torch._lower._model import Composed, Lowered
from lockstep.torch._lower._whole import Whole
from lockstep.torch._weights import CONSTANT, Part, Weight

Entry = dict[str, dict[str, Any]]

_SOURCES = ("input", "output", "target", "records")
_DERIVED = "target"  # the array of a loss that reads several, or shifts its labels
_CHUNK = 1 << 22  # elements of it that are written at once
_MAX_LOSS_BYTES = 120_000  # apart from its model, a job file has at most 128 KiB
_MAX_LISTED = 16  # a constant with more numbers is stored with the weights


class Network:
    """The layers on which a loss depends, in the order of computation."""

    def __init__(self, lowered: Lowered) -> None:
        self._loss, self._targets = lowered.loss, lowered.targets
        self._labels = lowered.loss.labels if isinstance(lowered.loss, BuiltIn) else None
        self._weigh = lowered.weigh
        self._derives = len(self._targets) > 1 or self._labels is not None or self._weigh is not None
        self._layers = ordered([lowered.loss.output])
        inputs = sorted((layer for layer in self._layers if layer.kind == "input"), key=lambda layer: layer.fields["name"])
        self.inputs = [layer for layer in inputs if "longest" not in layer.fields]
        self.lengths = {layer.fields["name"]: layer.fields["longest"] for layer in inputs if layer not in self.inputs}
        """The maximum of each input that _packing has added."""
        self.arrays = [*(layer.fields["name"] for layer in self.inputs), *([] if self._labels else self._targets)]
        """The arrays of a batch whose values the job reads as they are."""
        self.mixes_records = isinstance(lowered.loss, Whole)
        """Whether the loss depends on which records share a batch."""
        self.is_mean = lowered.is_mean
        """Whether the loss is the unweighted mean of one term for each record."""
        self.is_sum = isinstance(lowered.loss, Composed) and lowered.loss.summed
        """Whether the loss is a sum over the records, which the job divides by their number in its reports."""
        self.normalizes_batch = any(layer.kind == "batch_norm" and layer.fields.get("over") == "batch" for layer in self._layers)
        """Whether a layer normalizes with the statistics of the batch."""
        self.batch_sizes = [n for n in lowered.loss.losses if n] if isinstance(lowered.loss, Whole) else []
        """The sizes of the batches for which the loss is defined, unless it is for all."""
        self._name_statistics()
        self.shared_norms = self._separate_statistics()
        """The buffers of batch norms that are called several times."""
        self.parts = {part.name: part for layer in self._layers if not _is_listed(layer) for part in layer.tensors.values()}
        """The tensors of the job, by name."""
        statistics = {part.name for layer in self._layers for role, part in layer.tensors.items() if role.startswith("running_")}
        self.parameters = [part for name, part in self.parts.items() if name not in statistics]

    def irregular(self) -> list[Weight]:
        """Return the weights whose parts overlap or leave gaps. Those must be lowered again, as whole tensors."""
        forms: dict[Weight, set[Part]] = defaultdict(set)
        for layer in self._layers:
            for part in layer.tensors.values():
                if not part.suffix.startswith("*"):
                    forms[part.weight].add(part)
        return [weight for weight, parts in forms.items() if not _tile(weight, parts)]

    def _name_statistics(self) -> None:
        """Give names that loading skips to the running statistics that the module does not keep."""
        for number, layer in enumerate(self._layers):
            if layer.kind == "batch_norm" and "running_mean" not in layer.tensors:
                for role, start in (("running_mean", 0.0), ("running_var", 1.0)):
                    layer.tensors[role] = Part(
                        Weight(f"{CONSTANT}{role}.{number}", torch.full(layer.shape[:1], start)), layer.shape[:1]
                    )

    def _separate_statistics(self) -> list[str]:
        """Give each call of a shared batch norm its own running statistics, whose weighted sum equals PyTorch's."""
        calls: dict[Weight, list[Layer]] = defaultdict(list)
        for layer in sorted((layer for layer in self._layers if "running_mean" in layer.tensors), key=lambda layer: layer.call):
            calls[layer.tensors["running_mean"].weight].append(layer)
        shared = {weight: layers for weight, layers in calls.items() if len(layers) > 1}
        for layers in shared.values():
            momentum = layers[0].fields.get("momentum", 0.1)
            keep = 1 - momentum
            factors = [keep**later for later in reversed(range(len(layers)))]
            for layer, factor in zip(layers, factors, strict=True):
                layer.fields["momentum"] = 1 - keep ** len(layers) or momentum  # that of frozen statistics is lost in keep
                for name in ("running_mean", "running_var"):
                    layer.tensors[name] = replace(layer.tensors[name], suffix=f"*{factor / sum(factors):.9g}")
        return [weight.name for weight in shared]

    def fields(self, *, random: bool) -> dict[str, Any]:
        """Return model, loss and metrics, and the part of data that depends on them. Without random, layers draw no numbers."""
        tokens: dict[str, int] = {}
        for layer in self._layers:
            if layer.kind == "embedding" and (source := layer.inputs[0].unshaped).kind == "input":
                tokens[source.fields["name"]] = min(
                    layer.fields["tokens"], tokens.get(source.fields["name"], layer.fields["tokens"])
                )
        data: dict[str, Any] = {"inputs": [layer.fields["name"] for layer in self.inputs]} | (
            {"tokens": tokens} if tokens else {}
        )
        if self.lengths:
            data |= {"inputs": [*data["inputs"], *self.lengths], "lengths": self.lengths}
        data["target"] = _DERIVED if self._derives else self._targets[0]
        model = _Writer(data["inputs"][0], list(tokens), random).write(self._layers)
        if isinstance(loss := self._loss, BuiltIn):
            return {"data": data | loss.data, "model": model, "loss": loss.loss} | (
                {"metrics": loss.metrics} if loss.metrics else {}
            )
        composed = _whole_fields(loss, random) if isinstance(loss, Whole) else _composed_fields(loss, random)
        return {"data": data, "model": model, "loss": {"composed": {"name": "torch", "like": "raw"} | composed}}

    def derived(self, arrays: Mapping[str, Any]) -> dict[str, Any]:
        """Return the job's one target for some records, unless it is among their arrays."""
        if not self._derives:
            return {}

        parts = [arrays[name].reshape(len(arrays[name]), -1) for name in self._targets]
        if any(x.dtype.kind in "iu" and max(int(x.max()), -int(x.min())) > MAX_INDEX for x in parts):
            raise InvalidJob(
                f"the loss reads integers above {MAX_INDEX}, which float32 cannot hold exactly; if they are IDs, renumber them "
                "from 0"
            )

        target = np.concatenate(parts, 1, dtype="<f4")
        if self._labels and (source := source_of(self._labels)):
            target = compute(self._labels, {source: torch.from_numpy(target)}).int().contiguous().numpy()
        if self._weigh:
            target = np.column_stack([target, self._weigh(torch.from_numpy(target)).numpy()])
        return {_DERIVED: target}

    def write_target(self, folder: Path) -> None:
        """Add the derived target to a split."""
        if not self._derives:
            return

        arrays = {name: np.load(folder / f"{name}.npy", mmap_mode="r") for name in self._targets}
        records = len(arrays[self._targets[0]])
        rows = max(1, _CHUNK // sum(x[0].size for x in arrays.values()))
        if self._weigh:  # a chunk must not end within a batch. Such a job is fed, so the split is only a sample
            rows = records
        with (folder / f"{_DERIVED}.npy").open("wb") as file:
            for start in range(0, records, rows):
                chunk = self.derived({name: x[start : start + rows] for name, x in arrays.items()})[_DERIVED]
                if start == 0:
                    header = {"descr": chunk.dtype.str, "fortran_order": False, "shape": (records, chunk.shape[1])}
                    np.lib.format.write_array_header_1_0(file, header)
                file.write(chunk.tobytes())


def _composed_fields(loss: Composed, random: bool) -> dict[str, Any]:
    term = Layer("identity", [loss.term], [1])
    divisor = loss.divisor and Layer("identity", [loss.divisor], [1], name="divisor")
    layers = _Writer("output", [], random).write(ordered([divisor, term] if divisor else [term]))
    return ({"divisor": "divisor"} if divisor else {}) | ({"reduction": "sum"} if loss.summed else {}) | {"layers": layers}


def _whole_fields(loss: Whole, random: bool) -> dict[str, Any]:
    def layers(last: Layer) -> list[Entry]:
        return _Writer("output", [], random, runs=True).write(ordered([Layer("identity", [last], last.shape)]))

    fields = {"layers": layers(loss.features), "batch": [{"records": n, "layers": layers(last)} for n, last in loss.losses.items()]}
    if (size := len(json.dumps(fields))) > _MAX_LOSS_BYTES:
        raise InvalidJob(
            f"the loss is too large for a job: its operations, masks and indices take {size} bytes, and the limit is "
            f"{_MAX_LOSS_BYTES}; avoid loops over the records, use masked_fill in place of x[mask], or use smaller batches"
        )
    return fields


def _tile(weight: Weight, parts: set[Part]) -> bool:
    """Report whether some parts have each element of a weight once."""
    if any(not part.suffix.startswith("[") for part in parts):
        return len(parts) == 1
    bounds = sorted(tuple(map(int, part.suffix.strip("[]").split(":"))) for part in parts)
    return [0, *(end for _, end in bounds)] == [*(start for start, _ in bounds), len(weight.value)]


def _is_listed(layer: Layer) -> bool:
    return layer.is_constant and prod(layer.shape) <= _MAX_LISTED


class _Writer:
    """Writes one list of layers. anchor is what layers without inputs read; tokens are the inputs that hold ids.

    runs lets it shorten constants by run-length encoding.
    """

    def __init__(self, anchor: str, tokens: Sequence[str], random: bool, runs: bool = False) -> None:
        self._anchor, self._tokens, self._random, self._runs = anchor, tokens, random, runs
        self._entries: list[Entry] = []
        self._counts: Counter[str] = Counter()
        self._names: dict[Layer, str] = {}

    def write(self, layers: Sequence[Layer]) -> list[Entry]:
        for layer in layers:
            self._names[layer] = self._source(layer) if layer.kind in _SOURCES else self._layer(layer)
        return _pruned(self._entries)

    def _add(self, kind: str, inputs: Sequence[str], fields: dict[str, Any]) -> str:
        self._counts[kind] += 1
        fields = {"name": f"{kind}_{self._counts[kind]}", "from": list(inputs)} | fields
        self._entries.append({kind: fields})
        return str(fields["name"])

    def _source(self, layer: Layer) -> str:
        name = layer.fields["name"] if layer.kind == "input" else layer.kind
        if name in self._tokens:
            return self._add("to_numbers", [name], {})
        return self._add("reshape", [name], {"shape": [1]}) if layer.kind == "target" and not layer.fields["shape"] else name

    def _layer(self, layer: Layer) -> str:
        kind, fields, inputs = layer.kind, dict(layer.fields), [self._names[source] for source in layer.inputs] or [self._anchor]
        if _is_listed(layer) or (layer.is_constant and self._anchor == "output"):
            values = layer.tensors["weight"].weight.value.flatten()
            name = self._add("values", inputs, _in_runs(values) if self._runs else {"of": values.tolist()})
            return name if len(layer.shape) == 1 else self._add("reshape", [name], {"shape": list(layer.shape)})
        if kind == "embedding" and (source := layer.inputs[0].unshaped).kind == "input":  # ids allow a sparse gradient
            inputs = [source.fields["name"]]
            inputs = inputs if len(source.shape) == 1 else [self._add("reshape", inputs, {"shape": [source.size]})]
        if not self._random:
            kind, fields = ("identity", {}) if kind in ("dropout", "gaussian_noise") else (kind, fields)
            fields.pop("dropout", None)
        tensors = {"tensors": {role: part.name for role, part in layer.tensors.items()}} if layer.tensors else {}
        return self._add(kind, inputs, fields | tensors)


def _in_runs(values: torch.Tensor) -> dict[str, Any]:
    """Return the shortest fields of the layer values. A mask or an index for N by N pairs of records has about N runs."""
    rises = values.double().diff(prepend=torch.tensor([torch.nan]))
    step = min((0, 1), key=lambda step: int((rises != step).sum()))
    starts = (rises != step).nonzero().flatten()
    if 2 * len(starts) >= len(values):
        return {"of": values.tolist()}
    return {"of": values[starts].tolist(), "runs": starts.diff(append=torch.tensor([len(values)])).tolist(), "step": step}


def _pruned(entries: list[Entry]) -> list[Entry]:
    """Remove conversions and reshapes of ids that nothing reads, and the names that the order of the layers makes needless."""
    for kind in ("reshape", "to_numbers"):
        read = {name for entry in entries for fields in entry.values() for name in fields["from"]}
        entries = [entry for entry in entries if kind not in entry or entry[kind]["name"] in read or entry is entries[-1]]

    all_fields = [fields for entry in entries for fields in entry.values()]
    for before, fields in pairwise(all_fields):
        if fields["from"] == [before["name"]]:
            del fields["from"]
    named = {"divisor"} | {name for fields in all_fields for name in fields.get("from", ())}
    for fields in all_fields:
        if fields["name"] not in named:
            del fields["name"]
    return entries
