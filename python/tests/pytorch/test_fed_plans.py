"""With machines=, a random loader still runs beside the training. A plan that raises the batch joins the loader's."""

import math
import re
from collections.abc import Iterator
from typing import Any

import pytest
import torch
from cluster import Cluster
from test_fed_jobs import LOCAL, fit, loop
from test_feeding import LOADERS, Noisy, fed, seed
from test_feeding import loop as batches_of
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils import data as D

import lockstep

pytestmark = pytest.mark.filterwarnings("ignore:scale. the plan uses", "ignore:the scaling plan keeps your optimizer")


def test_joined_steps_end_with_their_epoch_also_after_a_restart() -> None:
    batches = batches_of(LOADERS["plain"](), 10)  # of 4 records, and 6 in an epoch
    want = [[x for batch in batches[6 * epoch :][part] for x in batch] for epoch in range(10) for part in (slice(4), slice(4, 6))]
    for start in (0, 15):
        with fed(LOADERS["plain"](), epochs=8) as program:
            program.data.preview.follow_plan(global_batch=16, steps=19)  # more than the script's
            assert program.ask(19, start) == want[start:19]
            assert not program.feeder.goes_on(19)


def test_a_joined_step_waits_for_the_callback() -> None:
    with fed(LOADERS["plain"](), supervised=True, epochs=8) as program:
        program.data.preview.follow_plan(global_batch=16, steps=16)
        assert len(program.ask(16, 0)) == 2
        program.feeder.passed(2)
        assert len(program.ask(16)) == 2


def refilled() -> Iterator[Tensor]:
    x = torch.zeros(2, 3)
    for step in range(60):
        yield x.fill_(step) if step != 42 else torch.full((2, 9), 42.0)


@pytest.mark.parametrize(("repeated", "parts"), [(False, 0), (True, 0), (True, 1)])
def test_the_parts_of_a_step_that_does_not_fit_go_to_the_next_job(repeated: bool, parts: int) -> None:
    with fed(refilled(), steps=60) as program:
        program.data.preview.follow_plan(global_batch=8, steps=15)
        if not repeated:  # otherwise an earlier call has sent them
            *sent, end = program.ask(15, 0)
            assert ([x[0] for batch in sent for x in batch[::2]], end) == (list(range(40)), "end 10")
        if parts:  # the job ends while its last step is read again
            program.feeder.request({"from": 10, "until": 15})
            while program.data.preview.stream.position < 40 + parts:
                program.feeder.work(print)
        assert program.feeder.goes_on(10)

        program.data.continue_at(40)
        preview = program.data.preview
        assert [preview[step][0][0][0, 0] for step in range(40, len(preview))] == list(range(40, 60))
        assert (preview.job_steps(), preview.joining.factor) == (20, 1)


def test_a_planned_job_that_stops_early_has_read_little() -> None:
    dataset = Noisy()
    fit(D.DataLoader(dataset, 4), epochs=1000, machines=4, on_epoch=lambda epoch: epoch.stop(), **LOCAL)
    assert dataset.reads < 20 * len(dataset)


