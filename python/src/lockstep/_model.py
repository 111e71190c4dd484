"""A model that stays loaded between predictions, in a process of `lockstep predict --repeat`."""

import json
import os
import shutil
import tempfile
import threading
import uuid
import weakref
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from lockstep._connection import StrPath
from lockstep._predict import F, apply, command, kept_columns
from lockstep._program import USAGE, Child


class Model:
    """A model on this machine, from lockstep.train or a file. Threads may share it, and it can be pickled.

    The first prediction starts a process that holds the model, and talks to it through pipes. That process ends with
    close, a with block, this object or Python.

    Args:
        path: a model file; or a pretrained model, as hf://owner/name or a folder.
    """

    def __init__(self, path: StrPath) -> None:
        self._path = os.fspath(path)
        if not self._path.startswith("hf://"):
            self._path = str(Path(path).resolve(strict=True))
        self.metrics: dict[str, float] = {}
        """From lockstep.train: the results, such as test_accuracy, as in Status.metrics."""
        self.weights_sha256 = ""
        """From lockstep.train: the hash that the command prints, which is that of the file."""
        self.notes = ""
        """From lockstep.train: what the command said about the job and its data, such as the types of the columns."""
        self._temporary = False  # the file ends with this object
        self._lock = threading.Lock()  # guards the following
        self._child: Child | None = None
        self._command: list[str] = []
        self._stop: Callable[[], object] = lambda: None

    def __repr__(self) -> str:
        return f"Model({self._path!r})"

    def __enter__(self) -> "Model":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[Any, ...]:
        results = {"metrics": self.metrics, "weights_sha256": self.weights_sha256, "notes": self.notes}
        return (_from_bytes, (Path(self._path).read_bytes(),), results) if self._temporary else (Model, (self._path,), results)

    def predict(
        self,
        records: F,
        *,
        top: int | str | None = None,
        keep: str | Sequence[str] | None = None,
        overrides: Mapping[str, Any] | None = None,
        **flags: Any,
    ) -> F:
        """Return the predictions for a DataFrame, as lockstep.predict does.

        The model is loaded again only if overrides or flags differ from those of the last call.
        """
        args, kept = command(self._path, "-", overrides, {**flags, "repeat": True}), kept_columns(keep)

        def run(file: Path) -> tuple[int, str, str]:
            request = json.dumps({"records": str(file), "top": "" if top is None else str(top), "keep": kept})
            with self._lock:
                return self._ask(args, request)

        return apply(run, self._path, records, overrides, kept)

    def _ask(self, args: list[str], request: str) -> tuple[int, str, str]:
        if self._child is None or self._command != args or not self._child.usable():
            self._stop()
            self._child, self._command = Child(args), args
            self._stop = weakref.finalize(self, self._child.stop, kill=True)
        child = self._child
        try:
            child.send(request)
            line = next(filter(None, child.output()), b"")
            if not line.endswith(b"\n"):
                return child.wait() or 1, "", "".join(child.stderr)
        except BaseException:  # after Ctrl-C, the reply would pass for that to the next request
            self._stop()
            raise
        reply = json.loads(line)
        if "error" in reply:
            return USAGE if reply.get("usage") else 1, "", reply["error"]
        loading = [child.stderr.pop(0) for _ in range(len(child.stderr))]
        return 0, reply["stdout"], "".join(loading) + reply["stderr"]

    def save(self, path: StrPath) -> Path:
        """Write the model to a file, which lockstep.Model and the commands read. It is replaced only once it is complete."""
        path = Path(path)
        if path.is_dir():
            raise IsADirectoryError(f"{path} is a directory; name a file, such as {path / 'model.safetensors'}")
        partial = path.with_name(f"{path.name}.{uuid.uuid4().hex[:8]}.part")
        try:
            shutil.copyfile(self._path, partial)
            with partial.open("r+b") as file:
                os.fsync(file.fileno())
            return partial.replace(path)
        finally:
            partial.unlink(missing_ok=True)

    def close(self) -> None:
        """End the process, which frees its memory. Another prediction starts a new one."""
        with self._lock:
            self._stop()


def temporary_model(write: Callable[[Path], object]) -> Model:
    """Return the model that write puts into a file, which is removed with the model."""
    folder = tempfile.mkdtemp(prefix="lockstep-model-")
    try:
        write(path := Path(folder, "model.safetensors"))
        model = Model(path)
    except BaseException:
        shutil.rmtree(folder, ignore_errors=True)
        raise
    model._temporary = True
    weakref.finalize(model, _remove, folder, os.getpid())
    return model


def _remove(folder: str, owner: int) -> None:
    if owner == os.getpid():  # and not a fork
        shutil.rmtree(folder, ignore_errors=True)


def _from_bytes(content: bytes) -> Model:
    """Pickles name this function."""
    return temporary_model(lambda path: path.write_bytes(content))
