"""A random or endless loader runs beside the training. These tests stand in for the program."""

import json
import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from test_loaders import PLAIN, TEXTS, X, masked
from torch import Tensor, nn
from torch.utils import data as D

import lockstep
from lockstep.torch._feed import _feeding, _reading
from lockstep.torch._feed._feeder import Feeder
from lockstep.torch._feed._fitting import Fitting
from lockstep.torch._feed._reading import Splits
from lockstep.torch._training import Training


def seed() -> None:
    random.seed(0)
    np.random.seed(0)
    torch.manual_seed(0)


def noise() -> float:
    return random.random() + np.random.rand() + torch.rand(()).item()


class Noisy(D.Dataset):
    def __init__(self, draw: Callable[[], float] = noise) -> None:
        self.draw, self.reads = draw, 0

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        self.reads += 1
        return X[i] + self.draw(), i % 2


def training(data: Any, **given: Any) -> Training:
    names = "loss", "step", "optimizer", "scheduler", "scheduler_step", "clip_norm", "epochs", "steps", "steps_per_epoch", "batch_size", "draws"
    optimizer = torch.optim.SGD([nn.Parameter(torch.zeros(1))])
    return Training(nn.Identity(), {"train": data}, **dict.fromkeys(names) | {"optimizer": optimizer} | given)


class Program:
    def __init__(self, data: Splits, supervised: bool, by_passes: bool) -> None:
        self.data, self.rechecks = data, []
        data.preview.stream.bookmarks.open(b"job", data.preview.total_steps())
        fitting = Fitting(data, (), lambda: self.rechecks.append(data.preview.stream.position))
        self.feeder = Feeder(data.preview, fitting.arrays, supervised=supervised, by_passes=by_passes)

    def ask(self, until: int, start: int | None = None, replay: bool = False) -> list[Any]:
        """Return the first array of each batch that arrives."""

        def receive(line: str, *parts: Any) -> None:
            if line.startswith("end"):
                got.append(line)
                return
            assert int(line.split()[2]) == len(b"".join(parts))
            entry = next(iter(json.loads(parts[0][8:]).values()))
            data = b"".join(parts[1:])[slice(*entry["data_offsets"])]
            got.append(np.frombuffer(data, {"F32": "f4", "I64": "i8"}[entry["dtype"]]).reshape(entry["shape"]).tolist())

        got: list[Any] = []
        self.feeder.request({"until": until} | ({} if start is None else {"from": start, "replay": replay}))
        while self.feeder.has_work():
            self.feeder.work(receive)
        return got


@contextmanager
def fed(data: Any, supervised: bool = False, **given: Any) -> Iterator[Program]:
    seed()
    with ExitStack() as exits:
        feeding = _feeding.Feeding(None, exits)
        splits = Splits(Path(), training(data, **given), feeding)
        yield Program(splits, supervised, by_passes=supervised or "epochs" in given)


def loop(loader: Any, epochs: int) -> list[Any]:
    seed()
    return [x.tolist() for _ in range(epochs) for x, _ in loader]


LOADERS = {
    "plain": lambda: D.DataLoader(Noisy(), 4, shuffle=True),
    "generator": lambda: D.DataLoader(Noisy(), 4, shuffle=True, generator=torch.Generator()),
    "workers": lambda: D.DataLoader(Noisy(), 4, shuffle=True, num_workers=1),
    "persistent": lambda: D.DataLoader(Noisy(), 4, shuffle=True, num_workers=2, persistent_workers=True),
}


@pytest.mark.parametrize("kind", LOADERS)
def test_batches_of_the_loop_whatever_runs_between_and_after_a_restart(kind: str) -> None:
    want, after = loop(LOADERS[kind](), 8), noise()
    with fed(loader := LOADERS[kind](), epochs=8) as program:
        got = program.ask(33, 0)
        noise()
        list(loader)
        assert got + program.ask(48) == want
    assert noise() == after

    with fed(LOADERS[kind](), epochs=8) as program:
        assert program.ask(48, 44) == want[44:]


