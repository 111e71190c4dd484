"""Reads the first steps of a stream, until they show what the job must know: the length of an epoch, and the largest shapes.

If a later step contradicts them, the training continues in another job, for which the preview reads ahead again.
The limits count steps and bytes, never time or free space, because the job depends on them.

Callbacks may use the loader or end the training at any of these steps. If reading them changes the loader's memory, the preview
therefore sets that back and discards the steps. The feeder then reads each of them at the same point as the script's own loop.

The first steps also become the job's sample in data.train, which is uploaded and encoded like any dataset. For photos, that
sample makes a coordinator write about 200 MB.
"""

import math
import pickle
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from typing import IO, Any

from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep.torch._capture._variables import Variable, is_installed
from lockstep.torch._feed import _spent
from lockstep.torch._feed._arrays import IGNORED, stored
from lockstep.torch._feed._joining import Joining
from lockstep.torch._feed._memory import Memory, is_of_set_epoch
from lockstep.torch._feed._seeds import own_snapshot, own_state_reader, parts_of, variables_of
from lockstep.torch._feed._stream import Start, Stream, records_of
from lockstep.torch._training import Training

_FIRST_STEPS, _FIRST_BYTES = 32, 64 << 20  # either is enough if all batches are alike
_LONG_STEPS, _LONG_BYTES = 256, 1 << 30  # the same if the length of a pass is unknown; the latter also if the shapes vary
_REPEATS = 4  # a length that this many batches have reached, and that a whole pass has not exceeded, is taken for the largest
_MAX_EPOCH = 10**9  # steps, as in a job. A sampler that stands for an endless one may promise more
_MAX_BYTES = 8 << 30  # of a pass that must be counted


