"""Lets a script that sets no seed continue its training when `lockstep run` is restarted.

PyTorch draws a seed for every process. A training records that seed in the state folder of its launch, and the same script
takes it over when it is started again. It then creates the same module, and so submits the same job.

The members of an ensemble must never share a seed, so a seed is passed on only while it has produced no model, and only once:
a process takes it by renaming its file, and the first training that finishes deletes that file.
"""

import hashlib
import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import torch

from lockstep.torch._feed._seeds import is_seeded

_FOLDERS_FILE = "seed-folders"  # written by internal/workflow/launch/repeat.go


@dataclass
class LaunchSeed:
    """The seed with which this process has begun."""

    file: Path | None = None
    """The file that records the seed. It is None if no later process may use the seed."""

    def take_over(self) -> None:
        """Seed PyTorch as an interrupted start of this script did, if there was one. Call it before the script draws any number."""
        try:
            own, *earlier = map(Path, Path(os.environ["LOCKSTEP_RUN"], _FOLDERS_FILE).read_text(encoding="utf-8").splitlines())
        except (KeyError, OSError, ValueError):
            return
        if is_seeded() or not torch.get_rng_state().equal(torch.Generator().manual_seed(torch.initial_seed()).get_state()):
            return

        prefix = f"seed-{hashlib.sha256(repr(sys.argv).encode()).hexdigest()[:12]}-"
        for file in (file for folder in earlier for file in folder.glob(prefix + "*")):
            with suppress(OSError, ValueError):  # another process of this launch may have been quicker
                seed = int(file.name.removeprefix(prefix))
                file.rename(own / file.name)
                torch.manual_seed(seed)
                break
        self.file = own / f"{prefix}{torch.initial_seed()}"

    def record(self) -> bool:
        """Offer the seed to the next start of the script, and report whether that is possible."""
        if self.file is None:
            return False
        try:
            self.file.touch()
        except OSError:
            return False
        return True

    def spend(self) -> None:
        """Withdraw the seed, because it has produced a model."""
        if self.file is not None:
            self.file.unlink(missing_ok=True)
        self.file = None


LAUNCH_SEED = LaunchSeed()  # one for the process, like PyTorch's generator