def test_a_restart_skips_the_past_epochs() -> None:
    with fed(LOADERS["plain"](), epochs=90) as program:
        want = program.ask(485, 0)
    with fed(loader := LOADERS["plain"](), epochs=90) as program:
        loader.dataset.reads = 0
        assert program.ask(485, 482) == want[482:]
        assert loader.dataset.reads == 20
        assert program.ask(50, 3) == want[3:50]
        program.feeder.finish(540)
    assert not list(Path("home/lockstep/loaders").iterdir())


def test_a_dataset_with_its_own_generator_is_read_again() -> None:
    with fed(D.DataLoader(Noisy(random.Random(1).random), 4), epochs=10) as program:
        want = program.ask(60, 0)
    with fed(D.DataLoader(Noisy(random.Random(1).random), 4), epochs=10) as program:
        assert program.ask(60, 55) == want[55:]
        with pytest.raises(lockstep.Error, match="loader cannot go back"):
            program.ask(60, 40)


def test_a_bookmark_that_misleads_is_dropped() -> None:
    def loader() -> D.DataLoader:
        def draw() -> float:
            reads.append(0)  # a state that the test reads of fit do not recognize
            return noise() + (len(reads) > 400)

        reads = bytearray()
        return D.DataLoader(Noisy(draw), 4)

    with fed(loader(), epochs=20) as program:
        want = program.ask(120, 0)
    with fed(loader(), epochs=20) as program, pytest.raises(lockstep.Error, match="different batch.*Run the script again"):
        program.ask(120, 115)
    with fed(loader(), epochs=20) as program:
        assert program.ask(120, 115) == want[115:]


def test_the_script_draws_other_numbers_than_the_loader() -> None:
    with fed((torch.rand(2, 1) for _ in count()), steps=10**9) as program:
        assert len(program.data.preview) == 32
        assert torch.rand(2, 1).tolist() not in program.ask(99, 0)
        assert torch.initial_seed() == 0


def test_the_loader_waits_for_the_callback() -> None:
    with fed(LOADERS["plain"](), supervised=True, epochs=9) as program:
        assert len(program.ask(54, 35)) == 7
        program.feeder.passed(36)
        assert not program.ask(54)
        program.feeder.passed(42)
        assert len(program.ask(54)) == 6


def test_generators_after_an_early_stop_do_not_depend_on_the_credit() -> None:
    after = set()
    for credit in (40, 50):
        with fed(LOADERS["plain"](), epochs=9) as program:
            program.ask(credit, 0)
            program.feeder.finish(36)
        after.add(noise())
    assert len(after) == 1


def test_a_call_after_an_early_stop_gets_new_batches() -> None:
    with fed((torch.rand(2, 1) for _ in count()), steps=99) as program:
        seen = [*program.ask(50, 0), torch.rand(2, 1).tolist()]
        program.feeder.finish(40)
    assert torch.rand(2, 1).tolist() not in seen


class Sharded(D.IterableDataset):
    def __len__(self) -> int:
        return len(PLAIN)

    def __iter__(self) -> Iterator[Any]:
        return (PLAIN[i] for i in range(D.get_worker_info().id, len(PLAIN), 2))


@pytest.mark.parametrize(
    ("data", "given", "sizes"),
    [
        (D.DataLoader(Sharded(), 8, num_workers=2), {"epochs": 2}, [8, 8, 3, 3] * 2),
        (D.DataLoader(PLAIN, 8), {"steps": 5, "steps_per_epoch": 2}, [8, 8, 6, 8, 8]),
        (D.DataLoader(PLAIN, 8), {"steps": 3, "steps_per_epoch": 2, "batch_size": 16}, [16] * 3),
        (D.DataLoader(Noisy(), 4), {"epochs": 2, "batch_size": 9}, [9, 9, 4] * 2),
        ([X[:2], X[:1], X[:5]], {"epochs": 2}, [2, 1, 5] * 2),
        (iter([X, X[:3]]), {"epochs": 1}, [22, 3]),
    ],
)
def test_sizes_of_the_steps(data: Any, given: dict[str, int], sizes: list[int]) -> None:
    with fed(data, **given) as program:
        assert list(map(len, program.ask(program.data.preview.total_steps(), 0))) == sizes
        assert program.data.batch_size == max(sizes)


