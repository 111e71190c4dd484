"""Decides whether a call can feed its job. Otherwise the epochs of a random loader are written ahead.

The epochs are also written ahead if an override needs all records in advance, as augment, shuffle and local_steps do. The same
holds for an override whose state a further job would lose, such as schedule or early_stop, and for adjust=True with an iterator
or padded batches. The exception is a DataLoader with a length, a batch_size and no padding, which needs no further job.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass

from lockstep._client import Client
from lockstep.torch._feed._loader import Source
from lockstep.torch._training import Training

_NEEDS_ALL_RECORDS = re.compile(r"(draws|(pre)?shuffle|drop_last|augment|local_steps|calibrate|data\.(train|refit))\b|data$")


@dataclass
class Feeding:
    """The offer of a call to run the loader beside the training. exits ends with the call.

    continues_draws reports whether the call continues a job with a plan whose epochs were written ahead.
    """

    cluster: Client | str | None
    exits: ExitStack
    has_callbacks: bool = False
    continues_draws: Callable[[], bool] = bool

    def obstacle(self, training: Training, source: Source) -> str | None:
        """Name what prevents it, if anything does."""
        if training.draws:
            return "draws"
        for key, value in training.changed().items():
            is_fraction = key in ("data.validation", "data.test") and isinstance(value, float)
            if is_fraction or _NEEDS_ALL_RECORDS.match(key):
                return f"the override {key}"

        may_grow = not source.records or source.collation.padding  # and then needs a further job
        if may_grow and (stateful := training.stateful_override()):
            return f"the override {stateful}"

        # Such a plan may need more batches than an iterator has, and it ends with the first job.
        if training.adjusts() and (isinstance(source.loader, Iterator) or source.collation.padding):
            return "adjust"
        if training.plans() and self.continues_draws():
            return "the interrupted training (discard it with fresh=True)"
        return None
