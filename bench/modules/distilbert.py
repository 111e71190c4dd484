"""Fine-tunes DistilBERT on BANKING77 with the Trainer of transformers.

    python distilbert.py pytorch|compiled|float32|mixed FOLDER-WITH-train.csv-AND-test.csv STEPS [MODEL]
"""

import csv
import json
import sys
from pathlib import Path
from typing import Any

import torch
import transformers

mode, folder, steps = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
name = sys.argv[4] if sys.argv[4:] else "distilbert/distilbert-base-uncased"
transformers.set_seed(0)
tokenizer = transformers.AutoTokenizer.from_pretrained(name)
classes = json.loads((folder / "categories.json").read_text())


def records(split: str) -> list[dict[str, Any]]:
    with (folder / f"{split}.csv").open(encoding="utf-8", newline="") as file:
        return [{**tokenizer(row["text"]), "label": classes.index(row["category"])} for row in csv.DictReader(file)]


arguments = transformers.TrainingArguments(
    "out",
    max_steps=steps,
    per_device_train_batch_size=32,
    per_device_eval_batch_size=32,
    learning_rate=2e-4,
    warmup_steps=steps // 10,
    weight_decay=0.01,
    save_strategy="no",
    report_to="none",
    use_cpu=True,
    torch_compile=mode == "compiled",
)
trainer = transformers.Trainer(
    transformers.AutoModelForSequenceClassification.from_pretrained(name, num_labels=len(classes)),
    arguments,
    train_dataset=records("train"),
    eval_dataset=sorted(records("test"), key=lambda record: len(record["input_ids"])),
    processing_class=tokenizer,
    compute_metrics=lambda result: {"accuracy": (result.predictions.argmax(1) == result.label_ids).mean()},
)

if mode in ("pytorch", "compiled"):
    trainer.train()
else:
    import lockstep.torch

    lockstep.torch.fit(trainer, precision=mode)

trainer.save_model()
with torch.compiler.set_stance("force_eager"):
    result = trainer.evaluate()
print(json.dumps({"loss": result["eval_loss"], "accuracy": result["eval_accuracy"]}))
