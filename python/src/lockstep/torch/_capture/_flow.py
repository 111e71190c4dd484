"""Decides from the source of a step whether a Python value can reach its loss.

This is a taint analysis by names. A variable is "name", and an attribute of any object is ".name". A statement that reads a
tainted name, or runs under a tainted condition, taints what it writes. Raising an error and logging write nothing. Other
functions see tainted attributes and outer variables, and must not return them. In doubt, as without source, the value counts.
"""

import ast
import linecache
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from types import CodeType

from lockstep.torch._capture._lines import Call

_Function = ast.FunctionDef | ast.Lambda

_LOGGING = re.compile(r"p?print|log|log_dict|log_metrics?|debug|info|warn|warning|error|add_scalars?|set_postfix|set_description")
_REPORTING = re.compile(rf"{_LOGGING.pattern}|append|extend|write|save|exit|breakpoint|set_trace")
_IN_PLACE = re.compile(r"\.(\w*[^_]_|append|extend)")  # methods that change a tensor or a list
_COMPREHENSIONS = {"<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>"}  # they belong to the statement of their caller


class Source:
    """The functions that a step may call: entry, unless that is None, and those of some files.

    attributes are those that PyTorch's own code reads, which is not searched.
    """

    def __init__(self, files: Iterable[str], entry: CodeType | None, attributes: Iterable[str]) -> None:
        self._attributes = {f".{name}" for name in attributes}
        self._files, self._entry = set(files), entry
        self._running = {"forward", "__call__"}  # the names of functions that are known to run
        self._parsed: dict[str, list[_Function]] = {}

    def read(self) -> None:
        """Bring the files into the cache of linecache."""
        for file in self._files:
            linecache.getlines(file)

    def value_reaches_loss(self, stack: Sequence[Call], *, trusts_calls: bool = False) -> bool:
        """Follow a value that arises in the first of some calls. Each of the others has called the one before it.

        With trusts_calls, a call whose result is not used counts as logging, unless its name shows that it works in place.
        """
        tainted, shared = True, set[str]()
        for code, line in stack:
            if code.co_name in _COMPREHENSIONS:
                continue
            if (function := self.definition(code)) is None:
                return True

            flow = _Flow(function, shared, line, tainted, code is self._entry, trusts_calls)
            tainted, shared = flow.returned, flow.shared
            self._files.add(code.co_filename)
            self._running.update(() if code is self._entry else [code.co_name])
        return tainted or self.names_reach_loss(shared, trusts_calls=trusts_calls)

    def names_reach_loss(self, names: set[str], *, trusts_calls: bool = False) -> bool:
        """Follow attributes and outer variables through all functions that the step may call."""
        if not names:
            return False
        if names & self._attributes or not all(map(self._functions, self._files)):
            return True

        entry = self.definition(self._entry) if self._entry else None
        flows = [_Flow(function, names, 0, False, function is entry, trusts_calls) for function in self._called(entry)]
        more = names.union(*(flow.shared for flow in flows))
        return any(flow.returned for flow in flows) or (more != names and self.names_reach_loss(more, trusts_calls=trusts_calls))

    def _called(self, entry: _Function | None) -> list[_Function]:
        """Return entry, the functions that are known to run, and those that any of them names."""
        functions = [function for file in self._files for function in self._functions(file)]
        named, called = set(self._running), list[_Function]()
        while new := [f for f in functions if f not in called and (f is entry or getattr(f, "name", None) in named)]:
            called += new
            named |= {_name(node).lstrip(".") for function in new for node in ast.walk(function)}
        return called

    def _functions(self, file: str) -> list[_Function]:
        if file not in self._parsed:
            self._parsed[file] = []
            with suppress(SyntaxError, ValueError):
                tree = ast.parse("".join(linecache.getlines(file)))
                self._parsed[file] = [node for node in ast.walk(tree) if isinstance(node, _Function)]
        return self._parsed[file]

    def definition(self, code: CodeType) -> _Function | None:
        for function in self._functions(code.co_filename):
            first = min(node.lineno for node in (function, *getattr(function, "decorator_list", ())))
            if (getattr(function, "name", "<lambda>"), first) == (code.co_name, code.co_firstlineno):
                return function
        return None