def test_the_longest_text_and_the_last_batch_are_known_in_advance() -> None:
    with fed(D.DataLoader([*TEXTS * 10, torch.full([40], 3)], 2, collate_fn=masked), epochs=99) as program:
        assert len(program.data.preview) == 4 * 71
        assert {len(batch[0]) for batch in program.ask(400, 0)} == {40}
    with fed(D.DataLoader(D.ConcatDataset([Noisy()] * 7), 4), epochs=1) as program:
        assert (len(program.data.preview), program.data.sizes()) == (32, [4, 2])


Y = torch.zeros(4, dtype=torch.int64)


@pytest.mark.parametrize(
    ("late", "message"),
    [
        ((X[:8], Y.repeat(2)), "8 records"),
        ((X[:4].repeat(1, 2), Y), "shape [6]"),
        ((X[:4], Y - 100), "label -100"),
        ((X[:4], Y.int() - 100), "label -100"),
    ],
)
def test_a_late_misfit_is_the_first_batch_of_the_next_job(late: tuple[Tensor, Tensor], message: str, capsys: pytest.CaptureFixture[str]) -> None:
    batches = [late if i == 40 else (X[:4], Y.to(late[1].dtype)) for i in range(50)]
    with fed(iter(batches), steps=50) as program:
        assert program.ask(50, 0)[40:] == program.ask(50, 40) == ["end 40"]
        assert message in capsys.readouterr().err
        assert program.feeder.goes_on(40) and not program.feeder.goes_on(35)

    with fed(iter(batches), steps=50) as program:  # an earlier call has sent the end
        assert program.feeder.goes_on(40)
        program.data.continue_at(40)
        rest = Program(program.data, False, False).ask(10, 0)
        assert (rest[0], len(rest)) == (late[0].tolist(), 10)


@pytest.mark.parametrize(("late", "message"), [([(X[:4], Y.float())], "different dtype"), ([], "ended after 40 steps")])
def test_late_errors(late: list[Any], message: str) -> None:
    with fed(iter([(X[:4], Y)] * 40 + late), steps=50) as program:
        assert program.ask(50, 0)[40:] == ["end 40"]
        assert program.feeder.goes_on(40)
        assert message in str(program.feeder.refusal)


def test_late_padding_and_changed_constants_are_checked_once() -> None:
    with fed(((X[:4, : 3 - (i >= 40)], i >= 45) for i in count()), steps=50) as program:
        assert program.ask(50, 0)[-1][0] == [*X[0, :2].tolist(), 0]
        assert program.rechecks == [41, 46]


class Passes:
    def __init__(self, *lengths: int) -> None:
        self.lengths = iter(lengths)

    def __iter__(self) -> Iterator[Tensor]:
        return iter([X] * next(self.lengths))


def test_passes_of_other_lengths() -> None:
    with fed(Passes(40, 38, 41, 40), epochs=3) as program, pytest.warns(UserWarning, match="after 38 steps.* 40 steps as one epoch"):
        assert len(program.ask(120, 0)) == 120
    with fed(Passes(256, 256), supervised=True, steps=500) as program:
        assert program.data.steps_per_epoch() == 256


class Promising(Passes):
    def __len__(self) -> int:
        return 280


@pytest.mark.parametrize(("kind", "length", "end", "total"), [(Passes, {"steps": 500}, 299, 500), (Promising, {"epochs": 2}, 279, 600)])
def test_the_next_job_corrects_the_length_of_an_epoch(kind: type, length: dict[str, int], end: int, total: int) -> None:
    with fed(kind(300, 300), supervised=True, **length) as program:
        assert program.ask(500, 0)[end:] == [f"end {end}"]
        program.data.continue_at(end)
        preview = program.data.preview
        assert (preview.job_steps(), preview.steps_per_epoch(), preview.total_steps()) == (300 - end, 300, total)


def test_a_replay_refuses_a_batch_that_no_longer_fits() -> None:
    batches = (torch.full((2, 9 if step == 40 else 3), step) for step in range(60))
    with fed(batches, steps=60) as program, pytest.raises(lockstep.Error, match="step 41 differs"):
        program.ask(52, 50, replay=True)


