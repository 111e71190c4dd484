"""Refuses a step whose computation would change during the training, as far as trial calls show that beforehand.

The changes that trial calls make to the user's counters and lists are undone afterwards, and torch.save writes nothing during
them.
"""

import pickle
import random
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from functools import partial
from types import MethodWrapperType
from typing import Any

import numpy as np
from torch import Tensor, nn

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._export import Step, quiet, stale
from lockstep.torch._capture._lines import Call, line_of, lines_that_change, quote
from lockstep.torch._capture._variables import ELEMENTS, GENERATORS, LIGHTNING, Elements, Snapshot, Variable, same
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare import _containers, _isolation, _iterators
from lockstep.torch._compare._assignments import check_assignments
from lockstep.torch._compare._counters import Coverage, Questions, accepting_numbers
from lockstep.torch._compare._reference import restored
from lockstep.torch._compare._trace import Trace
from lockstep.torch._compare._untried import counter_line
from lockstep.torch._feed._seeds import random_state
from lockstep.torch._recipe._schedule import Schedule
from lockstep.torch._recipe._settings import ChangesOptimizer
from lockstep.torch._remedies import in_callback, remedy, samples_metrics

Advance = Callable[[Any], AbstractContextManager[object]]  # sets a counter as it would be after an int or a Number of batches

_FACTORS = (0.875, 1e-4, 10)  # for the numbers that metrics read: one that assertions tolerate, and two that cross thresholds
_REJECTIONS = (AssertionError, ArithmeticError, LookupError, RuntimeError, ValueError, SystemExit)  # of such numbers, by the user's code
_DRAWS = 200  # calls of a step that logs at random
_MAX_TRIALS = 256  # with different values of the counters
_SEARCHES = 8  # trials that look for the first step that differs, for a message
_MAX_APPENDED = 1 << 22  # items, by which a trial lets a list grow


