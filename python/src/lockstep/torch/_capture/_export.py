"""Captures a module and its loss with torch.export, and says where in the user's code an operator is."""

import contextlib
import logging
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from io import StringIO
from itertools import islice
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.export import Dim, ExportedProgram
from torch.fx import Node
from torch.fx.traceback import annotate, preserve_node_meta
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from lockstep._errors import InvalidJob
from lockstep.torch._accumulation import Accumulation
from lockstep.torch._capture._calls import exportable, on_cpu
from lockstep.torch._capture._fixed import Remedies, Repeat
from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._functional import functionalized
from lockstep.torch._capture._lines import is_users, line_of, present_line, run_step, running_frames, stack
from lockstep.torch._capture._metrics import Metrics, accumulates, readable, reads_elements
from lockstep.torch._capture._variables import Snapshot, Variable, functions_of
from lockstep.torch._capture._wrappers import bypassed
from lockstep.torch._private import (
    DisableTorchFunction,
    GuardOnDataDependentSymNode,
    in_custom_function,
    is_traced,
    is_variable,
    set_grad_enabled,
    tree_leaves,
    tree_map_only,
    without_mask_detection,
    without_stack_traces,
)
from lockstep.torch._recipe._settings import constant_settings
from lockstep.torch._remedies import drop_last, remedy

Loss = Callable[[Any, Tensor], Tensor]

DEPENDS_ON_DATA = "makes control flow or a shape depend on the data; use torch.where or a mask instead"

ONE_SIZE = (
    "works only for one size of the batch. This happens if the code has a fixed number in place of x.size(0), or loops over the "
    "records"
)

HOOK = "a hook for gradients, which workers cannot run; remove it. The job's optimizer has fields for clipping"

_REDUCE = "return a mean or a sum"
_REPLACED = (
    "the forward pass assigns to the attribute data of a parameter (for example, to limit its norm), but in a job only the "
    "optimizer can change weights. Leave the parameter unchanged, and compute with a modified copy, such as w * (limit / "
    "w.norm(dim=1, keepdim=True)).clamp(max=1)"
)


class DependsOnTensor(InvalidJob):
    """Python code has read a tensor, and the loss depends on that."""

    def __init__(self, line: str) -> None:
        super().__init__(f"the conversion of a tensor to bool or int (aten.item) {DEPENDS_ON_DATA}{line}")
        self.line = line


class Origin(NamedTuple):
    """Where an operator was called."""

    line: str = ""  # of the user's source, for messages
    in_module: bool = False  # and not in the loss
    detached: bool = False  # in torch.no_grad
    custom: bool = False  # in the forward pass of an autograd.Function
    pinned: bool = False  # with fixed shapes: see _fixed


