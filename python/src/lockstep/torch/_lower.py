"""Runs a captured graph on one traced record, which gives the layers of the model and of the loss."""

import operator
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import torch
from torch import Tensor
from torch.export import ExportedProgram
from torch.export.graph_signature import OutputKind
from torch.fx import Node, map_arg
from torch.utils._pytree import tree_leaves, tree_map, tree_map_only

from lockstep._errors import InvalidJob
from lockstep.torch import _loss
from lockstep.torch._batch import MIXES, Records, Symbolic, at
from lockstep.torch._capture import DEPENDS_ON_DATA, Step, origin, refusal
from lockstep.torch._data import Arrays
from lockstep.torch._graph import Layer, Traced, Unsupported, of_weight, stored, traced
from lockstep.torch._loss import BuiltIn, Total
from lockstep.torch._operators import Lowering, name_of
from lockstep.torch._sequences import recurrent
from lockstep.torch._weights import Weight


@dataclass
class Composed:
    """A loss of operations: the sum of term over the batch, divided by that of divisor, by the records, or not at all."""

    output: Layer
    term: Layer
    divisor: Layer | None
    summed: bool


def lower(program: ExportedProgram, step: Step, weights: Mapping[int, Weight], data: Arrays) -> BuiltIn | Composed:
    """Return the loss, from which all layers can be reached. weights are found by the id of their tensor."""
    _check_mutations(program)
    result = program.graph.output_node().args[0][-1]
    nodes = _ancestors(program, result)
    inputs = [node for node in program.graph.find_nodes(op="placeholder") if node.name in program.graph_signature.user_inputs]
    end = max((i for i, node in enumerate(nodes) if origin(node).in_module), default=-1) + 1
    with torch.inference_mode(), Lowering():
        run = _Run(Records(inputs), data.targets, _stored_values(program, step, weights) | _input_values(inputs, data))
        run.evaluate(nodes[:end])
        read = {source for node in nodes[end:] for source in node.all_input_nodes} | {result}
        output = run.cut([node for node in run.values if node in read and node is not inputs[-1]])
        run.evaluate(nodes[end:])
        loss = run.values[result]
        if not isinstance(loss, Total) or loss.term.numel() != 1:
            raise InvalidJob("the loss must return one number, a mean or a sum over the batch")
        if loss.power not in (0, 1) or (loss.power and loss.divisor is not None):
            raise refusal(
                loss.origin, "must give a mean or a sum over the batch, but the loss scales it by the size of the batch"
            )
        divisor = None if loss.divisor is None else stored(loss.divisor, [1])
        return loss.built_in or Composed(output, stored(loss.term, [1]), divisor, loss.power == 1)


def _ancestors(program: ExportedProgram, result: Node) -> list[Node]:
    needed = {result}
    for node in reversed(program.graph.nodes):
        needed.update(node.all_input_nodes if node in needed else ())
    return [node for node in program.graph.nodes if node in needed and node.op == "call_function"]


def _check_mutations(program: ExportedProgram) -> None:
    for spec, node in zip(program.graph_signature.output_specs, program.graph.output_node().args[0], strict=True):
        if spec.kind in (OutputKind.BUFFER_MUTATION, OutputKind.PARAMETER_MUTATION):
            node = node.args[0] if node.target is operator.getitem else node
            if "batch_norm" not in name_of(node.target) and not spec.target.endswith("num_batches_tracked"):
                raise refusal(
                    node, f"changes {spec.target.removeprefix('module.')} in the forward pass, which only batch norm may do"
                )


def _stored_values(program: ExportedProgram, step: Step, weights: Mapping[int, Weight]) -> dict[Node, Any]:
    """Return the values of the parameters, buffers and constants. Only those that are among the weights are traced."""
    tensors = (
        dict(program.constants)
        | dict(step.named_parameters(remove_duplicate=False))
        | dict(step.named_buffers(remove_duplicate=False))
    )
    by_id = {key: of_weight(weight) for key, weight in weights.items()}
    specs = zip(program.graph.find_nodes(op="placeholder"), program.graph_signature.input_specs, strict=True)
    return {node: by_id.get(id(tensors[spec.target]), tensors[spec.target].detach()) for node, spec in specs if spec.target}


