"""Times predict, eval, serve and generate of several lockstep builds, beside onnxruntime and llama.cpp.

    python bench/inference.py DIR --lockstep OLD,NEW [--llama BIN]

DIR keeps the models and the inputs. The first run downloads and trains them, which takes a few minutes. BIN is the folder
with llama.cpp's programs. Python needs pandas, tokenizers, onnxruntime, fastapi, uvicorn and the lockstep client.
"""

import argparse
import csv
import io
import itertools
import json
import os
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

CHAT = "hf://HuggingFaceTB/SmolLM2-135M-Instruct"
TOKENS = 128
# Each model has a file of examples, and a number of records for the routes other than `predict`. MiniLM gets fewer to save time.
MODELS = {"table": ("examples/housing/housing.csv", 10_000), "MiniLM": ("examples/intents-small/data/test.csv", 1_000)}
ONNX = "onnxruntime"
Table = dict[tuple[str, str], dict[str, float]]  # seconds, by model and task, and then by program


def onnx_predictor(model: str) -> Callable[[Any], list[float]]:
    """Return a function that predicts a mapping of columns with onnxruntime. Texts are batched by length, to avoid padding."""
    import numpy as np
    import onnxruntime

    session = onnxruntime.InferenceSession(f"{model}.onnx")
    inputs = session.get_inputs()

    def table(columns: Any) -> list[float]:
        feed = {i.name: np.asarray(columns[i.name], object if "string" in i.type else np.float64)[:, None] for i in inputs}
        return session.run(None, feed)[0][:, 0].tolist()

    if model == "table":
        return table
    from tokenizers import Tokenizer

    tokenizer = Tokenizer.from_file("MiniLM/tokenizer.json")
    tokenizer.no_padding()

    def texts(columns: Any) -> list[float]:
        ids = [text.ids for text in tokenizer.encode_batch(list(columns["text"]))]
        classes = np.zeros(len(ids))
        for _, group in itertools.groupby(sorted(range(len(ids)), key=lambda i: len(ids[i])), lambda i: len(ids[i])):
            while rows := list(itertools.islice(group, 32)):
                x = np.array([ids[i] for i in rows])
                arrays = {"input_ids": x, "attention_mask": np.ones_like(x), "token_type_ids": np.zeros_like(x)}
                classes[rows] = session.run(None, {i.name: arrays[i.name] for i in inputs})[0].argmax(1)
        return classes.tolist()

    return texts


def onnx_program(command: str, model: str, argument: str) -> None:
    """Stand in for `lockstep predict MODEL FILE`, or for `lockstep serve MODEL` on a port."""
    predictor = onnx_predictor(model)

    def predict(text: str) -> str:
        columns = {name: [cell or "nan" for cell in cells] for name, *cells in zip(*csv.reader(io.StringIO(text)), strict=True)}
        return json.dumps(predictor(columns))

    if command == "predict":
        print(predict(Path(argument).read_text()))
        return
    import uvicorn
    from fastapi import FastAPI, Request, Response

    async def respond(request: Request) -> Response:
        return Response(predict((await request.body()).decode()))

    app = FastAPI()
    app.post("/predict")(respond)
    uvicorn.run(app, port=int(argument), log_level="warning")


def run(*command: str) -> bytes:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(command)} failed:\n{done.stderr.decode()}")
    return done.stdout


def prepare(lockstep: str) -> None:
    """Write the models and the inputs that are missing."""
    for output, command in {
        "examples/housing": "example housing",
        "examples/intents-small": "example intents-small",
        "examples/orders": "example orders",
        "table.safetensors": "train examples/housing/housing.csv --target median_house_value --epochs 1 --out table.safetensors",
        "table.onnx": "export table.safetensors --onnx table.onnx --raw",
        "MiniLM.safetensors": "train examples/intents-small/job.yaml --set epochs=1 --out MiniLM.safetensors",
        "MiniLM.onnx": "export MiniLM.safetensors --onnx MiniLM.onnx",
        "MiniLM": "export MiniLM.safetensors --hf MiniLM",
        "orders.safetensors": f"train examples/orders/data --model {CHAT} --epochs 1 --out orders.safetensors",
        "f16.gguf": "export orders.safetensors --gguf f16.gguf",
        "q8_0.gguf": "export orders.safetensors --gguf q8_0.gguf --gguf-type q8_0",
    }.items():
        if not Path(output).exists():
            run(lockstep, *command.split())
    for model, (examples, many) in MODELS.items():
        with open(examples, newline="") as file:
            header, *rows = csv.reader(file)
        for n in {1, many, 10_000}:
            with open(f"{model}-{n}.csv", "w", newline="") as file:
                csv.writer(file).writerows([header, *itertools.islice(itertools.cycle(rows), n)])


def seconds(action: Callable[..., object], *arguments: Any) -> float:
    """Return the median duration of an action. It runs for at least half a second, and three times unless it is slow."""
    times: list[float] = []
    while sum(times) < 0.5 or len(times) < 3 and sum(times) < 2.5:
        began = time.perf_counter()
        action(*arguments)
        times.append(time.perf_counter() - began)
    return statistics.median(times)


