"""Decides from the source of a step whether a Python value can reach its loss.

This is a taint analysis by names. A variable is "name", and an attribute of any object is ".name". A statement that reads a
tainted name, or runs under a tainted condition, taints what it writes. Raising an error and logging write nothing. Other
functions see tainted attributes and outer variables, and must not return them. In doubt, as without source, the value counts.
"""

import ast
import linecache
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from types import CodeType

from lockstep.torch._capture._lines import INSTALLED, Call

_Function = ast.FunctionDef | ast.Lambda

_LOGGING = re.compile(r"p?print|log|log_dict|log_metrics?|debug|info|warn|warning|error|add_scalars?|set_postfix|set_description")
_REPORTING = re.compile(rf"{_LOGGING.pattern}|append|extend|write|save|exit|breakpoint|set_trace")
_IN_PLACE = re.compile(r"\.(\w*[^_]_|append|extend)")  # methods that change a tensor or a list
_MAX_CALLERS = 4  # of a helper that is followed
_COMPREHENSIONS = {"<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>"}  # they belong to the statement of their caller


class Source:
    """The functions that a step may call: entry, unless that is None, and those of some files.

    attributes are those that PyTorch's own code reads, which is not searched. running has further functions that are called.
    """

    def __init__(self, files: Iterable[str], entry: CodeType | None, attributes: Iterable[str], running: Iterable[CodeType] = ()) -> None:
        self._attributes = {f".{name}" for name in attributes}
        self._files, self._entry, self._codes = set(files), entry, list(running)
        self._running = {"forward", "__call__"}  # the names of functions that are known to run
        self._parsed: dict[str, list[_Function]] = {}

    def read(self) -> None:
        """Bring the files into the cache of linecache."""
        for file in self._files:
            linecache.getlines(file)

    def value_reaches_loss(self, stack: Sequence[Call], *, trusts_calls: bool = False) -> bool:
        """Follow a value that arises in the first of some calls. Each of the others has called the one before it.

        With trusts_calls, a call whose result is not used counts as logging, unless its name shows that it works in place.
        If the script defines the called function, its body is followed too.
        """
        tainted, shared = True, set[str]()
        for code, line in stack:
            if code.co_name in _COMPREHENSIONS:
                continue
            if (function := self.definition(code)) is None:
                return True

            flow = _Flow(function, shared, line, tainted, code is self._entry, self._helpers if trusts_calls else None)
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
        helpers = self._helpers if trusts_calls else None
        called, more = self._called(entry), set(names)
        for function in called:
            flow = _Flow(function, names, 0, False, function is entry, helpers)
            more |= flow.shared
            if not flow.returned:
                continue
            if not trusts_calls or function is entry or flow.changes_arguments or not _has_caller(function, called):
                return True

            # As with the average of a meter, the callers decide what becomes of the result. A method may also be a property.
            name = _name_in_calls(function)
            more |= {name, f"{name}()"}
        return more != names and self.names_reach_loss(more, trusts_calls=trusts_calls)

    def constant_keys(self, names: Collection[str]) -> set[object]:
        """Return the keys that the running functions look up in a dict with some names, or none if they also use it in another way."""
        keys, uses = dict[ast.AST, object](), set[ast.AST]()
        for node in (node for function in self._called(None) for node in ast.walk(function)):
            match node:
                case (
                    ast.Subscript(value=owner, slice=ast.Constant(value=key))
                    | ast.Call(func=ast.Attribute(value=owner, attr="get"), args=[ast.Constant(value=key), *_])
                ):
                    keys[owner] = key
                    uses.update([node] if isinstance(owner, ast.Subscript) and _name(owner) in names else [])  # a nested dict
                case ast.Name() | ast.Attribute() if _name(node) in names:
                    uses.add(node)
        return {keys[use] for use in uses} if uses <= keys.keys() else set()

    def used_by(self, codes: Iterable[CodeType], shared: Collection[CodeType]) -> set[str]:
        """Return the names that some further functions read outside of logging calls. Those of shared count only if they do not run."""
        called, names = self._called(None), set[str]()
        for code in codes:
            for function in self._definitions(code):
                if code not in shared or function not in called:
                    names.update(_used(function))
        return names - {""}

    def _called(self, entry: _Function | None) -> list[_Function]:
        """Return entry, the functions that are known to run, and those that any of them names."""
        functions = [function for file in self._files for function in self._functions(file)]
        named, called = set(self._running), list[_Function]()
        known = {entry, *(function for code in self._codes for function in self._definitions(code))}
        while new := [f for f in functions if f not in called and (f in known or getattr(f, "name", None) in named)]:
            called += new
            named |= {_name(node).lstrip(".") for function in new for node in ast.walk(function)}
        return called

    def _helpers(self, call: ast.Call) -> list[ast.FunctionDef]:
        """Return the script's functions that a call may run. `model.train()` does not lead to a plain function named train."""
        name = _name(call.func)
        if _LOGGING.fullmatch(name.lstrip(".")):
            return []

        own = [x for file in self._files if not file.startswith(INSTALLED) for x in self._functions(file) if isinstance(x, ast.FunctionDef)]
        return [x for x in own if name == _name_in_calls(x)]

    def _functions(self, file: str) -> list[_Function]:
        if file not in self._parsed:
            self._parsed[file] = []
            with suppress(SyntaxError, ValueError):
                tree = ast.parse("".join(linecache.getlines(file)))
                self._parsed[file] = [node for node in ast.walk(tree) if isinstance(node, _Function)]
        return self._parsed[file]

    def definition(self, code: CodeType) -> _Function | None:
        return next(self._definitions(code), None)

    def _definitions(self, code: CodeType) -> Iterator[_Function]:
        """Several lambdas may share a line."""
        for function in self._functions(code.co_filename):
            first = min(node.lineno for node in (function, *getattr(function, "decorator_list", ())))
            if (getattr(function, "name", "<lambda>"), first) == (code.co_name, code.co_firstlineno):
                yield function


