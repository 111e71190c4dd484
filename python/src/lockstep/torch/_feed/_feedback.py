"""Notices a loader that runs the module, as for adversarial examples or pseudo-labels. It cannot get the weights of each step."""

import mmap
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from multiprocessing.reduction import ForkingPickler
from typing import Any

import torch
from torch import Tensor, nn, optim
from torch.multiprocessing.reductions import reduce_tensor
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

    # Forked workers inherit the hook, and share the mapped byte with this process.
    with mmap.mmap(-1, 1) as called, register_module_forward_pre_hook(note), _watching_new_workers(trained) as called_there:
        yield unnoticed
        if called[0] or called_there:
            warn(
                "the loader calls the module, and will see outdated weights, because fit does not update your module after "
                "each step. The batches will differ from those of a plain PyTorch loop. Move that computation into "
                f"{remedy('step=', trainer='compute_loss')}, or {in_stages()}"
            )


@contextmanager
def _watching_new_workers(trained: set[int]) -> Iterator[Tensor]:
    """Yield a flag that a worker sets when it calls a module with one of the trained parameters, which are given by their ids.

    By default, workers are not forked, so they inherit no hook. They get the module by unpickling the dataset and the collate_fn.
    Each trained parameter therefore takes a _Watcher along when it is pickled for a worker.
    """
    watcher = _Watcher()

    def reduce(x: Tensor) -> Any:
        return (watcher.rebuild, reduce_tensor(x)) if id(x) in trained else reduce_tensor(x)

    ForkingPickler.register(nn.Parameter, reduce)
    try:
        yield watcher.called
    finally:
        ForkingPickler.register(nn.Parameter, reduce_tensor)


class _Watcher:
    """Watches the calls of modules in the worker that unpickles it."""

    def __init__(self) -> None:
        self.called = torch.tensor(False, device="cpu")  # PyTorch moves it to shared memory when it is pickled for a worker
        self._trained: set[int] = set()  # the ids of the worker's parameters

    def rebuild(self, build: Callable[..., Tensor], arguments: tuple[Any, ...]) -> Tensor:
        if not self._trained:
            register_module_forward_pre_hook(self._note)
        x = build(*arguments)
        self._trained.add(id(x))
        return x

    def _note(self, part: nn.Module, _: object) -> None:
        if not self._trained.isdisjoint(map(id, part.parameters())):
            self.called.fill_(True)
