"""Finds the lockstep program, and runs it as a child that ends with this process."""

import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from typing import IO, Any

from lockstep._errors import Error, InvalidJob, Unreachable

USAGE = 2  # the exit code of the program for bad input

_FILE = "lockstep.exe" if sys.platform == "win32" else "lockstep"
_WARNING = re.compile(r"^(?:lockstep: note|(?:lockstep: )?warning): (.*(?:\n[ \t].*)*)", re.MULTILINE)  # with its indented lines
_NEW_FLAG = re.compile(r"unknown flag: --(attached|repeat|epoch-file|optimizer-file)\b")
_NOTICE = re.compile(
    r"lockstep: (waiting for the cluster|the cluster answers again|attached to|could not cancel|starting from the"
    r"|the job may use|warning: the loader gives other batches|.*precision.* makes the job)\b"
)
_PIPE_BYTES = 1 << 20  # Linux allows that many by default
_ABORT_TIMEOUT = 30  # seconds for a child to kill its workers and remove its files
_WAKE_EVERY = 0.5  # seconds; on Windows, Ctrl-C does not interrupt a wait


def find_program() -> str:
    """Return the path of $LOCKSTEP_PROGRAM, else of the program that came with this package, else of the one on the PATH."""
    named = os.getenv("LOCKSTEP_PROGRAM")
    for name in [named] if named else [*_installed(), "lockstep"]:
        if found := shutil.which(name):
            return found
    raise Error(
        f"this call needs the program {named or 'lockstep'} on this machine; run `go install ./cmd/lockstep` in a clone of "
        "https://github.com/lockstep-ml/lockstep and put it on the PATH, or name its path in $LOCKSTEP_PROGRAM"
    )


def _installed() -> Iterator[str]:
    """Yield where an installer may have put the program of the wheel."""
    packages = Path(__file__).parents[1]
    for distribution in metadata.distributions(name="lockstep", path=[str(packages)]):
        yield from (os.path.normpath(packages / file) for file in distribution.files or () if file.name == _FILE)
    yield str(packages / "bin" / _FILE)  # pip install --target records another path


def package_version() -> str:
    """Return the version under which this package was installed."""
    try:
        return metadata.version("lockstep")
    except metadata.PackageNotFoundError:  # the source, on the path of Python
        return "0+unknown"


def as_flags(flags: Mapping[str, Any]) -> Iterator[str]:
    """Yield keywords as flags of the program. A list repeats its flag."""
    for name, value in flags.items():
        flag = f"--{name.replace('_', '-')}"
        if value is True:
            yield flag
        elif isinstance(value, list | tuple):
            yield from (f"{flag}={item}" for item in value)
        elif value is not None and value is not False:
            yield f"{flag}={value}"


def warnings_in(stderr: str) -> list[str]:
    return _WARNING.findall(stderr)


def failure(code: int, message: str) -> Error:
    """Return the exception for an exit code."""
    if flag := _NEW_FLAG.search(message):
        release = {"epoch-file": "0.7", "optimizer-file": "0.8"}.get(flag[1], "0.5")
        return Error(f"{find_program()} is older than this package, which needs lockstep {release} or newer; upgrade it")
    message = re.sub(r"(?<!`)--set [\w.]+=VALUE", r"`\g<0>`", message)  # as programs up to 0.7 write it
    if code != USAGE and "no coordinator answers: " in message:
        return Unreachable(message.strip().replace("--reconnect-timeout", "reconnect_timeout"))
    return (InvalidJob if code == USAGE else Error)(message.strip() or f"the program lockstep ended with code {code}")


class Child:
    """A process of the program that stops when its standard input ends, so also if this process is killed.

    It is in a process group of its own: Ctrl-C in a terminal or a notebook reaches only Python, which decides what to stop.
    """

    def __init__(self, args: Sequence[str]) -> None:
        apart: dict[str, Any] = {"start_new_session": True}
        if sys.platform == "win32":
            apart = {"creationflags": subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW}
        pipe = subprocess.PIPE
        env = os.environ | {"LOCKSTEP_CALLER": "python"}  # the program then leaves the spelling of settings to this package
        self._process = subprocess.Popen([find_program(), *args], stdin=pipe, stdout=pipe, stderr=pipe, env=env, **apart)
        self._parent = os.getpid()
        self._output: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self.stderr: list[str] = []
        """The lines of standard error so far."""
        self._noticed = 0  # lines of stderr that notices has read
        self._in_notice = False  # the last of them belongs to a notice
        self._readers = [
            threading.Thread(target=read, args=[stream], daemon=True)
            for read, stream in ((self._read_output, self._process.stdout), (self._read_errors, self._process.stderr))
        ]
        for reader in self._readers:
            reader.start()

    def _read_output(self, stream: IO[bytes]) -> None:
        with stream:
            for line in stream:
                self._output.put(line)
        self._output.put(None)

    def _read_errors(self, stream: IO[bytes]) -> None:
        with stream:
            for line in stream:
                self.stderr.append(line.decode(errors="replace"))

    def notices(self) -> list[str]:
        """Return the new lines of standard error that the user must see at once."""
        lines = self.stderr[self._noticed :]
        self._noticed += len(lines)

        found = []
        for line in lines:
            self._in_notice = bool(_NOTICE.match(line)) or (self._in_notice and line.startswith(" "))
            if self._in_notice:
                found.append(line.rstrip())
        return found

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
        assert self._process.stdin
        with suppress(OSError):  # the child has ended, which output tells
            self._process.stdin.writelines([line.encode() + b"\n", *payload])
            self._process.stdin.flush()

    def output(self, busy: Callable[[], bool] = lambda: False) -> Iterator[bytes]:
        """Yield the next lines of standard output until it ends, and b"" while there is none: at once if the caller is busy."""
        while True:
            try:
                if (line := self._output.get(block=not busy(), timeout=_WAKE_EVERY)) is None:
                    return
                yield line
            except queue.Empty:
                yield b""

    def stop(self, *, kill: bool = False) -> None:
        """Let the child finish in order, or kill it, and wait for it. Ctrl-C during the wait aborts it."""
        if self._parent != os.getpid():
            return
        assert self._process.stdin
        try:
            with suppress(OSError):
                self._process.stdin.close()
            if not kill:
                if sys.platform != "win32":  # a fork of this process may hold the pipe open
                    self._process.terminate()
                self.wait()
        except KeyboardInterrupt:
            if sys.platform != "win32":  # after a kill, its workers would finish their step
                self._process.send_signal(signal.SIGINT)
                with suppress(subprocess.TimeoutExpired):
                    self._process.wait(_ABORT_TIMEOUT)
            raise
        finally:
            self._process.kill()
            self._process.wait()

    def wait(self) -> int:
        """Return the exit code, once stderr is complete."""
        for reader in self._readers:
            while reader.is_alive():
                reader.join(_WAKE_EVERY)
        return self._process.wait()