class _Flow:
    """Follows the taint through one function, which runs at line. With seeded, that line has a tainted value.

    The entry of a step may return metrics beside its loss. If there are helpers, calls are trusted, and those functions are followed.
    The flow of a helper has callers. It is controlled if a tainted condition decides that it runs, and otherwise its arguments are tainted.
    """

    def __init__(
        self,
        function: _Function,
        shared: set[str],
        line: int,
        seeded: bool,
        is_entry: bool,
        helpers: Callable[[ast.Call], list[ast.FunctionDef]] | None,
        callers: Sequence[_Function] = (),
        is_controlled: bool = False,
    ) -> None:
        self._line, self._seeded, self._is_entry = line, seeded, is_entry
        self._helpers, self._trusts_calls, self._running = helpers, helpers is not None, [*callers, function]
        nodes = list(ast.walk(function))
        self._parameters = {node.arg for node in nodes if isinstance(node, ast.arg)}
        outer = {name for node in nodes if isinstance(node, ast.Global | ast.Nonlocal) for name in node.names}
        assigned = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
        local = (self._parameters | assigned) - outer
        self._aliases = [(_name(target), _name(node.value)) for node in nodes if isinstance(node, ast.Assign) for target in node.targets]

        self._tainted = (shared - local) | (self._parameters - {"self"} if callers else set())
        self.changes_arguments = False
        self.returned = False
        """The caller gets a tainted value, or one of its arguments has changed."""
        if isinstance(function, ast.Lambda):
            self.returned = self._reads(function.body)
        else:
            self._run(function.body, is_controlled)
        closures = [node for node in nodes[1:] if isinstance(node, _Function) and node.lineno < line and not self._spans(node)]
        self.returned |= any(not self._tainted.isdisjoint(_free_variables(closure) & local) for closure in closures)
        self.shared = shared | (self._tainted - local)
        """The tainted names that outlast the call."""

    def _spans(self, node: ast.expr | ast.stmt) -> bool:
        return node.lineno <= self._line <= (node.end_lineno or node.lineno)

    def _reads(self, node: ast.expr | ast.stmt) -> bool:
        methods = {call.func for call in ast.walk(node) if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute)}
        names = {_name(part) for part in ast.walk(node) if part not in methods} | {f"{_name(method)}()" for method in methods}
        return (self._seeded and self._spans(node)) or not self._tainted.isdisjoint(names)

    def _run(self, statements: Iterable[ast.stmt], conditional: bool) -> None:
        for statement in statements:
            self._statement(statement, conditional or (self.returned and len(self._running) > 1))  # a helper may have returned early

    def _statement(self, node: ast.stmt, conditional: bool) -> None:
        if isinstance(node, ast.Expr | ast.Assign | ast.AnnAssign | ast.AugAssign) and (conditional or self._reads(node)):
            self._follow_helpers(node, conditional)

        match node:
            case ast.Assert() | ast.Raise() | ast.Pass() | ast.Import() | ast.ImportFrom() | ast.Global() | ast.Nonlocal():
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

    def _follow_helpers(self, node: ast.stmt, conditional: bool) -> None:
        """Taint what the script's functions may write if a statement calls them under a tainted condition, or with a tainted value."""
        if not self._helpers or len(self._running) > _MAX_CALLERS:
            return

        for call in (x for x in ast.walk(node) if isinstance(x, ast.Call)):
            arguments = [*call.args, *(x.value for x in call.keywords)]
            for helper in self._helpers(call) if conditional or any(map(self._reads, arguments)) else ():
                if helper not in self._running:
                    flow = _Flow(helper, set(), 0, False, False, self._helpers, self._running, conditional)
                    self._tainted.update(flow.shared, filter(None, map(_name, arguments)) if flow.changes_arguments else ())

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
        if not isinstance(node, ast.Assign | ast.AnnAssign | ast.AugAssign | ast.Expr | ast.Delete):
            self.returned = True  # such as break
            return

        changed = {_name(part) for part in ast.walk(node) if isinstance(part, ast.Subscript) and not isinstance(part.ctx, ast.Load)}
        if isinstance(node, ast.AugAssign):
            changed.add(_name(node.target))
        if isinstance(node, ast.Expr):
            changed.update(_changed_by(node.value))
        changed.update([original for alias, original in self._aliases if original and alias in changed])

        self.changes_arguments |= not changed.isdisjoint(self._parameters)
        self.returned |= "" in changed or self.changes_arguments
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
        case ast.Call(func=ast.Name(id="getattr"), args=[_, ast.Constant(value=str(name)), *_]):
            return f".{name}"
    return ""


