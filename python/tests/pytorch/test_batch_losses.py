"""Losses of the whole batch, and code with a fixed batch size. Saving a job compares its loss and gradients with PyTorch."""

import copy
import json
from collections.abc import Callable
from itertools import combinations
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

import lockstep.torch

BATCH = 10
OTHERS = ~torch.eye(2 * BATCH, dtype=torch.bool)


@pytest.fixture(autouse=True)
def seeded() -> None:
    torch.manual_seed(0)


class Views(nn.Linear):
    """Embeds two views of each record in one batch."""

    def __init__(self) -> None:
        super().__init__(3, 4)

    def forward(self, x: Tensor) -> Tensor:
        return super().forward(torch.cat([x[:, :3], x[:, 3:]]))


class Towers(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.image, self.text, self.scale = nn.Linear(3, 4), nn.Linear(3, 4), nn.Parameter(torch.tensor(1.0))

    def forward(self, x: Tensor) -> Tensor:
        return self.scale.exp() * F.normalize(self.image(x[:, :3])) @ F.normalize(self.text(x[:, 3:])).t()


class Fixed(nn.Linear):
    def __init__(self) -> None:
        super().__init__(6, 4)

    def forward(self, x: Tensor) -> Tensor:
        assert x.shape[0] == BATCH
        return super().forward(x.view(BATCH, -1) + torch.ones(BATCH, 6))


def plain() -> nn.Module:
    return nn.Linear(6, 4)


def dice(out: Tensor, y: Tensor) -> Tensor:
    p, hot = out.softmax(1), F.one_hot(y, 4).float()
    both, each = 2 * (p * hot).sum(0), p.sum(0) + hot.sum(0)
    return F.cross_entropy(out, y, ignore_index=1) + 1 - ((both + 1e-6) / (torch.where(each == 0, both, each) + 1e-6)).mean()


def focal(out: Tensor, y: Tensor) -> Tensor:
    each = F.cross_entropy(out, y, torch.arange(1.0, 5), reduction="none")
    return ((1 - torch.exp(-each)) ** 2 * each).mean()


def symmetric(logits: Tensor, _: Tensor) -> Tensor:
    labels = torch.arange(len(logits), device=logits.device)
    return (F.cross_entropy(logits, labels) + F.cross_entropy(logits.t(), labels)) / 2


def nt_xent(z: Tensor, _: Tensor) -> Tensor:
    scores, own = F.cosine_similarity(z[:, None], z[None], dim=-1) / 0.5, torch.eye(z.shape[0], dtype=torch.bool)
    scores.masked_fill_(own, -9e15)
    return (scores.logsumexp(-1) - scores[own.roll(z.shape[0] // 2, 0)]).mean()


def nt_xent_by_labels(z: Tensor, y: Tensor) -> Tensor:
    scores, n = z @ z.T, y.size(0)
    scores.fill_diagonal_(-torch.inf)
    return F.cross_entropy(scores, torch.cat([torch.arange(n) + n, torch.arange(n)]))


def nt_xent_by_selection(z: Tensor, n: int) -> Tensor:
    record, own = torch.arange(n).repeat(2), torch.eye(2 * n, dtype=torch.bool)
    same, scores = (record[None] == record[:, None])[~own].view(2 * n, -1), (z @ z.T)[~own].view(2 * n, -1)
    logits = torch.cat([scores[same].view(2 * n, -1), scores[~same].view(2 * n, -1)], 1)
    return F.cross_entropy(logits, torch.zeros(2 * n, dtype=torch.long))


def nt_xent_by_diagonals(z: Tensor, _: Tensor) -> Tensor:
    scores = z @ z.T
    scores[~OTHERS] = -torch.inf
    positives = torch.cat([torch.diag(scores, BATCH), torch.diag(scores, -BATCH)])
    return (scores.logsumexp(1) - positives).sum() / (2 * BATCH)


def supervised(z: Tensor, y: Tensor) -> Tensor:
    same = (y[:, None] == y).float()
    others = torch.scatter(torch.ones_like(same), 1, torch.arange(z.shape[0]).view(-1, 1), 0)
    return -((same * others * (z @ z.T).log_softmax(1)).sum(1) / (same * others).sum(1).clamp(min=1)).mean()


def redundancy(z: Tensor, _: Tensor) -> Tensor:
    a, b = ((view - view.mean(0)) / view.std(0) for view in z.chunk(2))
    return (a.T @ b / len(a) - torch.eye(4)).square().sum()


# The module, the loss, and the sizes in the job's field batch. The last batch has 3 records, unless the name says fixed.
EACH = [BATCH, 8, 3]
CASES: dict[str, tuple[Callable[[], nn.Module], Callable[..., Tensor], list[int]]] = {
    "focal": (plain, focal, []),
    "weighted records": (plain, lambda out, y: (nn.NLLLoss(reduction="none")(out, y) * y).sum() / y.sum(), []),
    "len": (plain, lambda out, y: F.cross_entropy(out.view(len(out), -1), y, reduction="sum") / len(y), []),
    "dice": (plain, dice, [0]),
    "rmse": (plain, lambda out, y: F.mse_loss(out[:, 0], y.float()).sqrt(), [0]),
    "masked means": (plain, lambda out, y: sum((out[:, k] * (y > k)).sum() / (y > k).sum().clamp(min=1) for k in (0, 1)), [0]),
    "sums and means": (plain, lambda out, y: F.cross_entropy(out, y) + out.abs().sum() + out.square().sum() / len(y), [0]),
    "limited sum": (plain, lambda out, y: out.sum() / (y / 99).sum().clamp(min=1), [0]),
    "function of the size": (plain, lambda out, y: out.sum() / torch.sym_max(y.shape[0], 4) + (out**2 / len(y)).sum(), EACH),
    "norm and maximum": (plain, lambda out, y: out.norm() + out.max(0)[0].sum() + out.flatten().var(), EACH),
    "clip": (Towers, symmetric, EACH),
    "nt_xent": (Views, nt_xent, EACH),
    "nt_xent by labels": (Views, nt_xent_by_labels, EACH),
    "nt_xent by selection": (Views, lambda z, y: nt_xent_by_selection(z, len(y)), EACH),
    "supervised": (plain, supervised, EACH),
    "unbound views": (plain, lambda z, y: supervised(torch.cat(z.view(-1, 2, 2).unbind(1)), y.repeat(2)), EACH),
    "redundancy": (Views, redundancy, EACH),
    "fixed selection": (Views, lambda z, _: nt_xent_by_selection(z, BATCH), [BATCH]),
    "fixed diagonals": (Views, nt_xent_by_diagonals, [BATCH]),
    "fixed loop": (plain, lambda out, y: sum(out[i, 0] * y[i] for i in range(len(y))), [BATCH]),
    "fixed module": (Fixed, focal, []),
}


def arguments(module: nn.Module, loss: Callable[..., Tensor], records: int) -> dict[str, Any]:
    data, optimizer = TensorDataset(torch.randn(records, 6), torch.arange(records) % 4), torch.optim.SGD(module.parameters(), 0.1)
    return {"module": module, "data": data, "loss": loss, "optimizer": optimizer, "epochs": 1, "batch_size": BATCH}


def loss_of(job: Path) -> dict[str, Any]:
    return json.loads(job.read_text().split("\nloss: ")[1].splitlines()[0])["composed"]


@pytest.mark.parametrize("name", CASES)
@pytest.mark.filterwarnings("error:the job computes different gradients")
def test_gradients(name: str) -> None:
    module, loss, sizes = CASES[name]
    job = lockstep.torch.save("job", **arguments(module(), loss, 2 * BATCH if "fixed" in name else BATCH + 3))
    assert [entry["records"] for entry in loss_of(job).get("batch", [])] == sizes
    assert "len" not in globals()


def test_penalty_on_parameters() -> None:
    parameters = list((module := plain()).parameters())
    lockstep.torch.save("job", **arguments(module, lambda out, y: out.square().sum() + sum(p.norm() for p in parameters), 13))


def test_order_of_a_loader_is_not_lost_silently() -> None:
    given = arguments(plain(), lambda out, _: (out[1:] - out[:-1]).square().mean(), BATCH)
    with pytest.raises(lockstep.InvalidJob, match="order of the records"):
        lockstep.torch.save("job", **given | {"data": DataLoader(given["data"], BATCH), "batch_size": None})


@pytest.mark.parametrize("loss", [focal, dice])
def test_dataset_is_permuted_for_a_loss_of_the_batch(loss: Callable[..., Tensor]) -> None:
    lockstep.torch.save("job", **(given := arguments(plain(), loss, BATCH)))
    want = [(x.tolist(), y.item()) for x, y in given["data"]]
    got = list(zip(*(np.load(f"job/train/{name}.npy").tolist() for name in "xy"), strict=True))
    assert sorted(got) == sorted(want) and (got == want) == (loss is focal)


def test_split_without_a_whole_batch() -> None:
    given = arguments(Views(), nt_xent_by_diagonals, BATCH)
    with pytest.raises(lockstep.InvalidJob, match="test: has 4 records.*batches of 10"):
        lockstep.torch.save("job", **given, test=TensorDataset(*given["data"][:4]))


def test_masks_of_a_large_batch_fit_the_job() -> None:
    given = arguments(Views(), lambda z, _: nt_xent_by_selection(z, 256), 256) | {"batch_size": 256}
    job = lockstep.torch.save("job", **given)
    assert job.stat().st_size < 30_000
    lockstep.torch.load(trained := Views(), lockstep.train(job, workers=1, threads=1))
    nt_xent_by_selection(given["module"](given["data"].tensors[0]), 256).backward()
    given["optimizer"].step()
    torch.testing.assert_close(trained.state_dict(), given["module"].state_dict())


def test_branch_in_the_last_batch() -> None:
    given = arguments(plain(), lambda z, _: z.mean() + ((z @ z.T).mean() if z.shape[0] > 1 else 0), BATCH + 1)
    with pytest.warns(UserWarning, match="last batch of each epoch"):
        lockstep.torch.save("job", **given)


@pytest.mark.parametrize(("name", "last"), [("dice", 2), ("clip", 2), ("nt_xent", 2), ("nt_xent by selection", 1)])
def test_epoch_with_a_short_batch(name: str, last: int) -> None:
    """The job shuffles, so it must equal PyTorch for one choice of the last batch."""
    given = arguments(module := CASES[name][0](), loss := CASES[name][1], BATCH + last)
    start, (x, y) = copy.deepcopy(module), given["data"].tensors
    lockstep.torch.fit(**given, threads=1)

    def distance(short: tuple[int, ...]) -> float:
        optimizer = torch.optim.SGD((twin := copy.deepcopy(start)).parameters(), 0.1)
        for batch in ([i for i in range(len(x)) if i not in short], list(short)):
            optimizer.zero_grad()
            loss(twin(x[batch]), y[batch]).backward()
            optimizer.step()
        return max((a - b).abs().max().item() for a, b in zip(module.parameters(), twin.parameters(), strict=True))

    assert min(map(distance, combinations(range(len(x)), last))) < 1e-5
