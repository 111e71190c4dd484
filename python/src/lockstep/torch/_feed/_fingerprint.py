"""Keeps a call from continuing a fed training whose data have changed.

A fed job is identified by its first batches only, so it is still the same job after a later record was corrected. A call
therefore stores a checksum of each step that it sends, until those steps have covered all records. A call that continues
the training reads these steps again, and stops at the first one that differs, before the job gets it.
"""

import math
import zlib
from array import array
from contextlib import suppress
from pathlib import Path

from torch import Tensor

from lockstep._errors import Error
from lockstep.torch._feed._layout import checksums


def changed_data(step: int) -> Error:
    """Return the error for a step, counted from 0, that differs from an earlier call's."""
    return Error(
        f"data: step {step + 1} differs from the same step of an earlier, unfinished call of fit, so that training cannot be "
        "continued; add fresh=True to start over with the present data, or restore the old data"
    )


class Fingerprint:
    """The checksums of a loader's first steps. The attribute passes is the number of passes that they must cover."""

    def __init__(self, passes: float) -> None:
        self.passes = passes
        self._sums = array("I")  # of this call
        self._stored = array("I")  # those in the file, which an earlier call may have written
        self._end = math.inf  # the first step that needs no checksum
        self._file: Path | None = None

    @property
    def is_pending(self) -> bool:
        """Whether the loader has yet to read steps of which an earlier call has left checksums."""
        return len(self._sums) < len(self._stored)

    def open(self, file: Path) -> bool:
        """Keep the checksums in a file from now on, and report whether an earlier call has left some there."""
        self._file = file
        with suppress(OSError):
            stored = file.read_bytes()
            self._stored.frombytes(stored[: len(stored) - len(stored) % self._stored.itemsize])  # a kill may have cut it short
        for step, (own, earlier) in enumerate(zip(self._sums, self._stored, strict=False)):
            if own != earlier:
                raise changed_data(step)
        return len(self._stored) > 0

    def note(self, step: int, pieces: list[list[Tensor]]) -> None:
        """Take a step of the loader, and raise an error if an earlier call had other data there."""
        if step != len(self._sums) or step >= max(self._end, len(self._stored)):
            return

        own = zlib.crc32(repr(list(map(checksums, pieces))).encode())
        if self.is_pending and own != self._stored[step]:
            raise changed_data(step)
        self._sums.append(own)

    def end_at(self, step: int) -> None:
        """Take no checksum of this step or of later ones."""
        self._end = min(self._end, step)

    def abandon(self) -> None:
        """Give up a pending comparison."""
        self._stored, self._file = array("I"), None

    def save(self) -> None:
        """Store the new checksums. Call this before the job gets a step."""
        new = self._sums[len(self._stored) :]
        if not self._file or not new:
            return

        try:
            self._file.parent.mkdir(0o700, parents=True, exist_ok=True)
            with self._file.open("ab") as file:
                file.truncate(len(self._stored) * new.itemsize)
                file.write(new)
            self._stored += new
        except OSError:  # the next call then repeats all steps, and the program compares them
            with suppress(OSError):
                self._file.unlink()
            self._file = None
