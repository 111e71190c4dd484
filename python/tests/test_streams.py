"""Streams that break at chosen points, from a fake coordinator."""

import hashlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import pandas as pd
import pytest

import lockstep
from lockstep._announcement import Announcement
from lockstep._connection import Deadline
from lockstep._upload import Upload
from lockstep.v1 import files_pb2, jobs_pb2, types_pb2

MODEL = b"0123456789"
JOB = jobs_pb2.Job(state=types_pb2.JOB_STATE_SUCCEEDED, weights_sha256=hashlib.sha256(MODEL).hexdigest())


@contextmanager
def serving(**methods: Callable[..., Any]) -> Iterator[lockstep.Client]:
    """Serve methods of Jobs and Files, which get their requests as bytes."""
    kinds = {"Watch": "unary_stream", "Download": "unary_stream", "Send": "stream_unary"}
    usual = {"Get": lambda *_: jobs_pb2.GetResponse(job=JOB), "Nodes": lambda *_: jobs_pb2.NodesResponse()}
    handlers = {
        name: getattr(grpc, f"{kinds.get(name, 'unary_unary')}_rpc_method_handler")(method, None, lambda m: m.SerializeToString())
        for name, method in {**usual, **methods}.items()
    }
    services = [grpc.method_handlers_generic_handler(f"lockstep.v1.{name}", handlers) for name in ("Jobs", "Files")]
    server = grpc.server(ThreadPoolExecutor(2), services)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        with lockstep.Client(f"127.0.0.1:{port}") as client:
            yield client
    finally:
        server.stop(None).wait()


def test_download_continues_and_is_verified() -> None:
    attempts = [[MODEL[:3]], [b"", MODEL[:2], MODEL[2:7]], [MODEL[:5]], [MODEL[:4], MODEL[4:], None], [b"0123456780", None]]

    def download(_: bytes, context: grpc.ServicerContext) -> Iterator[jobs_pb2.DownloadResponse]:
        for data in attempts.pop(0):
            if data is None:
                return
            yield jobs_pb2.DownloadResponse(data=data)
        context.abort(grpc.StatusCode.UNAVAILABLE, "the leader changed")

    with serving(Download=download) as client:
        assert client.job("a-1").download("model").read_bytes() == MODEL
        with pytest.raises(lockstep.Error, match="damaged"):
            client.job("a-1").download("damaged")
    assert [file.name for file in Path().iterdir()] == ["model"]


def test_a_restore_during_a_download_is_no_damage() -> None:
    restored = jobs_pb2.GetResponse(job=jobs_pb2.Job(state=types_pb2.JOB_STATE_QUEUED))
    with serving(Download=lambda *_: iter([jobs_pb2.DownloadResponse(data=MODEL)]), Get=lambda *_: restored) as client:
        with pytest.raises(lockstep.FailedPrecondition, match="restore"):
            client.job("a-1").download("model")
        assert not list(Path().iterdir())


def test_watch_continues_after_a_rollback() -> None:
    requests = []

    def watch(data: bytes, context: grpc.ServicerContext) -> Iterator[jobs_pb2.WatchResponse]:
        request = jobs_pb2.WatchRequest.FromString(data)
        requests.append((request.after_step, request.rollbacks))
        if len(requests) == 1:
            yield jobs_pb2.WatchResponse(job=JOB, points=[types_pb2.StepPoint(global_step=9)])
        else:
            yield jobs_pb2.WatchResponse(job=jobs_pb2.Job(state=JOB.state, rollbacks=[4]))
        if len(requests) < 3:
            context.abort(grpc.StatusCode.UNAVAILABLE, "the leader changed")

    with serving(Watch=watch) as client:
        client.job("a-1").wait()
    assert requests == [(0, 0), (9, 0), (4, 1)]


def test_upload_continues_and_notices_a_change() -> None:
    content, arrived = bytes(range(256)) * 10_000, bytearray()

    def missing(data: bytes, _: grpc.ServicerContext) -> files_pb2.MissingResponse:
        (part,) = files_pb2.MissingRequest.FromString(data).files
        part.have = len(arrived)
        return files_pb2.MissingResponse(files=[part])

    def send(chunks: Iterator[bytes], context: grpc.ServicerContext) -> files_pb2.SendResponse:
        for chunk in map(files_pb2.FileChunk.FromString, chunks):
            arrived.extend(chunk.data)
            if len(arrived) < len(content):
                context.abort(grpc.StatusCode.UNAVAILABLE, "stopping")
        return files_pb2.SendResponse()

    Path("data").write_bytes(content)
    with serving(Missing=missing, Send=send) as client:
        upload = Upload({"data": Path("data")}, {}, Deadline(None), Announcement())
        upload.send(client._connection, jobs_pb2.SubmitRequest(), progress=False)
        assert arrived == content
        arrived.clear()
        Path("data").write_bytes(b"shorter")
        with pytest.raises(lockstep.Error, match="changed during the upload"):
            upload.send(client._connection, jobs_pb2.SubmitRequest(), progress=False)


def test_named_dataset_does_not_replace_a_frame() -> None:
    queued = []

    def submit(data: bytes, _: grpc.ServicerContext) -> jobs_pb2.SubmitResponse:
        """Accept a job without an upload, as a coordinator does if its dataset has a name."""
        queued.append(not jobs_pb2.SubmitRequest.FromString(data).validate_only)
        return jobs_pb2.SubmitResponse(job_id="a-1")

    job = {"data": {"name": "houses", "train": pd.DataFrame({"y": [1]})}}
    with serving(Submit=submit) as client:
        with pytest.raises(lockstep.InvalidJob, match="would ignore .*train.csv"):
            client.submit(job)
        client.submit(job, overrides={"data.train": "train.csv"})
    assert queued == [False, True]


def test_the_bar_moves_within_a_long_step(capsys: pytest.CaptureFixture[str]) -> None:
    def watch(*_: Any) -> Iterator[jobs_pb2.WatchResponse]:
        for state in (types_pb2.JOB_STATE_RUNNING, types_pb2.JOB_STATE_FAILED):
            job = jobs_pb2.Job(state=state, epochs=1, steps_per_epoch=10, cursor=types_pb2.Cursor(step=3), step_fraction=0.371)
            yield jobs_pb2.WatchResponse(job=job)

    with serving(Watch=watch) as client, pytest.raises(lockstep.JobFailed):
        client.job("a-1").wait(progress=True)
    shown = capsys.readouterr().err
    assert " 34%|" in shown
    assert "| 3/10 " in shown
