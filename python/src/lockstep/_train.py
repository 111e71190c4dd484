"""Trains a model with `lockstep train`, or on a cluster with `lockstep submit`. Both derive the same job from a table."""

import json
import math
import os
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from lockstep import _scratch
from lockstep._client import Client
from lockstep._connection import StrPath
from lockstep._errors import Error, JobCancelled, JobFailed
from lockstep._frames import DataFrame, collected, is_frame, write_table
from lockstep._images import image_names, with_absolute_paths
from lockstep._model import Model, temporary_model
from lockstep._program import Child, as_flags, failure, warnings_in
from lockstep._progress import bar, say, set_status
from lockstep._queries import address_flags
from lockstep._remedy import CONTINUE_CALL, spell
from lockstep._spec import Encoder
from lockstep._warnings import warn

# The flags that name a file or a folder, and the last parts of such fields of a job.
_PATHS = {"test", "validation", "path", "model", "pretrained", "text_encoder", "image_encoder", "weights", "vocabulary"}

# The last message of the program, with the lines that follow it.
_LAST_MESSAGE = re.compile(r".*^lockstep: (.*)", re.MULTILINE | re.DOTALL)

_SAVED = re.compile(r"step \d+ of \d+ is saved")

# Gets the number of an epoch, its last step, its metrics and the file of its weights, and returns whether to stop.
Supervisor = Callable[[int, int, dict[str, float], Path], bool]
_EPOCH_FILE = "epoch.safetensors"


class Feeder(Protocol):
    """Gives a job with the field feed its batches. It works between the messages of the program, in the caller's thread."""

    def request(self, message: Mapping[str, int]) -> None:
        """Take the steps that the program asks for: up to "until", and from "from" if it has that."""

    def passed(self, step: int) -> None:
        """Note that the supervisor has let the job go on after a step."""

    def has_work(self) -> bool: ...

    def work(self, send: Callable[..., None]) -> None:
        """Read at most one step, and send it with Child.send if the program needs it."""


def train(
    data: DataFrame | StrPath,
    target: str | Sequence[str] | None = None,
    *,
    cluster: Client | str | None = None,
    overrides: Mapping[str, Any] | None = None,
    out: StrPath | None = None,
    progress: bool | None = None,
    **flags: Any,
) -> Model:
    """Train a model as the command `lockstep train` does, and return it. It needs no running cluster.

    Ctrl-C saves a checkpoint and stops all processes, and the same call continues from there. On a cluster it cancels the job,
    which the same call resumes. The call waits for a cluster that stops answering, at most for reconnect_timeout seconds if that is given.

    Args:
        data: a DataFrame of pandas or polars; or the path of a table, a folder of images or a job file.
        target: the column to predict, or several.
        cluster: trains there, to the same hash: "joined" for the cluster of `lockstep join`, host:port, or a Client.
        overrides: replaces fields of the job, as --set does: {"epochs": 5, "data.validation": frame}.
        out: the model file to write. By default it is temporary, and Model.save keeps it.
        progress: shows a progress bar; by default in a terminal or a notebook.
        flags: those of the command, such as model="hf://owner/name", horizon=14 or anomalies=True. test may be a DataFrame.
    """
    return supervised(None, data, target, cluster, overrides, out, progress, flags)


