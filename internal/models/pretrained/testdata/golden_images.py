"""Writes tiny random image models, and what transformers, timm and PEFT compute with them.

    python golden_images.py [NAME...]    needs torch, transformers, timm, peft and pillow

Each folder has the files that the model's library saved, and golden.json: the logits and embeddings
of a batch of patterns, the losses of ten steps of AdamW in every mode, and the logits of photo.png
with the model's own preprocessing. The name "hub" writes those of the published ResNet-18.

photo.png is from https://github.com/alexeygrigorev/clothing-dataset-small (CC0), scaled down.
"""

import copy
import json
import sys
from pathlib import Path
from typing import Any

import peft
import timm
import torch
import transformers as tf
from PIL import Image

HERE = Path(__file__).parent
RANK, ALPHA, STEPS, LR, SIZE = 2, 4, 10, 0.001, 24
NAMES, LABELS = ["shirt", "hat", "dress"], [0, 2, 1, 2]

RESNET = {"embedding_size": 4, "hidden_sizes": [8, 12], "depths": [2, 1]}
VIT = {"hidden_size": 8, "intermediate_size": 12, "num_attention_heads": 2, "num_hidden_layers": 2, "image_size": SIZE, "patch_size": 8}
TRANSFORMERS: dict[str, tuple[str, dict[str, Any]]] = {
    "resnet": ("resnet", RESNET),
    "resnet-basic": ("resnet", {**RESNET, "layer_type": "basic", "embedding_size": 8}),
    "vit": ("vit", VIT),
    "dinov2": ("dinov2", {"hidden_size": 8, "mlp_ratio": 2, "num_attention_heads": 2, "num_hidden_layers": 2, "image_size": 40, "patch_size": 8}),
}
TIMM: dict[str, tuple[str, dict[str, Any]]] = {
    "timm-resnet": ("resnet18", {"layers": [1, 2, 1, 1], "channels": [4, 6, 6, 8]}),
    "timm-resnext": ("resnext50_32x4d", {"layers": [1, 1, 1, 2], "channels": [2, 2, 4, 4], "cardinality": 2, "base_width": 64}),
    "timm-convnext": ("convnext_tiny", {"depths": [1, 1, 2, 1], "dims": [4, 6, 6, 8]}),
}


def numbers(t: torch.Tensor) -> list[float]:
    return [float(f"{x:.7g}") for x in t.flatten().tolist()]


def logits(model: Any, x: torch.Tensor) -> torch.Tensor:
    y = model(x)
    return y if isinstance(y, torch.Tensor) else y.logits


def randomize(model: Any) -> None:
    with torch.no_grad():
        for name, t in model.state_dict().items():
            if t.is_floating_point():
                t.add_(torch.rand_like(t) if "running_var" in name else torch.randn_like(t) * 0.2)


def stored_name(name: str) -> str:
    """Returns the name of an adapter as in the files, which transformers renames when it loads them."""
    if name.startswith("dinov2."):
        name = name.removeprefix("dinov2.")
    else:
        name = name.replace("mlp.fc1", "intermediate.dense").replace("mlp.fc2", "output.dense")
    for new, old in {"vit.layers.": "encoder.layer.", "q_proj": "attention.query", "k_proj": "attention.key", "v_proj": "attention.value",
                     "o_proj": "output.dense", ".default": ""}.items():
        name = name.replace(new, old)
    return name


def train(model: Any, x: torch.Tensor, mode: str) -> dict[str, Any]:
    """Returns the losses, the initial adapters, and the logits after training, which show the running statistics."""
    head = ("classifier.", "fc.", "head.fc.")
    if mode == "lora":
        targets = [n for n, m in model.named_modules() if isinstance(m, torch.nn.Linear) and n != "classifier"]
        model = peft.inject_adapter_in_model(peft.LoraConfig(r=RANK, lora_alpha=ALPHA, target_modules=targets), model)
    start = {stored_name(n): numbers(p) for n, p in model.named_parameters() if "lora_A" in n}
    for name, p in model.named_parameters():
        p.requires_grad_(mode == "full" or "lora_" in name or name.startswith(head))
    optimizer = torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], lr=LR, eps=1e-6, weight_decay=0)
    losses = []
    for _ in range(STEPS):
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(logits(model.train(mode != "frozen"), x), torch.tensor(LABELS))
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return {"losses": losses, "start": start, "logits": numbers(logits(model.eval(), x))}


def timm_photo(model: Any) -> torch.Tensor:
    transform: Any = timm.data.create_transform(**timm.data.resolve_data_config(model.pretrained_cfg))
    return transform(Image.open(HERE / "photo.png"))[None]


def write(name: str) -> None:
    torch.manual_seed(1)
    folder, side = HERE / name, 40 if name in TIMM else SIZE
    i = torch.arange(len(LABELS) * 3 * side * side)
    x = (((i * i * 31 + i * 7) % 251) / 125 - 1).reshape(-1, 3, side, side)
    model: Any
    if name in TIMM:
        architecture, args = TIMM[name]
        model = timm.create_model(architecture, num_classes=len(NAMES), **args).eval()
        model.pretrained_cfg.update(input_size=(3, side, side), test_input_size=(3, side, side), crop_pct=0.95, interpolation="bicubic")
        randomize(model)
        labels = {"label_names": NAMES} if name == "timm-resnext" else {}
        timm.models.save_for_hf(model, str(folder), model_config=labels, model_args=args, safe_serialization=True)
        embeddings, photo = model.forward_head(model.forward_features(x), pre_logits=True), timm_photo(model)
    else:
        family, settings = TRANSFORMERS[name]
        model = tf.AutoModelForImageClassification.from_config(tf.AutoConfig.for_model(family, id2label=dict(enumerate(NAMES)), **settings)).eval()
        randomize(model)
        processor = {"vit": tf.ViTImageProcessorPil(size={"height": side, "width": side}), "resnet": tf.ConvNextImageProcessorPil(size={"shortest_edge": side}),
                     "dinov2": tf.BitImageProcessorPil(size={"shortest_edge": 29}, crop_size={"height": side, "width": side})}[family]
        model.save_pretrained(folder)
        processor.save_pretrained(folder)
        hidden = model.base_model(x)
        embeddings = hidden.pooler_output if family == "resnet" else hidden.last_hidden_state[:, 0]
        photo = processor(Image.open(HERE / "photo.png"), return_tensors="pt").pixel_values
    modes = {mode: train(copy.deepcopy(model), x, mode) for mode in ["full", "frozen"] + (["lora"] if name in ("vit", "dinov2") else [])}
    golden = {"side": side, "labels": LABELS, "logits": numbers(logits(model, x)), "embeddings": numbers(embeddings),
              "photo": numbers(logits(model, photo)), "modes": modes}
    (folder / "golden.json").write_text(json.dumps(golden, separators=(",", ":")) + "\n")


def write_hub() -> None:
    model = timm.create_model("hf-hub:timm/resnet18.a1_in1k", pretrained=True).eval()
    (HERE / "resnet18.json").write_text(json.dumps({"photo": numbers(model(timm_photo(model)))}, separators=(",", ":")) + "\n")


if __name__ == "__main__":
    for model_name in sys.argv[1:] or [*TRANSFORMERS, *TIMM, "hub"]:
        if model_name == "hub":
            write_hub()
        else:
            write(model_name)