class Trials:
    """Calls a step on a sample. After check, first is the trace of the job."""

    first: Trace

    def __init__(self, step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor]) -> None:
        self._step, self._batch, self._tensors = step, batch, tensors
        self._buffers = {name: x for name, x in tensors.items() if not isinstance(x, nn.Parameter)}
        self._objects: list[Any] = []  # that a call of the step may change
        self._patience = 0.0  # seconds, for a trial on one thread; 0 once one has failed
        self._obstacle = ""  # why one has failed
        self._counters: list[Variable] = []  # of the script, with their values before and after a call
        self._containers: list[Variable] = []  # lists, sets, dicts and arrays that serve as counters
        self._numbers: list[_iterators.Use] = []  # where each call takes a number from an iterator
        self._has_control = False  # a trial without any condition has had the job's trace

    def trace(self) -> Trace:
        with restored(self._buffers):
            return Trace(self._step, self._batch, self._tensors)

    def difference(self) -> str | None:
        """Compare the step with the job, as Trace.difference does. One call may rebuild a cache, or store what a metric reads."""
        line = self.first.difference(self.trace())
        return self.first.difference(self.trace()) if line is not None or self._step.metrics.dropped() else None

    def check(self, schedule: Schedule) -> None:
        """Raise InvalidJob unless all trials have one trace. The step must be captured, and so have filled its caches."""
        self._counters = self._check_repetition()
        self._check_metrics()
        self.check_counters(schedule)

    def check_counters(self, schedule: Schedule, done: int = 0) -> None:
        """Raise InvalidJob unless the step has the job's trace for every batch that follows some steps of the job."""
        per_step = getattr(getattr(self._step, "function", None), "batches_per_step", 1)
        advances = _advances(self._step, schedule, self._counters, done, per_step)
        batches = (schedule.steps - done) * per_step
        if self._numbers:
            advances["an iterator"] = _iterators.Future(self._numbers, batches, self._objects).after
        if not (advances or self._containers) or batches <= 0:
            return

        self._step.metrics.source.read()  # a trial can open no file
        coverage = Coverage(batches)
        question = failure = suspect = reader = ""
        has_finished = False  # the step has run to its end in some trial
        for attempt in range(_MAX_TRIALS):
            if not len(untried := coverage.untried()):
                break
            batch = int(untried[0 if attempt % 2 else -1])  # a change often shows at one end of the training
            if (outcome := self._isolated(partial(self._try_batch, advances, batch, coverage))) is None:
                self._check_source(self._obstacle)
                return

            question, failure = outcome["question"], failure or outcome["failure"]
            suspect, reader = suspect or outcome["suspect"], reader or outcome["reader"]
            has_finished |= not outcome["failure"]
            if outcome["difference"] is not None:
                # Find the counter and the condition that are to blame. The condition shows only against all batches.
                batch = self._first_difference(advances, batch)
                alone = ((name, self._isolated(partial(self._try_batch, {name: x}, batch, Coverage(batches)))) for name, x in advances.items())
                cause, outcome = next(((name, x) for name, x in alone if x and x["difference"] is not None), ("its counters", outcome))
                lines = dict.fromkeys([outcome["question"], outcome["difference"]])
                advice = f"Keep that value constant, or set it in {in_callback()}"
                advice = remedy(advice, trainer=advice, lightning=f"Use current_epoch instead, or set the value in {in_callback()}")
                raise InvalidJob(
                    f"the loss depends on a value that changes during the training ({cause}), and would be computed differently "
                    f"in step {done + batch // per_step + 1}. That is not supported, because fit traces the step only once. "
                    f"{advice}{''.join(lines)}"
                )

        if len(coverage.untried()):
            raise InvalidJob(
                f"the line below uses a counter that changes during the training, and fit cannot rule out that the loss depends "
                f"on it, because it has more than {_MAX_TRIALS} values. If you only log the value, pass int(value) or "
                f"float(value) directly to the logger. Otherwise move that code to {in_callback()}{question}"
            )
        if reader:
            raise _suspicion("that counter is a list, a set, a dict or an array, which it cannot try for every step", reader)
        if failure and suspect:  # they may be from different trials, because a failure hides the lines after it
            raise _suspicion(failure, suspect)
        if not has_finished:
            self._check_source(failure)
        if failure:
            _warn_unchecked(failure)

    def _check_source(self, obstacle: str) -> None:
        """Refuse a step that no trial can run, if its source shows that a counter reaches the loss."""
        if line := counter_line(self._step, self._counters, self.first.functions()):
            raise _suspicion(obstacle, line)

    def _first_difference(self, advances: Mapping[str, Advance], known: int) -> int:
        """Return the first batch whose loss differs from the job's, or a known one if a few trials find no earlier one."""
        coverage = Coverage(known + 1)
        for _ in range(_SEARCHES):
            if (batch := int(min(coverage.untried()[:1], default=known))) == known:
                break
            outcome = self._isolated(partial(self._try_batch, advances, batch, coverage))
            if outcome and outcome["difference"] is not None:
                return batch
        return known

    def _try_batch(self, advances: Mapping[str, Advance], batch: int, coverage: Coverage) -> dict[str, Any]:
        """Call the step with the counters of a batch, and cover all batches for which it runs the same code."""
        questions, reads = Questions(batch, coverage.untried(), self._step.metrics.source), list[list[tuple[Call, ...]]]()

        def difference(counter: Any, recording: AbstractContextManager[None]) -> str | None:
            with ExitStack() as stack:
                for advance in advances.values():
                    stack.enter_context(advance(counter))
                reads.append(stack.enter_context(_containers.watching(self._containers if type(counter) is not int else (), self._objects)))
                stack.enter_context(recording)
                try:
                    return self.first.difference(self.trace())
                except ChangesOptimizer as error:
                    raise _isolation.Refusal(f"{error}{questions.line}") from None
                except InvalidJob as error:  # as for a step that returns None
                    return f"\n  {error}"

        line, failure, unrecorded = None, "", None
        with quiet(), self._step.recording(), accepting_numbers():
            try:
                line = difference(questions.counter, questions.recording())
            except _isolation.Refusal:
                raise
            except Exception as error:  # noqa: BLE001 - the next call shows whether a Number was the cause
                unrecorded = line_of(error)

            # The second call has plain numbers. It also shows what the first one has stored for later steps.
            try:
                line = difference(batch, nullcontext()) if line is None else line
            except _isolation.Refusal:
                raise
            except Exception as error:  # noqa: BLE001 - a branch that logs may need a file
                failure = f"the step fails in the test process, which has no access to files or the network: {error!r}"[:500]

        if unrecorded is not None and not failure:
            questions.narrow(False, unrecorded)
        coverage.add(questions.alike)
        lines = {"suspect": self._harmful_line(questions.askers), "reader": self._harmful_line([x for some in reads for x in some])}
        return {"difference": line, "question": questions.line, "failure": failure} | lines

    def _harmful_line(self, stacks: Sequence[Sequence[Call]]) -> str:
        """Quote the first of some places whose value the source shows to reach the loss, or return ""."""
        source = self._step.metrics.source
        return next((quote(calls[0]) for calls in stacks if calls and source.value_reaches_loss(calls, trusts_calls=True)), "")

    def _tried(self, *conditions: AbstractContextManager[object], repeats: int = 0) -> str | None:
        """Return the difference under conditions that were made up. With repeats, look for a rare one, for two CPU seconds."""

        def trial() -> str | None:
            with quiet(), self._step.recording(), ExitStack() as stack:
                for condition in conditions:
                    stack.enter_context(condition)
                try:
                    return self._rare_difference(repeats) if repeats else self.difference()
                except ChangesOptimizer as error:  # the conditions may suppress a ValueError
                    raise _isolation.Refusal(error) from None

        return self._isolated(trial, needs_control=not repeats)

    def _isolated[T](self, trial: Callable[[], T], *, needs_control: bool = True) -> T | None:
        """Return the result of a trial in a process of its own. If there is none, warn, and return None from now on."""

        def unshared() -> T:
            _isolation.unshare(self._objects)
            return trial()

        self.first.read_source()  # a trial can open no file
        if not self._patience:
            return None

        try:
            if needs_control and not self._has_control and _isolation.isolated(self._control, self._patience) is not None:
                raise _isolation.Unknown(
                    "the step computes another loss in the test process, which has no access to files or the network"
                )
            self._has_control |= needs_control
            return _isolation.isolated(unshared, self._patience)
        except _isolation.Unknown as cause:
            if isinstance(cause, _isolation.Crashed) and self._has_control:  # the same trial without conditions has not crashed
                raise InvalidJob(
                    "your training step crashed when fit tested it with later values of its counters or metrics. The step must "
                    "not depend on such values, because fit traces it only once. Move the code that depends on them to "
                    f"{in_callback()}"
                ) from None

            self._patience, self._obstacle = 0, str(cause)
            _warn_unchecked(cause)
            return None

    def _rare_difference(self, repeats: int) -> str | None:
        end = time.process_time() + 2
        lines = (self.first.difference(self.trace()) for _ in range(repeats) if time.process_time() < end)
        return next((line for line in lines if line is not None), None)

    def _control(self) -> str | None:
        _isolation.unshare(self._objects)
        with quiet():
            return self.difference()

    def _check_repetition(self) -> list[Variable]:
        """Refuse a step that differs from call to call. Return its counters, with their values before and after a call."""
        step, began = self._step, time.monotonic()
        with restored(self._tensors), step.recording() as records:
            with _iterators.watching() as earlier:
                self.first = Trace(step, self._batch, self._tensors)
            snapshot = step.snapshot()
            drawn = partial(_drawn, [x for x in snapshot.objects.values() if issubclass(type(x), GENERATORS)])
            with _iterators.watching(list(snapshot.objects.values())) as uses:
                state, second = drawn(), Trace(step, self._batch, self._tensors)
            changed = snapshot.changes()
            self._containers = list(filter(_containers.is_counter, changed))
            tensors_read = self._tensors_read(changed)
        for variable in records:
            variable.undo()
        self._objects = [*self._buffers.values(), *snapshot.objects.values()]
        self._patience = 10 + 100 * (time.monotonic() - began)

        if step.optimizer is not None:
            check_assignments(step, snapshot, step.optimizer)

        line = self.first.difference(second)
        if read := [variable.name for variable in changed if isinstance(variable.new, int | float) and self._is_read(variable)]:
            raise stale(read[0], line or "")
        lasting = {id(x) for x in (*snapshot.objects.values(), *(use.iterator for use in earlier))}
        lasting |= {id(x.__self__) for x in snapshot.objects.values() if type(x) is MethodWrapperType}
        self._check_iterators([use for use in uses if id(use.iterator) in lasting], snapshot)
        if state != drawn():
            self._check_draws(drawn)
        if line is not None:
            raise InvalidJob(
                "two calls with the same records compute different losses, which workers cannot reproduce. Either the module or "
                "the loss keeps state between calls, or it draws random numbers with a function other than torch.rand, randn, "
                f"randint and bernoulli{line}"
            )
        if tensors_read:
            raise stale(*tensors_read)

        names = sorted({variable.name for variable in changed if _is_figure(variable)})
        if names and samples_metrics():
            warn(
                f"training_step changes {', '.join(names[:5])}, but that code runs for only a few sample batches of each epoch, "
                "because workers run no Python code. The value will not reflect the other batches"
            )
        elif names:
            true = remedy('epoch.metrics["train_loss"] in on_epoch, or the metrics of the result', trainer="the Trainer's log")
            warn(
                f"{', '.join(names[:5])} will not be updated during the training, because workers run no Python code. The value "
                f"reflects only the {len(self._batch[0])} records with which fit traced your step. Read the real training loss "
                f"from {true}. If the learning rate depends on such a counter, pass the schedule in "
                f"{remedy('scheduler=', trainer='optimizers=')}"
            )
        return [variable for variable in changed if _is_figure(variable)]

    def _tensors_read(self, changed: Sequence[Variable]) -> tuple[str, str] | None:
        """Return the name of a tensor that a call has changed and that the next one computes its loss from, and the line."""

        def line(variables: Sequence[Variable]) -> str | None:
            marked = [x for x in map(_containers.container_of, variables) if isinstance(x, Tensor)]
            return self.first.difference(Trace(self._step, self._batch, self._tensors, marked)) if marked else None

        tensors = list(filter(_is_changed_tensor, changed))
        if line(tensors) is None:
            return None
        return next(((x.name, found) for x in tensors if (found := line([x])) is not None), (tensors[0].name, ""))

    def _check_iterators(self, uses: list[_iterators.Use], snapshot: Snapshot) -> None:
        """Refuse an iterator that the source shows to reach the loss. The numbers of any other one get trials, like a counter.

        Trials alone would not do, because the first calls of fit have already used up the iterator's first items.
        """
        line = self._harmful_line([use.calls for use in uses])

        # The step may also advance an iterator in a branch that the sample does not take.
        names = [f" ({variable.name})" for variable in _iterators.held(snapshot) if self._is_read(variable, trusts_calls=True)]
        if line or names:
            raise InvalidJob(
                f"your training step advances an iterator{''.join(names[:1])}, and the loss depends on it. Workers run no Python "
                f"code, so every step would get the same item. Take the next item in {in_callback()}, and store it in a variable "
                f"that the step reads{line}"
            )
        self._numbers = [use for use in uses if use.is_number]

    def _is_read(self, variable: Variable, *, trusts_calls: bool = False) -> bool:
        """Report whether the loss reads a variable that a module or the step's function holds itself."""
        function = getattr(self._step, "function", None) or self._step.loss
        reaches_loss = partial(self._step.metrics.source.names_reach_loss, trusts_calls=trusts_calls)
        if variable.owner is function and hasattr(function, "__code__"):
            return function is not self._step.loss and reaches_loss({variable.key})

        owners = [*self._step.modules(), getattr(function, "__self__", function)]
        return any(variable.owner is x for x in owners) and reaches_loss({f".{variable.key}"})

    def _check_draws(self, drawn: Callable[[], bytes]) -> None:
        """Refuse random numbers of Python or NumPy, unless they only decide what is logged."""
        stacks = lines_that_change(drawn, self.trace)
        harmful = [stack for stack in stacks if not stack or self._step.metrics.source.value_reaches_loss(stack)]
        if stacks and not harmful and self._tried(repeats=_DRAWS) is not None:  # as through a flag that a function sets
            harmful = stacks
        if stacks and not harmful:
            warn(
                "the code that depends on the random number below will not run during the training, because workers run no "
                f"Python code. It runs only while fit traces the module{quote(stacks[0][0])}"
            )
            return

        raise InvalidJob(
            "the module or the loss draws from random or numpy.random, or from one of their generators, which workers cannot do. "
            "Draw the random numbers in the dataset or the collate_fn, or use torch.rand to draw one for each "
            f"record{quote(harmful[0][0]) if any(harmful[:1]) else ''}"
        )

    def _check_metrics(self) -> None:
        """Refuse a step whose loss depends on a number that the capture has taken for a metric."""
        metrics = self._step.metrics
        for factor in _FACTORS if metrics.dropped() else ():
            if (line := self._tried(metrics.scaled(factor), suppress(*_REJECTIONS))) is not None:
                reads = metrics.dropped()
                raise InvalidJob(
                    "your training step converts a tensor to a Python value, for example with item(), and the loss differs if "
                    "that value changes. That is not supported, because workers run no Python code. Keep the value as a "
                    f"tensor, and use torch.where for conditions{quote(reads[0]) if len(reads) == 1 else ''}{line}"
                )


