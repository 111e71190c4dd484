"""Each case is saved as a job. That compares its loss, gradients and buffers with PyTorch, and raises an error if they differ."""

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils import parametrizations
from torch.utils.checkpoint import checkpoint
from torch.utils.data import TensorDataset

import lockstep.torch

pytestmark = pytest.mark.filterwarnings("error:in eval mode")


class Probe(nn.Module):
    """Applies a function to records (4, 6, 6) that depend on a parameter, so that the function's gradient matters."""

    def __init__(self, function: Callable[..., Tensor], *parts: nn.Module | nn.Parameter) -> None:
        super().__init__()
        self.function, self.scale, self.parts = function, nn.Parameter(torch.randn(4, 6, 6)), nn.ParameterList(parts)

    def forward(self, x: Tensor) -> Tensor:
        return self.function(x * self.scale, *self.parts)


def saved(module: nn.Module, loss: Callable[..., Tensor] | None = None, target: Tensor | None = None) -> str:
    """Return the job file."""
    x = torch.randn(5, 4, 6, 6)
    data = TensorDataset(x, torch.randn(module(x).shape) if target is None else target)
    optimizer = torch.optim.SGD([*module.parameters(), *(loss.parameters() if isinstance(loss, nn.Module) else ())], 0.1)
    return lockstep.torch.save(
        Path("job"), module, data, loss=loss or nn.MSELoss(), optimizer=optimizer, epochs=1, batch_size=5
    ).read_text()


@pytest.fixture(autouse=True)
def seeded() -> None:
    torch.manual_seed(0)


def joined(*tensors: Tensor) -> Tensor:
    return torch.cat([x.flatten(1) for x in tensors], 1)


def overwritten(x: Tensor) -> Tensor:
    x = x.clone()
    x[:, 0] = x[:, 1] * 2
    x[:, :, 1:3] += 1
    x[:, :, :, ::2] = x[:, :, :, 1::2] * 3
    x[:, [1, 3]] = x[:, [0, 2]].tanh()
    x[x > 1.5] = 0.5
    return x


def without_gradient(x: Tensor) -> Tensor:
    with torch.no_grad():
        factor = x.exp().mean(1, keepdim=True)
    return x * factor + x.detach() ** 2


class Double(torch.autograd.Function):
    @staticmethod
    def forward(_: Any, x: Tensor) -> Tensor:
        return x * 2

    @staticmethod
    def backward(_: Any, gradient: Tensor) -> Tensor:
        return gradient * 2


def on_grid(x: Tensor) -> Tensor:
    """Return whole numbers, which hit bounds and ties, with the gradient of x."""
    return x.detach().round() + (x - x.detach())


def windows(x: Tensor) -> Tensor:
    tiles = x.roll((-1, 2), (2, 3)).view(-1, 4, 2, 3, 2, 3).permute(0, 2, 4, 3, 5, 1).reshape(-1, 9, 4)
    return (tiles @ tiles.mT).softmax(-1).matmul(tiles).view(x.shape[0], -1)


def last_real(x: Tensor) -> Tensor:
    return x[torch.arange(x.shape[0]), (x[:, :, 0, 0] > 0).sum(1) - 1]


