"""Finds what ties a call to release 0.7 or older: a machine that runs it, or a checkpoint, which fits only the job that it wrote."""

import json
import os
import re
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from torch import Tensor

from lockstep._client import Client
from lockstep._queries import releases
from lockstep._warnings import warn
from lockstep.torch._feed._seeds import job_seed
from lockstep.torch._training import Training

_FIRST_RELEASE = (0, 8)  # with fed jobs, an optimizer's state and outlier channels


def old_release(cluster: Client | str | None, flags: Mapping[str, Any]) -> str | None:
    """Name such a release if the program or a machine of the cluster runs one."""
    oldest = min(releases(cluster, flags), default=_FIRST_RELEASE)
    return "lockstep {}.{}".format(*oldest) if oldest < _FIRST_RELEASE else None


def continues_old_job(name: str, seed: int, training: Training) -> bool:
    """Report whether a job with this name and seed needs the layers of such a release, and say so."""
    folder = _interrupted(name, training.changed().get("seed", seed), training.flags)
    if folder:
        warn(
            "an earlier release left a checkpoint of this module, so the job keeps that release's layers, which may be slower; "
            f"if you do not want to continue it, add fresh=True or delete {folder}"
        )
    return folder is not None


def has_old_job(name: str, tensors: Iterable[Tensor], training: Training) -> bool:
    """Anticipate continues_old_job before the data are read. It assumes that the loss reaches all of the optimizer's parameters."""
    optimized = {id(x) for group in training.optimizer.param_groups for x in group["params"] if x.requires_grad}
    seed = job_seed(x for x in tensors if id(x) in optimized and x.numel())
    return _interrupted(name, training.changed().get("seed", seed), training.flags) is not None


def _interrupted(name: str, seed: int, flags: Mapping[str, Any]) -> Path | None:
    """Return the folder of the last local training of a job with this name and seed, if such a release began it."""
    store = checkpoint_store(flags)
    if flags.get("fresh") or not store:
        return None

    found = []
    for file in store.glob(f"{name}-*/training.json"):
        with suppress(OSError, ValueError, KeyError, TypeError):  # the program skips such a folder too
            record = json.loads(file.read_bytes())
            spec = record["job"]["spec"]
            fields = dict(re.findall(r"^(name|seed): (.*)$", spec, re.MULTILINE))
            if fields["name"] == name and int(fields.get("seed", seed)) == seed and "start.safetensors" in spec:  # 0.6 chose no seed
                found.append((file.stat().st_mtime, "begun_by" not in record, file.parent))

    _, is_old, folder = max(found, default=(0, False, None))
    return folder if is_old else None


def checkpoint_store(flags: Mapping[str, Any]) -> Path | None:
    """Return the folder of this machine's interrupted trainings, unless the user wants none."""
    store = flags.get("checkpoint_dir") or os.environ.get("LOCKSTEP_CHECKPOINT_DIR") or _default_store()
    return None if store == "none" else Path(store)


def _default_store() -> Path:
    home = Path(os.path.expanduser("~"))
    folders = {"darwin": home / "Library/Application Support", "win32": os.environ.get("LOCALAPPDATA") or home}
    return Path(folders.get(sys.platform) or os.environ.get("XDG_DATA_HOME") or home / ".local/share", "lockstep", "checkpoints")
