"""Progress in a log file, and the short names of settings."""

from pathlib import Path

import pytest

import lockstep
from lockstep import _progress

JOB = "{name: net, data: {format: csv, train: table.csv, target: y}, model: [dense], loss: mse, optimizer: sgd, epochs: 2, global_batch: 8, lanes: 1}"


@pytest.fixture(autouse=True)
def job_files(tmp_path: Path) -> None:
    (tmp_path / "table.csv").write_text("x,y\n" + "".join(f"{x % 5 / 2},{x % 7 / 2}\n" for x in range(64)))
    (tmp_path / "job.yaml").write_text(JOB)


def test_a_log_file_gets_plain_lines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(_progress, "_LINE_EVERY", 0)
    lockstep.train(tmp_path / "job.yaml", workers=1)
    log = capsys.readouterr().err
    assert "training: step 16/16, " in log
    assert "\r" not in log

    lockstep.train(tmp_path / "job.yaml", workers=1, progress=False)
    assert "training:" not in capsys.readouterr().err


def test_short_names_give_the_same_model(tmp_path: Path) -> None:
    job = tmp_path / "job.yaml"
    want = lockstep.train(job, workers=1, overrides={"optimizer.sgd.lr": 0.05, "global_batch": 16, "epochs": 1}).weights_sha256
    assert lockstep.train(job, workers=1, lr=0.05, batch_size=16, epochs=1).weights_sha256 == want
    assert lockstep.train(job, workers=1, overrides={"lr": 0.05, "batch_size": 16, "epochs": 1}).weights_sha256 == want