class Step(nn.Module):
    """The loss of a batch, whose last tensor is the target."""

    def __init__(self, module: nn.Module, loss: Loss, optimizer: torch.optim.Optimizer | None = None) -> None:
        super().__init__()
        self.module, self.loss = module, loss
        self.optimizer = optimizer  # a call must not change its settings
        self.remedies: Remedies | None = None  # during a capture
        self._names = {id(parameter): name for name, parameter in self.named_parameters()}
        self.autocasts = False  # some call has asked for less precision
        self.records: list[Variable] = []  # that each call changes, such as a running sum or a counter
        self.first_values: dict[tuple[int, Any], Any] = {}  # of variables before any call, by the id of their owner and their key
        self.singly = False  # each record is a batch of its own, and the loss of several is their mean
        self.accumulation: Accumulation | None = None  # if the job needs its weights. A call then gets the records of an update
        self._keeps = False

    def roots(self) -> dict[str, Any]:
        """Return the objects of the user that a call starts from."""
        function = getattr(self, "function", None)
        return {"module": self.module, "loss": self.loss} | ({"step": function} if function else {})

    def snapshot(self) -> Snapshot:
        return Snapshot({"step": self.roots()}, [*self.parameters(), *self.buffers()])

    @cached_property
    def metrics(self) -> Metrics:
        return Metrics(source_of(getattr(self, "function", None) or self.loss, *list(self.modules())[1:]))

    @contextlib.contextmanager
    def recording(self) -> Iterator[list[Variable]]:
        """Surround calls on true records and weights, whose changes of records stay. Yield what undoes them.

        All other calls are trials. They leave no record, and their metrics read the last true values.
        """
        kept, self._keeps = self._keeps, True
        try:
            yield self._saved()
        finally:
            self._keeps = kept

    def _saved(self) -> list[Variable]:
        return [variable._replace(old=variable.get()) for variable in self.records]

    def plainly(self) -> contextlib.AbstractContextManager[None]:
        """Return a context that switches off the script's wrappers."""
        return bypassed(partial(setattr, self, "autocasts", True))

    def forward(self, *batch: Tensor) -> Tensor:
        if self.accumulation and self.remedies is None:
            return self.accumulation.loss(self._batch_loss, batch)
        return self._batch_loss(batch)

    def _batch_loss(self, batch: Sequence[Tensor]) -> Tensor:
        if self.singly and len(batch[0]) > 1:
            return torch.stack([self._batch_loss([x[i : i + 1].clone() for x in batch]) for i in range(len(batch[0]))]).mean()

        # A capture replaces the parameters in their modules, but a function may hold the originals.
        present = dict(self.named_parameters(remove_duplicate=False))
        mode = _Annotating(batch, self.remedies, self.metrics, {key: present[name] for key, name in self._names.items()})
        mode.buffers = {id(buffer) for buffer in self.buffers()}
        mode.counters = {id(x) for name, x in self.named_buffers() if not x.dim() and not name.endswith("num_batches_tracked")}
        self.metrics.begin(capturing=self.remedies is not None, is_true=self._keeps)
        with contextlib.ExitStack() as undo:
            for variable in () if self._keeps or self.remedies is not None else self._saved():
                undo.callback(variable.undo)
            if self.optimizer is not None and self.remedies is None:  # a capture cannot read a rate that is a tensor
                undo.enter_context(constant_settings(self.optimizer, "the step"))
            with mode:
                loss = run_step(self._compute, batch, mode)
        mode.check_size()
        return loss

    def _compute(self, batch: Sequence[Tensor], mode: _Annotating) -> Tensor:
        mode.in_module = True
        output = self.module(*batch[:-1])
        mode.in_module = False
        return self.loss(output, batch[-1])


def source_of(function: Any, *modules: nn.Module) -> Source:
    """Return the user's code behind a step or a loss, and behind some modules."""
    helpers = functions_of(function, [x for m in modules for x in (*m.parameters(False), *m.buffers(False))])
    methods = [x for kind in {type(m) for m in modules} for base in kind.__mro__ for x in vars(base).values()]
    codes = [x.__code__ for x in (function, type(function).__call__, *helpers, *methods) if hasattr(x, "__code__")]
    files = [code.co_filename for code in codes if is_users(code)]

    attributes = {"training", "requires_grad", "param_groups", "running_mean", "running_var", "weight", "pos_weight"}
    for m in modules:
        attributes.update(getattr(m, "__constants__", ()), dict(m.named_children()), dict(m.named_parameters(recurse=False)))
    return Source(files, getattr(getattr(function, "func", function), "__code__", None), attributes)


class FunctionStep(Step):
    """The loss that a function returns for the user's batch, or else the module. rebuild makes that batch of its tensors."""

    def __init__(
        self,
        module: nn.Module,
        function: Callable[[Any], Any] | None,
        rebuild: Callable[[Sequence[Tensor]], Any],
        optimizer: torch.optim.Optimizer,
    ) -> None:
        super().__init__(module, outside(module, optimizer), optimizer)
        self.function, self._rebuild = function, rebuild

    def _compute(self, batch: Sequence[Tensor], mode: _Annotating) -> Tensor:
        given = self._rebuild(batch)
        if self.function is not None:
            return _loss_in(self.function(given))
        if isinstance(given, Mapping):
            return _loss_in(self.module(**given))
        return _loss_in(self.module(given) if isinstance(given, Tensor) else self.module(*given))


