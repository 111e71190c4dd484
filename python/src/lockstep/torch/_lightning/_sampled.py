"""Refuses decisions that rest on what training_step measures.

The workers report only the loss. Everything else that training_step logs or collects is sampled: it covers only the few batches
for which _replay calls that method. That is good enough for a log, but it must not stop the training, choose a checkpoint or set a
learning rate. So before the first step, the sampled values are followed through the source of the module and of the script's
callbacks. A monitored name that the source does not spell out is caught when it is first logged.

A value is known by its path: "total" is a variable, ".outputs.train" is self.outputs["train"], and ".score()" is a method's result.
"""

import ast
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from types import CodeType
from typing import Any

from lockstep._errors import InvalidJob
from lockstep.torch._capture._export import source_of
from lockstep.torch._capture._flow import Source
from lockstep.torch._capture._lines import Call, quote
from lockstep.torch._capture._variables import is_installed
from lockstep.torch._capture._wrappers import replaced
from lockstep.torch._lightning import _review
from lockstep.torch._lightning._step import Step

_SUFFIXES = ("", "_step", "_epoch")  # which Lightning adds to a logged name
_LOGS = ("callback_metrics", "logged_metrics", "progress_bar_metrics")  # of the trainer
_COLLECTING = ("update", "append", "extend")  # methods of metrics and lists
_CHANGING = ("step", "requires_grad_", "freeze", "unfreeze", "add_param_group", "setup_optimizers", "load_state_dict")  # methods
_JUMPS = (ast.Return, ast.Continue, ast.Break)
_ADVICE = "the loss that training_step returns, or a metric with a name of its own that validation_step logs"


