"""Trains a model with `lockstep train`, or on a cluster with `lockstep submit`. Both derive the same job from a table."""

import json
import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any, Protocol

from lockstep import _scratch
from lockstep._client import Client
from lockstep._connection import StrPath
from lockstep._errors import InvalidJob
from lockstep._frames import DataFrame, collected, is_frame, write_table
from lockstep._images import image_names, with_absolute_paths
from lockstep._model import Model, temporary_model
from lockstep._pipe import Child, Ending, Event, Reply
from lockstep._program import as_flags
from lockstep._progress import log_steps, say, set_status, steps_bar
from lockstep._queries import address_flags, launched_cluster
from lockstep._remedy import spell
from lockstep._spec import Encoder
from lockstep._warnings import warn

# The flags that name a file or a folder, and the last parts of such fields of a job.
_PATHS = {"test", "validation", "path", "model", "pretrained", "text_encoder", "image_encoder", "finetune", "weights", "vocabulary"}

# Gets the number of an epoch, its last step so far, its metrics, the file of its weights and whether it has ended. It returns whether to stop.
Supervisor = Callable[[int, int, dict[str, float], Path, bool], bool]
_EPOCH_FILE = "epoch.safetensors"

# Gets the training losses of some steps, which may leave out or repeat some. The job does not wait for it.
Logger = Callable[[dict[int, float]], None]


class Feeder(Protocol):
    """Gives a job with the field feed its batches. It works between the messages of the program, in the caller's thread."""

    def request(self, message: Mapping[str, int]) -> None:
        """Take the steps that the program asks for: up to "until", and from "from" if it has that. "replay" invites the earlier ones too."""

    def passed(self, step: int) -> None:
        """Note that the supervisor has let the job go on after a step."""

    def has_work(self) -> bool: ...

    def work(self, send: Callable[..., None]) -> None:
        """Read at most one step, and send it with Child.send if the program needs it."""


