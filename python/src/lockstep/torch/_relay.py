"""Carries a training from one job into the next: after a callback has changed it, or before a batch that does not fit.

    job 1: up to that step | job 2: to the end of the epoch | job 3: the further epochs

Each job starts from the weights and the optimizer's state of the one before. Its checkpoints end with it, so the relay
saves that state before it lets the job end, and a repeated call skips the jobs that have ended.

If a job begins within an epoch, the training metrics of that epoch cover only the new job's steps. The model file records only
the last job.
"""

import hashlib
import os
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any, Self

import torch
from torch import Tensor, nn

from lockstep._errors import Error, InvalidJob
from lockstep._progress import say
from lockstep._warnings import warn
from lockstep.torch._capture._export import outside
from lockstep.torch._capture._modes import modes_of
from lockstep.torch._capture._variables import Snapshot
from lockstep.torch._changes import Change
from lockstep.torch._course import Course
from lockstep.torch._feed import _handover
from lockstep.torch._feed._collation import follows_generators
from lockstep.torch._feed._seeds import parts_of
from lockstep.torch._feed._stream import Stream
from lockstep.torch._job import JOB_FILE, PLACEMENT
from lockstep.torch._recipe._schedule import load_state, plain_optimizer, state_of
from lockstep.torch._script import Script
from lockstep.torch._weights import named_tensors

_CHUNK_BYTES = 1 << 20


