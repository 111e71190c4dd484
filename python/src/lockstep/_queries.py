"""Asks the program about itself and about a cluster, with the flags of a training."""

import json
import re
from collections.abc import Mapping
from typing import Any

from lockstep._client import Client
from lockstep._program import Child, as_flags

_CONNECTION = ("tls_ca", "tls_cert", "tls_key", "proxy", "config")


def address_flags(cluster: Client | str) -> list[str]:
    if not isinstance(cluster, Client | str):
        raise TypeError(f'cluster: expected "joined", host:port or a Client, got {type(cluster).__name__}')
    return list(as_flags(cluster._flags if isinstance(cluster, Client) else {"coordinators": cluster}))


def releases(cluster: Client | str | None, flags: Mapping[str, Any]) -> list[tuple[int, int]]:
    """Return the releases of the program and of the cluster's machines, as far as they are known."""
    versions = [_output(["version"]).removeprefix("lockstep ")]
    if cluster is not None and (nodes := _ask("nodes", cluster, flags)):
        workers = [worker for worker in nodes["workers"] or () if worker["alive"]]
        versions += [node.get("version", "") for node in (*nodes["coordinators"], *workers)]

    numbers = [re.match(r"v?(\d+)\.(\d+)", version) for version in versions]
    return [(int(number[1]), int(number[2])) for number in numbers if number]


def interrupted_job(name: str, cluster: Client | str, flags: Mapping[str, Any]) -> str | None:
    """Return the id of the last job with a name, if that has neither succeeded nor failed."""
    named = [job for job in _ask("jobs", cluster, flags) or () if job["name"] == name]
    return named[-1]["id"] if named and named[-1]["state"] not in ("succeeded", "failed") else None


def _ask(command: str, cluster: Client | str, flags: Mapping[str, Any]) -> Any:
    connection = as_flags({name: flags.get(name) for name in _CONNECTION})
    return json.loads(_output([command, "--json", *address_flags(cluster), *connection]) or "null")


def _output(args: list[str]) -> str:
    """Return nothing after an error, which the training itself reports better."""
    child = Child(args)
    try:
        output = b"".join(child.output())
        return output.decode() if child.wait() == 0 else ""
    finally:
        child.stop(kill=True)
