"""Writes PEFT adapters for the tiny models, and what PEFT computes with them.

    python golden_adapters.py    after golden.py; needs torch, transformers and peft

Each folder in adapters is as save_pretrained wrote it. Its golden.json has the batch of the base model, the outputs, the losses of ten
further steps of AdamW, and a continuation with a repetition penalty.
"""

import json
from typing import Any

import peft
import torch
import transformers as tf
from golden import ALPHA, DECODERS, HERE, LENGTHS, LR, RANK, STEPS, numbers

ADAPTERS: dict[str, tuple[str, dict[str, Any]]] = {
    "attention": ("llama", {"target_modules": ["q_proj", "v_proj"], "lora_dropout": 0.1}),
    "rslora": ("llama", {"target_modules": "all-linear", "use_rslora": True}),
    "patterns": ("llama", {"target_modules": r".*\.1\..*_proj", "rank_pattern": {"q_proj": 3}, "alpha_pattern": {"mlp.(up|down)_proj": 7},
                           "modules_to_save": ["model.norm"]}),
    "conv1d": ("gpt2", {"target_modules": ["c_attn", "mlp.c_proj"], "fan_in_fan_out": True, "layers_to_transform": [1]}),
    "classifier": ("distilbert", {"target_modules": ["q_lin", "lin1"]}),
    "pooler": ("bert", {"target_modules": "all-linear"}),
}


def write(name: str, base: str, settings: dict[str, Any]) -> None:
    torch.manual_seed(1)
    decoder = base in DECODERS
    auto: Any = tf.AutoModelForCausalLM if decoder else tf.AutoModelForSequenceClassification
    config = peft.LoraConfig(r=RANK, lora_alpha=ALPHA, task_type="CAUSAL_LM" if decoder else "SEQ_CLS", **settings)
    model = peft.get_peft_model(auto.from_pretrained(HERE / base), config).eval()
    trained = [p for p in model.parameters() if p.requires_grad]
    with torch.no_grad():
        for p in trained:
            p.add_(torch.randn_like(p) * 0.2)
    folder = HERE / "adapters" / name
    model.peft_config["default"].base_model_name_or_path = "tiny/" + base
    model.save_pretrained(folder, save_embedding_layers=False)
    (folder / "README.md").unlink(missing_ok=True)

    old = json.loads((HERE / base / "golden.json").read_text())
    golden = {key: old[key] for key in ("input_ids", "token_type_ids", "labels")}
    batch = {key: torch.tensor([row + [1] * (max(LENGTHS) - len(row)) for row in old[key]]) for key in ("input_ids", "token_type_ids") if old[key]}
    position, length = torch.arange(max(LENGTHS))[None], torch.tensor(LENGTHS)[:, None]
    batch["attention_mask"] = (position < length).long()
    batch["labels"] = batch["input_ids"].masked_fill((position >= length) | (position < length // 2), -100) if decoder else torch.tensor(old["labels"])
    logits = model(**batch).logits
    golden["logits"] = numbers(torch.stack([row[n - 1] for row, n in zip(logits, LENGTHS, strict=True)]) if decoder else logits)
    if decoder:
        prompt = torch.tensor(old["input_ids"][:1])
        golden["penalized"] = {str(penalty): model.generate(prompt, do_sample=False, max_new_tokens=30, eos_token_id=None, pad_token_id=1,
                                                            repetition_penalty=penalty)[0, LENGTHS[0]:].tolist() for penalty in (0.8, 1.0, 1.3, 3.0)}
    optimizer, losses = torch.optim.AdamW(trained, lr=LR, eps=1e-6, weight_decay=0), []
    for _ in range(STEPS):
        optimizer.zero_grad()
        loss = model(**batch).loss
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    golden["modes"] = {"lora": {"losses": losses}}
    (folder / "golden.json").write_text(json.dumps(golden, separators=(",", ":")) + "\n")


if __name__ == "__main__":
    for adapter_name, adapter in ADAPTERS.items():
        write(adapter_name, *adapter)
