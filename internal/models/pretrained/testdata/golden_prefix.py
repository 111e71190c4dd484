"""Writes PyTorch's ordinary gradients for a batch whose records begin with the same tokens.

    python golden_prefix.py    needs torch, transformers and peft, and the models that golden.py wrote

PyTorch computes every record in full. For each model, prefix/NAME.safetensors holds the gradient of full fine-tuning,
stored like the model's weights. prefix/NAME.json holds the batch, and the initial values and gradients of LoRA.
"""

import json
import shutil
import tempfile
from pathlib import Path
from typing import Any

import peft
import torch
import transformers as tf

HERE = Path(__file__).parent
MODELS = ["gpt2", "llama3", "qwen2", "qwen2-yarn", "qwen3", "mistral", "smollm3", "gemma3", "gemma4", "gemma4-e", "gemma4-unified", "phi4-mini"]
VOCABULARY, RANK, ALPHA = 40, 2, 4
PREFIX = 19  # longer than the sliding windows, and not a multiple of the alignment of keys
LENGTHS = [25, 21, 70, 30]


def make_batch() -> dict[str, torch.Tensor]:
    """Returns records whose second half has a loss, unless it is part of the prefix. The last record lacks the prefix."""
    ids = torch.randint(2, VOCABULARY, (len(LENGTHS), max(LENGTHS)))
    ids[1:-1, :PREFIX] = ids[0, :PREFIX]
    position, length = torch.arange(max(LENGTHS))[None], torch.tensor(LENGTHS)[:, None]
    ignored = (position >= length) | (position < length // 2) | (position <= PREFIX)
    return {"input_ids": ids, "attention_mask": (position < length).long(), "labels": ids.masked_fill(ignored, -100)}


def numbers(t: torch.Tensor) -> list[float]:
    return [float(f"{x:.7g}") for x in t.flatten().tolist()]


def write_full(name: str, batch: dict[str, torch.Tensor]) -> None:
    model: Any = tf.AutoModelForCausalLM.from_pretrained(HERE / name).eval()
    model(**batch).loss.backward()
    for p in model.parameters():
        p.data = p.grad if p.grad is not None else torch.zeros_like(p)
    with tempfile.TemporaryDirectory() as folder:
        model.save_pretrained(folder)
        shutil.copyfile(Path(folder) / "model.safetensors", HERE / "prefix" / f"{name}.safetensors")


def lora(name: str, batch: dict[str, torch.Tensor]) -> dict[str, Any]:
    model: Any = tf.AutoModelForCausalLM.from_pretrained(HERE / name)
    linear = (torch.nn.Linear, tf.pytorch_utils.Conv1D)
    targets = [n for n, m in model.named_modules() if isinstance(m, linear) and "lm_head" not in n and "vision" not in n]
    # B is random too. With the usual zeros, A would have no gradient.
    config = peft.LoraConfig(r=RANK, lora_alpha=ALPHA, target_modules=targets, fan_in_fan_out=name == "gpt2", init_lora_weights=False)
    model = peft.inject_adapter_in_model(config, model).eval()
    model(**batch).loss.backward()

    adapters = {n.removeprefix(model.base_model_prefix + ".").removeprefix("language_model.").replace(".default", ""): p
                for n, p in model.named_parameters() if "lora_" in n}
    return {"start": {n: numbers(p) for n, p in adapters.items()}, "gradient": {n: numbers(p.grad) for n, p in adapters.items()}}


if __name__ == "__main__":
    (HERE / "prefix").mkdir(exist_ok=True)
    for model_name in MODELS:
        torch.manual_seed(1)
        records = make_batch()
        write_full(model_name, records)
        ids = [row[:n].tolist() for row, n in zip(records["input_ids"], LENGTHS, strict=True)]
        golden = {"input_ids": ids, "prefix": PREFIX, **lora(model_name, records)}
        (HERE / "prefix" / f"{model_name}.json").write_text(json.dumps(golden, separators=(",", ":")) + "\n")
