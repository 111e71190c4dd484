"""Takes the place of the call module.train(), which goes away with a script's loop."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager

from torch import nn

from lockstep._warnings import warn
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._private import BatchNorm
from lockstep.torch._remedies import remedy

_NO_MOMENTUM = 1e-90  # a job needs one above 0. Its product with any float32 rounds to 0


def modes_of(module: nn.Module) -> dict[nn.Module, bool]:
    return {m: m.training for m in module.modules()}


@contextmanager
def in_modes(modes: Mapping[nn.Module, bool]) -> Iterator[None]:
    """Set the attribute training of some modules, and afterwards undo that and any other change of it."""
    before = {m: m.training for m in modes}
    try:
        for m, training in modes.items():
            m.training = training
        yield
    finally:
        for m, training in before.items():
            m.training = training


@contextmanager
def following_modes(module: nn.Module, modes: Mapping[nn.Module, bool]) -> Iterator[dict[nn.Module, bool]]:
    """Surround a callback. Yield the modes in which a loop would train after it, if it has trained in modes.

    Switching the whole module, or a part that trains back to training, only belongs to an evaluation.
    If the whole module is left in eval mode, the loop has called train() next, which ends the modes of all parts.
    """
    wanted, known, train = dict(modes), modes_of(module), nn.Module.train
    depth, has_evaluated = 0, False  # a module that has arrived in eval mode is so without that

    def switch(part: nn.Module, mode: bool = True) -> nn.Module:
        nonlocal depth, has_evaluated
        has_evaluated |= part is module
        depth += 1
        try:
            return train(part, mode)
        finally:
            depth -= 1
            known[part] = part.training
            if not depth and part in modes:
                is_evaluation = part is module or (mode and modes[part])
                wanted.update({m: modes.get(m, True) if is_evaluation else mode for m in part.modules()})

    with replaced(nn.Module, "train", switch):
        yield wanted

    wanted |= {m: m.training for m in modes if known.get(m, m.training) != m.training}  # the attribute was assigned to
    layers = [m for m in module.modules() if not list(m.children())]  # a ModuleList keeps its mode when all its parts are switched
    if not any(wanted.get(m, True) for m in layers):
        wanted |= modes
    elif has_evaluated and not module.training and wanted != modes:
        keep = remedy("end the callback with module.train(), and then switch the submodule", trainer="override the model's train()")
        warn(
            "a callback has switched a submodule between training and eval mode, but fit ignores that, because the callback "
            f"left the whole module in eval mode. To keep the submodule's new mode, {keep}"
        )
        wanted |= modes
    wanted |= {m: True for m in module.modules() if m not in wanted}


@contextmanager
def with_frozen_statistics(module: nn.Module) -> Iterator[None]:
    """Surround a capture, so that it includes the running statistics that batch norms have stopped tracking.

    Lightning's BaseFinetuning freezes a batch norm in that way. In training mode, PyTorch then leaves the statistics out of the
    call, although eval mode still needs them. Here the norm tracks them with a momentum that is too small to change them.
    """
    with ExitStack() as stack:
        for m in module.modules():
            if isinstance(m, BatchNorm) and m.training and not m.track_running_stats and m.running_mean is not None:
                stack.enter_context(replaced(m, "track_running_stats", True))
                stack.enter_context(replaced(m, "momentum", _NO_MOMENTUM))
        yield


def switch_parts(module: nn.Module, parameters: Collection[int]) -> None:
    """Decide on the parts in eval mode of a module in training mode. parameters has the ids of those that are trained.

    Such a part is either meant so, or a pretrained model as it was loaded. A trained one with dropout is taken for the latter.
    """
    found: dict[str, str] = {}  # the first part with each outcome
    for name, part in _in_eval(module, "module"):
        idle = [m for m in part.modules() if not m.training]
        norms = [m for m in idle if getattr(m, "track_running_stats", False)]
        trained, drops = any(id(p) in parameters for p in part.parameters()), any(map(_drops, idle))
        if trained and drops:
            found.setdefault("fit trains it with its dropout turned on, unless you set the dropout rates to 0", name)
            for m in set(idle) - set(norms):
                m.training = True
        elif trained and not norms and len(idle) > 1:
            found.setdefault("stays in that mode while its weights are trained", name)
        if trained and norms and len(idle) > 1:
            found.setdefault("keeps the statistics of its batch norms frozen", name)
    for outcome, name in found.items():
        warn(f"{name} is in eval mode, and {outcome}. If your own training loop called module.train(), call it before fit too")


def _in_eval(module: nn.Module, path: str) -> Iterator[tuple[str, nn.Module]]:
    """Yield the outermost parts that are in eval mode."""
    for name, part in module.named_children():
        yield from _in_eval(part, f"{path}.{name}") if part.training else [(f"{path}.{name}", part)]


def _drops(m: nn.Module) -> bool:
    """Report whether a module has a rate such as Dropout.p, attention_dropout or drop_prob."""
    return any(isinstance(x, float) and x > 0 and (name == "p" or "drop" in name) for name, x in vars(m).items())