FUNCTIONS: dict[str, Callable[[Tensor], Tensor]] = {
    "activations": lambda x: joined(
        *(f(x) for f in (F.relu6, F.elu, F.selu, F.celu, F.mish, F.hardswish, F.hardsigmoid, F.leaky_relu, F.silu))
    ),
    "rare activations": lambda x: joined(
        F.softplus(x, 2), F.logsigmoid(x), F.softsign(x), F.glu(x, 1), F.softshrink(x), F.threshold(x, 0.1, 2)
    ),
    "functions": lambda x: joined(
        x.sin(), x.cos(), x.erf(), x.abs().log1p(), (x / 4).expm1(), (x * x + 1).rsqrt(), 2 ** x.tanh(), 1 / (x * x + 1)
    ),
    "rounding": lambda x: (
        x * (x.floor() + x.ceil() + (x * 2).floor().div(2).round() + x.long() + x.sign())
        + x % 0.7
        + x.fmod(0.7)
        + x.detach() // 0.3
    ),
    "comparisons": lambda x: (
        x * ((x > 0) & (x <= 1) | ~(x >= -1) ^ (x < 0.5)) + torch.where(x.any(1, True), x.clamp(-1, 1), 2) + x.maximum(x.mT)
    ),
    "broadcasts": lambda x: (
        (x[:, :1] - x[:, :, :1] * x[..., :1]).mT / torch.arange(1.0, 7) + x.permute(0, 1, 3, 2).add(x, alpha=2)
    ),
    "reductions": lambda x: joined(
        x.sum((1, 3)), x.mT.mean(2), x.amax(1), x.amin(-1), x.logsumexp(2), x.var(1), x.std((2, 3), False), x.cumsum(2)
    ),
    "extremes": lambda x: joined(
        x.relu().add(x.round()).round().add(x - x.detach()).max(2)[0], x.min(1, True)[0] * x.argmax(1, True)
    ),
    "norms": lambda x: joined(
        F.normalize(x.relu(), dim=1), x.norm(1, 2), F.cosine_similarity(x, x.mT), F.pairwise_distance(x, x.mT)
    ),
    "softmax": lambda x: x.softmax(1) + x.log_softmax(2) + x.masked_fill(torch.ones(6, 6).triu(1).bool(), -torch.inf).softmax(-1),
    "views": lambda x: joined(
        x[:, 1:, ::2, 1:5], x[..., 1::4], x.unfold(2, 3, 2), x.diagonal(0, 2, 3), x[:, :1].expand(-1, 3, -1, -1), x.chunk(3, 2)[1]
    ),
    "squeeze": lambda x: x[:, :1, 2].squeeze().unsqueeze(1) * x[:, 0],
    "moves": lambda x: joined(
        x.flip(1, 3), x.repeat(1, 2, 1, 2), x.repeat_interleave(2, 1), x.tril(), F.pixel_shuffle(x, 2), F.unfold(x, 3, 1, 1, 2)
    ),
    "padding": lambda x: joined(
        *(F.pad(x, (1, 2, 0, 1), mode) for mode in ("reflect", "replicate", "circular")), F.pad(x, (-1, 2, 1, 0), value=3)
    ),
    "indices": lambda x: joined(
        x[:, [2, 0, 2]],
        x[:, :, [0, 1], [3, 5]],
        x.gather(2, x.argmin(2, True)),
        last_real(x),
        x.index_select(3, torch.tensor([5])),
    ),
    "one hot": lambda x: x * F.one_hot(x.argmax(-1), 6) + torch.zeros_like(x).scatter(1, x.argmin(1, True), 2.0),
    "overwritten": overwritten,
    "without gradient": without_gradient,
    "bounds": lambda x: joined(
        on_grid(x).clamp(0, 1), on_grid(x).clamp(min=0), on_grid(x).clamp(on_grid(x).mT), on_grid(x).abs()
    ),
    "extreme inputs": lambda x: joined(F.celu(x * 99, 2), F.softplus(x * 99, 1, 10), x.relu() ** (x.data.abs() + 1)) / 99,
    "new tensors": lambda x: x + x.new_ones(6, 6).tril(),
    "not a number": lambda x: x * (x.detach().sqrt() >= 1),
    "checkpoint": lambda x: checkpoint(torch.tanh, x, use_reentrant=False),
    "windows": windows,
    "products": lambda x: joined(
        torch.einsum("bcij,bdjk->bcdik", x, x), x @ x[:, :1], x @ torch.arange(6.0), torch.baddbmm(x[:, 0], x[:, 1], x[:, 2])
    ),
    "resizing": lambda x: joined(
        *(F.interpolate(x, size, mode=mode) for size in (12, (4, 9)) for mode in ("nearest", "bilinear", "bicubic", "area")),
        F.interpolate(x[:, 0], scale_factor=1.5, mode="linear"),
    ),
    "pooling": lambda x: joined(
        F.max_pool2d(x, 3, 2, 1, ceil_mode=True),
        F.avg_pool2d(x, 3, 2, 1, count_include_pad=False),
        F.max_pool1d(x[:, 0], 2),
        F.avg_pool1d(x[:, 0], 3, 1),
    ),
    "more pooling": lambda x: joined(
        F.max_pool3d(x[:, None], 2), F.avg_pool3d(x[:, None], 3, 1, 1), F.adaptive_max_pool2d(x, 2), F.lp_pool2d(x, 2, 2)
    ),
    "norms without weights": lambda x: (
        F.layer_norm(x, (6, 6)) + F.group_norm(x, 2) + F.instance_norm(x) + F.rms_norm(x, [6]) + F.local_response_norm(x, 3)
    ),
    "attention": lambda x: joined(
        F.scaled_dot_product_attention(x, x[:, :2], x[:, 2:], is_causal=True, enable_gqa=True),
        F.scaled_dot_product_attention(x[:, :, :2], x, x.mT, x[:, :1, :2] > 0.5, scale=0.3),
        F.scaled_dot_product_attention(x, x, x[..., :3], x[:, :1] > 1),
        F.scaled_dot_product_attention(x, x, x, x.mT),
    ),
    "dropout": lambda x: F.dropout(x, 0.3, False) + F.dropout2d(x, 0.5, False),
}


