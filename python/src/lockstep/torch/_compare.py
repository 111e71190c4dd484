"""Compares one step of a job with PyTorch."""

import math
from collections.abc import Mapping, Sequence
from pathlib import Path

import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep._program import Child, failure
from lockstep._warnings import warn
from lockstep.torch._capture import Step
from lockstep.torch._reference import Reference, reference
from lockstep.torch._weights import File

_TOLERANCE = 1e-3  # of the norm of a tensor
_FLOOR = 1e-5  # of the largest norm: a gradient that should be 0, as of a bias before a batch norm, is rounding noise
_NUDGE = 3e-6  # a relative change of the weights that has more effect than rounding


def reveal(tensors: Mapping[str, Tensor]) -> None:
    """Change the trained tensors whose elements are all equal. Zeros would hide the layers before them from the comparison."""
    generator = torch.Generator().manual_seed(0)
    for tensor in tensors.values():
        if tensor.requires_grad and tensor.numel() and tensor.min() == tensor.max():
            tensor.detach().add_(
                torch.rand(tensor.shape, generator=generator), alpha=0.1 / math.sqrt(tensor[0].numel() if tensor.dim() else 1)
            )


def gradients(job: Path) -> File:
    """Return what the program computes for the first batch of a job."""
    out = job.with_name("gradients.safetensors")
    child = Child(["validate", f"--gradients={out}", str(job)])
    try:
        code = child.wait()
    finally:
        child.stop(kill=True)
    if code != 0:
        raise failure(code, "".join(child.stderr).replace(f"{job.parent}/", ""))
    return File(out)


def compare(
    got: File, step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str], custom: str
) -> None:
    """Refuse a job whose loss, gradients or buffers differ from PyTorch's by more than rounding explains. It changes the parameters."""
    want = reference(step, batch, tensors)
    if not math.isfinite(want.loss) or not all(want.tensors[name].isfinite().all() for name in trained):
        raise InvalidJob(
            f"PyTorch's loss or gradients of the first {len(batch[0])} records are not finite; check the data and the module"
        )
    _compare_inference(float(got.metadata["inference_loss"]), step, batch)
    ours = Reference(
        float(got.metadata["loss"]),
        dict.fromkeys(trained, torch.zeros(())) | {name: value for name, value, _ in got.joined(tensors)},
    )
    errors, largest = _distances(ours, want), max(want.tensors[name].norm().item() for name in trained)
    sizes = {name: want.tensors[name].norm().item() for name in ours.tensors} | {"the loss": abs(want.loss)}
    allowed = {name: _TOLERANCE * size + _FLOOR * largest for name, size in sizes.items()}
    # Rounding can flip a ReLU or a maximum, and deep networks amplify it. PyTorch's own sensitivity says by how much.
    for sign in (1, -2):
        if all(errors[name] <= allowed[name] for name in errors):
            return
        generator = torch.Generator().manual_seed(0)
        for name in trained:
            tensors[name].detach().mul_(1 + sign * _NUDGE * torch.randn(tensors[name].shape, generator=generator))
        moved = _distances(reference(step, batch, tensors), want)
        allowed = {name: max(bound, 3 * moved[name]) for name, bound in allowed.items()}
    if wrong := [name for name in errors if not errors[name] <= allowed[name]]:
        raise InvalidJob(
            _explained(wrong[-1], errors[wrong[-1]] / max(sizes[wrong[-1]], 1e-30), wrong[-1] in trained)
            + (custom if wrong[-1] in trained else "")
        )


def _distances(got: Reference, want: Reference) -> dict[str, float]:
    """Return the norms of the differences, in the order of the module and with the loss last."""
    names = [name for name in want.tensors if name in got.tensors and want.tensors[name].is_floating_point()]
    return {name: (got.tensors[name] - want.tensors[name]).norm().item() for name in names} | {
        "the loss": abs(got.loss - want.loss)
    }


def _explained(name: str, error: float, is_gradient: bool) -> str:
    if is_gradient:
        what, cause = (
            f"the gradient of {name}",
            "a hook or a custom autograd.Function behind that parameter, whose backward pass workers cannot run",
        )
    else:
        what, cause = (
            name,
            "an operation that mixes records or reads the size of the batch, or state that the module keeps between calls",
        )
    return (
        f"the job would not train as PyTorch does: for the first records, {what} differs by {error:.1%}. "
        f"The usual cause is {cause}. If the module has none, please report it"
    )


def _compare_inference(got: float, step: Step, batch: Sequence[Tensor]) -> None:
    modes = {module: module.training for module in step.modules()}
    try:
        with torch.enable_grad():  # without it, transformers take a path that drops the outputs for padding
            want = step.eval()(*(x.clone() for x in batch)).item()
    except (RuntimeError, TypeError, ValueError, AttributeError, IndexError):  # in inference it returns other outputs
        want = math.nan
    finally:
        for module, training in modes.items():
            module.training = training
    if not math.isclose(got, want, rel_tol=10 * _TOLERANCE, abs_tol=_FLOOR):
        warn(
            "in eval mode the module computes something else than in training without dropout and with the running statistics; training is "
            "not affected, but the test metrics and the predictions of the job are those of the training graph, so evaluate the module itself"
        )
