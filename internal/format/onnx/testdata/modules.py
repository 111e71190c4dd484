#!/usr/bin/env python3
"""Exports small PyTorch modules to modules/NAME-EXPORT.onnx, in the ways of EXPORTS. modules/NAME.safetensors
has the state_dict, some records ("input") and the outputs in eval mode ("output"). modules_test.go compares.

The parameters keep their initial values, many of which are equal: that is when exporters merge or drop them.
Needs torch, torchvision, onnx, onnxscript and safetensors.
"""
import copy
import io
import logging
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

import onnx
import torch
from safetensors.torch import save_file
from torch import Tensor, nn
from torchvision.models.convnext import CNBlockConfig, ConvNeXt

DIR = Path(__file__).parent / "modules"
EXPORTS: dict[str, dict[str, Any]] = {
    "dynamo": {"verbose": False},
    "unoptimized": {"verbose": False, "optimize": False},
    "script": {"dynamo": False},
    "unfolded": {"dynamo": False, "training": torch.onnx.TrainingMode.PRESERVE, "do_constant_folding": False},
}


class Tied(nn.Module):
    """The head shares the embedding, a and norm are called twice, and b only equals a."""

    def __init__(self) -> None:
        super().__init__()
        self.embed, self.a, self.norm, self.head = nn.Embedding(7, 4), nn.Linear(4, 4), nn.LayerNorm(4), nn.Linear(4, 7, bias=False)
        self.b = copy.deepcopy(self.a)
        self.head.weight = self.embed.weight

    def forward(self, x: Tensor) -> Any:
        x = self.b(self.norm(self.a(self.embed(x))).relu())
        return self.head(self.norm(self.a(x.tanh())))


class Operands(nn.Module):
    """Arithmetic with parameters of any name and shape, buffers and constants."""

    def __init__(self) -> None:
        super().__init__()
        self.center, self.weight = nn.Buffer(torch.rand(4)), nn.Buffer(torch.rand(4) + 1)
        self.hidden = nn.Buffer(torch.rand(4), persistent=False)
        self.table, self.alpha = nn.Parameter(torch.zeros(1, 3, 4)), nn.Parameter(torch.tensor(0.5))
        self.gains = nn.ParameterList(torch.full((4,), 0.1) for _ in range(2))
        self.shift = nn.Parameter(torch.zeros(4))

    def forward(self, x: Tensor) -> Tensor:
        x = ((x - self.center) / self.weight * self.hidden + self.table).tanh()
        x = (x * self.gains[0] + self.shift).tanh() * self.gains[1]
        return 1 - x * self.alpha * 30


class Transposed(nn.Module):
    """Weights that a dense layer holds in another layout than the module."""

    def __init__(self) -> None:
        super().__init__()
        self.encode, self.w = nn.Linear(4, 4, bias=False), nn.Parameter(torch.zeros(4, 4))

    def forward(self, x: Tensor) -> Any:
        return self.encode(x).tanh() @ self.encode.weight + x @ self.w


