"""fit keeps what a script's DataLoader and its loop did."""

import copy
import random
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from itertools import count, product
from pathlib import Path
from threading import Thread
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from cluster import TIMEOUT, Cluster
from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils.rnn import pad_sequence
from torch.utils import data as D
from tqdm import tqdm

import lockstep
import lockstep.torch
from lockstep import _scratch
from lockstep.torch._feed import _arrays, _reading
from lockstep.torch._training import Training

X = torch.arange(66.0).view(22, 3).sin()
PLAIN = D.TensorDataset(X, torch.arange(22))
TEXTS = [torch.arange(n) * n % 7 + 2 for n in (3, 5, 4, 2, 23, 6, 3, 9, 4, 7, 2, 5, 8, 3)]


class Jittered(D.Dataset):
    def __init__(self, only: int | None = None, records: int = 22) -> None:
        self.only, self.records = only, records

    def __len__(self) -> int:
        return self.records

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        return X[i % 22] + (torch.rand(3) if self.only in (None, i) else 0), i


def read(
    data: Any, epochs: int | None = 3, steps: int | None = None, draws: int | None = None, size: int | None = None, period: int | None = None
) -> _reading.Splits:
    recipe = None, None, torch.optim.SGD([nn.Parameter(torch.zeros(1))]), None, None, None
    return _reading.Splits(Path(), Training(nn.Identity(), {"train": data}, *recipe, epochs, steps, period, size, draws))


def centered(records: list[Any]) -> Any:
    x, y = D.default_collate(records)
    return x - x.mean(0), y


@pytest.mark.parametrize(
    ("options", "order", "records"),
    [
        ({"shuffle": True, "drop_last": True}, {"drop_last": True}, range(22)),
        ({"drop_last": True, "collate_fn": centered}, {"shuffle": "none"}, range(20)),
        ({"sampler": D.SubsetRandomSampler([9, 3, 5, 7, 1])}, {}, [9, 3, 5, 7, 1]),
        ({"sampler": D.DistributedSampler(PLAIN, 1, 0)}, {}, range(22)),
    ],
)
def test_fixed_records_are_read_once(options: dict[str, Any], order: dict[str, Any], records: Iterable[int]) -> None:
    got = read(D.DataLoader(PLAIN, 4, **options))
    assert (got.batch_size, got.order, sorted(got.train["x2"])) == (4, order, sorted(records))
    assert (got.train["x2"].tolist() == list(records)) == ("shuffle" in order)


@pytest.mark.parametrize(
    "loader",
    [
        D.DataLoader(Jittered(), 4, shuffle=True, drop_last=True),
        D.DataLoader(Jittered(only=1, records=99), 50, num_workers=1),
        D.DataLoader(PLAIN, 4, sampler=D.WeightedRandomSampler(range(22), 10)),
        D.DataLoader(PLAIN, 4, shuffle=True, collate_fn=centered),
        D.DataLoader(Jittered(), 4, sampler=D.DistributedSampler(PLAIN, 1, 0)),
    ],
)
def test_random_loaders_give_the_batches_of_the_loop(loader: D.DataLoader) -> None:
    torch.manual_seed(0)
    got, want = read(loader), []
    torch.manual_seed(0)
    for epoch in range(3):
        getattr(loader.sampler, "set_epoch", int)(epoch)
        want += [x for x, _ in loader]
    assert got.order == {"shuffle": "none", "draws": 3}
    assert np.array_equal(got.train["x1"], torch.cat(want))


def test_draws_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_reading, "_DRAWN_BYTES", 1000)
    loader = D.DataLoader(Jittered(), 4, shuffle=True)
    with pytest.warns(UserWarning, match="only 2 of the 3 epochs.*draws=3"):
        assert read(loader).order == {"draws": 2}
    assert read(loader, draws=3).train.records == 66
    assert read((X + i for i in count()), 9, period=1).order["draws"] == 9
    finite = D.DataLoader(X, 2)
    with pytest.warns(UserWarning, match="of the 500 epochs from the loader"):
        assert len(finite) <= read(finite, None, 500, period=1).order["draws"] < 500
    with pytest.warns(UserWarning, match="first 4 records"):
        read(finite, None, 500, period=1, draws=2)
    assert read((X[:4] + i for i in count()), None, 5).train.records == 20


class Stream(D.IterableDataset):
    position = 0

    def set_epoch(self, epoch: int) -> None:
        self.position = epoch

    def __iter__(self) -> Iterator[Tensor]:
        return iter(X + self.position)


