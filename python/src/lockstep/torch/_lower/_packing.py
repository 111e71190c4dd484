"""Rewrites a graph of layers so that it spends no time on padding.

Dense layers over the positions of a sequence read it packed. So do the layers behind them that keep the positions apart,
and self-attention. Any other layer gets the sequence unpacked, with zeros as padding. That is right only if the loss
does not depend on what is computed at padded positions, which the comparison decides.
"""

from collections.abc import Mapping, Sequence

from lockstep.torch._lower._graph import Layer, Shape

_ELEMENTWISE = (
    "add subtract multiply divide maximum minimum greater equal where exp log sqrt abs sin cos erf floor pow clip "
    "stop_gradient relu leaky_relu elu gelu gelu_tanh silu sigmoid tanh softplus hard_sigmoid hard_swish dropout"
)
_ALONG_LAST_AXIS = ("dense", "layer_norm", "rms_norm", "softmax", "log_softmax", "gather")
_ALONG_AN_AXIS = ("reduce", "slice", "concat")


def pack(layers: Sequence[Layer], lengths: Mapping[int, str], *, ignores: bool, embeddings: bool) -> Layer:
    """Change layers, which are in the order of computation, and return what replaces the last.

    lengths names the input with the lengths for each number of positions. ignores says that the loss leaves out the padding
    itself, and with it the work of a wide dense layer that it reads directly. embeddings packs a transformer from those on.
    """
    packer = _Packer(lengths)
    last = layers[-1].unshaped
    early = embeddings and any(layer.kind == "dot_product_attention" for layer in layers)
    for layer in layers:
        packer.visit(layer, keep=ignores and layer is last and layer.kind == "dense")
        if early and layer.kind == "embedding" and layer.shape[0] in lengths:
            packer.begin(layer)
    return packer.fixed(layers[-1])


class _Packer:
    def __init__(self, lengths: Mapping[int, str]) -> None:
        self._lengths = {steps: Layer("input", [], [steps], name=name, longest=steps) for steps, name in lengths.items()}
        self._twins: dict[Layer, Layer] = {}  # replaces a layer; it has the same elements, in a shape (positions, …)
        self._copies: dict[tuple[str, Layer, int], Layer] = {}

    def begin(self, layer: Layer) -> None:
        """Let the layers behind this one read it packed."""
        self._twins[layer] = self._copy("pack", layer, layer.shape)

    def visit(self, layer: Layer, *, keep: bool) -> None:
        steps = next((self._twins[x].shape[0] for x in layer.inputs if x in self._twins), 0)
        if layer.kind in ("dense", "dot_product_attention") and len(layer.shape) == 2 and layer.shape[0] in self._lengths:
            steps = layer.shape[0]
        if layer.kind == "sequence_pool" and steps == layer.inputs[0].shape[0]:
            layer.inputs = [self._packed(x, x.shape) for x in layer.inputs]
        elif steps and not keep and (twin := self._twin(layer, steps)):
            self._twins[layer] = twin
        else:
            layer.inputs = [self.fixed(x) for x in layer.inputs]

    def fixed(self, layer: Layer) -> Layer:
        twin = self._twins.get(layer)
        if twin and twin.kind == "pack":
            return twin.inputs[1].reshaped(layer.shape)
        return self._copy("unpack", twin, twin.shape).reshaped(layer.shape) if twin else layer

    def _packed(self, layer: Layer, shape: Shape) -> Layer:
        twin = self._twins.get(layer)
        return (twin if twin and twin.shape[0] == shape[0] else self._copy("pack", self.fixed(layer), shape)).reshaped(shape)

    def _copy(self, kind: str, layer: Layer, shape: Shape) -> Layer:
        key = kind, layer.unshaped, shape[0]
        return self._copies.setdefault(key, Layer(kind, [self._lengths[shape[0]], layer.reshaped(shape)], shape))

    def _twin(self, layer: Layer, steps: int) -> Layer | None:
        """Return a layer that computes the same for the real positions, if there is one."""
        kind, fields, rows, elementwise = layer.kind, dict(layer.fields), layer.shape[0], layer.kind in _ELEMENTWISE.split()
        if kind == "reshape":
            return self._twins[layer.inputs[0]]
        if kind == "dot_product_attention":
            count = len(layer.inputs) - bool(fields.get("mask"))
            if any(x.shape[0] != steps for x in layer.inputs[:count]):
                return None
            inputs = [self._packed(x, x.shape) if i < count else self.fixed(x) for i, x in enumerate(layer.inputs)]
            return Layer(kind, inputs, layer.shape, **fields)
        if elementwise and all(x.size == layer.size for x in layer.inputs):
            shape = steps, layer.size // steps
            return Layer(kind, [self._packed(x, shape) for x in layer.inputs], shape, **fields)
        apart = elementwise or kind in _ALONG_LAST_AXIS or (kind in _ALONG_AN_AXIS and fields["axis"] > 0)
        if not apart or rows % steps or len(layer.shape) < 2 or any(len(x.shape) != len(layer.shape) for x in layer.inputs):
            return None
        first = [steps] if rows == steps else [steps, rows // steps]
        if kind in _ALONG_AN_AXIS:
            fields["axis"] += len(first) - 1
        inputs = [self._packed(self._expanded(x, rows), [*first, *x.shape[1:]]) for x in layer.inputs]
        return Layer(kind, inputs, [*first, *layer.shape[1:]], layer.tensors, **fields)

    def _expanded(self, layer: Layer, rows: int) -> Layer:
        shape = [rows, *layer.shape[1:]]
        return layer if layer.shape[0] == rows else Layer("expand", [self.fixed(layer)], shape, shape=shape)
