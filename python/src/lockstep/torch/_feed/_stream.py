"""Runs a loader pass after pass, and groups its batches into the steps of a job."""

from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any

from torch import Tensor
from torch.utils.data import DataLoader

from lockstep._errors import Error, InvalidJob
from lockstep.torch._feed._bookmarks import Bookmarks
from lockstep.torch._feed._fingerprint import Fingerprint
from lockstep.torch._feed._loader import Source
from lockstep.torch._feed._seeds import Generators, State, branch_off, parts_of
from lockstep.torch._private import swap_persistent_workers
from lockstep.torch._remedies import remedy

Pieces = list[list[Tensor]]  # the flattened batches, or parts of them, that make up a step
Start = tuple[int, int, State]  # of a pass: its first step, its number, and the generators

_MAX_STARTS = 300  # more passes than the first steps of a job can have


class Stream:
    """The steps of a loader. They are the same whatever other code runs between them.

    For that, the loader takes the global generators and its persistent workers with it, and the script gets others.
    With size, a step has that many records instead of one batch; if continuous, they may come from two passes.
    """

    def __init__(self, source: Source, flatten: Callable[[Any], list[Tensor]], size: int | None, *, continuous: bool) -> None:
        self.source, self.size = source, size
        self._flatten, self._continuous = flatten, continuous
        self.position = 0  # the next step
        self.pass_steps = 0  # of the last pass that has ended
        self.short_steps: dict[int, int] = {}  # by position, the records of each step that was not full
        self._full_size = size or getattr(source.loader, "batch_size", None) or 0

        parts = parts_of(source.loader)
        self.first_epochs = {id(x): x.epoch for x in parts if isinstance(getattr(x, "epoch", None), int)}  # from which set_epoch counts
        self._generators = Generators(parts)
        self.bookmarks = Bookmarks(source.loader)
        self.state = self._generators.get()  # of the loader's generators, which the script gets back in close
        self._origin: Start = 0, 0, self.state
        self.fingerprint = Fingerprint(source.covering_passes)
        self._workers = {part: swap_persistent_workers(part, None) for part in parts if isinstance(part, DataLoader)}
        self._starts: deque[Start] = deque(maxlen=_MAX_STARTS)
        self._steps = self._read(0)
        self._unread: list[Pieces] = []  # the next is last
        branch_off()

    def next(self) -> Pieces:
        """Return the next step, or nothing once at the end of each pass."""
        if self._unread:
            step = self._unread.pop()
        else:
            with self._turn():
                step = next(self._steps)
            if step:
                self.fingerprint.note(self.position, step)
                if records_of(step) < self._full_size:
                    self.short_steps[self.position] = records_of(step)
        self.position += bool(step)
        return step

    def unread(self, step: Pieces) -> None:
        """Undo next."""
        self._unread.append(step)
        self.position -= bool(step)

    def ends_pass(self) -> bool:
        """Report whether the last step was the last of its pass. The loader may overwrite its tensors."""
        step = self.next()
        self.unread(step)
        return not step

    def is_past(self, step: int) -> bool:
        """Report whether the loader has already produced a step, counted from 0."""
        return self.position + sum(map(bool, self._unread)) > step

    def rewind(self, restore: Callable[[], object]) -> None:
        """Return to the first step, with new persistent workers. restore sets back the loader's own state."""
        self.restart(self._origin)
        self._workers = dict.fromkeys(self._workers)
        with self._turn():
            restore()

    def skip_to(self, step: int) -> None:
        self.approach(step)
        if self.position > step:
            raise Error(
                f"the training must be repeated from step {step}, but the loader cannot go back to that step; run the script "
                "again"
            )
        while self.position < step:
            self.next()

    def compare(self, *, rewind: bool) -> None:
        """Read on until the fingerprint has been compared with that of an earlier call. With rewind, return to the present step."""
        position = self.position
        while self.fingerprint.is_pending:
            self.next()
        if rewind and self.position > position:
            self.restart(self._origin)
            self.skip_to(position)

    def approach(self, step: int) -> None:
        """Go to the last bookmark up to a step, unless the present position is a better start."""
        mark = self.bookmarks.find(step)
        if mark is None or mark.step <= self.position <= step:
            return

        self.restart((mark.step, mark.number, mark.state))
        self.bookmarks.expect(mark)

    def restart(self, start: Start) -> None:
        with self._turn():
            self._steps.close()
        self._unread.clear()
        self._starts.clear()
        self.position, number, self.state = start
        self._steps = self._read(number)

    def start_of(self, step: int) -> Start | None:
        """Return the start of the pass that has a step, unless that is long ago. The stream may advance."""
        if self.position == step:
            self.ends_pass()
        return next((start for start in reversed(self._starts) if start[0] <= step), None)

    def abandon(self, state: State, steps: int | None = None) -> None:
        """Forget how far the loader has run ahead, which depends on timing. A further call draws from a state.

        With steps, it draws from a new state that is derived from both arguments.
        """
        self.state = state
        if steps is not None:
            with self._turn():
                self._generators.jump(steps)
        self._workers = dict.fromkeys(self._workers)

    def close(self, failure: object, *_: object) -> None:
        """Serve as __exit__. After a failure, the same call must start new workers to get the same batches."""
        self._swap()
        self._steps.close()
        if failure:
            for loader in self._workers:
                swap_persistent_workers(loader, None)

    @contextmanager
    def _turn(self) -> Iterator[None]:
        self._swap()
        try:
            yield
        finally:
            self._swap()

    def _swap(self) -> None:
        other = self._generators.get()
        self._generators.set(self.state)
        self.state = other
        self._workers = {loader: swap_persistent_workers(loader, own) for loader, own in self._workers.items()}

    def _read(self, first: int) -> Generator[Pieces]:
        pending: Pieces = []
        self._starts.append((self.position, first, self._generators.get()))
        for number in count(first):
            start, state = self.position, self._generators.get()
            if number >= self.fingerprint.passes:
                self.fingerprint.end_at(start + bool(pending))

            batches = 0
            for batches, batch in enumerate(self.source.any_epoch(number), 1):
                tensors = self._flatten(batch)
                if batches == 1 and not pending:
                    self.bookmarks.note(start, number, state, tensors)
                yield from self._group(tensors, pending)

            if not batches:
                raise InvalidJob(_ended(self.position))
            if pending and not self._continuous:
                yield pending
                pending = []
            self.pass_steps = self.position - start
            self._starts.append((self.position, number + 1, self._generators.get()))
            yield []

    def _group(self, batch: list[Tensor], pending: Pieces) -> Iterator[Pieces]:
        """Yield the steps that a batch completes, and leave its rest in pending."""
        if not len(batch[0]):
            raise InvalidJob(f"data: a batch of step {self.position + 1} has no records; let the loader leave it out")
        if not self.size:
            yield [batch]
            return

        while len(batch[0]) >= (missing := self.size - records_of(pending)):
            yield [*pending, [x[:missing] for x in batch]]
            pending.clear()
            batch = [x[missing:] for x in batch]
        if len(batch[0]):
            pending.append([x.clone() for x in batch])  # a generator may fill the same tensors again


def records_of(step: list[list[Any]]) -> int:
    return sum(len(piece[0]) for piece in step)


def _ended(steps: int) -> str:
    if not steps:
        return "data: has no records, or too few for one whole batch"
    advice = remedy(f"give a DataLoader, which can be read again, or steps={steps}", trainer="give a dataset that can be read again, or lower max_steps")
    return f"data: has ended after {steps} steps, and its next epoch has 0 records; {advice}"
