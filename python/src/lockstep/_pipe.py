"""Runs the program as a child, and reads its events. The Go package internal/userio/pipe defines them.

Texts are only shown. What happens depends on the names of events and the kinds of errors.
"""

import base64
import json
import os
import queue
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import IO, Any, Literal

from lockstep._connection import StrPath
from lockstep._errors import Error, InvalidJob, JobCancelled, JobFailed, Unreachable
from lockstep._program import find_program

Event = dict[str, Any]  # with one key
Ending = Literal["cancel", "fail", "leave", "loaded"]  # after leave, a job on a cluster goes on

_EXCEPTIONS: dict[str, type[Error]] = {"invalid": InvalidJob, "unreachable": Unreachable, "job_failed": JobFailed, "job_cancelled": JobCancelled}
_USAGE = 2  # the exit code of a program that does not know --pipe
_OLDEST_PROGRAM = (0, 12)  # the previous release
_PIPE_BYTES = 1 << 20  # Linux allows that many by default
_ABORT_TIMEOUT = 30  # seconds for a child to kill its workers and remove its files
_WAKE_EVERY = 0.5  # seconds; on Windows, Ctrl-C does not interrupt a wait


@dataclass
class Reply:
    """Collects the events of a command or a request. Its messages leave out folder, which holds temporary files."""

    folder: StrPath | None = None
    output: bytearray = field(default_factory=bytearray)
    log: list[str] = field(default_factory=list)
    warnings: dict[str, None] = field(default_factory=dict)  # an ordered set
    result: dict[str, Any] = field(default_factory=dict)
    error_kind: str | None = None
    error: str = ""

    def add(self, event: Event) -> None:
        match event:
            case {"output": data}:
                self.output += base64.b64decode(data)
            case {"log": text}:
                self.log.append(self._shorten(text))
            case {"warning": text}:
                self.warnings[self._shorten(text)] = None
            case {"progress": {"warnings": texts}}:
                self.warnings |= dict.fromkeys(texts)
            case {"result": result}:
                self.result = result
                self.warnings |= dict.fromkeys(result.get("warnings", []))
            case {"error": error} if not self.error_kind:
                self.error_kind = error["kind"]
                self.error = self._shorten(f"{error['message']}\n  {error.get('remedy', '')}".strip())

    def check(self) -> Reply:
        """Raise the error, if there is one."""
        if self.error_kind:
            raise _EXCEPTIONS.get(self.error_kind, Error)(self.error)
        return self

    def _shorten(self, text: str) -> str:
        return text.replace(f"{self.folder}{os.sep}", "") if self.folder else text


def call(args: Sequence[str], folder: StrPath | None = None, *, apart: bool = True) -> Reply:
    """Run a command that has no requests, and raise its error. apart is as for Child."""
    child = Child(args, apart=apart)
    try:
        return child.reply(folder).check()
    finally:
        child.kill()


