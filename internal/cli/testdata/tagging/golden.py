"""Writes tiny random token classifiers, and what transformers and seqeval compute with them.

    python golden.py             writes a folder for each family, and train.jsonl
    python golden.py LOCKSTEP    trains and exports with that program, and compares predict with transformers' pipeline

golden.json has the probability of each word's tag, and the loss and the scores before and after ten steps of AdamW.
"""

import json
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import torch
import transformers as tf
from seqeval.metrics import f1_score, precision_score, recall_score
from tokenizers import Tokenizer

HERE = Path(__file__).parent
LETTERS = HERE / "../../../data/dataset/testdata/letters"
TAGS = ["O", "B-PER", "I-PER", "B-LOC", "I-LOC"]
BERT = {"hidden_size": 8, "intermediate_size": 8, "num_attention_heads": 2, "num_hidden_layers": 1, "max_position_embeddings": 34}
MODELS: dict[str, dict[str, Any]] = {
    "bert": BERT,
    "distilbert": {"dim": 8, "hidden_dim": 8, "n_heads": 2, "n_layers": 1, "max_position_embeddings": 32},
    "roberta": {**BERT, "type_vocab_size": 1},
    "mpnet": BERT,
    "modernbert": {**BERT, "num_hidden_layers": 2, "local_attention": 6, **{f"{t}_token_id": 1 for t in ("bos", "eos", "cls", "sep")}},
}


def sentences() -> list[dict[str, list[str]]]:
    """Returns sentences in which the first letter of a word mostly tells its tag."""
    rng, out = random.Random(1), []
    for _ in range(12):
        tags = [rng.choice([0, 0, 1, 1, 2, 3, 4]) for _ in range(rng.randint(1, 7))]
        words = ["abcde"[t if rng.random() < 0.9 else 0] + "".join(rng.choices("xyz", k=rng.randint(0, 2))) for t in tags]
        out.append({"tokens": words, "ner_tags": [TAGS[t] for t in tags]})
    return out


def letters() -> Any:
    """Returns the tokenizer with a token per letter. Python needs the fields that its file leaves out."""
    spec = json.loads((LETTERS / "tokenizer.json").read_text())
    for token in spec["added_tokens"]:
        token.update(single_word=False, lstrip=False, rstrip=False)
    return tf.PreTrainedTokenizerFast(tokenizer_object=Tokenizer.from_str(json.dumps(spec)), pad_token="$")


def encode(data: list[dict[str, list[str]]]) -> dict[str, torch.Tensor]:
    e = letters()([s["tokens"] for s in data], is_split_into_words=True, padding=True, return_tensors="pt")
    labels = []
    for row, s in enumerate(data):
        words = e.word_ids(row)
        labels.append([-100 if w is None or w == words[i - 1] else TAGS.index(s["ner_tags"][w]) for i, w in enumerate(words)])
    return {"input_ids": e["input_ids"], "attention_mask": e["attention_mask"], "labels": torch.tensor(labels)}


def measure(model: Any, batch: dict[str, torch.Tensor]) -> dict[str, Any]:
    out, counts = model(**batch), batch["labels"] >= 0
    probabilities, best = out.logits.softmax(-1).max(-1)
    true, predicted = ([[TAGS[i] for i in row[c]] for row, c in zip(t, counts, strict=True)] for t in (batch["labels"], best))
    scores = {"entity_f1": f1_score, "entity_precision": precision_score, "entity_recall": recall_score}
    return {
        "loss": out.loss.item(),
        "metrics": {name: float(score(true, predicted)) for name, score in scores.items()},
        "tags": " ".join(tag for row in predicted for tag in row),
        "probabilities": [round(p, 6) for p in probabilities[counts].tolist()],
    }


def write(family: str, batch: dict[str, torch.Tensor]) -> None:
    torch.manual_seed(1)
    config = tf.AutoConfig.for_model(family, vocab_size=40, pad_token_id=1, id2label=dict(enumerate(TAGS)), **MODELS[family])
    model = tf.AutoModelForTokenClassification.from_config(config).eval()
    for p in model.parameters():
        p.data += 0.3 * torch.randn_like(p)
    model.save_pretrained(HERE / family)
    before, optimizer = measure(model, batch), torch.optim.AdamW(model.parameters(), lr=0.02, eps=1e-4, weight_decay=0.01)
    for _ in range(10):
        optimizer.zero_grad()
        model(**batch).loss.backward()
        optimizer.step()
    (HERE / family / "golden.json").write_text(json.dumps({"before": before, "after": measure(model, batch)}) + "\n")


def check_export(program: str, family: str, mode: str, work: Path) -> None:
    def run(*args: str) -> str:
        return subprocess.run([program, *args], cwd=work, check=True, stdout=subprocess.PIPE, text=True).stdout

    shutil.copytree(HERE / family, work / "base")
    letters().save_pretrained(work / "base")
    (work / "job.yaml").write_text(f"name: m\ndata: {HERE.resolve()}/train.jsonl\nmodel: {{pretrained: base, output: head, mode: {mode}}}\n")
    (work / "new.txt").write_text("b cx ay d\n")
    run("train", "job.yaml", "--workers", "1", "--runs", "none")
    run("export", "m.safetensors", "--hf", "out")
    words = json.loads(run("predict", "m.safetensors", "--records", "new.txt", "--json"))["words"]
    tokenizer = tf.PreTrainedTokenizerFast.from_pretrained(work / "out")
    pipeline = tf.pipeline("token-classification", str(work / "out"), tokenizer=tokenizer, ignore_labels=[])
    tokens = {t["start"]: t for t in pipeline([[w["text"] for w in words]], is_split_into_words=True)[0]}
    for w in words:
        token = tokens[w["start"]]
        assert token["entity"] == w["tag"] and abs(token["score"] - w["probability"]) < 1e-4, (family, mode, token, w)
    print(family, mode, "ok")


def main() -> None:
    if len(sys.argv) > 1:
        for i, family in enumerate(MODELS):
            with tempfile.TemporaryDirectory() as work:
                check_export(sys.argv[1], family, ("full", "lora", "frozen")[i % 3], Path(work))
        return
    data = sentences()
    (HERE / "train.jsonl").write_text("".join(json.dumps(s) + "\n" for s in data))
    for family in MODELS:
        write(family, encode(data))


if __name__ == "__main__":
    main()
