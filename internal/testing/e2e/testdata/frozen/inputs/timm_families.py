"""Write timm_families.zip: a MobileNetV3, an EfficientNet and a ConvNeXt. Needs torch and timm.

timm cannot shrink the first two, so the weights are bfloat16 and repeat, which makes them compress.
"""

import json
import math
import zipfile
from pathlib import Path
from typing import Any

import timm
import torch
from safetensors.torch import save

PERIOD = 101
MODELS: dict[str, tuple[str, dict[str, Any]]] = {
    "timm-mobilenetv3": ("mobilenetv3_small_050", {}),
    "timm-efficientnet": ("efficientnet_b0", {}),
    "timm-convnext": ("convnext_tiny", {"depths": [1, 1, 2, 1], "dims": [4, 6, 6, 8]}),
}


def repeating(name: str, like: torch.Tensor) -> torch.Tensor:
    i = torch.arange(like.numel()).reshape(like.shape) + len(name)
    values = (i * i * i * 31 + i * 7) % PERIOD / (PERIOD // 2) - 1
    if like.dim() > 1:
        return values * math.sqrt(3 / like[0].numel())
    return values / 4 + (1 if name.endswith(("weight", "running_var")) else 0)


if __name__ == "__main__":
    with zipfile.ZipFile(Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED, compresslevel=9) as archive:
        for folder, (architecture, args) in MODELS.items():
            state = timm.create_model(architecture, num_classes=0, **args).state_dict()
            tensors = {name: repeating(name, t).bfloat16() for name, t in state.items() if t.is_floating_point()}
            config = {"architecture": architecture, "num_classes": 0, "model_args": args, "pretrained_cfg": {"input_size": [3, 40, 40]}}
            archive.writestr(f"{folder}/config.json", json.dumps(config))
            archive.writestr(f"{folder}/model.safetensors", save(tensors))
