"""Divides a captured graph into the model and the loss, where no argument loss says how.

The model has all that a job's loss cannot compute: layers with weights or kernels, and random numbers. It also has what the
module makes of their results without further inputs. So it ends before the labels are read, and predicts without them.
"""

import operator
from collections.abc import Collection, Iterable, Sequence
from math import prod

from torch import Tensor
from torch.fx import Node

from lockstep.torch._capture._batch import Records, draws, sources
from lockstep.torch._capture._export import in_module, origin, refusal, submodules
from lockstep.torch._capture._fixed import batch_axes
from lockstep.torch._lower._operators import name_of
from lockstep.torch._private import at

_KERNELS = ("conv", "pool", "batch_norm", "group_norm", "attention", "lstm", "gru", "rnn_")  # parts of names
_MAX_CONSTANT = 256  # elements of a matrix in a loss, which lists them in the job file


def needed(results: Iterable[Node], known: Collection[Node] = ()) -> list[Node]:
    """Return some nodes and all that they read, but not what the known ones read, in the order of the graph."""
    found, pending = set(), list(results)
    while pending:
        if (node := pending.pop()) not in found:
            found.add(node)
            pending += [] if node in known else sources(node)
    return sorted(found)


def model_nodes(nodes: Sequence[Node], records: Records) -> set[Node]:
    """Return the nodes that the loss must read from the model. It computes the others itself, from the data."""
    each = [node for node in nodes if node in records]
    shared = {node for node in records.weighted if records.is_shared(node)}
    layers = {node for node in each if _is_layer(node, records)} or {node for node in each if shared.intersection(sources(node))}
    labelled = set(records.inputs).difference(needed(layers))
    for node in nodes:
        labelled.update([node] if labelled.intersection(sources(node)) else ())
    model = set(needed(layers | {node for node in each if node not in labelled and _is_prediction(node)}))
    computed = layers | shared
    for node in nodes:
        if computed.intersection(sources(node)) and (node in model or node.target is operator.getitem):
            computed.add(node)
    return computed - records.sized


def check_mixing(nodes: Sequence[Node], records: Records) -> None:
    """Refuse records that are mixed before a layer, or in what the module predicts for each of them."""
    for node in nodes:
        if cause := records.mixed.get(node):
            value = node.meta.get("val")
            predicts = isinstance(value, Tensor) and (len(batch_axes(value)) == 1 or (origin(cause.node).pinned and value.dim()))
            weights = any(x in records.weighted and records.is_shared(x) and len(_shape(x)) > 1 for x in sources(node))
            if weights or _has_kernel(node) or (predicts and node in records.varying and _is_returned(node)):
                of_data = cause.node not in records.weighted and not in_module(cause.node) and not origin(cause.node).pinned
                raise refusal(cause.node, f"{cause}. Move mixup and similar augmentations to the collate_fn") if of_data else cause.refusal()


def _shape(node: Node) -> list[int]:
    """Return the lengths above 1 in a batch of one."""
    return [n for length in getattr(node.meta.get("val"), "shape", ()) if (n := at(length, 1)) > 1]


def _has_kernel(node: Node) -> bool:
    return draws(node) or any(part in name_of(node.target) for part in _KERNELS)


def _is_layer(node: Node, records: Records) -> bool:
    if _has_kernel(node) or name_of(node.target) in ("linear", "embedding"):
        return True
    shapes = {source: _shape(source) for source in sources(node) if source not in records}
    return any(shape if x in records.weighted else len(shape) > 1 and prod(shape) > _MAX_CONSTANT for x, shape in shapes.items())


def _is_returned(node: Node) -> bool:
    return in_module(node) and any(user.op != "output" and sources(user) and not in_module(user) for user in node.users)


def _is_prediction(node: Node) -> bool:
    return _is_returned(node) or (in_module(node) and any(".activation." in kind for _, kind in submodules(node)))