@pytest.mark.parametrize("name", FUNCTIONS)
def test_function(name: str) -> None:
    assert "model:" in saved(Probe(FUNCTIONS[name]))


def test_custom_function_with_its_true_derivative() -> None:
    with pytest.warns(UserWarning, match="(?s)may differ for other records.*autograd.Function.*return x [*] 2"):
        saved(Probe(Double.apply))


def call(x: Tensor, module: nn.Module) -> Tensor:
    return module(x)


def with_state(x: Tensor, first: nn.LSTM, second: nn.LSTM) -> Tensor:
    return second(x[:, 1], first(x[:, 0])[1])[0]


def cells(x: Tensor, lstm: nn.LSTMCell, gru: nn.GRUCell) -> Tensor:
    return gru(x[:, 0, 2], lstm(x[:, 0, 1], lstm(x[:, 0, 0]))[0])


def matrix(*shape: int) -> nn.Parameter:
    return nn.Parameter(torch.randn(*shape))


# A function with its submodules, and the layers that the job must have.
MODULES: dict[str, Callable[[], tuple[Any, ...]]] = {
    "conv2d": lambda: (call, nn.Conv2d(4, 6, (3, 2), (1, 2), (2, 0), (2, 1), 2, padding_mode="reflect")),
    "conv2d same": lambda: (call, nn.Conv2d(4, 4, 4, padding="same")),
    "conv1d": lambda: (lambda x, m: m(x.flatten(0, 1)).view(x.shape[0], -1), nn.Conv1d(6, 4, 3, 2, 1)),
    "conv2d of three axes": lambda: (lambda x, m: m(x.view(-1, 2, 2, 6, 6)), nn.Conv3d(2, 4, 3, (1, 2, 1), 1, groups=2)),
    "conv_transpose2d": lambda: (call, nn.ConvTranspose2d(4, 6, 3, 2, 1, 1, 2)),
    "conv_transpose2d of one axis": lambda: (lambda x, m: m(x[:, 0]), nn.ConvTranspose1d(6, 2, 4, 2, 1)),
    "matmul for a computed filter": lambda: (call, parametrizations.weight_norm(nn.Conv2d(4, 6, 3, 2, 1, groups=2))),
    "matmul for a computed matrix": lambda: (call, parametrizations.weight_norm(nn.Linear(6, 3))),
    "dense of a transposed matrix": lambda: (
        lambda x, w, b: torch.addmm(b, x.reshape(-1, 6), w).view(x.shape[0], -1),
        matrix(6, 3),
        matrix(3),
    ),
    "dense from the left": lambda: (lambda x, w: w @ x, matrix(3, 6)),
    "dense and its transpose": lambda: (lambda x, w: F.linear(F.linear(x, w).tanh(), w.T), matrix(3, 6)),
    "matmul for some rows": lambda: (lambda x, w: F.linear(x, w[:2]), matrix(3, 6)),
    "embedding of computed ids": lambda: (
        lambda x, m: x[..., :3] * m((x[..., 0] > 0).cumsum(-1)),
        nn.Embedding(7, 3, padding_idx=1),
    ),
    "embedding bags with padding": lambda: (lambda x, m: m((x[:, 0, 0] > 0) * 2 + (x[:, 1, 0] > 0)), nn.EmbeddingBag(4, 3, sparse=True, padding_idx=-1)),
    "embedding bags with weights": lambda: (lambda x, m: m((x[:, 0, 0] > 0).long(), per_sample_weights=x[:, 1, 0]), nn.EmbeddingBag(2, 3, mode="sum")),
    "dense on a constant with type_as of the batch": lambda: (lambda x, m: x + m(torch.arange(6).type_as(x)), nn.Linear(6, 6)),
    "dense by a matrix with type_as of the batch": lambda: (lambda x, w: x @ w.type_as(x), matrix(6, 6)),
    "dense on a constant with to of the batch": lambda: (lambda x, m: x + m(torch.arange(6).to(x)), nn.Linear(6, 6)),
    "embedding by indexing": lambda: (lambda x, w: x * w[torch.tensor([0, -1, 2, 0, 1, 1])], matrix(3, 6)),
    "dropout at the default rate": lambda: (call, nn.Dropout()),
    "dot_product_attention of parameters": lambda: (lambda x, w: x + F.scaled_dot_product_attention(w, w, w), matrix(1, 6, 6)),
    "where for PReLU": lambda: (call, nn.PReLU(4)),
    "batch_norm of positions": lambda: (lambda x, m: m(x.reshape(-1, 6)).view(x.shape), nn.BatchNorm1d(6)),
    "batch_norm without weights": lambda: (call, nn.BatchNorm2d(4, affine=False)),
    "batch_norm that is frozen": lambda: (call, nn.BatchNorm2d(4).requires_grad_(False)),
    "layer_norm": lambda: (lambda x, a, b: a(x) + b(x), nn.LayerNorm(6, bias=False), nn.LayerNorm([6, 6])),
    "group_norm": lambda: (lambda x, a, b: a(x) + b(x), nn.GroupNorm(2, 4), nn.InstanceNorm2d(4, affine=True)),
    "rms_norm": lambda: (call, nn.RMSNorm(6)),
    "gru": lambda: (lambda x, m: m(x[:, 0].transpose(0, 1))[1].transpose(0, 1), nn.GRU(6, 3, 2, bias=False, bidirectional=True)),
    "rnn": lambda: (lambda x, m: m(x[:, 0])[0], nn.RNN(6, 3, batch_first=True)),
    "relu in a recurrence": lambda: (
        lambda x, m: m(x[:, 0])[0],
        nn.RNN(6, 3, nonlinearity="relu", batch_first=True, bidirectional=True),
    ),
    "sigmoid for an initial state": lambda: (with_state, nn.LSTM(6, 3, batch_first=True), nn.LSTM(6, 3, batch_first=True)),
    "lstm with its last states": lambda: (
        lambda x, lstm: torch.cat([(h := lstm(x[:, 0])[1][0])[-2], h[-1]], 1),
        nn.LSTM(6, 3, 2, batch_first=True, bidirectional=True),
    ),
    "sigmoid in cells": lambda: (cells, nn.LSTMCell(6, 3), nn.GRUCell(6, 3)),
    "dot_product_attention": lambda: (lambda x, m: m(x[:, 0], x[:, 1, :4]), nn.Transformer(6, 2, 1, 1, 8, 0.0, batch_first=True)),
    "softmax for attention weights": lambda: (
        lambda x, m: joined(*m(x[:, 0], x[:, 1], x[:, 2])),
        nn.MultiheadAttention(6, 2, batch_first=True),
    ),
}