def outside(module: nn.Module, optimizer: torch.optim.Optimizer) -> nn.ParameterList:
    """Return the parameters of an optimizer that a module lacks, such as a learned temperature."""
    own = {id(parameter) for parameter in module.parameters()}
    listed = [x for group in getattr(optimizer, "param_groups", ()) for x in group["params"]]
    others = [x for x in listed if isinstance(x, nn.Parameter) and id(x) not in own]
    if shapes := [list(x.shape) for x in others if x.requires_grad and x.squeeze().dim() > 1]:  # their modules' modes are unknown
        raise InvalidJob(
            f"optimizer: one of its parameters, of shape {shapes[0]}, does not belong to the module that was passed to fit. "
            "Combine everything that is trained into one module, such as nn.ModuleList([encoder, decoder])"
        )
    return nn.ParameterList(others)


def _loss_in(result: Any) -> Tensor:
    result = result.get("loss") if isinstance(result, Mapping) else getattr(result, "loss", result)
    if isinstance(result, tuple | list):
        scalars = [x for x in result if isinstance(x, Tensor) and not x.dim() and x.requires_grad]
        result = scalars[0] if len(scalars) == 1 else None
    if not isinstance(result, Tensor) or any(is_variable(length) or length != 1 for length in result.shape):
        advice = remedy("give loss, or a step such as lambda batch: model(**batch).loss", trainer=f"let compute_loss {_REDUCE}", lightning=f"let training_step {_REDUCE}")
        raise InvalidJob(f"the step must return one number, the loss; {advice}")
    return result


