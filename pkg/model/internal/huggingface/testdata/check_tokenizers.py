"""Compares the ids of AutoTokenizer on exported tokenizers with those of training, for awkward texts.

    python pkg/model/internal/huggingface/testdata/check_tokenizers.py [MODEL ...]

It needs go, transformers and huggingface.co. It downloads no weights. A MODEL is a name on the Hub.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import transformers
from huggingface_hub import snapshot_download

MODELS = [
    "HuggingFaceTB/SmolLM2-135M-Instruct",
    "HuggingFaceTB/SmolLM3-3B",
    "distilbert/distilgpt2",
    "answerdotai/ModernBERT-base",
    "FacebookAI/roberta-base",
    "FacebookAI/xlm-roberta-base",
    "google-bert/bert-base-cased",
    "google/bert_uncased_L-2_H-128_A-2",
    "distilbert/distilbert-base-uncased",
    "sentence-transformers/all-MiniLM-L6-v2",
    "sentence-transformers/all-mpnet-base-v2",
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
]
FILES = [
    "config.json",
    "tokenizer.json",
    "*_config.json",
    "*tokens*.json",
    "vocab.*",
    "merges.txt",
    "modules.json",
]
TEXTS = [
    "Steps:\n\n1. Boil water.\n\n2. Add  12345 leaves",
    " Peter likes Oslo, U.S.A. and it's I'LL ",
    "\tdef f(x):\r\n        return x  # ok\n",
    "Caf\u00e9 cafe\u0301 \ufb01ne \uff21\u2460 \u0130stanbul STRA\u1e9eE a\u00a0b\u200bc\u00ad",
    "\u4f60\u597d \u0939\u093f\u0928\u094d\u0926\u0940 \u0e2a\u0e27\u0e31\u0e2a \U0001f469\u200d\U0001f467",
    "a <mask> b [MASK] c<s> d</s>e <unk> [UNK] <pad>[SEP]<|endoftext|> <|im_end|>\n<bos><tool_call>",
    "\n",
    "x" * 120,
]


def differences(folder: Path, want: dict[str, Any]) -> list[str]:
    """Returns the forms of input for which an export has other ids, and the roles of tokens that it has lost."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
    if folder.name == "tags":
        got = {
            "words": tokenizer(
                [text.split(" ") for text in TEXTS], is_split_into_words=True
            ).input_ids
        }
    else:
        pairs = tokenizer(TEXTS[1:] + TEXTS[:1], TEXTS, return_token_type_ids=True)
        got = {
            "text": tokenizer(TEXTS).input_ids,
            "pair": pairs.input_ids,
            "types": pairs.token_type_ids,
        }
    wrong = [form for form, ids in got.items() if ids != want[form]]
    if folder.name == "classes":
        roles = transformers.AutoTokenizer.from_pretrained(
            folder.parent / "base"
        ).special_tokens_map
        wrong += [
            role
            for role, token in roles.items()
            if tokenizer.special_tokens_map.get(role) != token
        ]
    return wrong


def main(root: Path) -> int:
    transformers.logging.set_verbosity_error()
    (root / "texts.json").write_text(json.dumps(TEXTS))
    for name in sys.argv[1:] or MODELS:
        (root / Path(name).name).mkdir()
        (root / Path(name).name / "base").symlink_to(
            snapshot_download(name, allow_patterns=FILES)
        )
    test = [
        "go",
        "test",
        ".",
        "-run",
        "WritePublishedTokenizers",
        "-tokenizers",
        str(root),
    ]
    subprocess.run(test, cwd=Path(__file__).parent.parent, check=True)
    failed = 0
    for file in sorted(root.glob("*/expected.json")):
        expected = json.loads(file.read_text())
        for task, note in expected["notes"].items():
            wrong = differences(file.parent / task, expected["ids"])
            print(file.parent.name, task, wrong or "ok", note)
            failed += bool(wrong) and "AutoTokenizer" not in note
    return min(failed, 1)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(main(Path(directory)))
