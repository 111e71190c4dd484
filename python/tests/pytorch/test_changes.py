"""A script whose training changes as it goes on is followed, or else stopped with the line that causes it."""

import csv
import itertools
import random
import re
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial, reduce
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.optim import lr_scheduler
from torch.utils.data import DataLoader, Dataset, IterableDataset, RandomSampler, Subset, TensorDataset, default_collate

import lockstep.torch

X = torch.randn(64, 4, generator=torch.Generator().manual_seed(0))
Y = 2 * X[:, :1] + X[:, 1:2]
Batch = tuple[Tensor, Tensor]


class Script:
    def __init__(self, module: nn.Module | None = None) -> None:
        torch.manual_seed(0)
        self.module = module or nn.Linear(4, 1)
        self.optimizer = torch.optim.SGD(self.module.parameters(), 0.1)
        self.arguments = {"data": DataLoader(TensorDataset(X, Y), 16), "optimizer": self.optimizer, "epochs": 3, "step": self.loss}

    def loss(self, batch: Batch) -> Tensor:
        return F.mse_loss(self.module(batch[0]), batch[1])

    def save(self, **more: Any) -> None:
        lockstep.torch.save("job", self.module, **self.arguments | more)

    def fit(self, **more: Any) -> lockstep.Model:
        return lockstep.torch.fit(self.module, **self.arguments | more, workers=1, threads=1)


def assert_follows_the_loop(got: Script, records: Dataset, change: Callable[[], object]) -> None:
    """got has trained two epochs on such records, with the change between them."""
    want = Script()
    for epoch in range(2):
        for batch in DataLoader(records, 16):
            want.optimizer.zero_grad()
            want.loss(batch).backward()
            want.optimizer.step()
        if not epoch:
            change()
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)


def refused(message: str) -> Any:
    return pytest.raises(lockstep.InvalidJob, match=f"(?s){message}")


@pytest.mark.parametrize("weight", [lambda s: min(1, s.last_epoch / 6), lambda s: float(s.last_epoch > 9), lambda s: s.get_last_lr()[0]])
def test_a_term_that_follows_the_scheduler(weight: Callable[[Any], float]) -> None:
    def step(batch: Batch) -> Tensor:
        penalty = weight(scheduler) * script.module(batch[0]).square().mean()
        return script.loss(batch) + penalty

    script = Script()
    scheduler = lr_scheduler.CosineAnnealingLR(script.optimizer, 12)
    first = scheduler.state_dict()
    with refused("changes during the training .the scheduler.*penalty = weight"):
        script.save(step=step, scheduler=scheduler, scheduler_step="batch")
    assert scheduler.state_dict() == first and script.optimizer.param_groups[0]["lr"] == 0.1


def test_stages_may_follow_the_scheduler() -> None:
    script = Script()
    scheduler = lr_scheduler.StepLR(script.optimizer, 1)
    script.fit(step=lambda batch: script.loss(batch) * (1 + scheduler.last_epoch), scheduler=scheduler, scheduler_step="epoch", epochs=1)
    assert scheduler.last_epoch == 1


class LightningModule(nn.Linear):
    __module__ = "lightning.pytorch.core.module"
    global_step = current_epoch = property(lambda _: 0)


def test_a_term_that_follows_lightnings_step() -> None:
    script = Script(module := LightningModule(4, 1))
    with refused("changes during the training .global_step.*module.global_step > 5"):
        script.save(step=lambda batch: script.loss(batch) * (2 if module.global_step > 5 else 1))
    assert module.global_step == 0

    module._trainer = trainer = type("Trainer", (), {"__module__": "lightning.pytorch", "global_step": 0, "current_epoch": 0})()
    with refused("changes during the training .global_step.*trainer.current_epoch"):
        script.save(step=lambda batch: script.loss(batch) * (1 + trainer.current_epoch))


