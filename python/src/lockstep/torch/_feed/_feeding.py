"""Decides whether a call can feed its job. Otherwise the epochs of a random loader are written ahead."""

import re
from contextlib import ExitStack
from dataclasses import dataclass

from lockstep._client import Client
from lockstep.torch._feed._loader import Source
from lockstep.torch._training import Training

_NEEDS_ALL_RECORDS = re.compile(r"(draws|(pre)?shuffle|drop_last|augment|local_steps|scale|calibrate|data\.(train|refit))\b|data$")


@dataclass
class Feeding:
    """The offer of a call to run the loader beside the training. exits ends with the call."""

    cluster: Client | str | None
    exits: ExitStack

    def obstacle(self, training: Training, source: Source) -> str | None:
        """Name what prevents it, if anything does."""
        if training.draws:
            return "draws"
        if training.flags.get("machines"):
            return "machines"
        for key, value in training.changed().items():
            is_fraction = key in ("data.validation", "data.test") and isinstance(value, float)
            if is_fraction or _NEEDS_ALL_RECORDS.match(key):
                return f"the override {key}"

        may_grow = not source.records or source.collation.padding  # and then needs a further job
        if may_grow and (stateful := training.stateful_override()):
            return f"the override {stateful}"
        return None
