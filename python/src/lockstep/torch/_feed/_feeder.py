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

_MAX_DRIFT = 0.1  # the fraction by which a first pass may miss the length that its loader has promised
_LONG_REPLAY = 100  # steps


class Feeder:
    """Implements _train.Feeder. arrays turns the pieces of a step into the arrays of the job.

    If supervised, the loader waits at the end of an epoch until the callback has returned, as in a training loop.
    by_passes says that the script relies on epochs that are passes over the data.
    """

    def __init__(self, preview: Preview, arrays: Callable[[list[list[Any]]], dict[str, Any]], *, supervised: bool, by_passes: bool) -> None:
        self._preview, self._stream = preview, preview.stream
        self._arrays, self._by_passes = arrays, by_passes
        self._first_state = self._stream.state
        self._per_epoch = preview.steps_per_epoch()
        self._next, self._credit = 0, 0
        self._supervised = supervised
        self._pause = 0  # the first step that needs a further callback, if supervised
        self._confirmed = bool(preview.passes)
        for steps in preview.passes:
            self._check_pass(steps)

    def request(self, message: Mapping[str, int]) -> None:
        self._credit = message["until"]
        if "from" in message:
            self._next = message["from"]
            self.passed(self._next + 1)  # the program asks for one step that it has already
            self._seek(max(self._next, len(self._preview)))

    def passed(self, step: int) -> None:
        self._pause = max(self._pause, (step // self._per_epoch + 1) * self._per_epoch)

    def has_work(self) -> bool:
        return self._next < self._credit and not (self._supervised and self._next >= self._pause)

    def work(self, send: Callable[..., None]) -> None:
        if self._next < len(self._preview):
            step = self._preview[self._next]
        elif not (pieces := self._stream.next()):
            self._check_pass(self._stream.pass_steps)
            return
        elif self._stream.position <= self._next:  # the job has it from an earlier call
            return
        else:
            step = [list(map(stored, piece)) for piece in pieces]

        parts = _safetensors(self._arrays(step))
        send(f"batch {self._next} {sum(map(len, parts))}", *parts)
        self._next += 1

    def finish(self, steps: int) -> None:
        """Clean up after a job that has succeeded with some steps."""
        self._stream.bookmarks.remove()
        if steps < self._preview.total_steps():  # how far the loader has run ahead depends on timing
            self._stream.state = self._first_state

    def _seek(self, step: int) -> None:
        self._stream.approach(step)
        if self._stream.position > step:
            raise Error(f"the job has gone back to step {self._next}, and data cannot be rewound; run the script again")
        if step - self._stream.position >= _LONG_REPLAY:
            say(f"lockstep: running the loader from step {self._stream.position} to {step}, where the job continues")

    def _check_pass(self, steps: int) -> None:
        if self._by_passes and steps != self._per_epoch:
            difference = f"data: a pass takes {steps} steps, but an epoch of the job has {self._per_epoch}"
            if not self._confirmed and abs(steps - self._per_epoch) > _MAX_DRIFT * steps:
                raise Misfit(difference)
            warn(f"{difference}; each epoch goes on with the next batch")
            self._by_passes = False
        self._confirmed = True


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
