"""Gives a Trainer the log, the best checkpoint and the callbacks' state of an interrupted call, whose job it continues.

That state is written to the output folder after each wait of the job. The folder may have served other trainings, so it names its job.
"""

import hashlib
import json
import os
import re
from collections import defaultdict
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

from lockstep._warnings import warn
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._course import Cursor
from lockstep.torch._feed._seeds import Generators, job_seed
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._trainer._resuming import save_cursor, save_plan

_FILE = "lockstep_state.json"
_SETTINGS = ("logging_steps", "eval_steps", "save_steps", "max_steps", "num_train_epochs")  # the state repeats these arguments
_STATE, _OLD_DIGEST = "trainer_state.json", "lockstep.sha256"  # in a checkpoint; the second is of release 0.8


class History:
    """Serves one job. The trainer must still have its start weights."""

    def __init__(self, trainer: Any) -> None:
        self._trainer, self._save = trainer, trainer._save_checkpoint
        self._output = Path(trainer.args.output_dir)
        self._job: list[Any] = []
        self._checkpoints = self._list_checkpoints()
        self._old_states = self._read_old_states()
        self._partial = self._output / f"{_FILE}.part"  # between write and commit
        self._is_written = False
        self._generators = Generators([]).get()
        self.cursor: Cursor | None = None  # of the present job, in the Trainer's steps
        self.plan: Plan | None = None  # whose steps the Trainer counts

    def identify(self, checksum: int) -> None:
        """Take the checksum of the job. The best model also depends on how the Trainer chooses it."""
        args = self._trainer.args
        self._job = [checksum, args.metric_for_best_model, args.greater_is_better]

    def save_checkpoint(self, *args: Any, **options: Any) -> None:
        """Replace Trainer._save_checkpoint."""
        if self._is_overtaken():
            warn(
                f"another call of fit has saved later checkpoints in {self._output}, so this call neither saves nor deletes "
                "checkpoints"
            )
            return

        self._save(*args, **options)
        folder = self._output / f"checkpoint-{self._trainer.state.global_step}"
        with suppress(FileNotFoundError):  # a subclass may save elsewhere
            cursor = self.cursor and self.cursor._replace(step=self._trainer.state.global_step)
            save_cursor(folder, None if self.plan else cursor, self._generators)
            save_plan(folder, self.plan)

    def write(self, every: list[int], own: dict[str, Any]) -> None:
        """Take the Trainer's state, the intervals of the job's waits, and some values of the caller."""
        state = asdict(self._trainer.state) | {"stateful_callbacks": self._callback_states()}
        if not self._is_overtaken():
            with suppress(OSError, TypeError):  # a log may have values that JSON lacks
                self._partial.write_text(json.dumps({"job": self._job, "state": state, "every": every, "own": own}))
                self._is_written = True

    def commit(self) -> None:
        """Store what write has taken last. Without it, a later call warns."""
        if self._is_written:
            with suppress(OSError):
                os.replace(self._partial, self._output / _FILE)
        self._is_written = False

    def recover(self, step: int) -> None:
        """Commit what a killed process has written after a step."""
        with suppress(OSError, ValueError):
            saved = json.loads(self._partial.read_text())
            self._is_written = saved["job"] == self._job and saved["state"]["global_step"] == step
        self.commit()

    def has_other_waits(self, step: int, every: list[int]) -> bool:
        """Report whether the stored state is from a step up to one, and from a call whose job waited at other intervals."""
        saved = self._read()
        return bool(saved) and saved["state"]["global_step"] <= step and saved.get("every") != every

    def restore(self, step: int) -> dict[str, Any] | None:
        """Load the last state of the job, which has made some steps, and return the values of write; None if there is none."""
        if not (saved := self._read()):
            if not (old := [state for state in self._old_states if state["global_step"] <= step]):
                return None
            saved = {"state": max(old, key=lambda state: state["global_step"]), "own": {}}

        trainer, state = self._trainer, saved["state"]
        if best := state.get("best_model_checkpoint"):  # the folder may have moved
            state["best_model_checkpoint"] = str(self._output / Path(best).name)
        earlier = state["stateful_callbacks"]
        state["stateful_callbacks"] = {name: _continued(x, earlier.get(name)) for name, x in self._callback_states().items()}
        state["stateful_callbacks"]["TrainerControl"] = earlier["TrainerControl"]  # its arguments are its state
        vars(trainer.state).update({name: x for name, x in state.items() if name not in _SETTINGS})
        with replaced(trainer.args, "restore_callback_states_from_checkpoint", True):
            trainer._load_callback_state()
        return dict(saved["own"])

    def remove(self) -> None:
        """Delete the stored state."""
        for file in (self._output / _FILE, self._partial):
            with suppress(OSError):
                file.unlink()

    def _read(self) -> dict[str, Any]:
        """Return what write has stored for this job, if anything."""
        with suppress(OSError, ValueError):
            saved: dict[str, Any] = json.loads((self._output / _FILE).read_text())
            return saved if saved.get("job") == self._job else {}
        return {}

    def _callback_states(self) -> dict[str, Any]:
        """Return the states of the callbacks as a checkpoint has them."""
        trainer, found = self._trainer, defaultdict(list)
        for callback in (*trainer.callback_handler.callbacks, trainer.control):
            if type(callback).__name__ in trainer.state.stateful_callbacks:
                found[type(callback).__name__].append(callback.state())
        return {name: states if len(states) > 1 else states[0] for name, states in found.items()}

    def _list_checkpoints(self) -> dict[int, int]:
        """Return when each checkpoint was written, by its step."""
        found = {}
        for file in self._output.glob(f"checkpoint-*/{_STATE}"):
            with suppress(OSError):
                if match := re.fullmatch(r"checkpoint-(\d+)", file.parent.name):
                    found[int(match[1])] = file.stat().st_mtime_ns
        return found

    def _is_overtaken(self) -> bool:
        """Report whether another call has trained further, as while this one slept."""
        present = self._trainer.state.global_step
        return any(step > present and self._checkpoints.get(step) != time for step, time in self._list_checkpoints().items())

    def _read_old_states(self) -> list[dict[str, Any]]:
        """Return the states that the same call has saved with release 0.8."""
        if not (files := list(self._output.glob(f"checkpoint-*/{_OLD_DIGEST}"))):
            return []

        start = job_seed(x.float() for x in self._trainer.model.parameters() if x.requires_grad)
        call, states = f"{start} {self._trainer.args.to_json_string()}".encode(), []
        for file in files:
            with suppress(OSError):
                text = (file.parent / _STATE).read_bytes()
                if file.read_text() == hashlib.sha256(call + text).hexdigest():
                    states.append(json.loads(text))
        return states


def _continued(present: Any, earlier: Any) -> Any:
    """Return the state of this call's callback, with the progress of the earlier call's. Several of one class have a list."""
    if isinstance(present, list):
        return list(map(_continued, present, earlier, strict=True)) if isinstance(earlier, list) and len(earlier) == len(present) else present
    return earlier | {"args": present.get("args", {})} if isinstance(earlier, dict) else present