def test_a_counter_in_a_container() -> None:
    def step(batch: Batch) -> Tensor:
        state["calls"] += 1
        return script.loss(batch) * (1 if state["calls"] < 1000 else 2)

    script, state = Script(), {"calls": 0}
    with refused("changes during the training .state.'calls'.*< 1000 else"):
        script.save(step=step, epochs=500)


def staged(script: Script, read: Callable[[Tensor], object]) -> Callable[[Batch], Tensor]:
    phase = SimpleNamespace(gentle=False)

    def enter(gentle: object) -> None:
        phase.gentle = gentle

    def step(batch: Batch) -> Tensor:
        loss = script.loss(batch)
        enter(read(loss))
        return loss * (0.5 if phase.gentle else 1)

    return step


@pytest.mark.filterwarnings("ignore:.*will not run during the training")
def test_a_flag_that_a_function_stores() -> None:
    script = Script()
    with refused("converts a tensor to a Python value.*loss.item.*phase.gentle"):
        script.save(step=staged(script, lambda loss: loss.item() < 1))


@pytest.mark.filterwarnings("ignore:.*will not run during the training")
def test_what_shows_only_at_the_end_keeps_the_weights() -> None:
    script, plain = Script(), Script()
    with pytest.raises(lockstep.Error, match="(?s)before step 12.*phase.gentle") as error:
        script.fit(step=staged(script, lambda loss: bool(loss < 1)))
    plain.fit()
    assert script.module.weight.equal(plain.module.weight)

    lockstep.torch.load(loaded := Script().module, re.findall(r"module, '(.*)'", str(error.value))[0])
    assert loaded.weight.equal(plain.module.weight)


def test_a_refusal_of_a_further_job_keeps_the_weights() -> None:
    script, plain = Script(), Script()
    with refused("maximize"):
        script.fit(on_epoch=lambda epoch: script.optimizer.param_groups[0].update(maximize=epoch.number == 2))
    plain.fit(epochs=2)
    assert script.module.weight.equal(plain.module.weight)


def test_a_refusal_of_a_late_batch_keeps_the_weights() -> None:
    def batches() -> Iterator[Batch]:
        yield from [(X, Y)] * 40
        yield X[..., None], Y

    script, plain = Script(), Script()
    with refused("different number of axes"):
        script.fit(data=batches(), epochs=None, steps=50)
    plain.fit(data=batches(), epochs=None, steps=40)
    assert script.module.weight.equal(plain.module.weight)


class Bounded(nn.Linear):
    def forward(self, x: Tensor) -> Tensor:
        self.weight.data = self.weight.data.renorm(2, 0, 100)
        return super().forward(x)


class Rescaled(nn.Linear):
    def forward(self, x: Tensor) -> Tensor:
        self.bias.data = self.bias.data.to(x.device)  # this changes nothing
        w, limit = self.weight, 0.1
        return F.linear(x, w * (limit / w.norm(dim=1, keepdim=True)).clamp(max=1), self.bias)


def test_a_limit_on_the_weights_and_its_remedy() -> None:
    with refused("attribute data.*self.weight.data = "):
        Script(Bounded(4, 1)).save()
    Script(Rescaled(4, 1)).save()


SHARED = np.random.default_rng(1)


class Rare(nn.Linear):
    def forward(self, x: Tensor) -> Tensor:
        return super().forward(x.roll(1, 1) if SHARED.random() < 1e-9 else x)


@pytest.mark.parametrize("generator", [np.random.default_rng(1), np.random.RandomState(1), random.Random(1), random])
def test_a_rare_branch_on_a_generator(generator: Any) -> None:
    def step(batch: Batch) -> Tensor:
        loss = script.loss(batch)
        if generator.random() < 1e-9:
            loss = 2 * loss
        return loss

    script = Script()
    with refused("draws from random.*if generator.random"):
        script.save(step=step)


class Jittered:
    generator = random.Random(0)

    def __call__(self, output: Tensor, target: Tensor) -> Tensor:
        return F.mse_loss(output, target) * (2 if self.generator.random() < 1e-9 else 1)


