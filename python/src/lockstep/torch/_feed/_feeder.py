"""Sends the steps of a loader to the program while the job trains, as far ahead as the program allows."""

import json
import struct
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np

from lockstep._errors import Error
from lockstep._progress import say
from lockstep._warnings import warn
from lockstep.torch._feed._arrays import stored
from lockstep.torch._feed._fitting import Misfit
from lockstep.torch._feed._preview import Preview

_LONG_REPLAY = 100  # steps


class Feeder:
    """Implements _train.Feeder. arrays turns the pieces of a step into the arrays of the job.

    If supervised, the loader waits at the end of an epoch until the callback has returned, as in a training loop.
    by_passes says that the script relies on epochs that are passes over the data.
    Arguments count the steps of the job, and attributes those of the whole training.
    """

    def __init__(self, preview: Preview, arrays: Callable[[list[list[Any]]], dict[str, Any]], *, supervised: bool, by_passes: bool) -> None:
        self._preview, self._stream = preview, preview.stream
        self._arrays, self._by_passes = arrays, by_passes
        self._first_state = self._stream.state
        self._per_epoch = preview.steps_per_epoch()
        self._next, self._credit = 0, 0
        self._needed = 0  # the program only compares the steps before this one with those of an earlier call
        self._supervised = supervised
        self._pause = 0  # the first step that needs a further callback, if supervised
        self._start = preview.job_start
        self._end: int | None = None  # the step that does not fit
        self.on_request: Callable[[], None] = lambda: None
        for steps in preview.passes:
            self._check_pass(steps)

    def request(self, message: Mapping[str, int]) -> None:
        self.on_request()
        self._credit = self._start + message["until"]
        if "from" in message:
            self._next = self._needed = self._start + message["from"]
            self.passed(message["from"] + 1)  # the program asks for one step that it has already
            self._seek(max(self._next, len(self._preview)))
            if message.get("replay") and self._stream.position == len(self._preview):  # no bookmark has skipped a step
                self._next = self._start

    def passed(self, step: int) -> None:
        self._pause = max(self._pause, ((self._start + step) // self._per_epoch + 1) * self._per_epoch)

    def has_work(self) -> bool:
        if self._end is not None and self._next > self._end:
            return False
        return self._next < self._credit and not (self._supervised and self._next >= self._pause)

    def work(self, send: Callable[..., None]) -> None:
        arrays = self._arrays(self._preview[self._next]) if self._next < len(self._preview) else self._read()
        if arrays:
            parts = _safetensors(arrays)
            send(f"batch {self._next - self._start} {sum(map(len, parts))}", *parts)
            self._next += 1
        elif self._next == self._end:
            send(f"end {self._next - self._start}")
            self._next += 1

    def goes_on(self, steps: int) -> bool:
        """Report whether another job must follow this one, which has succeeded with some steps."""
        step = self._start + steps
        if steps == self._preview.job_steps():
            return step < self._preview.total_steps()

        if self._end is None and self._stream.position <= step:  # an earlier call may have sent the end
            self._next = step
            self._seek(step)
            while self._end is None and self._stream.position <= step:
                self._read()
        return step == self._end

    def finish(self, steps: int) -> None:
        """Clean up after the last job, which has succeeded with some steps."""
        self._stream.bookmarks.remove()
        if self._start + steps < self._preview.total_steps():
            self._stream.abandon(self._first_state, steps)

    def _read(self) -> dict[str, Any] | None:
        """Advance the stream, and return the arrays if it gives the next step. A step that does not fit stays in the stream."""
        if not (pieces := self._stream.next()):
            self._check_pass(self._stream.pass_steps)
            return None
        if self._stream.position <= self._next:  # the job has it from an earlier call
            return None

        try:
            if self._by_passes and self._preview.doubts_pass(self._next + 1):
                pieces = [[x.clone() for x in piece] for piece in pieces]
                if self._stream.ends_pass() != (self._next + 1 == self._per_epoch):
                    raise Misfit(f"data: a pass does not take {self._per_epoch} steps")
            return self._arrays([list(map(stored, piece)) for piece in pieces])
        except Misfit as misfit:
            if self._next < self._needed:  # it did fit, so the data have changed; the program warns of the incomplete replay
                self._next = self._needed
                return None

            say(f"lockstep: {misfit}, so another job continues the training after step {self._next}")
            self._stream.unread(pieces)
            self._end = self._next
            return None

    def _seek(self, step: int) -> None:
        self._stream.approach(step)
        if self._stream.position > step:
            raise Error(f"the job has gone back to step {self._next}, and data cannot be rewound; run the script again")
        if step - self._stream.position >= _LONG_REPLAY:
            say(f"lockstep: running the loader from step {self._stream.position} to {step}, where the job continues")

    def _check_pass(self, steps: int) -> None:
        if self._by_passes and steps != self._per_epoch:
            warn(f"data: a pass takes {steps} steps, but an epoch of the job has {self._per_epoch}; each epoch goes on with the next batch")
            self._by_passes = False


def _safetensors(arrays: Mapping[str, Any]) -> list[Any]:
    """Return the parts of a safetensors file. They share the memory of the arrays."""
    header, end = {}, 0
    for name, x in arrays.items():
        dtype = "BOOL" if x.dtype == bool else f"{x.dtype.kind.upper()}{8 * x.itemsize}"
        header[name] = {"dtype": dtype, "shape": x.shape, "data_offsets": [end, end + x.nbytes]}
        end += x.nbytes

    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    return [struct.pack("<Q", len(text)) + text, *(x.ravel().view(np.uint8).data for x in arrays.values())]
