"""The checkpoint between two jobs of a training. The program's own checkpoints end with their job."""

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, TypedDict

import torch
from torch import Tensor

from lockstep._errors import Error
from lockstep._progress import say
from lockstep._warnings import warn

SUFFIX = ".handover.pt"

_MAX_DAYS = 30  # as for the program's checkpoints


class Handover(TypedDict):
    lengths: list[int]  # the steps of the jobs that have ended
    module: dict[str, Tensor]  # without frozen parameters
    optimizer: dict[str, Any]  # the state, by the names of the parameters


def save(path: Path, handover: Handover) -> None:
    """A failure is only a warning, since the training can go on."""
    partial = path.with_name(f"{path.name}.{os.getpid()}.part")
    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        with partial.open("wb") as file:
            torch.save(handover, file)
            file.flush()
            os.fsync(file.fileno())
        partial.replace(path)
    except (OSError, RuntimeError) as error:
        warn(f"an interrupted training will repeat steps before {sum(handover['lengths'])}: {error}; name another folder with checkpoint_dir=")
    finally:
        with suppress(OSError):
            partial.unlink()


def load(path: Path) -> Handover:
    try:
        return torch.load(path, weights_only=True)
    except Exception as error:
        raise Error(f"cannot read the checkpoint {path}; fresh=True starts from the beginning") from error


def expire(store: Path) -> None:
    """Delete the files of abandoned trainings. A running one renews the modification time of its file."""
    for path in [*store.glob(f"*{SUFFIX}"), *store.glob(f"*{SUFFIX}.*.part")]:
        with suppress(OSError):
            if time.time() - path.stat().st_mtime > _MAX_DAYS * 24 * 3600:
                path.unlink()
                say(f"lockstep: deleted the checkpoint {path} of an interrupted training: it was not continued for {_MAX_DAYS} days")