def with_default(output: Tensor, target: Tensor, generator: random.Random = random.Random(0)) -> Tensor:  # noqa: B008
    return F.mse_loss(output, target) * (2 if generator.random() < 1e-9 else 1)


def test_a_rare_branch_on_a_generator_elsewhere() -> None:
    with refused("draws from random.*SHARED.random"):
        Script(Rare(4, 1)).save()
    for loss in (Jittered(), with_default):
        with refused("draws from random.*generator.random"):
            Script().save(step=None, loss=loss)


class Cached(nn.Linear):
    offset = torch.zeros(0)

    def forward(self, x: Tensor) -> Tensor:
        if len(self.offset) != x.shape[-2 if x.dim() > 2 else -1]:
            self.offset = torch.empty(x.shape[-2 if x.dim() > 2 else -1]).fill_(0.5)
        return super().forward(x) + self.offset.sum()


@pytest.mark.filterwarnings("error")
def test_rebuilt_caches_and_reshuffled_records_are_not_changes() -> None:
    def on_epoch(_: object) -> None:
        script.module(X.view(8, 8, 4))
        random.shuffle(records.indices)

    script, records = Script(Cached(4, 1)), Subset(TensorDataset(X, Y), list(range(64)))
    script.fit(data=DataLoader(records, 16, shuffle=True), on_epoch=on_epoch)


class LayerDrop(nn.Linear):
    def __init__(self, rate: float) -> None:
        super().__init__(4, 1)
        self.block, self.layerdrop = nn.Linear(4, 4), rate

    def forward(self, x: Tensor) -> Tensor:
        if not (self.training and torch.rand([]) < self.layerdrop):
            x = x + self.block(x)
        return super().forward(x)


def test_layer_drop_and_its_remedy() -> None:
    with refused("random number to choose.*layerdrop=0.*torch.rand"):
        Script(LayerDrop(0.1)).save()
    Script(LayerDrop(0.0)).save()


def test_targets_of_different_lengths() -> None:
    def collate(indices: list[int]) -> dict[str, Any]:
        return {"x": X[indices], "targets": [{"marks": torch.ones(1 + i % 3)} for i in indices]}

    def step(batch: dict[str, Any]) -> Tensor:
        marks = torch.cat([target["marks"] for target in batch["targets"]])
        return (script.module(batch["x"]) - marks).square().mean()

    script = Script()
    with refused("'targets'.*add a mask.*torch.cat"):
        script.save(data=DataLoader(range(64), 16, collate_fn=collate), step=step)


class Noise:
    def __init__(self, is_random: bool) -> None:
        self.is_random, self.strength = is_random, 0.1

    def __call__(self, x: Tensor) -> Tensor:
        return x + self.strength * (torch.randn(4) if self.is_random else 1)


class Curriculum(Dataset):
    def __init__(self, is_random: bool = False) -> None:
        self.epoch, self.transforms = 0, [Noise(is_random)]

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> Batch:
        return self.transforms[0](X[i]) * (torch.arange(4) <= self.epoch), Y[i]


@pytest.mark.parametrize("workers", [0, 1])
def test_a_dataset_that_follows_the_epoch(workers: int) -> None:
    def on_epoch(epoch: lockstep.torch.Epoch) -> None:
        print(epoch.metrics)
        records.epoch = epoch.number

    records = Curriculum()
    with pytest.warns(UserWarning, match=r"data \(Curriculum.epoch\) after epoch 1"):
        Script().fit(data=DataLoader(records, 16, shuffle=True, num_workers=workers), on_epoch=on_epoch, epochs=2)


