"""Lowers a loss that is any function of the whole batch.

The operators that mix records, and all after them, are the tail. Each record gives the tail some features, which the workers
gather: its terms of sums, and the values that the tail reads otherwise. If there are only sums, one list of layers serves all
batches. Otherwise the tail is lowered for each size, at which its labels, masks and indices are constants.
"""

from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor
from torch.fx import Node

from lockstep._errors import InvalidJob
from lockstep.torch._capture._batch import Records, Sizes, degree, is_size, sources
from lockstep.torch._capture._export import origin
from lockstep.torch._capture._fixed import batch_axes
from lockstep.torch._capture._split import needed
from lockstep.torch._lower._evaluate import Values, blaming, joined, received, value_of
from lockstep.torch._lower._graph import Layer, Traced, stored
from lockstep.torch._lower._loss import Total
from lockstep.torch._lower._operators import name_of
from lockstep.torch._remedies import drop_last

_ANY_SIZE = 0


@dataclass
class Whole:
    """A loss of the whole batch. losses read the features of its records, by their number."""

    output: Layer
    features: Layer
    losses: dict[int, Layer]


class Tail:
    """The nodes that need the whole batch. leaves are those that they read."""

    def __init__(self, result: Node, records: Records) -> None:
        self._result, self._records = result, records
        inner = (records.mixed.keys() | records.sized) - records.sums
        nodes = needed([result], set(result.graph.nodes) - inner)
        self._nodes = [node for node in nodes if node in inner]
        self.leaves = [node for node in nodes if node not in inner]

    def lower(self, output: Layer, values: Values, sizes: Sizes) -> Whole:
        """values has the leaves for one record."""
        parts = {node: self._features(node, values[node]) for node in self.leaves}
        flat = [x for node in self.leaves for x in parts[node]]
        features = joined(flat)
        features, losses = features.reshaped([features.size]), {}
        for size in self._sizes(sizes):
            pieces = iter(received(features, flat, *([size] if size else [])))
            count = size or Traced(Layer("records", [], [1]), [])
            known = {node: self._leaf(node, values[node], [next(pieces) for _ in parts[node]], count) for node in self.leaves}
            try:
                losses[size] = self._loss(known, count)
            except InvalidJob:
                if size == _ANY_SIZE or size in sizes.train:  # evaluations leave out the others
                    raise
        return Whole(output, features, losses)

    def _sizes(self, sizes: Sizes) -> list[int]:
        if any(origin(node).pinned for node in self._nodes):
            return list(sizes.train[:1])
        sized = [(node, x) for node in self._nodes for x in sources(node) if x in self._records.sized]
        scales = all(is_size(x) and name_of(node.target) in ("mul", "div") and degree(x.meta["val"]) is not None for node, x in sized)
        if scales and not any(node in self._records for node in self.leaves):
            return [_ANY_SIZE]
        return sorted({*sizes.train, *sizes.other} - {0}, reverse=True)

    def _features(self, node: Node, value: Any) -> list[Tensor]:
        if isinstance(value, Total):
            return [value.term] if value.divisor is None else [value.term, value.divisor]
        return [value] if node in self._records or isinstance(value, Traced) else []

    def _leaf(self, node: Node, value: Any, features: list[Tensor], count: int | Tensor) -> Any:
        """Return a leaf for the batch. Its features have a row for each record if count is a number, and are sums otherwise."""
        if not features:
            return value
        if node in self._records:
            return self._in_batch(node, features[0])
        if not isinstance(value, Total):  # the same in all records, as a temperature
            return features[0][0] if isinstance(count, int) else (features[0].float() / count).to(value.dtype)
        term, *divisors = [x.sum(0) for x in features] if isinstance(count, int) else features
        if divisors:  # if all targets are ignored, the gradient is 0, as in PyTorch
            return term / torch.where(divisors[0] == 0, 1.0, divisors[0])
        return term if value.power else term / count

    def _in_batch(self, node: Node, rows: Tensor) -> Tensor:
        """Merge the first axis into the axis of the batch, which may list the records several times, as after cat."""
        axis = batch_axes(node.meta["val"])[0]
        run = 1 if rows.shape[axis + 1] == 1 else self._records.run(node)
        if not run:
            raise next(self._records.mixed[user] for user in node.users if user in self._records.mixed).refusal()
        return rows.unflatten(axis + 1, [-1, run]).movedim(0, axis + 1).flatten(axis, axis + 2)

    def _loss(self, values: Values, count: int | Tensor) -> Layer:
        for node in self._nodes:
            with blaming(node):
                values[node] = value_of(node, values, count if isinstance(count, int) else 1)
                if is_size(node) and not isinstance(count, int):
                    values[node] = count ** degree(node.meta["val"]) * values[node]
        if not isinstance(loss := values[self._result], Traced) or not loss.layer.differentiable:
            raise InvalidJob(
                "the loss of a batch depends on no parameter that the optimizer trains; if this happens because the last batch "
                f"is too small, {drop_last()}"
            )
        return stored(loss, [1])
