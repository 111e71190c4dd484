"""The versions of PyTorch that the package supports, and how their operators differ."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import torch

from lockstep._warnings import warn

OLDEST, NEWEST = (2, 12), (2, 16)  # as in pyproject.toml, and in the requirements of .ci
OLDEST_TRANSFORMERS = (5, 19)  # whose Trainer fit takes. Older ones lack private attributes that fit sets
OLDEST_LIGHTNING = (2, 5)  # the loops of older releases lack methods that fit calls


def minor(version: str) -> tuple[int, ...]:
    """Return the first two numbers of a version such as 2.12.1+cpu."""
    return tuple(map(int, re.findall(r"\d+", version)[:2]))


CLAMP_INCLUDES_BOUNDS = minor(torch.__version__) < (2, 14)
"""An element that equals a bound of clamp gets the whole gradient. Later it gets none, or half if the bound is a tensor."""


@contextmanager
def checked(version: str) -> Iterator[None]:
    """Surround the imports that depend on the version. An older one is refused; a newer one is tried, with a warning."""
    oldest, newest = (".".join(map(str, bound)) for bound in (OLDEST, NEWEST))
    problem = f"lockstep.torch supports PyTorch {oldest} to {newest}, but {version} is installed"
    remedy = f"run pip install 'torch=={newest}.*'"
    if minor(version) < OLDEST:
        raise ImportError(f"{problem}; {remedy}")
    if minor(version) <= NEWEST:
        yield
        return
    try:
        yield
    except (ImportError, AttributeError) as error:
        raise ImportError(f"{problem}; upgrade lockstep, or {remedy}") from error
    warn(
        f"{problem}. Its operators may behave differently, and fit may not notice, because it compares only one batch with "
        f"PyTorch; upgrade lockstep, or {remedy}"
    )
