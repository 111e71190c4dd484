"""Finds what a callback has changed of a training. A job keeps the data, the loss and the recipe of its start.

The rule is to compare before and after: tensors and settings by value, the loss by its trace, and the data by a few records.
If a callback has changed a variable that the reading code uses, equal records prove nothing. Fixed data are then compared in full,
and all other data count as changed. Any difference makes a further job, so a false alarm costs only time.

Streams, and loaders with their own batch_sampler, set_epoch or memory, cannot be read again. If such a loader has read ahead, a
change of its settings stops the training.

Some changes are noticed late or never. A change that on_step makes to a variable of an imported module, or to one in __slots__,
may be noticed only later. A loader that runs during the training can usually change its data without a further job, unless the
shapes of its batches change.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from torch import Tensor, nn
from torch.utils.data import DataLoader, Dataset

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._modes import following_modes, in_modes, modes_of
from lockstep.torch._capture._variables import ABSENT, ELEMENTS, SHARED_NUMBERS, Elements, Snapshot, Variable, same
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._feed import _seeds
from lockstep.torch._feed._layout import checksum
from lockstep.torch._feed._memory import first_setting, is_of_set_epoch
from lockstep.torch._feed._probe import can_probe, probe
from lockstep.torch._feed._seeds import parts_of, variables_of
from lockstep.torch._job import Job
from lockstep.torch._private import has_hooks, version
from lockstep.torch._recipe._schedule import state_of
from lockstep.torch._recipe._settings import ChangesOptimizer, settings_of
from lockstep.torch._remedies import in_stages
from lockstep.torch._weights import named_tensors

_LARGE, _STRIDE = 1 << 18, 251  # elements
BY_EPOCH = "the loss, which depends on current_epoch"  # a change that the script asks for, so it needs no message
_EVALUATION = "if your evaluation code made that change by accident, undo it in the callback"
_BATCH_NORM = (
    "if that was not intended, call module.eval() before you evaluate, because a forward pass in training mode updates the "
    "statistics of batch norm"
)


@dataclass
class Change:
    """What a callback has done. It needs a further job if what has an entry."""

    what: list[str] = field(default_factory=list)
    doubt: str = ""  # a remedy, if it may be a mistake
    obstacle: str = ""  # why no job can follow it

    leaves_eval: bool = False  # it has left the whole module in eval mode
    of_recipe: bool = False
    of_network: bool = False  # it needs a new capture
    of_data: bool = False  # they must be read again
    of_loader: bool = False  # it has changed variables of a fed loader that has not read ahead
    tensors: list[str] = field(default_factory=list)  # with other values
    replaced: dict[str, Any] = field(default_factory=dict)  # arguments of fit, whose variables now have other objects
    variables: list[Variable] = field(default_factory=list)


class Monitor:
    """Serves a written job. arguments has those of fit that a callback may replace, by their names.

    has_other_records is that of the Course. resets_modes says that the loop calls train() before each step.
    """

    def __init__(self, job: Job, arguments: Mapping[str, Any], has_other_records: Callable[[], bool | None], *, resets_modes: bool) -> None:
        self._has_other_records, self._resets_modes = has_other_records, resets_modes
        self._job, self._data, self._arguments = job, job.data.loader, arguments
        self._orders: list[tuple[list[Any], list[Any]]] = []  # the lists of data that the job shuffles, each with a copy
        self._records: object = None  # the result of probe that the job's batches agree with

        preview = job.data.preview
        has_workers = isinstance(self._data, DataLoader) and self._data.num_workers > 0
        self._can_probe = can_probe(self._data) and (not preview or (not preview.is_stateful and (preview.stream.bookmarks.usable or has_workers)))

    def difference(self) -> str | None:
        """Return None if the step still computes the job's loss, and else a quoted line. The module must have the present weights."""
        try:
            return self._job.difference()
        except ChangesOptimizer as error:  # as a difference, it ends the job in a way that keeps the weights
            return f"\n  {error}"
        except Exception as error:  # noqa: BLE001 - as on another device; the training must not be lost
            warn(
                f"fit could not check whether a callback has changed the loss, because computing the loss raised {error!r}. The "
                "training continues with the original loss"
            )
            return None

    def has_other_data(self) -> bool:
        """Report whether some records differ from those of the baseline, if there is one."""
        return self._records is not None and (now := self._probe()) not in (None, self._records) and now == self._probe()

    @contextmanager
    def watching(self, snapshot: Snapshot, step: int, position: int, *, read_ahead: bool, goes_on: bool, thorough: bool) -> Iterator[Change]:
        """Surround the callback after a step. read_ahead means that the job has later batches, and goes_on that it has further steps.

        Unless thorough, the loss and the records are compared only if the callback has changed something that they may read.
        """
        change, module = Change(), self._job.step.module
        if goes_on and self._records is None and not self._job.data.preview:
            parts = parts_of(self._data) if self._job.data.shuffled else []
            self._orders = [(x, x.copy()) for part in parts for x in getattr(part, "__dict__", {}).values() if type(x) is list]
            self._records = self._baseline()
        tensors, buffers, recipe, was_training = self._tensors(), self._buffer_versions(), self._recipe(), module.training
        reset = _modes_after_train(module) if self._resets_modes else {}

        with in_modes(modes_of(module)), following_modes(module, self._job.modes) as modes:
            yield change
            left = modes_of(module)

        change.variables = [variable for variable in snapshot.changes() if variable.kind != "recipe"]
        unfrozen = self._compare_tensors(change, tensors)
        if not goes_on:
            return

        change.leaves_eval = was_training and not left[module]
        self._compare_recipe(change, recipe)
        self._compare_arguments(change, snapshot)
        self._warn_of_hooks()
        kinds = {variable.kind for variable in change.variables}
        if thorough or change.what or "data" in kinds:
            self._compare_data(change, position, read_ahead=read_ahead)

        if self._resets_modes:
            modes = self._job.modes | {m: mode for m, mode in _modes_after_train(module).items() if mode != reset.get(m)}
        elif unfrozen and left[module]:
            modes |= left
        switched = self._follow_modes(modes, left)
        if not change.of_network and (thorough or change.what or switched or kinds - {"callback"} or buffers != self._buffer_versions()):
            self._compare_loss(change, switched)
        if "step" in kinds and not change.of_network:
            self._check_counters(change, step)

    def _check_counters(self, change: Change, step: int) -> None:
        """A change may show only in some batches, as with `if self.current_epoch > 2 and batch_idx % 4 == 3`."""
        try:
            self._job.check_counters(step)
        except InvalidJob as error:
            change.what.append("a value that the loss reads")
            change.obstacle = str(error)

    def _warn_of_hooks(self) -> None:
        """A hook may only watch, as for saliency maps, so the training goes on."""
        module = self._job.step.module
        owners = [("the optimizer", self._job.schedule.optimizer), *module.named_parameters("module"), *module.named_modules(prefix="module")]
        if name := next((name for name, x in owners if has_hooks(x)), None):
            warn(
                f"a callback has registered a hook on {name}. Workers cannot run hooks, so the training ignores it. If the hook "
                "masks a weight, use torch.nn.utils.prune instead"
            )

    def _tensors(self) -> dict[str, tuple[int, bool, int]]:
        """The trace has the other buffers."""
        tensors = named_tensors(self._job.step.module, self._job.step.loss).items()
        own = {name: x for name, x in tensors if isinstance(x, nn.Parameter) or name.endswith(("running_mean", "running_var"))}
        return {name: (id(x), x.requires_grad, checksum(_sampled(x))) for name, x in own.items()}

    def _buffer_versions(self) -> list[tuple[int, int]]:
        return [(id(x), version(x)) for x in self._job.step.buffers()]

    def _compare_tensors(self, change: Change, before: Mapping[str, tuple[int, bool, int]]) -> bool:
        """Report whether a parameter was unfrozen."""
        after = self._tensors()
        switched = [name for name in after if name in before and before[name][1] != after[name][1]]
        change.tensors = [name for name in after if name not in before or before[name][::2] != after[name][::2]]
        change.tensors += [name for name in before if name not in after]
        change.of_network = bool(switched or change.tensors)

        if switched:
            change.what.append(f"which parameters are trained ({_some(switched)})")
        if weights := [name for name in change.tensors if name not in switched]:  # a sample of a frozen one is compared
            change.what.append(_some(weights))
            change.doubt = _BATCH_NORM if all("running_" in name for name in weights) else ""
        return any(after[name][1] for name in switched)

    def _recipe(self) -> dict[str, Any]:
        optimizer, scheduler = self._job.schedule.optimizer, self._job.schedule.scheduler
        groups = optimizer.param_groups
        return {
            "the parameter groups": [list(map(id, group["params"])) for group in groups],
            "the learning rate": [float(group["lr"]) for group in groups],
            "the optimizer's settings": [settings_of(group) | {"lr": None} for group in groups],
            "the optimizer's state": [_plain(x) for state in optimizer.state.values() for x in state.values()],
            "the scheduler": _plain(state_of(scheduler)),
            "last_epoch": getattr(scheduler, "last_epoch", 0),
        }

    def _compare_recipe(self, change: Change, before: dict[str, Any]) -> None:
        after = self._recipe()
        if after.pop("last_epoch") > before.pop("last_epoch"):
            change.obstacle = "fit steps the scheduler itself, so remove that call of its step()"

        changed = [what for what in before if before[what] != after[what]]
        if changed[:1] == ["the learning rate"]:
            changed[0] += f" to {', '.join(f'{rate:.3g}' for rate in dict.fromkeys(after[changed[0]]))}"
        change.what += changed[:1]
        change.of_recipe = bool(changed)
        change.of_network |= "the parameter groups" in changed

    def _compare_arguments(self, change: Change, snapshot: Snapshot) -> None:
        for name, value in self._arguments.items():
            for variable in change.variables:
                if value is None or variable.old is not value or variable.new is ABSENT or (variable.new is None and name != "scheduler"):
                    continue
                if name in ("data", "loss") and snapshot.holds(value):  # it may be the present one of several, and switched for an evaluation
                    warn(
                        f"a callback has assigned a new value to {variable.name}, but the training keeps using the original "
                        f"{name}, because another variable still refers to it. To change the {name} during the training, "
                        f"{in_stages()}"
                    )
                else:
                    change.replaced[name] = variable.new

        change.what += [f"the {name} to another object" for name in change.replaced]
        for variable in change.variables:
            if variable.key == "max_grad_norm" and hasattr(variable.owner, "output_dir"):  # of a Trainer
                change.what.append("max_grad_norm")
                change.replaced["clip_norm"] = variable.new if (variable.new or 0) > 0 else None
        change.of_recipe |= bool(change.replaced.keys() & {"optimizer", "scheduler"})
        change.of_network |= bool(change.replaced.keys() & {"optimizer", "loss"})

    def _compare_data(self, change: Change, position: int, *, read_ahead: bool) -> None:
        own = self._without_set_epoch(change, position)
        public = [variable.name for variable in own if variable.is_public()]
        change.of_loader = bool(own) and not read_ahead
        change.of_data = "data" in change.replaced
        if self._job.data.preview:  # reading could disturb a running loader, so that needs a suspicion
            self._records = self._earlier(own) if own and read_ahead else None

        if own and self._has_other_length():
            change.what.append("the length of the training data")
            change.of_data = True
        elif read_ahead and self._records is None and own:
            self._check_prefetched(change, own)
        elif read_ahead and (self.has_other_data() or self._has_edits([x for x in own if not self._is_shuffle(x)])):
            public = [name for name in public if name != "list"]  # of batches
            change.what.append(f"the training data ({_some(public)})" if public else "the training data")
            change.of_data = True
        if change.of_data:
            change.doubt = _EVALUATION

    def _without_set_epoch(self, change: Change, position: int) -> list[Variable]:
        """Return the changed variables of the data, except for those that fit's own next call of set_epoch overwrites in time.

        If that call would replace a dataset's new value with another, the change gets an obstacle.
        """
        data, changed = self._job.data, [x for x in change.variables if x.kind == "data"]
        passes, within = divmod(position, (data.preview and data.preview.pass_steps()) or data.whole_epoch())

        # Within a pass, a dataset uses the new value at once, whereas a sampler has already chosen its order.
        overwritten = [x for x in changed if data.batched and is_of_set_epoch(x) and not (within and isinstance(x.owner, Dataset))]
        for x in overwritten:
            if data.preview and isinstance(x.owner, Dataset) and isinstance(x.new, int | float | str):
                epoch = data.preview.stream.first_epochs.get(id(x.owner), 0) + passes
                if (value := _after_set_epoch(x, epoch)) != x.new and not change.obstacle:
                    change.what.append(f"the training data ({x.name})")
                    change.obstacle = (
                        f"fit calls set_epoch({epoch}) before the next epoch, which would replace {x.new!r} with {value!r}. Let "
                        "only set_epoch assign that variable, or give that method another name"
                    )
        return [x for x in changed if not any(x is other for other in overwritten)]

    def refuse_data(self, change: Change, obstacle: str) -> None:
        """Give a change an obstacle if it has affected the records. What reading itself writes may be a cache that an evaluation shares."""
        preview = self._job.data.preview
        written = {(id(x.owner), x.key) for x in preview.written} if preview else set()
        numbers = [x for x in change.variables if x.kind == "data" and isinstance(x.new, int | float) and x.old is not ABSENT]
        settings = [x for x in numbers if (id(x.owner), x.key) not in written] if change.of_loader else []
        if settings and (setting := self._first_setting(settings)):
            change.what.append(f"the training data ({setting.name})")
        elif not change.of_data or "data" in change.replaced:
            return
        change.obstacle = change.obstacle or obstacle

    def check_workers(self, change: Change, *, ends_epoch: bool) -> None:
        """Refuse to read changed data again if the loader's workers would have kept their copies of the dataset."""
        loader = self._data
        has_copies = isinstance(loader, DataLoader) and loader.num_workers and (loader.persistent_workers or not ends_epoch)
        if not (has_copies and change.of_data) or "data" in change.replaced:
            return

        copied = set(map(id, variables_of([loader.dataset, loader.collate_fn]).objects.values()))  # the sampler runs in this process
        own = [x for x in change.variables if id(x.owner) in copied and not _is_shared(x.owner)]
        if any(map(_is_edit, own)) or self._first_setting(own):
            change.obstacle = change.obstacle or (
                "in your own loop, the running workers of the DataLoader would not see it, because they have copies of the "
                "dataset. Make the change at the end of an epoch, and do not use persistent_workers"
            )

    def _has_other_length(self) -> bool:
        """Report whether a fed loader has another number of batches than the epochs of the job."""
        source = (preview := self._job.data.preview) and preview.stream.source
        return bool(source and source.records and len(source.loader) != source.batches)

    def _check_prefetched(self, change: Change, variables: list[Variable]) -> None:
        """Judge the changed variables of a loader that has read ahead and cannot be read again."""
        if setting := self._first_setting(variables):
            change.what.append(f"the training data ({setting.name})")
            change.obstacle = f"fit has already prefetched later batches, and cannot read this loader again. To change its data, {in_stages()}"
        elif public := [x.name for x in variables if x.is_public()]:
            warn(
                f"a callback has changed the attribute {public[0]}, but the change does not affect the batches that fit has "
                f"already prefetched. To change the data at an exact step, {in_stages()}"
            )

    def _first_setting(self, variables: list[Variable]) -> Variable | None:
        snapshot = Snapshot({"data": {"loader": self._data}}, without=self._job.step.modules())  # a collate_fn may lead to the module
        return first_setting(variables, snapshot)

    def _has_edits(self, variables: list[Variable]) -> bool:
        """Report whether some variables may have changed records that the probe does not read."""
        has_setting = bool(variables and self._first_setting(variables))
        differs = self._has_other_records() if has_setting or any(map(_is_edit, variables)) else False
        return has_setting if differs is None else differs

    def _is_shuffle(self, variable: Variable) -> bool:
        """Report whether a change has only reordered a list that the job shuffles anyway."""
        return any(variable.owner is items for items, _ in self._orders) and sorted(map(id, variable.old)) == sorted(map(id, variable.new))

    def _follow_modes(self, modes: dict[nn.Module, bool], left: Mapping[nn.Module, bool]) -> list[str]:
        """Give the job the modes that a loop would now have, and describe those that differ. left are those after the callback."""
        job = self._job
        named = {m: f"module.{name}".rstrip(".") for name, m in job.step.module.named_modules()}
        switched = [m for m in named if modes[m] != job.modes.get(m, modes[m])]
        for m in switched:
            m.training = modes[m]
        job.modes = modes

        if all(left.values()) and not self._resets_modes and (kept := [name for m, name in named.items() if not modes[m]]):
            warn(
                f"a callback has called train(), but {kept[0]} stays in eval mode, as it was when fit started. To switch it to "
                "training mode, call train() on that submodule itself"
            )
        return [f"the mode of {named[m]} to {'training' if modes[m] else 'eval'}" for m in switched]

    def _compare_loss(self, change: Change, switched: list[str]) -> None:
        if (line := self._difference_with_records()) is None:
            return
        change.of_network = True

        # Lightning's step holds current_epoch. That is the only cause if the loss is the job's with the earlier value.
        function = getattr(self._job.step, "function", None)
        epoch = next((x for x in change.variables if x.owner is function and x.key == "epoch" and hasattr(function, "advance_trainer")), None)
        if epoch:
            with replaced(function, "epoch", epoch.old):
                if self._difference_with_records() is None:
                    change.what.append(BY_EPOCH)
                    return

        names = [variable.name for variable in change.variables if variable.kind == "step" and variable is not epoch]
        change.what.append(switched[0] if switched else f"a value that the loss reads ({_some(names) or line.strip()})")
        change.doubt = _EVALUATION

    def _difference_with_records(self) -> str | None:
        """Like difference, but the step's metrics read true values. Its counters and lists stay as they are."""
        with self._job.step.recording() as records:
            line = self.difference()
        for variable in records:
            variable.undo()
        return line

    def _baseline(self) -> object:
        """Return the result of _probe. Records that differ in every reading show nothing."""
        records = self._probe()
        self._can_probe = records is not None and records == self._probe()
        return records if self._can_probe else None

    def _earlier(self, variables: list[Variable]) -> object:
        """Return the baseline with some variables as they were before, or None if they cannot be set."""
        if any(isinstance(x.old, Elements) and not x.old.is_whole for x in variables) or self._probe() is None:
            return None

        with ExitStack() as redo:
            for variable in variables:
                if same(variable.get(), variable.new):  # reading has changed the others, so they are caches
                    redo.callback(variable.set, variable.new)
                    variable.undo()
            return self._baseline()

    def _probe(self) -> object:
        """Return None if the data cannot be read again."""
        with suppress(Exception), ExitStack() as undo:  # the user's code need not accept these batches
            for items, first in self._orders:
                if sorted(map(id, items)) == sorted(map(id, first)):  # shuffling them once more changes nothing
                    undo.callback(items.__setitem__, slice(None), items.copy())
                    items[:] = first
            return probe(self._data) if self._can_probe else None
        return None


