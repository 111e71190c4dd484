"""Follows the axis of the batch through a captured graph, to find the operators that mix records."""

import math
from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple

from torch import Tensor
from torch.fx import Node

from lockstep._errors import InvalidJob
from lockstep.torch._capture._export import DEPENDS_ON_DATA, ONE_SIZE, in_module, origin, refusal
from lockstep.torch._capture._fixed import batch_axes
from lockstep.torch._lower._operators import is_random, name_of
from lockstep.torch._private import (
    HigherOrderOperator,
    Symbolic,
    at,
    declared_arguments,
    example_sizes,
    free_unbacked_symbols,
    is_variable,
    tree_leaves,
)

MEAN, SUM = 1, 2  # the argument reduction

_MIXES = "mixes the records of a batch. Only batch norm and the loss may do that, because the batch is split across workers"

# These operators name an axis, but do not combine its elements.
_KEEP_APART = {"permute", "transpose", "movedim", "swapaxes", "squeeze", "unsqueeze", "flatten", "unflatten", "sym_size", "stack"}
_CUT_OR_JOIN = {"cat", "concat", "chunk", "split", "split_with_sizes", "slice", "slice_scatter", "repeat_interleave"}
_RESHAPES = {"view", "_unsafe_view", "reshape"}


class Sizes(NamedTuple):
    """The numbers of records in the batches of a job."""

    train: Sequence[int] = ()
    other: Sequence[int] = ()  # in evaluations, and in the comparison with PyTorch


class Mixing(Exception):
    """An operator needs other records than one."""

    def __init__(self, node: Node, reason: str = _MIXES) -> None:
        super().__init__(reason)
        self.node = node

    def refusal(self) -> InvalidJob:
        where = origin(self.node)
        return InvalidJob(f"the module {ONE_SIZE}{where.line}") if where.pinned else refusal(self.node, self)


def is_size(node: Node) -> bool:
    """Report whether a node is a number that follows from the size of the batch."""
    return isinstance(node.meta.get("val"), int | float | Symbolic) and not _unknown_sizes(node)


def sources(node: Node) -> list[Node]:
    """Return the nodes whose values a node needs."""
    return [] if is_size(node) else node.all_input_nodes


def _unknown_sizes(node: Node) -> set[object]:
    """Return the symbols of a node that depend on the elements of tensors."""
    return set(free_unbacked_symbols([x for x in tree_leaves(node.meta.get("val")) if isinstance(x, Tensor | Symbolic)]))


def reduction(node: Node) -> int | None:
    """Return MEAN or SUM if an operator ends in one."""
    return {"mean": MEAN, "sum": SUM, "ctc_loss": None}.get(name_of(node.target), arguments(node).get("reduction") or None)


def degree(value: Any) -> int | None:
    """Return k if a number is a multiple of records**k, for small batches and for that of the job."""
    if not isinstance(value, Symbolic):
        return 0
    sizes = [2, 3, *example_sizes(value)]
    return next((k for k in (0, 1, -1) if all(math.isclose(at(value, n), at(value, 1) * n**k) for n in sizes)), None)


def draws(node: Node) -> bool:
    named = arguments(node)
    return is_random(node.target) and named.get("train") is not False and 0 not in (named.get("dropout_p"), named.get("dropout"))


def _tensors(node: Node) -> list[Tensor]:
    return [x for x in tree_leaves(node.meta.get("val")) if isinstance(x, Tensor)]


def arguments(node: Node) -> dict[str, Any]:
    """Return the arguments of an operator by name, with their defaults."""
    declared = declared_arguments(node.target)
    return (
        {a.name: a.default_value for a in declared}
        | dict(zip((a.name for a in declared), node.args, strict=False))
        | dict(node.kwargs)
    )


