"""Records what timm computes with MobileNetV3, EfficientNet and ConvNeXt, for timm_test.go.

    python golden_timm.py    needs torch, timm, pillow and huggingface.co

For each model it records the logits, the loss and the gradients of two photos, in float64 and after timm's own
preprocessing. timm cannot shrink MobileNetV3 or EfficientNet to a size that is worth storing, so their folders have no
weights. This script and the test both compute the weights from the same formula instead.

shoes.png is from https://github.com/alexeygrigorev/clothing-dataset-small (CC0), scaled down and rotated. It
is a PNG because JPEG decoders differ slightly in their pixels.
"""

import hashlib
import json
import math
import zlib
from pathlib import Path
from typing import Any

import timm
import torch
from PIL import Image

HERE = Path(__file__).parent
PHOTOS, LABELS = ["photo.png", "shoes.png"], [0, 2]
PATTERNED = {"timm-mobilenetv3": "mobilenetv3_small_050", "timm-efficientnet": "efficientnet_b0"}
PUBLISHED = ["mobilenetv3_large_100.ra_in1k", "efficientnet_b0.ra_in1k", "convnext_tiny.fb_in22k_ft_in1k"]
ARCHITECTURES = [
    *(f"mobilenetv3_{size}" for size in ["small_050", "small_075", "small_100", "large_075", "large_100"]),
    *(f"efficientnet_b{size}" for size in range(6)),
    *(f"convnext_{size}" for size in ["atto", "femto", "pico", "nano", "tiny", "small", "base", "large", "xlarge"]),
]


def numbers(t: torch.Tensor) -> list[float]:
    return [float(f"{x:.7g}") for x in t.flatten().tolist()]


def pattern(name: str, like: torch.Tensor) -> torch.Tensor:
    """Returns values from -1 to 1 that depend on the name of a tensor."""
    i = torch.arange(like.numel()) + zlib.crc32(name.encode()) % 1000003
    return ((i * i * 31 + i * 7) % 1000003 / 500001 - 1).reshape(like.shape).double()


def patterned_weight(name: str, like: torch.Tensor) -> torch.Tensor:
    values = pattern(name, like)
    if like.dim() > 1:
        return values * math.sqrt(6 / like[0].numel())
    return values / 4 + (1 if name.endswith(("weight", "running_var")) else 0)


def stored_tensors(model: Any) -> dict[str, torch.Tensor]:
    return {name: t for name, t in model.state_dict().items() if t.is_floating_point()}


def write_json(path: Path, value: Any) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(json.dumps(value, separators=(",", ":")) + "\n")


def record(model: Any, path: Path) -> None:
    """Writes the results for the photos. Each gradient is summarized by its norm and its product with a unit vector."""
    transform: Any = timm.data.create_transform(**timm.data.resolve_data_config(model.pretrained_cfg))
    x = torch.stack([transform(Image.open(HERE / name)) for name in PHOTOS]).double()
    with torch.no_grad():
        logits = model.double().eval()(x)

    loss = torch.nn.functional.cross_entropy(model.train()(x), torch.tensor(LABELS))
    loss.backward()
    gradients = {}
    for name, p in model.named_parameters():
        direction = pattern("direction", p)
        gradients[name] = numbers(torch.stack([p.grad.norm(), (p.grad * direction).sum() / direction.norm()]))
    write_json(path, {"labels": LABELS, "logits": numbers(logits), "loss": loss.item(), "gradients": gradients})


def record_patterned(folder: Path, architecture: str) -> None:
    config = {"architecture": architecture, "num_classes": 3, "pretrained_cfg": {"input_size": [3, 72, 72], "interpolation": "bicubic", "crop_pct": 0.875}}
    write_json(folder / "config.json", config)

    model = timm.create_model(architecture, num_classes=3, pretrained_cfg_overlay=config["pretrained_cfg"])
    for name, t in stored_tensors(model).items():
        t.copy_(patterned_weight(name, t))
    record(model, folder / "golden.json")


def shapes_digest(architecture: str) -> str:
    """Returns a digest of the names and shapes of an architecture's tensors."""
    with torch.device("meta"):
        model = timm.create_model(architecture)
    lines = sorted(f"{name} [{' '.join(map(str, t.shape))}]" for name, t in stored_tensors(model).items())
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


if __name__ == "__main__":
    write_json(HERE / "timm-golden/shapes.json", {name: shapes_digest(name) for name in ARCHITECTURES})
    for folder_name, architecture_name in PATTERNED.items():
        record_patterned(HERE / folder_name, architecture_name)
    for published in PUBLISHED:
        record(timm.create_model(f"hf-hub:timm/{published}", pretrained=True), HERE / f"timm-golden/{published}.json")