@pytest.mark.parametrize("draw", [lambda: float(random.random() > 2), lambda: float(torch.rand(()) > 2), random.Random(0).random])
def test_a_random_dataset_is_read_in_every_epoch(draw: Callable[[], float]) -> None:
    with fed(Noisy(draw), batch_size=4, epochs=2) as program:
        assert program.data.order == {"feed": {"steps_per_epoch": 6}}
    assert Splits(Path(), training(Noisy(draw), batch_size=4, epochs=3)).order["draws"] == 3


def test_a_dataset_is_written_once_if_its_epochs_cannot_differ() -> None:
    assert Splits(Path(), training(Noisy(lambda: 0.0), batch_size=4, epochs=3)).order == {}
    assert Splits(Path(), training(Noisy(), batch_size=4, epochs=1)).order == {}


class Corrected(Noisy):
    def __init__(self, record: int | None) -> None:
        super().__init__()
        self.record = record

    def __len__(self) -> int:
        return 10 * len(X) + 1

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        x, y = super().__getitem__(i % len(X))
        return x, y ^ (i == self.record)


@pytest.mark.parametrize("drop_last", [False, True])
def test_the_fingerprint_covers_records_that_the_first_pass_drops(drop_last: bool) -> None:
    def loader(record: int | None) -> D.DataLoader[Any]:
        return D.DataLoader(Corrected(record), 4, shuffle=True, drop_last=drop_last)

    seed()
    last = int(list(D.DataLoader(range(len(Corrected(None))), 4, shuffle=True))[-1][-1])
    with fed(loader(None), epochs=9) as program:
        assert not program.data.preview.stream.fingerprint.open(Path("sums"))
        want = program.ask(400, 0)

    with fed(loader(None), epochs=9) as program:
        assert program.data.preview.stream.fingerprint.open(Path("sums"))
        program.data.preview.stream.compare(rewind=True)
        assert program.ask(400, 40) == want[40:]

    with fed(loader(last), epochs=9) as program, pytest.raises(lockstep.Error, match="step [0-9]+ differs.*fresh=True"):
        program.data.preview.stream.fingerprint.open(Path("sums"))
        program.data.preview.stream.compare(rewind=True)


def test_calls_that_are_not_fed(monkeypatch: pytest.MonkeyPatch) -> None:
    def order(data: Any = None, **given: Any) -> dict[str, Any]:
        with ExitStack() as exits:
            return Splits(Path(), training(data or LOADERS["plain"](), epochs=2, **given), _feeding.Feeding(None, exits)).order

    assert order() == {"feed": {"steps_per_epoch": 6}}
    assert order(D.DataLoader(PLAIN, 4, shuffle=True)) == {}
    assert order(D.DataLoader(PLAIN, 4, shuffle=True, drop_last=True), steps_per_epoch=5) == {"shuffle": "none", "draws": 2}
    assert order([X] * 3, steps_per_epoch=3)["draws"] == 2
    assert "feed" in order([X, X[:3], X], steps_per_epoch=3)
    assert "feed" in order(overrides={"schedule": "cosine"})
    assert order(Passes(3, 3), overrides={"schedule": "cosine"})["draws"] == 2
    for given in ({"draws": 2}, {"overrides": {"local_steps": 4}}, {"flags": {"set": "data.test=0.1"}}):
        assert order(**given)["draws"] == 2

    adjusting = [{"flags": {"machines": 2, "adjust": True}}, {"overrides": {"scale": {"machines": 2, "adjust": ["epochs"]}}}]
    for given in ({"flags": {"machines": "all"}}, {"overrides": {"scale.machines": 2}}, *adjusting):
        assert "feed" in order(**given)
        assert ("feed" in order(iter([X] * 6), steps_per_epoch=3, **given)) == (given not in adjusting)

    monkeypatch.setattr(_reading, "_DRAWN_BYTES", 1)
    with pytest.warns(UserWarning, match="only 1 of the 2 epochs.*Without the override local_steps"):
        order(overrides={"local_steps": 4})