def test_streams(monkeypatch: pytest.MonkeyPatch) -> None:
    loader = D.DataLoader(stream := Stream(), 4)
    assert np.array_equal(read(tqdm(loader, disable=True), 2).train["x"], torch.cat([X, X + 1]))
    stream.set_epoch(7)
    assert np.array_equal(read(loader, 1).train["x"], X + 7)
    for length in ((2, None), (None, 12), (None, 12)):
        assert np.array_equal(read(loader, *length).train["x"], torch.cat([X, X + 1]))
    assert read((X[:4] for _ in count()), None, 5, size=8).train.records == 40
    monkeypatch.setattr(_reading, "_DRAWN_BYTES", 1000)
    with pytest.raises(lockstep.InvalidJob, match="endless, pass steps="):
        read(X for _ in count())


def test_collator_with_a_generator_of_its_own() -> None:
    def mixup(records: list[Tensor]) -> Tensor:
        x = torch.stack(records)
        return (x + x.flip(0)) / 2 if own.random() < 0.2 else x

    own = random.Random(0)
    assert read(D.DataLoader(X, 4, shuffle=True, collate_fn=mixup)).order["draws"] == 3


def test_records_that_are_batches() -> None:
    got = read(D.DataLoader([{"x": x, "size": (2, 3)} for x in X.split(11)], collate_fn=lambda b: b[0]))
    assert (got.batch_size, got.layout.rebuild([X])["size"]) == (11, (2, 3))


def test_distinct_integers_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_arrays, "_MAX_VALUES", 2)
    assert read([torch.arange(-1, 99)]).train.integers == {"x": {-1, 0, 98}}


@dataclass
class Prefetcher:
    loader: D.DataLoader

    def __iter__(self) -> Iterator[Any]:
        return iter(self.loader)


