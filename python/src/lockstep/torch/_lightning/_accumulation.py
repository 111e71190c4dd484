"""Refuses accumulate_grad_batches wherever a job would compute another gradient than Lightning.

Lightning gives each batch of an update the same weight. A job joins these batches, and computes one loss for all of their records.
The two agree if the loss is a sum over the records. They also agree for a mean, if all batches are full and all records count equally.
"""

import math
from typing import Any

from lockstep._errors import InvalidJob
from lockstep.torch._lightning._step import Step
from lockstep.torch._lower._network import Network

UNACCUMULATED = "remove accumulate_grad_batches, and make the loader's batches that many times as large"


def check_accumulation(trainer: Any, step: Step, sizes: tuple[int, int], network: Network) -> None:
    """Check the network of a job before it starts. sizes has the records of a full batch and of an epoch's last one."""
    if network.normalizes_batch:
        raise InvalidJob(f"batch normalization covers each accumulated batch on its own in Lightning, but the whole update in a job; {UNACCUMULATED}")
    if not network.is_additive:
        raise InvalidJob(
            "the records may count unequally in the loss or affect each other, as with class weights, ignored labels, masks or a Dice loss. "
            f"Lightning computes such a loss for each accumulated batch, but a job computes it for the whole update; {UNACCUMULATED}"
        )
    if step.is_sum:
        return

    if not step.is_mean:
        raise InvalidJob(f"the loss is neither a mean nor a sum over the records, and a job cannot accumulate such a loss; {UNACCUMULATED}")
    _check_last_update(trainer, sizes)


def _check_last_update(trainer: Any, sizes: tuple[int, int]) -> None:
    batches, per_update = trainer.num_training_batches, trainer.accumulate_grad_batches
    reason = "Lightning weights the records of a short update in a way that a job cannot follow"
    if math.isinf(batches):
        raise InvalidJob(f"the loader has no length, so its last update may be short. {reason}; set limit_train_batches to a multiple of {per_update}, or {UNACCUMULATED}")

    whole_updates = (batches - (sizes[0] != sizes[1])) // per_update
    if whole_updates * per_update < batches and not 0 < trainer.max_steps <= whole_updates:
        limit = f"set limit_train_batches={whole_updates * per_update}, or " if whole_updates else ""
        raise InvalidJob(f"the last update of each epoch is short. {reason}; {limit}{UNACCUMULATED}")
