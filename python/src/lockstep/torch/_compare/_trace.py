"""Records how a call of the step computes its loss, so that two calls can be compared whatever the weights are.

A trace is a hash tree of the operators that reach the loss. Its leaves are the batch and the weights, by name, and all else that
Python supplies, by value. A job repeats the computation of one call. So it trains as the user's code does while that has the same trace.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from types import CodeType
from typing import Any
from weakref import WeakKeyDictionary

import torch
from torch import Tensor, nn

from lockstep.torch._capture._export import Step
from lockstep.torch._capture._lines import Call, innermost, quote, running_frames
from lockstep.torch._feed._layout import checksum
from lockstep.torch._lower._operators import is_random, name_of
from lockstep.torch._private import OpOverload, TorchDispatchMode, tree_leaves, written_arguments

_STATISTICS = ("running_mean", "running_var", "num_batches_tracked")  # the buffers that a job updates


@dataclass(eq=False, repr=False)
class _Node:
    what: str  # a leaf, or an operator with its numbers and the checksums of its constant tensors
    inputs: Sequence[_Node] = ()
    call: Call | None = None
    from_data: bool = False  # it depends on the batch or the weights
    random: bool = False
    digest: int = field(init=False)

    def __post_init__(self) -> None:
        self.digest = hash((self.what, *(x.digest for x in self.inputs)))
        self.from_data |= any(x.from_data for x in self.inputs)
        self.random |= any(x.random for x in self.inputs)


class _Recorder(TorchDispatchMode):
    """Notes for each storage the node that has last written it, so views need none. A storage without a node is constant."""

    def __init__(self, leaves: Mapping[str, Tensor]) -> None:
        super().__init__()
        self._nodes: WeakKeyDictionary[object, _Node] = WeakKeyDictionary()
        self.calls: set[Call | None] = set()
        self.coin_flips: list[Call | None] = []
        for name, x in leaves.items():
            self._note(x, _Node(name, from_data=True))

    def _note(self, x: Tensor, node: _Node) -> None:
        if x.layout == torch.strided:
            self._nodes[x.untyped_storage()] = node

    def _node_of(self, x: Any) -> _Node | None:
        return self._nodes.get(x.untyped_storage()) if isinstance(x, Tensor) and x.layout == torch.strided else None

    def _describe(self, x: Any) -> str:
        if not isinstance(x, Tensor):
            return repr(x)
        place = (x.storage_offset(), x.stride(), x.requires_grad) if self._node_of(x) else checksum(x)
        return f"{x.dtype} {list(x.shape)} {place}"

    def node(self, what: str, arguments: Sequence[Any], *, random: bool = False) -> _Node:
        inputs, call = [node for x in arguments if (node := self._node_of(x))], innermost(running_frames())
        self.calls.add(call)
        return _Node(f"{what} {' '.join(map(self._describe, arguments))}", inputs, call, random=random)

    def __torch_dispatch__(self, operator: OpOverload, _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None) -> Any:
        options = {name: None if name == "generator" else x for name, x in (options or {}).items()}  # the user's own must not advance
        arguments = tree_leaves((args, options))
        if not (any(map(self._node_of, arguments)) or is_random(operator) or "empty" in name_of(operator)):
            return operator(*args, **options)

        node = self.node(str(operator), arguments, random=is_random(operator))
        result = operator(*args, **options)
        if isinstance(result, bool | int | float) and node.random and not node.from_data:
            self.coin_flips.append(node.call)

        given = {x.untyped_storage() for x in arguments if isinstance(x, Tensor) and x.layout == torch.strided}
        new = [x for x in tree_leaves(result) if isinstance(x, Tensor) and x.layout == torch.strided and x.untyped_storage() not in given]
        written = [x for x in tree_leaves(written_arguments(operator, args, options)) if isinstance(x, Tensor)]
        for i, x in enumerate(new + written):
            self._note(x, _Node(f"output {i}", [node], node.call) if i else node)
        return result


class Trace:
    """Calls the step once. No generator of PyTorch advances, but buffers may change.

    marked are further tensors that become leaves. The trace then differs from an ordinary one if, and only if, the loss reads them.
    """

    def __init__(self, step: Step, batch: Sequence[Tensor], tensors: Mapping[str, Tensor], marked: Sequence[Tensor] = ()) -> None:
        batch = [x.clone() for x in batch]
        weights = {name: x for name, x in tensors.items() if isinstance(x, nn.Parameter) or name.endswith(_STATISTICS)}
        recorder = _Recorder({f"mark {i}": x for i, x in enumerate(marked)} | weights | {f"batch {i}": x for i, x in enumerate(batch)})
        with torch.random.fork_rng(devices=[]), torch.enable_grad():
            torch.default_generator.manual_seed(0)
            with recorder:
                loss = step(*batch)

        self._loss, self._calls = recorder.node("loss", [loss]), recorder.calls
        self.coin_flips = [quote(call) for call in recorder.coin_flips]
        """The lines that read a random number into Python."""

    def functions(self) -> set[CodeType]:
        """Return the functions of the step that have called operators. The call of the node "loss" is the caller of fit."""
        return {call[0] for call in self._calls if call and call != self._loss.call}

    def read_source(self) -> None:
        """Bring the files of its lines into the cache of quote."""
        for call in self._calls:
            quote(call)

    def difference(self, later: Trace) -> str | None:
        """Return None if a later call computes the same. Otherwise quote the first line that differs, if it is the user's."""
        old, new = self._loss, later._loss
        if old.digest == new.digest:
            return None

        outer = None
        while old.what == new.what:
            outer = new.call or outer
            old, new = next((a, b) for a, b in zip(old.inputs, new.inputs, strict=True) if a.digest != b.digest)
        left_out = old.call not in later._calls and new.call in self._calls
        return quote(old.call if left_out else new.call or old.call or outer)
