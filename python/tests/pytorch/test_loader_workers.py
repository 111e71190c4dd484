"""A loader with workers runs only as PyTorch would run it."""

from typing import Any

import numpy as np
import pytest
import torch
from test_loaders import TEXTS, X, masked, read
from torch import Tensor
from torch.utils import data as D


class Rows(D.Dataset):
    """Opens its file on first use. Workers that inherited it would share its offset."""

    file: Any = None

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> tuple[Any, int]:
        self.file = self.file or open("rows.bin", "rb", buffering=0)  # noqa: SIM115
        self.file.seek(12 * i)
        return np.frombuffer(self.file.read(12), "f4").copy(), i


def expect_rows(_: int) -> None:
    assert isinstance(D.get_worker_info().dataset, Rows)


@pytest.mark.parametrize("set_up", [None, expect_rows])
def test_only_workers_read_the_dataset(set_up: Any) -> None:
    X.numpy().tofile("rows.bin")
    rows = Rows()
    got = read(D.DataLoader(rows, 4, shuffle=True, num_workers=2, worker_init_fn=set_up))
    assert rows.file is None
    assert (got.order, got.train.records) == ({}, len(X))
    assert np.array_equal(got.train["x1"], X.numpy()[got.train["x2"]])


class Noisy(D.Dataset):
    rng: Any = None
    offset = 0.0

    def __init__(self, lazy: bool) -> None:
        self.lazy = lazy

    def __len__(self) -> int:
        return len(X)

    def __getitem__(self, i: int) -> Tensor:
        if self.lazy and not self.rng:
            make_generator(0)
        return X[i] + (self.rng.normal() if self.rng else self.offset)


def make_generator(_: int) -> None:
    D.get_worker_info().dataset.rng = np.random.default_rng(torch.initial_seed())


def draw_offset(_: int) -> None:
    D.get_worker_info().dataset.offset = torch.rand(()).item()


@pytest.mark.parametrize(("set_up", "persistent"), [(None, False), (make_generator, False), (make_generator, True), (draw_offset, False)])
def test_randomness_that_workers_set_up(set_up: Any, persistent: bool) -> None:
    def loader() -> D.DataLoader:
        torch.manual_seed(0)
        return D.DataLoader(Noisy(lazy=not set_up), 4, num_workers=2, worker_init_fn=set_up, persistent_workers=persistent)

    loop = loader()
    want = torch.cat([*loop, *loop, *loop])
    assert np.array_equal(read(loader()).train["x"], want)


def test_a_worker_finds_the_padding() -> None:
    assert read(D.DataLoader(TEXTS, 4, collate_fn=masked, num_workers=1), 1).padding == [1, 0, -100]


def test_spawned_workers_find_that_records_are_fixed() -> None:
    got = read(D.DataLoader(D.TensorDataset(X), 4, num_workers=1, multiprocessing_context="spawn"))
    assert got.order == {"shuffle": "none"}
    assert np.array_equal(got.train["x"], X)
