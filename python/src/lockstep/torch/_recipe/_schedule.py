"""Records what an LRScheduler does to its optimizer, by stepping a copy of both."""

import copy
import inspect
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

import numpy as np
from torch import Tensor, optim
from torch.optim import lr_scheduler

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._compare._counters import lazily
from lockstep.torch._recipe._function import RateFunction
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._table import Curve
from lockstep.torch._remedies import remedy

_GANS = "for a GAN, write a job file with the recipe gan, as docs/reference/job/example-jobs.md shows"
_PLATEAU = "leave out scheduler=, and call its step with your score in on_epoch"
_FIXED_SCHEDULE = 'set lr_scheduler_type to a schedule that depends only on the step, such as "linear" or "cosine"'


class Schedule:
    """The learning rate and the momentum of every parameter group in every step. Only advance changes the user's objects.

    Args:
        scheduler: may be None.
        interval: "batch" or "epoch", after which the loop steps the scheduler; None if the user has not said.
        steps: of the whole job.
        overrides: the user's, which must not contradict a scheduler.
        peaks: the largest rate of each group in the whole training, if the job is only a part of that.
    """

    def __init__(
        self,
        optimizer: Any,
        scheduler: Any = None,
        interval: str | None = None,
        *,
        steps: int = 1,
        steps_per_epoch: int = 1,
        overrides: Mapping[str, Any] | None = None,
        peaks: Sequence[float] = (),
    ) -> None:
        self.peaks = peaks
        self.optimizer, self.scheduler = plain_optimizer(optimizer), _unwrapped(scheduler, "scheduler")
        self.steps, self.steps_per_epoch = steps, steps_per_epoch
        self.plan: Plan | None = None  # with one, the arguments of all methods count its steps
        self.had_plan = False
        self._rate_factor = 1.0
        self._warmups = [0] * len(self.optimizer.param_groups)
        self._every = 1
        self._calls = 0  # of the user's scheduler
        self._first: list[tuple[dict[str, Any], dict[str, Any]]] = []  # what those change, each with a copy
        if scheduler is None:
            if interval is not None:
                raise TypeError("scheduler_step: there is no scheduler; pass one as scheduler=, or remove scheduler_step")
            return
        _check(self.scheduler, self.optimizer, overrides or {})
        if _interval(self.scheduler, interval, steps, steps_per_epoch) == "epoch":
            self._every = steps_per_epoch
        self._values = _record(self.scheduler, self.optimizer, -(-steps // self._every))  # (calls, groups, 2)
        self.peaks = [*peaks, *self._values[:, len(peaks) :, 0].max(axis=0).tolist()]  # a callback may have added groups
        self._first = [(x, _copied(x)) for x in (*self.optimizer.param_groups, *_attributes(self.scheduler))]
        if lengths := _lengths(self.scheduler) - {None, len(self._values)}:
            joined = "if your own loop accumulated gradients, set batch_size= to the number of records per optimizer step"
            advice = remedy(joined, trainer=joined, lightning="to complete the schedule, give it trainer.estimated_stepping_batches")
            warn(f"scheduler: it is made for {lengths.pop()} steps, but the job steps it {len(self._values)} times; {advice}")

    def of_group(self, group: int) -> Curve:
        """Return the rate and the momentum of a group in equal parts of the job. It needs a scheduler."""
        values = self._values[:, group]
        return values.repeat(self._every, axis=0)[: self.steps] if self.steps % self._every else values

    def follow_plan(self, plan: Plan, rate_factor: float, warmups: Sequence[int]) -> None:
        """Multiply all rates by a factor, give each group a warm-up, and stretch the curves over the plan's further steps."""
        self.plan, self._rate_factor, self._warmups = plan, rate_factor, list(warmups)

    def end_plan(self) -> None:
        """Undo follow_plan and advance."""
        self.plan, self._rate_factor, self._warmups = None, 1.0, [0] * len(self._warmups)
        self.had_plan = True
        self.rewind()

    def job_steps(self) -> int:
        return self.plan.steps if self.plan else self.steps

    def rates(self, step: int) -> list[float]:
        """Return the rates of the groups in a step, which counts from 1."""
        return [self._rate_factor * self._rate(group, min(step, self.job_steps())) for group in range(len(self._warmups))]

    def _rate(self, group: int, step: int) -> float:
        warmup = self._warmups[group]
        if self.scheduler is None:
            return float(self.optimizer.param_groups[group]["lr"]) * (step / warmup if step < warmup else 1)
        if 0 < step <= warmup:
            return float(self._values[:, group, 0].max()) * step / warmup
        return float(self._values[self._position(step - 1, warmup) // self._every, group, 0])

    def _position(self, steps: int, warmup: int) -> int:
        """Return the steps of the script after which a curve is where some steps of the job leave it."""
        return min(max(steps - warmup, 0) * self.steps // (self.job_steps() - warmup), self.steps)

    def advance(self, steps: int) -> None:
        """Bring the user's scheduler to where a loop would have it after that many steps of the job."""
        if self.scheduler is None:
            return

        first, last = self._calls, self._position(steps, self.plan.warmup if self.plan else 0) // self._every
        if last <= first:  # a callback may have added or removed parameter groups since the scheduler got here
            return

        groups = self.optimizer.param_groups
        rates = np.empty((last - first, len(groups)))
        try:
            with _without_optimizer_steps():
                for row in rates:
                    before = [float(group["lr"]) for group in groups]
                    self.scheduler.step()
                    row[:] = groups[0]["lr"] if isinstance(self.scheduler, RateFunction) else before
                    self._calls += 1
        except Exception as error:  # noqa: BLE001 - the trained model must not be lost
            warn(
                "scheduler: the training succeeded, but your scheduler object is not up to date, because its step() raised "
                f"{error!r}"
            )
            return

        if not np.allclose(rates, self._values[first:last, :, 0], rtol=1e-6, atol=0):
            warn(
                "scheduler: its learning rates have changed since fit recorded them before the training. The job has used the "
                "recorded rates. Make the learning rate depend only on the step"
            )

    @contextmanager
    def ahead(self, steps: Any) -> Iterator[None]:
        """For a while, give the user's scheduler the counts and the rates that it would have after some steps. It is not stepped.

        steps may be a Number of a trial.
        """
        calls = steps // self._every - self._calls
        rates = [lazily(partial(self._rate, group), steps + 1) for group in range(len(self._warmups))]
        changes: list[tuple[dict[str, Any], dict[str, Any]]] = []
        changes += [(group, {"lr": rate}) for group, rate in zip(self.optimizer.param_groups, rates, strict=True)]
        for own in _attributes(self.scheduler):
            changes.append((own, {name: own[name] + calls for name in ("last_epoch", "_step_count") if name in own}))
            changes.append((own, {"_last_lr": rates} if "_last_lr" in own else {}))

        with ExitStack() as undo:
            for owner, values in changes:
                undo.callback(owner.update, {name: owner[name] for name in values})
                owner.update(values)
            yield

    def rewind(self) -> None:
        """Undo advance."""
        self._calls = 0
        for attributes, first in self._first:
            attributes.clear()
            attributes.update(_copied(first))


def as_scheduler(scheduler: Any, optimizer: Any) -> Any:
    """Return the argument scheduler of fit, with a RateFunction in place of a function."""
    if not callable(scheduler) or isinstance(scheduler, type | lr_scheduler.LRScheduler):
        return scheduler

    optimizer = plain_optimizer(optimizer)
    if len({float(group["lr"]) for group in optimizer.param_groups}) > 1:
        warn(
            "scheduler: the parameter groups have different rates, but your scheduler function gives all of them the same "
            "learning rate; use a LambdaLR to keep their ratios"
        )
    return RateFunction(optimizer, scheduler)


def check_without_length(scheduler: Any, optimizer: Any, interval: str | None, least_steps_per_epoch: int) -> None:
    """Raise those refusals of Schedule that hold for a training of any length."""
    scheduler = _unwrapped(scheduler, "scheduler")
    _check(scheduler, plain_optimizer(optimizer), {})
    declared = next(iter(_lengths(scheduler)), None)  # the training may turn out to have just that many steps
    _interval(scheduler, interval, declared or 0, least_steps_per_epoch)


def is_plateau(scheduler: Any) -> bool:
    """Report whether a scheduler is stepped with a score, which only the script can do."""
    return any(kind.__name__ in ("ReduceLROnPlateau", "GreedyLR") for kind in type(_unwrapped(scheduler, "scheduler")).__mro__)


def state_of(scheduler: Any) -> list[dict[str, Any]]:
    """Return copies of the attributes of a scheduler, which may be None, and of its parts."""
    return [] if scheduler is None else list(map(_copied, _attributes(_unwrapped(scheduler, "scheduler"))))


def load_state(scheduler: Any, state: list[dict[str, Any]]) -> None:
    for attributes, saved in zip(_attributes(_unwrapped(scheduler, "scheduler")), state, strict=False) if state else ():
        attributes.update(saved)


def _attributes(scheduler: Any) -> Iterator[dict[str, Any]]:
    """Yield the attributes of a scheduler, and of the schedulers that it is made of."""
    yield vars(scheduler)
    for value in vars(scheduler).values():
        for part in value if isinstance(value, list | tuple) else [value]:
            if isinstance(part, lr_scheduler.LRScheduler):
                yield from _attributes(part)


def _copied(attributes: Mapping[str, Any]) -> dict[str, Any]:
    """Copy what a step may change in place."""
    return {key: x.clone() if isinstance(x, Tensor) else x.copy() if isinstance(x, list) else x for key, x in attributes.items()}


def plain_optimizer(optimizer: Any) -> optim.Optimizer:
    """Return the optimizer without the wrapper of Accelerate."""
    optimizer = _unwrapped(optimizer, "optimizer")
    if isinstance(optimizer, list | tuple | Mapping):
        raise InvalidJob(f"optimizer: a job has one optimizer, but several were given; if they all minimize the same loss, make them parameter groups of a single optimizer; {_GANS}")
    if isinstance(optimizer, optim.LBFGS):
        raise InvalidJob(f"optimizer: LBFGS is not supported, because a step computes its loss only once; use another, such as Adam; {_GANS}")
    if not isinstance(optimizer, optim.Optimizer):
        raise InvalidJob(f"optimizer: {type(optimizer).__name__} is not supported; expected an object such as torch.optim.Adam(module.parameters())")
    return optimizer


def _unwrapped(value: Any, name: str) -> Any:
    while type(value).__name__ == f"Accelerated{name.title()}":
        value = getattr(value, name)
    return value


def _check(scheduler: Any, optimizer: optim.Optimizer, overrides: Mapping[str, Any]) -> None:
    name = type(scheduler).__name__
    if not isinstance(scheduler, lr_scheduler.LRScheduler):
        raise InvalidJob(f"scheduler: expected an LRScheduler or a function from the step to the rate, got {name}; ChainedScheduler joins several schedulers")
    arguments = inspect.signature(scheduler.step).parameters.values()
    if is_plateau(scheduler) or any(a.name.startswith(("metric", "loss")) for a in arguments):
        raise InvalidJob(f"scheduler: {name} reads metrics, so its rates cannot be recorded ahead; {remedy(_PLATEAU, trainer=_FIXED_SCHEDULE)}")
    if _unwrapped(scheduler.optimizer, "optimizer") is not optimizer:
        raise InvalidJob("scheduler: it belongs to another optimizer; create it from the optimizer that you pass to fit")
    for key in overrides:
        if key.partition(".")[0] in ("schedule", "groups", "epochs", "steps", "global_batch"):
            raise InvalidJob(
                f"overrides: {key} cannot be combined with scheduler=, because the job would no longer follow the scheduler's "
                "learning rates; remove the override or the scheduler"
            )


def _lengths(scheduler: Any) -> set[int | None]:
    """Return the numbers of steps that a scheduler has left, as far as it says."""
    if isinstance(scheduler, lr_scheduler.OneCycleLR):
        return {scheduler.total_steps - scheduler.last_epoch}
    totals = {getattr(f, "keywords", {}).get("num_training_steps") for f in getattr(scheduler, "lr_lambdas", ())}  # of transformers
    return {total and total - scheduler.last_epoch for total in totals}


def _interval(scheduler: Any, interval: str | None, steps: int, steps_per_epoch: int) -> str:
    """Return when the scheduler steps. Only a length in steps proves that: scripts use T_max, for example, in both ways."""
    if interval in ("batch", "epoch"):
        return interval
    if interval is not None:
        raise InvalidJob(f'scheduler_step: expected "batch" or "epoch", got {interval!r}')
    if steps_per_epoch == 1 or isinstance(scheduler, RateFunction) or _lengths(scheduler) == {steps}:
        return "batch"
    raise InvalidJob(
        f"scheduler: fit cannot tell whether to step this {type(scheduler).__name__} after each batch or after each epoch; "
        'add scheduler_step="batch" or scheduler_step="epoch"'
    )


@contextmanager
def _without_optimizer_steps() -> Iterator[None]:
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", r".*`optimizer\.step\(\)`")
        yield


def _copy(scheduler: Any, optimizer: optim.Optimizer) -> Any:
    """Return a scheduler with an optimizer of its own, which shares the parameters and their state."""
    memo: dict[int, Any] = {id(p): p for group in optimizer.param_groups for p in group["params"]}
    methods = filter(inspect.ismethod, getattr(scheduler, "lr_lambdas", ()))
    memo |= {id(f): f for f in methods if f.__self__ is not scheduler}  # their object may be a whole trainer
    memo[id(optimizer.state)] = optimizer.state
    memo[id(scheduler.optimizer)] = copy.deepcopy(optimizer, memo)
    try:
        return copy.deepcopy(scheduler, memo)
    except (TypeError, RuntimeError) as error:
        raise InvalidJob(f"scheduler: it cannot be copied to record its rates: {error}; use LambdaLR with a plain function") from error


def _momentum(group: Mapping[str, Any]) -> float:
    return float(group["betas"][0] if "betas" in group else group.get("momentum", 0))


def _record(scheduler: Any, optimizer: optim.Optimizer, calls: int) -> Curve:
    if isinstance(scheduler, RateFunction):
        values = np.empty((calls, len(optimizer.param_groups), 2))
        values[:, :, 0] = np.array(scheduler.next_rates(calls))[:, None]
        values[:, :, 1] = [_momentum(group) for group in optimizer.param_groups]
        return values

    scheduler = _copy(scheduler, optimizer)
    groups = scheduler.optimizer.param_groups
    others = [key for key in optimizer.defaults if key not in ("lr", "momentum", "betas")]

    def fixed() -> list[object]:
        return [[*map(group.get, others), *group.get("betas", ())[1:]] for group in groups]

    values, first = np.empty((calls, len(groups), 2)), copy.deepcopy(fixed())
    with _without_optimizer_steps(), ExitStack() as undo:
        for group in optimizer.param_groups:  # the function of a LambdaLR may set the user's rates itself
            undo.callback(group.update, lr=group["lr"])
        for call in range(calls):
            try:
                if call:
                    scheduler.step()
                values[call] = [(float(g["lr"]), _momentum(g)) for g in groups]
            except Exception as error:
                raise InvalidJob(f"scheduler: call {call} of {calls} of its step() fails with {error!r}; check its length and scheduler_step") from error
            if fixed() != first:
                raise InvalidJob(
                    "scheduler: it changes other settings than the rate and the momentum, which a job cannot do; keep the other "
                    "settings constant"
                )
    values[(values < 0) & (values > -1e-12)] = 0  # by rounding
    if len(wrong := np.argwhere(~np.isfinite(values) | (values < 0))):
        raise InvalidJob(
            f"scheduler: it gives the invalid value {values[tuple(wrong[0])]} after {wrong[0, 0]} of {calls} calls of its "
            "step(). Check that the schedule is long enough, and that scheduler_step is right"
        )
    return values
