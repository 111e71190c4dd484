"""Takes the place of the call module.train(), which goes away with a script's loop."""

from collections.abc import Iterator
from contextlib import contextmanager

from torch import nn

from lockstep._warnings import warn


@contextmanager
def in_training(module: nn.Module) -> Iterator[None]:
    """Switch a module to training mode, and back afterwards.

    In a module that has that mode already, a part in eval mode is either meant so, or a pretrained model as it was loaded.
    One that has trained parameters and dropout is taken for the latter.
    """
    modes = {m: m.training for m in module.modules()}
    try:
        if module.training:
            _switch_parts(module)
        else:
            module.train()
        yield
    finally:
        for m, training in modes.items():
            m.training = training


def _switch_parts(module: nn.Module) -> None:
    found: dict[str, str] = {}  # the first part with each outcome
    for name, part in _in_eval(module, "module"):
        idle = [m for m in part.modules() if not m.training]
        norms = [m for m in idle if getattr(m, "track_running_stats", False)]
        trained, drops = any(p.requires_grad for p in part.parameters()), any(map(_drops, idle))
        if trained and drops:
            found.setdefault("trains with its dropout, unless you set the rates to 0", name)
            for m in set(idle) - set(norms):
                m.training = True
        elif drops and len(idle) > 1:
            found.setdefault("is frozen, so it stays without dropout", name)
        if trained and norms and len(idle) > 1:
            found.setdefault("keeps the statistics of its batch norms", name)
    for outcome, name in found.items():
        warn(f"{name} is in eval mode, and {outcome}; if your loop called module.train(), call that first")


def _in_eval(module: nn.Module, path: str) -> Iterator[tuple[str, nn.Module]]:
    """Yield the outermost parts that are in eval mode."""
    for name, part in module.named_children():
        yield from _in_eval(part, f"{path}.{name}") if part.training else [(f"{path}.{name}", part)]


def _drops(m: nn.Module) -> bool:
    """Report whether a module has a rate such as Dropout.p, attention_dropout or drop_prob."""
    return any(isinstance(x, float) and x > 0 and (name == "p" or "drop" in name) for name, x in vars(m).items())
