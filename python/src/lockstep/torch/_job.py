"""Writes a module, its data and its optimizer as a job, and checks that job against PyTorch."""

import json
import re
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from numbers import Integral
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.export import ExportedProgram
from torch.utils.data import Dataset

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch import _compare, _data, _inspection, _weights
from lockstep.torch._batch import Sizes
from lockstep.torch._capture import Loss, Step, capture, has_one_size, origin, sample_for
from lockstep.torch._lower import lower
from lockstep.torch._network import Network
from lockstep.torch._optimizer import Optimizer
from lockstep.torch._reference import reference, restored
from lockstep.torch._weights import Weight

JOB_FILE = "job.yaml"

_SAMPLE = 8  # records of the comparison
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
    _check_arguments(training)
    step, tensors = Step(training.module, training.loss), _weights.named_tensors(training.module, training.loss)
    _inspection.check_tensors(tensors)
    optimizer = Optimizer(training.optimizer, tensors, training.scheduled)
    data = _write_splits(folder, training.splits)
    batch = min(training.batch_size, data.records)
    sizes = [batch, data.records % batch or batch]
    with _in_training(training.module), torch.random.fork_rng(devices=[]):
        _inspection.check_modules(step)
        with restored(tensors):
            sample = sample_for(step, data.sample, max(2, min(batch, _SAMPLE)), sizes)
        weights = _weights_of(step, sample, tensors, optimizer)  # first, so that a mistake gets PyTorch's own error
        program = capture(step, sample, max(2, batch), fixed=len(set(sizes)) == 1)
        sample = data.sample(batch) if has_one_size(program) else sample
        network = _network(program, step, weights, data, Sizes(sizes, [len(sample[0])]))
        _inspection.check_stateless(step, sample, tensors)
        with tempfile.TemporaryDirectory(prefix="lockstep-") as scratch, _compare.revealed(tensors):
            _data.write_batches(Path(scratch, "train"), iter([sample]), "data")
            network.write_target(Path(scratch, "train"))
            _write(Path(scratch), _fields(training, network, optimizer, ["train"], len(sample[0]), random=False), network)
            got = _compare.gradients(Path(scratch, JOB_FILE))
            trained = [weight.name for weight in weights.values() if weight.trained]
            _report(_compare.compare(got, step, sample, tensors, trained), program)
    if network.shared_norms:
        name = network.shared_norms[0].rpartition(".")[0]
        warn(f"{name} is called several times; in the job's evaluations each call has its own running statistics")
    splits = [name for name, split in training.splits.items() if split is not None]
    for split in splits:
        network.write_target(folder / split)
    _write(folder, _fields(training, network, optimizer, splits, training.batch_size, random=True), network)


def _check_arguments(training: Training) -> None:
    if not isinstance(training.module, nn.Module) or not callable(training.loss) or isinstance(training.loss, type):
        raise TypeError("expected an nn.Module, and as loss an object such as nn.MSELoss() or a function of output and target")
    for name in ("epochs", "batch_size"):
        if not isinstance(value := getattr(training, name), int | Integral) or value < 1:
            raise InvalidJob(f"{name}: expected an integer of at least 1, got {value!r}")
        setattr(training, name, int(value))


def _report(difference: str | None, program: ExportedProgram) -> None:
    """Refuse a job that differs from PyTorch, and warn of backward passes that the graph has lost."""
    custom = next((origin(node) for node in program.graph.nodes if origin(node).custom), None)
    lost = f"workers cannot run the backward method of an autograd.Function, and differentiate its forward method{custom and custom.line}"
    if difference:
        cause = lost if custom else "unless the module mixes records or reads the size of the batch, please report this"
        raise InvalidJob(f"the job would not train as PyTorch does: for a sample of the records, {difference}; {cause}")
    if custom:
        warn(f"the gradients for a sample of the records agree, but others may not: {lost}")


def _write_splits(folder: Path, splits: Mapping[str, Dataset[Any] | None]) -> _data.Arrays:
    """Return the training data, with the targets of all splits."""
    written = {
        name: _data.write(folder / name, split, "data" if name == "train" else name)
        for name, split in splits.items()
        if split is not None
    }
    data = written["train"]
    if data.records < 2:
        raise InvalidJob("data: has only one record; at least two are needed")
    for name, arrays in written.items():
        if [x.shape[1:] for x in arrays.first] != [x.shape[1:] for x in data.first]:
            raise InvalidJob(f"{name}: its records have other shapes than those of data")
        data.targets |= arrays.targets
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


def _weights_of(step: Step, sample: Sequence[Tensor], tensors: Mapping[str, Tensor], optimizer: Optimizer) -> dict[int, Weight]:
    """Return the parameters and running statistics, by the id of their tensor."""
    with restored(tensors):
        reached = set(reference(step, sample, tensors).tensors)  # optimizers skip the others, and do not decay them
    return {
        id(tensor): Weight(name, tensor, name in reached and optimizer.trains(tensor))
        for name, tensor in tensors.items()
        if (isinstance(tensor, nn.Parameter) or name.endswith(("running_mean", "running_var"))) and tensor.numel()
    }


def _network(program: ExportedProgram, step: Step, weights: Mapping[int, Weight], data: _data.Arrays, sizes: Sizes) -> Network:
    while irregular := (network := Network(lower(program, step, weights, data, sizes))).irregular():
        for weight in weights.values():
            weight.whole, weight.calls = weight.whole or weight in irregular, 0
    if not network.inputs:
        raise InvalidJob("the output of the module does not depend on its inputs")
    return network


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
