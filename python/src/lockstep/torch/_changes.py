"""Notices that the script no longer means the training of its job, which keeps the data, the loss and the recipe of its start.

The records and the loss are checked by their behavior: the same few are read again, and the step is traced again.
"""

import inspect
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from torch import Tensor, nn
from torch.utils.data import DataLoader

from lockstep._warnings import warn
from lockstep.torch._capture._lines import quote
from lockstep.torch._capture._modes import in_modes, modes_of
from lockstep.torch._capture._variables import Number, changes, is_private
from lockstep.torch._feed._attributes import attributes_of
from lockstep.torch._feed._layout import checksum
from lockstep.torch._feed._loader import parts_of
from lockstep.torch._feed._probe import can_probe, probe
from lockstep.torch._job import Job
from lockstep.torch._recipe._schedule import settings_of
from lockstep.torch._remedies import in_stages, remedy
from lockstep.torch._weights import named_tensors

_FRACTION = 0.02  # of the time that checks may take
_FREE_SECONDS = 1.0  # beyond that
_LARGE, _STRIDE = 1 << 18, 251  # elements


class Changed(Exception):
    """What has changed, a remedy, and the end of a message that quotes a line."""

    def __init__(self, what: str, advice: str, line: str = "") -> None:
        self.what, self.advice, self.line = what, advice, line

    def message(self, subject: str, place: str) -> str:
        return f"{subject} has changed {self.what} {place}, which the job does not follow; {self.advice}{self.line}"