class Records:
    """Sorts the nodes of a graph. It contains those that have a value for each record, which depends on no other record."""

    def __init__(self, inputs: list[Node], weights: Collection[Node], nodes: Sequence[Node]) -> None:
        self.inputs = inputs
        self.mixed: dict[Node, Mixing] = {}  # the nodes that need the whole batch, with the first cause
        self.sums: set[Node] = set()  # those of them that are a sum or a mean over the records
        self.sized: set[Node] = set()  # depend on the size of the batch, but on no record
        self.weighted = set(weights)  # depend on weights
        self.varying = {*inputs, *weights}  # depend on weights, data or random numbers
        self._positions: set[Node] = set()  # derived from arange(size of the batch)
        self._runs = dict.fromkeys(inputs, 1)
        for node in nodes:
            self._visit(node)

    def __contains__(self, node: object) -> bool:
        return isinstance(node, Node) and node in self._runs

    def run(self, node: Node) -> int:
        """Return the number of consecutive positions on the axis of the batch that belong to one record; 0 if it is unknown."""
        return self._runs[node]

    def is_shared(self, node: Node) -> bool:
        """Report whether a node has the same value for any batch."""
        return node not in self and node not in self.mixed and node not in self.sized

    def _visit(self, node: Node) -> None:
        name, read = name_of(node.target), sources(node)
        if isinstance(node.target, HigherOrderOperator):
            raise refusal(node, DEPENDS_ON_DATA if name in ("cond", "while_loop") else "is not supported by lockstep")
        if not name.startswith("new_") and not name.endswith("_like") and name != "sym_size":
            self.weighted.update([node] if self.weighted.intersection(read) else ())
            self.varying.update([node] if self.varying.intersection(read) else ())
        self.varying.update([node] if draws(node) else ())
        if (unknown := _unknown_sizes(node)) and unknown.difference(*map(_unknown_sizes, read)):
            deciding = tree_leaves(node.args[1:]) if name in ("index", "masked_select", "slice") else read
            if self.varying.intersection(deciding):
                raise refusal(node, DEPENDS_ON_DATA)
        if causes := [self.mixed[source] for source in read if source in self.mixed]:
            self.mixed[node] = causes[0]
        elif unknown:
            self.mixed[node] = Mixing(node, DEPENDS_ON_DATA)
        else:
            try:
                self._follow(node)
            except Mixing as cause:
                self.mixed[node] = cause
        if self.is_shared(node) and (is_variable(node.meta.get("val")) or self.sized.intersection(read)):
            self.sized.add(node)

    def _follow(self, node: Node) -> None:
        """Find the axis of the batch in a node whose arguments keep the records apart, or raise Mixing."""
        self._check_positions(node)
        name, read, results = name_of(node.target), [source for source in sources(node) if source in self], _tensors(node)
        if not results or (not read and not draws(node)):
            return
        axes = batch_axes(results[0])
        if not axes and name.startswith(("new_", "getitem")):  # the latter picks the running statistics of a batch norm
            return
        if not read and not axes:
            raise refusal(node, "draws the same random numbers for all records of a batch; draw them with a batch axis, so that each record gets its own")
        if not axes:
            self.sums.update([node] if reduction(node) else ())
            raise Mixing(node)
        if len(axes) > 1:
            raise Mixing(node, f"{_MIXES}. It pairs each record with all others, as broadcasting (N, 1) with (N) does")
        if degree(results[0].shape[axes[0]]) != 1 or any(axis in batch_axes(x) for x, axis in self._combined(node)):
            raise Mixing(node)
        if name in ("mul", "div") and not in_module(node) and any(is_variable(x.meta.get("val")) for x in sources(node)):
            raise Mixing(node, "reads the size of the batch, which only the loss may do")
        self._runs[node] = self._run(node, read, results[0]) if read else 0

    def _check_positions(self, node: Node) -> None:
        """The places of the records in the batch may only serve as their indices."""
        name = name_of(node.target)
        if name == "arange" and batch_axes(node.meta["val"]):
            self._positions.add(node)
        elif not self._positions.isdisjoint(sources(node)) and name not in ("index", "index_select", "index_put"):
            if name not in _RESHAPES | _KEEP_APART | {"add", "mul", "expand", "repeat", "clone", "to", "_to_copy", "slice"}:
                raise Mixing(node, "depends on the position of a record in its batch, but the batch is split across workers")
            self._positions.add(node)

    def _combined(self, node: Node) -> Iterator[tuple[Tensor, int]]:
        """Yield the arguments of an operator with the axes along which it combines elements."""
        name, named = name_of(node.target), arguments(node)
        first: Any = next(iter(named.values()), None)
        if first not in self or not isinstance(x := first.meta["val"], Tensor) or name in _KEEP_APART | _CUT_OR_JOIN:
            return
        if name == "scaled_dot_product_attention":
            yield x, x.dim() - 2
        elif "batch_first" in named:
            yield x, int(named["batch_first"])
        else:
            yield from ((x, axis % x.dim()) for axis in tree_leaves([named.get("dim"), named.get("dims")]) if axis is not None)

    def _run(self, node: Node, read: Sequence[Node], y: Tensor) -> int:
        """Return the run of a node, and raise Mixing for a reshape that puts several records into one."""
        name, x, run, after = name_of(node.target), read[0].meta["val"], self._runs[read[0]], batch_axes(y)[0]
        if not isinstance(x, Tensor):
            return run if name_of(read[0].target) in _CUT_OR_JOIN | {"unbind"} or node.args[1] == 0 else 0
        before, length = batch_axes(x)[0], at(y.shape[after], 1)
        if name not in _RESHAPES:
            if at(x.shape[before], 1) == length:
                return run
            if name == "repeat_interleave":
                return run * length // at(x.shape[before], 1)
            alike = run and length % run == 0 and all(self._runs[source] == run for source in read)
            return run if alike and name in _CUT_OR_JOIN | {"repeat"} else 0
        stride = run * at(math.prod(x.shape[before + 1 :]), 1)
        inner = at(math.prod(y.shape[after + 1 :]), 1)
        if run and (stride % inner or at(y.shape[after], 1) * inner % stride):
            raise Mixing(node, f"{_MIXES}; to swap axes, use transpose")
        return stride // inner


class SingleRecord(Records):
    """Sorts the nodes of a graph that was captured for one record. It has no axis of the batch, and nothing can mix records."""

    def _follow(self, node: Node) -> None:
        if draws(node) or any(source in self for source in sources(node)):
            self._runs[node] = 1
