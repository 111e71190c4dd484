"""Wrote 798c5c7.zip, the data and start weights of the first frozen jobs. Later jobs bring an archive of their own.

    python 798c5c7.py CHECKOUT-OF-798c5c7

Needs numpy, torch, safetensors, Pillow, pyarrow and openpyxl. All records are made up, and all weights are random.
"""

import csv
import datetime
import gzip
import json
import os
import random
import shutil
import struct
import sys
import tempfile
import zipfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import openpyxl
import pyarrow as pa
import pyarrow.parquet as pq
import safetensors.torch
import torch
from PIL import Image

SOURCE = Path(sys.argv[1]).resolve()
ARCHIVE = Path(__file__).resolve().with_suffix(".zip")
WORDS = ["the", "Café", "isn’t", "open", "naïve", "12", "rooms,", "view!", "日本", "🙂", "ﬁne", "small", "old", "Street"]

# The tokenizer of each model, from internal/tokenizer/testdata/tiny. None is the one that has a token for each letter.
TOKENIZERS = {
    "bert": "bert", "distilbert": "bert", "roberta": "roberta", "xlm-roberta": "xlmr", "mpnet": "bert", "modernbert": "roberta",
    "embeddinggemma": "unigram-bytes", "gpt2": "gpt2", "llama": None, "llama3": "llama3", "mistral": "llama2", "qwen2-yarn": None,
    "qwen3": "qwen2", "qwen3.5": None, "smollm3": "smollm", "gemma3": None, "gemma4-e": None, "gemma4-unified": None, "phi4-mini": "tekken",
}  # fmt: skip

Row = dict[str, Any]


def sentence() -> str:
    return " ".join(random.choices(WORDS, k=random.randint(2, 6)))


def write_csv(name: str, rows: list[Row], separator: str = ",", encoding: str = "utf-8") -> None:
    with open(name, "w", newline="", encoding=encoding) as file:
        writer = csv.DictWriter(file, list(rows[0]), delimiter=separator)
        writer.writeheader()
        writer.writerows(rows)


def write_lines(name: str, rows: Iterable[Row]) -> None:
    Path(name).write_text("".join(json.dumps(row) + "\n" for row in rows))


def day(number: int) -> datetime.date:
    return datetime.date(2024, 1, 1) + datetime.timedelta(number)


def flat() -> Row:
    area = round(random.uniform(20, 120), 1)
    return {
        "area": area,
        "age": random.choice([None, *random.sample(range(80), 7)]),
        "city": random.choice(["Bern", "Zürich", "Chur"]),
        "listed": day(random.randrange(500)),
        "extras": "|".join(random.sample(["lift", "garden", "garage"], random.randint(1, 2))),
        "sold": "yes" if area + random.gauss(0, 20) > 70 else "no",
        "rent": round(12 * area + random.uniform(0, 500)),
    }


