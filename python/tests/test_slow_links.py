"""The client does nothing that would end a transfer on a slow link, where answers wait behind its data."""

import socket
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from cluster import TIMEOUT
from test_streams import MODEL, serving

import lockstep
from lockstep.v1 import jobs_pb2

PREFACE_BYTES, HEADER_BYTES, PING, ACK = 24, 9, 6, 1  # of HTTP/2
KEEPALIVE = 10  # seconds of silence before a ping


def relay(source: socket.socket, sink: socket.socket) -> bytes:
    """Copy until the connection ends, and return what was copied."""
    copied = b""
    with suppress(OSError):
        while data := source.recv(1 << 16):
            copied += data
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
    return copied


def count_pings(sent: bytes) -> int:
    pings, at = 0, PREFACE_BYTES
    while at + HEADER_BYTES <= len(sent):
        pings += sent[at + 3] == PING and not sent[at + 4] & ACK
        at += HEADER_BYTES + int.from_bytes(sent[at : at + 3], "big")
    return pings


def user_timeout(port: int) -> int:
    """Return TCP_USER_TIMEOUT, in milliseconds, of this process's connection to a port."""
    for fd in Path("/proc/self/fd").iterdir():
        with suppress(OSError), socket.fromfd(int(fd.name), socket.AF_INET6, socket.SOCK_STREAM) as duplicate:
            if duplicate.getpeername()[1:2] == (port,):
                return duplicate.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
    raise AssertionError(f"no connection to port {port}")


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and TCP_USER_TIMEOUT")
def test_transfers_have_no_short_deadline() -> None:
    def download(*_: object) -> Iterator[jobs_pb2.DownloadResponse]:
        yield jobs_pb2.DownloadResponse(data=MODEL)

    with serving(Download=download) as direct, socket.create_server(("127.0.0.1", 0)) as proxy, ThreadPoolExecutor(3) as pool:
        proxy.settimeout(TIMEOUT)
        port, began = proxy.getsockname()[1], time.monotonic()
        far = socket.create_connection(("127.0.0.1", int(direct._connection.addresses[0].rpartition(":")[2])))
        with lockstep.Client(f"127.0.0.1:{port}", timeout=TIMEOUT, patience=TIMEOUT) as client:
            downloaded = pool.submit(lambda: client.job("a-1").download("model"))
            near, _ = proxy.accept()
            sent, received = pool.submit(relay, near, far), pool.submit(relay, far, near)
            downloaded.result()
            assert not 0 < user_timeout(port) < 60_000  # it would end an upload behind a full buffer
        with near, far:
            with suppress(OSError):  # the client may have hung up
                near.shutdown(socket.SHUT_RDWR)
            assert MODEL in received.result()
            assert count_pings(sent.result()) <= (time.monotonic() - began) // KEEPALIVE  # their answers would wait behind a download
