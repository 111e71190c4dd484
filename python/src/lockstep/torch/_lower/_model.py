"""Runs a captured graph on one traced record, which gives the layers of the model and of the loss."""

import operator
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

import torch
from torch import Tensor
from torch.export import ExportedProgram
from torch.export.graph_signature import OutputKind
from torch.fx import Node
from torch.nn import functional

from lockstep._errors import InvalidJob
from lockstep.torch._accumulation import Accumulation
from lockstep.torch._capture._batch import Records, SingleRecord, Sizes, arguments, is_size, sources
from lockstep.torch._capture._export import FunctionStep, Step, origin, refusal
from lockstep.torch._capture._split import check_mixing, model_nodes, needed
from lockstep.torch._feed._arrays import IGNORED, Arrays
from lockstep.torch._lower import _loss
from lockstep.torch._lower._evaluate import Values, as_called, blaming, joined, operands, received, value_of
from lockstep.torch._lower._graph import Layer, Traced, of_weight, ordered, stored
from lockstep.torch._lower._interpret import compute, is_computable
from lockstep.torch._lower._loss import BuiltIn, NotLinear, Total
from lockstep.torch._lower._operators import Lowering, name_of
from lockstep.torch._lower._packing import pack
from lockstep.torch._lower._whole import Tail, Whole
from lockstep.torch._lower.fusion._rewrite import fuse
from lockstep.torch._private import tree_leaves, tree_map_only
from lockstep.torch._weights import Weight


@dataclass
class Composed:
    """A loss of operations: the sum of term over the batch, divided by that of divisor, by the records, or not at all."""

    output: Layer
    term: Layer
    divisor: Layer | None
    summed: bool


@dataclass
class Lowered:
    """A loss, from which all layers can be reached, and the arrays that make up its target."""

    loss: BuiltIn | Composed | Whole
    targets: list[str]
    is_mean: bool = False  # the loss is the unweighted mean of one term for each record
    weigh: Callable[[Tensor], Tensor] | None = None  # returns the last columns of an update's target from its other columns


def lower(
    program: ExportedProgram, step: Step, weights: Mapping[int, Weight], data: Arrays, sizes: Sizes, lengths: Mapping[int, str], *, fused: bool
) -> Lowered:
    """weights are found by the id of their tensor. lengths are as in _packing.pack.

    Without fused, the layers are those that release 0.7 wrote.
    """
    lowered = _traced(program, step, weights, data, sizes, fused)
    loss = lowered.loss
    if fused:
        loss.output = fuse(loss.output)
    if lengths:
        ignores = isinstance(loss, BuiltIn) and "ignore" in loss.data
        loss.output = pack(ordered([loss.output]), lengths, ignores=ignores, embeddings=fused)
    return lowered


def _traced(program: ExportedProgram, step: Step, weights: Mapping[int, Weight], data: Arrays, sizes: Sizes, fused: bool) -> Lowered:
    _check_mutations(program)
    result = program.graph.output_node().args[0][-1]
    nodes = _ancestors(program, result)
    inputs = [node for node in program.graph.find_nodes(op="placeholder") if node.name in program.graph_signature.user_inputs]
    with torch.inference_mode():  # in which their views are made
        values = _stored_values(program, step, weights)
    records = (SingleRecord if step.singly else Records)(inputs, [node for node, x in values.items() if isinstance(x, Traced)], nodes)
    check_mixing(nodes, records)
    if result not in (records if step.singly else records.mixed):
        raise InvalidJob("the loss must return one number that depends on the records, such as a mean over the batch")
    with torch.inference_mode(), Lowering():
        if step.singly:
            run = _Run(records, data, values)
            output = run.split(nodes, [result])
            return Lowered(_linear(output, Total(run.values[result], 0), fused), run.targets, is_mean=True)
        with suppress(NotLinear):
            if all(cause.node in records.sums for cause in records.mixed.values()):
                run = _Run(records, data, dict(values), weight_columns=len(records.sums) if step.accumulation else 0)
                output = run.split(nodes, [result]) if isinstance(step, FunctionStep) else run.module_then_loss(nodes)
                total = run.values[result]
                loss = _linear(output, total, fused)
                if step.accumulation:
                    return _accumulated(output, total, run, step.accumulation)
                return Lowered(loss, run.targets, is_mean=total.power == 0 and total.divisor is None)
        for weight in weights.values():
            weight.calls = 0
        run, tail = _Run(records, data, values), Tail(result, records)
        output = run.split(nodes, tail.leaves)
        return Lowered(tail.lower(output, run.values, sizes), run.targets)


