"""Records the ids that transformers gives for folders without tokenizer.json.

Run it in this folder. The vocabularies are those of the tiny tokenizers.
"""

import gzip
import json
import tempfile
from pathlib import Path
from typing import Any

from transformers import AutoTokenizer

TEXTS = [
    "Where is my Card? Café 中文 don't 12345\n\n ok",
    "a [MASK] b <mask> c [mask] [SEP]</s> <|endoftext|><|im_end|> x",
    " NewWord newword xNewWordx <extra> <EXTRA> <Late> <late> <s> e\u0301",
]
CONFIG, SPECIAL = "tokenizer_config.json", "special_tokens_map.json"
ADDED = {"added_tokens.json": {"<extra>": 9001, "NewWord": 9000}}
LISTED = {
    "9000": {"content": "NewWord", "single_word": True, "normalized": False},
    "9001": {"content": "<extra>", "special": True, "lstrip": True, "rstrip": True},
}
MASK = {"content": "<mask>", "lstrip": True, "normalized": True}
CASES: dict[str, tuple[str, str, dict[str, Any]]] = {
    "bert": ("bert", "bert", {}),
    "cased": ("bert", "distilbert", {CONFIG: {"do_lower_case": False}, **ADDED}),
    "accents": (
        "bert",
        "bert",
        {CONFIG: {"strip_accents": False, "tokenize_chinese_chars": False}},
    ),
    "added": (
        "bert",
        "bert",
        {SPECIAL: {"additional_special_tokens": ["<extra>", "<Late>"]}, **ADDED},
    ),
    "listed": (
        "bert",
        "bert",
        {
            CONFIG: {"added_tokens_decoder": LISTED, "bos_token": "<Late>"},
            SPECIAL: {"eos_token": "<late>"},
        },
    ),
    "mpnet": ("bert", "mpnet", {}),
    "gpt2": ("gpt2", "gpt2", {SPECIAL: {"pad_token": "<extra>"}, **ADDED}),
    "bos": (
        "gpt2",
        "gpt2",
        {CONFIG: {"add_bos_token": True, "add_prefix_space": True}},
    ),
    "roberta": ("roberta", "roberta", {}),
    "mask": ("roberta", "roberta", {SPECIAL: {"mask_token": MASK}}),
    "qwen2": (
        "qwen2",
        "qwen2",
        {CONFIG: {"tokenizer_class": "Qwen2Tokenizer", "eos_token": "<|im_end|>"}},
    ),
}


def record(tiny: str, family: str, settings: dict[str, Any]) -> dict[str, Any]:
    model = json.loads(gzip.decompress(Path(f"tiny/{tiny}.json.gz").read_bytes()))
    vocab, merges = model["model"]["vocab"], model["model"].get("merges")
    settings = {"config.json": {"model_type": family}, **settings}
    files = {name: json.dumps(value) for name, value in settings.items()}
    if merges is None:
        tokens = dict.fromkeys(["[PAD]", "[UNK]", *sorted(vocab, key=vocab.get)])
        words = {"vocab.txt": "".join(token + "\n" for token in tokens)}
    else:
        lines = "".join((m if isinstance(m, str) else " ".join(m)) + "\n" for m in merges)
        words = {"vocab.json": json.dumps(vocab), "merges.txt": "#version: 0\n" + lines}
    with tempfile.TemporaryDirectory() as folder:
        for name, text in (files | words).items():
            Path(folder, name).write_text(text)
        t = AutoTokenizer.from_pretrained(folder)
    ids = [t(text).input_ids for text in TEXTS] + [t(*TEXTS[:2]).input_ids]
    plain = [t.backend_tokenizer.decode(row) for row in ids]
    return {"Files": files | words, "IDs": ids, "Decoded": plain}


golden = {"Texts": TEXTS, "Cases": {k: record(*case) for k, case in CASES.items()}}
Path("convert.json.gz").write_bytes(gzip.compress(json.dumps(golden).encode(), mtime=0))
