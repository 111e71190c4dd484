"""Asks the program what a call must know before it writes its job. A cluster only names its jobs, so its upgrade changes none."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

from torch import Tensor

from lockstep._client import Client
from lockstep._queries import fit_info, fit_jobs
from lockstep._warnings import warn
from lockstep.torch._feed._seeds import job_seed
from lockstep.torch._training import Training


class Info:
    """The answer of `lockstep fit-info` for the name of a job.

    An old job is one that release 0.7 or older began on this machine. Its checkpoint fits only the job that such a release would write.
    """

    def __init__(self, name: str, training: Training) -> None:
        answer = fit_info(name, training.flags)

        self.store = Path(answer["checkpoint_dir"]) if answer["checkpoint_dir"] else None
        """The folder of this machine's interrupted trainings."""
        self.precisions: dict[str, dict[str, int]] = answer["precisions"]
        """The further fields of a new job with each precision."""
        self._interrupted = [] if training.flags.get("fresh") else answer.get("interrupted", [])
        self._name, self._training = name, training
        self._earlier: list[dict[str, Any]] = []  # the trainings that continues_draws has seen

    def continues_old_job(self, seed: int) -> bool:
        """Report whether the job with this seed needs the layers of an old one, and say so."""
        if folder := self._old_folder(seed):
            warn(
                "fit is continuing from a checkpoint of an earlier release of lockstep. It therefore uses that release's "
                f"layers, which may be slower. To start over instead, add fresh=True or delete {folder}"
            )
        return folder is not None

    def has_old_job(self, tensors: Iterable[Tensor]) -> bool:
        """Anticipate continues_old_job before the data are read."""
        return self._old_folder(self._expected_seed(tensors)) is not None

    def continues_draws(self, tensors: Iterable[Tensor], cluster: Client | str | None) -> bool:
        """Report whether an interrupted training with a plan has its epochs written ahead, as all of release 0.8 have, and say so."""
        if cluster is None:
            self._earlier = self._interrupted
        elif not self._training.flags.get("fresh"):
            self._earlier = fit_jobs(self._name, cluster, self._training.flags)

        last = self._last(self._earlier, self._expected_seed(tensors)) if self._earlier else {}
        if "draws" in last:
            warn(
                "fit saves the data of the epochs to disk before it trains, because it is continuing the earlier training "
                f"{last.get('job') or last['dir']}, which did the same. To avoid that, pass fresh=True to start a new job that "
                "reads from the loader while it trains"
            )
        return "draws" in last

    def mention_draws(self, seed: int) -> None:
        """Say how to continue such a training if its seed was not the expected one."""
        if "draws" in (last := self._last(self._earlier, seed)):
            warn(
                "fit is starting a new training from the beginning. To continue the interrupted training "
                f"{last.get('job') or last['dir']} instead, add draws={last['draws']}"
            )

    def _expected_seed(self, tensors: Iterable[Tensor]) -> int:
        """Return the seed of the job if the loss reaches all of the optimizer's parameters."""
        optimized = {id(x) for group in self._training.optimizer.param_groups for x in group["params"] if x.requires_grad}
        return job_seed(x for x in tensors if id(x) in optimized and x.numel())

    def _last(self, fits: Iterable[dict[str, Any]], seed: int) -> dict[str, Any]:
        seed = self._training.changed().get("seed", seed)
        return next((fit for fit in fits if fit.get("seed", seed) == seed), {})

    def _old_folder(self, seed: int) -> str | None:
        last = self._last(self._interrupted, seed)
        return last["dir"] if last.get("legacy") else None