class _Flow:
    """Follows the taint through one function, which runs at line. With seeded, that line has a tainted value.

    The entry of a step may return metrics beside its loss.
    """

    def __init__(self, function: _Function, shared: set[str], line: int, seeded: bool, is_entry: bool, trusts_calls: bool) -> None:
        self._line, self._seeded, self._is_entry = line, seeded, is_entry
        self._trusts_calls = trusts_calls
        nodes = list(ast.walk(function))
        self._parameters = {node.arg for node in nodes if isinstance(node, ast.arg)}
        outer = {name for node in nodes if isinstance(node, ast.Global | ast.Nonlocal) for name in node.names}
        assigned = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
        local = (self._parameters | assigned) - outer
        self._aliases = [(_name(target), _name(node.value)) for node in nodes if isinstance(node, ast.Assign) for target in node.targets]

        self._tainted = shared - local
        self.returned = False
        """The caller gets a tainted value, or one of its arguments has changed."""
        if isinstance(function, ast.Lambda):
            self.returned = self._reads(function.body)
        else:
            self._run(function.body, False)
        closures = [node for node in nodes[1:] if isinstance(node, _Function) and node.lineno < line and not self._spans(node)]
        self.returned |= any(not self._tainted.isdisjoint(_free_variables(closure) & local) for closure in closures)
        self.shared = shared | (self._tainted - local)
        """The tainted names that outlast the call."""

    def _spans(self, node: ast.expr | ast.stmt) -> bool:
        return node.lineno <= self._line <= (node.end_lineno or node.lineno)

    def _reads(self, node: ast.expr | ast.stmt) -> bool:
        methods = {call.func for call in ast.walk(node) if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute)}
        names = {_name(part) for part in ast.walk(node) if part not in methods}
        return (self._seeded and self._spans(node)) or not self._tainted.isdisjoint(names)

    def _run(self, statements: Iterable[ast.stmt], conditional: bool) -> None:
        for statement in statements:
            self._statement(statement, conditional)

    def _statement(self, node: ast.stmt, conditional: bool) -> None:
        match node:
            case ast.Assert() | ast.Raise() | ast.Pass() | ast.Import() | ast.ImportFrom():
                pass
            case ast.Expr(value=ast.Call(func=function)) if self._trusts_calls and not _IN_PLACE.fullmatch(_name(function)):
                pass
            case ast.If():
                self._run(node.body + node.orelse, self._decides(node.test) or conditional)
            case ast.For() | ast.While():
                self._loop(node, conditional)
            case ast.With():
                self._run(node.body, any(self._decides(item.context_expr) for item in node.items) or conditional)
            case ast.Try():  # an error that is caught is a branch
                handlers = [x for handler in node.handlers if not isinstance(handler.body[-1], ast.Raise) for x in handler.body]
                branches = bool(handlers) and (self._spans(node) or self._reads(node))
                self._run(node.body + handlers + node.orelse + node.finalbody, conditional or branches)
            case ast.Return(value=ast.expr() as value):
                self.returned |= conditional or self._reads(_loss_of(value) if self._is_entry else value)
            case _ if conditional or self._reads(node):
                self._write(node)
                self.returned |= conditional and not (self._trusts_calls or _only_reports(node))

    def _decides(self, condition: ast.expr) -> bool:
        tainted = self._reads(condition)
        if tainted:
            self._tainted.update(_targets(condition))
        return tainted

    def _loop(self, node: ast.For | ast.While, conditional: bool) -> None:
        known = -1
        while known < len(self._tainted):
            known = len(self._tainted)
            conditional |= self._decides(node.iter if isinstance(node, ast.For) else node.test)
            if conditional and isinstance(node, ast.For):
                self._tainted.update(_targets(node.target))
            self._run(node.body + node.orelse, conditional)

    def _write(self, node: ast.stmt) -> None:
        """Taint what a simple statement assigns or may change in place."""
        if not isinstance(node, ast.Assign | ast.AnnAssign | ast.AugAssign | ast.Expr):
            self.returned = True  # such as break
            return

        changed = {_name(part) for part in ast.walk(node) if isinstance(part, ast.Subscript) and isinstance(part.ctx, ast.Store)}
        if isinstance(node, ast.AugAssign):
            changed.add(_name(node.target))
        if isinstance(node, ast.Expr):
            changed.update(_changed_by(node.value))
        changed.update([original for alias, original in self._aliases if original and alias in changed])

        self.returned |= "" in changed or not changed.isdisjoint(self._parameters)
        self._tainted.update(changed - {""}, _targets(node))


