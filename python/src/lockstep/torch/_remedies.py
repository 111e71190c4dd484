"""Chooses remedies that work for the way in which fit was called. With a Trainer, it takes no data, loss or recipe of its own."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_for_trainer = ContextVar("for_trainer", default="")  # the package of the Trainer


@contextmanager
def for_trainer(*, lightning: bool = False) -> Iterator[None]:
    token = _for_trainer.set("lightning" if lightning else "transformers")
    try:
        yield
    finally:
        _for_trainer.reset(token)


def remedy(plain: str, *, trainer: str, lightning: str | None = None) -> str:
    """Choose between the remedies for a module, for a Trainer of transformers, and for Lightning, which by default has the first."""
    return {"transformers": trainer, "lightning": lightning or plain}.get(_for_trainer.get(), plain)


def samples_metrics() -> bool:
    """Report whether fit runs the step on sample batches during the training, so that its metrics need no warning."""
    return _for_trainer.get() == "lightning"


def drop_last() -> str:
    return remedy("use drop_last", trainer="set dataloader_drop_last=True")


def in_callback() -> str:
    return remedy("on_epoch or on_step", trainer="on_epoch_end, or in on_step= of fit", lightning="on_train_epoch_start")


def in_stages() -> str:
    return remedy("call fit once for each stage", trainer="train each stage with a Trainer of its own", lightning="train each stage with a Trainer of its own")
