"""Follows the axis of the batch through a captured graph, to find the operators that mix records."""

import math
from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor
from torch.fx import Node
from torch.fx.experimental.symbolic_shapes import free_unbacked_symbols
from torch.utils._pytree import tree_leaves

from lockstep.torch._capture import DEPENDS_ON_DATA, refusal
from lockstep.torch._operators import is_random, name_of

Symbolic = torch.SymInt | torch.SymFloat | torch.SymBool

MIXES = "mixes the records of a batch, which workers divide among them; only batch norm and the final sum or mean of the loss may do that"

# These operators name an axis, but do not combine its elements.
_KEEP_APART = {"permute", "transpose", "movedim", "swapaxes", "squeeze", "unsqueeze", "flatten", "unflatten", "sym_size", "stack"}
_CUT_OR_JOIN = {"cat", "concat", "chunk", "split", "split_with_sizes", "slice", "slice_scatter", "repeat_interleave"}
_RESHAPES = {"view", "_unsafe_view", "reshape"}


def at(value: Any, records: int) -> Any:
    """Return a symbolic number for a batch of some records."""
    if not isinstance(value, Symbolic):
        return value
    expression = value.node.expr
    return value.node.pytype(expression.subs(dict.fromkeys(expression.free_symbols, records)))


def degree(value: Any) -> int | None:
    """Return k if a number is a multiple of records**k, for small batches and for that of the job."""
    if not isinstance(value, Symbolic):
        return 0
    sizes = [2, 3, *(int(n) for n in value.node.shape_env.backed_var_to_val.values())]
    return next((k for k in (0, 1, -1) if all(math.isclose(at(value, n), at(value, 1) * n**k) for n in sizes)), None)


def _draws(node: Node) -> bool:
    named = arguments(node)
    return is_random(node.target) and named.get("train") is not False and 0 not in (named.get("dropout_p"), named.get("dropout"))


def _batch_axes(x: Tensor) -> list[int]:
    return [axis for axis, length in enumerate(x.shape) if not isinstance(length, int) and length.node.expr.free_symbols]


def _tensors(node: Node) -> list[Tensor]:
    return [x for x in tree_leaves(node.meta.get("val")) if isinstance(x, Tensor)]


def arguments(node: Node) -> dict[str, Any]:
    """Return the arguments of an operator by name, with their defaults."""
    declared = node.target._schema.arguments if hasattr(node.target, "_schema") else []
    return (
        {a.name: a.default_value for a in declared}
        | dict(zip((a.name for a in declared), node.args, strict=False))
        | dict(node.kwargs)
    )


class Records:
    """The nodes whose values differ from record to record. Call visit for each node in order."""

    def __init__(self, inputs: list[Node]) -> None:
        self._positions: set[Node] = set()  # derived from arange(size of the batch)
        # The number of consecutive positions on the axis of the batch that belong to one record; 0 if it is unknown.
        self._runs = dict.fromkeys(inputs, 1)

    def __contains__(self, node: object) -> bool:
        return isinstance(node, Node) and node in self._runs

    def visit(self, node: Node) -> bool:
        """Report whether the node reduces over the batch. It raises an error if the node mixes records in another way."""
        values = [x for x in tree_leaves(node.meta.get("val")) if isinstance(x, Tensor | Symbolic)]
        if free_unbacked_symbols(values):
            raise refusal(node, DEPENDS_ON_DATA)
        self._check_positions(node)
        sources, results = [source for source in node.all_input_nodes if source in self], _tensors(node)
        if not results or (not sources and not _draws(node)):
            return False
        axes = _batch_axes(results[0])
        if not axes and name_of(node.target).startswith("new_"):
            return False
        if not sources and not axes:
            raise refusal(node, "draws the same random numbers for all records of a batch; give them the axis of the batch")
        if not axes:
            return name_of(node.target) != "getitem"  # which picks the running statistics of a batch norm
        if len(axes) > 1:
            raise refusal(node, f"{MIXES}. It pairs each record with all others, as broadcasting (N, 1) with (N) does")
        if degree(results[0].shape[axes[0]]) != 1 or any(axis in _batch_axes(x) for x, axis in self._combined(node)):
            raise refusal(node, MIXES)
        self._runs[node] = (
            self._run(node, sources[0], results[0]) if sources and isinstance(sources[0].meta["val"], Tensor) else 0
        )
        return False

    def _check_positions(self, node: Node) -> None:
        """The places of the records in the batch may only serve as their indices."""
        name = name_of(node.target)
        if name == "arange" and _batch_axes(node.meta["val"]):
            self._positions.add(node)
        elif not self._positions.isdisjoint(node.all_input_nodes) and name not in ("index", "index_select", "index_put"):
            if name not in _RESHAPES | _KEEP_APART | {"add", "mul", "expand", "repeat", "clone", "to", "_to_copy", "slice"}:
                raise refusal(node, "depends on the place of a record in its batch, which workers divide among them")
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

    def _run(self, node: Node, source: Node, y: Tensor) -> int:
        """Return the entry of _runs for a node, and refuse a reshape that puts several records into one."""
        x, run = source.meta["val"], self._runs[source]
        before, after = _batch_axes(x)[0], _batch_axes(y)[0]
        if name_of(node.target) not in _RESHAPES:
            return run if at(x.shape[before], 1) == at(y.shape[after], 1) else 0
        stride = run * at(math.prod(x.shape[before + 1 :]), 1)
        inner = at(math.prod(y.shape[after + 1 :]), 1)
        if run and (stride % inner or at(y.shape[after], 1) * inner % stride):
            raise refusal(node, f"{MIXES}; to swap axes, use transpose")
        return stride // inner