def _suspicion(obstacle: str, line: str) -> InvalidJob:
    return InvalidJob(
        "the loss seems to depend on a counter through the line below, and fit cannot rule that out, because "
        f"{obstacle}. Move the code that depends on the counter to {in_callback()}{line}"
    )


def _warn_unchecked(cause: object) -> None:
    warn(
        "fit could not check whether the loss depends on a counter, the scheduler, a metric or a random number, "
        f"because {cause}. The training will not notice if such a value changes within the step. Change it only in "
        f"{in_callback()}"
    )


def _drawn(generators: Sequence[object]) -> bytes:
    return random_state() + pickle.dumps([x for x in generators if not isinstance(x, random.SystemRandom)])


def _is_figure(variable: Variable) -> bool:
    """Tell numbers and lists from the activations that a module keeps."""
    value = variable.new.values if isinstance(variable.new, Elements) else variable.new
    return isinstance(value, int | float) or getattr(value, "ndim", None) == 0 or (variable.key is ELEMENTS and isinstance(value, tuple))


def _is_changed_tensor(variable: Variable) -> bool:
    """Report whether a variable is a tensor with other values than before. A cache may be a new tensor with the same values."""
    if variable.key is ELEMENTS:
        return isinstance(variable.owner, Tensor)
    is_tensor = isinstance(variable.old, Tensor) and isinstance(variable.new, Tensor)
    return is_tensor and not same(Elements.of(variable.old), Elements.of(variable.new))


