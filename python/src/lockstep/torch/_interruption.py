"""Tells the user what a call of fit cannot continue. The program does that for the checkpoints of this machine."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from torch import nn

from lockstep._client import Client
from lockstep._errors import InvalidJob
from lockstep._progress import say
from lockstep._queries import interrupted_job, launched_cluster
from lockstep.torch._feed._seeds import is_seeded, was_seeded
from lockstep.torch._launch_seed import LAUNCH_SEED

_UNSEEDED = "the script does not call torch.manual_seed, so a new process starts from the beginning if weights or data are random"
_RESTART_ONLY = (
    "the script does not call torch.manual_seed; this training continues if its scheduler restarts it, or if you repeat the launch "
    "on this machine without a scheduler, but only if its data do not depend on random or numpy.random"
)
_NOT_RESUMABLE = "the script does not call torch.manual_seed, so this training cannot be resumed if its weights or data are random"


@contextmanager
def explained(name: str, module: nn.Module, cluster: Client | str | None, flags: Mapping[str, Any]) -> Iterator[None]:
    """Surround the training of a job."""
    seeded, caveat = is_seeded(), "the module keeps its start weights"
    if cluster is not None and cluster == launched_cluster():
        # A Trainer sets a seed, but only after its model has been created.
        has_random_weights = any(not was_seeded(m) for m in module.modules() if list(m.parameters(recurse=False)))
        is_recorded = (not seeded or has_random_weights) and LAUNCH_SEED.record()
        if not seeded:
            say(f"lockstep: {_RESTART_ONLY if is_recorded else _NOT_RESUMABLE}")
    elif not seeded:
        caveat += f"; {_UNSEEDED}"
        if cluster is not None and not flags.get("fresh") and (job := interrupted_job(name, cluster, flags)):
            say(f"lockstep: the cluster has the unfinished job {job}, but {_UNSEEDED}")

    with qualified(caveat):
        yield
    if not flags.get("unfinished"):
        LAUNCH_SEED.spend()


@contextmanager
def qualified(caveat: str) -> Iterator[None]:
    """Print a caveat if a training ends early. The program's promise to continue holds only for the same job."""
    try:
        yield
    except BaseException as cause:
        if caveat and not isinstance(cause, InvalidJob):
            say(f"lockstep: {caveat}")
        raise
