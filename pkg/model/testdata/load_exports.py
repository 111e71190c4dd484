"""Loads lockstep's exports of the tiny models in Python's libraries, and compares their predictions.

    LOCKSTEP_TIER=ci go test ./pkg/model -run ExportedFolders -exports /tmp/exports
    python pkg/model/testdata/load_exports.py /tmp/exports

It needs torch, transformers, peft, timm and sentence-transformers. Every folder is loaded by the
code of its own model card. Missing or unused weights are errors. A folder that says it is a classifier
must also give its outputs in the pipeline of transformers, and one for pairs in CrossEncoder.
"""

import csv
import json
import re
import sys
import warnings
from pathlib import Path
from typing import Any

import torch
import transformers as tf
from PIL import Image
from sentence_transformers import CrossEncoder

PROMPT = [2, 9, 30, 5, 17]  # promptIDs of the test
TOLERANCE = 1e-4  # of the largest output


def load(folder: Path) -> dict[str, Any]:
    """Runs the code of the model card, and returns its variables."""
    code = re.search(r"```python\n(.*?)```", (folder / "README.md").read_text(), re.DOTALL)
    assert code, "the model card has no code"
    names: dict[str, Any] = {"path": str(folder)}
    with warnings.catch_warnings():
        warnings.filterwarnings("error", message=".*(missing|unexpected).*")  # of PEFT; timm raises errors
        exec(code[1], names)  # noqa: S102
    return names


def check_weights(folder: Path, config: dict[str, Any]) -> None:
    """Checks that the file has exactly the tensors of the class that config.json names."""
    model, info = getattr(tf, config["architectures"][0]).from_pretrained(folder, output_loading_info=True)
    assert not any(info.values()), info
    if "ForCausalLM" in type(model).__name__ or "LMHead" in type(model).__name__:
        tied = model.get_output_embeddings().weight is model.get_input_embeddings().weight
        assert tied == config["tie_word_embeddings"], "tied weights"


def check_pipeline_fails(folder: Path) -> None:
    """Checks that transformers refuses a folder whose head it cannot load, instead of adding a random head."""
    try:
        tf.pipeline("text-classification", model=str(folder))
    except (OSError, ValueError):
        return
    raise AssertionError("the pipeline loads the folder with a random head")


def compute(names: dict[str, Any], root: Path, task: str) -> torch.Tensor:
    model = names["model"].eval()
    if task == "language":
        return model(input_ids=torch.tensor([PROMPT])).logits.reshape(1, -1)
    if task.endswith("images"):
        image = Image.open(root / "images/hat/a.png").convert("RGB")
        if "transform" in names:
            return model(names["transform"](image)[None])
        y = model(**names["processor"](image, return_tensors="pt"))
        if "logits" in y:
            return y.logits
        return y.last_hidden_state[:, 0] if model.config.model_type == "vit" else y.pooler_output.flatten(1)
    texts, others = read_texts(root, task)
    if "tokenizer" not in names:
        return model.encode(list(zip(texts, others, strict=True)) if others else texts, convert_to_tensor=True)
    batch = names["tokenizer"](texts, others, padding=True, truncation=True, return_tensors="pt")
    return model(**batch).logits


def read_texts(root: Path, task: str) -> tuple[list[str], list[str] | None]:
    rows = list(csv.DictReader((root / "t.csv").read_text().splitlines()))
    return [row["text"] for row in rows], [row["other"] for row in rows] if task.endswith("pairs") else None


def usual_outputs(folder: Path, task: str, labels: list[str]) -> list[torch.Tensor]:
    """Returns what the folder gives to those who go by its pipeline_tag instead of reading the card."""
    card = (folder / "README.md").read_text()
    tag = re.findall(r"pipeline_tag: (.*)", card)[0]
    if folder.name != "whole" or not tag.endswith("classification") or "library_name: timm" in card:
        return []
    texts, others = read_texts(folder.parent, task)
    if tag == "image-classification":
        processor = tf.AutoImageProcessor.from_pretrained(folder, backend="pil")
        answers = tf.pipeline(tag, model=str(folder), image_processor=processor)([str(folder.parent / "images/hat/a.png")], top_k=len(labels))
    elif others:
        pairs = [{"text": a, "text_pair": b} for a, b in zip(texts, others, strict=True)]
        answers = tf.pipeline(tag, model=str(folder))(pairs, top_k=None, truncation=True)
    else:
        answers = tf.pipeline(tag, model=str(folder))(texts, top_k=None, truncation=True)
    outputs = [torch.tensor([[{a["label"]: a["score"] for a in answer}[label] for label in labels] for answer in answers])]
    if others and len(labels) == 1:
        outputs.append(CrossEncoder(str(folder)).predict(list(zip(texts, others, strict=True)), convert_to_tensor=True)[:, None])
    return outputs


def check(folder: Path) -> float:
    """Returns the largest difference from lockstep's outputs, as a fraction of the largest output."""
    expected = json.loads((folder.parent / "expected.json").read_text())
    config = json.loads((folder / ("config.json" if folder.name == "whole" else "model_config.json")).read_text())
    pooled_head = (folder / "2_Dense/labels.json").exists()
    if folder.name == "whole" and "architectures" in config:
        check_weights(folder / "0_Transformer" if pooled_head else folder, config)
    if pooled_head:
        check_pipeline_fails(folder)
        assert "id2label" not in config, "transformers would add a random head with these labels"
        config |= json.loads((folder / "2_Dense/labels.json").read_text())
    labels = config.get("label_names") or [config["id2label"][str(i)] for i in range(len(config.get("id2label", {})))]
    assert labels == (expected["Labels"] or []), labels
    names = load(folder)
    got = compute(names, folder.parent, expected["Task"])
    if config.get("problem_type") == "single_label_classification":
        got = got.softmax(-1)
    elif config.get("problem_type") == "multi_label_classification":
        got = got.sigmoid()
    want = torch.tensor(expected["Outputs"])
    assert got.shape == want.shape, got.shape
    outputs = [got, *usual_outputs(folder, expected["Task"], labels)]
    if pooled_head:
        texts, others = read_texts(folder.parent, expected["Task"])
        answers = names["predict"](list(zip(texts, others, strict=True)) if others else texts)
        outputs.append(torch.tensor([[answer[label] for label in labels] for answer in answers]))
    return max(float((y - want).abs().max() / want.abs().max()) for y in outputs)


def main() -> int:
    torch.set_grad_enabled(False)
    torch.set_num_threads(1)
    tf.logging.set_verbosity_error()
    tf.logging.disable_progress_bar()
    folders = sorted(p.parent for p in Path(sys.argv[1]).glob("*/*/README.md"))
    failed = 0
    for folder in folders:
        try:
            difference = check(folder)
            ok, result = difference <= TOLERANCE, f"differs by {difference:.1e}"
        except Exception as e:  # noqa: BLE001
            ok, result = False, repr(e)
        failed += not ok
        print("ok  " if ok else "FAIL", f"{folder.parent.name}/{folder.name}", result)
    print(f"{len(folders) - failed} of {len(folders)} folders agree")
    return int(failed > 0 or not folders)


if __name__ == "__main__":
    sys.exit(main())
