"""Trains a PyTorch module on this machine or on a cluster. Workers need no Python.

    lockstep.torch.fit(module, loader, loss=nn.CrossEntropyLoss(), optimizer=optimizer, epochs=5)

The folders are the stages. torch.export captures the module and the loss (_capture). The graph runs on one traced record,
where a table of operators builds layers (_lower). With the optimizer and its schedule (_recipe) those become an ordinary
job (_job), of which one step is compared with PyTorch (_compare). The job then gets the batches of the loader (_feed).
If a callback changes the training (_changes), a further job continues it (_course, _relay).
docs/train/pytorch.md in the repository is the manual.
"""

try:
    import torch
except ModuleNotFoundError as missing:
    raise ModuleNotFoundError("lockstep.torch needs PyTorch: pip install 'lockstep[torch]'", name=missing.name) from missing

from lockstep.torch import _versions

with _versions.checked(torch.__version__):
    from lockstep.torch._epochs import Epoch
    from lockstep.torch._feed._seeds import mark_seeded as _mark_seeded
    from lockstep.torch._fit import fit, load, save
    from lockstep.torch._launch_seed import LAUNCH_SEED as _LAUNCH_SEED

_LAUNCH_SEED.take_over()
torch.nn.modules.module.register_module_parameter_registration_hook(_mark_seeded)

__all__ = ["Epoch", "fit", "load", "save"]
