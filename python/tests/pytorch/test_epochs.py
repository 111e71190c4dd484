"""The callbacks after epochs and steps."""

import copy
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import torch
from cluster import Cluster, run
from torch import nn
from torch.utils.data import TensorDataset

import lockstep
import lockstep.torch
from lockstep.torch import Epoch


class Script:
    def __init__(self) -> None:
        torch.manual_seed(0)
        self.module = nn.Sequential(nn.Linear(3, 8, bias=False), nn.BatchNorm1d(8), nn.ReLU(), nn.Dropout(0.2), nn.Linear(8, 1))
        self.x, self.y = torch.randn(48, 3), torch.randn(48, 1)
        groups = [{"params": self.module[:2].parameters(), "betas": (0.9, 0.9)}, {"params": self.module[2:].parameters()}]
        self.optimizer = torch.optim.Adam(groups)
        self.scheduler = torch.optim.lr_scheduler.OneCycleLR(self.optimizer, 0.05, 12, base_momentum=[0.7, 0.8])
        self.seen: list[int] = []
        self.data = TensorDataset(self.x + 1, self.y)

    def fit(self, **more: Any) -> lockstep.Model:
        validation = TensorDataset(self.x, self.y)
        more |= {"optimizer": self.optimizer, "scheduler": self.scheduler, "clip_norm": 1, "validation": validation}
        return lockstep.torch.fit(self.module, self.data, loss=nn.MSELoss(), epochs=4, batch_size=16, **more)

    def loss(self) -> float:
        return float(nn.MSELoss()(self.module.eval()(self.x), self.y).item())

    def validate(self, epoch: Epoch) -> None:
        self.seen.append(epoch.number)
        assert self.loss() == pytest.approx(epoch.metrics["validation_loss"], rel=1e-4)


def test_one_hash_through_kills(tmp_path: Path) -> None:
    want, script = Script().fit(workers=1).weights_sha256, Script()
    with closing(Cluster(tmp_path, coordinators=3, tls=True)) as cluster, cluster.client() as client:
        run("certs", "w2", "w3", cwd=tmp_path)
        cluster.start("w2")
        cluster.start("w3")

        def validate(epoch: Epoch) -> None:
            script.validate(epoch)
            cluster.kill(victim := f"w{epoch.number}" if epoch.number < 4 else cluster.leader())
            cluster.start(victim)

        cluster.leader()
        assert script.fit(cluster=client, on_epoch=validate, overrides={"workers.min": 3}).weights_sha256 == want
        assert script.seen == [1, 2, 3, 4]
        with pytest.raises(ZeroDivisionError):
            Script().fit(cluster=client, on_epoch=lambda _: 1 / 0)
        last = client.jobs()[-1]
        assert last.state == "cancelled"
        client.job(last.id).resume()
        assert client.job(last.id).wait(timeout=120).weights_sha256 == want


