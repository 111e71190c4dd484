"""Lists what decides the records of a loader without reading any, so that a change by a callback can be noticed and undone."""

from collections.abc import Sequence
from typing import Any

from torch.utils.data import DataLoader

from lockstep.torch._capture._variables import Number, classes, definitions, identities, is_installed, numbers
from lockstep.torch._feed._loader import parts_of

_DEPTH = 6  # references from a loader to a number, as in loader.dataset.transform.transforms[1].std


def attributes_of(data: Any, *, without: Sequence[object], sets_epoch: bool) -> dict[str, Number]:
    """Return the variables that the parts of a loader and the user's code in them lead to, but not through the objects in without.

    sets_epoch says that each pass calls set_epoch, so a callback may do that too.
    """
    if isinstance(data, list | tuple):
        return {}

    parts = parts_of(data)
    loaders = {type(x).__name__: x for x in parts if isinstance(x, DataLoader)}
    roots = {type(x).__name__: x for x in parts if not isinstance(x, DataLoader)}
    kinds = [*map(type, parts), *classes(roots, without)]
    code = definitions(kind for kind in kinds if not is_installed(kind))
    roots |= {name: x for name, x in code.items() if not name.endswith(".__init__")}

    found = numbers(loaders | roots, _DEPTH, without)
    if sets_epoch:
        counted = tuple(f"{type(x).__name__}." for x in parts if hasattr(x, "set_epoch"))
        found = {name: x for name, x in found.items() if not (name.startswith(counted) and type(x.value) is int)}
    found |= identities(loaders, 1) | identities(roots, _DEPTH, [*without, *loaders.values()])

    of_loaders = tuple(f"{name}." for name in loaders)  # their private attributes follow the running pass
    return {name: x for name, x in found.items() if not (name.startswith(of_loaders) and "._" in name)}
