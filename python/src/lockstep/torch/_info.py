"""Asks the program what a call must know before it writes its job. No cluster has a say, so its upgrade changes no job."""

import json
from collections.abc import Iterable
from pathlib import Path

from torch import Tensor

from lockstep._pipe import call
from lockstep._program import as_flags
from lockstep._warnings import warn
from lockstep.torch._feed._seeds import job_seed
from lockstep.torch._training import Training


class Info:
    """The answer of `lockstep fit-info` for the name of a job.

    An old job is one that release 0.7 or older began on this machine. Its checkpoint fits only the job that such a release would write.
    """

    def __init__(self, name: str, training: Training) -> None:
        flags = as_flags({"checkpoint_dir": training.flags.get("checkpoint_dir")})
        answer = json.loads(call(["fit-info", *flags, name]).output)

        self.store = Path(answer["checkpoint_dir"]) if answer["checkpoint_dir"] else None
        """The folder of this machine's interrupted trainings."""
        self.precisions: dict[str, dict[str, int]] = answer["precisions"]
        """The further fields of a new job with each precision."""
        self._interrupted = [] if training.flags.get("fresh") else answer.get("interrupted", [])
        self._training = training

    def continues_old_job(self, seed: int) -> bool:
        """Report whether the job with this seed needs the layers of an old one, and say so."""
        if folder := self._old_folder(seed):
            warn(
                "an earlier release left a checkpoint of this module, so the job keeps that release's layers, which may be slower; "
                f"if you do not want to continue it, add fresh=True or delete {folder}"
            )
        return folder is not None

    def has_old_job(self, tensors: Iterable[Tensor]) -> bool:
        """Anticipate continues_old_job before the data are read. It assumes that the loss reaches all of the optimizer's parameters."""
        optimized = {id(x) for group in self._training.optimizer.param_groups for x in group["params"] if x.requires_grad}
        return self._old_folder(job_seed(x for x in tensors if id(x) in optimized and x.numel())) is not None

    def _old_folder(self, seed: int) -> str | None:
        seed = self._training.changed().get("seed", seed)
        last = next((fit for fit in self._interrupted if fit.get("seed", seed) == seed), None)
        return last["dir"] if last and last["legacy"] else None