@pytest.mark.parametrize("draws", [None, 3])
def test_a_transform_that_was_read_ahead(draws: int | None) -> None:
    records = Curriculum(is_random=True)
    with pytest.warns(UserWarning, match="data .*strength.* after epoch 1"):
        (got := Script()).fit(data=DataLoader(records, 16), on_epoch=lambda _: setattr(records.transforms[0], "strength", 1.0), draws=draws, epochs=2)
    if not draws:  # written epochs are drawn anew
        assert_follows_the_loop(got, fresh := Curriculum(is_random=True), lambda: setattr(fresh.transforms[0], "strength", 1.0))


@pytest.mark.filterwarnings("error")
def test_a_transform_that_changes_between_long_epochs_follows_pytorch() -> None:
    def strengthen(_: object) -> None:
        records.transforms[0].strength *= 2

    want, records = Script(), Curriculum(is_random=True)
    for _ in range(3):
        for batch in DataLoader(records, 2):
            want.optimizer.zero_grad()
            want.loss(batch).backward()
            want.optimizer.step()
        strengthen(None)

    got, records = Script(), Curriculum(is_random=True)
    got.fit(data=DataLoader(records, 2), on_epoch=strengthen)
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-4, rtol=0)


class Mosaic(Curriculum):
    """Mixes each record with one of the last that were read."""

    def __init__(self) -> None:
        super().__init__(is_random=True)
        self.buffer = deque([0], maxlen=2)

    def __getitem__(self, i: int) -> Batch:
        other = random.choice(self.buffer)
        self.buffer.append(i)
        return (X[i] + X[other]) / 2, Y[i]


def test_an_epoch_may_be_longer_than_a_job_allows() -> None:
    records = TensorDataset(X, Y)
    Script().fit(data=DataLoader(records, 2, sampler=RandomSampler(records, True, 10**10)), epochs=None, steps=3)


@pytest.mark.parametrize("create", [partial(Curriculum, is_random=True), Mosaic])
def test_checking_a_random_loader_changes_no_bit(create: Callable[[], Dataset]) -> None:
    def train(**callbacks: Any) -> str:
        random.seed(0)
        loader = DataLoader(create(), 4, shuffle=True, generator=torch.Generator().manual_seed(1))
        return Script().fit(data=loader, **callbacks).weights_sha256

    steps: list[int] = []
    assert train() == train(on_step=lambda epoch: steps.append(epoch.step), on_step_every=10)
    assert steps == [10, 20, 30, 40]


class Paced(Curriculum):
    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch


def test_a_dataset_without_a_loader_is_read_again() -> None:
    records = Paced()
    with pytest.warns(UserWarning, match="training data .Paced.epoch. after epoch 1"):
        Script().fit(data=records, batch_size=16, on_epoch=lambda epoch: records.set_epoch(epoch.number), epochs=2)


@pytest.mark.filterwarnings("error:a callback has changed")
def test_a_dataset_with_set_epoch_follows_a_callback() -> None:
    def change(records: Paced) -> None:
        records.set_epoch(records.epoch + 1)
        records.transforms = [torch.tanh]

    got, records = Script(), Paced(is_random=True)
    got.fit(data=DataLoader(records, 16), on_epoch=lambda _: change(records), epochs=2)
    assert_follows_the_loop(got, fresh := Paced(is_random=True), lambda: change(fresh))


LEVEL = {"noise": 0.1, "jitter": 1.0}


class Global(Curriculum):
    def __getitem__(self, i: int) -> Batch:
        return X[i] + LEVEL["noise"] * torch.randn(4), Y[i]


def test_a_random_dataset_that_reads_a_global_variable() -> None:
    with pytest.warns(UserWarning, match="data .*noise.* after epoch 1"):
        (got := Script()).fit(data=DataLoader(Global(), 16), on_epoch=lambda _: LEVEL.update(noise=2 * LEVEL["noise"]), epochs=2)

    LEVEL["noise"] = 0.1
    assert_follows_the_loop(got, Global(), lambda: LEVEL.update(noise=0.2))


