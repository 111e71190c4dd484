"""Runs the scripts of the guide, before and after their change."""

import copy
import re
from pathlib import Path
from typing import Any

import pytest
import torch
from torch import nn
from torch.utils.data import DataLoader

import lockstep.torch

GUIDE = Path(__file__).parents[3].joinpath("docs/train/pytorch.md").read_text()
PLAIN, HUGGING_FACE, LIGHTNING = re.findall(r"```diff\n(.*?)```", GUIDE, re.DOTALL)


def run(diff: str, sign: str, names: dict[str, Any]) -> dict[str, Any]:
    torch.manual_seed(0)
    exec("\n".join(line[1:] for line in diff.splitlines() if line[:1] in (" ", sign)), names)  # noqa: S102
    return names


def test_plain_script(capsys: pytest.CaptureFixture[str]) -> None:
    for sign in "-+":
        names = run(PLAIN, sign, {})
        _, _, accuracy = capsys.readouterr().out.split()
        assert float(accuracy) > 0.9
    exec("".join(re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)), names)  # noqa: S102
    assert Path("more.safetensors").exists()


def test_hugging_face_script() -> None:
    hf = pytest.importorskip("transformers")
    torch.manual_seed(0)
    tokenizer = hf.BertTokenizer(
        vocab={word: i for i, word in enumerate(["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]", "a", "b"])}
    )
    sizes = {"vocab_size": 7, "hidden_size": 8, "intermediate_size": 12, "num_hidden_layers": 1, "num_attention_heads": 2}
    start = hf.BertForSequenceClassification(hf.BertConfig(**sizes, hidden_dropout_prob=0, attention_probs_dropout_prob=0)).eval()
    dataset = [{**tokenizer("a " * (i % 5) + "b " * (40 // (i + 1))), "label": int(i % 3 == 0)} for i in range(40)]
    names = {"torch": torch, "nn": nn, "DataLoader": DataLoader, "lockstep": lockstep, "tokenizer": tokenizer, "dataset": dataset}
    names |= {name: getattr(hf, name) for name in ("DataCollatorWithPadding", "get_linear_schedule_with_warmup")}
    script = HUGGING_FACE.replace("shuffle=True", "shuffle=False")  # a job shuffles in its own way
    before, after = (run(script, sign, names | {"model": copy.deepcopy(start)})["model"] for sign in "-+")
    first, want, got = (nn.utils.parameters_to_vector(m.parameters()) for m in (start, before, after))
    assert (got - want).norm() < 0.01 * (want - first).norm()
    shuffled = nn.utils.parameters_to_vector(run(HUGGING_FACE, "+", names | {"model": copy.deepcopy(start)})["model"].parameters())
    assert 0 < (shuffled - got).norm() < 0.7 * (got - first).norm()
