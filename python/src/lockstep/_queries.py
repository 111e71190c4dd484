"""Asks the program about a cluster, with the flags of a training."""

import json
import os
from collections.abc import Mapping
from typing import Any

from lockstep._client import Client
from lockstep._errors import Error
from lockstep._pipe import call
from lockstep._program import as_flags

_CONNECTION = ("tls_ca", "tls_cert", "tls_key", "proxy", "config")


def launched_cluster() -> str | None:
    """Return the address of the temporary cluster if `lockstep run` has started this script, and otherwise None."""
    return os.getenv("LOCKSTEP_COORDINATORS") if os.getenv("LOCKSTEP_RUN") else None


def address_flags(cluster: Client | str) -> list[str]:
    if not isinstance(cluster, Client | str):
        raise TypeError(f'cluster: expected "joined", host:port or a Client, got {type(cluster).__name__}')
    return list(as_flags(cluster._flags if isinstance(cluster, Client) else {"coordinators": cluster}))


def interrupted_job(name: str, cluster: Client | str, flags: Mapping[str, Any]) -> str | None:
    """Return the id of the last job with a name, if that has neither succeeded nor failed."""
    named = [job for job in _ask(["jobs", "--json"], cluster, flags) if job["name"] == name]
    return named[-1]["id"] if named and named[-1]["state"] not in ("succeeded", "failed") else None


def fit_jobs(name: str, cluster: Client | str, flags: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the answer of `lockstep fit-jobs`: the last jobs with a name, newest first."""
    return list(_ask(["fit-jobs", name], cluster, flags))


def fit_info(name: str, flags: Mapping[str, Any]) -> dict[str, Any]:
    """Return the answer of `lockstep fit-info`."""
    return dict(json.loads(call(["fit-info", *as_flags({"checkpoint_dir": flags.get("checkpoint_dir")}), name]).output))


def _ask(command: list[str], cluster: Client | str, flags: Mapping[str, Any]) -> Any:
    connection = as_flags({flag: flags.get(flag) for flag in _CONNECTION})
    try:
        return json.loads(call([*command, *address_flags(cluster), *connection]).output) or []
    except Error:  # the training itself reports it better
        return []