class Jitter:
    """Its strength is in many places."""

    of_class = 1.0

    def __init__(self) -> None:
        self.limits, self.kind, self._private, self.scale = (0.0, 1.0), "weak", 1.0, torch.ones(4)

    def __call__(self, x: Tensor) -> Tensor:
        strength = self.of_class * self.limits[1] * len(self.kind) * self._private * self.scale * LEVEL["jitter"]
        return x + 0.01 * strength * torch.randn(4)


class Augmented(Dataset):
    def __init__(self) -> None:
        self.transforms: list[Any] = [Jitter()]

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> Batch:
        return reduce(lambda x, transform: transform(x), self.transforms, X[i]), Y[i]


CHANGES: dict[str, Callable[[list[Any]], object]] = {
    "tuple": lambda transforms: setattr(transforms[0], "limits", (0.0, 2.0)),
    "string": lambda transforms: setattr(transforms[0], "kind", "strong"),
    "private": lambda transforms: setattr(transforms[0], "_private", 2.0),
    "class": lambda _: setattr(Jitter, "of_class", 2.0),
    "new attribute": lambda transforms: setattr(transforms[0], "of_class", 2.0),
    "tensor": lambda transforms: transforms[0].scale.mul_(2),
    "global": lambda _: LEVEL.update(jitter=2.0),
    "appended": lambda transforms: transforms.append(torch.tanh),
    "replaced": lambda transforms: transforms.__setitem__(0, torch.tanh),
}


@pytest.mark.parametrize("name", CHANGES)
def test_any_change_of_a_fed_transform(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def record() -> Tensor:
        with torch.random.fork_rng():
            torch.manual_seed(0)
            return records[0][0]

    def change(_: object) -> None:
        CHANGES[name](records.transforms)
        changed.append(record())

    monkeypatch.setattr(Jitter, "of_class", 1.0)
    monkeypatch.setitem(LEVEL, "jitter", 1.0)
    records, changed = Augmented(), list[Tensor]()
    with pytest.warns(UserWarning, match="training data.* after epoch 1"):
        (got := Script()).fit(data=DataLoader(records, 16), on_epoch=change, epochs=2)
    assert record().equal(changed[-1])  # the check has left the change in place

    Jitter.of_class = LEVEL["jitter"] = 1.0
    assert_follows_the_loop(got, fresh := Augmented(), lambda: CHANGES[name](fresh.transforms))


class Buffered(Augmented):
    """It reads chunks of records into one buffer."""

    def __init__(self) -> None:
        super().__init__()
        self._chunk, self._buffer = -1, np.empty((16, 4), np.float32)

    def __getitem__(self, i: int) -> Batch:
        if self._chunk != i // 16:
            self._chunk = i // 16
            self._buffer[:] = X[16 * self._chunk :][:16]
        return self.transforms[0](torch.tensor(self._buffer[i % 16])), Y[i]


class Memoized(Augmented):
    """It counts its readings, and gets its cache at the first."""

    reads = 0

    def __getitem__(self, i: int) -> Batch:
        self.reads += 1
        if not hasattr(self, "_rows"):
            self._rows, self._places = list[Tensor](), dict[int, int]()
        if i not in self._places:
            self._places[i] = len(self._rows)
            self._rows.append(X[i])
        return self.transforms[0](self._rows[self._places[i]]), Y[i]


@pytest.mark.filterwarnings("error:a callback has changed")
@pytest.mark.parametrize(("kind", "length", "read"), [(Buffered, 64, 0), (Memoized, 12, 40)])
def test_a_callback_may_read_a_fed_dataset_with_a_cache(kind: type[Augmented], length: int, read: int) -> None:
    def weights(**more: Any) -> str:
        return Script().fit(data=DataLoader(Subset(records, range(length)), 4), **more).weights_sha256

    records = kind()
    want = weights()
    records = kind()
    assert weights(on_epoch=lambda epoch: records[read + epoch.number]) == want


class OwnNoise(Dataset):
    """It draws from a generator of its own while its noise is on."""

    def __init__(self, kind: str, noise: float) -> None:
        self.noise = noise
        self.rng: Any = {"Python": random.Random(1), "NumPy": np.random.default_rng(1), "PyTorch": torch.Generator().manual_seed(1)}[kind]

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, index: int) -> Batch:
        if not self.noise:
            return X[index], Y[index]
        draw = torch.rand((), generator=self.rng) if isinstance(self.rng, torch.Generator) else self.rng.random()
        return X[index] + self.noise * draw, Y[index]