def test_the_same_call_attaches(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.leader()
        with pytest.raises(ZeroDivisionError):
            Script().fit(cluster=client, on_epoch=lambda epoch: 1 / (epoch.number - 2))
        resumed = client.job(client.jobs()[0].id)
        resumed.resume()  # without the temporary files of the call
        want = resumed.wait(timeout=120).weights_sha256

        with pytest.raises(ZeroDivisionError):
            Script().fit(cluster=client, on_epoch=lambda epoch: 1 / (epoch.number - 2))
        with pytest.raises(lockstep.Unreachable, match=f"the same call attaches to {client.jobs()[1].id}"):
            Script().fit(cluster=client, on_epoch=lambda epoch: cluster.kill("c1") if epoch.number == 3 else None, reconnect_timeout=1)

        cluster.start("c1")
        cluster.leader()
        script = Script()
        assert script.fit(cluster=client, on_epoch=script.validate).weights_sha256 == want
        assert script.seen == [3, 4]
        assert len(client.jobs()) == 2
        assert capsys.readouterr().err.count("attached to") == 2


def test_interrupt_and_stop() -> None:
    script, losses = Script(), []
    first = copy.deepcopy(script.module.state_dict())

    def validate(epoch: Epoch) -> None:
        script.validate(epoch)
        losses.append(script.loss())
        if script.seen == [1, 2]:
            raise KeyboardInterrupt
        if epoch.number == 3:
            epoch.stop()

    with pytest.raises(KeyboardInterrupt):
        script.fit(on_epoch=validate, workers=2)
    torch.testing.assert_close(script.module.state_dict(), first, atol=0, rtol=0)
    assert script.module.training and script.scheduler.last_epoch == 0
    script.fit(on_epoch=validate, workers=1)
    assert script.seen == [1, 2, 2, 3]
    assert script.loss() == losses[-1] and script.scheduler.last_epoch == 9


def test_steps_have_their_weights_and_change_no_bit() -> None:
    want, script, seen = Script().fit(workers=1).weights_sha256, Script(), list[tuple[str, int, int]]()
    losses: dict[int, float] = {}

    def on_step(epoch: Epoch) -> None:
        seen.append(("step", epoch.number, epoch.step))
        losses[epoch.step] = script.loss()
        assert script.scheduler.last_epoch == epoch.step == script.optimizer.state[script.module[4].bias]["step"]

    model = script.fit(on_step=on_step, on_step_every=4, on_epoch=lambda epoch: seen.append(("epoch", epoch.number, epoch.step)), workers=2)
    assert model.weights_sha256 == want
    assert seen == [("epoch", 1, 3), ("step", 2, 4), ("epoch", 2, 6), ("step", 3, 8), ("epoch", 3, 9), ("step", 4, 12), ("epoch", 4, 12)]

    stopped = Script()
    stopped.fit(on_step=lambda epoch: epoch.stop() if epoch.step == 8 else None, on_step_every=4, workers=1)
    assert stopped.loss() == losses[8] != losses[12] and stopped.scheduler.last_epoch == 8


@pytest.mark.parametrize("arguments", [{"on_step": print}, {"on_step_every": 2}, {"on_step": print, "on_step_every": 0}])
def test_on_step_needs_an_interval(arguments: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match="on_step_every"):
        Script().fit(**arguments)


def call(change: Callable[[Script], object], number: int = 3) -> None:
    script = Script()
    script.fit(on_epoch=lambda epoch: change(script) if epoch.number == number else None, workers=1, threads=1)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda s: s.module[4].requires_grad_(False), "changed which parameters are trained (4.weight and 1 more) after epoch 3"),
        (lambda s: s.module(s.x), "module.eval()"),
        (lambda s: s.optimizer.state[s.module[4].bias]["exp_avg"].add_(1), "changed the optimizer's state"),
        (lambda s: s.optimizer.state.clear(), "changed the optimizer's state"),
        (lambda s: setattr(s.data, "tensors", (s.x, -s.y)), "the training data"),
        (lambda s: setattr(s.module[3], "p", 0.5), "a value that the loss reads (module.3.p)"),
        (lambda s: s.data.tensors[1].add_(1), "the training data"),
    ],
)
def test_one_line_names_a_change(change: Callable[[Script], object], message: str, recwarn: pytest.WarningsRecorder, capsys: pytest.CaptureFixture[str]) -> None:
    call(change)
    (line,) = [line for line in (*capsys.readouterr().err.splitlines(), *(str(w.message) for w in recwarn)) if "has changed" in line]
    assert message in line


def test_a_scheduler_that_is_stepped_twice_stops_the_training() -> None:
    with pytest.raises(lockstep.Error, match="(?s)fit steps the scheduler itself.*after step 9"):
        call(lambda s: s.scheduler.step())


def test_warnings() -> None:
    with pytest.warns(Warning, match=r"epoch.stop\(\)"):
        call(lambda _: True)
    with pytest.warns(Warning, match="changed 0.weight.*fit returns does not"):
        call(lambda s: s.module[0].weight.data.clamp_(0, 1), 4)
    with pytest.warns(Warning, match="could not check .*the loss"):
        call(lambda s: setattr(s.module[2], "forward", None))


@pytest.mark.filterwarnings("error::UserWarning")
def test_evaluating_all_parts_is_not_a_change() -> None:
    call(lambda s: [part.eval() for part in s.module])
