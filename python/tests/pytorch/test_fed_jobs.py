"""Jobs that a loader feeds, with the real program."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from itertools import chain, islice
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import torch
from cluster import TIMEOUT, Cluster
from test_feeding import Noisy, noise, seed
from test_loaders import TEXTS, Encoder, X, masked
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils import data as D

import lockstep
import lockstep.torch
from lockstep._metadata import read_metadata
from lockstep.torch._feed import _handover
from lockstep.torch._feed._collation import examine

LOCAL = {"workers": 1, "threads": 1}


def fit(data: Any, build: Callable[[], nn.Module] = lambda: nn.Linear(3, 2), **options: Any) -> tuple[Tensor, lockstep.Model]:
    seed()
    module = build()
    options = {"loss": F.cross_entropy, "optimizer": torch.optim.SGD(module.parameters(), 0.05)} | options
    model = lockstep.torch.fit(module, data, **options)
    return nn.utils.parameters_to_vector(module.parameters()), model


def loop(data: Any, epochs: int, loss: Any = F.cross_entropy) -> Tensor:
    seed()
    module = nn.Linear(3, 2)
    optimizer = torch.optim.SGD(module.parameters(), 0.05)
    for _ in range(epochs):
        for x, y in data:
            optimizer.zero_grad()
            loss(module(x), y).backward()
            optimizer.step()
    return nn.utils.parameters_to_vector(module.parameters())


class Uneven:
    """Has the label 7 only from its 21st pass on."""

    passes = 0

    def __iter__(self) -> Iterator[tuple[Tensor, Tensor]]:
        self.passes += 1
        for x in X.split([9, 1, 9, 3]):
            y = torch.arange(len(x)) % 2
            y[2:5] = 7 if self.passes > 20 else 0
            yield x + noise(), y


def test_short_batches_and_a_late_ignored_label_follow_the_loop() -> None:
    def loss(scores: Tensor, y: Tensor) -> Tensor:
        return 2 * F.cross_entropy(scores, y, ignore_index=7)

    got, _ = fit(Uneven(), epochs=25, loss=loss, **LOCAL)
    torch.testing.assert_close(got, loop(Uneven(), 25, loss), atol=1e-4, rtol=0)


def test_a_dataset_keeps_its_random_transforms() -> None:
    held_out = [(x, 0) for x in X]  # a list still holds records, not batches
    got, _ = fit(Noisy(), batch_size=4, epochs=3, test=held_out, **LOCAL)
    assert got.equal(fit(D.DataLoader(Noisy(), 4, shuffle=True), epochs=3, **LOCAL)[0])


def test_padded_texts_give_the_tensors_of_written_epochs() -> None:
    loader, options = D.DataLoader(TEXTS, 4, shuffle=True, collate_fn=masked), {"loss": None, "epochs": 12, **LOCAL}
    assert fit(loader, Encoder, **options)[0].equal(fit(loader, Encoder, draws=12, **options)[0])


def test_a_job_that_stops_early_has_read_little() -> None:
    dataset = Noisy()
    fit(D.DataLoader(dataset, 4), epochs=1000, on_epoch=lambda epoch: epoch.stop(), **LOCAL)
    assert dataset.reads < 20 * len(dataset)


class Growing(D.Dataset):
    epoch = 0

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        return X[i].repeat(1 + (self.epoch > 6), 1), i % 2


def test_a_late_long_batch_continues_in_another_job() -> None:
    def loss(scores: Tensor, y: Tensor) -> Tensor:
        return F.cross_entropy(scores[:, 0], y)

    loader = D.DataLoader(Growing(), 4)
    seen: list[int] = []
    got, _ = fit(loader, epochs=8, loss=loss, on_epoch=lambda epoch: seen.append(epoch.number), **LOCAL)
    assert seen == list(range(1, 9))
    torch.testing.assert_close(got, loop(loader, 8, loss), atol=1e-4, rtol=0)


def surprising(kind: str) -> Iterator[tuple[Tensor, Tensor]]:
    """The labels are slices of a large tensor, which changes."""
    labels = torch.zeros(1 << 17, dtype=torch.int64)
    for i in range(60):
        labels[0] = -100 if (kind, i) == ("label", 40) else i % 2
        yield torch.randn(4, 1 + ((kind, i) == ("shape", 40)), 3) + noise(), labels[:4]


def first_position(scores: Tensor, y: Tensor) -> Tensor:
    return F.cross_entropy(scores[:, 0], y)


@pytest.mark.parametrize(("kind", "length"), [("shape", {"steps": 60}), ("label", {"epochs": 3, "steps_per_epoch": 20})])
def test_a_generator_loses_no_batch_between_jobs(kind: str, length: dict[str, int]) -> None:
    test = iter([(X[:, None], torch.arange(22) % 2)])
    got, model = fit(surprising(kind), loss=first_position, test=test, **length, **LOCAL)
    torch.testing.assert_close(got, loop(surprising(kind), 1, first_position), atol=1e-4, rtol=0)
    assert "test_loss" in model.metrics


class Scheduled:
    """Its long batch is within the third of four epochs."""

    def __init__(self, interval: str) -> None:
        seed()
        self.module, self.interval = nn.Linear(3, 2), interval
        self.optimizer = torch.optim.Adam(self.module.parameters(), 0.05)
        self.scheduler = torch.optim.lr_scheduler.OneCycleLR(self.optimizer, 0.05, 60 if interval == "batch" else 4, cycle_momentum=False)

    def fit(self, **options: Any) -> str:
        options |= {"optimizer": self.optimizer, "scheduler": self.scheduler, "scheduler_step": None if self.interval == "batch" else "epoch"}
        return lockstep.torch.fit(self.module, surprising("shape"), loss=first_position, epochs=4, steps_per_epoch=15, **options).weights_sha256

    def loop(self) -> None:
        for step, (x, y) in enumerate(surprising("shape"), 1):
            self.optimizer.zero_grad()
            first_position(self.module(x), y).backward()
            self.optimizer.step()
            if self.interval == "batch" or step % 15 == 0:
                self.scheduler.step()

    def state(self) -> Any:
        return self.module.state_dict(), self.optimizer.state_dict()["state"], self.scheduler.last_epoch


@pytest.mark.filterwarnings("error:scheduler")
@pytest.mark.parametrize("interval", ["batch", "epoch"])
def test_several_jobs_follow_the_loop_to_one_hash_through_an_interruption(
    interval: str, plain_cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    def interrupt(epoch: lockstep.torch.Epoch) -> None:
        seen.append((epoch.number, epoch.step))
        if len(seen) == 4:
            raise KeyboardInterrupt

    seen: list[tuple[int, int]] = []
    where = LOCAL if interval == "batch" else {"cluster": plain_cluster.addresses["c1"]}
    want = Scheduled(interval)
    want.loop()

    got = Scheduled(interval)
    with pytest.raises(KeyboardInterrupt):
        got.fit(on_epoch=interrupt, **where)
    torch.testing.assert_close(got.state(), Scheduled(interval).state(), atol=0, rtol=0)

    digest = got.fit(on_epoch=interrupt, **where)
    assert seen == [(1, 15), (2, 30), (3, 45), (4, 60), (4, 60)]
    assert "an earlier call has finished its jobs" in capsys.readouterr().err
    torch.testing.assert_close(got.state(), want.state(), atol=1e-4, rtol=0)
    assert not list(Path("home").rglob("*.pt"))
    assert Scheduled(interval).fit(workers=3, threads=1) == digest


@pytest.mark.parametrize("pausing", [1, 2])
def test_groups_whose_rate_is_0_for_a_whole_job_keep_their_moments(pausing: int) -> None:
    def create() -> Scheduled:
        script = Scheduled("epoch")
        script.optimizer = torch.optim.Adam([{"params": x} for x in script.module.parameters()], 0.05)
        factors = [lambda epoch: float(epoch != 2)] * pausing + [lambda _: 1] * (2 - pausing)
        script.scheduler = torch.optim.lr_scheduler.LambdaLR(script.optimizer, factors)
        return script

    want = create()
    want.loop()

    got = create()
    got.fit(**LOCAL)
    torch.testing.assert_close(got.state(), want.state(), atol=1e-4, rtol=0)


def test_a_later_job_has_its_own_seed_whatever_the_callback_does() -> None:
    def train(**options: Any) -> lockstep.Model:
        return fit(surprising("shape"), loss=first_position, steps=60, steps_per_epoch=20, **options, **LOCAL)[1]

    assert train(on_epoch=lambda _: torch.manual_seed(77)).weights_sha256 == train().weights_sha256

    train(overrides={"seed": 5}, out="model.safetensors")
    assert "seed: 45" in read_metadata("model.safetensors")["lockstep.job"].splitlines()


@pytest.mark.parametrize("has_earlier", [False, True])
def test_a_refused_later_job_keeps_out_and_names_the_weights(has_earlier: bool, capsys: pytest.CaptureFixture[str]) -> None:
    def loss(scores: Tensor, y: Tensor) -> Tensor:
        return F.cross_entropy(scores.mean(1), y)

    out = Path("model.safetensors")
    if has_earlier:
        fit(surprising("none"), loss=loss, steps=2, out=out, **LOCAL)
    earlier = out.read_bytes() if has_earlier else b""
    with pytest.raises(lockstep.InvalidJob, match="would pad"):
        fit(surprising("shape"), loss=loss, steps=60, out=out, checkpoint_dir="store", **LOCAL)
    assert out.read_bytes() == earlier if earlier else not out.exists()

    (saved,) = Path("store").glob("*.pt")
    assert saved.name in capsys.readouterr().err
    weights = nn.utils.parameters_to_vector(torch.load(saved)["module"].values())
    torch.testing.assert_close(weights, loop(islice(surprising("shape"), 40), 1, loss), atol=1e-4, rtol=0)


@pytest.mark.parametrize("free", [0, 500])
def test_only_abandoned_handovers_expire_on_a_full_disk(free: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_handover, "shutil", SimpleNamespace(disk_usage=lambda _: SimpleNamespace(total=1000, free=free)))

    def age(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 3:
            os.utime(next(store.glob("linear-*.pt")), (0, 0))
        if epoch.number == 6:
            assert next(store.glob("linear-*.pt")).stat().st_mtime

    store = Path("store")
    store.mkdir()
    for name in ("old.handover.pt", "own.pt"):
        (store / name).write_bytes(b"weights")
        os.utime(store / name, (0, 0))
    (store / "new.handover.pt").touch()

    batches = chain(surprising("shape"), surprising("none"))
    fit(batches, loss=first_position, epochs=6, steps_per_epoch=20, on_epoch=age, checkpoint_dir=store, **LOCAL)
    old = {"old.handover.pt"} if free else set()
    assert {file.name for file in store.glob("*.pt")} == {"new.handover.pt", "own.pt"} | old


def test_a_failed_job_names_the_arguments_of_python() -> None:
    with pytest.raises(lockstep.JobFailed, match="the same call continues from there; add unfinished=True"):
        fit(Uneven(), epochs=25, overrides={"checkpoint.every": 10}, **LOCAL)


def test_resized_records_show_no_padding_value() -> None:
    def resize(records: list[Tensor]) -> Tensor:
        return F.interpolate(torch.stack(records)[:, None], 40 if len(records) > 8 else 5, mode="linear")

    assert set(examine(D.DataLoader(X, 4, collate_fn=resize)).padding.values()) == {0}


def test_late_texts_that_are_more_and_longer_follow_the_loop() -> None:
    def batches() -> Iterator[dict[str, Tensor]]:
        return (masked([*TEXTS[:9], TEXTS[4].repeat(2)] if i == 35 else TEXTS[2:6]) for i in range(40))

    got, _ = fit(batches(), Encoder, loss=None, steps=99, overrides={"steps": 40}, **LOCAL)
    seed()
    optimizer = torch.optim.SGD((module := Encoder()).parameters(), 0.05)
    for batch in batches():
        optimizer.zero_grad()
        module(**batch).backward()
        optimizer.step()
    torch.testing.assert_close(got, nn.utils.parameters_to_vector(module.parameters()), atol=1e-3, rtol=0)


def pseudo_labels(teacher: nn.Module, _held: nn.Module | None, records: list[Tensor]) -> tuple[Tensor, Tensor]:
    return torch.stack(records), teacher(torch.stack(records)).argmax(1)


@pytest.mark.parametrize("workers", [{}, {"num_workers": 1}, {"num_workers": 1, "multiprocessing_context": "fork"}])
def test_a_loader_that_calls_the_module_is_named(workers: dict[str, Any]) -> None:
    module = nn.Linear(3, 2)
    with pytest.warns(UserWarning, match="the loader calls the module"):
        fit(D.DataLoader(X, 11, collate_fn=partial(pseudo_labels, module, None), **workers), lambda: module, epochs=1, **LOCAL)


@pytest.mark.filterwarnings("error:the loader calls the module")
def test_a_worker_may_hold_the_module_and_call_another() -> None:
    module = nn.Linear(3, 2)
    fit(D.DataLoader(X, 11, collate_fn=partial(pseudo_labels, nn.Linear(3, 2), module), num_workers=1), lambda: module, epochs=1, **LOCAL)


def test_spawned_workers() -> None:
    def loader() -> D.DataLoader:
        return D.DataLoader(Noisy(), 4, shuffle=True, num_workers=1, multiprocessing_context="spawn", persistent_workers=True)

    torch.testing.assert_close(fit(loader(), epochs=7, **LOCAL)[0], loop(loader(), 7), atol=1e-4, rtol=0)


def test_a_constant_that_changes_late_is_refused() -> None:
    module = nn.Linear(3, 1)
    batches = ({"x": X, "factor": 1 + (i > 40)} for i in range(50))
    with pytest.raises(lockstep.InvalidJob, match="step reads batch..factor"):
        fit(batches, lambda: module, loss=None, step=lambda batch: module(batch["x"]).mean() * batch["factor"], steps=50, **LOCAL)


def test_a_failed_loader_continues(capsys: pytest.CaptureFixture[str]) -> None:
    def draw() -> float:
        if dataset.reads == 600:
            raise OSError("a damaged image")
        return noise()

    dataset = Noisy(draw)
    loader = D.DataLoader(dataset, 4, shuffle=True)
    with pytest.raises(OSError, match="a damaged image"):
        fit(loader, epochs=30, **LOCAL)
    assert "the same call continues from there; add unfinished=True" in capsys.readouterr().err

    so_far, _ = fit(loader, epochs=30, unfinished=True)
    got, model = fit(loader, epochs=30, **LOCAL)
    assert "continuing the interrupted" in model.notes and "different batches" not in model.notes
    assert not so_far.equal(got) and not so_far.equal(loop(loader, 0))
    torch.testing.assert_close(got, loop(loader, 30), atol=1e-4, rtol=0)


@pytest.mark.parametrize("local", [True, False])
def test_an_unseeded_script_is_told(local: bool, plain_cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    def build() -> nn.Module:
        torch.seed()
        return nn.Linear(3, 2)

    def interrupt(_: object) -> None:
        said.append(capsys.readouterr().err)
        raise KeyboardInterrupt

    said: list[str] = []
    where = LOCAL if local else {"cluster": plain_cluster.addresses["c1"]}
    for _ in range(2):
        with pytest.raises(KeyboardInterrupt):
            fit([(X, torch.arange(22) % 2)], build, epochs=3, on_epoch=interrupt, **where)
        assert "keeps its start weights; the script does not call torch.manual_seed" in capsys.readouterr().err
    assert ["torch.manual_seed" in text for text in said] == [False, True]


def test_a_cancelled_job_continues_with_its_callback(plain_cluster: Cluster) -> None:
    def interrupt(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 9:
            raise KeyboardInterrupt

    loader, options = D.DataLoader(Noisy(), 4, shuffle=True), {"epochs": 12, "cluster": plain_cluster.addresses["c1"]}
    with pytest.raises(KeyboardInterrupt):
        fit(loader, on_epoch=interrupt, **options)
    got, model = fit(loader, on_epoch=lambda _: noise(), **options)
    assert "attached to" in model.notes
    torch.testing.assert_close(got, loop(loader, 12), atol=1e-4, rtol=0)


def script(dataset: Noisy, **options: Any) -> str:
    def build() -> nn.Module:
        return nn.Sequential(nn.Linear(3, 8, bias=False), nn.BatchNorm1d(8), nn.Dropout(0.2), nn.Linear(8, 2))

    return fit(D.DataLoader(dataset, 8, shuffle=True), build, epochs=100, **options)[1].weights_sha256


def test_one_hash_through_a_killed_script_worker_and_leader(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    def draw() -> float:
        if dataset.reads in (700, 1100):
            killed.append("w2" if dataset.reads == 700 else cluster.leader())
            cluster.kill(killed[-1])
            cluster.start(killed[-1])
        return noise()

    dataset, killed = Noisy(draw), list[str]()
    with closing(Cluster(tmp_path, coordinators=3, tls=False)) as cluster:
        cluster.start("w2")
        cluster.start("w3")
        cluster.leader()
        addresses = ",".join(cluster.addresses.values())
        env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        assert subprocess.run([sys.executable, __file__, addresses], env=env, timeout=5 * TIMEOUT, check=False).returncode == -signal.SIGKILL

        want = script(Noisy(), **LOCAL)
        assert script(dataset, cluster=addresses, overrides={"workers.min": 3}) == want
    assert len(killed) == 2
    assert "attached to" in capsys.readouterr().err


if __name__ == "__main__":  # the script that is killed
    doomed = Noisy(lambda: noise() if doomed.reads < 900 else os.kill(os.getpid(), signal.SIGKILL))
    script(doomed, cluster=sys.argv[1], overrides={"workers.min": 3})