@pytest.mark.filterwarnings("ignore:a callback has changed the training data")
@pytest.mark.parametrize(("kind", "first"), [("Python", 1), ("NumPy", 1), ("NumPy", 0), ("PyTorch", 0)])
def test_a_dataset_with_its_own_generator_draws_as_in_the_loop(kind: str, first: float) -> None:
    script, ours, theirs = Script(), OwnNoise(kind, first), OwnNoise(kind, first)
    script.fit(data=DataLoader(Subset(ours, range(len(X))), 16), epochs=2, on_epoch=lambda _: setattr(ours, "noise", 1))
    assert_follows_the_loop(script, theirs, lambda: setattr(theirs, "noise", 1))


class CountingReads(TensorDataset):
    """Its records change once it has been read a number of times."""

    def __init__(self, after: int) -> None:
        super().__init__(X, Y)
        self.after, self.count = after, 0

    def __getitem__(self, i: int) -> Any:
        self.count += 1
        return X[i] * (0.5 if self.count > self.after else 1), Y[i]


def train_by_hand(records: Dataset, epochs: int, after_epoch: Callable[[], object] = bool) -> Script:
    script = Script()
    for _ in range(epochs):
        for batch in DataLoader(records, 16):
            script.optimizer.zero_grad()
            script.loss(batch).backward()
            script.optimizer.step()
        after_epoch()
    return script


@pytest.mark.parametrize("after", [70, 900])  # the test reads of fit reach only the first
def test_a_counter_in_the_dataset(after: int) -> None:
    want, got = train_by_hand(CountingReads(after), 15), Script()
    got.fit(data=DataLoader(Subset(CountingReads(after), range(64)), 16), epochs=15)
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)


def test_a_counter_in_a_dataset_with_open_files(tmp_path: Path) -> None:
    class Sequential(CountingReads):
        """It also counts its position in a file, to save calls of seek."""

        def __init__(self, file: Any, log: Any) -> None:
            super().__init__(70)
            self.file, self.log, self.position = file, log, file.seek(0)

        def __getitem__(self, i: int) -> Any:
            if self.position != i:
                self.position = self.file.seek(i)
            self.position += 1
            print(i, file=self.log)
            return super().__getitem__(self.file.read(1)[0])

    (tmp_path / "indices").write_bytes(bytes(range(64)))
    with (tmp_path / "indices").open("rb") as file, (tmp_path / "log").open("w") as log:
        want, got = train_by_hand(Sequential(file, log), 3), Script()
        got.fit(data=DataLoader(Sequential(file, log), 16))
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)


@pytest.mark.parametrize("has_loader", [True, False])
def test_an_iterator_in_the_dataset_is_refused(has_loader: bool) -> None:
    class Curriculum(TensorDataset):
        turns = itertools.count()

        def __getitem__(self, i: int) -> Any:
            return X[i] * (0.5 if next(self.turns) > 900 else 1), Y[i]

    with refused("data: the dataset or its collate_fn advances an iterator.*next.self.turns"):
        Script().save(**{"data": DataLoader(Curriculum(X), 16)} if has_loader else {"data": Curriculum(X), "batch_size": 16})