class Relay:
    """Saves and restores a course. roots has the callbacks.

    After an exception in the with block, the user's objects are as before, so that the same call can continue. The exception is
    InvalidJob: the same call would only be refused again, so the objects keep the training so far.
    """

    def __init__(self, course: Course, roots: Mapping[str, Any]) -> None:
        self.course, self._roots = course, roots
        self._call, self._first_state = course.training, course.job.state
        self._store = course.job.info.store
        self.seen = 0  # an earlier call has run the callbacks up to this step, and their variables are restored
        self.answered: int | None = None  # the step of its last callback that has returned, if that is known
        self._checksum = 0  # of the present job, unless that is the first
        self._has_files = False

        tensors = self._tensors()
        self._start: dict[Tensor, Tensor] = {}  # the first values of those that were overwritten
        self._trained = {x: x.requires_grad for x in tensors.values() if isinstance(x, nn.Parameter)}
        self._saved = {name for name, x in tensors.items() if self._trained.get(x, True)}  # all that may have changed
        self._modes, self._arguments = modes_of(self._call.module), self._call.arguments()
        self.script = Script(self.snapshot(), tensors)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exception: type[BaseException] | None, *_: object) -> None:
        if not exception:
            return

        if not issubclass(exception, InvalidJob):
            self._undo()
        elif self._start:
            say("lockstep: the module keeps the weights that it has been trained to so far")
        if exception is not KeyboardInterrupt and self._has_files and self._file.exists():  # the next job may never be able to start
            load = f"module.load_state_dict(torch.load({str(self._file)!r})['module'], strict=False)"
            say(f"lockstep: for the weights of the last finished job, call {load}")

    def _undo(self) -> None:
        self.script.undo(self._arguments.values())
        self._first_state.rewind()
        for tensor, value in self._start.items():
            if tensor.shape == value.shape:
                tensor.detach().copy_(value)
        for parameter, trained in self._trained.items():
            parameter.requires_grad = trained
        for m, mode in self._modes.items():
            m.training = mode

    def forget(self, exception: object, *_: object) -> None:
        """Serve as __exit__ of the whole call, which for a Trainer outlasts the last job. Unless it fails, delete the saved state."""
        if not exception and self._has_files and not self._call.flags.get("unfinished"):
            self._delete()

    def snapshot(self) -> Snapshot:
        own, job = self.course.training, self.course.job
        optimizer = plain_optimizer(own.optimizer)
        data = {type(part).__name__: part for part in reversed([own.splits["train"], *parts_of(job.data.loader)])}
        roots = {
            "recipe": {"optimizer": optimizer, "scheduler": own.scheduler},
            "data": data,
            "step": {"module": own.module, "loss": own.loss, "step": own.step},
            "callback": self._roots,
        }
        return Snapshot(roots, without=[optimizer.state, *self._tensors().values()])

    def keep(self, tensor: Tensor, value: Tensor | None = None) -> None:
        """Copy a tensor before it is first overwritten, or take the value that it had."""
        if tensor not in self._start:
            self._start[tensor] = tensor.detach().clone() if value is None else value

    def renew(self) -> None:
        """Keep the saved state from expiring."""
        for file in (self._file, self._note, self._fingerprint) if self._has_files else ():
            with suppress(OSError):
                os.utime(file)

    def note(self, steps: int, *, has_news: bool = True) -> None:
        """Record that the callback after some steps of the call has returned, if a repeated call must know that."""
        if not self._store or not (self._roots or self.course.steps):
            return

        self.renew()
        self._has_files = True
        if has_news:
            _handover.save_note(self._note, _handover.Note(self.course.steps, self._checksum, steps, self.script.dump()))
        elif self.course.job.data.preview:  # its loader must know whether to wait
            _handover.advance_note(self._note, steps)

    def hand_over(self, change: Change) -> None:
        """Save the state after the present job, which the course has ended."""
        course, tensors = self.course, self._tensors()
        self._saved |= {*change.tensors, *(name for name, x in tensors.items() if x.requires_grad)}
        if not self._store:
            return

        own, optimizer = course.training, plain_optimizer(course.training.optimizer)
        recipe = {
            "groups": [group | {"params": list(group["params"])} for group in optimizer.param_groups],
            "scheduler": state_of(own.scheduler),
            "trained": [(x, x.requires_grad) for x in tensors.values() if isinstance(x, nn.Parameter)],
        }
        try:
            script = self.script.dump((course.place, own.arguments() | {"clip_norm": own.clip_norm}, own.modes, own.peak_rates, recipe))
        except Exception as error:  # noqa: BLE001 - pickle raises all kinds
            warn(
                f"an object that a callback has created cannot be saved, so an interrupted training cannot continue: {error}; "
                "create that object before you call fit"
            )
            script = b"\0"

        saved: Any = {
            "lengths": [course.steps],
            "module": {name: x.detach() for name, x in tensors.items() if name in self._saved},
            "optimizer": {name: optimizer.state[x] for name, x in tensors.items() if x in optimizer.state},
            "script": torch.frombuffer(bytearray(script), dtype=torch.uint8),
        }
        self._has_files = True
        _handover.save(self._file, saved)

    def begin_job(self) -> None:
        """Write the next job, and record what it is."""
        self.course.write_job()
        self._checksum, self.answered = self.course.checksum(), None
        self.note(self.course.steps)

    def resume(self) -> None:
        """Go to the job that an earlier call has reached, with the variables of its callbacks. The first job must be written."""
        preview = self.course.job.data.preview
        if preview:
            preview.stream.bookmarks.distrusts_earlier = True
        if not self._store:
            return

        has_earlier = any(self._store.glob(f"{self.course.job.name()}-*.handover.*"))
        self._has_files = has_earlier or preview is not None
        if has_earlier and self._call.flags.get("fresh"):
            self._delete()
        if preview and not self._call.flags.get("unfinished"):
            self._compare_data(preview.stream)
        if has_earlier:
            self._restore(_handover.load_note(self._note))
        shared = self.script.shared_with(preview.written) if preview and not self._call.flags.get("unfinished") else None
        if preview and shared and not follows_generators(preview.stream.source.loader):  # otherwise it is only a cache
            raise self._cannot_continue(f"reading the loader again would not repeat their changes of {shared}")
        if preview and preview.stream.fingerprint.is_pending and self.script.decides_data():
            preview.stream.fingerprint.abandon()
            warn(
                "fit is continuing an earlier training, but cannot check that the data are still the same, because they can be "
                "read only once and a callback has changed them. If you have changed the data since that training, add "
                "fresh=True to start over"
            )
        if self.answered is None:
            self.note(self.course.steps)
        self.renew()
        _handover.expire(self._store)

    def _compare_data(self, stream: Stream) -> None:
        """Refuse data that differ from an earlier call's. A stream that cannot be rewound is compared later, while it is read."""
        if self._roots:  # callbacks may change the later passes in ways that this call cannot repeat
            stream.fingerprint.passes = 1
        stream.bookmarks.distrusts_earlier = not stream.fingerprint.open(self._fingerprint)
        if stream.bookmarks.usable and stream.fingerprint.is_pending:
            say("lockstep: reading the data, to compare them with those of the earlier call")
            stream.compare(rewind=True)

    def _restore(self, note: _handover.Note | None) -> None:
        course, names = self.course, list[str]()
        if self._file.exists():
            names = self._skip(_handover.load(self._file))
            course.write_job()
            self._checksum = course.checksum()
        if note and not self._roots:  # the job goes on without callbacks
            self._note.unlink()
        if note and note.start == course.steps and note.checksum != self._checksum:
            raise self._cannot_continue("this call does not produce the same job")

        if note and note.start == course.steps and self._roots:
            self.answered = note.step
            try:
                names = self.script.restore(note.script)[0]
                self.seen = note.step if names else 0
            except Exception as error:  # noqa: BLE001 - pickle raises all kinds, as after an edit of the script
                warn(
                    "the variables of the callbacks cannot be restored, so they may decide differently than before the "
                    f"interruption: {error!r}; pass fresh=True to start over"
                )
        if names:
            say(f"lockstep: the callbacks continue with the earlier call's {', '.join(list(dict.fromkeys(names))[:5])}; fresh=True starts over")

    def _skip(self, saved: Mapping[str, Any]) -> list[str]:
        """Return the names of the variables that were restored."""
        course, names = self.course, list[str]()
        say(f"lockstep: an earlier call has finished its jobs up to step {sum(saved['lengths'])}; if the callbacks have changed, start over with fresh=True")

        if "script" in saved:
            try:
                names, (place, arguments, modes, peaks, recipe) = self.script.restore(saved["script"].numpy().tobytes())
            except Exception as error:
                raise self._cannot_continue("their objects cannot be restored") from error
            course.restore(place, arguments, modes, peaks)
            self._load_recipe(recipe)
        else:
            course.restore_lengths(saved["lengths"])

        tensors, states = self._tensors(), plain_optimizer(course.training.optimizer).state
        self._saved |= saved["module"].keys()
        for name, value in saved["module"].items():
            self.keep(tensors[name])
            tensors[name].detach().copy_(value)
        states.clear()
        states.update({tensors[name]: state for name, state in saved["optimizer"].items()})
        return names

    def _load_recipe(self, recipe: Mapping[str, Any]) -> None:
        own = self.course.training
        groups = plain_optimizer(own.optimizer).param_groups
        for group, saved in zip(groups, recipe["groups"], strict=False):
            group.update(saved)
        groups[:] = groups[: len(recipe["groups"])] + recipe["groups"][len(groups) :]

        load_state(own.scheduler, recipe["scheduler"])
        for parameter, trained in recipe["trained"]:
            parameter.requires_grad = trained

    def _cannot_continue(self, reason: str) -> Error:
        return Error(
            f"cannot continue the training of an earlier call of fit: its callbacks have changed this training, but {reason}; "
            "pass fresh=True to start from the beginning"
        )

    def _tensors(self) -> dict[str, Tensor]:
        own = self.course.training
        return named_tensors(own.module, outside(own.module, plain_optimizer(own.optimizer)) if own.loss is None else own.loss)

    def _delete(self) -> None:
        self._file.unlink(missing_ok=True)
        self._note.unlink(missing_ok=True)
        self._fingerprint.unlink(missing_ok=True)

    @property
    def _fingerprint(self) -> Path:
        return self._file.with_name(self._file.name.removesuffix(_handover.SUFFIX) + _handover.FINGERPRINT_SUFFIX)

    @property
    def _note(self) -> Path:
        return self._file.with_name(self._file.name.removesuffix(_handover.SUFFIX) + _handover.NOTE_SUFFIX)

    @cached_property
    def _file(self) -> Path:
        """It is named after the first job, which the folder has at the first use."""
        assert self._store
        call, folder = self._call, self.course.folder
        overrides = {key: value for key, value in call.changed().items() if key.partition(".")[0] not in PLACEMENT}
        plan = [call.flags.get(name) for name in ("machines", "adjust")] if call.plans() else ""
        digest = hashlib.sha256(f"{overrides!r}{plan}".encode())
        for path in [folder / JOB_FILE, folder / "start.safetensors", *sorted(folder.glob("*/*.npy"))]:
            with path.open("rb") as file:
                while chunk := file.read(_CHUNK_BYTES):
                    digest.update(chunk)
        return self._store / f"{self.course.job.name()}-{digest.hexdigest()[:32]}{_handover.SUFFIX}"
