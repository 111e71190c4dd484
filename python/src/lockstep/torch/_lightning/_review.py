"""Refuses what a job cannot follow of a Lightning trainer, its module and its callbacks."""

import ast
import dis
import gc
import inspect
import re
import sys
import textwrap
from collections.abc import Iterator, Mapping
from contextlib import suppress
from types import CodeType, FunctionType, MethodType
from typing import Any

from torch.optim.lr_scheduler import LRScheduler

from lockstep._errors import InvalidJob
from lockstep._warnings import warn
from lockstep.torch._capture._hooks import hook_only_logs
from lockstep.torch._capture._variables import LIGHTNING, is_installed
from lockstep.torch._trainer._review import ancestor, length, package_of
from lockstep.torch._versions import OLDEST_LIGHTNING, minor

PRECISIONS = {"32-true": None, "16-mixed": "mixed", "bf16-mixed": "mixed"}  # Lightning's, with those of fit
BATCHES = "number of training batches"  # Lightning counts them only once, so a job must not follow another length
UNACCUMULATED = "remove accumulate_grad_batches, and make the loader's batches that many times as large"
BATCH_HOOKS = ("on_train_batch_start", "on_train_batch_end")
VALIDATION_STARTS = ("on_validation_start", "on_validation_epoch_start")

_BETWEEN_EPOCHS = "move that code to on_train_epoch_start or on_train_epoch_end"
_GRADIENT_HOOKS = ("on_before_zero_grad", "on_before_backward", "on_after_backward", "on_before_optimizer_step")
_SAVING_HOOKS = ("state_dict", "on_save_checkpoint")
# The methods of a module that make up an update, with the remedies for overriding them.
_UPDATE_METHODS = {
    "backward": "compute the whole loss in training_step",
    "optimizer_step": 'for a warm-up, return a LambdaLR with "interval": "step" from configure_optimizers',
    "configure_gradient_clipping": "pass gradient_clip_val to the Trainer",
    "optimizer_zero_grad": "let Lightning set the gradients to None before each update",
}
# The body of an optimizer_step that makes the usual update, and then steps a scheduler.
_STEPS_SCHEDULER = re.compile(r"(?:super\([\w, ]*\)\.optimizer_step|optimizer\.step)\([\w, =*]*\)\nself\.(\w+)\.step\(\)")
# The body of an optimizer_zero_grad that does what Lightning's does. Zeros would keep updating a parameter without a gradient.
_CLEARS_GRADIENTS = re.compile(r"super\([\w, ]*\)\.optimizer_zero_grad\([\w, =*]*\)|(?!self\.)\w+\.zero_grad\((?:(?:set_to_none=)?True)?\)")
# Lightning's callbacks that have batch hooks, but leave the training alone.
_WATCHERS = ("ProgressBar", "ModelCheckpoint", "LearningRateMonitor", "DeviceStatsMonitor", "Timer")
_REFUSED_CALLBACKS = {
    "StochasticWeightAveraging": "update a torch.optim.swa_utils.AveragedModel in on_train_epoch_end",
    "WeightAveraging": "update a torch.optim.swa_utils.AveragedModel in on_train_epoch_end",
    "OnExceptionCheckpoint": "run the script again after an interruption, and fit continues from its own checkpoint",
}


def derives(value: object, *names: str) -> bool:
    """Report whether an object is an instance of one of Lightning's classes."""
    return any(ancestor(value, package, name) for package in LIGHTNING for name in names)


def overrides(owner: object, method: str) -> bool:
    """Report whether a module, a data module or a callback has another method than Lightning's default."""
    function = getattr(owner, method, None)
    is_default = getattr(function, "__module__", "").endswith((".core.hooks", ".core.module", ".callbacks.callback"))
    return function is not None and not (is_default and package_of(function) in LIGHTNING)


def settings(trainer: Any) -> dict[str, Any]:
    """Return what Lightning's loop reads of a trainer to decide how it trains, and when it needs the weights."""
    plain = ("gradient_clip_val", "gradient_clip_algorithm", "accumulate_grad_batches", "max_epochs", "max_steps", "min_steps")
    validation = ("enable_validation", "val_check_batch", "check_val_every_n_epoch")
    is_limited = isinstance(trainer.limit_train_batches, int)
    return {name: getattr(trainer, name) for name in (*plain, *validation)} | {
        "optimizers": list(trainer.optimizers),
        "lr_scheduler_configs": [(x.scheduler, x.interval, x.frequency, x.monitor) for x in trainer.lr_scheduler_configs],
        "callbacks": list(map(id, trainer.callbacks)),
        "automatic_optimization": trainer.lightning_module.automatic_optimization,
        "train_dataloader": (id(trainer.fit_loop._combined_loader), trainer.num_training_batches),
        BATCHES: [length(x) for x in trainer.fit_loop._combined_loader.flattened if not is_limited],
    }


def changed_settings(trainer: Any, before: Mapping[str, Any]) -> list[str]:
    return [name for name, value in settings(trainer).items() if value != before[name]]


