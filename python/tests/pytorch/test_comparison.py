"""The comparison with PyTorch accepts rounding, refuses wrong layers, and is short for large models."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from decoders import Decoder, layers, saved, texts
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

import lockstep.torch
from lockstep.torch._compare import _rounding, _sample, _step


def plant(monkeypatch: pytest.MonkeyPatch, right: str, wrong: str) -> None:
    """Put a mistake into each job that is compared."""
    gradients = _step.gradients

    def with_mistake(job: Path) -> Any:
        assert right in job.read_text()
        job.write_text(job.read_text().replace(right, wrong))
        return gradients(job)

    monkeypatch.setattr(_step, "gradients", with_mistake)


def save_confident(loss: Callable[[Tensor, Tensor], Tensor], logit: float) -> Path:
    """Save a model of 49,152 words that gives the right one this logit."""
    torch.manual_seed(0)
    table, y = torch.randn(49152, 64), torch.randint(200, [8])
    module = nn.Sequential(nn.Linear(64, 64), nn.Linear(64, len(table), bias=False).requires_grad_(False))
    nn.init.eye_(module[0].weight)
    module[1].weight.copy_(table + 3 * torch.randn(64))
    data = TensorDataset(table[y] / table[y].square().sum(1, keepdim=True) * logit, y)
    return lockstep.torch.save("job", module, data, loss=loss, optimizer=torch.optim.SGD(module[0].parameters()), epochs=1, batch_size=8)


LOSSES = {
    "cross_entropy": F.cross_entropy,
    "float64": lambda z, y: F.cross_entropy(z.double(), y),
    "softmax": lambda z, y: -z.softmax(1).gather(1, y[:, None]).log().mean(),
    "logsumexp": lambda z, y: (z.logsumexp(1, True) - z.gather(1, y[:, None])).mean(),
    "sum": lambda z, y: (z - z.gather(1, y[:, None])).exp().sum(1).log().mean(),
}


@pytest.mark.parametrize("logit", [19.2, 26])
@pytest.mark.parametrize("name", LOSSES)
def test_rounding_of_a_large_vocabulary_is_accepted(name: str, logit: float) -> None:
    assert save_confident(LOSSES[name], logit).exists()


def test_rounding_of_a_long_product_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The gradient of the hidden state begins with the label's term, which absorbs those of the improbable words."""
    torch.manual_seed(0)
    module = nn.Sequential(nn.Linear(64, 64), nn.Linear(64, 49152).requires_grad_(False))
    module[1].weight.add_(1).mul_(0.1)
    module[1].bias[-1] = 17.7
    data = [(torch.randn(8, 64), torch.arange(8))]
    recipe = {"loss": F.cross_entropy, "optimizer": torch.optim.SGD(module[0].parameters()), "epochs": 1}
    assert lockstep.torch.save("job", module, data, **recipe).exists()

    monkeypatch.setattr(_rounding, "_product", torch.mm)
    with pytest.raises(lockstep.InvalidJob, match="differs by"):
        lockstep.torch.save("other", module, data, **recipe)


def test_large_vocabulary_hides_no_mistake(monkeypatch: pytest.MonkeyPatch) -> None:
    plant(monkeypatch, '"cross_entropy": {}', '"cross_entropy": {"label_smoothing": 0.00002}')
    with pytest.raises(lockstep.InvalidJob, match="differs by"):
        save_confident(F.cross_entropy, 19.2)


@pytest.fixture
def large(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let every model count as large."""
    monkeypatch.setattr(_sample, "_MAX_WORK", 1)


@pytest.mark.usefixtures("large")
@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ('"rope_theta": 500.0', '"rope_theta": 520.0'),
        ('"scale": 0.353', '"scale": 0.355'),
        ('"epsilon": 1.0e-05', '"epsilon": 0.003'),
        ('"causal": true', '"causal": true, "window": 9'),
        ('{"gelu_tanh":', '{"silu":'),
    ],
)
def test_subtle_mistakes_are_refused(right: str, wrong: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(monkeypatch, right, wrong)
    with pytest.raises(lockstep.InvalidJob, match="would not train as PyTorch does"):
        saved(Decoder())


@pytest.mark.usefixtures("large")
def test_large_model_computes_only_short_records() -> None:
    shapes = set()

    def note(_: nn.Module, inputs: tuple[Tensor]) -> None:
        if not torch.compiler.is_exporting():
            shapes.add(tuple(inputs[0].shape))

    module = Decoder()
    module.words.register_forward_pre_hook(note)
    assert layers(saved(module), "pack")
    assert shapes == {(2, 11)}


@pytest.mark.usefixtures("large")
@pytest.mark.parametrize("narrowest", [(8, 11, 5, 10), (7, 7, 7, 7)])
def test_short_records_show_that_padding_counts(narrowest: tuple[int, ...]) -> None:
    with pytest.raises(lockstep.InvalidJob, match="mask the padding"):
        saved(Decoder(visible=lambda ones: ones), texts((40, 12, 9, 17, *narrowest)))
