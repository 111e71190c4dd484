"""Names what a job does not honor of a Trainer. Whatever would change the model is refused."""

import inspect
import sys
from collections.abc import Iterator
from functools import partial
from typing import Any

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._hooks import hook_only_logs
from lockstep.torch._feed._seeds import was_seeded
from lockstep.torch._versions import OLDEST_TRANSFORMERS, minor

# Arguments for the speed or the memory of PyTorch's own loop. They are off while fit runs.
SWITCHED_OFF = ("activation_checkpointing", "gradient_checkpointing", "use_liger_kernel", "auto_find_batch_size")

_WITHOUT_EFFECT = (
    *SWITCHED_OFF,
    *("torch_compile", "tf32", "torch_empty_cache_steps", "activation_offloading"),
    *("include_num_input_tokens_seen", "enable_jit_checkpoint"),
)
_REFUSED = ("deepspeed", "fsdp", "parallelism_config", "debug")
_LOOP_METHODS = ("training_step", "get_batch_samples", "_clip_grad_norm", "_run_epoch", "_inner_training_loop")
_STEP_EVENTS = ("on_step_begin", "on_substep_end", "on_pre_optimizer_step", "on_optimizer_step")
_OWN_CALLBACKS = ("transformers.trainer_callback", "transformers.utils.notebook")  # modules


def ancestor(trainer: object, package: str, name: str) -> Any:
    """Return the class of a package that an object derives from, or None. It imports nothing."""
    return next((kind for kind in type(trainer).__mro__ if (package_of(kind), kind.__name__) == (package, name)), None)


def overrides(trainer: Any, method: str) -> bool:
    """Report whether a method is the user's own."""
    return hasattr(trainer, method) and package_of(getattr(trainer, method)) not in ("transformers", "trl")


def joins_texts(trainer: Any) -> bool:
    """Report whether TRL's collator puts several texts into a row, and keeps them from attending to each other."""
    args = trainer.args
    return bool(ancestor(trainer, "trl", "SFTTrainer") and (args.padding_free or (args.packing and args.packing_strategy != "wrapped")))


def without_accumulation(trainer: Any) -> str:
    """Return the remedy for batches that a job cannot join."""
    return f"set gradient_accumulation_steps=1, with batches up to {trainer.args.gradient_accumulation_steps} times as large"


def package_of(x: Any) -> str:
    """Return the top-level package that has defined a class, a function or the class of an object."""
    return (getattr(x, "__module__", None) or "").partition(".")[0]


def check(trainer: Any) -> None:
    """Refuse a trainer whose steps a job cannot make."""
    args, name = trainer.args, type(trainer).__name__
    version = sys.modules["transformers"].__version__
    if minor(version) < OLDEST_TRANSFORMERS or not hasattr(trainer, "_run_epoch"):
        oldest = ".".join(map(str, OLDEST_TRANSFORMERS))
        raise InvalidJob(f"fit does not support the Trainer of transformers {version}; run pip install 'transformers>={oldest},<6'")

    if any(package_of(kind) == "trl" for kind in type(trainer).__mro__):
        _check_trl(trainer)
    for method in _LOOP_METHODS:
        if overrides(trainer, method):
            raise InvalidJob(f"{name} overrides {method}, which workers cannot run; put the loss into compute_loss, and the rest into a callback")
    for argument in _REFUSED:
        if getattr(args, argument, None):
            raise InvalidJob(f"the Trainer's argument {argument} is not supported; remove it")

    for callback in trainer.callback_handler.callbacks:
        for event in filter(partial(_acts, trainer, callback), _STEP_EVENTS):
            raise InvalidJob(
                f"{type(callback).__name__}.{event} is not supported, because it seems to do more than log, and workers cannot "
                "run Python code within a step. Keep only logging in that method, or move its code to on_step_end or on_epoch_end"
            )

    if args.world_size > 1:
        raise InvalidJob(f"the Trainer runs in {args.world_size} processes; to train once on all machines, put `lockstep run --` before `python`")
    if args.device.type != "cpu":
        raise InvalidJob(f"the Trainer has its model on {args.device}; add use_cpu=True to its arguments")


def _acts(trainer: Any, callback: Any, event: str) -> bool:
    """Report whether an event of a callback may change the training.

    A callback may keep attributes, such as timestamps, if all of its events only log, and the loss does not read those attributes.
    """
    if is_built_in(callback) or package_of(getattr(callback, event)) == "transformers":
        return False

    kinds = {kind for x in (trainer, *trainer.model.modules()) for kind in type(x).__mro__ if package_of(kind) not in ("transformers", "torch")}
    functions = filter(inspect.isfunction, [trainer.compute_loss_func, *(x for kind in kinds for x in vars(kind).values())])
    loss_reads = {name for function in functions for name in function.__code__.co_names}

    def only_logs(name: str, *, keeps_attributes: bool) -> bool:
        def is_statistic(owner: Any, attribute: str) -> bool:
            return keeps_attributes and owner is callback and attribute not in loss_reads

        return hook_only_logs(getattr(callback, name), trainer.model, is_statistic, may_return=True)

    events = [name for name in dir(callback) if name.startswith("on_") and package_of(getattr(callback, name)) != "transformers"]
    return not (only_logs(event, keeps_attributes=False) or all(only_logs(name, keeps_attributes=True) for name in events))


