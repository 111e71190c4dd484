"""Judges by its source whether a trainer's hook only logs."""

import ast
import inspect
import textwrap
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from lockstep.torch._capture._flow import only_logs
from lockstep.torch._capture._variables import is_installed


def hook_only_logs(
    function: Any, module: Any, is_statistic: Callable[[Any, str], bool], *, may_return: bool = False, callers: tuple[Any, ...] = ()
) -> bool:
    """Judge a hook by its source, and by that of the script's own functions which it calls.

    A method may also assign those attributes of its object that is_statistic accepts.
    """
    try:
        source = ast.parse(textwrap.dedent(inspect.getsource(function)))
    except (OSError, TypeError, SyntaxError):  # the source is not available
        return False

    # The first parameter of a method is its object. Any other may be the module.
    owner = getattr(function, "__self__", None)
    names = function.__globals__ | dict.fromkeys(inspect.signature(function).parameters, module) | {"self": owner}
    called = [_resolved(node.func, names) for node in ast.walk(source) if isinstance(node, ast.Call)]
    own = [x for x in called if (inspect.isfunction(x) or inspect.ismethod(x)) and not is_installed(x) and x not in (function, *callers)]

    is_harmless = only_logs(source, may_return=may_return, is_statistic=lambda name: is_statistic(owner, name))
    return is_harmless and all(hook_only_logs(x, module, is_statistic, may_return=True, callers=(*callers, function)) for x in own)


def _resolved(node: ast.expr, names: Mapping[str, Any]) -> Any:
    """Return the object that a dotted name such as self.ema.update stands for, or None."""
    if isinstance(node, ast.Attribute):
        with suppress(Exception):  # a property may need a running training
            return getattr(_resolved(node.value, names), node.attr)
    return names.get(node.id) if isinstance(node, ast.Name) else None
