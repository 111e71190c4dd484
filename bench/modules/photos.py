"""Synthetic photos for the benchmarks of feeding."""

import os
from pathlib import Path
from typing import Any

import numpy as np
from PIL import Image
from torchvision import datasets, transforms

PHOTOS, CLASSES = 500, 10


def write_photos(folder: Path, count: int, size: tuple[int, int] = (500, 375)) -> None:
    """Write an ImageFolder. Beyond PHOTOS, its files are links."""

    def path(i: int) -> Path:
        return folder / str(i % CLASSES) / f"{i}.jpg"

    rng = np.random.default_rng(0)
    for i in range(count):
        path(i).parent.mkdir(parents=True, exist_ok=True)
        if i < PHOTOS:
            Image.fromarray(rng.integers(0, 256, (48, 64, 3), np.uint8)).resize(size).save(path(i), quality=90)
        else:
            os.link(path(i % PHOTOS), path(i))


def augmented(folder: Path, side: int = 224) -> Any:
    """Return that folder with the usual transforms for ImageNet."""
    normalize = transforms.Normalize([0.485, 0.456, 0.406], [0.229, 0.224, 0.225])
    steps = [transforms.RandomResizedCrop(side), transforms.RandomHorizontalFlip(), transforms.ToTensor(), normalize]
    return datasets.ImageFolder(folder, transforms.Compose(steps))
