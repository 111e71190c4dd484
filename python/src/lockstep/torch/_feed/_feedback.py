"""Notices a loader that runs the module, as for adversarial examples or pseudo-labels. It cannot get the weights of each step."""

import mmap
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from torch import nn, optim
from torch.nn.modules.module import register_module_forward_pre_hook

from lockstep._warnings import warn
from lockstep.torch._remedies import in_stages, remedy


@contextmanager
def noticing_feedback(module: nn.Module, optimizer: optim.Optimizer) -> Iterator[Callable[[], AbstractContextManager[None]]]:
    """Surround the reading of data. Yield a context manager for the calls of the module that fit itself makes meanwhile."""
    trained = {id(x) for group in optimizer.param_groups for x in group["params"] if x.requires_grad}
    parts = {id(part) for part in module.modules() if not trained.isdisjoint(map(id, part.parameters()))}
    paused = False

    def note(part: nn.Module, _: object) -> None:
        if id(part) in parts and not paused:
            called[0] = 1

    @contextmanager
    def unnoticed() -> Iterator[None]:
        nonlocal paused
        paused = True
        yield
        paused = False

    with mmap.mmap(-1, 1) as called, register_module_forward_pre_hook(note):  # forked workers share that memory
        yield unnoticed
        if called[0]:
            warn(
                "the loader calls the module, which does not get the weights of each step, so the batches differ from those of your loop; "
                f"move that computation into {remedy('step=', trainer='compute_loss')}, or {in_stages()}"
            )
