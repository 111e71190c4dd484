"""Writes captum.json: what Captum says of four small networks with random weights.

Needs the packages torch and captum. Run: python golden.py
"""
import json
import pathlib

import torch
from captum.attr import IntegratedGradients, LayerGradCam, LayerIntegratedGradients
from torch import nn

torch.manual_seed(3)


def case(
    model: nn.Module, x: torch.Tensor, layers: dict[nn.Module, int | slice] | None = None, cam: nn.Module | None = None
) -> dict[str, object]:
    """The attributions of the log-odds of class 1: those of each number, or of each token with the vectors that layers give it."""

    def log_odds(x: torch.Tensor) -> torch.Tensor:
        p = model(x).softmax(1)[:, 1]
        return torch.logit(p)

    out: dict[str, object] = {"weights": [{"shape": list(p.shape), "values": p.detach().flatten().tolist()} for p in model.parameters()],
           "input": x.flatten().tolist()}
    base = torch.zeros_like(x)
    how = LayerIntegratedGradients(log_odds, list(layers)) if layers else IntegratedGradients(log_odds)
    effects = how.attribute(x, base, n_steps=128, method="riemann_middle")
    if layers:
        each = torch.zeros(x.shape[1])
        for layer, found in zip(layers, effects):
            each[layers[layer]] += found[0].detach().sum(-1)
        effects = each
    out["effects"] = effects.detach().flatten().tolist()
    if cam:
        out["map"] = LayerGradCam(log_odds, cam).attribute(x).detach().flatten().tolist()
    return out


table = nn.Sequential(nn.Linear(5, 8), nn.Tanh(), nn.Linear(8, 3))
relu = nn.ReLU()
picture = nn.Sequential(nn.Conv2d(1, 3, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2), nn.Conv2d(3, 4, 3), relu, nn.Flatten(), nn.Linear(16, 3))
text = nn.Sequential(nn.Embedding(20, 4), nn.Flatten(), nn.Linear(24, 8), nn.Tanh(), nn.Linear(8, 2))


class Ids(nn.Module):
    """Reads the user and the film each with an embedding of its own, and both with a third."""

    def __init__(self) -> None:
        super().__init__()
        self.user, self.film, self.both = nn.Embedding(12, 4), nn.Embedding(12, 4), nn.Embedding(12, 3)
        self.rest = nn.Sequential(nn.Linear(14, 8), nn.Tanh(), nn.Linear(8, 2))

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        return self.rest(torch.cat([self.user(x[:, 0]), self.film(x[:, 1]), self.both(x).flatten(1)], 1))


everything = slice(None)
ids = Ids()
cases = {
    "table": case(table, torch.randn(1, 5)),
    "picture": case(picture, torch.rand(1, 1, 8, 8), cam=relu),
    "text": case(text, torch.tensor([[3, 7, 11, 2, 0, 0]]), layers={text[0]: everything}),
    "ids": case(ids, torch.tensor([[2, 9]]), layers={ids.user: 0, ids.film: 1, ids.both: everything}),
}
pathlib.Path(__file__).with_name("captum.json").write_text(json.dumps(cases) + "\n")
