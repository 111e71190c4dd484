"""A script gives the same weights with fit as in its own framework, or fit raises an error. A warning is not enough.

LOCKSTEP_TIER=all runs over 300 scripts, and otherwise a few of them run. A failing test prints its script.
"""

import os
import runpy
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import torch
from habits import HABITS, Script, compose, stateful_scripts

import lockstep.torch

SCRIPTS = [compose(seed) for seed in range(300)] + stateful_scripts()
_PACKAGES = {"plain": (), "lightning": ("lightning", "torchmetrics"), "trainer": ("transformers", "accelerate")}


def weights(script: Script, fit: Any) -> dict[str, torch.Tensor]:
    file = Path("script.py").absolute()
    file.write_text(script.source())
    return runpy.run_path(str(file), {"fit": fit}, "script")["net"].state_dict()


def test_the_scripts_use_all_habits_and_most_must_train() -> None:
    assert {name for script in SCRIPTS for name in script.habits} == HABITS.keys()
    assert sum(script.is_supported() for script in SCRIPTS) >= 0.8 * len(SCRIPTS)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("script", SCRIPTS if os.environ.get("LOCKSTEP_TIER") == "all" else [*SCRIPTS[:5], SCRIPTS[243]], ids=str)
def test_same_weights_or_an_error(script: Script) -> None:
    for package in _PACKAGES[script.framework]:
        pytest.importorskip(package)
    print(script.source())

    want = weights(script, None)
    try:
        got = weights(script, partial(lockstep.torch.fit, workers=1, threads=1, runs="none", progress=False))
    except lockstep.Error:
        if script.is_supported():
            raise
    else:
        torch.testing.assert_close(got, want, atol=1e-4, rtol=0)