def tables() -> None:
    flats = [flat() for _ in range(160)]
    write_csv("flats.csv", flats)
    pq.write_table(pa.Table.from_pylist(flats), "flats.parquet", compression="zstd")

    book = openpyxl.Workbook()
    book.active.append(list(flats[0]))
    for row in flats:
        book.active.append(list(row.values()))
    book.save("flats.xlsx")

    spelled = [
        {
            "area": f"{row['area']} m²".replace(".", ","),
            "city": row["city"],
            "listed": row["listed"].strftime("%d.%m.%Y"),
            "visit": f"{random.randrange(24)}:{random.randrange(60):02}",
            "rent": f"{row['rent']},50 €",
        }
        for row in flats
    ]
    write_csv("spelled.csv", spelled, ";", "cp1252")

    write_csv("texts.csv", [{"text": sentence(), "reply": sentence(), "kind": "abc"[i % 3], "score": random.randrange(100) / 10} for i in range(48)])
    write_csv("ratings.csv", [{"user": f"u{i % 12}", "item": f"i{random.randrange(30)}", "stars": random.randint(1, 5), "day": day(i)} for i in range(200)])
    write_csv("sales.csv", [{"day": day(i // 2), "shop": "ab"[i % 2], "sale": int(i % 9 == 0), "units": i + i // 2 % 7 * 5 + random.randrange(9)} for i in range(180)])
    shutil.copy(SOURCE / "internal/data/dataset/testdata/nested/t.jsonl", "nested.jsonl")


def texts() -> None:
    Path("text.txt").write_text("\n".join(sentence() for _ in range(40)))
    write_lines("documents.jsonl", ({"text": sentence()} for _ in range(24)))
    write_lines("chats.jsonl", ({"messages": [{"role": role, "content": sentence()} for role in ("user", "assistant")]} for _ in range(24)))
    write_lines("ranked.jsonl", ({"query": sentence(), "pos": [sentence()], "neg": [sentence(), sentence()]} for _ in range(24)))

    chats = SOURCE / "internal/data/dataset/testdata/chats"
    Path("tools.jsonl").write_text("".join((chats / f"{name}.jsonl").read_text() for name in ("tools", "parallel-calls", "reasoning", "messages")))

    with open("entities.conll", "w") as file:
        for _ in range(32):
            file.writelines(f"{word} {random.choice(['O', 'O', 'B-LOC', 'I-LOC'])}\n" for word in sentence().split())
            file.write("\n")


def arrays(rng: np.random.Generator) -> None:
    np.save("numbers.npy", np.hstack([rng.normal(size=(300, 4)), rng.dirichlet([1, 1], 300)]).astype("float32"))
    np.savez_compressed(
        "arrays.npz",
        x=rng.normal(size=(44, 6, 4)).astype("float16"),
        ids=rng.integers(0, 9000, (44, 6)),
        length=rng.integers(1, 7, 44),
        labels=rng.integers(1, 4, (44, 2)),
        y=rng.normal(size=(44, 2)),
    )


def images(rng: np.random.Generator) -> None:
    Path("images.idx.gz").write_bytes(gzip.compress(struct.pack(">4I", 0x803, 48, 12, 12) + rng.bytes(48 * 12 * 12)))
    Path("labels.idx").write_bytes(struct.pack(">2I", 0x801, 48) + bytes(i % 4 for i in range(48)))

    for i, file in enumerate(sorted((SOURCE / "internal/format/imagefile/testdata/saved").iterdir())):
        os.makedirs(f"formats/{i % 2}", exist_ok=True)
        shutil.copy(file, f"formats/{i % 2}")

    rows = []
    for i in range(24):
        name = f"photos/{i % 3}/{i}.jpg"
        os.makedirs(os.path.dirname(name), exist_ok=True)
        image = Image.fromarray(rng.integers(0, 256, (5, 5, 3), "uint8")).resize((30 + i, 50 - i) if i else (400, 300))
        image.save(name, subsampling=i % 3, progressive=i % 2)
        rows.append({"photo": name, "text": sentence(), "price": random.randrange(100)})
    write_csv("photos.csv", rows)


def add_tokenizer(folder: Path, name: str | None) -> None:
    """Give a model a tokenizer, and as many embeddings as that has tokens."""
    if name is None:
        shutil.copytree(SOURCE / "internal/data/dataset/testdata/letters", folder, dirs_exist_ok=True)
        return

    tokenizer = gzip.decompress((SOURCE / f"internal/tokenizer/testdata/tiny/{name}.json.gz").read_bytes())
    (folder / "tokenizer.json").write_bytes(tokenizer)

    config = json.loads((folder / "config.json").read_text())
    settings = {"bos_token": "<s>", "eos_token": "<|im_end|>"}
    if folder.name == "qwen3":
        templates = gzip.decompress((SOURCE / "internal/testing/randommodel/testdata/templates.json.gz").read_bytes())
        settings["chat_template"] = json.loads(templates)["qwen3"]
        config["max_position_embeddings"] = 2048
    (folder / "tokenizer_config.json").write_text(json.dumps(settings))

    size = len(json.loads(tokenizer)["model"]["vocab"]) + 4
    tensors = safetensors.torch.load_file(folder / "model.safetensors")
    for key, tensor in tensors.items():
        if any(part in key for part in ("word_embeddings", "tok_embeddings", "embed_tokens", "wte", "lm_head")):
            tensors[key] = (torch.randint(-2, 3, (size, tensor.shape[1])) / 7).to(tensor.dtype)  # few values compress well
    (folder / "model.safetensors").write_bytes(safetensors.torch.save(tensors))
    (folder / "config.json").write_text(json.dumps(config | {"vocab_size": size}))


def models() -> None:
    results = shutil.ignore_patterns("golden.json", "pytorch.safetensors")
    for name in [*TOKENIZERS, "vit", "dinov2", "resnet", "timm-resnext", "adapters/rslora"]:
        shutil.copytree(SOURCE / "internal/models/pretrained/testdata" / name, name, ignore=results)
    for name, tokenizer in TOKENIZERS.items():
        add_tokenizer(Path(name), tokenizer)
    for name in ("encoder", "unet"):
        shutil.copytree(SOURCE / "internal/testing/e2e/testdata/modules" / name, f"modules/{name}", ignore=results)

    with zipfile.ZipFile(SOURCE / "internal/testing/e2e/testdata/released/models/a4b5eab.zip") as released:
        released.extract("words.safetensors")


def wide_llama() -> None:
    """Write a model whose layers are wide enough for int8."""
    folder = Path(shutil.copytree("llama", "wide-llama"))
    config = json.loads((folder / "config.json").read_text())
    config |= {key: 8 * config[key] for key in ("hidden_size", "intermediate_size", "head_dim", "vocab_size")}
    (folder / "config.json").write_text(json.dumps(config))

    tensors = safetensors.torch.load_file(folder / "model.safetensors")
    tensors = {key: torch.kron(torch.randint(1, 4, [8] * tensor.dim()) / 8, tensor) for key, tensor in tensors.items()}
    (folder / "model.safetensors").write_bytes(safetensors.torch.save(tensors))


def main() -> None:
    random.seed(1)
    torch.manual_seed(1)
    rng = np.random.default_rng(1)

    with zipfile.ZipFile(ARCHIVE, "x", zipfile.ZIP_DEFLATED) as archive, tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        tables()
        texts()
        arrays(rng)
        images(rng)
        models()
        wide_llama()
        for file in sorted(Path().rglob("*")):
            archive.write(file)


if __name__ == "__main__":
    main()