class Sampled:
    """Knows which values are sampled. The constructor refuses what the source shows."""

    def __init__(self, trainer: Any, step: Step) -> None:
        self._trainer, self._step = trainer, step
        self._lines: set[Call] = set()  # that log a sampled value
        self._informed: set[str] = set()  # the names of the methods that get a sampled value as an argument
        self._controlled: set[str] = set()  # and of those that are called only if a sampled value allows it
        self.logged = {name for name in step.logged if name not in step.loss_names}
        """The sampled names that training_step or a hook logs."""

        methods = dict(_methods(trainer))
        self._check_logs(methods)
        in_step = _called(methods, lambda name: name in ("training_step", "forward"))
        self._paths = {f".{path}" for path in (*step.collected, *step.metrics) if path}
        self._decisive = {path for code in in_step for path in _reads(methods[code])} - self._paths  # the loss may read these

        # Both stages may use one metric or attribute, if each validation starts it afresh.
        in_validation = _called(methods, lambda name: "validation" in name)
        resets = {_path(x) for code in _called(methods, lambda name: name in _review.VALIDATION_STARTS) for x in ast.walk(methods[code])}
        assignments = [x for code in _called(methods, "validation_step".__eq__) for x in ast.walk(methods[code]) if isinstance(x, ast.Assign)]
        resets |= {_path(target) for x in assignments for target in x.targets}

        known = -1
        while known < (size := sum(map(len, (self._paths, self.logged, self._informed, self._controlled)))):
            known = size  # each round follows at least one more attribute, method or logged name
            for code in (code for code in methods if code not in in_step):
                self._follow(code, methods[code], resets if code in in_validation else set())
        for name in sorted(self.logged):
            self._check_monitors(name)

    def watching(self) -> AbstractContextManager[None]:
        """Return a context in which a sampled value cannot be logged under a monitored name."""
        kind = type(self._trainer.lightning_module)
        log = kind.log

        def watched(module: Any, name: str, value: Any, *args: Any, **options: Any) -> None:
            caller, hook = sys._getframe(1), module._current_fx_name
            results = [x for metric in self._step.metrics.values() for m in metric.modules() for x in (m, vars(m).get("_computed"))]
            is_sampled = (caller.f_code, caller.f_lineno) in self._lines or any(value is x for x in results)

            # A helper may serve both stages with one line, so what a validation hook logs does not count.
            if (hook == "training_step" and name not in self._step.loss_names) or (is_sampled and "validation" not in (hook or "")):
                self._check_monitors(name)
            log(module, name, value, *args, **options)

        return replaced(kind, "log", watched)

    def _check_logs(self, methods: Mapping[CodeType, ast.AST]) -> None:
        """Refuse a loss that depends on the trainer's logged metrics. They are still empty, so no trial would show that."""
        stacks = [stack for code in methods if code.co_name == "training_step" for stack in _reads_of_logs(methods, [code])]
        for stack in stacks:
            if source_of(self._step, *self._trainer.lightning_module.modules()).value_reaches_loss(stack, trusts_calls=True):
                raise InvalidJob(
                    "the loss depends on the Trainer's logged metrics, but workers run no Python code, and cannot read them. Read "
                    f"the metric in on_train_epoch_start, and store the decision in an attribute that training_step uses{quote(stack[0])}"
                )

    def _follow(self, code: CodeType, function: ast.AST, without: set[str]) -> None:
        """Add what one method computes from sampled values, and refuse it if it changes the training by them."""
        paths, reads = self._paths - without, _reads(function)
        if any(_last(path) in _LOGS for path in reads):
            paths |= {path for path in reads for name in self.logged for suffix in _SUFFIXES if path.endswith(f".{name}{suffix}")}
        if code.co_name in _review.BATCH_HOOKS:  # of their arguments, only the loss is true
            paths |= {"batch"} | {path for path in reads if path.startswith("outputs.") and not path.startswith("outputs.loss")}
        if code.co_name in self._informed:
            paths |= set(code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount])
        settings = {*_review.settings(self._trainer), *self._trainer.optimizers[0].defaults, "should_stop", "requires_grad"}

        for statement, conditions in list(_statements(function, [])) * 2:  # a loop may use a variable above its assignment
            is_controlled = code.co_name in self._controlled or any(paths & _reads(x) for x in conditions if not self._tests_emptiness(x))
            if not is_controlled and paths.isdisjoint(_reads(statement)):
                continue

            calls = [(x.func.attr, x.func.value, x) for x in ast.walk(statement) if isinstance(x, ast.Call) and isinstance(x.func, ast.Attribute)]
            targets = [x for x in ast.walk(statement) if isinstance(getattr(x, "ctx", None), ast.Store)]
            stored = {*map(_path, targets), *(_path(owner) for method, owner, _ in calls if method in _COLLECTING)} - {""}
            attributes = {path for path in stored if path.startswith(".")}
            sets_setting = any(not isinstance(x, ast.Name) and _last(_path(x)) in settings for x in targets)
            if sets_setting or attributes & self._decisive or any(method in _CHANGING for method, _, _ in calls):
                raise InvalidJob(
                    f"{code.co_qualname} changes the training by a value that training_step measures, but workers report only "
                    f"the loss; decide by {_ADVICE}{quote((code, statement.lineno))}"
                )

            paths |= stored
            self._paths |= attributes | ({f".{code.co_name}()"} if isinstance(statement, ast.Return) else set())
            for method, _, call in calls:
                if method in ("log", "log_dict"):
                    self._note_log(code, call, paths)
                elif is_controlled:
                    self._controlled.add(method)
                elif any(paths & _reads(x) for x in (*call.args, *call.keywords)):
                    self._informed.add(method)

    def _tests_emptiness(self, condition: ast.expr) -> bool:
        """Report whether a condition only asks if training_step has collected anything. Sample batches give the true answer to that."""
        match condition:
            case (
                ast.UnaryOp(op=ast.Not(), operand=inner)
                | ast.Compare(left=ast.Call(func=ast.Name(id="len"), args=[inner]), comparators=[ast.Constant(value=0)])
                | ast.Call(func=ast.Name(id="len"), args=[inner])
            ):
                return self._tests_emptiness(inner)
        return _path(condition) in {f".{path}" for path in self._step.collected}

    def _note_log(self, code: CodeType, call: ast.Call, paths: set[str]) -> None:
        """Add the names under which a call of log or log_dict reports sampled values, as far as its source shows them."""
        match [*call.args, *(x.value for x in call.keywords)]:
            case [ast.Dict(keys=keys, values=values), *_]:
                pairs = zip(keys, values, strict=True)
                self.logged |= {str(key.value) for key, x in pairs if isinstance(key, ast.Constant) and paths & _reads(x)}
            case [name, value, *_] if _last(_path(call.func)) == "log":
                if paths & _reads(value):
                    self.logged |= {str(name.value)} if isinstance(name, ast.Constant) else set()
                    self._lines.add((code, call.lineno))
            case _:
                collections = [x for path, x in self._step.metrics.items() if f".{path}" in _reads(call) and hasattr(x, "keys")]
                self.logged |= {name for x in collections for name in x.keys()}  # noqa: SIM118 - only keys adds the prefix

    def _check_monitors(self, name: str) -> None:
        for owner, monitor in _review.monitors(self._trainer):
            if monitor in [name + suffix for suffix in _SUFFIXES]:
                raise InvalidJob(
                    f'{type(owner).__name__} monitors "{monitor}", which training_step measures, but workers report only the '
                    f"loss; monitor {_ADVICE}"
                )


