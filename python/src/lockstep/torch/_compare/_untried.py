"""Decides from the source alone whether the loss depends on a counter. It serves if no trial can run the step."""

import ast
import inspect
import re
from collections.abc import Iterable, Sequence
from types import CodeType

from lockstep.torch._capture._export import Step
from lockstep.torch._capture._lines import is_own, quote
from lockstep.torch._capture._variables import ELEMENTS, Variable
from lockstep.torch._compare._assignments import called_source

_OF_LIBRARIES = ("batch_idx", ".global_step", ".is_last_batch", ".last_epoch")


def counter_line(step: Step, counters: Sequence[Variable], functions: Iterable[CodeType]) -> str:
    """Quote a line of the script that reads a counter and reaches the loss, or return "". functions are some that the step has run."""
    source, names = step.metrics.source, {*_OF_LIBRARIES, *map(_spelling_of, counters)}
    nodes = list(called_source(step))
    for code in filter(is_own, functions):  # a library may call them, as it calls compute_loss
        if definition := source.definition(code):
            nodes += [(code, node) for node in ast.walk(definition)]

    found = {(code, node.lineno) for code, node in nodes if isinstance(node, ast.expr) and _spelling(node) in names}
    reads = sorted(found, key=lambda call: (call[0].co_filename, -call[1]))  # the use of a counter usually follows its increment
    return next((quote(call) for call in reads if source.value_reaches_loss([call], trusts_calls=True)), "")


def _spelling_of(counter: Variable) -> str:
    """Return what _spelling returns for a read of a counter. A list that grows counts only through its length."""
    if counter.key is not ELEMENTS:
        return counter.key if inspect.isfunction(counter.owner) else f".{counter.key}"

    name = re.findall(r"\.?\w+", counter.name.replace("['", "."))[-1]
    return f"len({name})" if isinstance(counter.new, tuple) and len(counter.new) != len(counter.old) else name


def _spelling(node: ast.expr) -> str:
    """Return "name" for the read of a variable, ".name" for that of an attribute or an item, and "len(name)" for a length."""
    match node:
        case ast.Name(id=name, ctx=ast.Load()):
            return name
        case ast.Attribute(attr=name, ctx=ast.Load()) | ast.Subscript(slice=ast.Constant(value=str(name)), ctx=ast.Load()):
            return f".{name}"
        case ast.Call(func=ast.Name(id="len"), args=[argument]):
            return f"len({_spelling(argument)})"
    return ""
