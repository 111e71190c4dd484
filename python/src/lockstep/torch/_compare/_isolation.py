"""Runs a trial with made-up values in a forked process, so that the script's variables, logs and files never get them."""

import builtins
import io
import json
import os
import selectors
import signal
import stat
import sys
import warnings
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from typing import Any

import torch

from lockstep._errors import InvalidJob

_ATTEMPTS = 3  # of a trial whose process crashes, which a thread of some library can cause by chance
_MAX_UNSHARED = 1 << 20  # elements of a tensor. A larger one is taken for data or weights, which a trial only reads
_CHANGING = ("os.remove", "os.rename", "os.rmdir", "os.mkdir", "os.truncate", "os.link", "os.symlink", "os.system")  # audit events


class Unknown(Exception):
    """A trial has no result, perhaps only because of its isolation. The caller warns."""


class Crashed(Unknown):
    """The process of a trial has ended without an answer in every attempt."""


class Refusal(Exception):
    """A trial raises it so that isolated raises InvalidJob with the same message."""


def isolated[T](trial: Callable[[], T], seconds: float) -> T:
    """Return the result of a trial, which travels as JSON, or raise Unknown."""
    if not hasattr(os, "fork"):
        raise Unknown("this operating system does not support fork")

    for _ in range(_ATTEMPTS):
        try:
            answer = _attempt(trial, seconds)
        except OSError as error:  # as at the limit of processes, of memory or of open files
            raise Unknown(f"it cannot start a process: {error}") from error
        if answer:
            break
    else:
        raise Crashed("the forked process has crashed")

    kind, text = json.loads(answer)
    if kind == "refusal":
        raise InvalidJob(text)
    if kind == "failure":
        raise Unknown(text)
    return text


def unshare(objects: Iterable[Any]) -> None:
    """Give the forked process its own copies of the tensors among some objects that are in shared memory.

    PyTorch moves a tensor there when it pickles it for the workers of a DataLoader, as it does if the collate_fn is a method of the module.
    """
    for x in objects:
        if issubclass(type(x), torch.Tensor) and x.layout == torch.strided and x.numel() <= _MAX_UNSHARED and x.is_shared():
            x.data = x.data.clone()


def _attempt(trial: Callable[[], object], seconds: float) -> bytes:
    """Run a trial in a new process. Return its answer, which is empty after a crash."""
    reader, writer = os.pipe()
    with ExitStack() as cleanup:
        cleanup.callback(os.close, reader)
        try:
            child = _fork(trial, writer)
        finally:
            os.close(writer)
        cleanup.callback(_kill, child)

        selector = cleanup.enter_context(selectors.DefaultSelector())  # select.select fails for descriptors from 1,024 on
        selector.register(reader, selectors.EVENT_READ)
        if not selector.select(seconds):
            raise Unknown("the forked process hangs, probably waiting for another thread")
        return os.read(reader, 1 << 16)


def _fork(trial: Callable[[], object], pipe: int) -> int:
    """Start a process that writes the answer of a trial to a pipe, and return its id."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of threads
        child = os.fork()
    if not child:
        try:
            os.write(pipe, json.dumps(_answer(trial, pipe)).encode())
        finally:
            os._exit(0)
    return child


def _kill(child: int) -> None:
    with suppress(OSError):  # the script may ignore SIGCHLD
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)


def _answer(trial: Callable[[], object], pipe: int) -> tuple[str, object]:
    try:
        _cut_off(pipe)
        return "result", trial()
    except Refusal as refusal:
        return "refusal", str(refusal)
    except (Exception, SystemExit) as error:  # noqa: BLE001 - from the user's code
        return "failure", f"the step fails in the test process, which has no access to files or the network: {error!r}"[:500]


def _cut_off(kept: int) -> None:
    """Lead all open files except one to nowhere, and let the process open, create and delete none."""
    import resource  # Windows lacks it

    nowhere = os.open(os.devnull, os.O_RDWR)
    for descriptor in {*map(int, os.listdir("/dev/fd"))} - {kept, nowhere}:
        # The descriptors of epoll and eventfd have no file type, and carry none of the script's data. They stay, because
        # gRPC starts its threads again in a forked process, and those abort it if their descriptors are replaced.
        with suppress(OSError):  # the list includes the descriptor with which it was read
            if stat.S_IFMT(os.fstat(descriptor).st_mode):
                os.dup2(nowhere, descriptor)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, 0))

    def discarding(file: object, mode: str = "r", *_: Any, **__: Any) -> Any:
        if "r" in mode:
            raise PermissionError(file)
        return io.BytesIO() if "b" in mode else io.StringIO()

    def refuse(event: str, _: object) -> None:
        if event in _CHANGING:
            raise PermissionError(event)

    vars(builtins)["open"] = vars(io)["open"] = discarding
    sys.addaudithook(refuse)
    sys.breakpointhook = lambda *_, **__: None
    torch.set_num_threads(1)  # the threads of the parent are gone
