"""Finds the counters of a dataset, a transform or a collate_fn, such as `self.calls += 1` for a curriculum.

If the records depend on such a counter, they may change in any epoch, however alike they are in the first ones. The test reads of
fit must also not advance it. A counter that is only logged does not count.
"""

import inspect
import re
from functools import lru_cache
from types import CodeType

from torch import Tensor
from torch.utils.data import DataLoader

from lockstep.torch._capture._flow import Source, incremented
from lockstep.torch._capture._lines import is_own
from lockstep.torch._capture._variables import Snapshot, Variable


class Counters:
    """The counters among the variables of a snapshot."""

    def __init__(self, snapshot: Snapshot) -> None:
        codes = frozenset(x.__code__ for x in snapshot.objects.values() if inspect.isfunction(x) and is_own(x.__code__))
        self._names = _counters_of(codes)
        self._snapshot = snapshot if self._names else Snapshot({})  # a snapshot of a large dataset takes much memory

    def have_moved(self) -> bool:
        return any(map(self._is_counter, self._snapshot.changes()))

    def restore(self) -> None:
        """Set the counters back, together with what has changed beside them, such as a cache whose slots they number."""
        has_file = any(hasattr(type(x), "seek") for x in self._snapshot.objects.values())  # a counter may track its position
        if has_file or not self.have_moved():
            return

        for variable in self._snapshot.changes():
            # A collate_fn that is a method of the module leads to its weights, and a loader keeps its persistent workers.
            if self._is_counter(variable) or not isinstance(variable.owner, Tensor | DataLoader):
                variable.undo()

    def _is_counter(self, variable: Variable) -> bool:
        return not self._names.isdisjoint(re.findall(r"\w+", variable.name))


@lru_cache(maxsize=64)
def _counters_of(functions: frozenset[CodeType]) -> frozenset[str]:
    """Return the names of the variables and attributes that some functions increment, and on which their results depend."""
    source = Source({code.co_filename for code in functions}, None, (), running={code.co_name for code in functions})
    names = {name for code in functions if (definition := source.definition(code)) for name in incremented(definition)}
    return frozenset(name.lstrip(".") for name in names if name and source.names_reach_loss({name}, trusts_calls=True))