@contextmanager
def serving(*command: str) -> Iterator[Callable[[bytes], None]]:
    """Start a server, whose last argument gets a free port appended, and yield a function that posts a CSV file to it."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    server = subprocess.Popen([*command[:-1], f"{command[-1]}{port}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    connection = HTTPConnection("127.0.0.1", port)

    def post(body: bytes) -> None:
        connection.request("POST", "/predict", body, {"Content-Type": "text/csv"})
        response = connection.getresponse()
        answer = response.read()
        if response.status != 200:
            sys.exit(f"{command[0]} answered {response.status}: {answer[:300]!r}")

    try:
        while connection.sock is None:
            try:
                connection.connect()
            except ConnectionRefusedError:
                if server.poll() is not None:
                    sys.exit(f"{' '.join(command)} ended before it listened")
                time.sleep(0.05)
        yield post
    finally:
        connection.close()
        server.terminate()
        server.wait()


def time_predictions(table: Table, model: str, name: str, program: str) -> None:
    import lockstep
    import pandas

    def note(task: str, n: int, value: float) -> None:
        table.setdefault((model, f"{task}, {n:,} record{'s' * (n > 1)}"), {})[name] = value

    file, sizes, stand_in = f"{model}.safetensors", (1, MODELS[model][1]), [sys.executable, program]
    for n in (1, 10_000):
        command = [*stand_in, "predict", model] if name == ONNX else [program, "predict", "--format=csv", file]
        note("`predict`", n, seconds(run, *command, f"{model}-{n}.csv"))
    for n in sizes if name != ONNX else ():
        note("`eval`", n, seconds(run, program, "eval", file, f"{model}-{n}.csv"))

    os.environ["LOCKSTEP_PROGRAM"] = program
    with lockstep.Model(file) as loaded:
        predict = onnx_predictor(model) if name == ONNX else loaded.predict
        predict(pandas.read_csv(f"{model}-1.csv"))
        for n in sizes:
            note("Python", n, seconds(predict, pandas.read_csv(f"{model}-{n}.csv")))

    with serving(*([*stand_in, "serve", model, ""] if name == ONNX else [program, "serve", file, "--listen=127.0.0.1:"])) as post:
        for n in sizes:
            note("HTTP", n, seconds(post, Path(f"{model}-{n}.csv").read_bytes()))


def time_generation(table: Table, model: str, builds: dict[str, str], ours: str, llama: str | None, theirs: str) -> None:
    """Time the first and the later tokens. All programs sample from the whole vocabulary, and continue a list that has no end."""
    prompt = ["--prompt", "1, 2, 3, 4, 5, 6, 7, 8,", "--seed", "1"]
    commands = {name: [program, "generate", ours, "--raw", *prompt, "--temperature=0.3", "--length"] for name, program in builds.items()}
    for command in commands.values():
        if json.loads(run(*command, str(TOKENS + 1), "--json"))["finish_reason"] != "length":
            sys.exit(f"{ours} ends its text before {TOKENS} tokens")
    if llama:
        flags = f"--temp 0.3 --top-k 0 --top-p 1 --min-p 0 -no-cnv --no-warmup --ignore-eos -c 512 -t {os.cpu_count()} -n"
        commands["llama.cpp"] = [f"{llama}/llama-completion", "-m", theirs, *prompt, *flags.split()]

    for name, command in commands.items():
        first, whole = (seconds(run, *command, str(tokens)) for tokens in (1, TOKENS + 1))
        table.setdefault((model, "`generate`, first token"), {})[name] = first
        table.setdefault((model, "`generate`, each further token"), {})[name] = (whole - first) / TOKENS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--lockstep", required=True, help="the programs to compare, separated by commas")
    parser.add_argument("--llama", type=os.path.abspath, help="the folder with llama-completion")
    parser.add_argument("--models", default="table,MiniLM,SmolLM2", help="the models to time")
    options = parser.parse_args()
    builds = {Path(program).name: os.path.abspath(program) for program in options.lockstep.split(",")}
    script = os.path.abspath(__file__)
    options.folder.mkdir(exist_ok=True)
    os.chdir(options.folder)
    prepare(list(builds.values())[-1])
    os.environ["HF_HUB_OFFLINE"] = "1"  # Do not time the network.

    table: Table = {}
    for model in MODELS:
        for name, program in (builds | {ONNX: script}).items() if model in options.models else ():
            time_predictions(table, model, name, program)

    if "SmolLM2" in options.models:
        time_generation(table, "SmolLM2, 16 bits", builds, CHAT, options.llama, "f16.gguf")
        time_generation(table, "SmolLM2, LoRA, 8 bits", builds, "orders.safetensors", options.llama, "q8_0.gguf")

    columns = [*builds, ONNX, "llama.cpp"]
    print(f"| model | milliseconds for | {' | '.join(columns)} |\n| --- | --- |{' ---: |' * len(columns)}")
    for (model, task), row in table.items():
        cells = [f"{1000 * row[name]:,.{0 if row[name] > 0.1 else 1 if row[name] > 0.001 else 2}f}" if name in row else "" for name in columns]
        print(f"| {model} | {task} | {' | '.join(cells)} |")


if __name__ == "__main__":
    if sys.argv[1:2] in (["predict"], ["serve"]):
        onnx_program(*sys.argv[1:])
    else:
        main()
