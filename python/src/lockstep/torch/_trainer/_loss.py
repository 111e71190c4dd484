"""The loss of a Trainer for a whole update, which the Trainer itself adds up from several batches.

Trial calls show how the loss depends on the number of records, and on the count of labels that the Trainer passes.
"""

import copy
import math
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Literal

import torch
from torch import Tensor

from lockstep._errors import InvalidJob
from lockstep.torch._accumulation import Accumulation
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._compare._reference import WithoutRandomness
from lockstep.torch._private import tree_map_only
from lockstep.torch._trainer._review import ancestor, overrides, without_accumulation

_ROUNDING = 2e-5  # of a loss
_COPIES = 3  # of the records in a trial. Two copies of two records would also double an untrained contrastive loss


@dataclass
class _Formula:
    """factor * compute_loss(batch, counts * labels). With counts 0 it gets no count, so that a plain mean becomes a fused loss."""

    factor: float = 1
    counts: int = 0
    kind: Literal["counted", "mean", "sum"] = "counted"  # compute_loss divides by the update's count, by its batch's, or by nothing
    averages: bool = False  # the Trainer divides by the number of batches in the update, and factor by that in a full one


class Loss:
    """The step of fit."""

    def __init__(self, trainer: Any, steps_per_epoch: int) -> None:
        self._trainer, self._steps_per_epoch = trainer, steps_per_epoch
        self._sft = ancestor(trainer, "trl", "SFTTrainer")
        self.formula: _Formula | None = None
        self.counts_records = False  # a record has one label

    def __call__(self, batch: Any) -> Tensor:
        if self.formula is None:
            with torch.no_grad(), WithoutRandomness(0.5):
                self.formula = self._find_formula(batch)

        formula = self.formula or _Formula(math.nan, 1)  # fit then tries more records
        loss = self._compute(batch, formula.counts)
        return loss if formula.factor == 1 else loss * formula.factor

    @contextmanager
    def advance_trainer(self, steps: Any) -> Iterator[None]:
        """Pretend that the Trainer has made some more steps. steps may be a Number of a trial."""
        state = self._trainer.state
        step = state.global_step + steps
        with replaced(state, "global_step", step), replaced(state, "epoch", step / self._steps_per_epoch):
            yield

    def _count(self, batch: Any) -> Tensor | None:
        return self._trainer._get_num_items_in_batch([batch], self._trainer.args.device)

    def _compute(self, batch: Any, counts: int, *, original: bool = False) -> Tensor:
        """Call compute_loss; unless original, without the kernel by which SFTTrainer replaces the model's own loss."""
        trainer, batch = self._trainer, dict(batch)
        count = self._count(batch) if counts else None
        if count is not None and counts > 1:
            count = count * counts

        if overrides(trainer, "_prepare_inputs"):
            batch = trainer._prepare_inputs(batch)
        with (
            replaced(self._sft, "compute_loss", _without_kernel) if self._sft and not original else nullcontext(),
            replaced(trainer, "log", lambda *_, **__: None),  # the values are those of sample records, and of no real step
        ):
            return trainer.compute_loss(trainer.model, batch, num_items_in_batch=count)

    def _trial(self, batch: Any, counts: int, *, original: bool = False) -> float:
        """Like _compute, but the batch and the Trainer's logs stay as they are."""
        trainer = self._trainer
        with ExitStack() as stack:
            stack.enter_context(torch.random.fork_rng(devices=[]))
            stack.enter_context(replaced(trainer, "state", replace(trainer.state, log_history=[])))
            for name in {"_metrics", "_total_train_tokens"}.intersection(vars(trainer)):
                stack.enter_context(replaced(trainer, name, copy.deepcopy(getattr(trainer, name))))
            return self._compute(tree_map_only(Tensor, Tensor.clone, dict(batch)), counts, original=original).item()

    def _find_formula(self, batch: Any) -> _Formula | None:
        """Return None if the batch shows nothing, as without labels."""
        trainer, count = self._trainer, self._count(batch)
        loss = self._trial(batch, 1, original=True)
        if not math.isfinite(loss) or count == 0:
            return None

        self.counts_records = getattr(batch.get("labels"), "ndim", 0) == 1
        counts = int(count is not None and self._needs_count(batch, loss))
        if self._sft and counts and not is_same(self._trial(batch, 1), loss):
            raise InvalidJob(
                "fit does not support this SFTTrainer, because its loss differs from the loss that the model returns; use "
                "transformers.Trainer with your own compute_loss instead"
            )

        batches = trainer.args.gradient_accumulation_steps
        if batches == 1:
            return _Formula(1, counts)

        # A Trainer that passes the count expects the loss to divide by it. Many classifiers do not, so their gradient grows.
        adds = getattr(trainer, "loss_is_scaled_for_ga", None)
        if adds is None:
            adds = (count is not None and trainer.model_accepts_loss_kwargs) or trainer.compute_loss_func is not None

        total = self._sum_of(batches, batch, loss, counts)
        return total if adds else replace(total, factor=total.factor / batches, averages=True)

    def _needs_count(self, batch: Any, loss: float) -> bool:
        with suppress(TypeError, AttributeError, RuntimeError, AssertionError, ValueError):  # the loss may not expect None
            return self._trainer.compute_loss_func is not None or not is_same(self._trial(batch, 0), loss)
        return True

    def _sum_of(self, batches: int, batch: Any, loss: float, counts: int) -> _Formula:
        """Return a formula for the sum of the losses of some batches."""
        part = loss if self._count(batch) is None else self._trial(batch, batches)
        if loss and is_same(batches * part, loss):  # it divides by the count
            return _Formula(1, counts)

        copies = self._trial(_copied(dict(batch)), 1)
        if is_same(copies, loss):
            return _Formula(batches, counts if is_same(part, loss) else batches, "mean")
        if is_same(copies, _COPIES * loss) and is_same(part, loss):
            return _Formula(1, counts, "sum")

        raise InvalidJob(
            "the Trainer's loss is neither a mean nor a sum over the records, as with in-batch negatives, "
            f"and a job cannot accumulate such a loss; {without_accumulation(self._trainer)}"
        )


