"""The checkpoint between two jobs of a training. The program's own checkpoints end with their job."""

import os
import pickle
import shutil
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple, TypedDict

import torch
from torch import Tensor

from lockstep._errors import Error
from lockstep._progress import say
from lockstep._warnings import warn

SUFFIX = ".handover.pt"
NOTE_SUFFIX = ".handover.note"
FINGERPRINT_SUFFIX = ".handover.data"

_ABANDONED_AFTER = 30 * 24 * 3600  # seconds


class Handover(TypedDict):
    """From release 0.10 on, it also has "script": the bytes of Script.dump, as a tensor."""

    lengths: list[int]  # the steps of the jobs that have ended
    module: dict[str, Tensor]  # without frozen parameters
    optimizer: dict[str, Any]  # the state, by the names of the parameters


class Note(NamedTuple):
    """What has happened in the job after the handover, or in the first."""

    start: int  # the steps before that job
    checksum: int  # of that job
    step: int  # of the last callback that has returned
    script: bytes  # Script.dump after it


def save(path: Path, handover: Handover) -> None:
    _write(path, partial(torch.save, handover), f"repeat steps before {sum(handover['lengths'])}")


def save_note(path: Path, note: Note) -> None:
    if not _write(path, partial(pickle.dump, tuple(note)), "continue without the variables of its callbacks"):
        with suppress(OSError):  # an outdated note is worse than none
            path.unlink()


def advance_note(path: Path, step: int) -> None:
    """Append a later step, so that variables that have not changed are not written again."""
    with suppress(OSError), path.open("r+b") as file:
        file.seek(0, os.SEEK_END)
        pickle.dump(step, file)


def _write(path: Path, dump: Callable[[IO[bytes]], None], effect: str) -> bool:
    """Replace a file, and report success. A failure is only a warning, since the training can go on."""
    part = path.with_name(f"{path.name}.{os.getpid()}.part")
    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        with part.open("wb") as file:
            dump(file)
            file.flush()
            os.fsync(file.fileno())
        part.replace(path)
    except (OSError, RuntimeError) as error:
        warn(f"cannot save a checkpoint, so an interrupted training will {effect}: {error}; name another folder with checkpoint_dir=")
        return False
    finally:
        with suppress(OSError):
            part.unlink()
    return True


def load_note(path: Path) -> Note | None:
    """Return None if it is missing or damaged. The callbacks then warn that they have missed steps."""
    note = None
    with suppress(FileNotFoundError, EOFError, pickle.UnpicklingError), path.open("rb") as file:
        _check_owner(path)
        note = Note(*pickle.load(file))
        while True:
            note = note._replace(step=pickle.load(file))
    return note


def _check_owner(path: Path) -> None:
    """Unpickling can run code."""
    if hasattr(os, "geteuid") and path.stat().st_uid != os.geteuid():
        raise Error(f"the checkpoint {path} belongs to another user; name a folder of your own with checkpoint_dir=, or add fresh=True")


def load(path: Path) -> Any:
    """Return a Handover."""
    _check_owner(path)
    try:
        return torch.load(path, weights_only=True)
    except Exception as error:
        raise Error(f"cannot read the checkpoint {path}; pass fresh=True to start from the beginning") from error


def expire(store: Path) -> None:
    """Delete the files of abandoned trainings, but only if disk space is short.

    The rule is the same as for the program's checkpoints: less than a tenth of the disk is free, and these files take
    more than a quarter of the space that other files leave. A running training renews the modification time of its file.
    """
    with suppress(OSError):
        files = {path: path.stat() for path in store.glob("*.handover.*")}
        used, disk = sum(file.st_size for file in files.values()), shutil.disk_usage(store)
        if disk.free >= disk.total / 10 or used <= (disk.free + used) / 4:
            return

        for path, file in files.items():
            if time.time() - file.st_mtime > _ABANDONED_AFTER:
                path.unlink()
                say(f"lockstep: deleted the checkpoint {path} of an interrupted training, because disk space is short")
