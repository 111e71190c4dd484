"""lockstep.train and lockstep.Model. The tests of processes read /proc."""

import gc
import hashlib
import os
import pickle
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import pandas as pd
import polars as pl
import pytest
from cluster import TIMEOUT, Cluster, train
from houses import houses

import lockstep

SHORT = {"epochs": 2}
linux = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")


@pytest.fixture(autouse=True)
def scratch(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the processes of a test a temporary directory of their own, by which programs() knows them."""
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("saved")
    houses(200).to_csv(folder / "train.csv", index=False)
    train("train.csv", "--target=district", "--set=epochs=2", "--runs=none", "--checkpoint-dir=none", cwd=folder)
    return folder / "reference.safetensors"


def programs() -> set[int]:
    """Return the running processes of the program that this test has started."""
    found, mark = set(), f"TMPDIR={os.environ['TMPDIR']}".encode()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (process / "comm").read_text() == "lockstep\n" and mark in (process / "environ").read_bytes().split(b"\0"):
                found.add(int(process.name))
    return found


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@contextmanager
def python(code: str, until: bytes) -> Iterator[subprocess.Popen[bytes]]:
    """Run code in a process group of its own, as in a terminal, and wait for a text in its output."""
    # These signals are ignored if the tests run in the background, or under nohup.
    start = "import signal, lockstep, pandas as pd\nsignal.signal(signal.SIGINT, signal.default_int_handler)\n"
    start += "if hasattr(signal, 'SIGHUP'): signal.signal(signal.SIGHUP, signal.SIG_DFL)\n"
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-uc", start + code], stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, start_new_session=True) as process:
        try:
            output = b""
            while until not in output:
                output += (more := os.read(process.stdout.fileno(), 4096))
                assert more, output.decode()
            yield process
        finally:
            process.kill()


def test_the_model_is_that_of_the_command(saved: Path, capsys: pytest.CaptureFixture[str]) -> None:
    model = lockstep.train(houses(200), "district", overrides=SHORT, progress=True)
    assert "100%" in capsys.readouterr().err
    assert model.save("model.safetensors").read_bytes() == saved.read_bytes()
    assert model.weights_sha256 == hashlib.sha256(saved.read_bytes()).hexdigest()
    assert {"train_loss", "validation_loss", "test_loss", "test_accuracy"} <= set(model.metrics)
    assert "district" in model.notes

    copy, file = pickle.loads(pickle.dumps(model)), Path(model._path)
    del model
    gc.collect()
    assert not file.parent.exists()
    with copy:
        pd.testing.assert_frame_equal(copy.predict(houses(5)), lockstep.predict(saved, houses(5)))


def test_a_cluster_gives_the_same_hash(client: lockstep.Client) -> None:
    frame = houses(200).assign(**{"price.band": pd.Categorical([30, 10, 40, 20] * 50)})
    with pytest.warns(UserWarning, match="have the same inputs as a training record"):
        here, there = (lockstep.train(frame, "price.band", test=frame.head(40), overrides=SHORT, cluster=on) for on in (None, client))
    assert here.weights_sha256 == there.weights_sha256 == client.jobs()[-1].weights_sha256
    assert here.metrics == there.metrics == client.jobs()[-1].metrics
    assert "test_accuracy" in here.metrics


@pytest.mark.filterwarnings("ignore:the model does not beat")
def test_a_forecast_takes_the_flags_of_the_command() -> None:
    sales = pd.DataFrame({"day": pd.date_range("2024-01-01", periods=140), "sales": [10.0 + i % 7 for i in range(140)]})
    with lockstep.train(sales, "sales", time="day", horizon=3, quantiles=[0.1, 0.5, 0.9], overrides=SHORT, out="sales.safetensors") as model:
        for days in (140, 100):
            pd.testing.assert_frame_equal(model.predict(sales.head(days)), lockstep.predict("sales.safetensors", sales.head(days)))


@pytest.mark.filterwarnings("ignore:the model does not beat", "ignore:.*have the same inputs as a training record", "ignore:.*has only 8 records")
def test_images_are_relative_to_the_working_directory(client: lockstep.Client) -> None:
    Path("photos").mkdir()
    for i in range(40):
        Path(f"photos/{i}.pgm").write_bytes(b"P5 2 2 255 " + bytes([200 * (i % 2), i, 0, 0]))
    frame = pd.DataFrame({"photo": [f"photos/{i}.pgm" for i in range(40)], "twin": ["photos/0.pgm", "photos/1.pgm"] * 20})
    frame.to_csv("train.csv", index=False)
    frame.head(8).to_csv("test.csv", index=False)
    want = train("train.csv", "--target=twin", "--test=test.csv", "--set=epochs=2", "--set=data.columns.twin=category", cwd=Path())
    for given, on in ((frame, None), (pl.read_csv("train.csv"), client)):
        with lockstep.train(given, "twin", test=given.head(8), overrides=SHORT | {"data.columns.twin": "category"}, cluster=on) as model:
            assert model.weights_sha256 == want
            got = model.predict(given.head(3), keep="photo")
        assert list(got["photo"]) == list(frame["photo"].head(3))
        assert set(got["class"]) <= set(frame["twin"])


@pytest.mark.filterwarnings("ignore:.*may have been trained on")
def test_nested_overrides_are_relative_to_the_working_directory(saved: Path) -> None:
    Path("start.safetensors").write_bytes(saved.read_bytes())
    houses(50, 1).to_csv("more.csv", index=False)
    overrides = SHORT | {"start": {"weights": "start.safetensors"}, "data.validation": {"path": "more.csv"}}
    assert "validation_loss" in lockstep.train(houses(200), "district", overrides=overrides).metrics
    with pytest.raises(TypeError, match="data_root"):
        lockstep.train(houses(50), "price", data_root="photos")


def test_mistakes_are_named(saved: Path) -> None:
    with pytest.raises(lockstep.InvalidJob, match="prize"):
        lockstep.train(houses(50), "prize")
    with pytest.raises(lockstep.InvalidJob, match="target must name"):
        lockstep.train(houses(50))
    with pytest.raises(lockstep.InvalidJob, match="--horison"):
        lockstep.train(houses(50), "price", horison=3)
    with pytest.raises(lockstep.InvalidJob, match='overrides={"lanes": 3}'):
        lockstep.train(houses(50), "price", lanes=3)
    for values in (houses(50)["price"], houses(50)["price"].to_numpy()):
        with pytest.raises(TypeError, match="target: .* name of their column"):
            lockstep.train(houses(50), values)
    with pytest.raises(lockstep.InvalidJob, match="not joined"):
        lockstep.train(houses(50), "price", cluster="joined")
    with pytest.raises(TypeError, match="DataFrame"):
        lockstep.train([1, 2], "price")
    with pytest.raises(FileNotFoundError):
        lockstep.Model("absent.safetensors")
    Path("cut.safetensors").write_bytes(saved.read_bytes()[:100])
    with pytest.raises(lockstep.InvalidJob, match="cut.safetensors"):
        lockstep.Model("cut.safetensors").predict(houses(1))


@linux
def test_one_process_without_sockets_gives_all_predictions(saved: Path) -> None:
    with lockstep.Model(saved) as model:
        model.predict(houses(1))
        (child,) = programs()
        for records, flags in ((houses(7, 1), {"top": "all", "keep": ["rooms"]}), (houses(3, 2), {})):
            pd.testing.assert_frame_equal(model.predict(records, **flags), lockstep.predict(saved, records, **flags))
        with pytest.raises(lockstep.InvalidJob, match="area"):
            model.predict(houses(3).drop(columns="area"))
        with pytest.warns(UserWarning, match="1 of 2"):
            model.predict(pl.DataFrame({"area": ["50", "large"], "rooms": [1, 2], "price": [300, 400]}))
        with ThreadPoolExecutor(4) as pool:
            assert [len(got) for got in pool.map(lambda n: model.predict(houses(n)), range(1, 20))] == list(range(1, 20))
        assert programs() == {child}
        assert not [file for file in Path(f"/proc/{child}/fd").iterdir() if "socket" in os.readlink(file)]

        os.kill(child, signal.SIGKILL)
        wait_until(lambda: not model._child.usable())
        assert len(model.predict(houses(2))) == 2
    assert not programs()


@linux
def test_the_process_of_a_model_survives_ctrl_c_and_ends_with_python(saved: Path) -> None:
    houses(3).to_csv("new.csv", index=False)
    code = f"model = lockstep.Model({str(saved)!r})\nmodel.predict(pd.read_csv('new.csv'))\nprint('ready')\ninput()"
    with python(code, b"ready") as process:
        (child,) = programs()
        assert os.getpgid(child) != os.getpgid(process.pid)
    wait_until(lambda: not programs())


@linux
def test_predict_stays_in_the_process_group_of_python(saved: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("group").write_text("#!/bin/sh\ncut -d' ' -f5 /proc/self/stat >&2\nexit 1\n")
    Path("group").chmod(0o700)
    monkeypatch.setenv("LOCKSTEP_PROGRAM", os.path.abspath("group"))
    with pytest.raises(lockstep.Error, match=f"\n{os.getpgrp()}$"):
        lockstep.predict(saved, houses(1))


ENDLESS = "lockstep.train(pd.read_csv('houses.csv'), 'price', overrides={'epochs': 100000, 'early_stop.patience': 100000}, progress=True%s)"


@linux
def test_ctrl_c_and_a_kill_leave_no_process_and_training_continues() -> None:
    houses(200).to_csv("houses.csv", index=False)
    with python(ENDLESS % "", b", loss") as process:
        os.killpg(process.pid, signal.SIGINT)
        assert b"KeyboardInterrupt" in process.communicate(timeout=TIMEOUT)[0]
    assert not programs()
    assert not os.listdir("tmp")
    (before,) = Path("home").rglob("training.json")

    with python(ENDLESS % "", b", loss"):
        assert len(programs()) >= 3
    wait_until(lambda: not programs())
    assert list(Path("home").rglob("training.json")) == [before]


@linux
def test_a_second_ctrl_c_stops_a_worker_that_does_not_finish_its_step() -> None:
    houses(200).to_csv("houses.csv", index=False)
    with python(ENDLESS % ", workers=1", b", loss") as process:
        (worker,) = (pid for pid in programs() if b"worker" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0"))
        os.kill(worker, signal.SIGSTOP)
        try:
            os.killpg(process.pid, signal.SIGINT)
            next(line for line in process.stdout if b"another Ctrl-C" in line)
            wait_until(lambda: not has_writer(worker))  # the program waits for the checkpoint
            os.killpg(process.pid, signal.SIGINT)
            process.communicate(timeout=TIMEOUT)
            assert not programs()
            assert not os.listdir("tmp")
        finally:
            if worker in programs():
                os.kill(worker, signal.SIGKILL)


def has_writer(pid: int) -> bool:
    """Report whether the standard input of a process is still open for more."""
    pipe = os.open(f"/proc/{pid}/fd/0", os.O_RDONLY | os.O_NONBLOCK)
    try:
        return os.read(pipe, 1) != b""
    except BlockingIOError:
        return True
    finally:
        os.close(pipe)


@linux
def test_an_older_program_is_named(saved: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("old").write_text('#!/bin/sh\nfor a; do case $a in --pipe) echo "lockstep: unknown flag: $a" >&2;; esac; done\nexit 2\n')
    Path("old").chmod(0o700)
    monkeypatch.setenv("LOCKSTEP_PROGRAM", os.path.abspath("old"))
    for call in (lambda: lockstep.train(houses(50), "price"), lambda: lockstep.Model(saved).predict(houses(1))):
        with pytest.raises(lockstep.Error, match="old is older than this package"):
            call()


def test_an_uploaded_series_gives_no_false_warning(plain_cluster: Cluster) -> None:
    sales = pd.DataFrame({"day": pd.date_range("2020-01-01", periods=200), "sales": [i % 7 + i / 9 for i in range(200)]})
    model = lockstep.train(sales, "sales", horizon=2, overrides={"epochs": 1}, cluster=plain_cluster.addresses["c1"])
    assert "errors of each series" not in model.notes


def test_ctrl_c_cancels_the_job_on_a_cluster(plain_cluster: Cluster) -> None:
    houses(200).to_csv("houses.csv", index=False)
    with python(ENDLESS % f", cluster={plain_cluster.addresses['c1']!r}", b", loss") as process:
        os.killpg(process.pid, signal.SIGINT)
        process.communicate(timeout=TIMEOUT)
    with plain_cluster.client() as client:
        assert client.jobs()[-1].state == "cancelled"

        jobs = len(client.jobs())
        with python(ENDLESS % f", cluster={plain_cluster.addresses['c1']!r}", b"attached to") as process:
            os.killpg(process.pid, signal.SIGINT)
            process.communicate(timeout=TIMEOUT)
        assert len(client.jobs()) == jobs


@linux
@pytest.mark.parametrize("name", ["SIGKILL", "SIGHUP"])
def test_a_killed_script_does_not_cancel(name: str, plain_cluster: Cluster) -> None:
    houses(200).to_csv("houses.csv", index=False)
    with python(ENDLESS % f", cluster={plain_cluster.addresses['c1']!r}", b", loss") as process:
        os.killpg(process.pid, signal.Signals[name])
        wait_until(lambda: not programs())

    with plain_cluster.client() as client:
        last = client.jobs()[-1]
        client.job(last.id).cancel()
    assert last.state == "running"


@linux
def test_a_signal_to_the_program_is_named(plain_cluster: Cluster) -> None:
    houses(200).to_csv("houses.csv", index=False)
    with python(ENDLESS % f", cluster={plain_cluster.addresses['c1']!r}", b", loss") as process:
        (child,) = (pid for pid in programs() if b"--pipe" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0"))
        os.kill(child, signal.SIGTERM)
        output = process.communicate(timeout=TIMEOUT)[0]

    with plain_cluster.client() as client:
        client.job(client.jobs()[-1].id).cancel()
    assert b"Error: interrupted" in output
