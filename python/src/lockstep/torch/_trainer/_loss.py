"""The loss of a Trainer for a whole update, which the Trainer itself adds up from several batches."""

from contextlib import nullcontext
from typing import Any

import torch
from torch import Tensor

from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._trainer._review import ancestor, overrides


class Loss:
    """The step of fit. It leaves out the count of labels where it can: a plain mean becomes the job's fused loss."""

    def __init__(self, trainer: Any) -> None:
        self._trainer = trainer
        self._factor: float | None = None

    def __call__(self, batch: Any) -> Tensor:
        if self._factor is None:
            self._factor = self._find_factor(batch)

        loss = self._compute(batch, self._count(batch) if self._trainer.compute_loss_func else None)
        return loss if self._factor == 1 else loss * self._factor

    def _count(self, batch: Any) -> Tensor | None:
        return self._trainer._get_num_items_in_batch([batch], self._trainer.args.device)

    def _compute(self, batch: Any, count: Tensor | None) -> Tensor:
        """Call compute_loss, without the kernel by which SFTTrainer replaces the model's own loss."""
        trainer = self._trainer
        if overrides(trainer, "_prepare_inputs"):
            batch = trainer._prepare_inputs(dict(batch))

        plain, sft = ancestor(trainer, "transformers", "Trainer"), ancestor(trainer, "trl", "SFTTrainer")
        with replaced(sft, "compute_loss", plain.compute_loss) if sft else nullcontext():
            return trainer.compute_loss(trainer.model, dict(batch), num_items_in_batch=count)

    def _find_factor(self, batch: Any) -> float:
        """Return the sum of the accumulated losses, as a multiple of their mean.

        A Trainer that passes the count of all labels expects the loss to divide by it. Many classifiers ignore it, so their
        gradient grows with the accumulation, and is clipped sooner.
        """
        trainer, batches = self._trainer, self._trainer.args.gradient_accumulation_steps
        if batches == 1:
            return 1

        count = self._count(batch)
        adds = getattr(trainer, "loss_is_scaled_for_ga", None)
        if adds is None:
            adds = count is not None or trainer.compute_loss_func is not None

        divides = False
        if count is not None:
            with torch.enable_grad():
                count = count.float().requires_grad_()
                divides = torch.autograd.grad(self._compute(batch, count), count, allow_unused=True)[0] is not None
        return (1 if divides else batches) / (1 if adds else batches)
