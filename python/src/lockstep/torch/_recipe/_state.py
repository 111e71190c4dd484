"""Carries the state of an optimizer, such as the moments of Adam, into a job and back.

A job names each array optimizer.SLOT.PART, and stores it in the form of that part of a parameter.
"""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, optim

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._weights import File, Part, Weight

# The keys of PyTorch's state, with the slots of a job.
_ADAM = {"exp_avg": "mean", "exp_avg_sq": "variance"}
_SLOTS: dict[type, dict[str, str]] = {
    optim.SGD: {"momentum_buffer": "momentum"},
    optim.Adam: _ADAM,
    optim.AdamW: _ADAM,
    optim.RMSprop: {"square_avg": "square", "grad_avg": "mean", "momentum_buffer": "momentum"},
    optim.Adagrad: {"sum": "square"},
    optim.Adadelta: {"square_avg": "square", "acc_delta": "delta"},
}
_FILE = "optimizer.safetensors"


class State:
    """The state of the user's optimizer. The job leaves its last one in folder. overrides may give it another optimizer."""

    def __init__(self, optimizer: optim.Optimizer, tensors: Mapping[str, Tensor], folder: Path, overrides: Iterable[str]) -> None:
        self._optimizer, self._tensors = optimizer, tensors
        self._path = folder / _FILE
        self._first = dict(optimizer.state)
        self._start = {x: state for x, state in self._first.items() if state and state.get("step", 1)}  # Adagrad has state at step 0
        self._loaded: int | None = None  # the job's steps at the last load
        self._slots = _SLOTS[type(optimizer)]
        self._offset = optimizer.param_groups[0].get("initial_accumulator_value", 0)  # a job keeps Adagrad's sum without it

        self._carried = type(optimizer) is not optim.SGD or any(group["momentum"] for group in optimizer.param_groups)
        replacing = [key for key in overrides if key.split(".")[0] == "optimizer" and key.count(".") < 2]
        if self._carried and replacing:
            self._carried = False
            warn(
                f"the override {replacing[0]} replaces the settings of your PyTorch optimizer, so the job neither reads nor "
                "updates that optimizer's state, such as momentum"
            )

    def flags(self) -> dict[str, Any]:
        """Return the flags with which the program fetches the state."""
        return {"optimizer_file": self._path} if self._carried else {}

    def start_empty(self, reason: str) -> None:
        """Keep the present state from the job."""
        if self._carried and self._start:
            warn(f"{reason}, so the job starts without the optimizer's state, such as momentum; passing that state to a job needs release 0.8 or newer")
        self._start = {}

    def parts(self, parameters: Iterable[Part]) -> dict[str, Part]:
        """Return the state of some parameters, for the start file."""
        found = []
        for part in parameters:
            state = self._start.get(part.weight.value)
            if not (self._carried and part.weight.trained and state):
                continue

            steps = torch.tensor([float(state.get("step", 0))])
            found.append(Part(Weight(f"optimizer.steps.{part.name}", steps), (1,)))
            for key, slot in self._slots.items():
                if state.get(key) is not None:
                    value = self._for_job(key, state[key], part.weight)
                    found.append(Part(Weight(f"optimizer.{slot}.{part.weight.name}", value), part.shape, part.suffix))
        return {part.name: part for part in found}

    def _for_job(self, key: str, value: Tensor, parameter: Weight) -> Tensor:
        remedy = "load the checkpoint of this module, or call optimizer.state.clear()"
        if value.shape != parameter.value.shape:
            raise InvalidJob(f"optimizer: its {key} has the shape {list(value.shape)}, which does not fit {parameter.name}; {remedy}")

        value = value.to_dense().to("cpu", torch.float32)
        if not value.isfinite().all():
            raise InvalidJob(f"optimizer: its {key} of {parameter.name} is not finite; {remedy}")
        return value - self._offset if self._offset else value

    def load(self, file: File | None, steps: int) -> None:
        """Give the optimizer the state that a file has after some steps of the job."""
        if not self._carried:
            return

        self.rewind()
        self._loaded = steps
        states = self._read(file) if file else {}
        if not states:
            self._forget()

        for parameter, state in states.items():
            if type(self._optimizer) is not optim.SGD:
                state["step"] = torch.tensor(float(self._start.get(parameter, {}).get("step", 0)) + steps)
            self._optimizer.state[parameter] = state

    def _read(self, file: File) -> dict[Tensor, dict[str, Tensor]]:
        states: dict[Tensor, dict[str, Tensor]] = {}
        for key, slot in self._slots.items():
            for name, value, _ in file.below(f"optimizer.{slot}.").joined(self._tensors):
                parameter = self._tensors[name]
                if not parameter.is_contiguous():  # fused optimizers need equal strides
                    value = torch.empty_like(parameter).copy_(value)
                states.setdefault(parameter, {})[key] = value.add_(self._offset)
        return states

    def _forget(self) -> None:
        """Drop a state that belongs to earlier weights."""
        self._optimizer.state.clear()
        warn(
            "the optimizer's state, such as momentum, did not come back from the job, so further training starts without it. "
            "This happens if you pass unfinished=True, if the job uses local steps that reset the state, if another call of fit "
            "has already fetched it, or if the cluster could not keep or deliver it"
        )

    def finish(self, steps: int) -> None:
        """Load the last state, unless a callback has seen it."""
        if self._loaded != steps:
            self.load(File(self._path) if self._path.exists() else None, steps)

    def rewind(self) -> None:
        """Return to the state before the job."""
        self._optimizer.state.clear()
        self._optimizer.state.update(self._first)
