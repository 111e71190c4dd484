"""Writes encoders.json: the embeddings that transformers computes with the published weights of encoders.

    python encoders.py    needs torch, torchvision and transformers

An embedding is the mean of a text's hidden states, or the class token of an image. It is scaled to length 1,
and every eighth element is kept.
"""

import json
from pathlib import Path
from typing import Any

import torch
import transformers as tf
from huggingface_hub import hf_hub_download
from PIL import Image

TEXT_MODELS = ["FacebookAI/roberta-base", "FacebookAI/xlm-roberta-base", "sentence-transformers/all-mpnet-base-v2", "answerdotai/ModernBERT-base"]
IMAGE_MODEL, PHOTO = "facebook/dinov2-small", Path(__file__).parents[3] / "internal/models/pretrained/testdata/photo.png"
TEXTS = ["Où est le café, 東京?", "A <pad> or [PAD] within<pad><pad> a text", "One two three four five six. " * 11 + "Beyond a local window."]


def golden(name: str) -> dict[str, Any]:
    commit = Path(hf_hub_download(name, "config.json")).parent.name
    model = tf.AutoModel.from_pretrained(name, revision=commit).eval()
    result: dict[str, Any] = {"model": f"hf://{name}@{commit}"}
    if name == IMAGE_MODEL:
        auto: Any = tf.AutoImageProcessor  # lockstep resizes as Pillow does; torchvision rounds some pixels differently
        pixels = auto.from_pretrained(name, revision=commit, backend="pil")(Image.open(PHOTO).convert("RGB"), return_tensors="pt")
        vectors = [model(**pixels).pooler_output[0]]
    else:
        tokenizer: Any = tf.AutoTokenizer.from_pretrained(name, revision=commit)
        vectors = [model(**tokenizer(text, return_tensors="pt")).last_hidden_state[0].mean(0) for text in TEXTS]
        result["texts"] = TEXTS
    return result | {"embeddings": [[round(x, 7) for x in (v / v.norm())[::8].tolist()] for v in vectors]}


if __name__ == "__main__":
    with torch.no_grad():
        lines = [json.dumps(golden(name), separators=(",", ":")) for name in [*TEXT_MODELS, IMAGE_MODEL]]
    Path(__file__).with_suffix(".json").write_text("[\n" + ",\n".join(lines) + "\n]\n")
