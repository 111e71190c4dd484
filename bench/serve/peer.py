"""The server that bench/serve compares with: FastAPI and onnxruntime, with preprocessing.

It is set up for throughput: a uvicorn worker per core with uvloop and httptools, one thread per
session, all graph optimizations, inference on the event loop, and no Pydantic validation.
PEER_MODEL is table, minilm or resnet, and PEER_DIR has the files.
"""

import io
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
from fastapi import FastAPI, Request, Response

MODEL, FOLDER = os.environ["PEER_MODEL"], Path(os.environ["PEER_DIR"])
Predictor = Callable[[bytes], list[dict[str, Any]]]

options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
options.graph_optimization_level = onnxruntime.GraphOptimizationLevel.ORT_ENABLE_ALL
session = onnxruntime.InferenceSession(FOLDER / f"{MODEL}.onnx", options, ["CPUExecutionProvider"])


def run(x: np.ndarray) -> np.ndarray:
    return session.run(None, {"input": x})[0]


def classify(x: np.ndarray, names: list[str]) -> list[dict[str, Any]]:
    logits = run(x)
    sums = np.exp(logits - logits.max(1, keepdims=True)).sum(1)
    return [{"class": names[i], "probability": 1 / s} for i, s in zip(logits.argmax(1).tolist(), sums.tolist(), strict=True)]


def table() -> Predictor:
    from safetensors import safe_open

    with safe_open(FOLDER / "table.safetensors", "np") as file:
        fit = json.loads(file.metadata()["lockstep.fit"])
    numbers, categories, width = [], [], 0
    for c in fit["columns"]:
        if c["type"] == "number":
            numbers.append((c["name"], width, c.get("shift", 0), c["scale"]))
        else:
            categories.append((c["name"], {word: width + i for i, word in enumerate(c["categories"])}))
        width += len(c.get("categories", [0]))

    def predict(body: bytes) -> list[dict[str, Any]]:
        records = json.loads(body)
        x = np.zeros((len(records), width), np.float32)
        for row, record in zip(x, records, strict=True):
            for name, at, shift, scale in numbers:
                row[at] = (record[name] - shift) / scale
            for name, places in categories:
                row[places[record[name]]] = 1
        return classify(x, fit["classes"])

    return predict


def minilm() -> Predictor:
    from tokenizers import Tokenizer

    tokenizer = Tokenizer.from_file(str(FOLDER / "tokenizer.json"))
    tokenizer.no_padding()
    return lambda body: [{"values": run(np.array([tokenizer.encode(r["text"]).ids]))[0].tolist()} for r in json.loads(body)]


def resnet() -> Predictor:
    from PIL import Image

    mean, std = np.array([[0.485, 0.456, 0.406], [0.229, 0.224, 0.225]], np.float32)[:, :, None, None] * 255
    names = [f"LABEL_{i}" for i in range(1000)]

    def predict(body: bytes) -> list[dict[str, Any]]:
        image = Image.open(io.BytesIO(body)).convert("RGB")
        width, height = (side * int(224 / 0.95) // min(image.size) for side in image.size)
        left, top = round((width - 224) / 2), round((height - 224) / 2)
        image = image.resize((width, height), Image.Resampling.BICUBIC).crop((left, top, left + 224, top + 224))
        return classify(((np.asarray(image).transpose(2, 0, 1).astype(np.float32, order="C") - mean) / std)[None], names)

    return predict


predictor = {"table": table, "minilm": minilm, "resnet": resnet}[MODEL]()
app = FastAPI()


@app.post("/predict")
async def predict(request: Request) -> Response:
    return Response(json.dumps({"predictions": predictor(await request.body())}), media_type="application/json")
