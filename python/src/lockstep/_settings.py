"""Decides which cluster a client calls, and with which certificate, by the rules of the lockstep command."""

import json
import os
from collections.abc import Sequence
from pathlib import Path

from lockstep._connection import StrPath
from lockstep._errors import Error

Files = tuple[StrPath | None, StrPath | None, StrPath | None]  # the CA certificate, the certificate and its key


def resolve(coordinators: str | Sequence[str] | None, files: Files) -> tuple[Sequence[str], Files]:
    """Complete the parameters of a Client from the environment, and then from what `lockstep join` has stored."""
    if coordinators is None:
        coordinators = os.getenv("LOCKSTEP_COORDINATORS") or None
    if isinstance(coordinators, str):
        coordinators = [address.strip() for address in coordinators.split(",")]
    ca, cert, key = files
    files = ca or os.getenv("LOCKSTEP_TLS_CA"), cert or os.getenv("LOCKSTEP_TLS_CERT"), key or os.getenv("LOCKSTEP_TLS_KEY")
    folder = Path(os.getenv("LOCKSTEP_HOME") or os.path.expanduser("~/.lockstep"), "user")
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
    return ["127.0.0.1:7400"] if coordinators is None else coordinators, files


def _coordinators_in(file: Path) -> list[str]:
    try:
        if addresses := list(json.loads(file.read_bytes())["coordinators"]):
            return addresses
        raise ValueError("it names no coordinators")
    except FileNotFoundError:
        return []
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise Error(f"cannot read {file}: {error}; run `lockstep leave`, and join again") from None
