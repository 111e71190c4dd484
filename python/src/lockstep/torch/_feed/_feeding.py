"""Decides whether a call can feed its job. Otherwise the epochs of a random loader are written ahead."""

import re
from contextlib import ExitStack
from dataclasses import dataclass

from lockstep._client import Client
from lockstep._queries import releases
from lockstep.torch._training import Training

_NEEDS_ALL_RECORDS = re.compile(r"(draws|shuffle|drop_last|augment|local_steps|scale|calibrate|data\.(train|refit))\b|data$")
_FIRST_RELEASE = (0, 8)


@dataclass
class Feeding:
    """The offer of a call to run the loader beside the training. exits ends with the call."""

    cluster: Client | str | None
    exits: ExitStack

    def obstacle(self, training: Training) -> str | None:
        """Name what prevents it, if anything does."""
        if training.draws:
            return "draws"
        if training.flags.get("machines"):
            return "machines"
        for key, value in training.changed().items():
            is_fraction = key in ("data.validation", "data.test") and isinstance(value, float)
            if is_fraction or _NEEDS_ALL_RECORDS.match(key):
                return f"the override {key}"

        oldest = min(releases(self.cluster, training.flags), default=_FIRST_RELEASE)
        return "lockstep {}.{}".format(*oldest) if oldest < _FIRST_RELEASE else None
