"""Maps the steps of a job to those of its loader. A plan that raises the batch joins several of them."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Joining:
    """A step of the job has factor steps of the loader, or the rest of an epoch, which has per_epoch of them."""

    factor: int = 1
    per_epoch: int = 1

    def unjoined(self, steps: int) -> int:
        """Return the loader's steps that the first steps of the job have."""
        epochs, rest = divmod(steps, self._joined_epoch())
        return epochs * self.per_epoch + rest * self.factor

    def step_of(self, unjoined: int) -> int:
        """Return the step of the job that has a step of the loader."""
        epochs, rest = divmod(unjoined, self.per_epoch)
        return epochs * self._joined_epoch() + rest // self.factor

    def _joined_epoch(self) -> int:
        return -(-self.per_epoch // self.factor)