@pytest.mark.parametrize("name", MODULES)
def test_module(name: str) -> None:
    assert f'{{"{name.split()[0]}": ' in saved(Probe(*MODULES[name]()))


def test_transformer_with_masks() -> None:
    def translate(x: Tensor, m: nn.Transformer) -> Tensor:
        band, padding = torch.ones(6, 6).triu(3).bool(), (x[:, 2, 0] > 0) & (torch.arange(6) > 2)
        future = m.generate_square_subsequent_mask(4)
        return m(x[:, 0], x[:, 1, :4], band, future, src_key_padding_mask=padding, memory_key_padding_mask=padding)

    job = saved(Probe(translate, nn.Transformer(6, 2, 1, 1, 8, 0.0, batch_first=True)))
    assert job.count('"causal": true') == 1


def test_random_integers_must_fit_float32() -> None:
    with pytest.raises(lockstep.InvalidJob, match="aten.randint has bounds that are not supported"):
        saved(Probe(lambda x: x * (torch.randint(2**31, x.shape) % 3)))


def test_batch_norm_without_running_statistics() -> None:
    with pytest.warns(UserWarning, match="in eval mode"):
        saved(Probe(call, nn.BatchNorm2d(4, track_running_stats=False)))


def test_batch_norm_in_eval_mode_keeps_its_statistics() -> None:
    norms = nn.BatchNorm2d(4), nn.BatchNorm2d(4).requires_grad_(False)
    for norm in norms:
        norm(torch.randn(3, 4, 2, 2) * 3 + 1)
    assert '"over"' not in saved(Probe(lambda x, a, b: b(a(b(x))), *(norm.eval() for norm in norms)))


def test_random_layers_become_random_layers() -> None:
    def noisy(x: Tensor) -> Tensor:
        return F.dropout2d(F.dropout(x, 0.25), 0.5) + torch.randn_like(x) * 2 + (torch.rand(x.shape[0], 1, 1, 1) > 0.25) * x

    with pytest.warns(UserWarning, match="in eval mode"):
        job = saved(Probe(noisy))
    assert re.findall(r'"(dropout|gaussian_noise)": .*?"(?:rate|deviation)": ([\d.]+)', job) == [
        ("dropout", "0.25"),
        ("dropout", "0.5"),
        ("gaussian_noise", "1"),
        ("gaussian_noise", "1"),
    ]


