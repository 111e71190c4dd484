"""Print the public names of the client, one per line. `make record` keeps those of each release in released/.

The source is parsed instead of imported, because lockstep.torch needs PyTorch.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

SOURCE = Path(__file__).parents[1] / "src"


def names() -> list[str]:
    found = set()
    for package in ("lockstep", "lockstep.torch"):
        top = parse(package + ".__init__")
        for node in top + [inner for outer in top if isinstance(outer, ast.With) for inner in outer.body]:
            if isinstance(node, ast.ImportFrom) and node.module != package:
                exported = {alias.name for alias in node.names if not alias.asname}
                found.update(line for line in members(package, parse(node.module)) if line.split()[1] in exported)
            else:
                found.update(line for line in members(package, [node]) if "__all__" not in line)
    return sorted(found)


def parse(module: str) -> list[ast.stmt]:
    return ast.parse((SOURCE / (module.replace(".", "/") + ".py")).read_text(encoding="utf-8")).body


def members(owner: str, body: list[ast.stmt]) -> Iterator[str]:
    """Yield the variables, the functions with their parameters, and the classes with their bases and members."""
    for node in body:
        if isinstance(node, ast.Assign | ast.AnnAssign):
            yield from (f"{owner} {n.id}" for n in ast.walk(node) if isinstance(n, ast.Name) and assigns(n, n.id))
        elif isinstance(node, ast.FunctionDef) and public(node.name):
            path = f"{owner} {node.name}"
            yield path
            yield from (f"{path} {a.arg}= at {i}" for i, a in enumerate(node.args.args) if a.arg != "self")
            yield from (f"{path} {a.arg}=" for a in node.args.args + node.args.kwonlyargs if a.arg != "self")
        elif isinstance(node, ast.ClassDef):
            path = f"{owner} {node.name}"
            yield path
            yield from (f"{path} is {ast.unparse(base)}" for base in node.bases)
            yield from members(path, node.body)
            attributes = (n for n in ast.walk(node) if isinstance(n, ast.Attribute) and ast.unparse(n.value) == "self")
            yield from (f"{path} {n.attr}" for n in attributes if assigns(n, n.attr))


def assigns(node: ast.Name | ast.Attribute, name: str) -> bool:
    return isinstance(node.ctx, ast.Store) and public(name)


def public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")


if __name__ == "__main__":
    print("\n".join(names()))
