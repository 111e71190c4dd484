"""The events of the program decide what happens, and its words do not."""

import os
import shlex
import shutil
import signal
import sys
import threading
from contextlib import closing
from pathlib import Path

import pandas as pd
import pytest
from cluster import Cluster, program
from houses import houses

import lockstep
from lockstep._pipe import Child, call
from lockstep._train import Hooks, train_with

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="runs scripts as programs")

REWORD = """
import json, subprocess, sys

def reword(fields):
    texts = {name: "reworded" for name in ("log", "notice", "warning", "doing", "message", "remedy", "error") if isinstance(fields.get(name), str)}
    return fields | texts | ({"warnings": ["reworded"]} if "warnings" in fields else {})

child = subprocess.Popen(sys.argv[1:], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
for line in child.stdout:
    print(json.dumps(json.loads(line, object_hook=reword)), '{"unknown": 1}', sep="\\n", flush=True)
sys.exit(child.wait())
"""


def use_program(script: str, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("program").write_text(f"#!/bin/sh\n{script}\n")
    Path("program").chmod(0o700)
    monkeypatch.setenv("LOCKSTEP_PROGRAM", os.path.abspath("program"))


@pytest.mark.filterwarnings("ignore:reworded")
def test_rewording_every_message_changes_no_exception(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def train(hooks: Hooks, **overrides: object) -> lockstep.Model:
        return train_with(hooks, houses(50), "price", client, {"epochs": 3, **overrides}, None, False, {"reconnect_timeout": 1})

    def cancel(*_: object) -> bool:
        client.job(client.jobs()[-1].id).cancel()
        return False

    def lose_cluster(*_: object) -> bool:
        cluster.close()
        return False

    with closing(Cluster(tmp_path, coordinators=1, tls=False)) as cluster, cluster.client() as client:
        cluster.leader()
        use_program(f'exec {shlex.join([sys.executable, "-c", REWORD, shutil.which(program())])} "$@"', monkeypatch)

        with pytest.raises(lockstep.JobCancelled, match="^reworded"):
            train(Hooks(cancel))
        capsys.readouterr()
        model = train(Hooks())
        assert "lockstep: reworded" in capsys.readouterr().err  # the notice that it has attached
        with pytest.warns(UserWarning, match="reworded"):
            model.predict(pd.DataFrame({"area": ["50", "large"], "rooms": 1, "district": "east"}))

        for kind, fail in (
            (lockstep.InvalidJob, lambda: train(Hooks(), epochs=-1)),
            (lockstep.InvalidJob, lambda: lockstep.train(houses(50), "price", no_such_flag=1)),
            (lockstep.InvalidJob, lambda: model.predict(houses(3).drop(columns="area"))),
            (lockstep.InvalidJob, lambda: lockstep.predict(model.save("saved"), houses(3).drop(columns="area"))),
            (lockstep.Error, lambda: call(["cancel", "absent-1", "-c", cluster.addresses["c1"]])),
            (lockstep.JobFailed, lambda: train(Hooks(), optimizer={"sgd": {"lr": 1e30}})),
            (lockstep.Unreachable, lambda: train(Hooks(lose_cluster))),
        ):
            with pytest.raises(lockstep.Error, match="^reworded") as raised:
                fail()
            assert raised.type is kind
        model.close()


def test_a_program_before_the_previous_release_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    use_program("""echo '{"hello": "0.10+1a2b3c4d5e6f"}'; echo '{"result": {}}'""", monkeypatch)
    with pytest.raises(lockstep.Error, match="needs lockstep 0.12 or newer; upgrade it"):
        lockstep.train(houses(50), "price")


def test_a_crash_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    use_program("""echo '{"hello": "0.12"}'; echo 'panic: oops' >&2; printf '{"resu'; exit 2""", monkeypatch)
    with pytest.raises(lockstep.Error, match=r"(?s)ended with code 2.*panic: oops") as raised:
        lockstep.train(houses(50), "price")
    assert raised.type is lockstep.Error


def test_ctrl_c_does_not_cut_a_batch_short(monkeypatch: pytest.MonkeyPatch) -> None:
    def press() -> None:
        Path("begun").read_bytes()
        os.kill(os.getpid(), signal.SIGINT)

    os.mkfifo("begun")
    os.mkfifo("pressed")
    batch = bytes(4 << 20)
    use_program(f"read line; : >begun; cat pressed; head -c {len(batch) + 7} >received", monkeypatch)

    child = Child([])
    threading.Thread(target=press).start()
    with pytest.raises(KeyboardInterrupt):
        child.send("batch", batch)
    Path("pressed").write_bytes(b"")
    child.stop("cancel")
    child.kill()
    assert Path("received").read_bytes() == batch + b"cancel\n"
