"""Names the real cause when a step fails because it carries a state from one batch to the next, as a recurrent model may.

Such a state has the size of the batch, so the first symptom is usually misleading: the step seems to work for only one size.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep.torch._capture._export import Step, quiet
from lockstep.torch._capture._variables import Snapshot, Variable
from lockstep.torch._compare._reference import restored
from lockstep.torch._compare._trace import Trace
from lockstep.torch._private import tree_leaves


@contextmanager
def explaining_state(step: Step, batches: Callable[[], Iterable[Sequence[Tensor]]], tensors: Mapping[str, Tensor]) -> Iterator[None]:
    """Surround the first calls of a step, and replace their error if the step carries a state.

    batches returns batches of different sizes, because the initial state may fit only one of them.
    """
    start = step.snapshot()
    try:
        yield
    except Exception:
        for batch in batches() if any(map(_holds_tensor, start.changes())) else ():
            _undo(start)
            found = None
            with suppress(Exception), quiet(), restored(tensors), step.recording():  # the first error is the better one to report
                found = _carried(step, batch, tensors)
            _undo(start)
            if found:
                name, line = found
                raise InvalidJob(
                    f"your training step carries {name} from one batch to the next, which lockstep does not support. Start each "
                    f"batch from zeros instead. Note that a recurrent model then sees no context from earlier batches{line}"
                ) from None
        raise


def _carried(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> tuple[str, str] | None:
    """Return a variable through which one batch reaches the loss of the next, and the line that reads it."""

    def trace() -> Trace:
        before = step.snapshot()
        with restored(tensors):
            result = Trace(step, batch, tensors)
        _undo(before)
        return result

    # Two calls with different records leave different states, whereas a cache is the same after both.
    step(*(x.clone() for x in batch))
    between = step.snapshot()
    step(*(x.flip(0) for x in batch))
    candidates = list(filter(_holds_tensor, between.changes()))

    first = trace()
    if first.difference(trace()) is not None:  # the loss varies for another reason, such as Python's random numbers
        return None
    for variable in candidates:
        variable.undo()
        if (line := first.difference(trace())) is not None:
            return variable.name, line
    return None


def _holds_tensor(variable: Variable) -> bool:
    """Report whether a variable has a tensor with axes. A single number is a counter or a metric, which other checks cover."""
    return any(isinstance(x, Tensor) and x.dim() for x in tree_leaves(variable.new))


def _undo(snapshot: Snapshot) -> None:
    for variable in snapshot.changes():
        variable.undo()
