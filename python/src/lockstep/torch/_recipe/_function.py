"""Lets a function from the step to the learning rate serve as a scheduler."""

import math
from collections.abc import Callable
from typing import Any

from torch import optim
from torch.optim.lr_scheduler import LRScheduler

from lockstep._errors import InvalidJob
from lockstep.torch._recipe._settings import constant_settings

_ONLY_RETURN = "let it only return the rate, or use a LambdaLR to give each parameter group its own rate"


class RateFunction(LRScheduler):
    """Stands for a loop that sets the rate of all parameter groups at the top of each step.

    Unlike PyTorch's schedulers, it is therefore stepped before the optimizer. The function is never called for a step
    after the last one, which a precomputed list of rates would lack.
    """

    def __init__(self, optimizer: optim.Optimizer, function: Callable[[int], Any]) -> None:
        # The constructor of LRScheduler is left out. It would mark the optimizer as having a scheduler, which later calls would then need.
        self.optimizer, self.function = optimizer, function
        self.last_epoch = 0  # the number of calls of step, under PyTorch's name

    def step(self) -> None:
        rate = self._rate(self.last_epoch)
        for group in self.optimizer.param_groups:
            group["lr"] = rate
        self.last_epoch += 1

    def next_rates(self, calls: int) -> list[float]:
        """Return the rates that the next calls of step will set."""
        with constant_settings(self.optimizer, "scheduler: the function", _ONLY_RETURN):
            return [self._rate(self.last_epoch + call) for call in range(calls)]

    def _rate(self, step: int) -> float:
        expected = "expected a function from the step, which counts from 0, to a learning rate of at least 0"
        try:
            rate = float(self.function(step))
        except Exception as error:
            raise InvalidJob(f"scheduler: {expected}, but for step {step} it fails with {error!r}") from error
        if not math.isfinite(rate) or rate < -1e-12:  # rounding can make the end of a decay slightly negative
            raise InvalidJob(f"scheduler: {expected}, but for step {step} it returns {rate}")
        return max(rate, 0.0)
