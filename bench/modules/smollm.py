"""Fine-tunes SmolLM2-135M on the texts of AG News, with LoRA of PEFT and the SFTTrainer of TRL.

    python smollm.py pytorch|compiled|float32|mixed FILE.csv STEPS [MODEL]
"""

import csv
import json
import sys

import datasets
import peft
import torch
import transformers
import trl

mode, path, steps = sys.argv[1], sys.argv[2], int(sys.argv[3])
name = sys.argv[4] if sys.argv[4:] else "HuggingFaceTB/SmolLM2-135M-Instruct"
transformers.set_seed(0)

with open(path, encoding="utf-8", newline="") as file:
    texts = [f"{title}\n{description}" for _, title, description in csv.reader(file)]
splits = datasets.Dataset.from_dict({"text": texts}).train_test_split(0.02, seed=0)

arguments = trl.SFTConfig(
    "out",
    max_steps=steps,
    per_device_train_batch_size=8,
    learning_rate=5e-4,
    warmup_steps=steps // 10,
    bf16=False,  # these two defaults are meant for GPUs
    activation_checkpointing=False,
    save_strategy="no",
    report_to="none",
    use_cpu=True,
    torch_compile=mode == "compiled",
)
trainer = trl.SFTTrainer(
    transformers.AutoModelForCausalLM.from_pretrained(name, dtype="float32"),
    arguments,
    train_dataset=splits["train"],
    eval_dataset=splits["test"],
    processing_class=transformers.AutoTokenizer.from_pretrained(name),
    peft_config=peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM"),
)

if mode in ("pytorch", "compiled"):
    trainer.train()
else:
    import lockstep.torch

    lockstep.torch.fit(trainer, precision=mode)

trainer.save_model()
with torch.compiler.set_stance("force_eager"):
    result = trainer.evaluate()
print(json.dumps({"loss": result["eval_loss"], "accuracy": result["eval_mean_token_accuracy"]}))