def test_wrappers_for_several_processes() -> None:
    with pytest.warns(UserWarning, match="global batch of 8"):
        got = read(D.DataLoader(PLAIN, 4, sampler=D.DistributedSampler(PLAIN, 2, 1)))
    assert (got.batch_size, got.train.records) == (8, 22)
    prepare = pytest.importorskip("accelerate.data_loader").prepare_data_loader
    got = read(prepare(D.DataLoader(PLAIN, 4, shuffle=True), use_seedable_sampler=True))
    assert (got.batch_size, got.order) == (4, {})
    with pytest.raises(lockstep.InvalidJob, match="run one process"):
        read(prepare(D.DataLoader(PLAIN, 4), num_processes=2, process_index=0))


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (D.DataLoader(PLAIN, batch_sampler=[[0, 1, 2], [3], [4, 5, 6]]), "batches of 1 and 3 records"),
        (D.DataLoader(PLAIN, 4, collate_fn=list), "batches of|a batch lacks"),
        (Prefetcher(D.DataLoader(PLAIN, 4, sampler=D.DistributedSampler(PLAIN, 2, 1))), "one of 2 processes"),
        (iter([X, X]), "epoch 2 has 0 records"),
        (D.DataLoader(PLAIN, 4, sampler=D.RandomSampler(PLAIN, True, 10**15)), "limit them with steps"),
        (D.DataLoader(PLAIN, 40, shuffle=True, drop_last=True), "whole batch"),
    ],
)
def test_refused_loaders(data: Any, message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        read(data)


def arguments(module: nn.Module, step: Callable[[Any, Any], Tensor]) -> dict[str, Any]:
    return {"module": module, "step": partial(step, module), "optimizer": torch.optim.SGD(module.parameters(), 0.05), "epochs": 2}


def follows_the_loop(module: nn.Module, loader: Any, step: Callable[[Any, Any], Tensor]) -> str:
    """Train a saved job and the loop, and return the job."""
    start, eager = copy.deepcopy(module), arguments(copy.deepcopy(module), step)
    torch.manual_seed(1)
    job = lockstep.torch.save("job", data=loader, **arguments(module, step))
    lockstep.torch.load(module, lockstep.train(job, workers=1, threads=1))
    torch.manual_seed(1)
    for batch in [*loader, *loader]:
        eager["optimizer"].zero_grad()
        eager["step"](batch).backward()
        eager["optimizer"].step()
    got, want, first = (nn.utils.parameters_to_vector(m.parameters()) for m in (module, eager["module"], start))
    assert (got - want).norm() < 1e-3 * (want - first).norm()
    return job.read_text()


def nested(records: list[Any]) -> Any:
    x, y = D.default_collate(records)
    return SimpleNamespace(y=y, views=(x.T, {"twice": 2 * x}), files=[f"{i}.png" for i in y], factor=0.1, draw=random.random())


def test_nested_batches_with_other_fields() -> None:
    loader = D.DataLoader(Jittered(), 5, shuffle=True, collate_fn=nested)
    for step in (lambda m, b: m(b.views[0].T).mean() * b.draw, lambda m, b: m(b.views[0].T).sum() / len(b.files)):
        with pytest.raises(lockstep.InvalidJob, match="step reads batch..(draw|files)"):
            lockstep.torch.save("job", data=loader, **arguments(nn.Linear(3, 1), step))
    follows_the_loop(
        nn.Linear(3, 1), loader, lambda m, b: F.mse_loss(m(b.views[0].T + b.views[1]["twice"])[:, 0], b.y * b.factor)
    )


def masked(texts: list[Tensor]) -> dict[str, Tensor]:
    """Collate as for a masked language model. Token 1 is the padding."""
    ids = pad_sequence(texts, batch_first=True, padding_value=1)
    hidden = (torch.rand(ids.shape) < 0.6) & (ids != 1)
    return {
        "input_ids": ids.masked_fill(hidden, 0),
        "attention_mask": (ids != 1).long(),
        "labels": ids.masked_fill(~hidden, -100),
    }


class Encoder(nn.Module):
    def __init__(self, dropout: float = 0) -> None:
        super().__init__()
        self.words, self.head = nn.Embedding(9, 8), nn.Linear(8, 9)
        self.block = nn.TransformerEncoderLayer(8, 2, 12, dropout, batch_first=True)

    def forward(self, input_ids: Tensor, attention_mask: Tensor, labels: Tensor) -> Tensor:
        x = self.block(self.words(input_ids), src_key_padding_mask=attention_mask == 0)
        return F.cross_entropy(self.head(x).flatten(0, 1), labels.flatten())


@pytest.mark.parametrize("name", ["torch", "llama"])
def test_padding_is_skipped(name: str) -> None:
    torch.manual_seed(0)
    module, step = Encoder(), lambda m, b: m(**b)
    if name == "llama":
        hf = pytest.importorskip("transformers")
        config = hf.LlamaConfig(vocab_size=9, hidden_size=8, intermediate_size=12, num_hidden_layers=1, num_attention_heads=2)
        module, step = hf.LlamaForCausalLM(config), lambda m, b: m(**b).loss
    job = follows_the_loop(module, D.DataLoader(TEXTS, 4, shuffle=True, collate_fn=masked), step)
    assert '"lengths": {"length": 23}' in job


def test_padding_that_counts_is_refused_or_computed() -> None:
    def step(m: nn.Module, ids: Tensor) -> Tensor:
        return m(ids).mean(1).square().mean()

    module, pad = nn.Sequential(nn.Embedding(9, 4), nn.Linear(4, 2)), partial(pad_sequence, batch_first=True, padding_value=1)
    with pytest.raises(lockstep.InvalidJob, match=r"batch to \[23\] with 1.*the loss differs"):
        lockstep.torch.save("job", data=D.DataLoader(TEXTS, 4, collate_fn=pad), **arguments(module, step))
    assert "pack" not in follows_the_loop(module, D.DataLoader(pad(TEXTS), 4), step)


@pytest.mark.filterwarnings("ignore:scheduler_step")
def test_one_hash_on_one_and_three_workers_with_a_kill_within_an_epoch(tmp_path: Path) -> None:
    def fit(**options: Any) -> str:
        torch.manual_seed(0)
        optimizer = torch.optim.Adadelta((module := Encoder(0.1)).parameters())
        loader = D.DataLoader(TEXTS * 5, 8, shuffle=True, drop_last=True, collate_fn=masked)
        options |= {"scheduler": torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.7), "scheduler_step": "epoch", "clip_norm": 1.0}
        return lockstep.torch.fit(module, loader, optimizer=optimizer, steps=3 * period, steps_per_epoch=period, **options).weights_sha256

    def replace_worker() -> None:
        for update in client.job(client.jobs()[-1].id).watch(timeout=TIMEOUT):
            if update.steps and 0 < update.steps[-1]["step"] % period < period / 2 and "w2" in cluster.processes:
                cluster.kill("w2")
                cluster.start("w4")

    def watch(epoch: lockstep.torch.Epoch) -> None:
        seen.append(epoch.step)
        if epoch.number == 1:
            killer.start()

    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.start("w2")
        cluster.start("w3")
        cluster.leader()
        for period in (100, 400, 1600):  # a short epoch may end before the client sees it run
            killer, seen = Thread(target=replace_worker), list[int]()
            three = fit(cluster=client, overrides={"workers.min": 3}, on_epoch=watch)
            killer.join()
            assert seen == [period, 2 * period, 3 * period]
            if "w2" not in cluster.processes:
                break
        assert "w2" not in cluster.processes
    assert three == fit(workers=1)


