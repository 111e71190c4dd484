"""Channels to the coordinators, with failover and deadlines."""

import math
import os
import ssl
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from pathlib import Path

import grpc
from google.protobuf.message import Message

from lockstep._errors import DeadlineExceeded, Unreachable, from_rpc
from lockstep._local_token import PrivateChannels
from lockstep._progress import say
from lockstep.v1 import jobs_pb2

StrPath = str | os.PathLike[str]

_RETRY_PAUSE = 0.1  # seconds
_OUTAGE_AFTER = 3  # seconds; most elections are shorter

# A broken connection gives UNAVAILABLE or, in the middle of a stream, one of the others.
_RETRIED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.UNKNOWN, grpc.StatusCode.CANCELLED)

_OPTIONS = (
    ("grpc.max_receive_message_length", 64 << 20),
    ("grpc.max_metadata_size", 4 << 20),  # an error lists all problems of a job
    ("grpc.absolute_max_metadata_size", 4 << 20),
    ("grpc.keepalive_time_ms", 10_000),  # detects a coordinator that hangs
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 600_000),  # also TCP_USER_TIMEOUT, which would end an upload behind a full buffer
    ("grpc.http2.bdp_probe", 0),  # on a slow link, the answers to these pings wait behind a download
    ("grpc.http2.lookahead_bytes", 4 << 20),  # the window, which then is fixed
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 500),
    ("grpc.min_reconnect_backoff_ms", 3_000),  # despite its name, the timeout for connecting
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),  # a proxy for web pages seldom reaches a cluster
)


class Deadline:
    """The time at which a call ends, with all its retries. A timeout of None never passes."""

    def __init__(self, timeout: float | None) -> None:
        self._timeout = timeout
        self._at = math.inf if timeout is None else time.monotonic() + timeout

    def remaining(self) -> float | None:
        """Return the seconds that are left, or raise DeadlineExceeded."""
        left = self._at - time.monotonic()
        if left <= 0:
            raise DeadlineExceeded(f"the call did not finish within its timeout of {self._timeout:g} s") from None
        return None if left == math.inf else left


class Endpoint:
    """Calls one coordinator. Methods are named like "Jobs/Get"; errors are those of gRPC."""

    def __init__(self, channel: grpc.Channel, deadline: Deadline) -> None:
        self._channel, self._deadline = channel, deadline

    def unary[M: Message](self, method: str, request: Message, response: type[M]) -> M:
        call = self._channel.unary_unary(f"/lockstep.v1.{method}", _serialize, response.FromString)
        return call(request, timeout=self._deadline.remaining())

    def send[M: Message](self, method: str, requests: Iterator[Message], response: type[M]) -> M:
        call = self._channel.stream_unary(f"/lockstep.v1.{method}", _serialize, response.FromString)
        return call(requests, timeout=self._deadline.remaining())

    def receive[M: Message](self, method: str, request: Message, response: type[M]) -> Iterator[M]:
        call = self._channel.unary_stream(f"/lockstep.v1.{method}", _serialize, response.FromString)
        stream = call(request, timeout=self._deadline.remaining())
        try:
            yield from stream
        finally:
            stream.cancel()


def _serialize(message: Message) -> bytes:
    return message.SerializeToString()


def credentials(ca: StrPath | None, cert: StrPath | None, key: StrPath | None) -> grpc.ChannelCredentials | None:
    """Read the files for mutual TLS. Without any, return None."""
    if not (ca or cert or key):
        return None
    if not (ca and cert and key):
        raise ValueError("mutual TLS needs tls_ca, tls_cert and tls_key; `lockstep certs` creates the files")
    pem = [Path(file).read_bytes() for file in (ca, key, cert)]
    try:  # gRPC would only fail to connect
        ssl.create_default_context(cafile=ca).load_cert_chain(cert, key)
    except ssl.SSLError as error:
        raise ValueError(f"{ca}, {cert} and {key} must be a CA certificate, a client certificate and its key, but they cannot be loaded: {error}") from None
    return grpc.ssl_channel_credentials(*pem)


