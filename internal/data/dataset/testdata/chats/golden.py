"""Writes chat datasets, a tiny tokenizer, and the tokens and labels that TRL trains on.

Run it in this folder. It needs trl, datasets and pyarrow, and downloads SmolLM3's template.
"""

import gzip
import json
import tempfile
from datetime import datetime
from pathlib import Path
from typing import Any
from unittest import mock

import pyarrow as pa
import pyarrow.parquet as pq
import trl
from datasets import IterableDataset
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer, decoders, models, pre_tokenizers, trainers
from transformers import LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast

Record = dict[str, Any]


def says(role: str, content: Any, **more: Any) -> Record:
    return {"role": role, "content": content, **more}


def call(name: str, arguments: Any) -> Record:
    return {"type": "function", "function": {"name": name, "arguments": arguments}}


def share(*turns: tuple[str, str]) -> list[Record]:
    return [{"from": who, "value": value} for who, value in turns]


def parts(*texts: str) -> list[Record]:
    return [{"type": "text", "text": text} for text in texts]


def schema(name: str, description: str, **types: str) -> Record:
    properties = {key: {"type": kind} for key, kind in types.items()}
    parameters = {"type": "object", "properties": properties}
    return {"name": name, "description": description, "parameters": parameters}


SYSTEM = says("system", "Be brief.")
Q1, A1 = says("user", "Où est Zürich?"), says("assistant", "In Switzerland.")
Q2, A2 = says("user", "And Oslo?\nSay it."), says("assistant", "In Norway. 🙂")
WEATHER = schema("weather", "Today's weather <here> & now", town="string", at="number")
CLOCK = schema("clock", 'The "local" time', zone="string")
TOOLS = [{"type": "function", "function": f} for f in (WEATHER, CLOCK)]
OSLO, ZONE = {"town": "Tromsø", "at": 12.0}, {"zone": "CET"}
ONE = says("assistant", "", tool_calls=[call("weather", OSLO)])
TWO = says("assistant", "Wait.", tool_calls=[call("weather", OSLO), call("clock", ZONE)])
COLD, NOON = says("tool", '{"degrees": -3}'), says("tool", "noon")
THINKS = {**A1, "reasoning_content": "It is a Swiss town."}
INLINE = says("assistant", "<think>\nIt is a Swiss town.\n</think>\n\nIn Switzerland.")
NO_THINKING = {"chat_template_kwargs": {"enable_thinking": False}}
AS_TEXT = [call("weather", json.dumps(OSLO))]
CALLED = json.dumps({"name": "weather", "arguments": OSLO})

# For each file, its records. A pair has the record of the file, then its form for TRL, which does
# not read Alpaca, the roles of ShareGPT, a key system, or arguments in a string.
FILES: dict[str, list[Record | tuple[Record, Record]]] = {
    "messages": [
        {"messages": [Q1, A1]},
        {"messages": [SYSTEM, Q1, A1, Q2, A2]},
        ({"system": "Be brief.", "messages": [Q1, A1]}, {"messages": [SYSTEM, Q1, A1]}),
    ],
    "parts": [
        (
            {"messages": [says(m["role"], parts(m["content"])) for m in (Q1, A1)]},
            {"messages": [Q1, A1]},
        )
    ],
    "sharegpt": [
        (
            {
                "conversations": share(
                    ("system", "Be brief."),
                    ("human", Q1["content"]),
                    ("gpt", A1["content"]),
                    ("human", Q2["content"]),
                    ("gpt", A2["content"]),
                )
            },
            {"messages": [SYSTEM, Q1, A1, Q2, A2]},
        )
    ],
    "alpaca": [
        (
            {"instruction": Q1["content"], "input": "", "output": A1["content"]},
            {"prompt": [Q1], "completion": [A1]},
        ),
        (
            {"instruction": "And Oslo?", "input": "Say it.", "output": A2["content"]},
            {"prompt": [Q2], "completion": [A2]},
        ),
    ],
    "completion": [
        {"prompt": [Q1], "completion": [A1]},
        {"prompt": [SYSTEM, Q1, A1, Q2], "completion": [A2]},
    ],
    "tools": [
        {"tools": TOOLS, "messages": [Q1, ONE, COLD, A1]},
        {"tools": TOOLS[1:], "messages": [SYSTEM, Q1, A1]},
    ],
    "parallel-calls": [{"tools": TOOLS, "messages": [Q1, TWO, COLD, NOON, A1, Q2, A2]}],
    "tools-as-text": [
        (
            {
                "tools": json.dumps(TOOLS),
                "messages": [Q1, says("assistant", None, tool_calls=AS_TEXT), COLD, A1],
            },
            {"tools": json.dumps(TOOLS), "messages": [Q1, ONE, COLD, A1]},
        )
    ],
    "sharegpt-tools": [
        (
            {
                "tools": json.dumps([WEATHER, CLOCK]),
                "conversations": share(
                    ("human", Q1["content"]),
                    ("function_call", CALLED),
                    ("observation", COLD["content"]),
                    ("gpt", A1["content"]),
                ),
            },
            {"tools": TOOLS, "messages": [Q1, ONE, COLD, A1]},
        )
    ],
    "tools-unused": [{"tools": TOOLS, "messages": [Q1, A1]}],
    "reasoning": [{"messages": [Q1, THINKS]}, {"messages": [Q1, THINKS, Q2, THINKS]}],
    "think-tags": [{"messages": [Q1, INLINE]}, {"messages": [SYSTEM, Q2, INLINE]}],
    "no-thinking": [
        {"messages": [Q1, A1], **NO_THINKING},
        {"messages": [Q1, A1, Q2, A2], **NO_THINKING},
    ],
}

