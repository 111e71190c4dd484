"""A function from a batch to the loss, or a module that returns its own."""

import copy
import json
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import torch
from cluster import Cluster
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

import lockstep.torch


@pytest.fixture(autouse=True)
def seeded() -> None:
    torch.manual_seed(0)


def records(**columns: Tensor) -> list[dict[str, Tensor]]:
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]


def labelled() -> list[dict[str, Tensor]]:
    return records(label=torch.arange(6) % 3, image=torch.randn(6, 4), weight=torch.rand(6))


def saved(module: nn.Module, data: Any, step: Callable[[Any], Any] | None = None) -> tuple[list[str], str, str]:
    """Return the inputs of the job, its target, and the kind of its loss."""
    optimizer = torch.optim.SGD(module.parameters(), 0.1)
    text = lockstep.torch.save("job", module, data, step=step, optimizer=optimizer, epochs=1, batch_size=6).read_text()
    arrays, loss = (json.loads(text.split(f"\n{key}: ")[1].splitlines()[0]) for key in ("data", "loss"))
    return arrays["inputs"], arrays["target"], next(iter(loss))


class Weighted(nn.Linear):
    def forward(self, image: Tensor, label: Tensor, weight: Tensor) -> tuple[Tensor, Tensor]:
        scores = super().forward(image)
        return scores, (F.cross_entropy(scores, label, reduction="none") * weight).mean()


def test_module_with_its_own_loss_and_several_labels() -> None:
    assert saved(Weighted(4, 3), labelled()) == (["image"], "target", "composed")


def test_devices_and_logging_are_ignored() -> None:
    module = nn.Sequential(nn.Linear(4, 3), nn.LogSoftmax(1))

    def step(batch: dict[str, Tensor]) -> Tensor:
        loss = F.nll_loss(module(batch["image"].to("cuda", non_blocking=True) + torch.ones(4, device="cuda")), batch["label"].cuda())
        print(loss.item())
        return loss

    assert saved(module, labelled(), step) == (["image"], "label", "cross_entropy")


def test_record_of_one_tensor() -> None:
    module = nn.Sequential(nn.Linear(4, 4), nn.Sigmoid())
    step = lambda x: F.binary_cross_entropy(module(x.view(-1, 4)), x.view(-1, 4), reduction="sum")
    assert saved(module, list(torch.rand(6, 2, 2)), step) == (["x"], "x", "composed")


def test_noise_as_the_target() -> None:
    module = nn.Linear(4, 4)
    step = lambda batch: F.mse_loss(module(batch[0] + (e := torch.randn_like(batch[0]))), e)
    data, optimizer = TensorDataset(torch.rand(640, 4) / 100), torch.optim.SGD(module.parameters(), 1)
    lockstep.torch.fit(module, data, step=step, optimizer=optimizer, epochs=1, batch_size=32, workers=1)
    assert (module.weight - torch.eye(4)).norm() < 0.05  # only if the model and the loss see the same noise


def test_hugging_face_model_predicts_without_labels() -> None:
    transformers = pytest.importorskip("transformers")
    config = transformers.BertConfig(vocab_size=9, hidden_size=8, num_hidden_layers=1, num_attention_heads=2, intermediate_size=8)
    module = transformers.BertForSequenceClassification(config)
    data = records(labels=torch.arange(6) % 2, input_ids=torch.randint(9, [6, 5]))
    assert saved(module, data, lambda batch: module(**batch).loss) == (["input_ids"], "labels", "cross_entropy")


def test_teacher_temperature_and_several_calls() -> None:
    teacher, x = nn.Sequential(nn.Linear(4, 3), nn.BatchNorm1d(3)).eval(), torch.randn(6, 4)

    def loss(student: nn.Module, scale: Tensor, x: Tensor) -> Tensor:
        with torch.no_grad():
            soft = teacher(x).softmax(1)
        pairs = F.cross_entropy(student(x) @ student(x.flip(1)).T * scale, torch.arange(len(x)))
        return pairs + F.kl_div(student(x).log_softmax(1), soft, reduction="batchmean")

    ours = nn.Linear(4, 3), nn.Parameter(torch.tensor(2.0))
    twin = copy.deepcopy(ours)
    got, want = ([*student.parameters(), scale] for student, scale in (ours, twin))
    lockstep.torch.fit(ours[0], list(x), step=lambda x: loss(*ours, x), optimizer=torch.optim.SGD(got, 0.1), epochs=3, batch_size=6)
    optimizer = torch.optim.SGD(want, 0.1)
    for _ in range(3):
        optimizer.zero_grad()
        loss(*twin, x).backward()
        optimizer.step()
    torch.testing.assert_close(got, want)


def test_module_without_a_loss() -> None:
    with pytest.raises(lockstep.InvalidJob, match="must return one number.*give loss"):
        saved(nn.Linear(4, 3), list(torch.rand(6, 4)))


def test_teacher_in_training_mode() -> None:
    module, teacher = nn.Linear(4, 4), nn.BatchNorm1d(4)
    with pytest.raises(lockstep.InvalidJob, match=r"statistics.*eval\(\)"):
        saved(module, list(torch.rand(6, 4)), lambda x: F.mse_loss(module(x), teacher(x)))
    assert not teacher.running_mean.any()


def test_in_batch_negatives_have_one_hash_on_one_and_three_workers_with_a_kill(tmp_path: Path) -> None:
    def fit(**options: Any) -> tuple[str, float]:
        def step(x: Tensor) -> Tensor:
            a, b = module(x), module(x)
            return F.cross_entropy(a @ b.T, torch.arange(len(x))) + F.mse_loss(a, x).sqrt()

        torch.manual_seed(0)
        module, data = nn.Sequential(nn.Dropout(0.2), nn.Linear(4, 4)), list(torch.randn(42, 4))
        options |= {"optimizer": torch.optim.Adam(module.parameters()), "test": data[:13], "epochs": 4, "batch_size": 10}
        model = lockstep.torch.fit(module, data, step=step, **options)
        return model.weights_sha256, model.metrics["test_loss"]

    def replace_worker(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 2:
            cluster.kill("w2")
            cluster.start("w4")

    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.start("w2")
        cluster.start("w3")
        cluster.leader()
        three = fit(cluster=client, overrides={"workers.min": 3}, on_epoch=replace_worker)
        assert "w2" not in cluster.processes
    assert three == fit(workers=1)
