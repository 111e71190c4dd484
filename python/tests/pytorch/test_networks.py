"""Trains whole networks with lockstep.torch.fit, and compares them with PyTorch."""

import copy
from collections.abc import Iterator
from pathlib import Path

import pytest
import torch
from cluster import Cluster, run
from modules import CASES, RECORDS, Case, create
from torch import Tensor, nn
from torch.utils.data import IterableDataset, TensorDataset

import lockstep
import lockstep.torch


def assert_follows(case: Case, start: dict[str, Tensor], eager: Case) -> None:
    """Each tensor must have moved as in PyTorch, within 1 % of the way."""
    eager.train_eagerly()
    got, want = case.module.state_dict(), eager.module.state_dict()
    copy.deepcopy(eager.module).load_state_dict(got, strict=True)
    for name, tensor in want.items():
        moved = (tensor - start[name]).float().norm()
        assert (got[name] - tensor).float().norm() <= 0.01 * moved + 1e-6, name


@pytest.mark.filterwarnings("error:in eval mode", "ignore:data.t")
@pytest.mark.parametrize("name", CASES)
def test_follows_pytorch_for_ten_steps(name: str) -> None:
    case = create(name)
    start = copy.deepcopy(case.module.state_dict())
    model = lockstep.torch.fit(**case.arguments(), test=case.data, workers=1)
    assert_follows(case, start, create(name))
    *inputs, target = case.data.tensors
    assert model.metrics["test_loss"] == pytest.approx(case.loss(case.module.eval()(*inputs), target).item(), rel=1e-4)


@pytest.mark.parametrize("name", ["encoder", "tagger", "unet", "vit"])
def test_dropout_is_kept_and_gives_one_hash(name: str) -> None:
    job = lockstep.torch.save("job", **create(name, 0.25).arguments())
    assert "0.25" in job.read_text().partition("model:")[2]
    run("train", job, "--workers=3", "--out=saved.safetensors")
    fitted, loaded, plain = create(name, 0.25), create(name, 0.25), create(name)
    lockstep.torch.fit(**fitted.arguments(), workers=1, out="fitted.safetensors")
    assert Path("saved.safetensors").read_bytes() == Path("fitted.safetensors").read_bytes()
    lockstep.torch.load(loaded.module, "saved.safetensors")
    assert all(map(torch.equal, loaded.module.parameters(), fitted.module.parameters(), strict=True))
    plain.train_eagerly()
    assert not torch.allclose(*(next(case.module.parameters()) for case in (plain, fitted)), atol=1e-5)


def test_cluster_gives_the_hash_of_this_machine(plain_cluster: Cluster) -> None:
    here, there = create("mlp", 0.1), create("mlp", 0.1)
    with plain_cluster.client() as client:
        remote = lockstep.torch.fit(**there.arguments(), cluster=client, overrides={"seed": 3})
    assert remote.weights_sha256 == lockstep.torch.fit(**here.arguments(), overrides={"seed": 3}).weights_sha256
    assert all(map(torch.equal, here.module.state_dict().values(), there.module.state_dict().values(), strict=True))


class Siamese(nn.Module):
    """Calls a batch norm twice, and has parameters that layers store transposed, in pieces, or not at all."""

    def __init__(self) -> None:
        super().__init__()
        self.tower, self.attention = (
            nn.Sequential(nn.BatchNorm1d(3, momentum=0.2), nn.Linear(4, 4)),
            nn.MultiheadAttention(4, 2, batch_first=True),
        )
        self.matrix, self.unused = nn.Parameter(torch.randn(4, 2)), nn.Parameter(torch.ones(2))

    def forward(self, a: Tensor, b: Tensor) -> Tensor:
        b = self.tower(b)
        return self.attention(self.tower(a), b, b)[0] @ self.matrix


def siamese() -> Case:
    torch.manual_seed(0)
    module, data = (
        Siamese(),
        TensorDataset(torch.randn(RECORDS, 3, 4), torch.randn(RECORDS, 3, 4) * 2 + 1, torch.randn(RECORDS, 3, 2)),
    )
    return Case(module, data, nn.MSELoss(reduction="sum"), torch.optim.SGD(module.parameters(), 1e-3, weight_decay=0.5))


def test_tensors_in_other_forms_come_back() -> None:
    case = siamese()
    start = copy.deepcopy(case.module.state_dict())
    with pytest.warns(UserWarning, match="tower.0 is called several times"):
        model = lockstep.torch.fit(**case.arguments())
    assert_follows(case, start, siamese())
    with pytest.warns(UserWarning, match="1 parameters .*unused.*not loaded"):
        lockstep.torch.load(siamese().module, model)


def test_load_refuses_another_module() -> None:
    model = lockstep.torch.fit(**(case := create("mlp")).arguments())
    with pytest.raises(lockstep.Error, match="which the module lacks"):
        lockstep.torch.load(nn.Linear(2, 2), model)
    case.module.body[4], first = nn.Linear(2, 16), case.module.shops.weight.detach().zero_()
    with pytest.raises(lockstep.Error, match=r"body.4.weight has the shape \[2, 16\]"):
        lockstep.torch.load(case.module, model)
    assert not first.any()


class Stream(IterableDataset):
    def __iter__(self) -> Iterator[tuple[object, int]]:
        return (((torch.arange(4.0) * i).sin().numpy(), i % 3) for i in range(50))


def test_eval_mode_is_kept_and_any_dataset_works() -> None:
    module = nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.Linear(8, 3)).eval()
    model = lockstep.torch.fit(
        module, Stream(), loss=nn.CrossEntropyLoss(), optimizer=torch.optim.Adam(module.parameters()), epochs=2, batch_size=20
    )
    assert not any(m.training for m in module.modules())
    assert module[1].num_batches_tracked == 6
    assert 0 < model.metrics["train_accuracy"] < 1


class Moments(nn.Module):
    """Its parameters learn the mean and the mean square of some random numbers, in one step of SGD."""

    def __init__(self) -> None:
        super().__init__()
        self.moments = nn.Parameter(torch.zeros(2, 7))

    def forward(self, x: Tensor) -> Tensor:
        draws = [
            nn.functional.dropout(x, 0.2),
            torch.empty_like(x).bernoulli_(0.85).long(),
            torch.bernoulli(x * 0.3),
            torch.rand_like(x),
            torch.randn_like(x) * 0.5 + 1,
            torch.empty_like(x).exponential_(2),
            torch.randn_like(x) * torch.randn_like(x),
        ]
        noise = torch.stack(draws, -1)
        return (noise * self.moments[0] + noise.square() * self.moments[1]).sum(-1)


@pytest.mark.filterwarnings("ignore")
def test_distributions() -> None:
    module, data = Moments(), TensorDataset(torch.ones(100, 2000), torch.zeros(100))
    optimizer = torch.optim.SGD(module.parameters(), 1)
    lockstep.torch.fit(module, data, loss=lambda out, _: -out.mean(), optimizer=optimizer, epochs=1, batch_size=100)
    want = torch.tensor([[1, 0.85, 0.3, 0.5, 1, 0.5, 0], [1.25, 0.85, 0.3, 1 / 3, 1.25, 0.5, 1]])
    assert torch.allclose(module.moments, want, atol=0.02)