def _name(node: ast.AST) -> str:
    """Return the name of a variable or an attribute, also for its items, or else ""."""
    match node:
        case ast.Name():
            return node.id
        case ast.Subscript() | ast.Attribute(attr="data"):
            return _name(node.value)
        case ast.Attribute():
            return f".{node.attr}"
    return ""


def _targets(node: ast.AST) -> Iterator[str]:
    return filter(None, (_name(part) for part in ast.walk(node) if isinstance(getattr(part, "ctx", None), ast.Store)))


def _free_variables(function: _Function) -> set[str]:
    nodes = list(ast.walk(function))
    return set(map(_name, nodes)).difference(_targets(function), (node.arg for node in nodes if isinstance(node, ast.arg)))


def _changed_by(call: ast.expr) -> list[str]:
    """Return what an expression without a result may change: the object of a method, or the arguments of a function."""
    if not isinstance(call, ast.Call):
        return [""]
    if _LOGGING.fullmatch(_name(call.func).lstrip(".")):
        return []
    if isinstance(call.func, ast.Attribute):
        return [_name(call.func.value)]
    return [_name(call.func), *filter(None, map(_name, call.args))]


def _only_reports(node: ast.stmt) -> bool:
    """Tell the statements whose whole effect is known. No comparison checks a branch that the sample does not take."""
    if isinstance(node, ast.Expr):
        return isinstance(node.value, ast.Call) and bool(_REPORTING.fullmatch(_name(node.value.func).lstrip(".")))
    stored = [part for part in ast.walk(node) if isinstance(getattr(part, "ctx", None), ast.Store)]
    return not any(isinstance(part, ast.Subscript) or getattr(part, "attr", "") == "data" for part in stored)


def only_logs(source: ast.AST, *, may_return: bool, is_statistic: Callable[[str], bool]) -> bool:
    """Report whether a function assigns only local variables, and calls for an effect only what reports.

    It may also assign the attributes of self whose names is_statistic accepts.
    """
    for node in ast.walk(source):
        match node:
            case ast.Expr(value=ast.Constant()):  # a docstring
                pass
            case ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Attribute(attr="experiment")))):  # of a logger
                pass
            case ast.Expr() if not _only_reports(node):
                return False
            case (
                ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store())
                | ast.AugAssign(target=ast.Attribute(value=ast.Name(id="self"), attr=name))
            ) if is_statistic(name):
                pass
            case ast.Attribute(ctx=ast.Store() | ast.Del()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
                return False
            case ast.Global() | ast.Nonlocal():
                return False
            case ast.Return(value=ast.expr()) if not may_return:
                return False
            case ast.AugAssign(target=target) if not _is_number(_name(target), source):  # a tensor would change in place
                return False
            case ast.Call(func=function) if re.fullmatch(r".*[^_]_|\.(step|backward)", _name(function)):
                return False
    return True


def _is_number(variable: str, source: ast.AST) -> bool:
    """Report whether a function starts a variable with a literal or a newly computed number, as it does with a running sum."""
    for node in ast.walk(source):
        match node:
            case ast.Assign(value=ast.Constant() | ast.Call(func=ast.Name(id="sum" | "len" | "int" | "float"))) if variable in _targets(node):
                return True
    return False


def _loss_of(result: ast.expr) -> ast.expr:
    """Return the part of a step's result that is named loss, or else all."""
    if isinstance(result, ast.Dict):
        return next((x for key, x in zip(result.keys, result.values, strict=True) if getattr(key, "value", None) == "loss"), result)
    if isinstance(result, ast.Tuple):
        return next((x for x in result.elts if _name(x) == "loss"), result)
    return result