def supervised(
    supervisor: Supervisor | None,
    data: DataFrame | StrPath,
    target: str | Sequence[str] | None,
    cluster: Client | str | None,
    overrides: Mapping[str, Any] | None,
    out: StrPath | None,
    progress: bool | None,
    flags: Mapping[str, Any],
    *,
    temporary: bool = False,
    feeder: Feeder | None = None,
) -> Model:
    """Do what train does, and let the job wait for a supervisor after each epoch. Its exceptions act like Ctrl-C.

    temporary means that the files of the job are removed after the call.
    """
    if not is_frame(data) and not isinstance(data, str | os.PathLike):
        raise TypeError(f"data: expected a DataFrame of pandas or polars, or a path, got {type(data).__name__}")
    for name, value in {"target": target, **flags}.items():
        if getattr(value, "shape", ()) and not (name == "test" and is_frame(value)):
            raise TypeError(f"{name}: got a {type(value).__name__}; put the values into the DataFrame, and give the name of their column")
    if cluster is not None:
        flags = _cluster_flags(cluster, flags, temporary or is_frame(data))
    result: dict[str, Any] = {}

    def write(model: StrPath) -> None:
        with _scratch.scratch() as scratch:
            job = _job(data, overrides or {}, {"target": target, **flags}, Path(scratch))
            own = as_flags({"attached": True, "out": os.fspath(model), "epoch_file": supervisor and Path(scratch, _EPOCH_FILE)})
            result.update(_run([*_command(cluster), *own, *job], scratch, progress, supervisor, feeder))

    if out is None:
        model = temporary_model(write)
    else:
        write(out)
        model = Model(out)
    model.metrics, model.weights_sha256, model.notes = _metrics(result), result["weights_sha256"], result["notes"]
    model._steps = result["steps"]
    for warning in result["warnings"]:
        warn(warning)
    return model


def _command(cluster: Client | str | None) -> list[str]:
    return ["train"] if cluster is None else ["submit", *address_flags(cluster)]


def _cluster_flags(cluster: Client | str, flags: Mapping[str, Any], temporary: bool) -> dict[str, Any]:
    """Return the flags for `lockstep submit`."""
    flags = dict(flags)
    if temporary and flags.get("upload") in (None, "auto"):  # the job outlives the files, even if the cluster can read them now
        flags["upload"] = "always"

    limit = flags.get("reconnect_timeout")
    if limit is None and isinstance(cluster, Client):
        limit = cluster._reconnect_timeout
    if isinstance(limit, int | float):
        flags["reconnect_timeout"] = "0" if limit == math.inf else f"{max(limit, 0.001):f}s"
    return flags


def _job(data: Any, overrides: Mapping[str, Any], flags: Mapping[str, Any], scratch: Path) -> list[str]:
    """Write the DataFrames to scratch, and return the arguments that describe the job."""
    encoder, categorical, images = Encoder(), [], []
    if is_frame(data):
        if flags.get("data_root") is not None:
            raise TypeError("data_root: with a DataFrame, relative paths start at the working directory; make them absolute instead")
        # The job names its files relative to scratch, so it is the same job in the next call, which finds its checkpoint.
        overrides, flags = _absolute(overrides), {**_absolute(flags), "data_root": scratch}
        images = _image_columns(data := collected(data), overrides, flags)
        categorical, data = write_table(with_absolute_paths(data, images), scratch / "train.csv"), "train.csv"
    settings = encoder.overrides(overrides)
    if is_frame(flags.get("test")):
        encoder.frames["test.csv"], flags = flags["test"], {**flags, "test": "test.csv"}
    if encoder.frames and flags.get("data_root") != scratch:
        raise TypeError("the test and validation data can be DataFrames only if data is one")
    for name, frame in encoder.frames.items():
        frame = collected(frame)
        write_table(with_absolute_paths(frame, set(images) & set(frame.columns)), scratch / name)
    flags = {name: _joined(value) for name, value in flags.items()}
    return [*as_flags({"set": settings, "categorical": categorical}), *as_flags(flags), "--", os.fspath(data)]


def _absolute(value: Any, name: str = "") -> Any:
    """Return the value of a flag or a field, with absolute paths."""
    if isinstance(value, Mapping):
        return {key: _absolute(item, str(key).rpartition(".")[2]) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_absolute(item, name) for item in value]
    is_path = isinstance(value, os.PathLike) or (name in _PATHS and isinstance(value, str) and os.path.exists(value))
    return os.path.abspath(value) if is_path else value


def _image_columns(frame: Any, overrides: Mapping[str, Any], flags: Mapping[str, Any]) -> list[str]:
    """Return the columns that name existing images, unless the job reads them as classes, ids or texts."""
    labels = ",".join(str(_joined(flags.get(flag) or "")) for flag in ("target", "user", "item", "by")).split(",")
    types = overrides.get("data.columns") or {}
    return [
        name
        for name, sample in image_names(frame).items()
        if name not in labels and overrides.get(f"data.columns.{name}", types.get(name)) in (None, "image") and any(map(os.path.isfile, sample))
    ]


