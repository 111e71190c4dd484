"""Starts a job as lockstep does, from the files that start.go writes: the initial weights, and the order of the records."""

from collections import defaultdict, deque
from collections.abc import Iterator
from pathlib import Path

import safetensors
import torch
from peer_networks import Task
from torch import Tensor

Role = tuple[tuple[int, ...], bool, bool]


def role(name: str, shape: list[int]) -> Role:
    """Returns what a parameter has in common with its twin. The two programs name parameters differently, but list those of one role in the same order."""
    shortcut = any(part.startswith("down") or part == "proj" for part in name.split("."))
    loose = "class_token" in name or "scale" in name  # PyTorch lists these before the layers of their module
    return tuple(n for n in shape if n != 1), shortcut, loose


@torch.no_grad()
def load_weights(task: Task, folder: Path) -> None:
    """Replaces every parameter that starts at random: of a pretrained model, the head and the adapters."""
    waiting: dict[Role, deque[Tensor]] = defaultdict(deque)
    for name, p in task.model.named_parameters():
        if not task.pretrained or "classifier" in name or "lora_" in name:
            waiting[role(name, list(p.shape))].append(p)
    with safetensors.safe_open(folder / "weights.safetensors", "pt") as file:
        for name in file.offset_keys():
            values = file.get_tensor(name)
            if not (twins := waiting[role(name, list(values.shape))]):
                raise ValueError(f"PyTorch's network has no parameter for {name} of shape {list(values.shape)}")
            twin = twins.popleft()
            twin.copy_(values.view(twin.shape))
    if missing := [key for key, twins in waiting.items() if twins]:
        raise ValueError(f"lockstep's network has no parameters for {missing}")


def epochs(folder: Path, records: int) -> Iterator[Tensor]:
    """Yields the order of the records in each epoch."""
    with (folder / "order.int32").open("rb") as file:
        while order := file.read(4 * records):
            yield torch.frombuffer(bytearray(order), dtype=torch.int32).long()


def first_input(folder: Path, own: Tensor) -> Tensor:
    """Returns the input of the first step. Images get lockstep's pixels, from which they may differ only as JPEG decoders do."""
    if not (path := folder / "pixels.float32").exists():
        return own
    pixels = torch.frombuffer(bytearray(path.read_bytes()), dtype=torch.float32).view(own.shape)
    if (difference := (pixels - own).abs().mean() / pixels.std()) > 0.05:
        raise ValueError(f"the first images differ from lockstep's by {difference:.2f} standard deviations")
    return own.copy_(pixels)
