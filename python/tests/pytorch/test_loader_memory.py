"""A dataset's own state is where the script's loop would have it, and a cache or a log costs nothing.

test_differential.py compares such datasets with Lightning and the Trainer.
"""

import io
import itertools
import os
from collections import OrderedDict
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import torch
from test_changes import CountingReads, Curriculum, Paced, Script, X, Y, refused, train_by_hand
from test_feeding import fed, loop, training
from torch.utils.data import ConcatDataset, DataLoader, IterableDataset, Subset, TensorDataset

import lockstep
from lockstep.torch._feed._memory import used_by
from lockstep.torch._feed._reading import Splits

slow = pytest.mark.skipif(os.environ.get("LOCKSTEP_TIER") != "all", reason="it runs in the tier all")


class Cached(TensorDataset):
    def __init__(self) -> None:
        super().__init__(X)
        self.cache, self.log = dict[int, Any](), list[int]()

    def __getitem__(self, i: int) -> Any:
        self.log.append(i)
        if i not in self.cache and len(self.cache) < 40:
            self.cache[i] = X[i].clone()
        return self.cache.get(i, X[i]), Y[i]


class LatestShards(TensorDataset):
    def __init__(self) -> None:
        super().__init__(X)
        self.shards = OrderedDict[int, Any]()

    def __getitem__(self, i: int) -> Any:
        if i // 8 not in self.shards:
            self.shards[i // 8] = X[i // 8 * 8 :][:8].clone()
            if len(self.shards) > 3:
                self.shards.popitem(last=False)
        return self.shards[i // 8][i % 8], Y[i]


class OneOpenShard(TensorDataset):
    def __init__(self) -> None:
        super().__init__(X)
        self.number, self.file = -1, io.BytesIO()

    def __getitem__(self, i: int) -> Any:
        if self.number != i // 8:
            self.file.close()
            self.number, self.file = i // 8, io.BufferedReader(io.BytesIO(bytes(range(i // 8 * 8, 64))))
        self.file.seek(i % 8)
        return X[self.file.read(1)[0]], Y[i]


class BinaryLog(TensorDataset):
    def __init__(self) -> None:
        super().__init__(X)
        self.log, self.written = io.BytesIO(), 0

    def __getitem__(self, i: int) -> Any:
        self.written += self.log.write(b".")
        return X[i], Y[i]


@pytest.mark.parametrize("shuffle", [False, True, None])
@pytest.mark.parametrize("kind", [Cached, LatestShards, OneOpenShard, BinaryLog])
def test_records_with_a_cache_or_a_log_are_uploaded_once(kind: Callable[[], TensorDataset], shuffle: bool | None) -> None:
    """Without a value for shuffle, there is no DataLoader."""
    data = training(kind(), epochs=3, batch_size=4) if shuffle is None else training(DataLoader(kind(), 4, shuffle), epochs=3)
    assert "draws" not in Splits(Path(), data).order


def test_test_reads_leave_a_file_where_it_was() -> None:
    class Sequential(TensorDataset):
        file = io.BufferedReader(io.BytesIO(bytes(range(64)) * 9))

        def __getitem__(self, _: int) -> Any:
            return X[self.file.read(1)[0]], 0

    with fed(DataLoader(Sequential(X[:20]), 20), epochs=3) as program:
        assert program.ask(3, 0) == X[:60].view(3, 20, 4).tolist()


def test_test_reads_leave_the_counters_of_many_joined_datasets() -> None:
    def loader() -> DataLoader[Any]:
        return DataLoader(ConcatDataset([Subset(CountingReads(3), [0, 1]) for _ in range(40)]), 20)

    with fed(loader(), epochs=3) as program:
        assert program.ask(12, 0) == loop(loader(), 3)


def test_a_counter_that_cannot_be_set_back_is_refused() -> None:
    class Both(BinaryLog):
        def __getitem__(self, i: int) -> Any:
            x, y = super().__getitem__(i)
            return x * (1 + (self.written > 900)), y

    with refused("depend on a counter.*cannot set that counter back"):
        Script().save(data=DataLoader(Both(), 16))


@slow
@pytest.mark.parametrize(("persistent", "step"), [(False, 2), (True, 4)])
def test_a_change_that_running_workers_would_not_see_is_refused(persistent: bool, step: int) -> None:
    loader = DataLoader(records := Curriculum(), 16, num_workers=1, persistent_workers=persistent)
    with refused(f"Curriculum.epoch. after step {step}.*have copies of the dataset"):
        Script().fit(data=loader, on_step=lambda _: setattr(records, "epoch", 3), on_step_every=step)


def test_callbacks_and_a_stop_find_the_counter_of_their_step() -> None:
    def on_step(epoch: lockstep.torch.Epoch) -> None:
        counts.append(records.count)
        if epoch.step == 6:
            epoch.stop()

    records, counts = CountingReads(70), list[int]()
    Script().fit(data=DataLoader(records, 16), on_step=on_step, on_step_every=3)
    assert (counts, records.count) == ([48, 96], 96)


@slow
def test_a_training_whose_callback_sets_the_counter_is_not_continued_with_other_batches() -> None:
    def reset(epoch: lockstep.torch.Epoch | None = None) -> None:
        if epoch and epoch.number == 2 and not interrupted:
            interrupted.append(True)
            raise KeyboardInterrupt
        records.count = 40

    records, interrupted, got = CountingReads(70), list[bool](), Script()
    with pytest.raises(KeyboardInterrupt):
        got.fit(data=DataLoader(records, 16), on_epoch=reset)
    with pytest.raises(lockstep.Error, match="would not repeat their changes of CountingReads.count.*fresh=True"):
        got.fit(data=DataLoader(records, 16), on_epoch=reset)

    got.fit(data=DataLoader(records, 16), on_epoch=reset, fresh=True)
    want = train_by_hand(records := CountingReads(70), 3, reset)
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)


@pytest.mark.parametrize("is_fed", [False, True])
def test_a_log_becomes_a_state_if_a_callback_computes_with_it(is_fed: bool) -> None:
    def logs(data: Cached) -> None:
        print(len(data.log))

    def steers(data: Cached) -> float:
        return 5 / len(data.log)

    records = Cached()
    with used_by(steers if is_fed else logs, records):
        assert ("draws" in Splits(Path(), training(DataLoader(records, 4), epochs=3)).order) == is_fed


class Holding(IterableDataset):
    def __init__(self, records: Iterator[Any]) -> None:
        self.records = records

    def __iter__(self) -> Iterator[Any]:
        return self.records


WRAPPERS = [lambda x: itertools.islice(x, 99), lambda x: DataLoader(Holding(x), None)]


@pytest.mark.parametrize("wrap", [iter, *(pytest.param(wrap, marks=slow) for wrap in WRAPPERS)])
def test_a_stream_that_was_read_beyond_a_stop_is_not_used_again(wrap: Callable[[Any], Any]) -> None:
    batches, script = itertools.cycle(DataLoader(TensorDataset(X, Y), 16)), Script()
    script.fit(data=wrap(batches), epochs=None, steps=20, on_step=lambda epoch: epoch.stop(), on_step_every=3)
    with refused("earlier call of fit stopped early.*Create that object again"):
        script.fit(data=wrap(batches), epochs=None, steps=20)


@slow
def test_a_stream_continues_after_a_training_that_had_all_its_steps() -> None:
    batches, got = itertools.cycle(DataLoader(TensorDataset(X, Y), 16)), Script()
    for steps in (3, 5):
        got.fit(data=batches, epochs=None, steps=steps, on_step=print, on_step_every=2)
    torch.testing.assert_close(got.module.weight, train_by_hand(TensorDataset(X, Y), 2).module.weight, atol=1e-5, rtol=0)


@slow
@pytest.mark.parametrize("draws", [None, 20])
def test_a_counter_that_was_read_beyond_an_early_stop_is_not_used_again(draws: int | None) -> None:
    records, script = CountingReads(70), Script()
    worsening = DataLoader(TensorDataset(X, -Y), 16)
    script.fit(data=DataLoader(records, 16), epochs=20, draws=draws, validation=worsening, overrides={"early_stop": {"patience": 1}})
    with refused("earlier call of fit stopped early"):
        script.fit(data=DataLoader(records, 16))
    script.fit(data=DataLoader(CountingReads(70), 16))


def test_a_callback_cannot_use_the_counter_of_epochs_that_are_written_ahead() -> None:
    records, script = CountingReads(70), Script()
    with refused("a callback uses count.*remove draws"):
        script.fit(data=DataLoader(records, 16), draws=3, on_epoch=lambda _: script.optimizer.param_groups[0].update(lr=5 / records.count))


@slow
def test_a_change_within_an_epoch_of_what_set_epoch_stores_is_refused() -> None:
    records = Paced()
    with refused("Paced.epoch. after step 2.*already prefetched"):
        Script().fit(data=DataLoader(records, 16), epochs=1, on_step=lambda _: records.set_epoch(3), on_step_every=2)


@slow
def test_a_sampler_may_change_beside_persistent_workers() -> None:
    def loader() -> DataLoader[Any]:
        return DataLoader(TensorDataset(X, Y), 16, sampler=order, num_workers=1, persistent_workers=True)

    order, got, want = list(range(64)), Script(), Script()
    got.fit(data=loader(), epochs=2, on_epoch=lambda _: order.reverse())

    order = list(range(64))
    own = loader()
    for _ in range(2):
        for batch in own:
            want.optimizer.zero_grad()
            want.loss(batch).backward()
            want.optimizer.step()
        order.reverse()
    torch.testing.assert_close(got.module.weight, want.module.weight, atol=1e-5, rtol=0)