def _input_values(inputs: Sequence[Node], data: Arrays) -> dict[Node, Any]:
    values = {}
    for node, name, example in zip(inputs, data.files, data.first, strict=True):
        shape = list(example.shape[1:])
        layer = Layer("target" if node is inputs[-1] else "input", [], shape, name=name, shape=shape)
        values[node] = Traced(layer, [1, *shape], example.dtype)
    return values


@dataclass
class _Run:
    records: Records
    targets: set[int]
    values: dict[Node, Any]

    def evaluate(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            try:
                self.values[node] = self._value(node)
            except Unsupported as reason:
                raise refusal(node, reason) from None
            except InvalidJob:
                raise
            except (RuntimeError, TypeError, ValueError, IndexError, AssertionError, AttributeError) as error:
                raise refusal(node, f"is not supported with these arguments ({str(error).strip()[:200]})") from error

    def _value(self, node: Node) -> Any:
        if isinstance(node.target, torch._ops.HigherOrderOperator):
            raise Unsupported(
                DEPENDS_ON_DATA if name_of(node.target) in ("cond", "while_loop") else "has no counterpart in lockstep"
            )
        like = node.meta.get("val")
        if any(isinstance(x, Total) for x in map(self.values.get, node.all_input_nodes)) and isinstance(like, Tensor):
            if any(source in self.records for source in node.all_input_nodes):
                raise refusal(next(x.origin for x in map(self.values.get, node.all_input_nodes) if isinstance(x, Total)), MIXES)
            return _loss.combine(node, *map_arg((node.args, dict(node.kwargs)), self.values.get))
        reduces = self.records.visit(node)
        if isinstance(like, int | float | Symbolic):
            return at(like, 1)
        args, options = map_arg((node.args, dict(node.kwargs)), self.values.get)
        if reduces:
            return _loss.total(node, args, options, self.targets)
        if name_of(node.target) == "lstm":
            return recurrent("lstm", *args, cells=any(user.args[1] == 2 and user.users for user in node.users))
        value = node.target(*args, **options)
        if origin(node).detached:
            value = tree_map_only(Traced, lambda x: x.detach() if x.layer.differentiable else x, value)
        if value is None:
            raise refusal(node.args[0], f"is supported only without its result {node.args[1]}")
        # With one record, squeeze would also remove the axis of the batch.
        return (
            value.reshape([at(length, 1) for length in like.shape])
            if isinstance(like, Tensor) and like.dim() != value.dim()
            else value
        )

    def cut(self, nodes: Sequence[Node]) -> Layer:
        """Join the values that the loss reads into the output of the model, and let the loss read them from there."""
        fields = {node: [v.term, v.divisor] if isinstance(v := self.values[node], Total) else v for node in nodes}
        parts = [x for x in tree_leaves(list(fields.values())) if isinstance(x, Traced)]
        if not any(x.layer.differentiable for x in parts):
            raise InvalidJob("the loss depends on no parameter that the optimizer trains")
        output = (
            stored(parts[0], _without_batch(parts[0].shape))
            if len(parts) == 1
            else stored(torch.cat([x.float().flatten() for x in parts]))
        )
        source = Layer("output", [], output.shape, source=output)
        source.differentiable = True
        pieces = iter(Traced(source, [source.size]).split([x.numel() for x in parts]))

        def moved(x: Any) -> Any:
            if not isinstance(x, Traced):
                return x
            piece = traced(next(pieces).view(x.shape)).retyped(x.dtype)
            return piece if x.layer.differentiable else piece.detach()

        for node, value in fields.items():
            old, new = self.values[node], tree_map(moved, value)
            self.values[node] = replace(old, term=new[0], divisor=new[1]) if isinstance(old, Total) else new
        return output


def _without_batch(shape: Sequence[int]) -> Sequence[int]:
    return shape[1:] if len(shape) > 1 and shape[0] == 1 else shape