def _advances(step: Step, schedule: Schedule, counters: Sequence[Variable], done: int, per_step: int) -> dict[str, Advance]:
    """Return the counters that the user's loop would advance, by their names. The job has made some steps of per_step batches."""
    found: dict[str, Advance] = {}
    if schedule.scheduler is not None:
        found["the scheduler"] = lambda batches: schedule.ahead(done + batches // per_step)

    owners = [x for m in step.modules() for x in (m, vars(m).get("_trainer"))]
    kinds = {kind for x in owners for kind in type(x).__mro__ if kind.__module__.partition(".")[0] in LIGHTNING}
    if advance := getattr(getattr(step, "function", None), "advance_trainer", None):
        found[remedy("global_step or batch_idx", trainer="state.global_step or state.epoch")] = advance
    elif kinds := {kind for kind in kinds if "global_step" in vars(kind)}:
        found["global_step or current_epoch"] = lambda batches: _in_lightning(kinds, schedule.steps_per_epoch, done + batches)

    if counters:
        found[counters[0].name] = lambda batches: _advanced(counters, step.first_values, done * per_step + batches)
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
def _advanced(counters: Sequence[Variable], first_values: Mapping[tuple[int, Any], Any], steps: int) -> Iterator[None]:
    """It is only for a process of its own, so nothing is undone. The counts start before fit's own calls of the step."""
    for counter in counters:
        counter.set(_ahead(first_values.get((id(counter.owner), counter.key)), counter.old, counter.new, steps))
    yield


def _ahead(first: Any, old: Any, new: Any, steps: int) -> Any:
    """Return the value that a variable has some steps after its first one, if each step changes it as from old to new."""
    if type(first) is not type(new) and not all(map(_is_number, (first, new))):  # the first call has created it
        first = new
    if type(old) is tuple and type(new) is tuple and len(old) == len(new):
        items = zip(first if len(first) == len(new) else new, old, new, strict=True)
        return tuple(_ahead(a, b, c, steps) for a, b, c in items)
    if type(old) is tuple and type(new) is tuple:
        gained = new[len(old) :]
        return first + gained * min(steps, _MAX_APPENDED // max(len(gained), 1))
    if type(old) is Elements and type(new) is Elements:
        with suppress(TypeError, RuntimeError, ValueError):  # flags cannot be subtracted
            return new._replace(values=first.values + steps * (new.values - old.values))
    return first + steps * (new - old) if _is_number(old) and _is_number(new) else new


def _is_number(x: object) -> bool:
    return type(x) in (int, float) or isinstance(x, np.number)


def explain_branch(step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], line: str) -> None:
    """Raise the real cause if a line that has failed the capture reads a random number, and not the data."""
    if line in Trials(step, batch, tensors).trace().coin_flips:
        raise InvalidJob(
            "the module uses a random number to choose which code runs for a batch, as LayerDrop does. That is not supported, "
            "because a job runs the same layers in every step. Turn that feature off, or draw a number for each record and use "
            "torch.where. In transformers, turn it off with layerdrop=0, and for speech models also set "
            "apply_spec_augment=False" + line
        ) from None