def first_output(m: nn.Module, batch: Any) -> Tensor:
    return m(batch[0]).square().mean()


def test_seed_follows_the_manual_seed_and_the_weights() -> None:
    module, folders = nn.Linear(3, 1), map(str, count())

    def seed(manual: int) -> str:
        torch.manual_seed(manual)
        job = lockstep.torch.save(next(folders), data=PLAIN, batch_size=4, **arguments(module, first_output))
        return job.read_text().split("seed: ")[1].split()[0]

    assert (first := seed(0)) == seed(0) != seed(1)
    module.bias.data += 1e-6
    assert seed(0) != first


def test_interrupted_call_with_random_data_continues() -> None:
    def interrupt(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 2:
            raise KeyboardInterrupt

    call = arguments(nn.Linear(3, 1), first_output) | {
        "data": D.DataLoader(Jittered(), 4, shuffle=True),
        "epochs": 4,
        "workers": 1,
    }
    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(**call, on_epoch=interrupt)
    assert "continuing the interrupted" in lockstep.torch.fit(**call).notes


def test_wrapped_pretrained_model_has_dropout() -> None:
    loaded, frozen = (nn.Sequential(nn.Linear(3, 3), nn.Dropout(rate)).eval() for rate in (0.25, 0.125))
    module = nn.Sequential(loaded, frozen.requires_grad_(False), nn.Dropout(0.375).eval())
    with pytest.warns(UserWarning, match="module.0 .*dropout turned on") as caught:
        job = lockstep.torch.save("job", data=PLAIN, batch_size=4, **arguments(module, first_output)).read_text()
    assert job.count('"dropout"') == job.count('"rate": 0.25') == 1
    assert not loaded[1].training
    assert not any("module.1" in str(warning.message) for warning in caught)


def test_comparison_has_the_precision_of_the_job() -> None:
    module = nn.Sequential(nn.Linear(64, 64, bias=False).requires_grad_(False), nn.Linear(64, 1, bias=False))
    x, call = torch.randn(8, 64), arguments(module, first_output) | {"overrides": {"precision": "mixed"}, "workers": 1}
    lockstep.torch.fit(data=[(x,)], **call)
    x[:, ::16], module[0].weight[:, ::16] = 1e6, 0  # in int8 these inputs leave nothing of the others
    with pytest.raises(lockstep.InvalidJob, match='with precision="mixed", the gradient .* differs'):
        lockstep.torch.fit(data=[(x,)], **call)


def test_folders_in_memory() -> None:
    mounts = "/dev/a / ext4 rw\ntmpfs /tmp tmpfs rw\n/dev/b /tmp/my\\040disk xfs rw\n"
    assert [_scratch.in_memory(Path(p), mounts) for p in ("/tmp/a", "/tmp/my disk/a", "/var/tmp")] == [True, False, False]


class Drawing(D.Dataset):
    """Its second record gets noise, which comes from a source that is named in NOISE."""

    def __init__(self, source: str) -> None:
        self.source, self.reads = source, 0
        self.generators = SimpleNamespace(numpy=np.random.default_rng(0), python=random.Random(0))
        if "PyTorch" in source:  # PyTorch cannot send its generator to a worker
            self.generators.torch = torch.Generator()

    def __len__(self) -> int:
        return 4

    def __getitem__(self, i: int) -> tuple[Tensor, Tensor]:
        self.reads += i == 1 and self.source == "a counter"
        return X[i] + (NOISE[self.source](self) if i == 1 else 0), torch.tensor(i)


NOISE: dict[str, Callable[[Drawing], Any]] = {
    "none": lambda _: 0,
    "rare, of NumPy": lambda x: float(x.generators.numpy.random() < 1e-9),
    "rare, of Python": lambda x: float(x.generators.python.random() < 1e-9),
    "rare, of PyTorch": lambda x: torch.rand([], generator=x.generators.torch) < 1e-9,
    "a new generator": lambda _: np.random.default_rng().random(),
    "a counter": lambda x: x.reads,
}


@pytest.mark.parametrize(("source", "workers"), [*product(NOISE, [None, 0]), ("none", 1), ("rare, of NumPy", 1), ("a new generator", 1)])
def test_one_late_random_record_makes_every_epoch_a_new_draw(source: str, workers: int | None) -> None:
    """Without workers, there is no DataLoader."""
    data = D.ConcatDataset([*[PLAIN] * 7, Drawing(source)])
    got = read(data, size=2) if workers is None else read(D.DataLoader(data, 2, num_workers=workers))
    assert got.order.get("draws") == (None if source == "none" else 3)