def stepped_scheduler(module: Any) -> LRScheduler | None:
    """Return the scheduler that a module's optimizer_step steps after the usual update, if that method does nothing else."""
    found = _STEPS_SCHEDULER.fullmatch(_body(module, "optimizer_step"))
    scheduler = found and getattr(module, found[1], None)
    return scheduler if isinstance(scheduler, LRScheduler) else None


def _body(module: Any, name: str) -> str:
    """Return the statements of the method by which a module overrides Lightning's, or "" if they may not be all that runs."""
    is_only_override = sum(name in vars(kind) for kind in type(module).__mro__) == 2  # the other is Lightning's default
    with suppress(OSError, TypeError, SyntaxError):  # the source is not available
        match ast.parse(textwrap.dedent(inspect.getsource(getattr(module, name)))).body:
            case [ast.FunctionDef(decorator_list=[]) as method] if is_only_override:
                return "\n".join(map(ast.unparse, method.body[ast.get_docstring(method) is not None :]))
    return ""


def check_trainer(trainer: Any) -> None:
    """Refuse the arguments of a trainer, before it starts any process."""
    version = sys.modules[next(package_of(kind) for kind in type(trainer).__mro__ if package_of(kind) in LIGHTNING)].__version__
    if not OLDEST_LIGHTNING <= minor(version) < (3,):
        oldest = ".".join(map(str, OLDEST_LIGHTNING))
        raise InvalidJob(f"fit does not support the Trainer of Lightning {version}; run pip install 'lightning>={oldest},<3'")

    if trainer.strategy.root_device.type != "cpu":
        raise InvalidJob(f'the Trainer would move the module to {trainer.strategy.root_device}; pass accelerator="cpu" to the Trainer')
    if not derives(trainer.strategy, "SingleDeviceStrategy"):
        raise InvalidJob(
            f"the Trainer uses {type(trainer.strategy).__name__}, but lockstep distributes the training itself; remove strategy, devices "
            "and num_nodes, give the loader the batch size of all devices together, and put `lockstep run --` before `python`"
        )
    if trainer.precision not in PRECISIONS:
        raise InvalidJob(f'precision="{trainer.precision}" is not supported, because a job has float32 weights; use "32-true" or "bf16-mixed"')
    if trainer.reload_dataloaders_every_n_epochs:
        raise InvalidJob(
            "reload_dataloaders_every_n_epochs is not supported, because a job keeps one loader; remove it, and change the "
            "dataset in on_train_epoch_start"
        )
    if getattr(trainer, "_val_check_time_interval", None) is not None:
        raise InvalidJob("val_check_interval is a duration, which fit does not support; give it as a number of batches")


def check_hooks(trainer: Any) -> None:
    """Refuse code that would change the training between the epochs' ends. The trainer has its module and all callbacks."""
    module = trainer.lightning_module
    name = type(module).__name__
    if not module.automatic_optimization:
        raise InvalidJob(
            f"{name} uses manual optimization, which workers cannot run; remove automatic_optimization = False, and let training_step "
            "return one loss for one optimizer. For a GAN, write a job file with the recipe gan, as docs/reference/job/example-jobs.md shows"
        )
    if "dataloader_iter" in inspect.signature(module.training_step).parameters:
        raise InvalidJob(f"{name}.training_step reads the loader itself, which workers cannot do; let it take batch and batch_idx")
    followed = {"optimizer_step": stepped_scheduler(module), "optimizer_zero_grad": _CLEARS_GRADIENTS.fullmatch(_body(module, "optimizer_zero_grad"))}
    for method, advice in _UPDATE_METHODS.items():
        if overrides(module, method) and not followed.get(method):
            raise InvalidJob(f"{name} overrides {method}, which workers cannot run; remove it, and {advice}")

    for callback in trainer.callbacks:
        for kind, advice in _REFUSED_CALLBACKS.items():
            if derives(callback, kind):
                raise InvalidJob(f"the callback {type(callback).__name__} is not supported; remove it, and {advice}")
        if getattr(callback, "save_on_exception", False):
            raise InvalidJob(f"save_on_exception is not supported; remove it, and {_REFUSED_CALLBACKS['OnExceptionCheckpoint']}")

    for owner, hook in _step_hooks(trainer):
        title = f"{type(owner).__name__}.{hook}"
        counters: list[str] = []
        if not _only_logs(getattr(owner, hook), module, counters):
            raise InvalidJob(
                f"{title} is not supported, because it seems to do more than log, and lockstep cannot run Python code between "
                f"training steps. Keep only logging in that hook, or {_BETWEEN_EPOCHS}"
            )
        _check_counters(trainer, owner, hook, counters)
        if hook not in BATCH_HOOKS:
            warn(
                f"the hook {title} will never be called, because the gradients are computed on the workers, and not in this "
                "process"
            )


def monitors(trainer: Any) -> list[tuple[Any, str | None]]:
    """Return the callbacks and schedulers that decide by a logged metric, each with the name of its metric."""
    callbacks = [(x, x.monitor) for x in trainer.callbacks if derives(x, "EarlyStopping", "ModelCheckpoint")]
    return callbacks + [(x.scheduler, x.monitor) for x in trainer.lr_scheduler_configs if x.reduce_on_plateau]


