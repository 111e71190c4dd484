"""Turns the batches of a Trainer into those of a job: one row for each record, and one batch for each update."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from torch import Tensor
from torch.utils.data import IterableDataset

from lockstep._errors import InvalidJob
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._feed._collation import examine
from lockstep.torch._trainer._loss import Loss, TrainerAccumulation
from lockstep.torch._trainer._review import ancestor, joins_texts, length, without_accumulation

_LANES, _MAX_LANES = 8, 1024  # the default and the limit of a job


def create_loader(trainer: Any, create: Callable[[], Any]) -> Any:
    """Replace get_train_dataloader, which is create."""
    if not joins_texts(trainer):
        return create()
    with replaced(trainer, "data_collator", partial(_in_rows, replace(trainer.data_collator, padding_free=False))):
        return create()


def _in_rows(collate: Callable[[list[Any]], dict[str, Any]], records: list[Any]) -> dict[str, Tensor]:
    """Keep what has a row for each record. The model finds the texts of a packed row by their positions."""
    batch = collate(records)
    for positions, record in zip(batch.get("position_ids", ()), records, strict=False):
        positions[len(record["input_ids"]) :] = 0  # a job pads with one value
    return {name: batch[name] for name in ("input_ids", "labels", "attention_mask", "position_ids") if name in batch}


def update_size(trainer: Any, loader: Any) -> int | None:
    """Return the records of an update, or None if that is one batch of the loader."""
    batches = trainer.args.gradient_accumulation_steps
    if batches == 1:
        return None

    loader = getattr(loader, "base_dataloader", loader)
    sampler = getattr(loader, "batch_sampler", None)
    rebalances = ancestor(sampler, "transformers", "BatchRebalanceSampler")
    size = trainer.args.train_batch_size if rebalances else getattr(sampler, "batch_size", None)
    if not size or examine(loader).axes == {}:
        raise InvalidJob(
            "to accumulate batches, a job needs a loader with a batch_size and one row for each record, but the Trainer's loader "
            f"is not such a loader; {without_accumulation(trainer)}"
        )
    return size * batches


def accumulation(trainer: Any, loader: Any, step: Loss, *, adjusts: bool) -> TrainerAccumulation | None:
    """Return how the Trainer accumulates the batches of its whole loader, if it does.

    With adjusts, a plan may form other updates. A short update then needs no weights, but class weights and ignored labels still do.
    """
    if not (records := update_size(trainer, loader)):
        return None

    per_update, base = trainer.args.gradient_accumulation_steps, getattr(loader, "base_dataloader", loader)
    size, batches = records // per_update, length(loader) or 0
    rebalances = bool(ancestor(base.batch_sampler, "transformers", "BatchRebalanceSampler"))
    is_even = has_equal_batches = adjusts  # any update of a stream may be short
    if not (adjusts or rebalances or isinstance(base.dataset, IterableDataset)):
        last = len(getattr(base.batch_sampler, "sampler", base.dataset)) - size * (batches - 1)
        full_updates = (batches - (last < size)) // per_update
        is_even = full_updates * per_update == batches or trainer.state.max_steps <= full_updates
        has_equal_batches = is_even or last >= size or batches % per_update == 1

    # A job that shuffles by itself would drop the whole incomplete update, where the loader drops only its incomplete batch.
    always_feeds = not adjusts and bool(getattr(base.batch_sampler, "drop_last", False) and batches % per_update)
    remedy = without_accumulation(trainer)
    return TrainerAccumulation(size, per_update, is_even, remedy, always_feeds, step=step, has_equal_batches=has_equal_batches, rebalances=rebalances)


def lanes(trainer: Any) -> dict[str, int]:
    """Return the override that makes a lane no larger than a batch of the Trainer. A worker computes at least one lane at once."""
    batches = trainer.args.gradient_accumulation_steps
    return {"lanes": min(batches, _MAX_LANES)} if batches > _LANES else {}