class Recurrent(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.rnn, self.head = nn.LSTM(3, 2, 2, batch_first=True, bidirectional=True), nn.Linear(4, 2)

    def forward(self, x: Tensor) -> Any:
        return self.head(self.rnn(x)[0][:, -1])


class Folded(nn.Module):
    """Constant folding loses all names. The two matrices are equal, and separate."""

    def __init__(self) -> None:
        super().__init__()
        self.a, self.b = nn.Parameter(torch.eye(3) + 0.1), nn.Parameter(torch.eye(3) + 0.1)

    def forward(self, x: Tensor) -> Tensor:
        return nn.functional.linear(nn.functional.linear(x, self.a).tanh(), self.b)


class Gain(nn.Module):
    """Constant folding turns gamma into a constant."""

    def __init__(self) -> None:
        super().__init__()
        self.conv, self.gamma = nn.Conv1d(2, 4, 1), nn.Parameter(torch.rand(4))

    def forward(self, x: Tensor) -> Any:
        return self.conv(x).tanh() * self.gamma.view(1, -1, 1)


class Projection(nn.Module):
    """One layer has a buffer and a parameter. The parameter is also an operand."""

    def __init__(self) -> None:
        super().__init__()
        self.w, self.b = nn.Buffer(torch.rand(3, 3)), nn.Parameter(torch.rand(3))

    def forward(self, x: Tensor) -> Tensor:
        return nn.functional.linear(x, self.w, self.b).tanh() + self.b


def dropout() -> nn.Module:
    return nn.Sequential(nn.Linear(4, 8), nn.ReLU(), nn.Dropout(0.25), nn.Linear(8, 1))


def batch_norm() -> nn.Module:
    return nn.Sequential(nn.Conv2d(1, 2, 3, bias=False), nn.BatchNorm2d(2, momentum=0.05), nn.ReLU(), nn.Flatten(), nn.Linear(8, 3))


def norms() -> nn.Module:
    return nn.Sequential(nn.Conv1d(2, 4, 1), nn.InstanceNorm1d(4), nn.BatchNorm1d(4, affine=False), nn.GroupNorm(2, 4),
                         nn.LayerNorm(5, bias=False), nn.LayerNorm(5, elementwise_affine=False))


def plain() -> nn.Module:
    return nn.Sequential(nn.Conv1d(2, 20, 1, bias=False), nn.GroupNorm(2, 20, affine=False))


def convnext() -> nn.Module:
    return ConvNeXt([CNBlockConfig(4, None, 2)], layer_scale=0.5, num_classes=3)


# A module, the shape of a record, and its exports. Those that end in "-train" are of training mode.
MODULES: dict[str, tuple[Callable[[], nn.Module], list[int], str]] = {
    "dropout": (dropout, [4], "dynamo script dynamo-train unfolded-train"),
    "batch_norm": (batch_norm, [1, 4, 4], "dynamo script unoptimized unoptimized-train unfolded-train"),
    "convnext": (convnext, [3, 8, 8], "dynamo script"),
    "tied": (Tied, [3], "dynamo unoptimized script unfolded"),
    "operands": (Operands, [3, 4], "dynamo script"),
    "norms": (norms, [2, 5], "dynamo unoptimized script"),
    "plain": (plain, [2, 3], "dynamo unoptimized script"),
    "transposed": (Transposed, [4], "dynamo unfolded"),
    "recurrent": (Recurrent, [5, 3], "dynamo script"),
    "folded": (Folded, [2, 3], "script"),
    "gain": (Gain, [2, 3], "script"),
    "projection": (Projection, [3], "dynamo script"),
}


def export(module: nn.Module, x: Tensor, how: str) -> onnx.ModelProto:
    """Returns the file without the metadata that lockstep does not read, some of which has paths of this machine."""
    module, options = copy.deepcopy(module).train(how.endswith("-train")), EXPORTS[how.removesuffix("-train")]
    file: Any = io.BytesIO()
    program = torch.onnx.export(module, (x,), None if options.get("dynamo", True) else file, **options)
    model = program.model_proto if program else onnx.load_from_string(file.getvalue())
    del model.graph.value_info[:]
    for node in model.graph.node:
        calls = [p for p in node.metadata_props if p.key == "pkg.torch.onnx.fx_node"]
        del node.metadata_props[:]
        node.metadata_props.extend(calls)
    return model


def main() -> None:
    warnings.filterwarnings("ignore")
    logging.disable(logging.WARNING)
    DIR.mkdir(exist_ok=True)
    for name, (make, shape, exports) in MODULES.items():
        torch.manual_seed(1)
        module = make().eval()
        x = torch.randint(7, [2, *shape]) if name == "tied" else torch.randn(2, *shape)
        state = {k: v for k, v in module.state_dict().items() if v.is_floating_point()}
        tensors = {**state, "input": x.float(), "output": module(x).detach()}
        save_file({k: torch.atleast_1d(v).clone() for k, v in tensors.items()}, DIR / f"{name}.safetensors")
        for how in exports.split():
            onnx.save(export(module, x, how), DIR / f"{name}-{how}.onnx")


if __name__ == "__main__":
    main()
