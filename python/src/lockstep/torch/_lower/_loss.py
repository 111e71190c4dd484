"""Turns the end of a captured graph, which reduces over the batch, into the loss of a job.

The cheapest loss is a sum over records, divided by their number or by another such sum: workers exchange nothing for it. So only
linear operators can follow a reduction here, and one division. _whole has all other losses.
"""

from dataclasses import dataclass, field, replace
from typing import Any, cast

from torch import Tensor
from torch.fx import Node
from torch.nn import functional

from lockstep.torch._capture._batch import MEAN, SUM, arguments, degree, reduction
from lockstep.torch._capture._export import refusal
from lockstep.torch._lower._graph import MAX_INDEX, Layer, Traced, stored, traced
from lockstep.torch._lower._interpret import source_of
from lockstep.torch._lower._operators import name_of
from lockstep.torch._lower.fusion._pointwise import under_softcap
from lockstep.torch._private import tree_leaves

_CLASSIFIERS = {"cross_entropy_loss", "nll_loss", "nll_loss_nd", "nll_loss2d"}
_LINEAR = {
    "neg",
    "sum",
    "mean",
    "view",
    "_unsafe_view",
    "squeeze",
    "unsqueeze",
    "select",
    "slice",
    "clone",
    "alias",
    "to",
    "_to_copy",
    "detach",
}
_NEGLIGIBLE = 1e-4  # added to a count, it only guards against a division by zero

# Operators that lockstep has as a loss, with its metrics.
_BUILT_IN = {
    "mse_loss": ("mse", ["mae", "rmse"]),
    "l1_loss": ("mae", ["rmse"]),
    "binary_cross_entropy_with_logits": ("binary_cross_entropy", []),
}


class NotLinear(Exception):
    """The loss is not a Total."""


@dataclass
class BuiltIn:
    """A loss of lockstep, with the layer that it reads and the fields that it needs in the job's data."""

    loss: dict[str, Any]
    output: Layer
    metrics: list[str]
    data: dict[str, int] = field(default_factory=dict)
    labels: Layer | None = None  # computes the classes from the target, before the job reads them


@dataclass
class Total:
    """The value records**power * sum(term) / sum(divisor), with sums over the batch. No divisor counts as 1 per record."""

    term: Tensor
    power: int
    divisor: Tensor | None = None
    built_in: BuiltIn | None = None
    is_weighted: bool = False  # term has the weights of an accumulation, so its sum is already that of a whole update


def total(node: Node, args: tuple[Any, ...], options: dict[str, Any], targets: set[int]) -> Total:
    """Apply an operator that reduces over the batch. targets are the values of an integer target."""
    name, named = name_of(node.target), arguments(node)
    named |= dict(zip(named, args, strict=False)) | options
    mean = reduction(node) == MEAN
    built_in = (_built_in(name, named, targets) or _with_derived_labels(name, named)) if mean else None
    if name in _CLASSIFIERS and not (y := traced(named["target"])).is_floating_point():
        ignored, weight, classes = named["ignore_index"], named["weight"], named["self"].shape[1]
        if y.layer.kind == "target" and y.is_whole() and (wrong := targets - {ignored, *range(classes)}):
            raise refusal(node, (
                f"got the target {min(wrong)}, but the module outputs scores only for the classes 0 to {classes - 1}"
            ))
        if mean and (weight is not None or y.layer.kind != "target" or ignored in targets):
            counts = (y != ignored) * (1.0 if weight is None else weight[y.masked_fill(y == ignored, 0)])
            return Total(node.target(**named | {"reduction": SUM}), 0, counts.sum(), built_in)
    return Total(node.target(*args, **options), int(not mean), None, built_in)


def _built_in(name: str, named: dict[str, Any], targets: set[int]) -> BuiltIn | None:
    """Return the loss of lockstep that equals an operator, if that compares the whole output with the whole target."""
    x, y = named.get("self"), named.get("target")
    if not (
        isinstance(x, Traced) and isinstance(y, Traced) and x.layer.kind == "output" and y.layer.kind == "target" and y.is_whole()
    ):
        return None
    if not x.permute(x.memory_order()).is_whole():
        return None
    source, shape = x.layer.fields["source"], y.layer.fields["shape"]
    x = Traced(source, x.shape, x.dtype, x.strides, x.offset)
    last = x.layer
    while last.kind in ("reshape", "transpose", "permute"):
        last = last.inputs[0]
    if last.kind in ("softmax", "sigmoid"):  # a loss of lockstep would skip it
        return None
    if name in _BUILT_IN and x.shape == y.shape and named.get("weight") is None and named.get("pos_weight") is None:
        return BuiltIn({_BUILT_IN[name][0]: {}}, stored(x, shape), _BUILT_IN[name][1])
    if name not in _CLASSIFIERS or y.is_floating_point() or x.dim() < 2 or x.shape[1] < 2:
        return None
    classes, weight, smoothing = x.shape[1], named["weight"], named.get("label_smoothing", 0)
    normalized = last.kind == "log_softmax" and last.shape[-1] == classes
    if (name != "cross_entropy_loss" and not normalized) or isinstance(weight, Traced) or (weight is not None and smoothing):
        return None
    fields = ({"label_smoothing": smoothing} if smoothing else {}) | (
        {} if weight is None else {"class_weights": weight.tolist()}
    )
    data = {"classes": classes} | ({"ignore": named["ignore_index"]} if named["ignore_index"] in targets else {})
    return BuiltIn({"cross_entropy": fields}, stored(x.movedim(1, -1), [*shape, classes]), ["accuracy"], data)