@dataclass
class Hooks:
    """What the script does while its job trains. After an exception in a hook, the same call continues the job."""

    supervisor: Supervisor | None = None
    feeder: Feeder | None = None
    logger: Logger | None = None
    steps: Mapping[str, Any] | None = None  # the fields of the message StepCallbacks
    on_plan: Callable[[Mapping[str, Any]], None] | None = None  # gets what the field scale has chosen, before all other hooks
    follows: Mapping[str, Any] | None = None  # the link of the job that this one continues, with the epochs and steps so far; or empty
    on_link: Callable[[Mapping[str, Any]], None] | None = None  # with follows, gets the link of this job
    bar: Any = None  # the progress bar of all jobs of the training
    name_epoch: Callable[[int], str] | None = None  # with bar, names an epoch of this job as the whole training counts it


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
    which the same call resumes. If Python ends in another way, that job goes on, and the same call collects its model.
    The call waits for a cluster that stops answering, at most for reconnect_timeout seconds if that is given.

    Args:
        data: a DataFrame of pandas or polars; or the path of a table, a folder of images or a job file.
        target: the column to predict, or several.
        cluster: trains there, to the same hash: "joined" for the cluster of `lockstep join`, host:port, or a Client.
            Inside `lockstep run`, the default is its cluster.
        overrides: replaces fields of the job, as --set does: {"epochs": 5, "data.validation": frame}.
        out: the model file to write. By default it is temporary, and Model.save keeps it.
        progress: shows a progress bar. By default a terminal or a notebook gets one, and a log file gets a line every few seconds.
        flags: those of the command, such as lr=0.01, batch_size=64, epochs=5, model="hf://owner/name" or horizon=14.
            test may be a DataFrame.
    """
    cluster = launched_cluster() if cluster is None else cluster
    check_machines(cluster, overrides or {}, flags, may_have_scale=not is_frame(data) and target is None)
    return train_with(Hooks(), data, target, cluster, overrides, out, progress, flags)


def check_machines(cluster: Client | str | None, overrides: Mapping[str, Any], flags: Mapping[str, Any], *, may_have_scale: bool = False) -> None:
    """Refuse an argument for a plan that lacks another. may_have_scale says that a job file may name the machines."""
    if flags.get("machines") == "all" and cluster is None:
        raise InvalidJob('machines="all" needs a running cluster; start the script with `lockstep run`, add cluster="joined" or cluster="host:port", or give a number, such as machines=8')

    if flags.get("machines") or flags.get("set") or may_have_scale or any(key.partition(".")[0] == "scale" for key in overrides):
        return
    for name in ("adjust", "network", "network_latency"):
        if flags.get(name):
            raise InvalidJob(f'{name}= applies only when the job is planned for several machines, which needs machines=; add machines=8, or machines="all" with cluster=')


def train_with(
    hooks: Hooks,
    data: DataFrame | StrPath,
    target: str | Sequence[str] | None,
    cluster: Client | str | None,
    overrides: Mapping[str, Any] | None,
    out: StrPath | None,
    progress: bool | None,
    flags: Mapping[str, Any],
    *,
    temporary: bool = False,
    loading: ExitStack | None = None,
) -> Model:
    """Do what train does, with hooks. temporary means that the files of the job are removed after the call.

    A cluster keeps the result for the same call until this function returns or, with loading, until that ends without an exception.
    """
    if not is_frame(data) and not isinstance(data, str | os.PathLike):
        raise TypeError(f"data: expected a DataFrame of pandas or polars, or a path, got {type(data).__name__}")
    for name, value in {"target": target, **flags}.items():
        if getattr(value, "shape", ()) and not (name == "test" and is_frame(value)):
            raise TypeError(f"{name}: got a {type(value).__name__}; put the values into the DataFrame, and give the name of their column")
    if cluster == launched_cluster():  # the command train finds that cluster itself, and still takes its own flags
        cluster = None
    if cluster is not None:
        flags = _cluster_flags(cluster, flags, temporary or is_frame(data))
    result: dict[str, Any] = {}

    def write(model: StrPath) -> None:
        with _scratch.scratch() as scratch:
            job = _job(data, overrides or {}, {"target": target, **flags}, Path(scratch))
            own = as_flags({"attached": True, "out": os.fspath(model), "epoch_file": hooks.supervisor and Path(scratch, _EPOCH_FILE)})
            own = chain(own, as_flags({"step_callbacks": hooks.steps and json.dumps(hooks.steps), "announce_plan": hooks.on_plan and True}))
            own = chain(own, as_flags({"follows": hooks.on_link and json.dumps(hooks.follows)}))
            result.update((loading or opening).enter_context(_run([*_command(cluster), *own, *job], scratch, progress, hooks)))

    with ExitStack() as opening:
        if out is None:
            model = temporary_model(write)
        else:
            write(out)
            model = Model(out)
        model.metrics, model.weights_sha256, model.notes = _metrics(result), result["weights_sha256"], result["notes"]
        model._steps, model._replaced = result["steps"], result.get("replaced", False)
        if "loss" in (new_values := result.get("new_values", {})):
            scores = {"loss": new_values["loss"], **new_values.get("metrics", {})}
            model.metrics |= {f"new_values_{name}": float("nan" if value is None else value) for name, value in scores.items()}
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
        # For the program, a negative timeout has no limit. Zero would mean that the user has set none.
        flags["reconnect_timeout"] = "-1s" if limit == math.inf else f"{max(limit, 0.001):f}s"
    return flags


def _job(data: Any, overrides: Mapping[str, Any], flags: Mapping[str, Any], scratch: Path) -> list[str]:
    """Write the DataFrames to scratch, and return the arguments that describe the job."""
    encoder, categorical, images = Encoder(), [], []
    if is_frame(data):
        if flags.get("data_root") is not None:
            raise TypeError(
                "data_root cannot be used when data is a DataFrame. Remove data_root, and give paths that are absolute or "
                "relative to the working directory"
            )
        # The job names its files relative to scratch, so it is the same job in the next call, which finds its checkpoint.
        overrides, flags = _absolute(overrides), {**_absolute(flags), "data_root": scratch}
        images = _image_columns(data := collected(data), overrides, flags)
        categorical, data = write_table(with_absolute_paths(data, images), scratch / "train.csv"), "train.csv"
    settings = encoder.overrides(overrides)
    if is_frame(flags.get("test")):
        encoder.frames["test.csv"], flags = flags["test"], {**flags, "test": "test.csv"}
    if encoder.frames and flags.get("data_root") != scratch:
        raise TypeError(
            "the test or validation data is a DataFrame, but data is not; pass data as a DataFrame too, or pass all of them as "
            "paths"
        )
    for name, frame in encoder.frames.items():
        frame = collected(frame)
        write_table(with_absolute_paths(frame, set(images) & set(frame.columns)), scratch / name)
    flags = {name: value if name == "set" else _joined(value) for name, value in flags.items()}  # --set is repeated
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


@contextmanager
def _run(args: list[str], scratch: str, progress: bool | None, hooks: Hooks) -> Iterator[dict[str, Any]]:
    """Yield the result of the program, with the notes and all warnings. It counts as collected if the with block succeeds."""
    child, reply, process = Child(args), Reply(scratch), os.getpid()
    try:
        _follow(child, reply, progress, hooks, Path(scratch, _EPOCH_FILE))
    except BaseException as cause:
        if os.getpid() == process:  # a hook may have forked
            _stop(child, reply, _ending(cause, hooks), local=args[0] == "train" and launched_cluster() is None)
        raise
    else:
        yield reply.check().result | {"notes": spell("".join(reply.log)), "warnings": list(reply.warnings)}
        if child.usable():
            _stop(child, reply, "loaded", local=False)
    finally:
        child.kill()


def _ending(cause: BaseException, hooks: Hooks) -> Ending:
    """An exception stops only a job that needs the script. sys.exit, as in a handler of SIGTERM, stops none."""
    if isinstance(cause, KeyboardInterrupt):
        return "cancel"
    return "fail" if isinstance(cause, Exception) and (hooks.supervisor or hooks.feeder) else "leave"


def _stop(child: Child, reply: Reply, ending: Ending, *, local: bool) -> None:
    """Stop the program, which says what becomes of the training."""
    try:
        if local and ending == "cancel":
            say("lockstep: finishing the current step and saving a checkpoint; another Ctrl-C stops at once")
    finally:  # standard error may be closed
        child.stop(ending)

    for event in child.events():
        _note(event, reply)
    if reply.error_kind == "interrupted":
        _announce(reply.error)


def _note(event: Event, reply: Reply) -> None:
    reply.add(event)
    if "notice" in event:
        _announce(event["notice"])


def _announce(message: str) -> None:
    for line in f"lockstep: {spell(message)}".split("\n"):
        say(line)


def _follow(child: Child, reply: Reply, progress: bool | None, hooks: Hooks, weights: Path) -> None:
    """Show the progress, and answer the requests, until the program ends or asks to load its result."""
    feeder = hooks.feeder
    if feeder:
        child.widen_input()

    before = (hooks.follows or {}).get("steps", 0)
    last_step = math.inf  # at which the supervisor has stopped the job, whose position then jumps to its end
    with steps_bar(progress, "training") if hooks.bar is None else nullcontext(hooks.bar) as shown:
        for event in child.events(feeder.has_work) if feeder else child.events():
            _note(event, reply)
            match event:
                case {"plan": plan} if hooks.on_plan:
                    hooks.on_plan(plan)
                case {"link": link} if hooks.on_link:
                    hooks.on_link(link)
                case {"progress": state}:
                    shown.total = state["steps"] if hooks.bar is None else max(before + state["steps"], shown.total or 0)
                    shown.n = round(before + min(state["step"], last_step), 2)
                    doing = f"{hooks.name_epoch(state['epoch'])}, {state['training']}" if hooks.name_epoch and "epoch" in state else state["doing"]
                    set_status(shown, doing)
                    log_steps(shown, doing)
                    if hooks.logger and "losses" in state:
                        shown.clear()  # the hook may print
                        hooks.logger(_losses(state))
                case {"epoch": epoch} if hooks.supervisor:
                    shown.clear()
                    if hooks.logger and "losses" in epoch:
                        hooks.logger(_losses(epoch))
                    stop = hooks.supervisor(epoch["epoch"] + 1, epoch["global_step"], _metrics(epoch), weights, not epoch.get("partial"))
                    child.send("stop" if stop else "continue")
                    if stop:
                        last_step = epoch["global_step"]
                    elif feeder:
                        feeder.passed(epoch["global_step"])
                case {"feed": request} if feeder:
                    feeder.request(request)
                case {"load": True}:
                    return
                case _ if event:  # all events come before the next batch
                    pass
                case _ if feeder and feeder.has_work():
                    feeder.work(child.send)
                case _ if shown.total is None and reply.log:  # before the job starts, the program may read or download for long
                    set_status(shown, reply.log[-1].strip().rpartition("\n")[2][:60])
            shown.update(0)


def _losses(event: Mapping[str, Any]) -> dict[int, float]:
    return {x["step"]: math.nan if x["loss"] is None else float(x["loss"]) for x in event["losses"]}


def _metrics(result: Mapping[str, Any]) -> dict[str, float]:
    """Return the results of train --json, or of an epoch, by the names of Status.metrics."""
    prefixes = {"train": "train_", "validation": "validation_", "test": "" if result.get("split") == "test" else "test_"}
    return {
        f"{split}_{name}": float("nan" if value is None else value)
        for split, prefix in prefixes.items()
        if f"{prefix}loss" in result
        for name, value in {"loss": result[f"{prefix}loss"], **result.get(f"{prefix}metrics", {})}.items()
    }
