"""Trains a small network for the checks of launchers: python fit.py EPOCHS MODEL_FILE."""

import sys

import lockstep.torch
import torch
from torch import nn
from torch.utils.data import TensorDataset

torch.manual_seed(0)
x = torch.randn(6144, 16)
module = nn.Sequential(nn.Linear(16, 64), nn.ReLU(), nn.Linear(64, 2))
lockstep.torch.fit(
    module,
    TensorDataset(x, (x[:, 0] > x[:, 1]).long()),
    loss=nn.CrossEntropyLoss(),
    optimizer=torch.optim.SGD(module.parameters(), lr=0.01),
    epochs=int(sys.argv[1]),
    batch_size=48,
    # The checks count the trained epochs by their checkpoints, so save one after each epoch.
    overrides={"lanes": 3, "workers.prefer": 3, "checkpoint.every": 128},
    out=sys.argv[2],
)