def _linear(output: Layer, loss: Total, fused: bool) -> BuiltIn | Composed:
    if loss.power not in (0, 1) or (loss.power and loss.divisor is not None):
        raise NotLinear
    divisor = None if loss.divisor is None else stored(loss.divisor, [1])
    if loss.built_in and (fused or not loss.built_in.labels):
        return loss.built_in
    return Composed(output, stored(loss.term, [1]), divisor, loss.power == 1)


def _accumulated(output: Layer, loss: Total, run: _Run, accumulation: Accumulation) -> Lowered:
    """Return the loss of an update, which is the weighted sum of its records' terms."""
    term = stored(run.weighted(loss).term, [1])

    def weigh(target: Tensor) -> Tensor:
        padded = functional.pad(target, [0, run.weight_columns])
        columns = [accumulation.weights(compute(divisor, {run.target: padded}).flatten(), is_sum=is_sum) for divisor, is_sum in run.divisors]
        return functional.pad(torch.stack(columns, 1), [0, run.weight_columns - len(columns)])

    return Lowered(Composed(output, term, None, summed=accumulation.is_summed), run.targets, weigh=weigh)


def _ancestors(program: ExportedProgram, result: Node) -> list[Node]:
    """Unlike needed, it includes the tensors of which only a size is read."""
    found = {result}
    for node in reversed(program.graph.nodes):
        found.update(node.all_input_nodes if node in found else ())
    return [node for node in program.graph.nodes if node in found and node.op == "call_function"]


def _check_mutations(program: ExportedProgram) -> None:
    for spec, node in zip(program.graph_signature.output_specs, program.graph.output_node().args[0], strict=True):
        if spec.kind in (OutputKind.BUFFER_MUTATION, OutputKind.PARAMETER_MUTATION):
            node = node.args[0] if node.target is operator.getitem else node
            if "batch_norm" not in name_of(node.target) and not spec.target.endswith("num_batches_tracked"):
                raise refusal(
                    node, f"changes {spec.target.removeprefix('module.')} in the forward pass, which only batch norm may do"
                )


def _stored_values(program: ExportedProgram, step: Step, weights: Mapping[int, Weight]) -> Values:
    """Return the values of the parameters, buffers and constants. Only those that are among the weights are traced."""
    tensors = (
        dict(program.constants)
        | dict(step.named_parameters(remove_duplicate=False))
        | dict(step.named_buffers(remove_duplicate=False))
    )
    by_id = {key: of_weight(weight) for key, weight in weights.items()}
    specs = zip(program.graph.find_nodes(op="placeholder"), program.graph_signature.input_specs, strict=True)
    return {node: by_id.get(id(tensors[spec.target]), tensors[spec.target].detach()) for node, spec in specs if spec.target}


