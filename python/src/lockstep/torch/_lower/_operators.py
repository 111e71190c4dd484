"""The table of operators. One that it lacks, or whose rule returns NotImplemented, is decomposed by PyTorch."""

from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._lower._graph import MAX_INDEX, Traced, Unsupported
from lockstep.torch._lower.rules import _elementwise, _formulas, _layers, _moves, _noise, _sequences
from lockstep.torch._private import (
    OpOverload,
    TorchDispatchMode,
    declared_arguments,
    decomposition,
    tree_leaves,
    tree_map,
    tree_map_only,
)

Rule = Callable[..., Any]  # of the operator and its arguments

_VIEWS = "permute transpose t select slice expand squeeze unsqueeze split split_with_sizes unsafe_split unbind unfold diagonal"
_MOVES = "flip im2col reflection_pad1d reflection_pad2d reflection_pad3d replication_pad1d replication_pad2d replication_pad3d"
_NEAREST = "upsample_nearest1d upsample_nearest2d upsample_nearest3d _upsample_nearest_exact1d _upsample_nearest_exact2d"
_LINEAR = (
    "upsample_linear1d upsample_bilinear2d upsample_bicubic2d upsample_trilinear3d _upsample_bilinear2d_aa _upsample_bicubic2d_aa"
)
_CREATORS = "zeros_like ones_like full_like empty_like new_zeros new_ones new_full new_empty new_empty_strided"


def _on_meta(operator: OpOverload, *args: Any, **options: Any) -> Any:
    """Return tensors with the shapes and types of an operator's results."""
    args = tree_map_only(Tensor, lambda x: torch.empty(x.shape, dtype=x.dtype, device="meta"), args)
    places = any(argument.name == "device" for argument in declared_arguments(operator))
    return operator(*args, **(options | {"device": torch.device("meta")} if places else options))


def _conformed(rule: Callable[..., Any]) -> Rule:
    """Give the results of a rule the shapes and types that the operator has."""

    def conform(x: Tensor, like: Tensor) -> Tensor:
        x = x.retyped(like.dtype) if isinstance(x, Traced) else x.to(like.dtype)
        return x if x.shape == like.shape else x.reshape(like.shape)

    def conformed(operator: OpOverload, *args: Any, **options: Any) -> Any:
        result = rule(*args, **options)
        if result is NotImplemented:
            return result
        result = tree_map(conform, result, _on_meta(operator, *args, **options))
        return _without_overflow(result) if name_of(operator) in ("add", "sub", "rsub", "neg", "mul", "pow") else result

    return conformed


def _without_overflow(x: Tensor) -> Tensor:
    if x.dtype in (torch.uint8, torch.int8, torch.int16):
        raise Unsupported(
            f"is not supported for {x.dtype}, because that type wraps around on overflow, and lockstep computes in float32; "
            "call float() on the tensor first"
        )
    return x if x.is_floating_point() or x.dtype == torch.bool else _elementwise.defined_if(x.abs() < MAX_INDEX, x)


def _plain(rule: Callable[..., Any]) -> Rule:
    return lambda _, *args, **options: rule(*args, **options)


RULES: dict[str, Rule] = {
    **{name: _conformed(rule) for module in (_elementwise, _formulas, _noise) for name, rule in module.RULES.items()},
    **{name: _plain(rule) for module in (_moves, _layers, _sequences) for name, rule in module.RULES.items()},
    **dict.fromkeys(_VIEWS.split(), _moves.view),
    **dict.fromkeys(_MOVES.split(), _moves.move),
    **dict.fromkeys(_NEAREST.split(), _moves.upsample),
    **dict.fromkeys(_LINEAR.split(), _moves.interpolate),
    **dict.fromkeys(_CREATORS.split(), _moves.create),
    "pad": lambda op, x, pads, mode="constant", *_: _moves.move(op, x, pads, mode) if mode != "constant" else NotImplemented,
    "native_dropout": _plain(lambda *args: (_noise.dropout(*args), None)),
}


def name_of(operator: object) -> str:
    """Return the name of an operator, without its namespace and its overload."""
    return operator.overloadpacket.__name__ if isinstance(operator, OpOverload) else getattr(operator, "__name__", str(operator))


def is_random(operator: object) -> bool:
    return torch.Tag.nondeterministic_seeded in getattr(operator, "tags", ())


class Lowering(TorchDispatchMode):
    """Turns operators on traced tensors into layers, and computes all others. It needs torch.inference_mode."""

    def __init__(self) -> None:
        super().__init__()
        self._decomposing: list[OpOverload] = []

    def __torch_dispatch__(
        self, operator: OpOverload, _: object, args: tuple[Any, ...] = (), options: dict[str, Any] | None = None
    ) -> Any:
        options = options or {}
        tensors = [x for x in tree_leaves((args, options)) if isinstance(x, Tensor)]
        on_meta = any(x.is_meta for x in tensors) or str(options.get("device")) == "meta"
        if not any(isinstance(x, Traced) for x in tensors) and (on_meta or not is_random(operator)):
            result = operator(*args, **options)
            return result.zero_() if "empty" in name_of(operator) else result
        with self:
            return self._lower(operator, args, options)

    def _lower(self, operator: OpOverload, args: tuple[Any, ...], options: dict[str, Any]) -> Any:
        name = name_of(operator)
        if operator.namespace == "aten" and name.endswith("_") and not name.endswith("__"):
            return self._in_place(name, args, options)
        rule = RULES.get(name) if operator.namespace == "aten" else None
        if rule and (result := rule(operator, *args, **options)) is not NotImplemented:
            return result
        if operator in self._decomposing:
            raise Unsupported("is not supported by lockstep")
        self._decomposing.append(operator)
        try:
            result = operator.decompose(*args, **options)
            if result is NotImplemented and (definition := decomposition(operator)):
                result = definition(*args, **options)
        finally:
            self._decomposing.pop()
        if result is NotImplemented:
            raise Unsupported(
                f"needs {operator.overloadpacket}, which is not supported by lockstep"
                if self._decomposing
                else "is not supported by lockstep"
            )
        return result

    @staticmethod
    def _in_place(name: str, args: tuple[Any, ...], options: dict[str, Any]) -> Traced:
        """Overwrite an intermediate result of a decomposition. The captured graph itself has no such operators."""
        x, new = args[0], getattr(torch.ops.aten, name[:-1])(*args, **options)
        if not isinstance(x, Traced) or not isinstance(new, Traced) or new.shape != x.shape:
            raise Unsupported("is not supported by lockstep")
        x.layer, x.strides, x.offset = new.layer, new.strides, new.offset
        return x