@dataclass(frozen=True, kw_only=True)
class TrainerAccumulation(Accumulation):
    """How a Trainer accumulates a Loss, whose formula suits a full update of batches that are alike."""

    step: Loss
    has_equal_batches: bool  # within each update, even in a short one
    rebalances: bool  # the sampler moves records between the batches of an update
    is_summed: ClassVar[bool] = False

    def needs_weights(self, *, is_mean: bool, ignores_labels: bool) -> bool:
        formula = self.step.formula or _Formula()
        if formula.kind != "mean":
            differs = formula.averages and not self.is_even
        elif formula.counts > 1:  # a part of the loss divides by the count, which is exact only if that counts the records
            differs = ignores_labels or not (self.is_even and self.step.counts_records)
        else:
            differs = not is_mean or not (self.has_equal_batches if formula.averages else self.is_even)

        if differs and (formula.kind == "counted" or formula.counts > 1 or self.rebalances):
            raise InvalidJob(
                "the Trainer's loss depends both on a whole update and on how that is split into batches, and these batches "
                f"differ in their numbers of records or labels. A job cannot accumulate such a loss; {self.remedy}"
            )
        return differs

    def divisor(self, batches: int) -> float:
        formula = self.step.formula or _Formula()
        return formula.factor * (batches if formula.averages else 1)


def _without_kernel(trainer: Any, model: Any, inputs: Any, *args: Any, **options: Any) -> Any:
    """Replace SFTTrainer.compute_loss. With a cache, packed texts would attend to each other."""
    return ancestor(trainer, "transformers", "Trainer").compute_loss(trainer, model, {**inputs, "use_cache": False}, *args, **options)


def _copied(batch: Any) -> Any:
    """Return a batch that has each record _COPIES times."""
    return tree_map_only(Tensor, lambda x: torch.cat([x] * _COPIES) if x.dim() else x, batch)


def is_same(a: float, b: float) -> bool:
    """Report whether two losses differ only by rounding."""
    return math.isclose(a, b, rel_tol=_ROUNDING, abs_tol=1e-6)