def _joined(value: Any) -> Any:
    return ",".join(map(str, value)) if isinstance(value, list | tuple) else value


def _run(args: list[str], scratch: str, progress: bool | None, supervisor: Supervisor | None, feeder: Feeder | None) -> dict[str, Any]:
    """Run the program to its end, and return its result with the notes and all warnings."""
    child, code = Child(args), None
    try:
        result, warnings = _follow(child, progress, supervisor, Path(scratch, _EPOCH_FILE), feeder)
        code = child.wait()
    except KeyboardInterrupt:
        if args[0] == "train":
            print("lockstep: finishing the current step and saving a checkpoint; another Ctrl-C stops at once", file=sys.stderr)
        raise
    finally:
        child.stop()
        _pass_notices(child)
        if code is None:
            _say_how_to_continue(child, args[0])
    notes = "".join(child.stderr).replace(scratch + os.sep, "")
    if code != 0:
        message = last[1].strip() if (last := _LAST_MESSAGE.match(notes)) else notes
        kinds: dict[str, type[Error]] = {"failed": JobFailed, "cancelled": JobCancelled}
        raise kinds[result["state"]](message) if result.get("state") in kinds else failure(code, message)
    return result | {"notes": spell(notes), "warnings": list(dict.fromkeys([*warnings_in(notes), *warnings, *result.get("warnings", [])]))}


def _pass_notices(child: Child) -> None:
    for notice in child.notices():
        say(spell(notice))


def _say_how_to_continue(child: Child, command: str) -> None:
    if command == "submit":
        say("lockstep: the same call continues the job on the cluster; fresh=True starts from the beginning")
    elif saved := _SAVED.search("".join(child.stderr)):
        say(f"lockstep: {saved[0]}, and {CONTINUE_CALL}")


def _follow(
    child: Child, progress: bool | None, supervisor: Supervisor | None, weights: Path, feeder: Feeder | None
) -> tuple[dict[str, Any], list[str]]:
    """Show the progress, and return the result and the warnings of the job."""
    result: dict[str, Any] = {}
    warnings: dict[str, None] = {}  # an ordered set
    if feeder:
        child.widen_input()

    with bar(progress, "training", unit="step", miniters=0) as shown:
        for line in child.output(feeder.has_work) if feeder else child.output():
            _pass_notices(child)
            message = json.loads(line) if line.endswith(b"\n") else {}
            if state := message.get("progress"):
                warnings |= dict.fromkeys(state.get("warnings", []))
                shown.total, shown.n = state["steps"], round(state["step"], 2)
                set_status(shown, state["doing"])
            elif supervisor and (epoch := message.get("epoch")):
                shown.clear()  # the callback may print
                stop = supervisor(epoch["epoch"] + 1, epoch["global_step"], _metrics(epoch), weights)
                child.send("stop" if stop else "continue")
                if feeder and not stop:
                    feeder.passed(epoch["global_step"])
            elif feeder and "feed" in message:
                feeder.request(message["feed"])
            elif message:
                result = message
            elif feeder and feeder.has_work():
                feeder.work(child.send)
            elif shown.total is None and child.stderr:  # before the job starts, the program may read or download for long
                set_status(shown, child.stderr[-1].strip()[:60])
            shown.update(0)
    return result, list(warnings)


def _metrics(result: Mapping[str, Any]) -> dict[str, float]:
    """Return the results of train --json, or of an epoch, by the names of Status.metrics."""
    prefixes = {"train": "train_", "validation": "validation_", "test": "" if result.get("split") == "test" else "test_"}
    return {
        f"{split}_{name}": float("nan" if value is None else value)
        for split, prefix in prefixes.items()
        if f"{prefix}loss" in result
        for name, value in {"loss": result[f"{prefix}loss"], **result.get(f"{prefix}metrics", {})}.items()
    }