class Uncertain(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.log_variance = nn.Parameter(torch.tensor(0.3))

    def forward(self, out: Tensor, y: Tensor) -> Tensor:
        return F.mse_loss(out, y) / self.log_variance.exp() + self.log_variance


def dice(out: Tensor, y: Tensor) -> Tensor:
    p, hot = out.softmax(1), F.one_hot(y, 4).permute(0, 3, 1, 2)
    return F.cross_entropy(out, y) + 0.5 * (1 - (2 * (p * hot).sum((2, 3)) / (p + hot).sum((2, 3))).mean())


def classes(low: int = 0) -> Tensor:
    return torch.randint(low, 4, [5, 6, 6])


def fractions() -> Tensor:
    return torch.rand(5, 4, 6, 6)


# A loss with its target, and the kind of loss that the job must have.
LOSSES: dict[str, tuple[Callable[..., Tensor], Callable[[], Tensor]]] = {
    "cross_entropy": (nn.CrossEntropyLoss(ignore_index=-1), lambda: classes(-1)),
    "cross_entropy that ignores a class": (nn.CrossEntropyLoss(torch.arange(1.0, 5), ignore_index=0), classes),
    "mae": (nn.L1Loss(), fractions),
    "binary_cross_entropy": (nn.BCEWithLogitsLoss(), fractions),
    "composed with weights and smoothing": (
        nn.CrossEntropyLoss(torch.arange(1.0, 5), label_smoothing=0.1, ignore_index=-1),
        lambda: classes(-1),
    ),
    "composed of shifted positions": (
        lambda out, y: F.cross_entropy(out[..., :-1] / 2, y[..., 1:], ignore_index=-1),
        lambda: classes(-1),
    ),
    "composed of probabilities": (nn.CrossEntropyLoss(), lambda: fractions().softmax(1)),
    "composed of log_softmax": (lambda out, y: F.nll_loss(out.log_softmax(1), y, reduction="sum"), classes),
    "composed dice": (dice, classes),
    "composed of saturated outputs": (lambda out, y: F.binary_cross_entropy((out * 40).sigmoid(), y), fractions),
    "composed with a positive weight": (nn.BCEWithLogitsLoss(pos_weight=torch.arange(1.0, 7)), fractions),
    "composed of robust losses": (
        lambda out, y: F.huber_loss(out, y) + F.smooth_l1_loss(out, y, beta=0.3) - F.poisson_nll_loss(out / 9, y),
        fractions,
    ),
    "composed divergence": (
        lambda out, y: F.kl_div(out.log_softmax(1), y, reduction="batchmean"),
        lambda: fractions().softmax(1),
    ),
    "composed with a mask": (lambda out, y: ((out - y) ** 2 * (y > 0.5)).sum() / (y > 0.5).sum().clamp(min=1), fractions),
    "composed with a count of some records": (
        lambda out, y: (out - y).square().sum() / (y[:, 0, 0, 0] > y[:, 0, 0, 1]).sum(),
        fractions,
    ),
    "composed of sums": (lambda out, y: sum([(out - y).square().sum(), out.abs().sum()]) / len(y.shape) / y.size(0), fractions),
    "composed of several means": (
        lambda out, y: torch.stack([(out - y).square().mean(0).sum(), out.abs().mean()]).sum(),
        fractions,
    ),
    "composed with a parameter": (Uncertain(), fractions),
}


@pytest.mark.parametrize("name", LOSSES)
def test_loss(name: str) -> None:
    loss, target = LOSSES[name]
    job = saved(Probe(lambda x: x + 1), loss, target())
    assert list(json.loads(job.split("\nloss: ")[1].splitlines()[0])) == [name.split()[0]]


def test_softmax_before_cross_entropy_is_not_skipped() -> None:
    assert '"composed"' in saved(Probe(lambda x: x.flatten(1).softmax(1)), nn.CrossEntropyLoss(), torch.randint(9, [5]))


def test_several_outputs_and_a_term_from_the_module() -> None:
    module = Probe(lambda x: {"out": x.tanh(), "unused": x.sort()[0], "mask": x > 0, "penalty": x.square().mean()})
    assert '"composed"' in saved(
        module, lambda r, y: ((r["out"] - y) * r["mask"]).square().mean() + 0.1 * r["penalty"], fractions()
    )
