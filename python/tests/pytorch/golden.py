"""Saves the networks of modules.py as jobs, with the tensors that PyTorch has after their ten steps.

python golden.py ../../../internal/testing/e2e/testdata/modules    needs torch, timm, safetensors and this package
"""

import shutil
import sys
from pathlib import Path

from modules import CASES, create
from safetensors.torch import save_file

import lockstep.torch

if __name__ == "__main__":
    for name in CASES:
        folder, case = Path(sys.argv[1], name), create(name)
        shutil.rmtree(folder, ignore_errors=True)
        lockstep.torch.save(folder, **case.arguments())
        case.train_eagerly()
        tensors = dict(case.module.named_parameters()) | dict(case.module.named_buffers())
        save_file({key: x.detach() for key, x in tensors.items() if x.is_floating_point()}, folder / "pytorch.safetensors")
