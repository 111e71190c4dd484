"""Writes a module, its data and its optimizer as a job, and checks that job against PyTorch."""

import json
import re
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.utils.data import Dataset

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch import _compare, _data, _weights
from lockstep.torch._capture import Loss, Step, capture, origin
from lockstep.torch._lower import lower
from lockstep.torch._network import Network
from lockstep.torch._optimizer import Optimizer
from lockstep.torch._reference import check_stateless, reference, restored
from lockstep.torch._weights import Weight

JOB_FILE = "job.yaml"

_LANES = 8  # the default of a job


@dataclass
class Training:
    """What the user asks for. splits has train, and may have validation and test."""

    module: nn.Module
    splits: Mapping[str, Dataset[Any] | None]
    loss: Loss
    optimizer: torch.optim.Optimizer
    epochs: int
    batch_size: int
    scheduled: bool


def write_job(folder: Path, training: Training) -> None:
    """Write JOB_FILE and the files that it names. The module stays as it is."""
    tensors = _checked_tensors(training)
    optimizer = Optimizer(training.optimizer, tensors, training.scheduled)
    data = _write_splits(folder, training.splits)
    step = Step(training.module, training.loss)
    with _in_training(training.module), torch.random.fork_rng(devices=[]):
        network, custom = _network(step, data, tensors, optimizer)
        with tempfile.TemporaryDirectory(prefix="lockstep-") as scratch, restored(tensors):
            _compare.reveal(tensors)
            _data.write_batches(Path(scratch, "train"), iter([data.first]), "data")
            _write(Path(scratch), _fields(training, network, optimizer, ["train"], len(data.first[0]), random=False), network)
            trained = list(dict.fromkeys(part.weight.name for part in network.parts.values() if part.weight.trained))
            _compare.compare(_compare.gradients(Path(scratch, JOB_FILE)), step, data.first, tensors, trained, custom)
    if network.shared_norms:
        warn(
            f"{network.shared_norms[0].rpartition('.')[0]} is called several times; in the job's evaluations each call has its own running statistics"
        )
    splits = [name for name, split in training.splits.items() if split is not None]
    _write(folder, _fields(training, network, optimizer, splits, training.batch_size, random=True), network)


def _checked_tensors(training: Training) -> dict[str, Tensor]:
    if not isinstance(training.module, nn.Module) or not callable(training.loss) or isinstance(training.loss, type):
        raise TypeError(
            "expected an nn.Module, and as loss an object such as nn.CrossEntropyLoss() or a function of output and target"
        )
    for name in ("epochs", "batch_size"):
        if not isinstance(value := getattr(training, name), int) or value < 1:
            raise InvalidJob(f"{name}: expected an integer of at least 1, got {value!r}")
    tensors = _weights.named_tensors(training.module, training.loss)
    for name, tensor in tensors.items():
        if nn.parameter.is_lazy(tensor):
            raise InvalidJob(f"{name} has no shape yet; call the module once before")
        if tensor.device.type != "cpu" or (isinstance(tensor, nn.Parameter) and tensor.dtype != torch.float32):
            raise InvalidJob(
                f"{name} is {tensor.dtype} on {tensor.device}; call module.cpu().float() before you create the optimizer"
            )
    return tensors


def _write_splits(folder: Path, splits: Mapping[str, Dataset[Any] | None]) -> _data.Arrays:
    """Return the training data, with the range of the targets of all splits."""
    written = {
        name: _data.write(folder / name, split, "data" if name == "train" else name)
        for name, split in splits.items()
        if split is not None
    }
    data = written["train"]
    if len(data.first[0]) < 2:
        raise InvalidJob("data: has only one record; at least two are needed")
    for name, arrays in written.items():
        if [x.shape[1:] for x in arrays.first] != [x.shape[1:] for x in data.first]:
            raise InvalidJob(f"{name}: its records have other shapes than those of data")
        data.targets = range(min(data.targets.start, arrays.targets.start), max(data.targets.stop, arrays.targets.stop))
    return data


@contextmanager
def _in_training(module: nn.Module) -> Iterator[None]:
    """Switch a module in eval mode to training. One that is in training mode keeps the submodules that are not."""
    modes = {m: m.training for m in module.modules()}
    try:
        if not module.training:
            module.train()
        yield
    finally:
        for m, training in modes.items():
            m.training = training


def _network(step: Step, data: _data.Arrays, tensors: Mapping[str, Tensor], optimizer: Optimizer) -> tuple[Network, str]:
    """Also return the line of the first custom autograd.Function, if there is one."""
    # PyTorch's optimizers skip a parameter without a gradient, and do not decay it.
    reached = reference(step, data.first, tensors).tensors
    check_stateless(step, data.first, tensors)
    weights = {
        id(tensor): Weight(name, tensor, name in reached and optimizer.trains(tensor))
        for name, tensor in tensors.items()
        if (isinstance(tensor, nn.Parameter) or name.endswith(("running_mean", "running_var"))) and tensor.numel()
    }
    program = capture(step, data.first)
    while irregular := (network := Network(lower(program, step, weights, data))).irregular():
        for weight in weights.values():
            weight.whole, weight.calls = weight.whole or weight in irregular, 0
    if not network.inputs:
        raise InvalidJob("the output of the module does not depend on its inputs")
    kept = {part.weight for part in network.parts.values()}
    if lost := [
        weight.name for weight in weights.values() if weight.trained and weight not in kept and reached[weight.name].any()
    ]:
        raise InvalidJob(
            f"torch.export has lost the use of {lost[0]}; read it as an attribute of its module, not from a list or a variable"
        )
    return network, next((origin(node).line for node in program.graph.nodes if origin(node).custom), "")


def _fields(
    training: Training, network: Network, optimizer: Optimizer, splits: list[str], batch: int, *, random: bool
) -> dict[str, Any]:
    name = re.sub(r"[^a-z0-9]+", "-", type(training.module).__name__.lower()).strip("-")[:40] or "module"
    job = {"name": name, "epochs": training.epochs, "global_batch": batch} | ({"lanes": batch} if batch < _LANES else {})
    fields = network.fields(random=random)
    data = {"format": "arrays"} | {split: split for split in splits} | {"target": "y"} | fields.pop("data")
    return job | {"data": data, "start": {"weights": "start.safetensors"}} | optimizer.fields(network.parameters) | fields


def _write(folder: Path, job: Mapping[str, Any], network: Network) -> None:
    """Write the job as JSON, which is YAML, with a line for each field and each layer."""
    _weights.write(folder / job["start"]["weights"], network.parts)
    with (folder / JOB_FILE).open("w", encoding="utf-8") as file:
        for key, value in job.items():
            lines = [f"\n  - {json.dumps(item)}" for item in value] if key in ("model", "groups") else [f" {json.dumps(value)}"]
            file.write(f"{key}:{''.join(lines)}\n")
