"""Tests `lockstep serve` with the real tritonclient and openai packages. Run `make test-serve`."""

import hashlib
import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import numpy as np
import openai
import pytest
import tritonclient.http as triton
from tritonclient.utils import InferenceServerException, np_to_triton_dtype

LOCKSTEP = os.environ["LOCKSTEP"]
ROOT = Path(__file__).resolve().parents[5]
MODELS = ROOT / "pkg/model/testdata"
PRETRAINED = ROOT / "internal/models/pretrained/testdata"
TOKEN = "0123456789abcdef"


@contextmanager
def serve(model: Path, *flags: object) -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """Yields the address of a server and its process, which must exit with 0 after SIGTERM."""
    command = [LOCKSTEP, "serve", str(model), "--listen", "127.0.0.1:0", *map(str, flags)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield process.stdout.readline().strip().split("://")[1], process
        finally:
            process.terminate()
        assert process.wait(60) == 0


def run(*args: object, stdin: str = "") -> list[dict[str, Any]]:
    """Returns what a command prints with --json."""
    done = subprocess.run([LOCKSTEP, *map(str, args), "--json"], input=stdin, capture_output=True, text=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def with_tokenizer(family: str, folder: Path) -> Path:
    shutil.copytree(PRETRAINED / family, folder)
    shutil.copytree(ROOT / "internal/data/dataset/testdata/letters", folder, dirs_exist_ok=True)
    return folder


def tensor(name: str, data: np.ndarray, binary: bool = True) -> Any:
    return triton.InferInput(name, list(data.shape), np_to_triton_dtype(data.dtype)).set_data_from_numpy(data, binary)


def client_of(address: str, key: str = "none") -> Any:
    return openai.OpenAI(base_url=f"http://{address}/v1", api_key=key, max_retries=0)


@pytest.mark.parametrize("binary", [True, False])
def test_triton_classifies_a_table(binary: bool) -> None:
    model = MODELS / "fruit.safetensors"
    want = run("predict", model, "--records", "-", stdin="weight,width\n180,8.1\n50,4\n")
    with serve(model) as (address, _), triton.InferenceServerClient(address) as client:
        assert client.is_server_live() and client.is_server_ready()
        assert client.is_model_ready("fruit") and not client.is_model_ready("other")
        assert "binary_tensor_data" in client.get_server_metadata()["extensions"]
        metadata = client.get_model_metadata("fruit")
        assert [i["name"] for i in metadata["inputs"]] == ["weight", "width"]
        assert metadata["versions"] == [hashlib.sha256(model.read_bytes()).hexdigest()]

        inputs = [tensor("weight", np.array([[180], [50]]), binary), tensor("width", np.array([8.1, 4]), binary)]
        outputs = None if binary else [triton.InferRequestedOutput(o["name"], False) for o in metadata["outputs"]]
        got = client.infer("fruit", inputs, metadata["versions"][0], outputs, request_id="7")
        assert got.get_response()["id"] == "7"
        assert [c.decode() if binary else c for c in got.as_numpy("class")] == ["apple", "plum"]
        assert got.as_numpy("probability").tolist() == [p["probability"] for p in want]
        assert got.as_numpy("probabilities").max(axis=1).tolist() == [p["probability"] for p in want]
        with pytest.raises(InferenceServerException, match='"width": this input is missing'):
            client.infer("fruit", inputs[:1])


def test_triton_sends_an_image() -> None:
    model, photo = PRETRAINED / "timm-resnet", PRETRAINED / "photo.png"
    want = run("predict", model, "--records", photo)[0]["probability"]
    with serve(model) as (address, _), triton.InferenceServerClient(address) as client:
        got = client.infer("timm-resnet", [tensor("image", np.array([photo.read_bytes()] * 2, dtype=object))])
        assert got.as_numpy("probability").tolist() == [want, want]
        got = client.infer("timm-resnet", [tensor("image", np.zeros((5, 3, 40, 40), np.uint8))])
        assert got.as_numpy("probabilities").shape == (5, 3)


def test_openai_chats(tmp_path: Path) -> None:
    model = with_tokenizer("qwen2", tmp_path / "chat")
    want = run("generate", model, "--prompt", "ab", "--seed", 3, "--temperature", 1, "--length", 9)[0]
    (tmp_path / "token").write_text(TOKEN)
    with serve(model, "--token-file", tmp_path / "token") as (address, _), client_of(address, TOKEN) as client:
        assert [m.id for m in client.models.list()] == ["chat"] == [client.models.retrieve("chat").id]
        request = {"model": "chat", "messages": [{"role": "user", "content": "ab"}], "seed": 3, "max_tokens": 9}
        whole = client.chat.completions.create(**request)
        assert (whole.choices[0].message.content, whole.choices[0].finish_reason) == (want["text"], want["finish_reason"])
        assert (whole.usage.completion_tokens, whole.system_fingerprint) == (want["tokens"], want["weights_sha256"])
        assert whole.usage.prompt_tokens > len("ab")

        with client.chat.completions.stream(**request, stream_options={"include_usage": True}) as stream:
            streamed = stream.until_done().current_completion_snapshot
        assert (streamed.choices[0].message.role, streamed.choices[0].message.content) == ("assistant", want["text"])
        assert streamed.usage == whole.usage

        with pytest.raises(openai.BadRequestError) as refused:
            client.chat.completions.create(**request, top_p=2)
        assert refused.value.param == "top_p"
        with pytest.raises(openai.NotFoundError):
            client.models.retrieve("other")
        with pytest.raises(openai.AuthenticationError), client_of(address) as stranger:
            stranger.models.list()


def test_openai_embeds(tmp_path: Path) -> None:
    model, texts = with_tokenizer("bert", tmp_path / "bert"), ["abc", "d"]
    config = json.loads((model / "config.json").read_text())
    (model / "config.json").write_text(json.dumps(config | {"architectures": ["BertModel"]}))
    want = [p["values"] for p in run("predict", model, "--records", "-", stdin="text\nabc\nd\n")]
    with serve(model) as (address, _), client_of(address) as client:
        default = client.embeddings.create(model="bert", input=texts)  # asks for base64
        floats = client.embeddings.create(model="bert", input=texts, encoding_format="float")
        assert [e.embedding for e in default.data] == want == [e.embedding for e in floats.data]
        one = client.embeddings.create(model="bert", input="ab")
        assert one.usage.prompt_tokens == client.embeddings.create(model="bert", input="a").usage.prompt_tokens + 1


def test_sighup_drops_no_request(tmp_path: Path) -> None:
    model = with_tokenizer("qwen2", tmp_path / "chat")
    with serve(model) as (address, process), client_of(address) as client, ThreadPoolExecutor(4) as pool:
        deadline = time.monotonic() + 60

        def model_hash() -> str:
            return str(client.completions.create(model="chat", prompt="a", max_tokens=3).system_fingerprint)

        def until_swapped() -> str:
            while (now := model_hash()) == old:
                assert time.monotonic() < deadline
            return now

        old = model_hash()
        clients = [pool.submit(until_swapped) for _ in range(4)]
        shard = model / "model-00002-of-00002.safetensors"
        shard.write_bytes(shard.read_bytes()[:-4] + bytes(4))
        process.send_signal(signal.SIGHUP)
        assert len({c.result() for c in clients}) == 1
