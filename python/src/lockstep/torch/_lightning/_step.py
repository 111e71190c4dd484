"""Turns a LightningModule's training_step into the step of fit, which computes only the loss.

The logging in training_step cannot be captured, and neither can the metrics of torchmetrics, which branch on their inputs. In
the step, self.log therefore does nothing, and each metric returns the value that it had for one sample batch. Trial calls with
other values make sure that the loss does not depend on them.
"""

import inspect
import math
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from lockstep._errors import InvalidJob
from lockstep.torch._capture._lines import Call, quote, run_step, stack
from lockstep.torch._capture._variables import ELEMENTS, Elements, Snapshot, Variable, is_installed
from lockstep.torch._capture._wrappers import bypassed, replaced
from lockstep.torch._compare._counters import lazily
from lockstep.torch._compare._reference import WithoutRandomness, restored
from lockstep.torch._lightning._review import changed_settings, derives, overrides, settings
from lockstep.torch._private import tree_map_only
from lockstep.torch._recipe._settings import ChangesOptimizer
from lockstep.torch._trainer._loss import is_same
from lockstep.torch._trainer._review import ancestor, package_of

_TRANSFER_HOOKS = ("on_before_batch_transfer", "transfer_batch_to_device", "on_after_batch_transfer")
_FALSE_METRICS = (-1e4, 1e4)  # values on both sides of any likely threshold