class Preview:
    """The steps wait in a file until the job asks for them, so the loader runs only once."""

    def __init__(self, stream: Stream, training: Training, file: IO[bytes], *, has_callbacks: bool) -> None:
        self.stream = stream
        self._training, self._file, self._has_callbacks = training, file, has_callbacks
        self.is_stateful = False  # the call has callbacks, and reading ahead has changed the loader's memory or its own generators
        self.written: list[Variable] = []  # by that reading
        self._affected: list[object] = []  # as _spent.affected returns them
        self._discarded = 0  # steps
        self.job_start = 0  # the first step of the present job
        self._start = 0  # the first step in the file
        self._offsets: list[int] = []  # of the steps in the file
        self._bytes = 0
        self._sizes: Counter[int] = Counter()  # of the steps
        self._lengths: dict[tuple[int, int], Counter[int]] = defaultdict(Counter)  # by tensor and axis
        self._ignoring: set[int] = set()  # the tensors that had the label IGNORED
        self._first_size = 0  # of a batch
        self.passes: list[int] = []  # the steps of those that have ended
        self.joining = Joining()  # of the present job; all other attributes and methods count the loader's steps
        self._planned_steps = 0  # of the training, if a plan has changed them

    def __bool__(self) -> bool:
        """A preview is true even if it has discarded its steps."""
        return True

    def __len__(self) -> int:
        """Return the step after the last that was read."""
        return self._start + len(self._offsets)

    def __getitem__(self, step: int) -> list[list[Any]]:
        self._file.seek(self._offsets[step - self._start])
        return pickle.load(self._file)

    def read(self) -> Iterator[tuple[list[Tensor], bool]]:
        """Yield the pieces of the steps, and whether each belongs to the sample: the first, and those that show something new."""
        loader = self.stream.source.loader
        watched = [loader] if self._has_callbacks or self._training.stateful_override() else []  # early_stop may also end the training
        restore, memory = own_snapshot(watched), Memory(variables_of(watched))

        # A callback may seed a generator of the data. A library's stream is not rewound for that, because it may have other state.
        is_foreign = _spent.is_stream(loader) and all(is_installed(type(x)) for x in parts_of(getattr(loader, "loader", loader)))
        read_state = own_state_reader([] if is_foreign else watched)
        state = read_state()
        yield from self._read(self._enough)

        self.is_stateful = self._has_callbacks and (memory.has_changed() or read_state() != state)
        self.written = [x for x in memory.changes() if not is_of_set_epoch(x)]
        self._affected = _spent.affected(loader, memory)
        if self.is_stateful and not isinstance(loader, Iterator) and memory.can_restore(is_stream=_spent.is_stream(loader)):
            self.stream.rewind(restore)
            self._discarded, self._offsets = len(self), []

    def end_early(self, step: int) -> None:
        """Note that the training has ended before a step, so that no further call trains on data that were read too far."""
        if self.stream.is_past(step):
            _spent.mark(self._affected)

    def continue_at(self, step: int, *, far: bool, start: Start | None) -> Iterator[tuple[list[Tensor], bool]]:
        """Like read, for a job that begins at a step. Unless far, it reads only that one. start replaces the steps that were read."""
        self.job_start = step
        self.joining, self._planned_steps = Joining(), 0
        if start:
            self.stream.restart(start)
        elif step < len(self):
            return

        self.stream.skip_to(step)
        self._start, self._offsets = step, []
        self._bytes = self._file.seek(0)
        self._file.truncate()
        far = far and (not self._discarded or self.doubts_pass(step + 1))
        memory = Memory(variables_of([self.stream.source.loader] if far and self._has_callbacks else []))
        yield from self._read(self._enough_to_continue if far else lambda: len(self) > step)
        self.is_stateful |= memory.has_changed()

    def _read(self, enough: Callable[[], bool]) -> Iterator[tuple[list[Tensor], bool]]:
        while not enough() or (self.doubts_pass(len(self)) and self.stream.ends_pass()):
            if not (step := self.stream.next()):
                if not self._start or (self.doubts_pass(self._start + 1) and self.stream.pass_steps == len(self)):
                    self.passes.append(self.stream.pass_steps)
                continue

            sampled = self._is_early() or records_of(step) > max(self._sizes)
            self._sizes[records_of(step)] += 1
            self._first_size = self._first_size or len(step[0][0])
            for piece in step:
                yield piece, self._note(piece) or sampled

            self._offsets.append(self._bytes)
            pickle.dump([list(map(stored, piece)) for piece in step], self._file, pickle.HIGHEST_PROTOCOL)
            self._bytes = self._file.tell()
        self._file.flush()

    def pass_steps(self) -> int:
        """Return the steps of a pass, as counted or as the loader promises; 0 if they are unknown."""
        source, size = self.stream.source, self.stream.size
        if self.passes:
            return self.passes[0]
        if not source.batches or not size:
            return source.batches or 0
        return math.ceil((source.records or source.batches * (source.batch_size or self._first_size)) / size)

    def steps_per_epoch(self) -> int:
        return min(self._training.steps_per_epoch or self.pass_steps() or self._training.setting("steps") or 0, _MAX_EPOCH)

    def follow_plan(self, global_batch: int, steps: int) -> None:
        """Take the batch and the length that the field scale has chosen. Only the first job's may differ from the script's."""
        self.joining = Joining(global_batch // self.batch_size(), self.steps_per_epoch())
        self._planned_steps = self.joining.unjoined(steps)

    def total_steps(self) -> int:
        return self._planned_steps or self.script_steps()

    def script_steps(self) -> int:
        """Return the steps of the training without a plan."""
        return self._training.total_steps(self.steps_per_epoch())

    def job_epoch(self) -> int:
        """Return the steps of an epoch of the present job."""
        return self.steps_per_epoch() - self.job_start % self.steps_per_epoch()

    def job_steps(self) -> int:
        """Return the steps of the present job. If it begins within an epoch, it ends with that."""
        left = self.total_steps() - self.job_start
        return min(left, self.job_epoch()) if self.job_start % self.steps_per_epoch() else left

    def doubts_pass(self, steps: int) -> bool:
        """Report whether the length of an epoch is only an estimate, which can still be corrected after some steps."""
        source = self.stream.source
        if self._training.steps_per_epoch or self.passes or source.records or isinstance(source.loader, Iterator):
            return False
        return steps <= self.steps_per_epoch() and steps != self._training.setting("steps")

    def sizes(self) -> list[int]:
        """Return the sizes of the steps as far as they are known, the largest first."""
        sizes, records = set(self._sizes), self.stream.source.records
        spans_passes = self.stream.size and self._training.steps_per_epoch
        if records and not self.passes and not spans_passes and self.pass_steps() <= self.total_steps():
            sizes.add(records % self.batch_size())
        return sorted(sizes - {0}, reverse=True)

    def batch_size(self) -> int:
        """Return the number of records that no step is expected to exceed."""
        largest, promised = max(self._sizes), self.stream.size or self.stream.source.batch_size or 0
        if largest <= promised:
            return promised
        is_usual = 2 * self._sizes[largest] >= self._sizes.total()
        return largest if is_usual or max(len(self), self._discarded) >= self.total_steps() else 2 * largest

    def _note(self, piece: list[Tensor]) -> bool:
        """Count the lengths of a piece, and report whether it shows something new."""
        ignoring = {i for i, x in enumerate(piece) if x.dtype.is_signed and not x.is_floating_point() and IGNORED in x}
        new = not ignoring <= self._ignoring
        self._ignoring |= ignoring

        for i, x in enumerate(piece):
            for axis in range(1, x.dim()):
                new |= x.shape[axis] > max(self._lengths[i, axis], default=-1)
                self._lengths[i, axis][x.shape[axis]] += 1
        return new

    def _is_early(self) -> bool:
        return len(self) < 2 or (len(self) < _FIRST_STEPS and self._bytes < _FIRST_BYTES)

    def _enough(self) -> bool:
        if len(self) == self._training.setting("steps"):
            return True
        if not len(self) or not self._knows_epoch():
            return False
        return len(self) >= self.total_steps() or self._knows_shapes()

    def _enough_to_continue(self) -> bool:
        """Each job looks as far ahead as the training has come, so that growing batches need only a few jobs."""
        if self._bytes >= _LONG_BYTES or len(self) == self._training.setting("steps"):
            return True
        if self.doubts_pass(self._start + 1) and len(self) >= self.steps_per_epoch():
            return False
        return len(self) >= min(self.total_steps(), self._start + max(_LONG_STEPS, self._start))

    def _knows_epoch(self) -> bool:
        source = self.stream.source
        if self._training.steps_per_epoch or self.passes or source.records:
            return True
        if source.batches or not self._training.setting("epochs"):  # the length of a stream is only an estimate
            endless = isinstance(source.loader, Iterator) and not source.batches
            return endless or len(self) >= _LONG_STEPS or self._bytes >= _LONG_BYTES
        if self._bytes > _MAX_BYTES and not self._training.setting("steps"):
            raise InvalidJob(
                f"data: the loader has no length, and has not ended after {self._bytes / 1e9:.1f} GB; pass steps_per_epoch= to "
                "say how long an epoch is"
            )
        return False

    def _knows_shapes(self) -> bool:
        source = self.stream.source
        if self._is_early():
            return False

        counts = [*self._lengths.values(), self._sizes]
        if self._bytes >= _LONG_BYTES or (all(len(count) == 1 for count in counts) and not source.collation.padding):
            return True

        repeats = min(count[max(count)] for count in counts)
        return repeats >= _REPEATS if self.passes else repeats >= _LONG_STEPS and not source.batches
