"""Temporary folders for data and weights, which may exceed the memory."""

import os
import tempfile
from contextlib import suppress
from pathlib import Path


def scratch() -> tempfile.TemporaryDirectory[str]:
    """Return a new folder, on a disk if there is one. Many systems keep /tmp in memory."""
    mounts = ""
    with suppress(OSError):  # only Linux has the file
        mounts = Path("/proc/self/mounts").read_text(errors="replace")
    for parent in (tempfile.gettempdir(), "/var/tmp", os.path.expanduser("~/.cache")):
        if not in_memory(Path(parent).resolve(), mounts):
            with suppress(OSError):
                return tempfile.TemporaryDirectory(prefix="lockstep-", dir=parent)
    return tempfile.TemporaryDirectory(prefix="lockstep-")


def in_memory(folder: Path, mounts: str) -> bool:
    kinds = {words[1].replace(r"\040", " "): words[2] for words in map(str.split, mounts.splitlines()) if len(words) > 2}
    return next((kinds[name] for path in (folder, *folder.parents) if (name := path.as_posix()) in kinds), "") in ("tmpfs", "ramfs")
