"""The seed of a job, and the generators from which a script's data draw."""

import hashlib
import pickle
import random
from collections.abc import Callable, Iterable

import numpy as np
import torch
from torch import Tensor

_MAX_MANUAL_SEED = 1 << 40  # a process that sets no seed gets one of 64 random bits


def job_seed(weights: Iterable[Tensor]) -> int:
    """Return a seed that follows from torch.manual_seed and the start weights.

    A further call starts from other weights, and so draws other numbers. An interrupted call leaves the weights alone,
    so its repetition is the same job, also in a new process.
    """
    manual = torch.initial_seed()
    digest = hashlib.sha256(str(manual if manual < _MAX_MANUAL_SEED else None).encode())
    for x in weights:
        digest.update(x.detach().contiguous().view(-1).numpy())
    return int.from_bytes(digest.digest()[:6], "little")


def random_state() -> bytes:
    """Return a value that changes when Python or NumPy draws a random number."""
    return pickle.dumps((random.getstate(), np.random.get_state()))


def global_state() -> bytes:
    """Like random_state, with PyTorch."""
    return random_state() + torch.get_rng_state().numpy().tobytes()


def snapshot(*loaders: object) -> Callable[[], None]:
    """Return a function that takes the global generators, and those of some DataLoaders, back to their present state."""
    owners = [*loaders, *(getattr(loader, "sampler", None) for loader in loaders)]
    generators = [torch.default_generator, *(getattr(owner, "generator", None) for owner in owners)]
    states = [(g, g.get_state()) for g in generators if isinstance(g, torch.Generator)]
    python, numpy = random.getstate(), np.random.get_state()

    def restore() -> None:
        random.setstate(python)
        np.random.set_state(numpy)
        for generator, state in states:
            generator.set_state(state)

    return restore
