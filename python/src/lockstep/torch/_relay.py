"""Carries a training from one job into the next, if a loader gives a batch that does not fit the first.

    job 1: up to that batch | job 2: wider, to the end of the epoch | job 3: the further epochs

Each job starts from the weights and the optimizer's state of the one before. Its checkpoints end with it, so the relay
saves that state, and a repeated call skips the jobs that have ended.
"""

import copy
import hashlib
import os
import warnings
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path

from torch import Tensor, nn

from lockstep._connection import StrPath
from lockstep._errors import Error
from lockstep._model import Model
from lockstep._progress import say
from lockstep._warnings import warn
from lockstep.torch._feed import _handover
from lockstep.torch._job import JOB_FILE, PLACEMENT, Job
from lockstep.torch._training import Training
from lockstep.torch._weights import named_tensors

_CHUNK_BYTES = 1 << 20
_SEEDS = 1 << 48


class Relay:
    """job is the present job, and training has its arguments. After an exception in the with block, the user's objects are as before."""

    def __init__(self, folder: Path, training: Training, job: Job, out: StrPath | None) -> None:
        self.training, self.job = training, job
        self._folder, self._first_job = folder, job
        self._store = job.info.store
        self._lengths: list[int] = []  # the steps of the jobs that have ended
        self._start: dict[str, Tensor] = {}

        self._out = Path(out) if out and job.data.preview else None
        self._earlier_out = Model(self._out) if self._out and self._out.is_file() and os.access(self._out, os.R_OK) else None

        tensors = named_tensors(job.step.module, job.step.loss)
        self._tensors = {name: x for name, x in tensors.items() if x.requires_grad or not isinstance(x, nn.Parameter)}
        self._states = job.schedule.optimizer.state

    def __enter__(self) -> "Relay":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, exception: object, *_: object) -> None:
        if exception and self._start:
            self._set(self._start)
            self._first_job.schedule.rewind()
            self._first_job.state.rewind()
            if exception is not KeyboardInterrupt and self._store and self._file.exists():  # the next job may never be able to start
                load = f"module.load_state_dict(torch.load({str(self._file)!r})['module'], strict=False)"
                say(f"lockstep: for the weights of the last finished job, call {load}")

    def forget(self, exception: object, *_: object) -> None:
        """Serve as __exit__ of the whole call, which for a Trainer outlasts the last job. Unless it fails, delete the saved state."""
        if not exception and self._lengths and self._store and not self.training.flags.get("unfinished"):
            self._file.unlink(missing_ok=True)

    def steps(self) -> int:
        """Return the steps before the present job."""
        return sum(self._lengths)

    def resume(self) -> bool:
        """Skip the jobs that an earlier call has finished, and report whether there are any. The first job must be written."""
        if not self._store:
            return False

        if self.job.data.preview and any(self._store.glob(f"{self.job.name()}-*{_handover.SUFFIX}")) and self._file.exists():
            if self.training.flags.get("fresh"):
                self._file.unlink()
            else:
                self._skip(_handover.load(self._file))

        self.renew()
        _handover.expire(self._store)
        return bool(self._lengths)

    def renew(self) -> None:
        """Keep the saved state from expiring."""
        if self._lengths and self._store:
            with suppress(OSError):
                os.utime(self._file)

    def keep_start(self) -> None:
        """Copy the weights, before those of a job replace them."""
        self._start = self._start or {name: x.detach().clone() for name, x in self._tensors.items()}

    def script_steps(self, updates: int) -> int:
        """Return the steps of the script whose batches some updates of the present job have used."""
        assert self.job.data.preview
        return self.job.data.preview.joining.unjoined(updates)

    def hand_over(self, updates: int) -> None:
        """Begin the next job. Module and optimizer have the state of the present one, which has ended after some updates."""
        steps = self.script_steps(updates)
        if self.job.schedule.plan:
            self.job.schedule.end_plan()
            warn(
                f"adjust ends with the first job, whose {updates} steps count as the script's first {steps} from now on; "
                "batch, rate and optimizer are the script's again. draws= trains in one job"
            )
        if key := self.training.stateful_override():
            warn(f"the override {key} begins anew in the job after step {self.steps() + steps}; draws= trains in one job")

        if self._store:
            self._save([*self._lengths, steps])
        self._restore_out()
        self._next_job(steps)

    def _skip(self, saved: _handover.Handover) -> None:
        say(
            f"lockstep: an earlier call has finished the first {sum(saved['lengths'])} steps; only its first batches were compared, "
            "so if the data have changed, start over with fresh=True"
        )
        self.keep_start()
        self._set(saved["module"])
        self._states.update({self._tensors[name]: state for name, state in saved["optimizer"].items()})

        for steps in saved["lengths"]:
            self._next_job(steps)

    def _restore_out(self) -> None:
        """Take back the model file of a job that was not the last, which would pass for the result."""
        if not self._out:
            return

        try:
            if self._earlier_out:
                self._earlier_out.save(self._out.resolve())
            elif self._out.is_file():
                self._out.resolve().unlink()
        except (OSError, Error) as error:
            warn(f"{self._out} has an unfinished model until the training ends: {error}")

    def _next_job(self, steps: int) -> None:
        data = self.job.data
        assert data.preview
        self.job.schedule.advance(steps)
        self._lengths.append(steps)
        for file in self._folder.glob("*.safetensors"):
            file.unlink()

        data.continue_at(self.steps())
        seed = (self._seed + self.steps()) % _SEEDS  # each job counts from step 0, so one seed would repeat the dropout masks
        self.training = self.training.continued(data.preview.job_steps(), data.steps_per_epoch(), seed, self.job.schedule.peaks)
        if self.training.scheduler is not None:  # only the whole length shows when it steps
            self.training = replace(self.training, scheduler_step=self.training.scheduler_step or "batch")
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "scheduler: it is made for")
            self.job = Job(self._folder, copy.copy(self.training), data=data)  # the job adds its precision

    def _set(self, values: dict[str, Tensor]) -> None:
        for name, value in values.items():
            self._tensors[name].detach().copy_(value)

    def _save(self, lengths: list[int]) -> None:
        tensors = {name: x.detach() for name, x in self._tensors.items()}
        states = {name: self._states[x] for name, x in self._tensors.items() if x in self._states}
        _handover.save(self._file, {"lengths": lengths, "module": tensors, "optimizer": states})

    @cached_property
    def _seed(self) -> int:
        """Return the seed of the first job. PyTorch's own may have changed since, in a callback that a repeated call skips."""
        return int(self.training.changed().get("seed", self._first_job.seed))

    @cached_property
    def _file(self) -> Path:
        """It is named after the first job, which the folder has at the first use."""
        assert self._store
        overrides = {key: value for key, value in self.training.changed().items() if key.partition(".")[0] not in PLACEMENT}
        plan = [self.training.flags.get(name) for name in ("machines", "adjust")] if self.training.plans() else ""
        digest = hashlib.sha256(f"{overrides!r}{plan}".encode())
        for path in [self._folder / JOB_FILE, self._folder / "start.safetensors", *sorted(self._folder.glob("*/*.npy"))]:
            with path.open("rb") as file:
                while chunk := file.read(_CHUNK_BYTES):
                    digest.update(chunk)
        return self._store / f"{self.job.name()}-{digest.hexdigest()[:32]}{_handover.SUFFIX}"