class Connection:
    """Runs calls at the coordinator that answered last, and at the next ones if that fails."""

    def __init__(self, addresses: Sequence[str], tls: grpc.ChannelCredentials | None, timeout: float, patience: float, remedy: str) -> None:
        if not addresses or not all(a.rpartition(":")[2].isdigit() and ":" in a and "/" not in a for a in addresses):
            raise ValueError(f"expected the addresses of coordinators as host:port, got {addresses!r}")
        self.addresses = tuple(addresses)
        self.timeout = timeout
        self.certificates: Sequence[StrPath | None] = ()  # the files that tls was read from
        self.reconnect_timeout = patience  # replaces it in calls that submit or follow a job or a search
        self.waits_at_start = False  # whether a submission also waits for a cluster that has never answered
        self._reached = False  # whether the cluster has ever answered
        self._tls, self._patience, self._remedy = tls, patience, remedy
        self._channels = [grpc.secure_channel(a, tls, _OPTIONS) if tls else grpc.insecure_channel(a, _OPTIONS) for a in addresses]
        self._private = PrivateChannels(_OPTIONS)
        self._current = 0

    def close(self) -> None:
        for channel in self._channels:
            channel.close()
        self._private.close()

    def sibling(self) -> Connection:
        """Return a connection to the same cluster with channels of its own, which the caller must close."""
        other = Connection(self.addresses, self._tls, self.timeout, self._patience, self._remedy)
        other._current = self._current
        return other

    def switch_coordinator(self) -> None:
        """Send the following calls to the next coordinator."""
        self._current = (self._current + 1) % len(self._channels)

    def reach(self, deadline: Deadline) -> None:
        """Raise Unreachable if the cluster has never answered and does not answer now. Later failures are then outages, not wrong addresses."""
        if self._reached:
            return
        try:
            self.call("Jobs/Nodes", jobs_pb2.NodesRequest(), jobs_pb2.NodesResponse, deadline, submits=self.waits_at_start)
        except Unreachable as error:
            if self.waits_at_start:
                raise
            raise Unreachable(f"{error}\nif the cluster is only down for a while, set reconnect_timeout to wait for it") from None

    def call[M: Message](
        self, method: str, request: Message, response: type[M], deadline: Deadline | None = None, follows: str = "", *, submits: bool = False
    ) -> M:
        """Make a unary call that may be repeated."""

        def attempt(endpoint: Endpoint) -> Iterator[M]:
            yield endpoint.unary(method, request, response)

        (answer,) = self.retry(attempt, deadline or Deadline(self.timeout), follows, submits=submits)
        return answer

    def retry[T](
        self, attempt: Callable[[Endpoint], Iterator[T]], deadline: Deadline, follows: str = "", *, submits: bool = False
    ) -> Generator[T]:
        """Yield the items of attempts until one ends without an error.

        It gives up once every coordinator has failed, and nothing was yielded for the time of patience. With follows, the id
        of a job or a search, it waits for reconnect_timeout instead, and says so, unless the certificate is refused. So does
        a call that submits, which is one that uploads or queues a job.
        """
        purpose = "submit the job" if submits else follows and f"follow {follows}"
        failures: dict[str, str] = {}  # by address, since the last item
        failing_since, reported = 0.0, False
        while True:
            n = self._current
            try:
                private = None if self._tls else self._private.to(self.addresses[n])
                for item in attempt(Endpoint(private or self._channels[n], deadline)):
                    if reported:
                        say("lockstep: the cluster answers again")
                        reported = False
                    failures.clear()
                    self._reached = True
                    yield item
                return
            except grpc.RpcError as error:
                deadline.remaining()
                if error.code() not in _RETRIED:
                    raise from_rpc(error) from None
                if not failures:
                    failing_since = time.monotonic()
                failures[self.addresses[n]] = error.details() or error.code().name
            self._current = (n + 1) % len(self._channels)

            if failures.keys() == set(self.addresses):
                silence = time.monotonic() - failing_since
                if silence >= self._patience and (not purpose or _refuses_certificate(failures)):
                    raise Unreachable(self._explain(failures))
                if purpose and silence >= self.reconnect_timeout:
                    raise Unreachable(self._explain_loss(follows, failures))
                if purpose and silence >= _OUTAGE_AFTER and not reported:
                    say(f"lockstep: waiting for the cluster to return, to {purpose}: {failures[self.addresses[n]]}")
                    reported = True
            time.sleep(_RETRY_PAUSE)

    def _explain(self, failures: dict[str, str]) -> str:
        if any("quorum" in text for text in failures.values()):
            remedy = "start the coordinators that are down"
        elif self._remedy:
            remedy = self._remedy
        elif all("refused" in text for text in failures.values()):
            remedy = "is a cluster running there? `lockstep up` starts one on this machine"
        elif self._tls:
            remedy = "does the cluster use TLS, do the certificates belong to it, and are they valid for these addresses?"
        else:
            remedy = "are the addresses right? If the cluster uses TLS, give tls_ca, tls_cert and tls_key"
        return f"no coordinator answered for {self._patience:g} s; {remedy}{_lines(failures)}"

    def _explain_loss(self, followed: str, failures: dict[str, str]) -> str:
        silence = f"no coordinator answered for {self.reconnect_timeout:g} s (reconnect_timeout)"
        if not followed:
            return silence + _lines(failures)
        return f"stopped waiting for {followed}: {silence}; it is not cancelled, so repeat this call once the cluster is back{_lines(failures)}"


def _refuses_certificate(failures: dict[str, str]) -> bool:
    """Report whether a coordinator has sent a TLS alert. In TLS 1.3 that follows the handshake, and gRPC calls it a failure to unwrap."""
    return any("Unwrap failed" in text or "_ALERT_" in text for text in failures.values())


def _lines(failures: dict[str, str]) -> str:
    return "".join(f"\n  {address}: {text}" for address, text in failures.items())
