"""Lets a capture pass the metrics and assertions of a step.

They read tensors into Python, but the tensors of a capture have no elements. So each ordinary call of the step records what it
reads, and the capture gets those values again wherever the source shows that they cannot reach the loss. Trial calls
with scaled numbers, in a process of their own, find one that gets there unseen, as through a function or another name of an object.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
from torch import Tensor
from torch.overrides import handle_torch_function, has_torch_function

from lockstep._warnings import warn
from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._lines import Call, quote
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._private import FakeTensor
from lockstep.torch._remedies import remedy, samples_metrics

_READS = {"item", "tolist", "numpy", "__array__", "__bool__", "__int__", "__float__", "__format__", "equal", "allclose", "_assert"}
_MAX_LISTED = 5  # lines in the warning


def reads_elements(function: Callable[..., Any]) -> bool:
    return getattr(function, "__name__", "") in _READS


def accumulates(function: Callable[..., Any]) -> bool:
    return function in (Tensor.add_, Tensor.__iadd__)


@contextmanager
def readable() -> Iterator[None]:
    """Let a capture format numbers that depend on the size of the batch, and see tolist, which bypasses a TorchFunctionMode."""
    plain = FakeTensor.tolist

    def tolist(x: Tensor) -> Any:
        return handle_torch_function(plain, (x,), x) if has_torch_function((x,)) else plain(x)

    with ExitStack() as stack:
        stack.enter_context(replaced(FakeTensor, "tolist", tolist))
        for kind in (torch.SymInt, torch.SymFloat):
            stack.enter_context(replaced(kind, "__format__", lambda x, _: str(x)))
        yield


class Metrics:
    """The calls of a step that do not affect its loss. Each is known by the stack of the user's functions."""

    def __init__(self, source: Source) -> None:
        self.source = source
        self._values: dict[Sequence[Call], list[Any]] = defaultdict(list)
        self._replayed: dict[Sequence[Call], int] = defaultdict(int)
        self._harmless: dict[Sequence[Call], bool] = {}
        self._dropped: dict[Call, None] = {}  # an ordered set
        self._scaled: float | None = None
        self._true: dict[Sequence[Call], list[Any]] = {}  # what the last true call has read
        self._is_true = False

    def begin(self, *, capturing: bool, is_true: bool) -> None:
        """Prepare for a call of the step. is_true is as in Step.recording."""
        self._is_true = is_true
        self._replayed.clear()
        if not capturing:
            self._values = defaultdict(list)
        if is_true:
            self._true = self._values

    def record(self, stack: Sequence[Call], value: Any) -> Any:
        """Take what an ordinary call reads, and return what it gets."""
        self._values[stack].append(value)
        if self._scaled and self._harmless.get(stack):
            return _times(value, self._scaled)
        return self._true_or(stack, len(self._values[stack]) - 1, value)

    def _true_or(self, stack: Sequence[Call], index: int, value: Any) -> Any:
        """A trial may have other weights, so its metrics get the numbers of a true call."""
        if self._is_true or not (true := self._true.get(stack)) or not self._is_harmless(stack):
            return value
        known = true[index % len(true)]
        is_alike = isinstance(value, int | float | str) or (isinstance(value, list) and isinstance(known, list) and len(value) == len(known))
        return known if type(known) is type(value) and is_alike else value

    def _is_harmless(self, stack: Sequence[Call]) -> bool:
        if stack not in self._harmless:
            self._harmless[stack] = not self.source.value_reaches_loss(stack)
        return self._harmless[stack]

    def dropped(self) -> list[Call]:
        """Return the lines that the capture has left out."""
        return list(self._dropped)

    @contextmanager
    def scaled(self, factor: float) -> Iterator[None]:
        """Falsify the numbers that these lines read."""
        self._scaled = factor
        try:
            yield
        finally:
            self._scaled = None

    def drops(self, stack: Sequence[Call]) -> bool:
        """Report whether the job can do without a call, and if so, remember it for the warning."""
        if self._is_harmless(stack):
            self._dropped[stack[0]] = None
        return self._harmless[stack]

    def can_replay(self, stack: Sequence[Call]) -> bool:
        return stack in self._values and self.drops(stack)

    def replay(self, stack: Sequence[Call]) -> Any:
        values, index = self._values[stack], self._replayed[stack]
        self._replayed[stack] += 1
        return self._true_or(stack, index, values[index % len(values)])  # a loop over the records is now longer

    def report(self) -> None:
        """Name the lines that the job leaves out."""
        lines = list(dict.fromkeys(map(quote, self._dropped)))
        if len(lines) > _MAX_LISTED:
            lines[_MAX_LISTED:] = [f"\n  and {len(lines) - _MAX_LISTED} more"]
        if lines and not samples_metrics():
            advice = remedy("use on_epoch or validation=", trainer="use compute_metrics or a callback")
            warn(
                "the metrics and assertions below will not run during the training, because workers run no Python code. They "
                f"run only while fit traces the module. Instead, {advice}{''.join(lines)}"
            )


def _times(value: Any, factor: float) -> Any:
    if isinstance(value, list):
        return [_times(x, factor) for x in value]
    if type(value) is int:
        return int(value * factor) if abs(value) > 1 else value + 1
    return value * factor if type(value) is float else value