class Step:
    """The step of fit. The constructor examines training_step with a sample batch."""

    def __init__(self, trainer: Any, batch: Any) -> None:
        self._module = trainer.lightning_module
        self.func = self._module.training_step  # the capture reads the source of this function
        self.epoch = trainer.current_epoch  # as a variable of the step, it is restored after an interruption
        self._batch_index = 1  # many steps log images or text for the first batch
        self._metrics = _Metrics(self._module)

        self.logged: dict[str, tuple[Any, dict[str, Any]]] = {}
        """The value and the options of each name that training_step logs."""
        self.collected: set[str] = set()
        """The paths of the module's lists, sums and meters that training_step changes, such as "outputs.train"."""
        loss = self.trial(batch, self._note)
        self.metrics = {path: m for path, m in self._module.named_modules() if id(m) in self._metrics.called}
        """The objects of torchmetrics that training_step calls, by their paths."""
        self.loss_names = [name for name, (value, _) in self.logged.items() if _equals(value, loss)]
        self._check_metrics(batch, loss)

    def __call__(self, batch: Any) -> Tensor:
        return self._loss(batch, _ignore)

    def confirm_loss_names(self, batch: Any) -> None:
        """Forget the names whose values no longer equal the loss. A part of the loss equals it while the rest has the weight 0."""
        if not self.loss_names:
            return

        values: dict[str, Any] = {}
        loss = self.trial(batch, lambda name, value, *_, **__: values.update({name: value}))
        if others := [name for name in self.loss_names if not _equals(values.get(name, loss), loss)]:
            self.loss_names = [name for name in self.loss_names if name not in others]

    @property
    def batches_per_step(self) -> int:
        return self._module.trainer.accumulate_grad_batches

    @contextmanager
    def advance_trainer(self, batches: Any) -> Iterator[None]:
        """Pretend that the trainer has seen some more batches. The epoch stays, because fit follows changes between epochs.

        batches may be a Number of a trial. It counts a short update at the end of an epoch as a full one.
        """
        trainer, per_step = self._module.trainer, self.batches_per_step
        progress, length = trainer.fit_loop.epoch_loop.batch_progress, trainer.num_training_batches
        index = total = progress.current.ready + batches
        if not math.isinf(length):
            rounded = math.ceil(length / per_step) * per_step
            index = lazily(min, total % rounded, length - 1)
            total = total // rounded * length + index

        with (
            replaced(type(trainer), "global_step", trainer.global_step + batches // per_step),
            replaced(progress.total, "ready", progress.total.ready - progress.current.ready + total + 1),
            replaced(progress.current, "ready", index + 1),
            replaced(progress, "is_last_batch", index + 1 == length),
            replaced(self, "_batch_index", index),
        ):
            yield

    def _loss(self, batch: Any, log: Callable[..., None]) -> Tensor:
        module, trainer = self._module, self._module.trainer
        before, was_stopping = settings(trainer), trainer.should_stop
        with ExitStack() as undo:
            undo.enter_context(self._metrics.replaced())
            undo.enter_context(replaced(trainer.fit_loop.epoch_progress.current, "completed", self.epoch))
            for part in filter(lambda m: derives(m, "LightningModule"), module.modules()):
                undo.enter_context(replaced(part, "log", log))

            if any(overrides(owner, hook) for owner in (module, trainer.datamodule) for hook in _TRANSFER_HOOKS):
                batch = module._apply_batch_transfer_handler(module._on_before_batch_transfer(batch))
            result = module.training_step(*trainer.fit_loop.epoch_loop._build_kwargs({}, batch, self._batch_index).values())

        if changed := changed_settings(trainer, before) + ["should_stop"] * (trainer.should_stop != was_stopping):
            raise ChangesOptimizer(
                f"training_step changes the Trainer's {changed[0]}, but workers run no Python code; move that to on_train_epoch_end"
            )

        loss = result.get("loss") if isinstance(result, Mapping) else result
        if not isinstance(loss, Tensor):
            raise InvalidJob(f'training_step has returned {type(result).__name__}; let it return the loss of every batch, or a dict with the key "loss"')
        return loss

    def trial(self, batch: Any, log: Callable[..., None] | None = None) -> float:
        """Return the loss of a batch without randomness. The module's variables and buffers stay as they are."""
        module = self._module
        before = Snapshot({"step": {"module": module}}, [*module.parameters(), *module.buffers()])
        try:
            with bypassed(bool), restored(dict(module.named_buffers())), torch.no_grad(), WithoutRandomness(0.5):
                return run_step(self._loss, tree_map_only(Tensor, Tensor.clone, batch), log or _ignore).item()
        finally:
            for variable in before.changes():
                self.collected.update(_collected_paths(variable))
                variable.undo()

    def _note(self, name: str, value: Any, *args: Any, **options: Any) -> None:
        """Replace LightningModule.log."""
        self.logged[name] = value, dict(zip(("prog_bar", "logger", "on_step", "on_epoch", "reduce_fx"), args, strict=False)) | options

    def _check_metrics(self, batch: Any, loss: float) -> None:
        """Refuse a loss that depends on the result of a metric."""
        results = self._metrics.results
        for place, result in list(results.items()):
            for value in _FALSE_METRICS if result is not None and math.isfinite(loss) else ():
                results[place] = tree_map_only(Tensor, partial(torch.full_like, fill_value=value, dtype=torch.float32), result)
                other = loss
                with suppress(Exception):  # an assertion may reject the value
                    other = self.trial(batch)
                results[place] = result
                if not is_same(other, loss):
                    raise InvalidJob(
                        "the loss depends on a metric of torchmetrics, which workers cannot run; "
                        f"compute that value with the operators of PyTorch{quote(next(iter(place), None))}"
                    )


class _Metrics:
    """Stands in for the objects and functions of torchmetrics that a module may call."""

    __slots__ = ("_functions", "_is_computing", "called", "results")  # a Snapshot does not search slots

    def __init__(self, module: nn.Module) -> None:
        self.results: dict[tuple[Call, ...], Any] = {}  # of the first call from each place
        self.called: set[int] = set()  # the ids of the objects
        self._is_computing = False

        # A script may have imported a function by its name, call it through its package, or keep it in an attribute.
        kinds = {base for m in module.modules() for base in type(m).__mro__ if base is type(module) or not is_installed(base)}
        spaces = [x.__globals__ for kind in kinds for x in vars(kind).values() if inspect.isfunction(x)]
        spaces += [vars(package) for name, package in list(sys.modules.items()) if name.startswith("torchmetrics.functional") and hasattr(package, "__path__")]
        spaces += map(vars, module.modules())
        unique = {id(space): space for space in spaces}.values()
        self._functions = [(space, name, x) for space in unique for name, x in space.items() if inspect.isfunction(x) and package_of(x) == "torchmetrics"]

        metrics = [m for m in module.modules() if any(ancestor(m, "torchmetrics", name) for name in ("Metric", "MetricCollection"))]
        self._functions += [(vars(m), name, getattr(m, name)) for m in metrics for name in ("forward", "update", "compute")]

    @contextmanager
    def replaced(self) -> Iterator[None]:
        """Let the metrics return their first results. Only the first call from each place computes anything."""
        before = [space.get(name) for space, name, _ in self._functions]
        try:
            for space, name, function in self._functions:
                space[name] = partial(self._call, function)
            yield
        finally:
            for (space, name, _), own in zip(self._functions, before, strict=True):
                if own is None:  # a method of the class
                    space.pop(name, None)
                else:
                    space[name] = own

    def _call(self, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        if self._is_computing:  # one metric calls another
            return function(*args, **options)

        place = stack()
        self.called.add(id(getattr(inspect.unwrap(function), "__self__", None)))
        if place not in self.results:
            self._is_computing = True
            try:
                self.results[place] = function(*args, **options)
            finally:
                self._is_computing = False
        return tree_map_only(Tensor, Tensor.clone, self.results[place])  # the step may change it in place


def _collected_paths(variable: Variable) -> list[str]:
    """Return the path of a list or a number that a step has changed, and that of its owner if that is an object such as a meter."""
    path = re.sub(r"\['(.*?)'\]", r".\1", variable.name).removeprefix("module.")
    is_list = isinstance(variable.new, tuple if variable.key is ELEMENTS else list)
    value = variable.new.values if isinstance(variable.new, Elements) else variable.new
    if not (is_list or isinstance(value, int | float) or getattr(value, "ndim", None) == 0):
        return []
    is_meter = variable.key is not ELEMENTS and not isinstance(variable.owner, nn.Module | dict)
    return [path, path.rpartition(".")[0]] if is_meter else [path]


def _ignore(*_: Any, **__: Any) -> None:
    """Replace LightningModule.log."""


def _equals(value: Any, number: float) -> bool:
    return (isinstance(value, float) or (isinstance(value, Tensor) and value.numel() == 1)) and float(value) == number
