"""Sweeps the table of operators, and operators that PyTorch decomposes into it, over extreme values."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from math import inf, nan
from pathlib import Path
from typing import Any

import pytest
import torch
from sweep import Case, compute, differences
from torch import Tensor
from torch.nn import functional as F

from lockstep.torch._lower import _operators
from lockstep.torch._lower.rules import _noise

aten = torch.ops.aten
Functions = dict[str, Callable[..., Tensor]]


def signed(*sizes: float) -> Tensor:
    return torch.tensor([0, *sizes, *(-size for size in sizes)])


def noise(*shape: int) -> Tensor:
    return torch.randn(shape, generator=torch.Generator().manual_seed(0))


def named(names: str, *settings: Any, **options: Any) -> Functions:
    """Return functions of PyTorch, with their arguments after the tensors. Several results are joined."""

    def call(name: str, *tensors: Tensor) -> Tensor:
        function = getattr(next(space for space in (F, torch, torch.special, aten) if hasattr(space, name)), name)
        y = function(*tensors, *settings, **options)
        return y if isinstance(y, Tensor) else torch.cat([part.to(y[0].dtype).reshape(len(part), -1) for part in y], 1)

    return {" ".join(map(str, [name, *settings, *options.values()])): partial(call, name) for name in names.split()}


NUMBERS = signed(1e-30, 1e-9, 1e-5, 1e-3, 0.1, 0.5 - 2**-25, 0.5, 1 - 2**-24, 1, 1.5, 2.5, 3, 6, 10, 21, 50, 88, 110, 1e4)
NUMBERS = torch.cat([NUMBERS, signed(2**23 + 1, 1e12, 1e30, inf), torch.tensor([nan])])
PAIRS = torch.cartesian_prod(*[signed(1e-12, 1e-4, 0.1, 0.5, 1, 2, 3, 20, 200, 1e5, 1e12, inf)] * 2).unbind(1)
FRACTIONS = torch.tensor([0, 1e-30, 1e-9, 1e-5, 0.3, 0.5, 1 - 2**-24, 1])

UNARY: Functions = {
    **named(
        "exp expm1 log log1p log2 log10 sqrt rsqrt reciprocal square neg abs sin cos sinc erf ndtr entr logit deg2rad rad2deg"
    ),
    **named("floor ceil trunc round frac sign sgn isnan isinf isfinite isposinf isneginf nan_to_num logical_not detach"),
    **named("relu relu6 leaky_relu elu selu celu gelu silu mish sigmoid logsigmoid tanh softplus softsign"),
    **named("hardtanh hardsigmoid hardswish hardshrink softshrink"),
    **named("gelu", approximate="tanh"),
    **named("round", decimals=2),
    **named("round", decimals=-1),
    **named("softplus threshold", 3, 9),
    **named("leaky_relu", -0.5),
    **named("leaky_relu celu elu clamp_min clamp_max rsub div remainder fmod", 3),
    **named("clamp", -1, 1),
    **named("clamp", 1, 1),
    **named("hardtanh", 0, inf),
    **named("remainder fmod", 0.1),
    "norm": lambda x: torch.stack([x, x], 1).norm(dim=1),
    **named("logit", 1e-5),
    **{f"pow {n}": partial(torch.pow, exponent=n) for n in (0, 1, 2, 3, -1, -2, 0.5, -0.5, 1.5, 100, 101)},
    **{f"power of {n}": partial(torch.pow, n) for n in (0, 1, 0.5, 10000, -1)},
    "bool": Tensor.bool,
    "long": lambda x: x.nan_to_num().clamp(-1e7, 1e7).long(),
    "bits": lambda x: (x > 0) & (x < 3) | ~(x > -1) ^ (x < -3),
    "masked_fill": lambda x: x.masked_fill(x > 1, -inf),
}

BINARY: Functions = {
    **named("add sub rsub mul div remainder fmod pow maximum minimum max min clamp_min clamp_max"),
    **named("gt ge lt le eq ne isclose logical_and logical_or logical_xor logaddexp xlogy xlog1py"),
    **named("div", rounding_mode="floor"),
    **named("div", rounding_mode="trunc"),
    **named("lerp", 0.9),
    **named("mse_loss l1_loss smooth_l1_loss huber_loss kl_div poisson_nll_loss", reduction="none"),
    "floor_divide": lambda a, b: a.detach() // b.detach(),
    "heaviside": lambda a, b: a.detach().heaviside(b.detach()),
    "ldexp": lambda a, b: a.ldexp(b.clamp(-30, 30)),
    "addcmul": lambda a, b: a.addcmul(a, b, value=2),
    "addcdiv": lambda a, b: a.addcdiv(a, b, value=2),
    "clamp between": lambda a, b: a.clamp(b, torch.full_like(b, 1.5)),
    "prelu": lambda a, b: F.prelu(a[None], b)[0],
    "glu": lambda a, b: F.glu(torch.stack([a, b], 1)),
    "margin_ranking_loss": lambda a, b: F.margin_ranking_loss(a, b, torch.ones_like(a), 1, reduction="none"),
    "hinge_embedding_loss": lambda a, b: F.hinge_embedding_loss(a, b.detach().sign(), reduction="none"),
    "soft_margin_loss": lambda a, b: F.soft_margin_loss(a, b.detach().sign(), reduction="none"),
}

OF_INTEGERS: Functions = {
    f"integer {name}": lambda a, b, f=f: f(a.long(), b.long()) for name, f in named("floor_divide remainder fmod pow").items()
}

OF_LOGITS: Functions = {
    **named("binary_cross_entropy_with_logits", reduction="none"),
    "pos_weight": lambda x, y: F.binary_cross_entropy_with_logits(x, y, reduction="none", pos_weight=x.new_full([1], 3)),
    "multilabel_soft_margin_loss": lambda x, y: F.multilabel_soft_margin_loss(x[:, None], y[:, None], reduction="none"),
}

IMAGE = noise(2, 4, 4)
IMAGES = torch.stack([IMAGE, IMAGE * 0, IMAGE * 1e-12, IMAGE * 100, IMAGE * 1e12, IMAGE + 1000, IMAGE.round(), IMAGE * 0 - 2**30])
MASKED = torch.cat([IMAGES, torch.stack([IMAGE.masked_fill(IMAGE < 0.3, low) for low in (-1e9, torch.finfo().min, -inf)])])


def weight(x: Tensor, *shape: int) -> Tensor:
    return (torch.arange(torch.Size(shape).numel()) * 1.7).sin().view(shape).to(x.dtype)


def labels(x: Tensor) -> Tensor:
    return torch.arange(len(x))


def of_rank(rank: int, functions: Functions) -> Functions:
    """Return the functions for images with 1, 2 or 3 axes behind the channels."""
    shape = [[16], [4, 4], [2, 2, 4]][rank - 1]
    return {f"{name} {rank}d": lambda x, f=f: f(x.reshape(-1, 2, *shape)) for name, f in functions.items()}


def recurrence(kind: str, gates: int, x: Tensor) -> Tensor:
    start, weights = x.new_zeros(1, len(x), 3), [weight(x, 3 * gates, 4), weight(x, 3 * gates, 3)]
    return getattr(torch, kind)(x[:, 0], [start] * 2 if kind == "lstm" else start, weights, False, 1, 0.0, True, False, True)[0]


def batch_norm(operator: Any, x: Tensor, *settings: Any) -> Tensor:
    """Normalize each trial as one channel."""
    return operator(x[None], None, None, x.new_zeros(len(x)), x.new_ones(len(x)), *settings, 0.1, 1e-5)[0][0]


# These also get masked scores.
REDUCTIONS: Functions = {
    **named("sum mean nansum nanmean amax amin max min argmax argmin any all count_nonzero", -1),
    **named("softmax log_softmax softmin logsumexp cumsum", -1),
    **named("max_pool2d avg_pool2d adaptive_max_pool2d", 2),
    "cross_entropy": lambda x: F.cross_entropy(x.flatten(1), labels(x), reduction="none"),
    "label smoothing": lambda x: F.cross_entropy(x.flatten(1), labels(x), reduction="none", label_smoothing=0.1),
    "nll_loss": lambda x: F.nll_loss(x.flatten(1), labels(x), reduction="none"),
    "attention mask": lambda x: F.scaled_dot_product_attention(*[weight(x, *x.shape)] * 3, x),
}

MOVES: Functions = {
    **named("clone contiguous alias lift_fresh_copy squeeze tril triu diag_embed zeros_like ones_like"),
    **named("unsqueeze full_like fill", 2),
    **named("transpose select split unsafe_split roll repeat_interleave", 2, 1),
    **named("view reshape _unsafe_view new_zeros new_ones", [len(MASKED), 32]),
    **named("_reshape_alias", [len(MASKED), 32], [32, 1]),
    **named("new_full", [len(MASKED)], -inf),
    **named("split_with_sizes", [1, 3], 2),
    **named("unbind", 1),
    **named("flip", [2]),
    **named("diagonal", 1, 2, 3),
    **named("repeat", [1, 2, 1, 2]),
    **named("unfold", 2),
    **named("pad", [1, 1], value=-inf),
    **named("pad", [1, 1, 1, 1], "circular"),
    **named("dropout", 0.5, False),
    "native_dropout": lambda x: torch.native_dropout(x, 0.5, False)[0],
    "lift_fresh": lambda x: aten.lift_fresh(x.detach()),
    "windows": lambda x: x.unfold(2, 2, 1).flatten(1).t().t(),
    "empty": lambda x: x * (torch.empty_like(x).zero_() + x.new_empty(1).zero_() + x.new_empty_strided([1], [1]).fill_(1)),
    "copy": lambda x: aten.copy(x.detach(), x.detach().mT),
    "slice_scatter": lambda x: x.slice_scatter(x[:, :, :2], 2, 1, 3).select_scatter(x[:, 0], 1, 1),
    "gather": lambda x: x.gather(3, x.argmin(3, True)),
    "index": lambda x: aten._unsafe_index(x[:, [1, 0]], [labels(x)]).index_select(2, torch.tensor([3, 3])),
    "index_put": lambda x: x.index_put([x < 0], x.new_zeros([])),
    "scatter": lambda x: x.scatter(3, x.argmin(3, True), 2.0),
    "one_hot": lambda x: F.one_hot(x.argmax(3), 4),
    "embedding": lambda x: F.embedding(labels(x), x.flatten(1)),
}

LAYERS: Functions = {
    **named("var std var_mean std_mean", -1),
    **{name: f for order in (0.5, 1, 2, 3, inf) for name, f in named("linalg_vector_norm", order, [-1]).items()},
    **named("normalize diff trapezoid"),
    **named("layer_norm rms_norm", [4, 4]),
    **named("group_norm local_response_norm", 2),
    **named("lp_pool2d", 2, 2),
    **named("interpolate", 7, mode="bicubic"),
    **named("interpolate", 3, mode="bicubic", antialias=True),
    **named("interpolate", 3, mode="bilinear", antialias=True),
    "cosine_similarity": lambda x: F.cosine_similarity(x[:, 0], x[:, 1]),
    "cosine_similarity with a constant": lambda x: F.cosine_similarity(x, weight(x, 4), -1),
    "pairwise_distance": lambda x: F.pairwise_distance(x, x.mT),
    "triplet_margin_loss": lambda x: F.triplet_margin_loss(*x[:, 0, :3].unbind(1), reduction="none"),
    "cosine_embedding_loss": lambda x: F.cosine_embedding_loss(x[:, 0, 0], weight(x, 1, 4), x.new_ones(1), reduction="none"),
    "linear": lambda x: F.linear(x, weight(x, 3, 4), weight(x, 3)),
    "matmul": lambda x: x @ x,
    "bmm": lambda x: x[:, 0].bmm(x[:, 1]),
    "mm": lambda x: x.flatten(1).mm(weight(x, 32, 3)).mv(weight(x, 3)),
    "dot": lambda x: torch.stack([row.dot(row) for row in x.flatten(1)]),
    "addmm": lambda x: torch.addmm(x.new_full([3], inf), x.flatten(1), weight(x, 32, 3), beta=0),
    "conv2d": lambda x: F.conv2d(x, weight(x, 3, 2, 3, 3), padding=1),
    "conv_transpose2d": lambda x: F.conv_transpose2d(x, weight(x, 2, 3, 2, 2)),
    "attention": lambda x: F.scaled_dot_product_attention(x, *[weight(x, *x.shape)] * 2, is_causal=True),
    "batch_norm": lambda x: batch_norm(aten._native_batch_norm_legit_functional, x, True),
    "batch_norm without statistics": lambda x: aten._native_batch_norm_legit(x[None], None, None, True, 0.1, 1e-5)[0][0],
    "batch_norm in eval mode": partial(batch_norm, aten._native_batch_norm_legit_no_training),
    **{kind: partial(recurrence, kind, gates) for kind, gates in {"lstm": 4, "gru": 3, "rnn_tanh": 1, "rnn_relu": 1}.items()},
}

for n, linear in enumerate(("linear", "bilinear", "trilinear"), 1):
    MOVES |= of_rank(n, named(f"reflection_pad{n}d replication_pad{n}d", [1] * 2 * n) | named("interpolate", 8))
    MOVES |= of_rank(n, named("interpolate", 5, mode="nearest-exact"))
    LAYERS |= of_rank(n, named(f"max_pool{n}d avg_pool{n}d adaptive_max_pool{n}d adaptive_avg_pool{n}d", 2))
    LAYERS |= of_rank(n, named("interpolate", 5, mode=linear))


def cases(functions: Functions, *arguments: Tensor) -> dict[str, Case]:
    return {name: Case(function, arguments) for name, function in functions.items()}


CASES = {
    **cases(UNARY, NUMBERS),
    **cases(BINARY, *PAIRS),
    **cases(OF_LOGITS, *torch.cartesian_prod(NUMBERS[NUMBERS.isfinite()], torch.tensor([0, 0.3, 1])).unbind(1)),
    **cases(named("binary_cross_entropy", reduction="none"), *torch.cartesian_prod(FRACTIONS, FRACTIONS).unbind(1)),
    **cases(OF_INTEGERS, *torch.cartesian_prod(signed(1, 2, 3, 7, 10), signed(1, 2, 3, 7)[1:]).unbind(1)),
    **cases(REDUCTIONS | MOVES, MASKED),
    **cases(LAYERS, IMAGES),
}


def adjust(names: str, keep: Callable[..., Tensor] | None = None, **fields: float) -> None:
    """Change some cases. keep selects their trials."""
    for name in names.split(", "):
        case = CASES[name]
        CASES[name] = replace(case, arguments=[x[keep(*case.arguments)] if keep else x for x in case.arguments], **fields)


def finite(*arguments: Tensor) -> Tensor:
    return torch.stack(arguments).isfinite().all(0)


adjust(", ".join(["floor, ceil, trunc, round, long", *OF_INTEGERS]), tolerance=0)

# The known differences. PyTorch is the less accurate one in these:
adjust("expm1, gelu", noise=1e-20)
adjust("logsumexp -1", lambda x: x.amin((1, 2, 3)) != torch.finfo().min)  # its gradients do not add up to 1
adjust("cosine_similarity, cosine_similarity with a constant", lambda x: (x != IMAGES[2]).any((1, 2, 3)))  # norms below eps
# The gradient is a difference of numbers near 1, as in PyTorch's sigmoid:
adjust("elu, selu, celu, elu 3, celu 3, binary_cross_entropy_with_logits none, pos_weight", gradient_noise=3e-7)
adjust("cosine_similarity", gradient_noise=1e-15)
# Neighbors in float32 are many periods apart:
adjust("sin, cos", lambda x: x.abs() < 1e10)
adjust("remainder 3, fmod 3, remainder 0.1, fmod 0.1", lambda x: x.abs() < 1e13)
adjust("remainder, fmod", lambda a, b: (a / b).abs() < 2**48)
# Infinite operands may give NaN, which fails the job. A number divided by one has the floor 0, also if it is negative:
adjust("remainder, fmod, floor_divide, div floor, pow, pow 1.5, pow -0.5, power of 0, power of 1, power of -1, prelu", finite)


@pytest.fixture(scope="module")
def swept(tmp_path_factory: pytest.TempPathFactory) -> tuple[dict[str, list[Tensor]], set[str]]:
    """The results of all cases, and the rules that they have used."""
    used: set[str] = set()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(folder := tmp_path_factory.mktemp("sweep")))
        for name, rule in _operators.RULES.items():
            patch.setitem(_operators.RULES, name, lambda *args, n=name, f=rule, **options: used.add(n) or f(*args, **options))
        return compute(CASES, folder), used


@pytest.mark.parametrize("name", CASES)
def test_agrees_with_pytorch(name: str, swept: Any) -> None:
    if found := differences(CASES[name], swept[0][name]):
        pytest.fail("\n".join(found[:: len(found) // 10 + 1]), pytrace=False)


def test_every_rule_has_a_case(swept: Any) -> None:
    assert not sorted(set(_operators.RULES) - swept[1] - set(_noise.RULES))  # test_random.py has those


def test_constants_are_not_quantized() -> None:
    functions = {
        **named("cumsum", -1),
        **named("interpolate", 200, mode="linear"),
        **named("adaptive_avg_pool1d", 100),
        "count": lambda x: (x > 0).cumsum(-1),
        "table": lambda x: weight(x, 128, 128)[x.argmax(-1)] @ weight(x, 128, 128).T,
        "filter": lambda x: F.conv2d(x.mT[..., None], weight(x, 128, 128, 1, 1)),
    }
    wide = cases(functions, noise(1, 128, 128))
    exact = compute(wide, Path())
    assert not any(differences(case, exact[name]) for name, case in wide.items())
    for precision in ("mixed", "int8"):
        torch.testing.assert_close(compute(wide, Path(), precision), exact, rtol=0, atol=0)