def settings(trainer: Any) -> dict[str, Any]:
    """Return what the Trainer's loop reads in every epoch, and what a job cannot take over from a callback."""
    return {
        "gradient_accumulation_steps": trainer.args.gradient_accumulation_steps,
        "max_steps": trainer.state.max_steps,
        "should_epoch_stop": trainer.control.should_epoch_stop,
        "number of training batches": length(trainer.callback_handler.train_dataloader),
    }


def _check_trl(trainer: Any) -> None:
    args = trainer.args
    if not ancestor(trainer, "trl", "SFTTrainer"):
        raise InvalidJob(
            f"fit does not support {type(trainer).__name__}; SFTTrainer is the only TRL trainer that it supports. To train with "
            "a loss on pairs of texts, put both texts into one record, and call fit with the model and step="
        )
    if args.loss_type not in ("nll", "chunked_nll"):
        raise InvalidJob(f'the Trainer\'s loss_type="{args.loss_type}" is not supported; use "nll"')
    if getattr(trainer, "aux_loss_enabled", False):
        raise InvalidJob("the Trainer's load-balancing loss is not supported; set router_aux_loss_coef=0")

    layers = set(getattr(trainer.model.config.get_text_config(), "layer_types", None) or ()) - {"full_attention", "sliding_attention"}
    if layers and args.packing and joins_texts(trainer):
        raise InvalidJob(
            f"packing is not supported for a model with {min(layers)} layers, because they would mix the packed texts. Remove "
            "packing. It is not needed for speed, because workers skip the padding"
        )


def unhonored(trainer: Any, loader: Any, switched_off: list[str]) -> Iterator[str]:
    """Yield a line for each argument and callback that has no effect, or another one. The trainer has begun to train."""
    args = trainer.args
    if names := [name for name in _WITHOUT_EFFECT if name in switched_off or getattr(args, name, None) not in (None, False, "no")]:
        yield f"setting {' or '.join(names)} has no effect on the job"

    if length(loader) is None:
        yield "the dataset has no length, so all steps count as one epoch, unless the dataset turns out to be small"
    if args.data_seed is not None:
        yield (
            "data_seed has no effect if the records are the same in every epoch, because the job then shuffles them with the "
            "argument seed"
        )

    for callback in trainer.callback_handler.callbacks:
        for event in (*_STEP_EVENTS, "on_step_end"):
            if _acts(trainer, callback, event):
                yield f"the training will be slow, because the workers must wait for {type(callback).__name__}.{event} after every step"
            elif getattr(callback, event).__module__ not in _OWN_CALLBACKS:
                outcome = "is not called" if event in _STEP_EVENTS else "is called only where the Trainer evaluates or saves, and at the end of an epoch"
                yield f"{type(callback).__name__}.{event} {outcome}; to act at certain steps, give fit on_step= and on_step_every="

    if ancestor(trainer, "trl", "SFTTrainer"):
        yield "entropy, mean_token_accuracy and num_tokens are not measured in training"


def is_built_in(callback: object) -> bool:
    return package_of(callback) == "transformers"


def intervals(trainer: Any, first: int, last: int) -> list[int]:
    """Return the numbers of steps after which a trainer evaluates, saves or lets a callback act, if it does so between two steps."""
    found = [int(getattr(trainer.state, f"{kind}_steps")) for kind in ("eval", "save") if getattr(trainer.args, f"{kind}_strategy") == "steps"]
    if len(found) == 2 and found[0] > 0 and found[1] % found[0] == 0:  # it saves only where it evaluates
        found.pop()
    for event, every in {"on_log": trainer.args.logging_strategy == "steps" and trainer.state.logging_steps, "on_step_end": 1}.items():
        if any(_acts(trainer, callback, event) for callback in trainer.callback_handler.callbacks):
            found.append(int(every))
    return [every for every in found if every > 0 and (last - 1) // every > first // every]


def needs_epochs(trainer: Any) -> bool:
    """Report whether a trainer may evaluate, save or run the user's code after an epoch."""
    if "epoch" in (trainer.args.eval_strategy, trainer.args.save_strategy):
        return True
    has_callbacks = not all(map(is_built_in, trainer.callback_handler.callbacks))
    return has_callbacks or overrides(trainer, "log") or overrides(trainer, "_maybe_log_save_evaluate")


def late_seed(trainer: Any) -> str:
    """Return the caveat for an interrupted call, if there is one, and warn now if it is likely to matter."""
    unseeded = [pair for path, m in trainer.model.named_modules() if not was_seeded(m) for pair in m.named_parameters(path, recurse=False)]
    if not unseeded:
        return ""

    caveat = (
        "running the script again will not continue this training. To make it resumable, call transformers.set_seed before you "
        "create the model; the Trainer sets its own seed too late"
    )
    for name, x in unseeded:
        loaded = getattr(x, "_is_hf_initialized", False)  # by from_pretrained; resized embeddings keep this mark
        if not loaded and x.numel() and x.min() != x.max():
            warn(f"if {name} is random, {caveat}")
            break
    return f"if any start weights are random, {caveat}"


def length(loader: Any) -> int | None:
    """Return the batches of an epoch, or None for a stream."""
    try:
        return len(loader)
    except TypeError:
        return None