PLAIN = ["messages", "parts", "sharegpt", "alpaca", "completion"]
CALLS = ["tools", "tools-as-text", "sharegpt-tools"]
THINKING = ["think-tags", "no-thinking"]
R1_END = "<｜end▁of▁sentence｜>"
# For each template, the token that ends an answer and the files.
TEMPLATES = {
    "smollm2": ("<|im_end|>", PLAIN),
    "smollm3": ("<|im_end|>", [*PLAIN, *THINKING, "tools-unused"]),
    "qwen2_5": ("<|im_end|>", [*PLAIN, *CALLS, "parallel-calls"]),
    "qwen3": ("<|im_end|>", [*PLAIN, *CALLS, *THINKING, "parallel-calls", "reasoning"]),
    "llama3_1": ("<|eot_id|>", PLAIN + CALLS),
    "gemma3": ("<end_of_turn>", PLAIN),
    "mistral": ("</s>", PLAIN),
    "deepseek_r1_distill": (R1_END, ["think-tags"]),
    "deepseek_r1_distill_v2": (R1_END, [*PLAIN, "think-tags"]),
}
SPECIAL = ["<s>", "</s>", "<|im_start|>", "<|im_end|>", "<start_of_turn>", "<end_of_turn>"]
SPECIAL += ["<|start_header_id|>", "<|end_header_id|>", "<|eot_id|>", R1_END]
ADDED = ["<think>", "</think>", "<｜User｜>", "<｜Assistant｜>"]


def template(name: str) -> str:
    if name == "smollm3":
        path = Path(hf_hub_download("HuggingFaceTB/SmolLM3-3B", "chat_template.jinja"))
    else:
        path = Path(trl.__file__).parent / "chat_templates" / f"{name}.jinja"
    return path.read_text()


def new_tokenizer() -> Tokenizer:
    t = Tokenizer(models.BPE())
    t.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
    t.decoder = decoders.ByteLevel()
    trainer = trainers.BpeTrainer(
        vocab_size=600,
        special_tokens=SPECIAL,
        initial_alphabet=pre_tokenizers.ByteLevel.alphabet(),
        show_progress=False,
    )
    t.train_from_iterator([json.dumps(FILES), template("smollm3")], trainer)
    t.add_tokens(ADDED)
    return t


def trained_on(t: PreTrainedTokenizerFast, record: Record) -> Record:
    """Returns what SFTTrainer makes of a record, with a loss on answers or completions."""
    config = LlamaConfig(
        vocab_size=len(t),
        hidden_size=4,
        intermediate_size=4,
        num_hidden_layers=1,
        num_attention_heads=1,
    )
    with tempfile.TemporaryDirectory() as folder:
        args = trl.SFTConfig(
            folder,
            assistant_only_loss="messages" in record,
            max_length=None,
            max_steps=1,
            use_cpu=True,
            bf16=False,
            report_to="none",
        )
        data = IterableDataset.from_generator(lambda: iter([record]))  # Arrow would add nulls
        trainer = trl.SFTTrainer(
            LlamaForCausalLM(config), args, train_dataset=data, processing_class=t
        )
        (row,) = trainer.train_dataset
    mask = "".join("01"[label >= 0] for label in row["labels"])
    return {"ids": row["input_ids"], "mask": mask}


def by_answer(t: PreTrainedTokenizerFast, record: Record) -> list[Record]:
    """Splits a conversation into prompts and completions if the template rewrites its answers."""
    messages = record.get("messages", [])
    rest = {key: value for key, value in record.items() if key != "messages"}
    arguments = record.get("chat_template_kwargs", {})

    def render(n: int) -> str:
        return str(t.apply_chat_template(messages[:n], tokenize=False, **arguments))

    answers = [i for i, m in enumerate(messages) if m["role"] == "assistant"]
    if all(render(len(messages)).startswith(render(i + 1)) for i in answers):
        return [record]
    return [{"prompt": messages[:i], "completion": [messages[i]], **rest} for i in answers]


def main() -> None:
    for_trl = {}
    for name, records in FILES.items():
        pairs = [r if isinstance(r, tuple) else (r, r) for r in records]
        rows, for_trl[name] = [p[0] for p in pairs], [p[1] for p in pairs]
        lines = [json.dumps(row, ensure_ascii=False) + "\n" for row in rows]
        Path(f"{name}.jsonl").write_text("".join(lines))
        table = pa.Table.from_struct_array(pa.array(rows))
        pq.write_table(table, f"{name}.parquet", store_schema=False, write_statistics=False)
    tokenizer, templates = new_tokenizer(), {}
    for name, (end, files) in TEMPLATES.items():
        config = {"bos_token": "<s>", "eos_token": end, "chat_template": template(name)}
        t = PreTrainedTokenizerFast(tokenizer_object=tokenizer, **config)
        want = {
            file: [trained_on(t, part) for r in for_trl[file] for part in by_answer(t, r)]
            for file in files
        }
        templates[name] = {"config": config, "files": want}
    golden = {"tokenizer": json.loads(tokenizer.to_str()), "templates": templates}
    Path("golden.json.gz").write_bytes(gzip.compress(json.dumps(golden).encode(), mtime=0))


if __name__ == "__main__":
    with mock.patch("transformers.utils.chat_template_utils.datetime") as clock:
        clock.now.return_value = datetime(2024, 7, 26)  # as in lockstep
        main()
