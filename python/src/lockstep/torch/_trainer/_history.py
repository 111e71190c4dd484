"""Gives a Trainer the log, the best checkpoint and the callbacks' state of an interrupted call, whose job it continues.

The output folder may also hold checkpoints of other trainings. So each gets a digest of its state and of the call that saved it.
"""

import hashlib
from contextlib import suppress
from pathlib import Path
from typing import Any

from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._feed._seeds import job_seed
from lockstep.torch._trainer._resuming import save_order

_STATE, _DIGEST = "trainer_state.json", "lockstep.sha256"


class History:
    """The trainer must still have its start weights."""

    def __init__(self, trainer: Any) -> None:
        self._trainer, self._save = trainer, trainer._save_checkpoint
        self._output = Path(trainer.args.output_dir)
        start = job_seed(x.float() for x in trainer.model.parameters() if x.requires_grad)
        self._call = f"{start} {trainer.args.to_json_string()}".encode()
        self._own: set[Path] = set()  # the digests of this training
        self.remaining: Any = None  # for the next checkpoint, as in _resuming.save_order

    def save(self, *args: Any, **options: Any) -> None:
        """Replace Trainer._save_checkpoint."""
        self._save(*args, **options)

        folder = self._output / f"checkpoint-{self._trainer.state.global_step}"
        self._own.add(folder / _DIGEST)
        with suppress(FileNotFoundError):  # a subclass may save elsewhere
            save_order(folder, self.remaining)
            (folder / _DIGEST).write_bytes(self._digest(folder))
        for file in set(self._output.glob(f"checkpoint-*/{_DIGEST}")) - self._own:
            file.unlink()  # it may be from the same call with other data

    def restore(self, step: int) -> bool:
        """Load the last state of this call up to a step, and report whether there is one."""
        trainer = self._trainer
        states = []
        for file in self._output.glob(f"checkpoint-*/{_DIGEST}"):
            with suppress(OSError):
                if file.read_bytes() == self._digest(file.parent):
                    self._own.add(file)
                    states.append(trainer.state.load_from_json(file.parent / _STATE))

        last = max((state for state in states if state.global_step <= step), key=lambda state: state.global_step, default=None)
        if last is None:
            return False

        vars(trainer.state).update(vars(last))
        trainer._globalstep_last_logged = trainer._initial_global_step = last.global_step
        with replaced(trainer.args, "restore_callback_states_from_checkpoint", True):
            trainer._load_callback_state()
        return True

    def _digest(self, folder: Path) -> bytes:
        return hashlib.sha256(self._call + (folder / _STATE).read_bytes()).hexdigest().encode()
