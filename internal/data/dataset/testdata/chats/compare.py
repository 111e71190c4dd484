"""Writes the tokens and labels that TRL trains on for each answer of some chat files.

TestAnswersOfOtherToolsEqualTRL compares them with lockstep's. Run it in this folder; it needs trl.

    python compare.py
        writes tools.json.gz for the files in tools/, with the tiny tokenizer of golden.py
    python compare.py --out FILE --model FOLDER [--model FOLDER] CHATS...
        uses published tokenizers and templates; name FILE in LOCKSTEP_CHATS for the test

TRL reads neither the marks nor the forms of other tools. So each answer that its tool would train
goes to TRL as a completion, with the messages before it as its prompt.
"""

import argparse
import ast
import csv
import gzip
import json
import tempfile
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any
from unittest import mock

import trl
from datasets import IterableDataset
from tokenizers import Tokenizer
from transformers import LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast

Record = dict[str, Any]

ROLES = {
    "human": "user",
    "gpt": "assistant",
    "function_call": "assistant",
    "observation": "tool",
}


def read(path: Path) -> list[Record]:
    with path.open(newline="") as f:
        if path.suffix == ".csv":
            return [
                {k: ast.literal_eval(v) for k, v in row.items()}
                for row in csv.DictReader(f)
            ]
        text = f.read()
    if path.suffix == ".jsonl":
        lines = [json.loads(line) for line in text.split("\n") if line]
        return [
            {"messages": line} if isinstance(line, list) else line for line in lines
        ]
    records = json.loads(text)
    return records if isinstance(records, list) else [records]


def call(text: str) -> Record:
    return {"type": "function", "function": json.loads(text)}


def message(turn: Record) -> Record:
    """Returns a message as transformers takes it."""
    role, content = (
        turn.get("role", turn.get("from")),
        turn.get("content", turn.get("value")),
    )
    out = {"role": ROLES.get(str(role), role), "content": content}
    if role == "function_call":
        return {**out, "content": "", "tool_calls": [call(str(content))]}
    if not isinstance(content, list):
        return out

    def parts(kind: str) -> list[str]:
        found = [part for part in content if part["type"] == kind]
        return [
            part.get("text", part.get("value", part.get("content"))) for part in found
        ]

    out["content"] = "\n".join(parts("text"))
    if parts("reasoning"):
        out["reasoning_content"] = "".join(parts("reasoning"))
    if parts("tool_call"):
        out["tool_calls"] = [call(text) for text in parts("tool_call")]
    return out


def is_trained(turn: Record) -> bool:
    marks = [turn.get(key, 1) for key in ("weight", "train", "loss_weight", "loss")]
    return (
        message(turn)["role"] == "assistant" and all(marks) and not turn.get("masked")
    )


def completions(record: Record) -> Iterator[Record]:
    """Yields a prompt and a completion for each answer with a loss."""
    if "completion" in record:
        yield record
        return
    turns = record.get("messages", record.get("conversations"))
    if turns is None:
        question = "\n".join(filter(None, [record["instruction"], record["input"]]))
        turns = [
            {"from": "human", "value": question},
            {"from": "gpt", "value": record["output"]},
        ]

    tools = record.get("tools") or []
    tools = json.loads(tools) if isinstance(tools, str) else tools
    tools = [
        t if "function" in t else {"type": "function", "function": t} for t in tools
    ]
    messages = [message(turn) for turn in turns]
    for i, turn in enumerate(turns):
        if i > 0 and is_trained(turn):
            yield {
                "prompt": messages[:i],
                "completion": [messages[i]],
                "tools": tools or None,
            }


def trained_on(tokenizer: Any, records: list[Record]) -> list[Record]:
    config = LlamaConfig(
        vocab_size=len(tokenizer),
        hidden_size=4,
        intermediate_size=4,
        num_hidden_layers=1,
        num_attention_heads=1,
    )
    with tempfile.TemporaryDirectory() as folder:
        args = trl.SFTConfig(
            folder,
            max_length=None,
            max_steps=1,
            use_cpu=True,
            bf16=False,
            report_to="none",
        )
        data = IterableDataset.from_generator(
            lambda: iter(records)
        )  # Arrow would add nulls
        trainer = trl.SFTTrainer(
            LlamaForCausalLM(config),
            args,
            train_dataset=data,
            processing_class=tokenizer,
        )
        return [
            {
                "ids": row["input_ids"],
                "mask": "".join("01"[n >= 0] for n in row["labels"]),
            }
            for row in trainer.train_dataset
        ]


def tiny_tokenizers() -> dict[str, Any]:
    golden = json.loads(gzip.decompress(Path("golden.json.gz").read_bytes()))
    tiny = Tokenizer.from_str(json.dumps(golden["tokenizer"]))
    return {
        name: PreTrainedTokenizerFast(
            tokenizer_object=tiny, **golden["templates"][name]["config"]
        )
        for name in ("smollm2", "qwen3", "llama3_1", "gemma3")
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--out", type=Path, default=Path("tools.json.gz"))
    parser.add_argument("--model", type=Path, action="append", default=[])
    parser.add_argument("chats", type=Path, nargs="*")
    args = parser.parse_args()

    # AutoTokenizer would replace the pre-tokenizer in SmolLM2's tokenizer.json with GPT-2's.
    published = {
        str(m.resolve()): PreTrainedTokenizerFast.from_pretrained(m) for m in args.model
    }
    files = [path.resolve() for path in args.chats] or sorted(Path("tools").iterdir())
    cases = []
    for model, tokenizer in (published or tiny_tokenizers()).items():
        for path in files:
            answers = trained_on(
                tokenizer, [c for r in read(path) for c in completions(r)]
            )
            cases.append({"model": model, "file": str(path), "answers": answers})
    args.out.write_bytes(gzip.compress(json.dumps(cases).encode(), mtime=0))


if __name__ == "__main__":
    with mock.patch("transformers.utils.chat_template_utils.datetime") as clock:
        clock.now.return_value = datetime(2024, 7, 26)  # as in lockstep
        main()