def _methods(trainer: Any) -> Iterator[tuple[CodeType, ast.AST]]:
    """Yield the code and the syntax tree of the script's methods in the module and the callbacks."""
    source, module = Source((), None, ()), trainer.lightning_module
    for kind in (kind for owner in (module, *trainer.callbacks) for kind in type(owner).__mro__):
        if kind is type(module) or not is_installed(kind):
            for function in map(inspect.unwrap, filter(inspect.isfunction, vars(kind).values())):
                if function.__name__ != "__init__" and (tree := source.definition(function.__code__)):
                    yield function.__code__, tree


def _called(methods: Mapping[CodeType, ast.AST], is_entry: Callable[[str], bool]) -> list[CodeType]:
    """Return the methods whose names is_entry accepts, and those that they call."""
    found = [code for code in methods if is_entry(code.co_name)]
    for caller in found:  # the list grows
        paths = _reads(methods[caller])
        found += [code for code in methods if f".{code.co_name}()" in paths and code not in found]
    return found


def _reads_of_logs(methods: Mapping[CodeType, ast.AST], running: list[CodeType]) -> Iterator[list[Call]]:
    """Yield the stacks, innermost first, with which the last of some running methods may read the trainer's logged metrics."""
    code = running[-1]
    for node in (x for x in ast.walk(methods[code]) if isinstance(x, ast.Attribute)):
        if node.attr in _LOGS:
            yield [(code, node.lineno)]
        for callee in (x for x in methods if x.co_name == node.attr and x not in running):
            yield from ([*stack, (code, node.lineno)] for stack in _reads_of_logs(methods, [*running, callee]))


def _statements(parent: ast.AST, conditions: list[ast.expr]) -> Iterator[tuple[ast.stmt | ast.expr, list[ast.expr]]]:
    """Yield the simple statements in a block and the targets of its loops, each with the expressions that control it."""
    for node in ast.iter_child_nodes(parent):
        match node:
            case ast.If() | ast.While():
                yield from _statements(node, [*conditions, node.test])
            case ast.For():
                yield node.target, [node.iter]
                yield from _statements(node, conditions)
            case ast.stmt() | ast.ExceptHandler() if hasattr(node, "body"):
                yield from _statements(node, conditions)
            case ast.stmt():
                yield node, conditions

        # After `if accuracy < 0.9: return`, that condition also controls the rest of the block.
        branches = [x for x in ast.walk(node) if isinstance(x, ast.If | ast.While)]
        conditions = conditions + [x.test for x in branches if any(isinstance(part, _JUMPS) for part in ast.walk(x))]


def _reads(node: ast.AST) -> set[str]:
    """Return the paths of the values that some code uses. Adding to a metric, a list or a dict does not read it."""
    nodes = list(ast.walk(node))
    called = [x.func for x in nodes if isinstance(x, ast.Call)]
    written = [x.value for x in called if isinstance(x, ast.Attribute) and x.attr in (*_COLLECTING, "reset", "clear")]
    written += [x.value for x in nodes if isinstance(x, ast.Subscript) and isinstance(x.ctx, ast.Store)]
    loaded = [x for x in nodes if x not in written and (isinstance(x, ast.Call) or isinstance(getattr(x, "ctx", None), ast.Load))]
    return {_path(x) + "()" * (x in called) for x in loaded}


def _path(node: ast.AST) -> str:
    """Return the path of a variable, an attribute or an item with a literal name, or else ""."""
    match node:
        case ast.Attribute(value=ast.Name() | ast.Attribute(attr="lightning_module"), attr=name):
            return f".{name}"
        case (
            ast.Attribute(value=owner, attr=name)
            | ast.Subscript(value=owner, slice=ast.Constant(value=str(name)))
            | ast.Call(func=ast.Attribute(value=owner, attr="get"), args=[ast.Constant(value=str(name)), *_])
        ):
            return f"{_path(owner) or '?'}.{name}"
    return getattr(node, "id", "")


def _last(path: str) -> str:
    return path.rpartition(".")[2]