def _after_set_epoch(variable: Variable, epoch: int) -> object:
    """Return the value that the owner's set_epoch gives a variable, and undo that call."""
    before, restore = variables_of([variable.owner]), _seeds.snapshot(variable.owner)
    try:
        variable.owner.set_epoch(epoch)
        return variable.get()
    finally:
        for changed in before.changes():
            changed.undo()
        restore()


def _is_edit(variable: Variable) -> bool:
    """Report whether a variable is a container or an array, whose items may be records."""
    return variable.is_public() and (variable.key is ELEMENTS or isinstance(variable.owner, dict) or hasattr(variable.new, "shape"))


def _is_shared(x: Any) -> bool:
    """Report whether an object is in memory that the workers of a loader share with the script."""
    return x.is_shared() if isinstance(x, Tensor) else isinstance(x, SHARED_NUMBERS)


def _modes_after_train(module: nn.Module) -> dict[nn.Module, bool]:
    """A module's own method train may keep parts in eval mode."""
    with in_modes(modes_of(module)):
        module.train()
        return modes_of(module)


def _some(names: list[str]) -> str:
    return f"{names[0]} and {len(names) - 1} more" if len(names) > 1 else "".join(names)


def _sampled(x: Tensor) -> Tensor:
    """Return enough of a parameter to show a change of a long row, if it is large and frozen."""
    return x if x.requires_grad or x.numel() < _LARGE or not x.is_contiguous() else x.view(-1)[::_STRIDE]


def _plain(x: Any) -> object:
    """Return what compares a setting by its value, and any other object by its identity."""
    if isinstance(x, dict | list | tuple):
        return [_plain(item) for item in (x.items() if isinstance(x, dict) else x)]
    return checksum(x) if isinstance(x, Tensor) else repr(x) if isinstance(x, int | float | str) else id(x)
