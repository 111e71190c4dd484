"""Trains a PyTorch module on this machine or on a cluster. Workers need no Python.

    lockstep.torch.fit(module, TensorDataset(x, y), loss=nn.CrossEntropyLoss(),
                       optimizer=torch.optim.AdamW(module.parameters(), 1e-3), epochs=5, batch_size=64)

torch.export captures the module and the loss (_capture). The graph runs on one traced record (_lower), where a table of
operators (_operators) builds layers. Those become an ordinary job (_network, _job), of which one step is compared with
PyTorch (_compare). docs/guides/pytorch.md in the repository is the manual.
"""

try:
    import torch
except ModuleNotFoundError as missing:
    raise ModuleNotFoundError("lockstep.torch needs PyTorch: pip install 'lockstep[torch]'", name=missing.name) from missing

from lockstep.torch import _versions

with _versions.checked(torch.__version__):
    from lockstep.torch._fit import fit, load, save

__all__ = ["fit", "load", "save"]
