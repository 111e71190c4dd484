"""Refuses a step or a loader that changes the optimizer's settings, such as its learning rate.

A job gets the settings of all its steps before it starts, so it would train without such a change.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from torch import Tensor, optim

from lockstep._errors import InvalidJob
from lockstep.torch._remedies import in_callback, remedy

_END = object()


class ChangesOptimizer(InvalidJob):
    """Code that workers do not run has changed a setting of the optimizer."""


def settings_of(group: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a parameter group, without tensors."""
    return {key: value.tolist() if isinstance(value, Tensor) else value for key, value in group.items() if key != "params"}


@contextmanager
def constant_settings(optimizer: optim.Optimizer, culprit: str, advice: str = "") -> Iterator[None]:
    """Surround the user's code. If it changes a setting, undo that and raise ChangesOptimizer, whose message begins with culprit."""
    before = [settings_of(group) for group in optimizer.param_groups]
    yield

    changed = []
    for group, old in zip(optimizer.param_groups, before, strict=False):
        new = settings_of(group)
        for key in optimizer.defaults:  # the script may keep notes of its own under other keys
            if key in old and new.get(key) is not old[key] and new.get(key) != old[key]:
                group[key] = old[key]
                changed.append(key)
    if changed:
        raise refusal(culprit, changed[0], advice)


def refusal(culprit: str, setting: str, advice: str = "", line: str = "") -> ChangesOptimizer:
    """Return the error for code that changes a setting. line quotes that code, if it is known."""
    return ChangesOptimizer(f"{culprit} changes the optimizer's {setting}, which a job would not follow; {advice or _advice(setting)}{line}")


def with_constant_settings(batches: Iterable[Any], optimizer: optim.Optimizer) -> Iterator[Any]:
    """Yield the batches of a loader. Between two of them, the scheduler and the callbacks are free to change the optimizer."""
    with constant_settings(optimizer, "the loader"):
        iterator = iter(batches)
    while True:
        with constant_settings(optimizer, "the loader"):
            batch = next(iterator, _END)
        if batch is _END:
            return
        yield batch


def _advice(setting: str) -> str:
    if setting != "lr":
        return f"remove that, and set it in {in_callback()}"
    return remedy(
        "remove that, and pass a function from the step to the rate, or your LRScheduler, as scheduler=",
        trainer="remove that, and give the Trainer a LambdaLR in optimizers=",
        lightning='remove that, and return a LambdaLR with "interval": "step" from configure_optimizers',
    )
