"""Turns an exported graph into one without mutations, in which each operator is known to be either a view or a copy.

PyTorch does that by tracing the graph again, which takes as long as the export. Many graphs, those of most transformers among
them, only need their casts, reshapes and dropouts resolved. They get the same operators here without a second trace.
"""

from operator import getitem
from typing import Any

import torch
from torch import Tensor
from torch.export import ExportedProgram
from torch.fx import Node

from lockstep.torch._private import OpOverload, Symbolic, declared_arguments, free_unbacked_symbols, is_alias, tree_leaves

aten = torch.ops.aten

_VIEWS = {aten.view, aten.transpose, aten.permute, aten.t, aten.unsqueeze, aten.slice, aten.select, aten.expand}
_CONTIGUOUS = {"memory_format": torch.contiguous_format}


def functionalized(program: ExportedProgram) -> ExportedProgram:
    """The result may be program itself, whose graph then no longer matches the code of its module."""
    calls = [node for node in program.graph.nodes if node.op not in ("placeholder", "output")]
    if not all(map(_is_simple, calls)):
        return retraced(program)

    for node in calls:
        if rewrite := _REWRITES.get(getattr(node.target, "overloadpacket", None)):
            rewrite(node)
    return program


def retraced(program: ExportedProgram) -> ExportedProgram:
    return program.run_decompositions({aten.instance_norm.default: _instance_norm})


def _instance_norm(x: Tensor, weight: Tensor | None, bias: Tensor | None, *settings: Any) -> Tensor:
    """Keep the records apart, which PyTorch's decomposition joins into one."""
    mean, _, _, _, epsilon, _ = settings
    return torch.group_norm(x, x.shape[1], weight, bias, epsilon) if mean is None else NotImplemented


def _is_simple(node: Node) -> bool:
    """Report whether a second trace would keep a node, or treat it as _REWRITES does."""
    operator, value = node.target, node.meta.get("val")
    if free_unbacked_symbols([x for x in tree_leaves(value) if isinstance(x, Tensor | Symbolic)]):
        return False
    if not isinstance(operator, OpOverload):
        return isinstance(value, Symbolic)
    if "memory_format" in node.kwargs:
        return False
    if operator is aten.detach_.default:
        return node.args[0].target is aten.lift_fresh_copy.default  # as torch.tensor records it
    if operator.overloadpacket in {*_VIEWS, *_REWRITES}:
        return True

    aliases = any(argument.alias_info for argument in declared_arguments(operator)) or torch.Tag.maybe_aliasing_or_mutating in operator.tags
    return operator.namespace == "aten" and not aliases and operator.overloadpacket is not aten.instance_norm


def _copies(node: Node) -> bool:
    return not is_alias(node.meta["val"], node.args[0].meta["val"])


def _remove(node: Node) -> None:
    node.replace_all_uses_with(node.args[0])
    node.graph.erase_node(node)


def _replace(node: Node, target: Any, *args: Any, **options: Any) -> None:
    node.target = target
    node.args, node.kwargs = args, options


def _insert_before(node: Node, value: Any, target: OpOverload, *args: Any, **options: Any) -> Node:
    """value has the shapes and types of the new node's results."""
    with node.graph.inserting_before(node):
        new = node.graph.call_function(target, args, options)
    new.meta = node.meta | {"val": value}
    return new


def _cast(node: Node) -> None:
    if _copies(node):
        _replace(node, aten._to_copy.default, node.args[0], dtype=node.meta["val"].dtype)
    else:
        _remove(node)


def _contiguous(node: Node) -> None:
    if _copies(node):
        _replace(node, aten.clone.default, node.args[0], **_CONTIGUOUS)
    else:
        _remove(node)


def _reshape(node: Node) -> None:
    x, shape = node.args
    if _copies(node):
        copy = _insert_before(node, x.meta["val"], aten.clone.default, x, **_CONTIGUOUS)
        _replace(node, aten._unsafe_view.default, copy, shape)
    else:
        _replace(node, aten.view.default, x, shape)


def _dropout(node: Node) -> None:
    x, rate, training = node.args
    if training and rate:
        result = node.meta["val"]
        both = _insert_before(node, (result, result.bool()), aten.native_dropout.default, *node.args)
        _replace(node, getitem, both, 0)
    else:
        _replace(node, aten.clone.default, x)


_REWRITES = {aten.to: _cast, aten.contiguous: _contiguous, aten.reshape: _reshape, aten.dropout: _dropout, aten.detach_: _remove}