class Monitor:
    """Its checks raise Changed. The job must be written."""

    def __init__(self, job: Job) -> None:
        self._job, self._data = job, job.data.loader
        self._began, self._spent = time.monotonic(), 0.0
        self._spent_on_attributes = 0.0  # a part of that, with the readings that they have caused
        self.is_behind = False  # a callback was not checked, to save time
        self._orders: list[tuple[list[Any], list[Any]]] = []  # the lists of data that the job shuffles, each with a copy
        self._records: object = None  # the result of probe that the job's batches agree with

        preview = job.data.preview
        has_workers = isinstance(self._data, DataLoader) and self._data.num_workers > 0
        is_repeatable = not preview or preview.stream.bookmarks.usable or has_workers
        self._can_probe = is_repeatable and can_probe(self._data)

    def check_loss(self) -> None:
        """The module must have the present weights if the step reads tensors into Python."""
        try:
            with self._timed():
                line = self._job.difference()
        except Exception as error:  # noqa: BLE001 - as on another device; the training must not be lost
            warn(f"the loss now fails in PyTorch, so it cannot be checked for changes, and the job keeps the first: {error!r}")
            return
        if line is not None:
            raise Changed("a value that the loss reads", f"keep that value constant, or {in_stages()}", line)

    def check_records(self) -> None:
        """Compare the records with those before the first callback. Records that differ in every reading show nothing."""
        if self._records is not None and (now := self._probe()) not in (None, self._records) and now == self._probe():
            advice = "give the dataset a method set_epoch(epoch) that makes the change, which fit calls before each pass of a DataLoader"
            advice += "" if self._job.data.batched else "; so pass one in place of the Dataset"
            raise Changed("the training data", f"{advice}, or {in_stages()}")

    @contextmanager
    def around(self, callback: Callable[..., object], loaded: Collection[str], *, read_ahead: bool, is_last: bool) -> Iterator[None]:
        """Surround a callback. loaded names the tensors that the job has changed. read_ahead means that it has later batches already."""
        module, is_fed = self._job.step.module, self._job.data.preview is not None
        allowed = _FREE_SECONDS + _FRACTION * (time.monotonic() - self._began)
        is_due = not is_last and self._spent < allowed
        watches_data = read_ahead and not is_last
        if self._records is None and watches_data and not is_fed:
            parts = parts_of(self._data) if self._job.data.shuffled else []
            self._orders = [(x, x.copy()) for part in parts for x in getattr(part, "__dict__", {}).values() if type(x) is list]
            self._records = self._baseline()

        modes, recipe = modes_of(module), self._recipe(loaded)
        with self._timed_for_attributes():  # they come before the other checks, which can catch up later
            attributes = self._attributes() if watches_data and self._spent_on_attributes < allowed else {}
        with in_modes(modes):
            yield
            _check_modes(module, modes)

        now = self._recipe(loaded)
        if changed := next((what for what in recipe | now if recipe.get(what) != now.get(what)), None):
            raise Changed(*changed)

        with self._timed_for_attributes():
            names = changes(attributes, self._attributes()) if attributes else []
            public = [name for name in names if not is_private(name)]
            if is_fed:  # reading could disturb a running loader, so that needs a suspicion
                self._records = self._earlier(attributes) if names else None
            if is_fed or public:
                self._check_data(callback, public or names)
        if is_due and not (is_fed or public):
            self._check_data(callback, names)
        if public and self._records is None:
            warn(f"a callback has changed the attribute {public[0]}, but batches that were read ahead keep its old value; {in_stages()}")
        self.is_behind = not is_due
        if is_due:
            self.check_loss()

    def _check_data(self, callback: Callable[..., object], names: list[str]) -> None:
        try:
            self.check_records()
        except Changed as change:
            change.what += f" ({names[0]})" if names else ""
            change.line = _line_naming(callback, names)
            raise

    @contextmanager
    def _timed(self) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        finally:
            self._spent += time.monotonic() - began

    @contextmanager
    def _timed_for_attributes(self) -> Iterator[None]:
        before = self._spent
        yield
        self._spent_on_attributes += self._spent - before

    def _baseline(self) -> object:
        """Return the result of _probe. If reading changes that, give up probing."""
        records = self._probe()
        self._can_probe = records is not None and records == self._probe()
        return records if self._can_probe else None

    def _earlier(self, before: Mapping[str, Number]) -> object:
        """Return the baseline with the attributes as they were before, or None if they cannot be set."""
        if not self._can_probe or self._probe() is None:
            return None

        present = self._attributes()  # as each reading leaves them, so that a cache's position fits its buffer or its file again
        with suppress(Exception), ExitStack() as undo:  # a container may refuse
            for name in changes(before, present):
                old, new = before[name], present[name]
                if old.set and new.set:  # otherwise it may be a part of a tuple, which is set as a whole
                    undo.callback(new.set, new.value)
                    old.set(old.value)
            if not changes(before, self._attributes()):
                return self._baseline()
        return None

    def _probe(self) -> object:
        """Return None if the data cannot be read again."""
        with self._timed(), suppress(Exception), ExitStack() as undo:  # the user's code need not accept these batches
            for items, first in self._orders:
                if sorted(map(id, items)) == sorted(map(id, first)):  # shuffling them once more changes nothing
                    undo.callback(items.__setitem__, slice(None), items.copy())
                    items[:] = first
            return probe(self._data) if self._can_probe else None
        return None

    def _attributes(self) -> dict[str, Number]:
        """Attributes name the cause of a change, and stand in for records that cannot be read again."""
        with self._timed():
            return attributes_of(self._data, without=[self._job.step.module], sets_epoch=self._job.data.batched)

    def _recipe(self, loaded: Collection[str]) -> dict[tuple[str, str], object]:
        """Return what a callback must not change, by its name and a remedy."""
        found: dict[tuple[str, str], object] = {}
        step, schedule = self._job.step, self._job.schedule
        for name, tensor in named_tensors(step.module, step.loss).items():
            if isinstance(tensor, nn.Parameter):
                found[name, f"change a copy, or {in_stages()}"] = (tensor.requires_grad, checksum(_sampled(tensor)))
            elif name in loaded:
                found[name, "call module.eval() before you evaluate"] = checksum(tensor)

        states = [x for state in schedule.optimizer.state.values() for x in state.values()]
        found["the optimizer's state", in_stages()] = [checksum(x) if isinstance(x, Tensor) else repr(x) for x in states]

        groups = [settings_of(group) for group in schedule.optimizer.param_groups]
        how = remedy("pass an LRScheduler as scheduler=", trainer="give the Trainer an LRScheduler in optimizers=")
        advice = f"{how}, such as a LambdaLR with your formula, and do not step it yourself"
        return found | {("the optimizer or its scheduler", advice): (groups, getattr(schedule.scheduler, "last_epoch", None))}


def _sampled(x: Tensor) -> Tensor:
    """Return enough of a parameter to show a change of a long row, if it is large and frozen."""
    return x if x.requires_grad or x.numel() < _LARGE or not x.is_contiguous() else x.view(-1)[::_STRIDE]


def _check_modes(module: nn.Module, before: dict[nn.Module, bool]) -> None:
    layers = [m for m in before if not list(m.children())]  # a ModuleList keeps its mode when all its parts are switched
    partly = module.training and any(m.training for m in layers)
    if partly and any(training and not m.training for m, training in before.items()):
        warn("a callback has left a part of the module in eval mode, but the job keeps the first modes")


def _line_naming(callback: Any, attributes: list[str]) -> str:
    """Quote the line of the user's callback that has one of some attributes, or else its first."""
    if not inspect.isfunction(function := getattr(callback, "__func__", callback)) or function.__module__.startswith("lockstep."):
        return ""

    words, code = [name.rpartition(".")[2] for name in attributes], function.__code__
    with suppress(OSError):
        lines, first = inspect.getsourcelines(function)
        for number, line in enumerate(lines, first):
            if any(f".{word}" in line for word in words):
                return quote((code, number))
    return quote((code, code.co_firstlineno))
