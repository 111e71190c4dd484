"""A script inside `lockstep run` is interrupted and launched again."""

import os
import subprocess
import sys
from pathlib import Path

SCRIPT = """
import os, sys
import lockstep.torch, torch
from torch import nn
from torch.utils.data import TensorDataset

if os.getenv("SEED"):
    torch.manual_seed(int(os.environ["SEED"]))
x = torch.linspace(-1, 1, 256).reshape(64, 4)
module = nn.Linear(4, 1)
optimizer = torch.optim.Adam(module.parameters())
print("start", module.bias.item())

def interrupt(epoch):
    if os.path.exists("interrupt") and epoch.number == 3:
        sys.exit(3)

for on_epoch in [None] * int(os.getenv("BEFORE", "0")) + [interrupt]:
    model = lockstep.torch.fit(module, TensorDataset(x, x[:, :1]), loss=nn.MSELoss(), optimizer=optimizer, epochs=5, batch_size=8, on_epoch=on_epoch)
print("end", module.bias.item())
"""


def launch(folder: Path, code: int, **variables: str) -> str:
    (folder / "script.py").write_text(SCRIPT)
    if code:
        (folder / "interrupt").touch()  # A variable would make it another script.
    command = [os.getenv("LOCKSTEP_PROGRAM", "lockstep"), "run", "--threads", "1", "--", sys.executable, "script.py"]
    done = subprocess.run(command, cwd=folder, env=os.environ | variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    (folder / "interrupt").unlink(missing_ok=True)
    assert done.returncode == code, done.stdout
    return done.stdout


def bias(output: str, when: str) -> str:
    (line,) = (line for line in output.splitlines() if line.startswith(when + " "))
    return line


def test_a_script_keeps_its_finished_model_and_its_optimizer(tmp_path: Path) -> None:
    calm = launch(tmp_path, 0, SEED="1", BEFORE="1")
    launch(tmp_path, 3, SEED="1", BEFORE="1")
    again = launch(tmp_path, 0, SEED="1", BEFORE="1")

    assert "that has already finished" in again
    assert "continues from step" in again
    assert bias(again, "end") == bias(calm, "end")
    assert not list(tmp_path.glob(".lockstep-run-*"))


def test_only_the_same_scheduler_job_continues_a_script_without_a_seed(tmp_path: Path) -> None:
    first = launch(tmp_path, 3, SLURM_JOB_ID="1")
    member = launch(tmp_path, 0, SLURM_JOB_ID="2")
    requeued = launch(tmp_path, 0, SLURM_JOB_ID="1", SLURM_RESTART_COUNT="1")

    assert "continues if its scheduler restarts it" in first
    assert bias(member, "start") != bias(first, "start")
    assert bias(requeued, "start") == bias(first, "start")
    assert "continues from step" in requeued
    assert not list(tmp_path.glob(".lockstep-run-*"))


def test_a_seed_that_has_produced_a_model_is_not_used_again(tmp_path: Path) -> None:
    first = launch(tmp_path, 3, BEFORE="1")
    again = launch(tmp_path, 0, BEFORE="1")

    assert "cannot be resumed" in first
    assert bias(again, "start") != bias(first, "start")
