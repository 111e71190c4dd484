"""Finds the lines in the source of a step that change the optimizer's settings.

Workers never call the step, and no trial call can reach every branch, such as `if next(counter) == 8`. So the source is
searched too. The search goes by the names of variables and attributes, and covers only the user's own files.
"""

import ast
import inspect
from collections import defaultdict
from collections.abc import Iterator
from types import CodeType
from typing import Any

import numpy as np
from torch import Tensor, optim

from lockstep.torch._capture._export import Step
from lockstep.torch._capture._lines import quote
from lockstep.torch._capture._variables import Snapshot, contents, is_installed
from lockstep.torch._recipe._settings import refusal

_Values = dict[Any, list[Any]]  # the objects that variables or attributes of each name hold

_IN_PLACE = ("update", "fill_", "copy_", "mul_")  # methods of a parameter group, or of a rate that is a tensor


def check_assignments(step: Step, snapshot: Snapshot, optimizer: optim.Optimizer) -> None:
    """Raise ChangesOptimizer if the step, or a function that it may call, assigns a setting or steps a scheduler."""
    values = _values_of(snapshot)
    nodes = list(_called_source(step, values))

    identities = {id(x) for x in (optimizer.param_groups, *optimizer.param_groups)}
    groups = {"param_groups", *(name for name, held in values.items() if not identities.isdisjoint(map(id, held)))}
    aliases = [pair for _, node in nodes for pair in _aliases(node)]
    while more := {alias for alias, original in aliases if alias and original in groups} - groups:
        groups |= more

    for code, node in nodes:
        match node:
            case ast.Call(func=ast.Attribute(attr="step", value=scheduler)):
                is_scheduler = any(issubclass(type(x), optim.lr_scheduler.LRScheduler) for x in values[_name(scheduler)])
                keys = ["lr"] if is_scheduler else []
            case ast.Call(func=ast.Attribute(attr=method, value=target)) if method in _IN_PLACE and _name(target) in groups:
                keys = _keys(node)
            case ast.Subscript(ctx=ast.Store()) if _name(node) in groups:
                keys = _keys(node.slice)
            case _:
                continue
        if settings := [key for key in keys if key in optimizer.defaults]:  # the script may keep notes under other keys
            raise refusal("the step", settings[0], line=quote((code, node.lineno)))


def called_source(step: Step) -> Iterator[tuple[CodeType, ast.AST]]:
    """Yield the syntax nodes of the user's functions that a call of the step may run."""
    return _called_source(step, _values_of(step.snapshot()))


def _values_of(snapshot: Snapshot) -> _Values:
    values: _Values = defaultdict(list)
    for owner in snapshot.objects.values():
        _add_variables(values, owner)
    return values


def _add_variables(values: _Values, owner: Any) -> None:
    if not issubclass(type(owner), Tensor | np.ndarray):
        for name, value in (vars(owner) if inspect.ismodule(owner) else contents(owner)).items():
            values[name].append(value)


def _called_source(step: Step, values: _Values) -> Iterator[tuple[CodeType, ast.AST]]:
    """Yield the syntax nodes of the user's functions that a call of the step may run, and add their variables to values."""
    pending: list[Any] = [*step.roots().values(), *step.modules()]
    seen = set[int]()
    while pending:
        x = pending.pop()
        if id(x) in seen or not callable(x):
            continue
        seen.add(id(x))

        # Methods, partial functions, decorators and callable objects all lead to a function.
        pending += [value for name, value in contents(x).items() if name in ("__func__", "func", "__wrapped__")]
        pending += [inspect.getattr_static(type(x), name, None) for name in ("__call__", "forward")]
        if not inspect.isfunction(x) or not x.__module__ or is_installed(x):
            continue

        _add_variables(values, x)
        code = x.__code__
        if code.co_name != "<lambda>" and (definition := step.metrics.source.definition(code)):  # two lambdas may share a line
            nodes = list(ast.walk(definition))
            pending += [callee for node in nodes if isinstance(node, ast.Call) for callee in _callees(node.func, values)]
            yield from ((code, node) for node in nodes)
        else:
            pending += [value for name in code.co_names + code.co_freevars for value in values[name]]


def _callees(function: ast.AST, values: _Values) -> list[Any]:
    """Return the objects that the function of a call may be.

    A method is looked up on its object if that is known, so that `model.train()` does not lead to the script's own `train`.
    """
    if isinstance(function, ast.Attribute):
        methods = [inspect.getattr_static(owner, function.attr, None) for owner in values[_name(function.value)]]
        if methods and all(map(inspect.isfunction, methods)):
            return methods
    return values[_name(function)]


def _aliases(node: ast.AST) -> list[tuple[str, str]]:
    """Return the names that a statement binds, each with the name of the object or container that its value comes from."""
    match node:
        case ast.Assign():
            return [(_name(target), _name(node.value)) for target in node.targets if not isinstance(target, ast.Subscript)]
        case ast.For(target=ast.Tuple(elts=targets), iter=ast.Call(func=ast.Name(id="zip" | "enumerate"), args=sources)):
            return [(_name(a), _name(b)) for a, b in zip(reversed(targets), reversed(sources), strict=False)]
        case ast.For() | ast.comprehension():
            return [(_name(node.target), _name(node.iter))]
    return []


def _keys(node: ast.AST) -> list[Any]:
    """Return the constants and the names of keyword arguments in an expression."""
    return [x.arg if isinstance(x, ast.keyword) else x.value for x in ast.walk(node) if isinstance(x, ast.keyword | ast.Constant)]


def _name(node: ast.AST) -> str:
    """Return the name of a variable or an attribute, also for its items, or else ""."""
    return _name(node.value) if isinstance(node, ast.Subscript) else getattr(node, "attr", getattr(node, "id", ""))
