"""Connects to a private coordinator of this user on a system that cannot tell it who is calling, such as macOS.

Such a coordinator writes a token to a file that only its user can read, and acts as an HTTP proxy for itself.
internal/transport/localuser/token.go describes the protocol.
"""

import hmac
import http.client
import ipaddress
import os
import secrets
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import grpc

_PROOF_TIMEOUT = 10  # seconds


def home() -> Path:
    """Return the directory in which lockstep keeps the files of this user."""
    return Path(os.getenv("LOCKSTEP_HOME") or os.path.expanduser("~/.lockstep"))


class PrivateChannels:
    """The channels to coordinators that need a token. A coordinator makes a new token at each start, which needs a new channel."""

    def __init__(self, options: Sequence[tuple[str, int]]) -> None:
        self._options = dict(options)
        self._by_token: dict[str, grpc.Channel] = {}

    def to(self, address: str) -> grpc.Channel | None:
        """Return the channel to the coordinator at host:port, or None if it needs no token that this user has."""
        host, _, port = address.rpartition(":")
        for ip in _loopback_addresses(host):
            try:
                token = (home() / "tokens" / f"{ip.replace(':', '_')}-{port}").read_text()
            except (OSError, UnicodeDecodeError):
                continue
            if token in self._by_token:
                return self._by_token[token]
            if _knows_token(ip, int(port), token):
                return self._by_token.setdefault(token, self._open(ip, port, token))
        return None

    def _open(self, ip: str, port: str, token: str) -> grpc.Channel:
        host = f"[{ip}]" if ":" in ip else ip
        proxy = {"grpc.enable_http_proxy": 1, "grpc.http_proxy": f"http://lockstep:{token}@{host}:{port}"}
        # The coordinator ignores the target. Its real address would not do, because no_proxy usually lists loopback.
        return grpc.insecure_channel(f"lockstep.invalid:{port}", list((self._options | proxy).items()))

    def close(self) -> None:
        for channel in self._by_token.values():
            channel.close()


def _loopback_addresses(host: str) -> list[str]:
    """Return the IP addresses of a host if it is this machine's loopback interface, and otherwise nothing."""
    if host == "localhost":
        return ["127.0.0.1", "::1"]
    try:
        ip = ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return []
    return [str(ip)] if ip.is_loopback else []


def _knows_token(ip: str, port: int, token: str) -> bool:
    """Report whether the server proves that the token is its own. Otherwise the token is from a node that was killed."""
    challenge = secrets.token_hex(16)
    try:
        with closing(http.client.HTTPConnection(ip, port, timeout=_PROOF_TIMEOUT)) as server:
            server.request("HEAD", "/", headers={"Lockstep-Challenge": challenge})
            proof = server.getresponse().getheader("Lockstep-Proof", "")
    except (OSError, http.client.HTTPException):
        return False
    return hmac.compare_digest(proof.encode(), hmac.new(token.encode(), challenge.encode(), "sha256").hexdigest().encode())
