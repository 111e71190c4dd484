"""Exports a published network with its trained weights, for TestPublicModels: published.py DIR.

It needs torch, timm, onnx and huggingface.co.
"""

import sys
from pathlib import Path

import timm
import torch

folder = Path(sys.argv[1]) / "timm"
folder.mkdir(parents=True)
network = timm.create_model("resnet18.a1_in1k", pretrained=True).eval()
image = torch.zeros(1, 3, 224, 224)
torch.onnx.export(network, (image,), folder / "resnet18.onnx", dynamo=False)