class _Run:
    """The values of nodes for one record: first as layers of the model, and then of the loss.

    For an accumulation, the target has further columns for the weights of the record: at most one for each reduction.
    """

    target: Layer

    def __init__(self, records: Records, data: Arrays, values: Values, *, weight_columns: int = 0) -> None:
        self._records, self._data, self.values = records, data, values
        self.weight_columns = weight_columns
        self.divisors: list[tuple[Layer, bool]] = []  # for each column in use, what computes its divisors, and whether it is of a sum
        self._names = dict(zip(records.inputs, data.files, strict=True))
        self.targets: list[str] = []
        for (node, name), example in zip(self._names.items(), data.first, strict=True):
            shape = list(example.shape[1:])
            values[node] = Traced(Layer("input", [], shape, name=name, shape=shape), [1, *shape], example.dtype)

    def module_then_loss(self, nodes: Sequence[Node]) -> Layer:
        """Compute all nodes, with the module as the model and the last input as the target. Return the output."""
        end, target = max((i for i, node in enumerate(nodes) if origin(node).in_module), default=-1) + 1, self._records.inputs[-1]
        self._read_as_target([target])
        self._evaluate(nodes[:end])
        read = {source for node in nodes[end:] for source in node.all_input_nodes} | {nodes[-1]}
        output = self._cut([node for node in self.values if node in read and node is not target])
        self._evaluate(nodes[end:])
        return output

    def split(self, nodes: Sequence[Node], results: Sequence[Node]) -> Layer:
        """Compute some of the nodes, with the model and the target that they need. Return the output."""
        model, inputs = model_nodes(nodes, self._records), self._records.inputs
        loss = needed(results, model)
        outputs = [node for node in loss if node in model]
        self._evaluate(needed(outputs))
        # Predictions begin with what is trained, before a teacher's outputs, noise and parameters.
        output = self._cut(sorted(outputs, key=lambda node: (node not in self._records, node not in self._records.weighted)))
        # A job needs a target, and warns of a constant one.
        smallest = min(inputs, key=lambda x: (len(self._data.integers.get(self._names[x], ())) == 1, self.values[x].numel()))
        self._read_as_target([node for node in inputs if node in loss] or [smallest])
        self._evaluate([node for node in loss if node not in model])
        return output

    def weighted(self, total: Total) -> Total:
        """Return the sum of a total over the batches of an update. It takes the next column of weights."""
        if total.is_weighted and total.power == 1:
            return total

        divisor = stored(torch.ones(1) if total.divisor is None else total.divisor, [1])
        is_mean_or_sum = total.power == 0 or (total.power == 1 and total.divisor is None)
        if total.is_weighted or not is_mean_or_sum or len(self.divisors) == self.weight_columns:
            raise NotLinear
        if not all(layer is self.target or is_computable(layer) for layer in ordered([divisor])):
            raise NotLinear

        weight = Traced(self.target, [], offset=self.target.size - self.weight_columns + len(self.divisors))
        self.divisors.append((divisor, total.power == 1))
        return Total(total.term * weight, 1, is_weighted=True)

    def _read_as_target(self, inputs: Sequence[Node]) -> None:
        self.targets, parts = [self._names[node] for node in inputs], [self.values[node] for node in inputs]
        columns = sum(x.numel() for x in parts) + self.weight_columns
        shape = list(parts[0].shape[1:]) if len(parts) == 1 and not self.weight_columns else [columns]
        self.target, offset = Layer("target", [], shape, shape=shape), 0
        for node, x in zip(inputs, parts, strict=True):
            self.values[node], offset = Traced(self.target, x.shape, x.dtype, offset=offset), offset + x.numel()

    def _evaluate(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            if node.op != "placeholder":
                with blaming(node):
                    self.values[node] = self._total(node) if node in self._records.mixed else value_of(node, self.values, 1)

    def _total(self, node: Node) -> Total:
        if node in self._records.sums:
            classes = set().union(*(self._data.integers.get(name, ()) for name in self.targets))
            if not self._data.complete:  # a later batch may have the label that the script has chosen to ignore
                classes |= {arguments(node).get("ignore_index", IGNORED)} - {IGNORED}
            total = _loss.total(node, *operands(node, self.values), classes)
        elif any(x in self._records or (x in self._records.sized and not is_size(x)) for x in sources(node)):
            raise NotLinear
        else:
            args, options = operands(node, self.values)
            adds_totals = name_of(node.target) in ("add", "sub") and all(isinstance(x, Total) for x in args)
            if self.weight_columns and self.targets and adds_totals and not _loss.alike(*args):  # means with different divisors
                args = tuple(map(self.weighted, args))
            total = _loss.combine(node, args, options)
        return replace(total, term=as_called(node, total.term))

    def _cut(self, nodes: Sequence[Node]) -> Layer:
        """Join the values that the loss reads into the output of the model, and let the loss read them from there."""
        fields = {node: [v.term, v.divisor] if isinstance(v := self.values[node], Total) else v for node in nodes}
        parts = [x for x in tree_leaves(list(fields.values())) if isinstance(x, Traced)]
        if not any(x.layer.differentiable for x in parts):
            raise InvalidJob("the loss depends on no parameter that the optimizer trains")
        output = stored(parts[0], _without_batch(parts[0].shape)) if len(parts) == 1 else joined(parts)
        pieces = iter(received(output, parts))
        for node, value in fields.items():
            old, new = self.values[node], tree_map_only(Traced, lambda _: next(pieces), value)
            self.values[node] = replace(old, term=new[0], divisor=new[1]) if isinstance(old, Total) else new
        return output


def _without_batch(shape: Sequence[int]) -> Sequence[int]:
    return shape[1:] if len(shape) > 1 and shape[0] == 1 else shape
