"""Compares three ways to fit an oblong image into a square input: a center crop, stretching and padding.

    python bench/image_shapes.py FOLDER...

Each FOLDER has one subfolder of JPEG files for each class. A frozen ResNet-18 encodes every image in each of the three
ways. The script prints the accuracy of a logistic regression on those features, averaged over repeated cross-validations.
"""

import argparse
from collections.abc import Callable
from pathlib import Path

import numpy as np
import timm
import torch
from PIL import Image, ImageOps
from torch import Tensor, nn

FOLDS, REPEATS = 5, 3
MEAN, STD = np.array([0.485, 0.456, 0.406]), np.array([0.229, 0.224, 0.225])

Fit = Callable[[Image.Image, tuple[int, int]], Image.Image]
FITS: dict[str, Fit] = {
    "crop": lambda image, size: ImageOps.fit(image, size, Image.Resampling.BICUBIC),
    "stretch": lambda image, size: image.resize(size, Image.Resampling.BICUBIC),
    # The color is the mean of the network's training images, which it normalizes to 0.
    "pad": lambda image, size: ImageOps.pad(image, size, Image.Resampling.BICUBIC, color=(124, 116, 104)),
}


def features(network: nn.Module, files: list[Path], fit: Fit, side: int) -> Tensor:
    """Return the network's features of each image."""
    batches = []
    for start in range(0, len(files), 32):
        images = [fit(Image.open(file).convert("RGB"), (side, side)) for file in files[start : start + 32]]
        pixels = (np.stack(images) / 255 - MEAN) / STD
        with torch.no_grad():
            batches.append(network(torch.from_numpy(pixels).float().permute(0, 3, 1, 2)))
    return torch.cat(batches)


def classifier(x: Tensor, y: Tensor) -> nn.Module:
    """Fit a logistic regression with the L2 penalty that scikit-learn uses by default."""
    layer = nn.Linear(x.shape[1], int(y.max()) + 1)
    optimizer = torch.optim.LBFGS(layer.parameters(), max_iter=100, history_size=10, line_search_fn="strong_wolfe")

    def loss() -> Tensor:
        optimizer.zero_grad()
        value = nn.functional.cross_entropy(layer(x), y) + layer.weight.square().sum() / (2 * len(x))
        value.backward()
        return value

    optimizer.step(loss)
    return layer


def hits(x: Tensor, y: Tensor) -> Tensor:
    """Return how often each image was classified correctly while it was held out, from 0 to 1."""
    torch.manual_seed(0)  # Every way of fitting gets the same folds.
    correct = torch.zeros(len(y))
    for _ in range(REPEATS):
        folds = torch.randperm(len(y)) % FOLDS
        for held in (folds == fold for fold in range(FOLDS)):
            correct[held] += classifier(x[~held], y[~held])(x[held]).argmax(1) == y[held]
    return correct / REPEATS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folders", type=Path, nargs="+")
    parser.add_argument("--side", type=int, default=96, help="the height and width of the network's input")
    parser.add_argument("--per-class", type=int, default=200, help="the largest number of images that are read from a class")
    args = parser.parse_args()

    torch.set_num_threads(1)
    network = timm.create_model("hf_hub:timm/resnet18.a1_in1k", pretrained=True, num_classes=0).eval()
    for folder in args.folders:
        classes = [sorted(path.rglob("*.jpg"))[: args.per_class] for path in sorted(folder.iterdir()) if path.is_dir()]
        classes = [files for files in classes if files]
        files = [file for own in classes for file in own]
        labels = torch.tensor([label for label, own in enumerate(classes) for _ in own])
        ratio = np.median([max(size) / min(size) for size in (Image.open(file).size for file in files)])

        results = {name: hits(features(network, files, fit, args.side), labels) for name, fit in FITS.items()}
        gain = results["stretch"] - results["pad"]
        print(f"{folder}: {len(files)} images, {len(classes)} classes, median aspect ratio {ratio:.2f}")
        print(*(f"{name} {100 * x.mean():.1f} %" for name, x in results.items()), sep=", ")
        print(f"stretch - pad: {100 * gain.mean():+.1f} ± {100 * gain.std() / len(gain) ** 0.5:.1f} points", flush=True)


if __name__ == "__main__":
    main()
