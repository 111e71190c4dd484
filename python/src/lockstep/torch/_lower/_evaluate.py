"""Computes the nodes of a captured graph on traced tensors, and moves those from one list of layers to the next."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor
from torch.fx import Node, map_arg

from lockstep._errors import InvalidJob
from lockstep.torch._capture._batch import is_size
from lockstep.torch._capture._export import origin, refusal
from lockstep.torch._lower._graph import Layer, Traced, Unsupported, stored, traced
from lockstep.torch._lower._operators import name_of
from lockstep.torch._lower.rules._sequences import recurrent
from lockstep.torch._private import at, free_unbacked_symbols, tree_map_only

Values = dict[Node, Any]


@contextmanager
def blaming(node: Node) -> Iterator[None]:
    """Turn an error into the refusal of an operator."""
    try:
        yield
    except Unsupported as reason:
        raise refusal(node, reason) from None
    except InvalidJob:
        raise
    except (RuntimeError, TypeError, ValueError, IndexError, AssertionError, AttributeError, ZeroDivisionError) as error:
        raise refusal(node, f"is not supported with these arguments ({str(error).strip()[:200]})") from error


def operands(node: Node, values: Values) -> tuple[tuple[Any, ...], dict[str, Any]]:
    return map_arg((node.args, dict(node.kwargs)), values.get)


def value_of(node: Node, values: Values, records: int) -> Any:
    """Compute a node for a batch of some records."""
    like = node.meta.get("val")
    if is_size(node):
        return at(like, records)
    args, options = operands(node, values)
    if name_of(node.target) == "lstm":
        return recurrent("lstm", *args, cells=any(user.args[1] == 2 and user.users for user in node.users))
    if name_of(node.target) in ("index", "index_select") and free_unbacked_symbols(like):
        selected = node.target(*tree_map_only(Traced, lambda x: torch.zeros(x.shape, dtype=x.dtype), args))
        if not selected.numel():  # as the negatives of a single record; no layer is empty
            return selected
    value = as_called(node, node.target(*args, **options))
    if value is None:
        raise refusal(node.args[0], (
            f"returns several values, and your code uses the one at index {node.args[1]}, which lockstep cannot compute"
        ))
    if isinstance(like, Tensor) and like.dim() != value.dim():  # with one record, squeeze also removes the axis of the batch
        return value.reshape([at(length, records) for length in like.shape])
    return value


def as_called(node: Node, value: Any) -> Any:
    """Detach the value of a node that was computed in torch.no_grad."""
    return tree_map_only(Traced, lambda x: x.detach() if x.layer.differentiable else x, value) if origin(node).detached else value


def joined(parts: Sequence[Tensor]) -> Layer:
    return stored(torch.cat([x.float().flatten() for x in parts]))


def received(source: Layer, parts: Sequence[Tensor], *rows: int) -> list[Tensor]:
    """Undo joined in the next list of layers, which reads source as its output. rows are further leading axes."""
    layer = Layer("output", [], [*rows, *source.shape], source=source)
    layer.differentiable = True
    pieces = Traced(layer, [*rows, source.size]).split([x.numel() for x in parts], -1)
    pieces = [traced(piece.view([*rows, *x.shape])).retyped(x.dtype) for piece, x in zip(pieces, parts, strict=True)]
    return [piece if traced(x).layer.differentiable else piece.detach() for piece, x in zip(pieces, parts, strict=True)]
