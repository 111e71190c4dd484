"""Compares one step of a job with PyTorch."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep._pipe import call
from lockstep._warnings import warn
from lockstep.torch._capture._export import Step
from lockstep.torch._capture._modes import in_modes, modes_of
from lockstep.torch._compare import _heap
from lockstep.torch._compare._reference import Reference, reference, restored
from lockstep.torch._compare._rounding import Deviations, nudged, repeating, variants
from lockstep.torch._compare._sample import Sampler
from lockstep.torch._feed._layout import describe
from lockstep.torch._feed._reading import Splits
from lockstep.torch._remedies import in_callback
from lockstep.torch._weights import File

_LOSS = "the loss"
_TOLERANCE = 1e-3  # of the norm of a tensor
_FLOOR = 1e-5  # of the largest norm: a gradient that should be 0, as of a bias before a batch norm, is rounding noise
_COARSE = 1e-6  # of the largest element of a gradient; smaller ones are near the resolution of the exact sums
_NEGLIGIBLE = 1e-6  # losing such a gradient, as of an improbable token, does no harm
_MAX_LOST = 0.01  # the fraction of a gradient that may underflow without a warning


class ReadsPadding(InvalidJob):
    """The padding that a job adds changes the result. by_noise means that this needs random numbers other than their mean."""

    by_noise = False


@contextmanager
def revealed(tensors: Mapping[str, Tensor]) -> Iterator[None]:
    """Vary the trained tensors whose elements are all equal. Zeros would hide the layers before them from the comparison."""
    generator = torch.Generator().manual_seed(0)
    flat = {name: x for name, x in tensors.items() if x.requires_grad and x.numel() and x.min() == x.max()}
    with restored(flat):
        for x in flat.values():
            fan_in = x[0].numel() if x.dim() else 1
            x.detach().add_(torch.rand(x.shape, generator=generator), alpha=0.1 / math.sqrt(fan_in))
        yield


def validate(job: Path, *flags: str) -> str:
    """Return the output of the command validate."""
    return call(["validate", *flags, str(job)], job.parent).output.decode()


def gradients(job: Path, *flags: str) -> File:
    """Return what the program computes for the first batch of a job."""
    out = job.with_name("gradients.safetensors")
    _heap.release()
    validate(job, f"--gradients={out}", *flags)
    return File(out)


def check_padding(step: Step, data: Splits, sampler: Sampler, count: int, tensors: Mapping[str, Tensor], level: float) -> None:
    """Refuse a step that gives other results in PyTorch if count records of a batch get the padding that they have in the job.

    level is the value of uniform random numbers.
    """

    def deviations(narrow: list[Tensor]) -> Iterator[tuple[str, Tensor]]:
        want, got = (reference(step, records, tensors, level).tensors for records in (narrow, sampler.widened(narrow)))
        return ((name, got[name] - x) for name, x in want.items() if x.is_floating_point())

    for split, batch in {id(batch): (split, batch) for split, kept in data.narrowest.items() for batch in kept}.values():
        if not (short := sampler.short(batch)):
            continue
        picked = sampler.longest_first(batch).repeat(1 if split == "train" else count)[:count]
        narrow = [x[picked].cpu() for x in batch]
        with revealed(tensors):
            want = reference(step, narrow, tensors, level)
            got = reference(step, sampler.widened(narrow), tensors, level)
            trained = [name for name in want.tensors if tensors[name].requires_grad]
            errors = _distances(got.loss, ((name, x) for name, x in got.tensors.items() if not x.equal(want.tensors[name])), want)
            others = variants(step, narrow, tensors, trained, level)
            difference = math.isfinite(want.loss) and _unexplained(errors, want, others, partial(deviations, narrow), tensors, trained)
        if difference:
            places, held = list(data.layout.axes), " and ".join(list(data.arrays)[1:])
            how = ", ".join(f"{describe(places[i])} to {list(data.train.shapes[i])} with {data.padding[i]}" for i in short)
            error = ReadsPadding(
                f"{data.arrays[split].what}: the batches differ in length, so the job would pad {how}. That padding changes the "
                f"result: {difference}. To fix this, mask the padding in the module and the loss, or let the collate_fn pad all "
                "batches to one length"
                + (f". If the records grow with the epochs, as in progressive resizing, change their size in {in_callback()}" if data.preview else "")
                + (held and (
                    f". Training, validation and test data are all padded to the same shape; to evaluate {held} data of another "
                    "shape, do so in on_epoch"
                ))
            )
            error.by_noise = level != 0.5
            raise error


def compare(
    job: Path, rewrite: Callable[[], None], step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str]
) -> str | None:
    """Describe a difference from PyTorch's loss, gradients or buffers that rounding does not explain, if there is one.

    rewrite gives the job the present values of the tensors.
    """

    def deviations() -> Iterator[tuple[str, Tensor]]:
        rewrite()
        got, want = gradients(job), reference(step, batch, tensors).tensors
        return ((name, x - want[name]) for name, x, _ in got.joined(tensors) if name in trained)

    got, want = gradients(job), reference(step, batch, tensors)
    sizes = _sizes(want)
    if not all(math.isfinite(sizes[name]) for name in (_LOSS, *trained)):
        raise InvalidJob(
            f"PyTorch's loss or gradients for {len(batch[0])} of the records are not finite (NaN or inf); check the data and the "
            "module. If the step draws a random mask, that mask may be empty during this check, so draw it in the collate_fn "
            "instead"
        )
    if not max(sizes[name] for name in trained):
        warn(f"the job could not be compared with PyTorch, because the gradient for a sample of {len(batch[0])} records is 0")
        return None
    errors = {name: sizes[name] for name in trained}  # for those that the file lacks
    errors |= _distances(float(got.metadata["loss"]), ((name, x) for name, x, _ in got.joined(tensors)), want)
    if difference := _unexplained(errors, want, variants(step, batch, tensors, trained), deviations, tensors, trained):
        return difference
    _warn_of_underflow(step, batch, tensors, want)
    _compare_inference(float(got.metadata["inference_loss"]), step, batch)
    return None


def _sizes(want: Reference) -> dict[str, float]:
    return {name: x.norm().item() for name, x in want.tensors.items() if x.is_floating_point()} | {_LOSS: abs(want.loss)}


def _unexplained(
    errors: Mapping[str, float],
    want: Reference,
    others: Iterator[Iterable[tuple[Reference, float]]],
    deviations: Deviations,
    tensors: Mapping[str, Tensor],
    trained: Sequence[str],
) -> str | None:
    """Describe one of the distances from want that is too large for rounding, if there is one. others are variants of want."""
    sizes = _sizes(want)
    largest = max(sizes[name] for name in trained)
    allowed = {name: _TOLERANCE * sizes[name] + _FLOOR * largest for name in errors}
    while not all(errors[name] <= allowed[name] for name in errors) and (group := next(others, None)):
        moves = [(_distances(other.loss, other.tensors.items(), want), factor) for other, factor in group]
        allowed = {name: max(bound, 3 * min(factor * moved[name] for moved, factor in moves)) for name, bound in allowed.items()}

    wrong = [name for name in errors if not errors[name] <= allowed[name]]
    if wrong and all(name in trained and math.isfinite(errors[name]) for name in wrong):  # a flip changes only gradients
        wrong = repeating(deviations, {name: allowed[name] for name in wrong}, tensors, trained)
    if wrong:
        name = wrong[-1]  # the nearest to the loss
        return f"{'the gradient of ' if name in trained else ''}{name} differs by {errors[name] / max(sizes[name], 1e-30):.1%}"
    return None


def _warn_of_underflow(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], want: Reference) -> None:
    """Warn if gradients are too small for the exact sums, but large enough for an adaptive optimizer, and not just rounding noise."""
    trained = [name for name in want.tensors if tensors[name].requires_grad and tensors[name].numel()]
    lost = {}
    for name in trained:
        size = want.tensors[name].abs()
        coarse = _COARSE * size.max()
        if coarse > _NEGLIGIBLE and (mask := (size > _NEGLIGIBLE) & (size < coarse)).count_nonzero() >= _MAX_LOST * size.numel():
            lost[name] = mask
    other = nudged(step, batch, tensors, trained, 1).tensors if lost else {}
    advice = "normalize the inputs" if any(x.is_floating_point() for x in batch) else "this is usual for the rows of improbable tokens"
    for name, mask in lost.items():
        if (fraction := (mask & torch.isclose(other[name], want.tensors[name], 0.01, 0)).float().mean()) >= _MAX_LOST:
            warn(
                f"{fraction:.0%} of the gradient of {name} is too small compared with its largest values, and may be rounded to "
                f"zero. Those weights may not learn; {advice}. To avoid the rounding, pass "
                'overrides={"arithmetic": "fast"}. The trained weights then depend on the number of workers'
            )
            return


def _distances(loss: float, tensors: Iterable[tuple[str, Tensor]], want: Reference) -> dict[str, float]:
    """Return the norms of the differences, with the loss last."""
    distances = {name: (x - want.tensors[name]).norm().item() for name, x in tensors if x.is_floating_point()}
    return distances | {_LOSS: abs(loss - want.loss)}


def _compare_inference(got: float, step: Step, batch: Sequence[Tensor]) -> None:
    try:
        with in_modes(modes_of(step)), torch.enable_grad():  # without gradients, transformers take a path that drops the outputs for padding
            want = step.eval()(*(x.clone() for x in batch)).item()
    except (RuntimeError, TypeError, ValueError, AttributeError, IndexError, InvalidJob):  # in inference it returns other outputs
        want = math.nan
    if not math.isclose(got, want, rel_tol=10 * _TOLERANCE, abs_tol=_FLOOR):
        warn(
            "in eval mode the module does more than turn off dropout and use running statistics. Training is not affected, but "
            "the job's test metrics and predictions ignore that extra behavior. To get correct results, evaluate the module in "
            "PyTorch"
        )
