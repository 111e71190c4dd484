"""Repeats the comparison with the overrides that change what a step computes."""

import math
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep._program import as_flags
from lockstep._spec import Encoder
from lockstep._warnings import warn
from lockstep.torch._capture._export import Step
from lockstep.torch._compare._reference import reference
from lockstep.torch._compare._step import gradients, validate
from lockstep.torch._training import Training

_NUMERICAL = re.compile(r'(precision|arithmetic|loss|data\.ignore)[.=](?!"?(float32|exact))')
_PLANNING = ("machines", "network", "network_latency", "adjust")  # flags
_ALL_MACHINES = re.compile(r'(machines"?[=:] ?)"?all\b"?')  # the comparison has no cluster, and plans for a typical one

# Fractions of the norm of the whole gradient. Products in int8 change it by some percent.
_NOTABLE, _WRONG = 0.2, 0.7


def numerical(job: Path, training: Training) -> list[str]:
    """Return the settings, as --set takes them, with which the job computes a step in another way than its file says."""
    settings = Encoder().overrides(training.overrides) + training.set_flags()
    planning = list(as_flags({name: training.flags.get(name) for name in _PLANNING}))
    if planning or any(setting.startswith("scale") for setting in settings):  # the plan may choose mixed precision
        flags = [*as_flags({"set": settings}), *planning]
        resolved = validate(job, "--resolved", *(_ALL_MACHINES.sub(r"\g<1>8", flag) for flag in flags))
        settings += map("=".join, re.findall(r"^(precision|edition|global_batch|lanes): (\w+)$", resolved, re.MULTILINE))
    found = [setting for setting in settings if _NUMERICAL.match(setting)]
    return found and found + [setting for setting in settings if setting.startswith(("edition=", "global_batch=", "batch_size=", "lanes="))]


def compare(
    job: Path, settings: Sequence[str], step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], trained: Sequence[str]
) -> None:
    """Refuse settings that spoil the gradient. Another loss is meant to change it, and gets only a warning."""
    got, want = gradients(job, *as_flags({"set": settings})), reference(step, batch, tensors).tensors
    errors = {name: (x - want[name]).norm().item() for name, x, _ in got.joined(tensors) if name in trained}
    error = math.hypot(*errors.values()) / max(math.hypot(*(want[name].norm().item() for name in trained)), 1e-30)
    if error <= _NOTABLE:
        return
    message = (
        f"with {', '.join(filter(_NUMERICAL.match, settings))}, the gradient for a sample of the records differs from PyTorch's "
        f"by {error:.0%}, and the largest difference is in {max(errors, key=errors.__getitem__)}"
    )
    remedy = 'overrides={"precision": "float32"} trains as PyTorch does'
    if any(setting.startswith(("loss", "data")) for setting in settings):
        warn(message)
    elif error <= _WRONG:
        warn(f"{message}; {remedy}")
    else:
        raise InvalidJob(f"{message}; {remedy}")
