"""The comparison with PyTorch accepts rounding, refuses wrong layers, and is short for large models."""

from collections.abc import Callable
from itertools import count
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
from lockstep.torch._weights import File


def plant(monkeypatch: pytest.MonkeyPatch, right: str, wrong: str) -> None:
    """Put a mistake into each job that is compared."""
    gradients, planted = _step.gradients, set[Path]()

    def with_mistake(job: Path) -> Any:
        if job not in planted:  # a comparison may run its job again
            assert right in job.read_text()
            job.write_text(job.read_text().replace(right, wrong))
            planted.add(job)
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


def save_pale_images(seed: int) -> Path:
    """Save a partly frozen CNN. Its images have little contrast, so batch norm amplifies rounding errors until they flip a ReLU."""

    def block(inputs: int, outputs: int) -> list[nn.Module]:
        return [nn.Conv2d(inputs, outputs, 3, padding=int(inputs > 3), bias=False), nn.BatchNorm2d(outputs), nn.ReLU()]

    torch.manual_seed(seed)
    module = nn.Sequential(*block(3, 32), *block(32, 32), *block(32, 32), *block(32, 64), nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(64, 2))
    module[:9].requires_grad_(False)
    data = TensorDataset(1.5 + 0.02 * torch.randn(8, 3, 12, 12), torch.arange(8) % 2)
    optimizer = torch.optim.SGD(module[9:].parameters())
    return lockstep.torch.save(f"job{seed}", module, data, loss=F.cross_entropy, optimizer=optimizer, epochs=1, batch_size=8)


def distort(monkeypatch: pytest.MonkeyPatch, name: str, change: Callable[[Tensor], Tensor]) -> None:
    """Change one gradient in every result of a compared job."""
    read = File.__getitem__
    monkeypatch.setattr(File, "__getitem__", lambda file, key: change(read(file, key)) if key == name else read(file, key))


def test_flipped_relus_are_accepted() -> None:
    for seed in range(6):  # which seeds flip one depends on the processor
        assert save_pale_images(seed).exists()


def test_an_error_that_moves_with_the_weights_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each run has another wrong channel, as if a ReLU had flipped in it."""
    channels = count()
    distort(monkeypatch, "9.weight", lambda x: x.index_fill(0, torch.tensor(next(channels)), 0))
    assert save_pale_images(0).exists()
    assert next(channels) > 1


WRONG_GRADIENTS: dict[str, Callable[[Tensor], Tensor]] = {
    "too large by 0.5 %": lambda x: 1.005 * x,
    "one channel is lost": lambda x: x.index_fill(0, torch.tensor(1), 0),
    "two channels are swapped": lambda x: x[[1, 0, *range(2, len(x))]],
    "offset by 1 %": lambda x: x + 0.01 * x.square().mean().sqrt(),
    "not a number": lambda x: x.index_fill(0, torch.tensor(1), torch.nan),
}


@pytest.mark.parametrize("mistake", WRONG_GRADIENTS)
@pytest.mark.parametrize(("seed", "name"), list(enumerate(["9.weight", "10.weight", "10.bias", "14.bias"])))
def test_flipped_relus_hide_no_wrong_gradient(seed: int, name: str, mistake: str, monkeypatch: pytest.MonkeyPatch) -> None:
    distort(monkeypatch, name, WRONG_GRADIENTS[mistake])
    with pytest.raises(lockstep.InvalidJob, match=f"the gradient of {name} differs"):
        save_pale_images(seed)
