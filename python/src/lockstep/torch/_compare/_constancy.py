"""Refuses a step whose computation would change during the training, as far as trial calls show that beforehand."""

import inspect
import pickle
import random
import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial

import numpy as np
from torch import Tensor, nn

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._export import Step, quiet
from lockstep.torch._capture._lines import line_that_changes, quote
from lockstep.torch._capture._variables import Number, changes, instances, numbers, reachable, references
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._reference import restored
from lockstep.torch._compare._trace import Trace
from lockstep.torch._feed._seeds import random_state
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._remedies import in_stages

Advance = Callable[[int], AbstractContextManager[object]]  # sets a counter as it would be after some steps

_GENERATORS = (random.Random, np.random.RandomState, np.random.Generator)
_FACTORS = (0.875, 1e-4, 10)  # for the numbers that metrics read: one that assertions tolerate, and two that cross thresholds
_LIGHTNING = ("lightning", "pytorch_lightning")  # packages


class Trials:
    """Calls a step on a sample. After check, first is the trace of the job."""

    first: Trace

    def __init__(self, step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
        self._step, self._batch, self._tensors = step, batch, tensors
        self._buffers = {name: x for name, x in tensors.items() if not isinstance(x, nn.Parameter)}

    def trace(self) -> Trace:
        with restored(self._buffers):
            return Trace(self._step, self._batch, self._tensors)

    def difference(self) -> str | None:
        """Compare the step with the job, as Trace.difference does. One call may rebuild a cache, or store what a metric reads."""
        line = self.first.difference(self.trace())
        return self.first.difference(self.trace()) if line is not None or self._step.metrics.dropped() else None

    def check(self, schedule: Schedule) -> None:
        """Raise InvalidJob unless all trials have one trace. The step must be captured, and so have filled its caches."""
        counters = self._check_repetition()
        self._check_metrics()

        advances = _progress(self._step, schedule) | ({min(counters): partial(_advanced, counters)} if counters else {})
        for steps in sorted({1, schedule.steps // 2, schedule.steps - 1} - {0, schedule.steps}) if advances else ():
            if (line := self._tried(*(advance(steps) for advance in advances.values()))) is not None:
                cause = next((name for name, advance in advances.items() if self._tried(advance(steps)) is not None), "its counters")
                raise InvalidJob(
                    f"the loss changes with the step: it follows {cause}, and differs in step {steps + 1}, but a job repeats the first "
                    f"computation; keep that value constant, or set it yourself and {in_stages()}{line}"
                )

    def _tried(self, *conditions: AbstractContextManager[object]) -> str | None:
        """Return the difference under conditions that were made up. An exception, as from an assertion, shows nothing."""
        with suppress(Exception, SystemExit), quiet(), replaced(sys, "breakpointhook", lambda: None), ExitStack() as stack:
            for condition in conditions:
                stack.enter_context(condition)
            return self.difference()
        return None

    def _check_repetition(self) -> dict[str, tuple[Number, Number]]:
        """Refuse a step that differs from call to call. Return its counters, before and after a call."""
        step, roots = self._step, self._step.named_roots()
        generators = instances(roots, _GENERATORS)

        def drawn() -> bytes:
            return random_state() + pickle.dumps([x for x in generators.values() if not isinstance(x, random.SystemRandom)])

        with restored(self._tensors):
            self.first = Trace(step, self._batch, self._tensors)
            own, before, lengths, state = _own_numbers(step), numbers(roots), _lengths(step), drawn()
            second = Trace(step, self._batch, self._tensors)
        after = numbers(roots)

        changed = [name for name, value in _own_numbers(step).items() if own.get(name) != value]
        line = self.first.difference(second)
        if read := [name for name in changed if step.metrics.source.names_reach_loss({"".join(name.rpartition(".")[1:])})]:
            raise InvalidJob(f"each call changes {read[0]}, but workers run no Python, so it would keep one value; remove that{line or ''}")
        if state != drawn():
            raise InvalidJob(
                "the module or the loss draws from random or numpy.random, or from a generator of theirs, which workers cannot do; "
                f"draw in the dataset or the collate_fn, or use torch.rand with a number for each record{line_that_changes(drawn, self.trace)}"
            )
        if line is not None:
            raise InvalidJob(
                "two calls with the same records compute different losses, so the module or the loss keeps state, or draws other "
                f"random numbers than those of torch.rand, randn, randint and bernoulli; workers can do neither{line}"
            )

        counters = {name: (before[name], after[name]) for name in changes(before, after)}
        if changed := changed + list(counters) + [name for name, _ in lengths ^ _lengths(step)]:  # these may serve only for logging
            warn(f"each call changes {min(changed)}, but workers run no Python, so only the trial calls of fit do; in the job it keeps one value")
        return counters

    def _check_metrics(self) -> None:
        """Refuse a step whose loss depends on a number that the capture has taken for a metric."""
        metrics = self._step.metrics
        for factor in _FACTORS if metrics.dropped() else ():
            if (line := self._tried(metrics.scaled(factor))) is not None:
                reads = metrics.dropped()
                raise InvalidJob(
                    "the loss differs if a tensor that the step reads into Python has another value, so control flow or a factor "
                    "depends on the data; keep it a tensor, and use torch.where"
                    f"{quote(reads[0]) if len(reads) == 1 else ''}{line}"
                )


def _own_numbers(step: Step) -> dict[str, str]:
    """Return the numbers that the modules and the step's function hold themselves."""
    function = getattr(step, "function", step.loss)
    owners = [*step.named_modules(), ("loss" if function is step.loss else "step", getattr(function, "__self__", function))]
    found = [(f"{path}.{name}", x) for path, owner in owners for name, x in getattr(owner, "__dict__", {}).items()]
    if inspect.isfunction(function) and function is not step.loss:
        found += references(function, "step").items()
    return {name: repr(x) for name, x in found if isinstance(x, int | float)}


def _lengths(step: Step) -> set[tuple[str, int]]:
    return {(name, len(x)) for name, x in reachable(getattr(step, "function", step.loss)) if isinstance(x, list | dict | set | deque)}


def _progress(step: Step, schedule: Schedule) -> dict[str, Advance]:
    """Return the counters that the user's loop would advance, by their names."""
    found: dict[str, Advance] = {}
    if schedule.scheduler is not None:
        found["the scheduler"] = schedule.ahead
    if advance := getattr(getattr(step, "function", None), "advance_trainer", None):
        found["the Trainer's state"] = advance

    owners = [x for m in step.modules() for x in (m, vars(m).get("_trainer"))]
    kinds = {kind for x in owners for kind in type(x).__mro__ if kind.__module__.partition(".")[0] in _LIGHTNING}
    if kinds := {kind for kind in kinds if "global_step" in vars(kind)}:
        found["global_step or current_epoch"] = partial(_in_lightning, kinds, schedule.steps_per_epoch)
    return found


@contextmanager
def _in_lightning(kinds: set[type], steps_per_epoch: int, steps: int) -> Iterator[None]:
    """Outside Lightning's own loop, these properties of its modules and its trainer never change."""
    with ExitStack() as stack:
        for kind in kinds:
            stack.enter_context(replaced(kind, "global_step", steps))
            stack.enter_context(replaced(kind, "current_epoch", steps // steps_per_epoch))
        yield


@contextmanager
def _advanced(counters: Mapping[str, tuple[Number, Number]], steps: int) -> Iterator[None]:
    with ExitStack() as stack:
        for before, after in counters.values():
            if after.set and not isinstance(after.value, bool):
                stack.callback(after.set, after.value)
                after.set(after.value + steps * (after.value - before.value))
        yield


def explain_branch(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], line: str) -> None:
    """Raise the real cause if a line that has failed the capture reads a random number, and not the data."""
    if line in Trials(step, batch, tensors).trace().coin_flips:
        raise InvalidJob(
            "a random number decides what the whole batch computes, as in LayerDrop, but a job runs the same layers in every step; "
            "turn that off, in transformers with layerdrop=0 (for speech also apply_spec_augment=False), or draw a number for each "
            "record and use torch.where" + line
        ) from None