class Child:
    """A process of the program. One that trains or answers requests stops when its input ends, so also if this process is killed.

    If apart, it is in a process group of its own: Ctrl-C in a terminal or a notebook reaches only Python, which decides what to stop.
    """

    def __init__(self, args: Sequence[str], *, apart: bool = True) -> None:
        group: dict[str, Any] = {"start_new_session": apart}
        if sys.platform == "win32":
            group = {"creationflags": subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW} if apart else {}
        self._program, pipe = find_program(), subprocess.PIPE
        self._process = subprocess.Popen([self._program, "--pipe", *args], stdin=pipe, stdout=pipe, stderr=pipe, **group)
        self._parent = os.getpid()

        self._events: queue.SimpleQueue[Event | None] = queue.SimpleQueue()
        self._frames: queue.SimpleQueue[tuple[list[bytes | memoryview], threading.Event] | None] = queue.SimpleQueue()
        self._stray: list[bytes] = []  # lines that are not events, as after a crash
        self._ended = threading.Event()  # all events are in the queue
        _start(self._write, self._process.stdin)
        _start(self._read, self._process.stdout, _start(self._read_stray, self._process.stderr))

    def _write(self, stream: IO[bytes]) -> None:
        """Ctrl-C does not reach this thread. So it cannot cut a batch short, whose rest the line cancel would pass for."""
        while frame := self._frames.get():
            parts, sent = frame
            with suppress(OSError):  # the child has ended, which its events tell
                stream.writelines(parts)
                stream.flush()
            sent.set()

        with suppress(OSError):
            stream.close()

    def _read_stray(self, stream: IO[bytes]) -> None:
        with stream:
            for line in stream:
                self._stray.append(line)

    def _read(self, stream: IO[bytes], stray_reader: threading.Thread) -> None:
        greeted = False
        with stream:
            for line in stream:
                try:
                    event = dict(json.loads(line))
                except (ValueError, TypeError):
                    self._stray.append(line)
                else:
                    greeted |= "hello" in event
                    if _is_too_old(event.get("hello", "")):
                        self._events.put({"error": {"kind": "other", "message": self._refusal(f"its version: {event['hello']}")}})
                        self._process.kill()
                    self._events.put(event)

        stray_reader.join()
        code, said = self._process.wait(), b"".join(self._stray).decode(errors="replace")
        if said:
            self._events.put({"log": said})
        if code != 0 or not greeted:
            message = f"{self._program} ended with code {code}\n{said}"
            if code == _USAGE and not greeted:
                message = self._refusal(f"its answer to the flag --pipe: {said}")
            self._events.put({"error": {"kind": "other", "message": message}})  # a Reply prefers the program's own
        self._events.put(None)
        self._ended.set()

    def _refusal(self, evidence: str) -> str:
        return (
            f"{self._program} is older than this package, which needs lockstep {'.'.join(map(str, _OLDEST_PROGRAM))} or newer; "
            f"upgrade it, or name a newer one in $LOCKSTEP_PROGRAM\n  {evidence}"
        )

    def usable(self) -> bool:
        """Report whether the child runs and belongs to this process, which may be a fork of its parent."""
        return self._parent == os.getpid() and self._process.poll() is None

    def widen_input(self) -> None:
        """Enlarge the pipe, so that bulk data need fewer switches between the processes."""
        if sys.platform == "linux":
            import fcntl

            assert self._process.stdin
            with suppress(OSError):
                fcntl.fcntl(self._process.stdin, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)

    def send(self, line: str, *payload: bytes | memoryview) -> None:
        sent = threading.Event()
        self._frames.put(([line.encode() + b"\n", *payload], sent))
        _wait(sent)

    def events(self, busy: Callable[[], bool] = lambda: False) -> Iterator[Event]:
        """Yield the next events until the child ends, and {} while there is none: at once if the caller is busy."""
        while not (self._ended.is_set() and self._events.empty()):
            try:
                if (event := self._events.get(block=not busy(), timeout=_WAKE_EVERY)) is None:
                    return
                yield event
            except queue.Empty:
                yield {}

    def reply(self, folder: StrPath | None) -> Reply:
        """Return the events up to the next result, or to the end."""
        reply = Reply(folder)
        for event in self.events():
            reply.add(event)
            if "result" in event:
                break
        return reply

    def stop(self, ending: Ending) -> None:
        """Let a training end in order, and wait for it. Ctrl-C during the wait aborts."""
        try:
            self.send(ending)
            _wait(self._ended)
        except KeyboardInterrupt:
            if sys.platform != "win32":  # after a kill, its workers would finish their step
                self._process.send_signal(signal.SIGINT)
                self._ended.wait(_ABORT_TIMEOUT)
            raise

    def kill(self) -> None:
        """End the child if it still runs, and free its threads."""
        if self._parent == os.getpid():
            self._frames.put(None)
            self._process.kill()
            self._process.wait()


def _is_too_old(version: str) -> bool:
    """Report whether the program's release is too old. A custom build without a release number is accepted."""
    release = re.match(r"v?(\d+)\.(\d+)", version)
    return release is not None and (0, 0) < (int(release[1]), int(release[2])) < _OLDEST_PROGRAM


def _start(function: Callable[..., None], *args: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=args, daemon=True)
    thread.start()
    return thread


def _wait(event: threading.Event) -> None:
    while not event.wait(_WAKE_EVERY):
        pass