def _used(node: ast.AST) -> Iterator[str]:
    """Yield the names whose values a node reads, except in the arguments of a logging call."""
    parts = list(ast.iter_child_nodes(node))
    match node:
        case ast.Expr(value=ast.Call(func=function)) if _LOGGING.fullmatch(_name(function).lstrip(".")):
            return
        case ast.Call(func=ast.Attribute(value=owner)):
            parts[0] = owner  # a method is not a variable
        case ast.Name(ctx=ast.Load()) | ast.Attribute(ctx=ast.Load()):
            yield _name(node)

    yield _name(node) if isinstance(node, ast.Call) else ""  # getattr
    for part in parts:
        yield from _used(part)


def _targets(node: ast.AST) -> Iterator[str]:
    return filter(None, (_name(part) for part in ast.walk(node) if isinstance(getattr(part, "ctx", None), ast.Store)))


def _name_in_calls(function: _Function) -> str:
    """Return "name" for a plain function, and ".name" for a method."""
    is_method = [arg.arg for arg in function.args.args[:1]] == ["self"]
    return "." * is_method + getattr(function, "name", "<lambda>")


def _has_caller(function: _Function, others: Iterable[_Function]) -> bool:
    """Report whether some other functions call one by its name. Python and PyTorch call the special methods themselves."""
    if not isinstance(function, ast.FunctionDef) or function.name == "forward" or function.name.startswith("__"):
        return False
    nodes = (node for other in others if getattr(other, "name", "") != function.name for node in ast.walk(other))
    return _name_in_calls(function) in map(_name, nodes)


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
