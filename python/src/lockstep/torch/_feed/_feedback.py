"""Notices a loader that runs the module, as for adversarial examples or pseudo-labels. It cannot get the weights of each step."""

import mmap
from collections.abc import Iterator
from contextlib import contextmanager

from torch import nn, optim
from torch.nn.modules.module import register_module_forward_pre_hook

from lockstep._warnings import warn
from lockstep.torch._remedies import in_stages, remedy


@contextmanager
def noticing_feedback(module: nn.Module, optimizer: optim.Optimizer) -> Iterator[None]:
    """Surround the reading of data."""
    trained = {id(x) for group in optimizer.param_groups for x in group["params"] if x.requires_grad}
    parts = {id(part) for part in module.modules() if not trained.isdisjoint(map(id, part.parameters()))}

    def note(part: nn.Module, _: object) -> None:
        if id(part) in parts:
            called[0] = 1

    with mmap.mmap(-1, 1) as called, register_module_forward_pre_hook(note):  # forked workers share that memory
        yield
        if called[0]:
            warn(
                "the loader calls the module, which does not get the weights of each step, so the batches differ from those of your loop; "
                f"move that computation into {remedy('step=', trainer='compute_loss')}, or {in_stages()}"
            )