@pytest.mark.parametrize("seeks", [False, True])
def test_an_iterator_in_the_dataset_may_log_cache_or_follow_a_seek(seeks: bool, tmp_path: Path) -> None:
    class Lazy(TensorDataset):
        def __init__(self) -> None:
            super().__init__(X)
            self.turns, self.rows, self.cache = itertools.count(), iter(X), list[Tensor]()

        def __getitem__(self, i: int) -> Any:
            if next(self.turns) % 100 == 0:
                print("reading", i)
            while len(self.cache) <= i:
                self.cache.append(next(self.rows))
            return self.cache[i], Y[i]

    class Table(TensorDataset):
        def __getitem__(self, i: int) -> Any:
            file.seek(3 * i)
            return X[int(next(reader)[0])], Y[i]

    (tmp_path / "table").write_text("".join(f"{i:02}\n" for i in range(64)))
    with (tmp_path / "table").open() as file:
        reader = csv.reader(file)
        Script().save(data=DataLoader(Table(X) if seeks else Lazy(), 16))


class ScaledStream(IterableDataset):
    def __init__(self) -> None:
        self.scale, self.phase, self.passes, self.cache = 1.0, "warm-up", 0, dict[int, Tensor]()
        self.config = {"shift": 0, "best": 0}

    def __iter__(self) -> Iterator[Batch]:
        print(self.phase)
        self.passes += 1
        for i in range(len(X)):
            yield self.cache.setdefault(i, X[i]) * self.scale + self.config["shift"], Y[i]

    def description(self) -> str:
        return self.phase


def test_a_setting_of_a_prefetched_stream_stops_the_training() -> None:
    class Stateless(ScaledStream):
        def __iter__(self) -> Iterator[Batch]:
            return zip(X * self.scale, Y, strict=True)

    records = Stateless()
    with refused("changed the training data .*scale. after epoch 1.*already prefetched.*once for each stage.*loads the weights after step 4"):
        Script().fit(data=DataLoader(records, 16), on_epoch=lambda _: setattr(records, "scale", 0.5))


@pytest.mark.filterwarnings("ignore:a callback has changed the attribute")
def test_a_callback_may_change_what_a_prefetched_stream_logs_or_caches() -> None:
    def on_epoch(_: object) -> None:
        records.phase, records.passes = "main", 0
        records.config["best"] += 1
        records.cache.clear()

    want, got, records = train_by_hand(ScaledStream(), 3), Script(), ScaledStream()
    got.fit(data=DataLoader(records, 16), on_epoch=on_epoch)
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)


@pytest.mark.filterwarnings("ignore:a callback has changed")
def test_a_callback_may_change_a_module_that_collates_a_prefetched_stream() -> None:
    class Collating(nn.Linear):
        gain = 1.0

        def forward(self, x: Tensor) -> Tensor:
            return super().forward(x) * self.gain

        def collate(self, records: list[Batch]) -> Any:
            return default_collate(records)

    want, got = Script(Collating(4, 1)), Script(module := Collating(4, 1))
    module.load_state_dict(want.module.state_dict())
    want.fit(epochs=2, on_epoch=lambda _: setattr(want.module, "gain", 0.5))
    got.fit(data=DataLoader(ScaledStream(), 16, collate_fn=module.collate), epochs=2, on_epoch=lambda _: setattr(module, "gain", 0.5))
    torch.testing.assert_close(module.weight, want.module.weight, atol=1e-5, rtol=0)


@pytest.mark.parametrize("draw", [lambda: torch.randn(4), lambda: np.random.normal()])
def test_noise_that_a_callback_turns_on_has_the_draws_of_the_loop(draw: Callable[[], Any]) -> None:
    class Switched(TensorDataset):
        epochs = 0

        def __getitem__(self, i: int) -> Any:
            return X[i] + (draw() if self.epochs >= 2 else 0), Y[i]

    def advance(_: object = None) -> None:
        records.epochs += 1

    np.random.seed(0)
    want = train_by_hand(records := Switched(X), 4, advance)

    np.random.seed(0)
    got, records = Script(), Switched(X)
    got.fit(data=DataLoader(records, 16), epochs=4, on_epoch=advance)
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)