class _Annotating(TorchFunctionMode):
    """Attaches their Origin to the nodes of a graph that is being captured. torch.export itself keeps only lines of forward methods."""

    def __init__(self, batch: Sequence[Tensor], remedies: Remedies | None, metrics: Metrics, parameters: Mapping[int, Tensor]) -> None:
        super().__init__()
        self._metrics = metrics
        self._sizes, self._remedies, self._parameters = [x.shape[0] for x in batch], remedies, parameters
        self.in_module, self._line, self._calls, self._pinning = False, "", 0, False
        self.buffers: set[int] = set()  # the ids of those of the step
        self.counters: set[int] = set()  # of those that a metric may add to

    def __torch_function__(
        self, function: Callable[..., Any], _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        function, args, options = on_cpu(function, args, options or {})
        if accumulates(function) and self._outlasts(args[0]) and self._metrics.drops(stack()):
            return args[0]
        if self._remedies is None:
            if function is functional.batch_norm and options["training"] and args[1] is not None and id(args[1]) not in self.buffers:
                raise InvalidJob(
                    "a batch norm outside the module updates its running statistics, which a job cannot do. If it belongs to a "
                    "teacher model, call eval() on that model; otherwise add it to the module that you pass to fit"
                )
            if function == Tensor.data.__set__ and isinstance(args[0], nn.Parameter) and not args[0].is_set_to(args[1]):
                raise InvalidJob(_REPLACED + present_line())
            result = function(*args, **options)
            return self._metrics.record(stack(), result) if reads_elements(function) else result
        if reads_elements(function) and self._metrics.can_replay(stack()):
            return self._metrics.replay(stack())
        if function is set_grad_enabled:  # unrecorded, because the nodes of such a block would lose their annotations
            with DisableTorchFunction():
                return function(*args)
        line = present_line()
        if function is Tensor.register_hook:
            raise InvalidJob(f"the forward pass registers {HOOK}{line}")
        if getattr(function, "__name__", "").endswith("pack_padded_sequence"):
            raise InvalidJob(f"pack_padded_sequence is not supported; pass the padded batch, and select the outputs by length{line}")
        if function is Tensor.__len__ and args[0].dim() and is_variable(args[0].shape[0]):
            for frame, _number in islice(running_frames(), 1):
                self._remedies.replace_len(frame.f_globals)
        self._line = self._line or line
        self.check_size()
        self._line, self._calls = line, self._calls + 1
        if any(id(x) in self._parameters for x in tree_leaves((args, options))):
            args, options = tree_map_only(Tensor, lambda x: self._parameters.get(id(x), x), (args, options))
        return self._record(self._remedies, function, args, options)

    def _outlasts(self, x: Tensor) -> bool:
        """Report whether a tensor exists beyond the step, and is not the counter of a batch norm."""
        return id(x) in self.counters or (self._remedies is not None and not is_traced(x))

    def _record(self, remedies: Remedies, function: Callable[..., Any], args: tuple[Any, ...], options: dict[str, Any]) -> Any:
        custom, pinned = in_custom_function(), self._pinning or self._calls in remedies.pins
        with annotate({"origin": Origin(self._line, self.in_module, not torch.is_grad_enabled() and not custom, custom, pinned)}):
            if pinned:
                result = remedies.pinned(partial(exportable, function), args, options, _overwrites(function))
            else:
                result = exportable(function, remedies.with_symbol(function, args, self._sizes[0]), options)
        self._pinning |= pinned and isinstance(result, Tensor)
        return result

    def check_size(self) -> None:
        """End a capture in which the size of the batch has become a number."""
        if self._remedies is not None and self._remedies.has_symbol and not all(map(is_variable, self._sizes)):
            self._remedies.escalate(self._calls)
            advice = "" if self._remedies.replaces else f"; the last batch is shorter, so {drop_last()}"
            raise InvalidJob(f"the module or the loss {ONE_SIZE}{advice}{self._line}")


def _overwrites(function: Callable[..., Any]) -> bool:
    name = getattr(function, "__name__", "")
    return name == "__setitem__" or (name.endswith("_") and not name.endswith("__"))


def sample_for(step: Step, sample: Callable[[int], list[Tensor]], count: int, sizes: Sequence[int]) -> list[Tensor]:
    """Return count records, more if their loss is not finite, or a whole batch if the step needs that.

    sizes are those of the batches in training. These first calls also find step.records.
    """
    start = step.snapshot()
    with step.recording():
        batch = _working_sample(step, sample, count, sizes)
        step.first_values = {(id(x.owner), x.key): x.old for x in start.changes()} | step.first_values
        if start.changes():  # a cache changes only in the first call, and so does the branch for a counter's step 0
            between = step.snapshot()
            step(*(x.clone() for x in batch))
            step.records = between.changes()

    for variable in step.records:
        variable.undo()
    return batch


def _working_sample(step: Step, sample: Callable[[int], list[Tensor]], count: int, sizes: Sequence[int]) -> list[Tensor]:
    try:
        while not (finite := step(*(x.clone() for x in sample(count))).isfinite().all()) and 2 * count < max(sizes):
            count *= 2  # as when none of the records has a label
        if finite:
            return sample(count)
    except Exception as error:
        if isinstance(error, InvalidJob):  # more records would not help, and may not fit into memory
            raise

    step(*sample(max(sizes)))  # a mistake gets PyTorch's own error
    try:
        for size in set(sizes) - {max(sizes)}:
            step(*sample(size))
    except Exception as error:
        raise InvalidJob(f"the module or the loss fails for the last batch, of {size} records; {drop_last()}: {_described(error)}") from error
    return sample(max(sizes))


def capture(step: Step, like: Sequence[Tensor], records: int, fixed: bool = False) -> ExportedProgram:
    """Return a graph without mutations. The size of the batch is a symbol, but branches on it are those for this many records.

    fixed means that all batches in training have that size. The graph for one record has no symbol.
    """
    with Remedies(records, fixed) as remedies:
        step.remedies = remedies
        remedies.callback(setattr, step, "remedies", None)
        while True:
            with contextlib.suppress(Repeat), _without_traces(step), readable():
                program = _export(step, [torch.empty(records, *x.shape[1:], dtype=x.dtype) for x in like])
                program.graph_module.meta["one_size"] = remedies.replaces
                step.metrics.report()
                return program


@contextlib.contextmanager
def _without_traces(step: Step) -> Iterator[None]:
    """Undo what a capture leaves in the user's variables, such as empty tensors. torch.export also replaces the lists of modules by copies."""
    snapshot, records = step.snapshot(), step.records
    try:
        yield
    finally:
        step.records = records
        for variable in snapshot.changes():
            if variable.key != "len":  # a remedy
                variable.undo()


def has_one_size(program: ExportedProgram) -> bool:
    """Report whether a graph equals its step only for the captured size of the batch."""
    return bool(program.graph_module.meta["one_size"])


def _export(step: Step, batch: Sequence[Tensor]) -> ExportedProgram:
    try:
        with quiet(), preserve_node_meta(), torch.enable_grad(), without_mask_detection(), without_stack_traces():
            size = Dim.STATIC if step.singly else Dim.DYNAMIC
            program = torch.export.export(step, tuple(batch), dynamic_shapes=(tuple({0: size} for _ in batch),))
            return functionalized(program)
    except (InvalidJob, Repeat):
        raise
    except GuardOnDataDependentSymNode as error:
        raise DependsOnTensor(line_of(error)) from None
    except Exception as error:
        # torch.export rejects a tensor that changes in place and asks for a buffer, but a buffer would not help a counter.
        for variable in step.records:
            if isinstance(variable.owner, Tensor) and step.metrics.source.names_reach_loss({variable.identifier()}, trusts_calls=True):
                raise stale(variable.name, "") from error
        raise InvalidJob(f"torch.export cannot capture the module: {_described(error)}") from error


def stale(name: str, line: str) -> InvalidJob:
    """Return the error for a variable that carries a state from one step to the next."""
    return InvalidJob(
        f"your training step changes {name}, and the loss depends on it. Workers run no Python code, so the value "
        f"would never change during the training. Remove the code that changes it{line}"
    )


@contextlib.contextmanager
def quiet() -> Iterator[None]:
    """Hide what torch.export prints about its internals, and the step about tensors without elements."""
    level = logging.root.manager.disable
    logging.disable(logging.ERROR)
    try:
        with warnings.catch_warnings(), contextlib.redirect_stderr(StringIO()), contextlib.redirect_stdout(StringIO()):
            warnings.simplefilter("ignore")
            yield
    finally:
        logging.disable(level)


def origin(node: Node) -> Origin:
    return node.meta.get("custom", {}).get("origin", Origin())


def submodules(node: Node) -> list[tuple[str, str]]:
    """Return the paths and classes of the modules that were running, from the outermost."""
    return list(node.meta.get("nn_module_stack", {}).values())


def in_module(node: Node) -> bool:
    return origin(node).in_module or any(path.partition(".")[0] == "module" for path, _ in submodules(node))


def refusal(node: Node, reason: object) -> InvalidJob:
    """Return the error for an operator, with its submodule and its line of source."""
    path, kind = next(reversed(submodules(node)), ("", ""))
    owner = f"\n  in {path} ({kind.rpartition('.')[2]})" if path else ""
    return InvalidJob(f"{getattr(node.target, 'overloadpacket', node.target)} {reason}{owner}{origin(node).line}")


def _described(error: Exception) -> str:
    return (str(error).strip() or type(error).__name__).splitlines()[0] + line_of(error)
