"""Computes the values and gradients of many functions in one job, and compares each element with PyTorch's.

The arguments of a function are parameters. Its result is multiplied by another parameter, whose gradient is then that result.
"""

import json
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from graphlib import TopologicalSorter
from pathlib import Path

import numpy as np
import torch
from cluster import run
from torch import Tensor

from lockstep.torch._lower._graph import Layer, Traced, of_weight, stored
from lockstep.torch._lower._operators import Lowering
from lockstep.torch._weights import File, Weight, write


@dataclass
class Case:
    """A function whose arguments and result have one row for each trial. Errors are relative to the largest number of a row."""

    function: Callable[..., Tensor]
    arguments: Sequence[Tensor]
    tolerance: float = 1e-4
    noise: float = 1e-35  # an absolute error that is allowed besides
    gradient_noise: float = 0


def _upstream(y: Tensor) -> Tensor:
    """Return the gradient of the loss with respect to a result."""
    return (torch.arange(y.numel() // len(y)) * 2.0).cos().view(y.shape[1:])


def _parameter(name: str, value: Tensor) -> Layer:
    return of_weight(Weight(name, value.flatten().float(), trained=True)).layer


def _layer(kind: str, *inputs: Layer, **fields: float) -> Layer:
    return Layer(kind, inputs, inputs[0].shape, **fields)


def _argument(name: str, x: Tensor) -> Traced:
    """Return x as a parameter. Files hold only finite numbers, so a division makes the others."""
    layer, finite = _parameter(name, x.nan_to_num(0, 0, 0)), x.isfinite()
    if not finite.all():
        signs = _parameter(f"{name} signs", x.nan_to_num(0, 1, -1) * ~finite)
        layer = _layer("add", layer, _layer("divide", signs, _parameter(f"{name} finite", finite)))
    return Traced(layer, x.shape)


def _result(name: str, case: Case) -> Tensor:
    with torch.inference_mode(), Lowering():
        return case.function(*(_argument(f"{name}: {i}", x) for i, x in enumerate(case.arguments)))


def _loss(results: Sequence[Tensor]) -> Layer:
    """Return a loss that is 0 for any results. Those are the quotients of the two halves of the gradient of "results"."""
    upstream = torch.cat([_upstream(y).expand(y.shape).flatten() for y in results])
    with torch.inference_mode(), Lowering():
        y = torch.cat([y.float().flatten() for y in results])
        finite = y.abs() < math.inf
        kept = torch.where(finite, y, 0)
        halves = torch.cat([torch.where(finite, y, y.sign()), finite.float()]).detach()
        zeros = of_weight(Weight("results", torch.zeros(halves.shape), trained=True))
        return stored((halves * zeros).sum() + ((kept - kept.detach()) * upstream).sum(), [1])


def compute(cases: Mapping[str, Case], folder: Path, precision: str = "float32") -> dict[str, list[Tensor]]:
    """Return the result of each function in lockstep, and then the gradients of its arguments."""
    results = [_result(name, case) for name, case in cases.items()]
    _write_job(folder, _loss(results), precision)
    run("validate", f"--gradients={folder / 'gradients.safetensors'}", folder / "job.yaml")
    file = File(folder / "gradients.safetensors")
    values = torch.div(*file["results"].chunk(2)).split([y.numel() for y in results])

    def gradient(name: str, x: Tensor) -> Tensor:
        return file[name] if name in file.entries else torch.zeros_like(x)

    return {
        name: [y, *(gradient(f"{name}: {i}", x) for i, x in enumerate(case.arguments))]
        for (name, case), y in zip(cases.items(), values, strict=True)
    }


def _write_job(folder: Path, loss: Layer, precision: str) -> None:
    inputs, pending = {}, [loss]
    while pending:
        if (layer := pending.pop()) not in inputs:
            inputs[layer] = layer.inputs
            pending += layer.inputs
    names = {layer: f"n{i}" for i, layer in enumerate(TopologicalSorter(inputs).static_order())}
    model = []
    for layer, name in names.items():
        fields = {"name": name, "from": [names[source] for source in layer.inputs] or ["x"]}
        if layer.tensors:
            fields["tensors"] = {role: part.name for role, part in layer.tensors.items()}
        model.append({layer.kind: fields | layer.fields})
    write(folder / "start.safetensors", {part.name: part for layer in names for part in layer.tensors.values()})
    np.savez(folder / "train.npz", x=np.ones((1, 1), "f"), y=-np.ones((1, 1), "f"))
    job = {
        "name": "sweep",
        "global_batch": 1,
        "lanes": 1,
        "arithmetic": "fast",  # integers would lose the small elements of a gradient
        "precision": precision,
        "data": {"format": "arrays", "train": "train.npz", "inputs": ["x"], "target": "y"},
        "start": {"weights": "start.safetensors"},
        "groups": [{"match": ["constant:.*"], "lr_factor": 0}],
        "optimizer": {"sgd": {"lr": 1}},
        "epochs": 1,
        "loss": "mae",
    }
    lines = [f"{key}: {json.dumps(value)}" for key, value in job.items()] + ["model:"] + [f"  - {json.dumps(x)}" for x in model]
    (folder / "job.yaml").write_text("\n".join(lines) + "\n")


def _in_pytorch(case: Case, dtype: torch.dtype) -> list[Tensor]:
    arguments = [x.to(dtype, copy=True).requires_grad_() for x in case.arguments]
    y = case.function(*arguments).to(dtype)
    if y.requires_grad:
        y.backward(_upstream(y) * y.float().isfinite().to(dtype))
    return [y.detach().float(), *(torch.zeros(x.shape) if x.grad is None else x.grad.float() for x in arguments)]


def differences(case: Case, results: Sequence[Tensor]) -> list[str]:
    """Describe the trials that agree with PyTorch neither in float32 nor in float64, beyond its own rounding errors."""
    found, failed = [], torch.tensor(False)
    for i, tensors in enumerate(zip(results, _in_pytorch(case, torch.float32), _in_pytorch(case, torch.float64), strict=True)):
        got, single, double = (x.reshape(len(case.arguments[0]), -1) for x in tensors)
        size, rounding = (x.nan_to_num(0, 0, 0).abs().amax(1, True) for x in (single, single - double))
        allowed = case.tolerance * size + 4 * rounding + case.noise + (case.gradient_noise if i else 0)
        if i == 0:
            right, failed = single.isnan() & ~got.isfinite(), ~single.isfinite().any(1, True)
        else:  # gradients count only where PyTorch could train on
            right = failed | ~single.isfinite()
        for want in (single, double):
            right |= (got == want) | ((got - want).abs() <= allowed + case.tolerance * want.nan_to_num(0, 0, 0).abs())
        for row in (~right).any(1).nonzero().flatten().tolist():
            column = right[row].int().argmin()
            place = ", ".join(f"{x[row]:.8g}" if x.dim() == 1 else f"row {row}" for x in case.arguments)
            found.append(
                f"{f'gradient {i}' if i else 'value'} at {place}: {got[row, column]:.6g}, want {single[row, column]:.6g}"
            )
    return found
