"""Sends the steps of a loader to the program while the job trains, as far ahead as the program allows."""

import json
import math
import struct
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np

from lockstep._errors import Error, InvalidJob
from lockstep._progress import say
from lockstep._warnings import warn
from lockstep.torch._feed._arrays import stored
from lockstep.torch._feed._fingerprint import changed_data
from lockstep.torch._feed._fitting import Misfit
from lockstep.torch._feed._preview import Preview
from lockstep.torch._feed._seeds import parts_of
from lockstep.torch._feed._stream import Pieces

_LONG_REPLAY = 100  # steps


class Feeder:
    """Implements _train.Feeder. arrays turns the pieces of a step into the arrays of the job.

    If supervised, the loader waits at the end of an epoch until the callback has returned, as in a training loop.
    It also waits at each step that next_wait returns for an earlier one.
    by_passes says that the script relies on epochs that are passes over the data.
    Arguments count the steps of the job, and attributes the loader's steps in the whole training.
    """

    def __init__(self, preview: Preview, arrays: Callable[[list[list[Any]]], dict[str, Any]], *, supervised: bool, by_passes: bool) -> None:
        self._preview, self._stream = preview, preview.stream
        self._arrays, self._by_passes = arrays, by_passes
        # The end of a pass also undoes the call of set_epoch, and must do so after a callback that makes such a call too.
        sets_epochs = any(hasattr(part, "set_epoch") for part in parts_of(self._stream.source.loader))
        self._completes_passes = by_passes and preview.is_stateful and not sets_epochs
        self._first_state = self._stream.state
        self._per_epoch = preview.steps_per_epoch()
        self._next, self._credit = 0, 0
        self._needed = 0  # the program only compares the steps before this one with those of an earlier call
        self._supervised = supervised
        self._pause = 0.0  # the first step that needs a further callback
        self.next_wait: Callable[[int], float] = lambda _: math.inf
        self.answered: int | None = None  # the job's step of the last callback that has returned in an earlier call, if that is known
        self._start = preview.job_start
        self._end: int | None = None  # the beginning of the job's step that does not fit
        self._parts: list[dict[str, Any]] = []  # of the job's next step, which a plan may join from several
        self._held: list[Pieces] = []  # those of them that the stream has given
        self.refusal: InvalidJob | None = None  # of the step at _end, if no further job can take it either
        self.may_replay = True  # false if callbacks have changed the loader, so that its earlier steps would come out differently
        self.on_request: Callable[[], None] = lambda: None
        for steps in preview.passes:
            self._check_pass(steps)

    def request(self, message: Mapping[str, Any]) -> None:
        self.on_request()
        self._credit = self._position(message["until"])
        if "from" in message:
            self._needed = self._position(message["from"])
            self._go_to(self._needed)
            reached = message["from"] + 1  # the program asks for one step that it has already
            is_waiting = self.answered is not None and self._wait_after(self.answered) == self._position(reached)
            self.passed(message["from"] if is_waiting else reached)
            self._seek(max(self._next, len(self._preview)))
            if message.get("replay") and self.may_replay and self._stream.position == len(self._preview):  # no bookmark has skipped a step
                self._next = self._start

    def passed(self, step: int) -> None:
        self._pause = max(self._pause, self._wait_after(step))

    def _wait_after(self, step: int) -> float:
        epoch_end = (self._position(step) // self._per_epoch + 1) * self._per_epoch if self._supervised else math.inf
        wait = self.next_wait(step)
        return min(epoch_end, wait if math.isinf(wait) else self._position(int(wait)))

    def has_work(self) -> bool:
        if self._end is not None and self._next > self._end:
            return False
        return self._next < min(self._credit, self._pause)

    def work(self, send: Callable[..., None]) -> None:
        step = self._job_step(self._next)
        if self._next != self._end and (parts := self._take()):
            self._stream.fingerprint.save()
            file = _safetensors(parts)
            send(f"batch {step} {sum(map(len, file))}", *file)
        elif self._next == self._end:
            send(f"end {self._job_step(self._next)}")
            self._next += 1

    def goes_on(self, steps: int) -> bool:
        """Report whether another job must follow this one, which has succeeded with some steps."""
        step = self._position(steps)
        if step == self._start + self._preview.job_steps():
            return step < self._preview.total_steps()

        unseen = max(step, len(self._preview))
        if self._end is None and max(self._stream.position, unseen) < self._position(steps + 1):  # an earlier call may have sent the end
            if self._stream.position <= unseen:  # otherwise some parts of that step are held
                self._go_to(step)
                self._seek(unseen)
            while self._end is None and not self._take():
                pass
        return step == self._end and step < self._preview.script_steps()

    def check_data(self, steps: int) -> None:
        """Make sure that the last job, which has succeeded with some steps, was trained on the present data.

        It may have had all of its batches from an earlier call.
        """
        self._stream.compare(rewind=False)
        if self._stream.bookmarks.distrusts_earlier and self._stream.position < self._position(steps):
            warn(
                "the model was trained on the batches of an earlier call of fit, and this machine cannot check that they match "
                "your current data; if the data have changed, add fresh=True"
            )

    def finish(self, steps: int) -> None:
        """Clean up after the last job, which has succeeded with some steps."""
        self._stream.bookmarks.remove()
        position = self._position(steps)
        if position >= self._preview.total_steps():
            return

        self._preview.end_early(position)
        start = self._stream.start_of(position) if self._supervised and not position % self._per_epoch else None
        if start and start[0] == position:  # a callback has stopped the job between two passes, so a further call goes on as a loop would
            self._stream.abandon(start[2])
        else:
            self._stream.abandon(self._first_state, steps)

    def short_records(self, step: int) -> int | None:
        """Return the records of a step, which counts from 1, if it is known to be short. The job must not join steps."""
        return self._stream.short_steps.get(self._position(step) - 1)

    def _position(self, steps: int) -> int:
        return self._start + self._preview.joining.unjoined(steps)

    def _job_step(self, position: int) -> int:
        return self._preview.joining.step_of(position - self._start)

    def _shown(self, position: int) -> int:
        """Return the step as Epoch.step and the program's messages count it."""
        return self._start + self._job_step(position)

    def _go_to(self, position: int) -> None:
        self._next, self._parts, self._held = position, [], []

    def _take(self) -> list[dict[str, Any]]:
        """Read at most one step of the loader. If that completes a step of the job, return its parts."""
        completes = self._job_step(self._next + 1) > self._job_step(self._next)
        try:
            arrays = self._arrays(self._preview[self._next]) if self._next < len(self._preview) else self._read(hold=not completes)
        except InvalidJob as refusal:
            end = self._next - len(self._parts)
            if end <= self._start or end < self._needed:
                raise
            self._go_to(end)  # the job ends in order before this step, so that the module gets its weights
            self._end, self.refusal = end, refusal
            return []
        if not arrays:
            return []

        self._parts.append(arrays)
        self._next += 1
        if not completes:
            return []

        parts = self._parts
        self._go_to(self._next)
        return parts

    def _read(self, *, hold: bool) -> dict[str, Any] | None:
        """Advance the stream, and return the arrays if it gives the next step. With hold, they outlast further reads."""
        if not (pieces := self._stream.next()):
            self._check_pass(self._stream.pass_steps)
            return None
        if self._stream.position <= self._next:  # the job has it from an earlier call
            return None

        doubts = self._by_passes and self._preview.doubts_pass(self._next + 1)
        completes_pass = self._completes_passes and not (self._next + 1) % self._per_epoch
        if hold or doubts or completes_pass:  # a generator may fill the same tensors again
            pieces = [[x.clone() for x in piece] for piece in pieces]
        self._held.append(pieces)

        try:
            if completes_pass:  # as in a loop, the code after a generator's last yield runs before the callback
                self._stream.ends_pass()
            if doubts and self._stream.ends_pass() != (self._next + 1 == self._per_epoch):
                raise Misfit(f"data: an epoch of the loader does not have the expected {self._per_epoch} steps")
            return self._arrays([list(map(stored, piece)) for piece in pieces])
        except Misfit as misfit:
            if self._next < self._needed:  # it did fit in the earlier call
                raise changed_data(self._shown(self._next)) from misfit
            self._end_job(misfit)
            return None

    def _end_job(self, misfit: Misfit) -> None:
        """End the job before its next step, whose pieces stay in the stream."""
        for pieces in reversed(self._held):
            self._stream.unread(pieces)
        self._go_to(self._next - len(self._parts))
        self._end = self._next

        effect = "a new job continues the training" if self._end < self._preview.script_steps() else "the training ends"
        say(f"lockstep: {misfit}, so {effect} after step {self._shown(self._end)}")

    def _seek(self, step: int) -> None:
        self._stream.approach(step)
        if self._stream.position > step:
            raise Error(
                f"the job must repeat its training from step {self._shown(self._next)}, but the loader cannot go back to that "
                "step; run the script again"
            )
        if step - self._stream.position >= _LONG_REPLAY:
            say(f"lockstep: running the loader from step {self._shown(self._stream.position)} to {self._shown(step)}, where the job continues")

    def _check_pass(self, steps: int) -> None:
        if self._by_passes and steps != self._per_epoch:
            warn(
                f"data: the loader ended after {steps} steps, but fit expected {self._per_epoch} steps per epoch. The training "
                f"continues, and still counts every {self._per_epoch} steps as one epoch, so an epoch may now start in the "
                "middle of the data"
            )
            self._by_passes = False


def _safetensors(parts: Sequence[Mapping[str, Any]]) -> list[Any]:
    """Return the pieces of a safetensors file with the records of all parts. They share the memory of the arrays."""
    header, end = {}, 0
    for name, x in parts[0].items():
        dtype = "BOOL" if x.dtype == bool else f"{x.dtype.kind.upper()}{8 * x.itemsize}"
        records, size = sum(len(part[name]) for part in parts), sum(part[name].nbytes for part in parts)
        header[name] = {"dtype": dtype, "shape": [records, *x.shape[1:]], "data_offsets": [end, end + size]}
        end += size

    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    return [struct.pack("<Q", len(text)) + text, *(part[name].ravel().view(np.uint8).data for name in header for part in parts)]
