"""Replaces calls of PyTorch in the user's code by equivalent ones."""

from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional

from lockstep.torch._capture._fixed import batch_axes
from lockstep.torch._private import free_unbacked_symbols

_UNIFORM = "_lockstep_uniform"  # marks a single number of torch.rand


def on_cpu(
    function: Callable[..., Any], args: tuple[Any, ...], options: dict[str, Any]
) -> tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]:
    """Return a call without its move to another device."""
    if function in (Tensor.cuda, Tensor.pin_memory):
        return Tensor.cpu, args[:1], {}
    if function is Tensor.to and len(args) > 1 and isinstance(args[1], str | int | torch.device):
        args = (args[0], "cpu", *args[2:])
    return function, args, options if str(options.get("device")) in ("None", "meta") else options | {"device": "cpu"}


def exportable(function: Callable[..., Any], args: tuple[Any, ...], options: dict[str, Any]) -> Any:
    """Call a function, or an equivalent where torch.export cannot follow it."""
    if function == Tensor.data.__get__:
        return args[0].detach()
    if function is Tensor.type_as and len(args) == 2 and not batch_axes(args[0]) and batch_axes(args[1]):
        return args[0].to(args[1].dtype)  # else the result would seem to depend on all records
    if function is torch.rand:
        result = function(*args, **options)
        if not result.dim():
            setattr(result, _UNIFORM, True)
        return result
    if function in (Tensor.lt, Tensor.__lt__) and hasattr(args[0], _UNIFORM) and isinstance(args[1], int | float) and args[1] <= 0:
        return False  # LayerDrop that is turned off
    if function is torch.lstm:  # PyTorch 2.12 traces the last states as (layers, 1, records, units)
        output, *states = function(*args, **options)
        return output, *(x.flatten(0, -3) if x.dim() == 4 else x for x in states)
    if function is functional.embedding_bag and args[0].dim() == 2 and options["mode"] != "max":
        return _of_padded_bags(args[0], args[1], options)
    classifies = function in (functional.cross_entropy, functional.nll_loss) and args[0].dim() == 2 and args[1].dim() == 1
    if classifies and free_unbacked_symbols(args[0]) and options["weight"] is None and not options.get("label_smoothing"):
        return _of_unknown_classes(args[0].log_softmax(1) if function is functional.cross_entropy else args[0], args[1], options)
    unreduced = options.get("reduction") == "none" or options.get("reduce") is False
    if classifies and unreduced:
        return function(args[0][..., None], args[1][..., None], **options)[..., 0]  # else the graph has the shape of a scalar
    if function is Tensor.fill_diagonal_ and len(args) == 2 == args[0].dim() and batch_axes(args[0]):
        return args[0].masked_fill_(torch.eye(*args[0].shape, dtype=torch.bool), args[1])
    if function is Tensor.__getitem__ and isinstance(mask := args[1], Tensor) and mask.dtype == torch.bool and free_unbacked_symbols(args):
        return args[0].flatten(0, mask.dim() - 1).index_select(0, mask.flatten().nonzero()[:, 0])  # compares no unknown lengths
    return function(*args, **options)


def _of_unknown_classes(scores: Tensor, target: Tensor, options: dict[str, Any]) -> Tensor:
    """Compute nll_loss, which itself would ask whether scores that a mask has selected are empty."""
    counts = target != options["ignore_index"]
    each = torch.where(counts, -scores.gather(1, (target * counts)[:, None])[:, 0], 0.0)
    return {"none": each, "sum": each.sum(), "mean": each.sum() / counts.sum()}[options["reduction"]]


def _of_padded_bags(ids: Tensor, table: Tensor, options: dict[str, Any]) -> Tensor:
    """Compute embedding_bag for a row of ids in each record. PyTorch would join the rows of all records into one list."""
    rows = functional.embedding(ids, table, **{name: options[name] for name in ("max_norm", "norm_type", "scale_grad_by_freq")})
    padding = options["padding_idx"]
    counts = (ids != (-1 if padding is None else padding % len(table))).float()
    weights = counts if options["per_sample_weights"] is None else counts * options["per_sample_weights"]
    total = (rows * weights[..., None]).sum(1)
    return total if options["mode"] == "sum" else total / counts.sum(1, keepdim=True).clamp(min=1)
