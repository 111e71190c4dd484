"""The functions of the package."""

import shutil
import tempfile
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from torch import nn, optim
from torch.utils.data import Dataset

from lockstep._client import Client
from lockstep._connection import StrPath
from lockstep._errors import Error
from lockstep._model import Model
from lockstep._train import train
from lockstep._warnings import warn
from lockstep.torch._capture import Loss
from lockstep.torch._job import JOB_FILE, Training, write_job
from lockstep.torch._weights import File, named_tensors


def fit(
    module: nn.Module,
    data: Dataset[Any],
    *,
    loss: Loss,
    optimizer: optim.Optimizer,
    epochs: int,
    batch_size: int,
    test: Dataset[Any] | None = None,
    validation: Dataset[Any] | None = None,
    cluster: Client | str | None = None,
    overrides: Mapping[str, Any] | None = None,
    out: StrPath | None = None,
    progress: bool | None = None,
    **flags: Any,
) -> Model:
    """Train a module in place, and return the model with its metrics and its hash.

    What a job cannot compute as PyTorch does raises InvalidJob before anything is submitted. After an error or Ctrl-C the module
    is unchanged, and on this machine the same call continues from the checkpoint.

    Args:
        module: is called with the tensors of a record except the last.
        data: the training records. The last tensor of a record is the target.
        loss: a module or a function of the output and the target, which returns a mean or a sum over the batch.
        optimizer: SGD, Adam, AdamW or RMSprop. Only its settings are read.
        epochs: passes over the data.
        batch_size: records per step, summed over all workers.
        test: records on which the metrics are measured.
        validation: records that are evaluated after each epoch, for early stopping.
        cluster, overrides, out, progress, flags: as in lockstep.train, such as machines=8 or workers=2.
    """
    splits = {"train": data, "validation": validation, "test": test}
    scheduled = any(key.partition(".")[0] == "schedule" for key in overrides or {})
    with tempfile.TemporaryDirectory(prefix="lockstep-") as folder:
        write_job(Path(folder), Training(module, splits, loss, optimizer, epochs, batch_size, scheduled))
        model = train(Path(folder, JOB_FILE), cluster=cluster, overrides=overrides, out=out, progress=progress, **flags)
    _load(module, loss, model)
    return model


def save(
    folder: StrPath,
    module: nn.Module,
    data: Dataset[Any],
    *,
    loss: Loss,
    optimizer: optim.Optimizer,
    epochs: int,
    batch_size: int,
    test: Dataset[Any] | None = None,
    validation: Dataset[Any] | None = None,
) -> Path:
    """Write the job that fit would train into a new folder, and return its job file for `lockstep train` or `lockstep submit`."""
    folder, splits = Path(folder), {"train": data, "validation": validation, "test": test}
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise FileExistsError(f"{folder} exists and is not an empty folder; name another")
    folder.mkdir(parents=True, exist_ok=True)
    try:
        write_job(folder, Training(module, splits, loss, optimizer, epochs, batch_size, scheduled=False))
    except BaseException:
        shutil.rmtree(folder)
        raise
    return folder / JOB_FILE


def load(module: nn.Module, model: Model | StrPath, *, loss: Loss | None = None) -> None:
    """Copy the parameters and buffers of a trained job into its module, and into a loss that has parameters.

    A tensor that does not fit the module raises an error before anything is changed.
    """
    if missing := _load(module, loss, model):
        warn(
            f"{len(missing)} parameters are not in the model and keep their values, such as {missing[0]}; the loss did not depend on them"
        )


def _load(module: nn.Module, loss: Loss | None, model: Model | StrPath) -> list[str]:
    """Return the trainable parameters that the model lacks."""
    with model._readable() if isinstance(model, Model) else nullcontext(model) as path:
        file, tensors = File(Path(path)), named_tensors(module, loss)
        if not (found := file.parts(tensors)):
            raise Error(f"{path} has no tensors of this module")
        for name, value, calls in file.joined(tensors):
            counter = tensors.get(name.removesuffix("running_mean") + "num_batches_tracked")
            if counter is not None and isinstance(model, Model) and not value.equal(tensors[name]):
                counter += calls * model._steps
            tensors[name].detach().copy_(value)
    return [name for name, tensor in tensors.items() if tensor.requires_grad and name not in found]
