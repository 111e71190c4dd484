"""The seed of a job, and the generators from which a script's data draw."""

import hashlib
import pickle
import random
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch.utils.data import ConcatDataset, DataLoader

from lockstep.torch._capture._variables import GENERATORS, Snapshot
from lockstep.torch._feed._memory import Memory, check_cache, supply_refusal
from lockstep.torch._private import reseed_quietly

State = list[Any]  # of Generators. It survives JSON, with lists for its arrays

_MAX_MANUAL_SEED = 1 << 40  # a process that sets no seed gets one of 64 random bits
_NESTING = 8  # wrappers around a dataset or a sampler that are searched
_SEEDED = "_lockstep_seeded"  # an attribute of modules, which their copies keep


def is_seeded() -> bool:
    return torch.initial_seed() < _MAX_MANUAL_SEED


def mark_seeded(module: nn.Module, *_: object) -> None:
    """Record whether a seed was set when a module got its first parameter. A later seed, as that of a Trainer, would hide that."""
    if not torch.compiler.is_compiling():
        vars(module).setdefault(_SEEDED, is_seeded())


def was_seeded(module: nn.Module) -> bool:
    """Report what mark_seeded has recorded; False for a module that is older than the import of this package."""
    return vars(module).get(_SEEDED, False)


def job_seed(weights: Iterable[Tensor]) -> int:
    """Return a seed that follows from torch.manual_seed and the start weights.

    A further call starts from other weights, and so draws other numbers. An interrupted call leaves the weights alone,
    so its repetition is the same job, also in a new process.
    """
    digest = hashlib.sha256(str(torch.initial_seed() if is_seeded() else None).encode())
    for x in weights:
        digest.update(x.detach().contiguous().view(-1).numpy())
    return int.from_bytes(digest.digest()[:6], "little")


def random_state() -> bytes:
    """Return a value that changes when Python or NumPy draws a random number."""
    return pickle.dumps((random.getstate(), np.random.get_state()))


def global_state() -> bytes:
    """Like random_state, with PyTorch."""
    return random_state() + torch.get_rng_state().numpy().tobytes()


def state_reader(owners: Iterable[object]) -> Callable[[], bytes]:
    """Return a function like global_state, which also covers all generators that some objects lead to."""
    read_own = own_state_reader(owners)
    return lambda: global_state() + read_own()


def own_state_reader(owners: Iterable[object]) -> Callable[[], bytes]:
    """Like state_reader, but without the global generators."""
    shared = (torch.default_generator, getattr(random.random, "__self__", None), getattr(np.random.rand, "__self__", None))
    found = [x for x in _generators_in(variables_of(owners)) if x not in shared]
    return lambda: pickle.dumps([x.get_state().numpy() if isinstance(x, torch.Generator) else x for x in found])


def own_snapshot(owners: Iterable[object]) -> Callable[[], bool]:
    """Return a function that takes the generators and the memory that some objects lead to back to their present state.

    The function returns False if the memory could not be set back.
    """
    variables = variables_of(owners)
    memory, undo = Memory(variables), list[Callable[[], object]]()
    for x in _generators_in(variables):
        if isinstance(x, np.random.Generator):
            undo.append(partial(setattr, x.bit_generator, "state", x.bit_generator.state))
        elif isinstance(x, random.Random):
            undo.append(partial(x.setstate, x.getstate()))
        elif isinstance(x, np.random.RandomState):
            undo.append(partial(x.set_state, x.get_state(legacy=False)))
        else:
            undo.append(partial(x.set_state, x.get_state()))

    def restore() -> bool:
        is_restored = memory.restore()
        for action in undo:
            action()
        return is_restored

    return restore


def parts_of(loader: Any) -> list[Any]:
    """Return a loader with the objects that decide its batches, also those of a DataLoader that it wraps."""
    parts = [loader, *(x for x in getattr(loader, "__dict__", {}).values() if isinstance(x, DataLoader))]
    for _ in range(_NESTING):
        parts += [getattr(x, name, None) for x in parts for name in ("batch_sampler", "sampler", "dataset", "collate_fn")]
        parts += [one for x in parts if isinstance(x, ConcatDataset) for one in x.datasets]
        parts = list({id(x): x for x in parts if x is not None}.values())
    return parts


def variables_of(owners: Iterable[object]) -> Snapshot:
    """Return a snapshot of some loaders or datasets, and of their parts."""
    return Snapshot({"data": {str(i): x for i, x in enumerate(part for owner in owners for part in parts_of(owner))}})


def _generators_in(variables: Snapshot) -> list[Any]:
    return [x for x in variables.objects.values() if issubclass(type(x), (*GENERATORS, torch.Generator)) and not isinstance(x, random.SystemRandom)]


class Generators:
    """The global generators of Python, NumPy and PyTorch, and the attribute generator of some loaders or samplers."""

    def __init__(self, owners: Iterable[object]) -> None:
        found = [torch.default_generator, *(getattr(owner, "generator", None) for owner in owners)]
        self._torch = [generator for generator in found if isinstance(generator, torch.Generator)]

    def get(self) -> State:
        return [random.getstate(), np.random.get_state(legacy=False), *(generator.get_state() for generator in self._torch)]

    def set(self, state: State) -> None:
        (version, words, gauss), numpy, *others = state
        random.setstate((version, tuple(words), gauss))
        np.random.set_state(numpy)
        for generator, own in zip(self._torch, others, strict=True):
            generator.set_state(torch.as_tensor(own, dtype=torch.uint8))

    def seed(self, seed: int) -> None:
        random.seed(seed)
        np.random.seed(seed)
        for generator in self._torch:
            generator.manual_seed(seed)

    def jump(self, key: int) -> None:
        """Move all generators to states that follow from their present ones and a key, and differ from those of branch_off."""
        random.seed(f"{random.getrandbits(64)} {key}")
        np.random.seed([np.random.randint(1 << 31), key % (1 << 32)])
        for generator in self._torch:
            reseed = reseed_quietly if generator is torch.default_generator else generator.manual_seed
            reseed(zlib.crc32(torch.randint(1 << 62, (4,), generator=generator).numpy(), key))


def snapshot(*loaders: object) -> Callable[[], bool]:
    """Like own_snapshot for some loaders, but the function also sets the global generators back."""
    generators = Generators([*loaders, *(getattr(loader, "sampler", None) for loader in loaders)])
    state, restore_own = generators.get(), own_snapshot(loaders)

    def restore() -> bool:
        is_restored = restore_own()
        generators.set(state)
        return is_restored

    return restore


def without_trace[T](loader: object, read: Callable[[], T]) -> T:
    """Return the result of a test read of a loader, and undo its effects. Raise InvalidJob if it would change later batches."""
    restore, memory = snapshot(loader), Memory(variables_of([loader]))
    try:
        result = read()
        if queue := memory.changed_queue():
            raise supply_refusal(queue)
        if not restore():
            check_cache(Memory(variables_of([loader])), read)
        return result
    finally:
        restore()


@contextmanager
def seeded(owners: Iterable[object], seed: int = 0) -> Iterator[None]:
    """For a while, give the Generators of some objects a fixed seed."""
    generators = Generators(owners)
    state = generators.get()
    try:
        generators.seed(seed)
        yield
    finally:
        generators.set(state)


def branch_off() -> None:
    """Let the global generators draw other numbers than they would have, which still follow from their present state."""
    random.seed(random.getrandbits(64))
    np.random.seed(np.random.randint(1 << 31))
    reseed_quietly(zlib.crc32(torch.randint(1 << 62, (4,)).numpy()))  # a drawn number itself could be the seed of a loader's worker
