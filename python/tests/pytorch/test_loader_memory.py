"""A dataset's own state is where the script's loop would have it, and a cache or a log costs nothing.

test_differential.py compares such datasets with Lightning and the Trainer.
"""

import io
import os
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from test_changes import CountingReads, Curriculum, Script, X, Y, refused, train_by_hand
from test_feeding import fed, loop, training
from torch.utils.data import ConcatDataset, DataLoader, Subset, TensorDataset

import lockstep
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
