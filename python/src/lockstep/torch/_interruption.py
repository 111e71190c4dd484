"""Tells the user what a call of fit cannot continue. The program does that for the checkpoints of this machine."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from lockstep._client import Client
from lockstep._errors import InvalidJob
from lockstep._progress import say
from lockstep._queries import interrupted_job
from lockstep.torch._feed._seeds import is_seeded

_UNSEEDED = "the script does not call torch.manual_seed, so a new process starts from the beginning if weights or data are random"


@contextmanager
def explained(name: str, cluster: Client | str | None, flags: Mapping[str, Any]) -> Iterator[None]:
    """Surround the training of a job."""
    seeded = is_seeded()
    if cluster is not None and not seeded and not flags.get("fresh") and (job := interrupted_job(name, cluster, flags)):
        say(f"lockstep: the cluster has the unfinished job {job}, but {_UNSEEDED}")

    with qualified("the module keeps its start weights" + ("" if seeded else f"; {_UNSEEDED}")):
        yield


@contextmanager
def qualified(caveat: str) -> Iterator[None]:
    """Print a caveat if a training ends early. The program's promise to continue holds only for the same job."""
    try:
        yield
    except BaseException as cause:
        if caveat and not isinstance(cause, InvalidJob):
            say(f"lockstep: {caveat}")
        raise
