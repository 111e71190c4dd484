"""Decides which cluster a client calls, and with which certificate, by the rules of the lockstep command."""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from lockstep._connection import StrPath
from lockstep._errors import Error
from lockstep._local_token import home

Files = tuple[StrPath | None, StrPath | None, StrPath | None]  # the CA certificate, the certificate and its key

_DEFAULT = "127.0.0.1:7400"


def resolve(coordinators: str | Sequence[str] | None, files: Files) -> tuple[Sequence[str], Files]:
    """Complete the parameters of a Client from the environment, and then from what `lockstep join` has stored."""
    if coordinators is None:
        coordinators = os.getenv("LOCKSTEP_COORDINATORS") or None
    if isinstance(coordinators, str):
        coordinators = [address.strip() for address in coordinators.split(",")]
    ca, cert, key = files
    files = ca or os.getenv("LOCKSTEP_TLS_CA"), cert or os.getenv("LOCKSTEP_TLS_CERT"), key or os.getenv("LOCKSTEP_TLS_KEY")
    folder = home() / "user"
    named = coordinators is not None and list(coordinators) == ["joined"]
    if named:
        coordinators = None
    try:
        joined = [] if (any(files) and not named) or not os.path.isdir(folder) else _coordinators_in(folder / "cluster.json")
    except Error:
        if coordinators is None:
            raise
        joined = []
    if named and not joined:
        raise Error("you have not joined a cluster: run `lockstep join` with a user's token, or give addresses")
    if joined and (coordinators is None or set(coordinators) & set(joined)):
        return coordinators or joined, files if any(files) else (folder / "ca.pem", folder / "cert.pem", folder / "cert-key.pem")
    return [_DEFAULT] if coordinators is None else coordinators, files


def remedy(addresses: Sequence[str], files: Files) -> str:
    """Return what to do if no coordinator answers, as far as `lockstep join` on this machine tells, or ""."""
    if files[1] == home() / "user" / "cert.pem":
        return "you have joined this cluster; if it has a new address, run `lockstep join NEW:PORT --as user`, which needs no token"
    with suppress(Error):
        worker = [] if any(files) else _coordinators_in(home() / "worker" / "identity" / "cluster.json")
        if worker and set(addresses) & {_DEFAULT, *worker}:
            return (
                "this machine has joined only as a worker, and the client needs a user's token: get one from an administrator "
                f"(`lockstep token create --user NAME`), and run `lockstep join {','.join(worker)} --token …`"
            )
    return ""


def _coordinators_in(file: Path) -> list[str]:
    try:
        if addresses := list(json.loads(file.read_bytes())["coordinators"]):
            return addresses
        raise ValueError("it lists no coordinators")
    except FileNotFoundError:
        return []
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise Error(f"cannot read {file}: {error}; run `lockstep leave`, and join again") from None
