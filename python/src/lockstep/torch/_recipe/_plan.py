"""What a plan with adjust has made of a script's recipe. The steps of such a job are its updates.

The script's schedule is stretched to end at the job's last step. The reported rate includes any warm-up that the plan has added,
but not a schedule from overrides. If the script trains on less than one pass over a fixed dataset, the job treats those records
as one epoch and repeats them. A Trainer's epoch still counts passes over the whole dataset.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Plan:
    """The fields of the program's event plan."""

    global_batch: int
    steps: int
    steps_per_epoch: int
    lr: float | None = None  # the largest rate of any group
    warmup: int = 0  # steps, before the script's schedule begins

    def scale(self, interval: int, steps: int) -> int:
        """Return the interval that is the same fraction of the plan as one is of a script's steps. The coordinator rounds alike."""
        return -(-interval * self.steps // steps)