def test_all_machines_follow_the_loop_through_an_interruption(plain_cluster: Cluster) -> None:
    def interrupt(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 9:
            raise KeyboardInterrupt

    loader = D.DataLoader(Noisy(), 4, shuffle=True)
    options: dict[str, Any] = {"epochs": 12, "machines": "all", "cluster": plain_cluster.addresses["c1"]}
    with pytest.raises(KeyboardInterrupt):
        fit(loader, on_epoch=interrupt, **options)
    got, model = fit(loader, on_epoch=lambda _: None, **options)
    assert "attached to" in model.notes
    torch.testing.assert_close(got, loop(loader, 12), atol=1e-4, rtol=0)


class Growing(D.Dataset):
    """Its records grow in the third epoch."""

    epoch = 0

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def __len__(self) -> int:
        return 1000

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        return torch.full((1 + (self.epoch > 1), 3), (i + self.epoch) % 7 / 7), int(i % 7 > 4)


def wide() -> nn.Module:
    return nn.Sequential(nn.Linear(3, 256), nn.Tanh(), nn.Linear(256, 256), nn.Tanh(), nn.Linear(256, 2))


def test_a_plan_joins_batches_until_another_job_follows(capsys: pytest.CaptureFixture[str]) -> None:
    def loss(scores: Tensor, y: Tensor) -> Tensor:
        return F.cross_entropy(scores[:, 0], y) / 20  # far from convergence, each update shows

    def note(epoch: lockstep.torch.Epoch) -> None:
        seen.append((epoch.number, epoch.step))
        if epoch.number == 3:
            epoch.stop()

    seen: list[tuple[int, int]] = []
    scale = {"machines": 2, "cores": 1, "network": "100Gbit", "adjust": ["global_batch", "lanes", "epochs"]}
    # Without workers.min, the planner would not enlarge the batch of so small a network.
    overrides = {"workers.min": 2, "scale": scale, "gradients": "int32", "schedule": {"constant": {"warmup": 0}}}
    with pytest.warns(UserWarning) as said:
        got, model = fit(D.DataLoader(Growing(), 8), wide, loss=loss, epochs=2000, overrides=overrides, on_epoch=note, workers=2, threads=1)
    per_epoch = seen[0][1]
    assert seen == [(1, per_epoch), (2, 2 * per_epoch), (3, 375)]
    assert any(f"{2 * per_epoch} steps so far count as the first 250" in str(w.message) for w in said)
    assert f"continues the training after step {2 * per_epoch}\n" in capsys.readouterr().err

    def expected(sizes: list[int]) -> Tensor:
        seed()
        module, data = wide(), Growing()
        optimizer = torch.optim.SGD(module.parameters(), 0.05)
        for epoch, size in enumerate(sizes):
            data.set_epoch(epoch)
            for x, y in D.DataLoader(data, size):
                optimizer.zero_grad()
                loss(module(x), y).backward()
                optimizer.step()
        return nn.utils.parameters_to_vector(module.parameters())

    matches = [size for size in (8, 16, 32, 64, 128) if got.allclose(expected([size, size, 8]), atol=1e-4, rtol=0)]
    assert len(matches) == 1 and matches != [8], model.notes
    assert per_epoch == math.ceil(1000 / matches[0])


FAST_LINKS = {"cores": 1, "network": "100Gbit", "latency": "5us"}


def test_a_plan_speaks_to_a_script() -> None:
    options = {"machines": 8, "overrides": {"scale": FAST_LINKS}, "on_epoch": lambda epoch: epoch.stop()}
    with pytest.warns(UserWarning) as said:
        _, model = fit(D.DataLoader(Growing(), 8), wide, loss=lambda scores, y: F.cross_entropy(scores[:, 0], y), epochs=2000, **options, **LOCAL)
    texts = [str(w.message) for w in said]
    assert any(text.endswith("add `adjust=True` to the call") for text in texts), texts
    assert not re.search("the scaling plan keeps your|--attached|--machines", "".join([*texts, model.notes]))


def test_a_job_with_draws_does_not_keep_the_next_call_from_feeding(plain_cluster: Cluster, recwarn: pytest.WarningsRecorder) -> None:
    def interrupt(_: object) -> None:
        raise KeyboardInterrupt

    def writes_ahead(**first: Any) -> bool:
        options: dict[str, Any] = {"epochs": 3, "machines": 2, "cluster": plain_cluster.addresses["c1"], "on_epoch": interrupt}
        for more in (first, {}):
            recwarn.clear()
            with pytest.raises(KeyboardInterrupt):
                fit(D.DataLoader(Noisy(), 4), lambda: nn.Sequential(nn.Linear(3, 2)), **options, **more)
        return any("saves the data of the epochs to disk" in str(w.message) for w in recwarn)

    assert not writes_ahead(draws=2)
    assert writes_ahead(overrides={"drop_last": False})  # as in release 0.8, the job has draws that nobody has asked for
