"""Counts the images in tar archives, from which a coordinator estimates the size of their shards."""

import contextlib
import re
import tarfile
import zlib
from pathlib import Path

from lockstep._connection import Deadline

_ARCHIVE = re.compile(r"\.(tar|tar\.gz|tgz)$", re.IGNORECASE)
_IMAGE = re.compile(r"\.(jpe?g|png|webp|gif|bmp|tiff?|p[bgnp]m)$", re.IGNORECASE)
_HIDDEN = re.compile(r"(^|/)(\.[^/]|__MACOSX/|@eaDir/)")


def count_images(path: Path, deadline: Deadline) -> int:
    """Return the number of images in a file up to any damage, which the leader reports. It is 0 unless the file is an archive."""
    if not _ARCHIVE.search(path.name):
        return 0
    count = 0
    with contextlib.suppress(tarfile.TarError, zlib.error, EOFError, OSError), tarfile.open(path) as archive:
        while member := archive.next():
            deadline.remaining()
            archive.members.clear()  # type: ignore[attr-defined]  # tarfile would keep all headers
            if member.isfile() and _IMAGE.search(member.name) and not _HIDDEN.search(member.name):
                count += 1
    return count