def _step_hooks(trainer: Any) -> Iterator[tuple[Any, str]]:
    """Yield the hooks that Lightning would call in every step, except for those that are known to leave the training alone."""
    for owner in (trainer.lightning_module, *trainer.callbacks):
        for hook in (*BATCH_HOOKS, *_GRADIENT_HOOKS):
            is_known = derives(owner, "ProgressBar") or (derives(owner, *_WATCHERS) and package_of(getattr(owner, hook, None)) in LIGHTNING)
            if overrides(owner, hook) and not is_known:
                yield owner, hook


def _only_logs(function: Any, module: Any, counters: list[str]) -> bool:
    """Judge a hook. A callback may also update its own numbers, whose names are added to counters, for _check_counters."""

    def is_counter(owner: Any, name: str) -> bool:
        is_number = derives(owner, "Callback") and isinstance(vars(owner).get(name), int | float)
        if is_number and name not in counters:
            counters.append(name)
        return is_number

    return hook_only_logs(function, module, is_counter)


def _check_counters(trainer: Any, callback: Any, hook: str, counters: list[str]) -> None:
    """Refuse the numbers that a callback updates in every step, such as counters and timestamps, unless they only feed the log.

    These numbers may differ from Lightning's, because a batch hook runs late and gets sample batches, and a gradient hook does
    not run at all. The loss, the loader, a scheduler or another hook can reach the callback in many ways, including through the
    trainer, so this function searches all of the script's functions for each name.
    """
    if not counters:
        return

    module = trainer.lightning_module
    hooks = {name for base in type(callback).__mro__ if base.__name__ == "Callback" and package_of(base) in LIGHTNING for name in vars(base)}
    packages = {package_of(callback), package_of(module)}  # the script itself may be installed
    functions = [x for x in gc.get_objects() if type(x) is FunctionType and isinstance(x.__module__, str)]
    own = [x for x in functions if package_of(x) in packages or not is_installed(x)]

    updated = set(counters)
    advice = (
        "That number can differ from Lightning's, because workers run no Python; only log it, and decide by trainer.global_step, "
        "trainer.current_epoch or a validation metric"
    )
    for name in counters:  # the list grows if a reader updates further numbers, which may depend on this one
        subject = f"{type(callback).__name__}.{hook} {'updates' if name in updated else 'may affect'} self.{name}"
        for function in own:
            readers = set(_readers(function.__code__, name))
            is_hook = function.__code__.co_name in readers & hooks
            if is_hook and function.__code__.co_name in _SAVING_HOOKS:
                continue
            if not readers <= hooks or (is_hook and not _only_logs(_bound(function, trainer), module, counters)):
                raise InvalidJob(f"{subject}, and {function.__qualname__} may use it to change the training. {advice}")
            if not is_hook:
                continue

            if hook in _GRADIENT_HOOKS and function.__code__.co_name not in _GRADIENT_HOOKS:
                raise InvalidJob(
                    f"{subject}, and {function.__qualname__} reads that value. It would be wrong, because lockstep never calls "
                    f"{hook}. Count in on_train_batch_end, or use trainer.global_step"
                )
            metrics = {text + suffix for text in _strings_beside(function, name) for suffix in ("", "_step", "_epoch")}
            for owner, monitor in monitors(trainer):
                if monitor in metrics:
                    raise InvalidJob(f'{subject}, and {type(owner).__name__} monitors "{monitor}", which depends on it. {advice}')


def _bound(function: FunctionType, trainer: Any) -> Any:
    """Return a function as a method of the module or the callback whose class defines it, if there is one."""
    for owner in (trainer.lightning_module, *trainer.callbacks):
        if any(inspect.unwrap(vars(kind).get(function.__name__, object)) is function for kind in type(owner).__mro__):
            return MethodType(function, owner)
    return function


def _strings_beside(function: FunctionType, attribute: str) -> set[str]:
    """Return the strings in a hook's statements that use an attribute, also through variables. They include the logged names."""
    source = ast.parse(textwrap.dedent(inspect.getsource(function)))
    statements = [list(ast.walk(x)) for x in ast.walk(source) if isinstance(x, ast.Assign | ast.AnnAssign | ast.AugAssign | ast.Expr)]
    variables, strings = set[str](), set[str]()
    for nodes in statements * len(statements):  # each round follows at least one more assignment
        if any(getattr(x, "attr", None) == attribute or getattr(x, "id", None) in variables for x in nodes):
            variables |= {x.id for x in nodes if isinstance(x, ast.Name) and isinstance(x.ctx, ast.Store)}
            strings |= {x.value for x in nodes if isinstance(x, ast.Constant) and isinstance(x.value, str)}
    return strings


def _readers(code: CodeType, attribute: str) -> Iterator[str]:
    """Yield the names of a function and of its nested functions, if they read an attribute of any object."""
    is_loaded = attribute in code.co_names and any(x.opname == "LOAD_ATTR" and x.argval == attribute for x in dis.get_instructions(code))
    if is_loaded or ("getattr" in code.co_names and attribute in code.co_consts):
        yield code.co_name
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _readers(constant, attribute)
