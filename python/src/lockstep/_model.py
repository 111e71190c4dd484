"""A model that stays loaded between predictions, in a process of `lockstep predict --repeat`.

The pickle of a pretrained model holds its name instead of its weights. The same is true of a base model that is stored
separately.
"""

import json
import os
import shutil
import tempfile
import threading
import weakref
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any, Self, overload

from lockstep._connection import StrPath
from lockstep._errors import Error
from lockstep._frames import DataFrame
from lockstep._image_records import Images
from lockstep._metadata import base_files, input_columns, reads_images
from lockstep._outfile import check_output, replacing
from lockstep._pipe import Child, Reply, call
from lockstep._predict import apply, command, kept_columns
from lockstep._snapshot import Snapshot

# The columns that the list of mistakes has before those of the records.
_MISTAKE_COLUMNS = ("line", "file", "record", "output", "target", "predicted", "confidence", "difference")


class Model:
    """A model on this machine, from lockstep.train or a file. Threads may share it, and it can be pickled.

    The first prediction starts a process that holds the model, and talks to it through pipes. That process ends with
    close, a with block, this object or Python. The model and its pickles keep the weights that the file had when it was opened.

    Args:
        path: a model file; or a pretrained model, as hf://owner/name or a folder.
    """

    def __init__(self, path: StrPath) -> None:
        if os.fspath(path).startswith("hf://"):
            self._open(os.fspath(path), None)
        else:
            path = Path(path).resolve(strict=True)
            self._open(str(path), Snapshot(path) if path.is_file() else None)

    def _open(self, path: str, snapshot: Snapshot | None) -> None:
        self._path, self._snapshot = path, snapshot  # a pretrained model has no snapshot
        self.metrics: dict[str, float] = {}
        """From lockstep.train: the results, such as test_accuracy, as in Status.metrics. A score on new values has names such as new_values_accuracy."""
        self.weights_sha256 = ""
        """From lockstep.train: the hash that the command prints, which is that of the file."""
        self.notes = ""
        """From lockstep.train: what the command said about the job and its data, such as the types of the columns."""
        self._steps = 0  # from lockstep.train
        self._replaced = False  # another call took its job over
        self._lock = threading.Lock()  # guards the following
        self._child: Child | None = None
        self._command: list[str] = []
        self._stop: Callable[[], object] = lambda: None

    def __repr__(self) -> str:
        return f"Model({self._path!r})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[Any, ...]:
        results = {"metrics": self.metrics, "weights_sha256": self.weights_sha256, "notes": self.notes}
        return (_restore, (self._path, self._snapshot.content(), results)) if self._snapshot else (Model, (self._path,), results)

    def __setstate__(self, results: dict[str, Any]) -> None:
        """Complete a pickle that may hold only a path, as those of release 0.5 do."""
        vars(self).update(results)
        if self._snapshot and self.weights_sha256 and self._snapshot.sha256() != self.weights_sha256:
            raise Error(
                f"cannot unpickle the model, because its file {self._path} now contains a different model. Restore the original "
                f"file, whose weights_sha256 is {self.weights_sha256}"
            )

    @overload
    def predict[F: DataFrame](self, records: F, **options: Any) -> F: ...
    @overload
    def predict(self, records: Images, **options: Any) -> Any: ...
    def predict(
        self,
        records: Any,
        *,
        top: int | str | None = None,
        keep: str | Sequence[str] | None = None,
        overrides: Mapping[str, Any] | None = None,
        **flags: Any,
    ) -> Any:
        """Return the predictions for a DataFrame or for images, as lockstep.predict does.

        The model is loaded again only if overrides or flags differ from those of the last call.
        """
        args, kept = command(self._path, "-", overrides, {**flags, "repeat": True}), kept_columns(keep)

        def run(file: Path, columns: list[str]) -> Reply:
            request = json.dumps({"records": str(file), "top": "" if top is None else str(top), "keep": columns})
            with self._lock:
                return self._ask(args, request, file.parent).check()

        return apply(run, self._snapshot.metadata if self._snapshot else {}, records, overrides, kept)

    def errors(self, records: Any, n: int = 20, *, overrides: Mapping[str, Any] | None = None, **flags: Any) -> Any:
        """Return the n worst mistakes on records that include their targets, as `lockstep eval --errors` lists them.

        The result is a DataFrame with the worst mistake first. It has the index of the records, the columns target and
        predicted, the confidence of a classifier or the difference of a regression, and the inputs of the model.

        Args:
            records: a DataFrame or, for a classifier of images or texts, a folder with one subfolder for each class.
            n: the number of mistakes to return for each target.
            overrides: replaces fields of the model's job, as in predict.
            flags: those of the command, such as threshold="auto".
        """
        if n < 1:
            raise ValueError(f"n: expected the number of mistakes to return, at least 1, got {n}")

        def run(file: Path, _: list[str]) -> Reply:
            with self._readable() as path:
                return call(command(path, file, overrides, {**flags, "errors": n}, verb="eval"), file.parent, apart=False)

        metadata = self._snapshot.metadata if self._snapshot else {}
        inputs = [] if reads_images(metadata) else [name for name in input_columns(metadata) if name not in _MISTAKE_COLUMNS]
        return apply(run, metadata, records, overrides, inputs)

    def _readable(self) -> AbstractContextManager[StrPath]:
        return self._snapshot.readable() if self._snapshot else nullcontext(self._path)

    def _ask(self, args: list[str], request: str, folder: Path) -> Reply:
        try:
            if self._child and self._command == args and self._child.usable():
                self._child.send(request)
                return self._child.reply(folder)
            self._stop()
            with self._readable() as path:
                self._child, self._command = Child([*args[:-1], str(path)]), args
                self._stop = weakref.finalize(self, self._child.kill)
                self._child.send(request)
                return self._child.reply(folder)  # by then it has read the file
        except BaseException:  # after Ctrl-C, the reply would pass for that to the next request
            self._stop()
            raise

    def save(self, path: StrPath) -> Path:
        """Write the model to a file, which lockstep.Model and the commands read. It is replaced only once it is complete."""
        path = Path(path)
        check_output(path, base=base_files(self._snapshot.metadata) if self._snapshot else ())
        if not self._snapshot:
            raise Error(f"{self._path} is not a model file, so there is nothing to save")
        with replacing(path) as partial, partial.open("wb") as file:
            file.writelines(self._snapshot.chunks())
            file.flush()
            os.fsync(file.fileno())
        return path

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
    weakref.finalize(model, _remove, folder, os.getpid())
    return model


def _remove(folder: str, owner: int) -> None:
    if owner == os.getpid():  # and not a fork
        shutil.rmtree(folder, ignore_errors=True)


def _restore(path: str, content: bytes, results: dict[str, Any]) -> Model:
    """Pickles name this function."""
    model = Model.__new__(Model)
    model._open(path, Snapshot(Path(path), content))
    vars(model).update(results)
    return model


def _from_bytes(content: bytes) -> Model:
    """Pickles of release 0.5 name this function."""
    return temporary_model(lambda path: path.write_bytes(content))
