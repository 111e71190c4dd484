"""Captures a module and its loss with torch.export, and says where in the user's code an operator is."""

import contextlib
import inspect
import linecache
import logging
import os
import traceback
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from io import StringIO
from itertools import takewhile
from pathlib import Path
from types import FrameType
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.export import Dim, ExportedProgram
from torch.fx import Node
from torch.fx.experimental.symbolic_shapes import GuardOnDataDependentSymNode
from torch.fx.traceback import annotate, preserve_node_meta
from torch.overrides import TorchFunctionMode

from lockstep._errors import InvalidJob

Loss = Callable[[Any, Tensor], Tensor]

DEPENDS_ON_DATA = "makes control flow or a shape depend on the data; use torch.where or a mask instead"

HOOK = "a hook for gradients, which workers cannot run; remove it. The job's optimizer has fields for clipping"

_LIBRARIES = tuple(str(Path(file).parent) + os.sep for file in (torch.__file__, __file__)) + (contextlib.__file__,)


class Origin(NamedTuple):
    """Where an operator was called."""

    line: str = ""  # of the user's source, for messages
    in_module: bool = False  # and not in the loss
    detached: bool = False  # in torch.no_grad
    custom: bool = False  # in the forward pass of an autograd.Function


class Step(nn.Module):
    """The loss of a batch, whose last tensor is the target."""

    def __init__(self, module: nn.Module, loss: Loss) -> None:
        super().__init__()
        self.module, self.loss = module, loss

    def forward(self, *batch: Tensor) -> Tensor:
        with _Annotating(batch, in_module=True):
            output = self.module(*batch[:-1])
        with _Annotating(batch, in_module=False):
            return self.loss(output, batch[-1])


class _Annotating(TorchFunctionMode):
    """Attaches their Origin to the nodes of a graph that is being captured. torch.export itself keeps only lines of forward methods."""

    def __init__(self, batch: Sequence[Tensor], in_module: bool) -> None:
        super().__init__()
        self._records, self._in_module, self._line = batch[0].shape[0], in_module, ""

    def __torch_function__(
        self, function: Callable[..., Any], _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        if not torch.compiler.is_exporting():
            return function(*args, **options or {})
        if function is torch._C._set_grad_enabled:  # unrecorded, because the nodes of such a block would lose their annotations
            with torch._C.DisableTorchFunction():
                return function(*args)
        line = _line(traceback.walk_stack(inspect.currentframe()))
        if function is Tensor.register_hook:
            raise InvalidJob(f"the forward pass registers {HOOK}{line}")
        if function == Tensor.data.__get__:  # which torch.export cannot follow
            function = Tensor.detach
        if isinstance(self._records, int) or self._records.node.expr.is_number:
            raise InvalidJob(
                f"the module or the loss works only for one size of the batch, as with len(x) in place of x.size(0), or with a loop over the records{self._line or line}"
            )
        self._line, custom = line, not torch._C._is_fwd_grad_enabled() and not torch.is_inference_mode_enabled()
        with annotate({"origin": Origin(line, self._in_module, not torch.is_grad_enabled() and not custom, custom)}):
            return function(*args, **options or {})


def capture(step: Step, like: Sequence[Tensor], records: int) -> ExportedProgram:
    """Return a graph without mutations. The size of the batch is a symbol, but branches on it are those for this many records."""
    batch = [torch.empty(records, *x.shape[1:], dtype=x.dtype) for x in like]
    try:
        with _quiet(), preserve_node_meta(), torch.enable_grad():
            program = torch.export.export(step, tuple(batch), dynamic_shapes=(tuple({0: Dim.DYNAMIC} for _ in batch),))
            return program.run_decompositions({torch.ops.aten.instance_norm.default: _instance_norm})
    except InvalidJob:
        raise
    except Exception as error:
        line = _line(reversed(list(traceback.walk_tb(error.__traceback__))))
        if isinstance(error, GuardOnDataDependentSymNode):
            raise InvalidJob(f"the conversion of a tensor to bool or int (aten.item) {DEPENDS_ON_DATA}{line}") from None
        raise InvalidJob(f"torch.export cannot capture the module: {str(error).strip().splitlines()[0]}{line}") from error


@contextlib.contextmanager
def _quiet() -> Iterator[None]:
    """Hide what torch.export prints about its internals."""
    level = logging.root.manager.disable
    logging.disable(logging.ERROR)
    try:
        with warnings.catch_warnings(), contextlib.redirect_stderr(StringIO()):
            warnings.simplefilter("ignore")
            yield
    finally:
        logging.disable(level)


def _instance_norm(x: Tensor, weight: Tensor | None, bias: Tensor | None, *settings: Any) -> Tensor:
    """Keep the records apart, which PyTorch's decomposition joins into one."""
    mean, _, _, _, epsilon, _ = settings
    return torch.group_norm(x, x.shape[1], weight, bias, epsilon) if mean is None else NotImplemented


def origin(node: Node) -> Origin:
    return node.meta.get("custom", {}).get("origin", Origin())


def refusal(node: Node, reason: object) -> InvalidJob:
    """Return the error for an operator, with its submodule and its line of source."""
    path, kind = next(reversed(node.meta.get("nn_module_stack", {}).values()), ("", ""))
    owner = f"\n  in {path} ({kind.rpartition('.')[2]})" if path else ""
    return InvalidJob(f"{getattr(node.target, 'overloadpacket', node.target)} {reason}{owner}{origin(node).line}")


def _line(frames: Iterable[tuple[FrameType, int]]) -> str:
    """Describe the first frame that belongs neither to torch nor to this package. The frames begin with the innermost."""
    for frame, number in takewhile(lambda entry: entry[0].f_code is not Step.forward.__code__, frames):
        if not (file := frame.f_code.co_filename).startswith(_LIBRARIES):
            return f"\n  at {file}:{number}: {linecache.getline(file, number).strip()}"
    return ""