def _with_derived_labels(name: str, named: dict[str, Any]) -> BuiltIn | None:
    """Like _built_in, for a cross-entropy over positions whose labels are shifted or masked. It may skip the first or last positions."""
    x, y = named.get("self"), named.get("target")
    if name not in _CLASSIFIERS or not isinstance(x, Traced) or not isinstance(y, Traced) or y.is_floating_point() or y.numel() < 2:
        return None

    classes, ignored = x.shape[1], named["ignore_index"]
    in_rows = x.movedim(1, -1).axes() == [(x.numel(), 1)] and x.offset % classes == x.layer.size % classes == 0
    logits = _logits(x.layer)
    if logits is None or not in_rows or abs(ignored) > MAX_INDEX:
        return None

    positions, skipped = x.layer.size // classes, x.offset // classes
    labels = stored(functional.pad(y.flatten().long(), [skipped, positions - skipped - y.numel()], value=ignored), [positions])
    source = source_of(labels)
    if source is None or source.kind != "target":
        return None

    target = Traced(Layer("target", [], [positions], shape=[positions]), [positions], y.dtype)
    loss = _built_in(name, named | {"self": Traced(logits, [positions, classes]), "target": target}, {ignored})
    return loss and replace(loss, labels=labels)


def _logits(layer: Layer) -> Layer | None:
    """Return a layer of the loss as the output of the model, if it is that output or its soft cap, tanh(z / cap) * cap."""
    if layer.kind == "output":
        return layer
    if not (capped := under_softcap(layer)) or capped.kind != "output":
        return None

    cap = layer.fields["value"]
    z = Traced(capped.fields["source"], capped.shape)
    return Layer("output", [], capped.shape, source=stored((z / cap).tanh() * cap))


def combine(node: Node, args: tuple[Any, ...], options: dict[str, Any]) -> Total:
    """Apply an operator to totals and to values that are the same for all records."""
    name, a, b = name_of(node.target), args[0], cast(Any, args[1] if len(args) > 1 else None)
    first = next(x for x in tree_leaves((args, options)) if isinstance(x, Total))
    if name == "stack" and all(isinstance(x, Total) and alike(x, first) for x in a):
        return replace(first, term=node.target([x.term for x in a], *args[1:]), built_in=None)
    if isinstance(a, Total) and not isinstance(b, Total):
        if name in _LINEAR:
            return replace(
                a, term=node.target(a.term, *args[1:], **options), built_in=a.built_in if name in ("to", "_to_copy") else None
            )
        if _only_guards(node, a, b):
            return a
    if name == "div" and isinstance(a, Total) and isinstance(b, Total) and a.divisor is b.divisor is None and not options:
        if b.term.numel() == 1 and not (traced(b.term).layer.differentiable or a.is_weighted or b.is_weighted):
            return Total(a.term, a.power - b.power, b.term)
    elif (name == "mul" and isinstance(a, Total) != isinstance(b, Total)) or (
        name == "div" and not isinstance(b, Total) and not options
    ):
        other, factor = (node.args[1], b) if a is first else (node.args[0], a)
        power = _degree(other) * (1 if name == "mul" else -1)
        return replace(
            first, term=first.term * factor if name == "mul" else first.term / factor, power=first.power + power, built_in=None
        )
    elif name in ("add", "sub", "rsub") and all(
        alike(x, first) if isinstance(x, Total) else _adds_to(first, x, source) for x, source in zip((a, b), node.args, strict=False)
    ):
        terms = [x.term if isinstance(x, Total) else x if first.divisor is None else x * first.divisor for x in (a, b)]
        return replace(first, term=node.target(*terms, *args[2:], **options), built_in=None)
    raise NotLinear


def _adds_to(total: Total, value: object, argument: object) -> bool:
    return _degree(argument) == 0 and (total.power == 0 or (isinstance(value, int | float) and value == 0))


def alike(a: Total, b: Total) -> bool:
    """Report whether two totals can be added term by term."""
    return a.power == b.power and a.divisor is b.divisor and a.is_weighted == b.is_weighted


def _degree(argument: object) -> int:
    """Return k if an argument is a multiple of records**k."""
    if not isinstance(argument, Node):
        return 0
    if (k := degree(argument.meta["val"])) is None:
        raise NotLinear
    return k


def _only_guards(node: Node, total: Total, bound: object) -> bool:
    """Report whether an operator merely keeps a count from being 0. A job then divides by 1."""
    name = name_of(node.target)
    if (
        total.power != 1
        or total.divisor is not None
        or traced(total.term).layer.differentiable
        or not isinstance(bound, int | float)
    ):
        return False
    if name not in ("clamp", "clamp_min", "add") or len(node.args) != 2:
        return False
    source = node.args[0]
    while source.meta["val"].is_floating_point() and name_of(source.target) in _LINEAR - {"mean"}:
        source = source.args[0]
    return abs(bound) <= _NEGLIGIBLE or (name != "add" and bound <= 1 and not source.meta["val"].is_floating_point())
