"""Times lockstep's default job with a frozen image model, beside the same work in PyTorch with bfloat16 autocast.

    python bench/frozen_photos.py LOCKSTEP FOLDER [--model NAME] [--float32] [--pairs N] [--set FIELD=VALUE]...

FOLDER has one subfolder of JPEG files for each class. Each run is a new process that uses all cores, and is timed from
its start until it has written the model. lockstep starts with empty caches. PyTorch computes the features of every photo
once, and trains a linear head on them for as many epochs as lockstep. Both programs test on every fifth photo.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

VIT = "google/vit-base-patch16-224"
BATCH, SIDE = 32, 224
# PyTorch computes the features of this many photos at once.
FEATURE_BATCH = 16


def load(model: str) -> tuple[Any, Callable[[Any], Any]]:
    """Return a ViT of transformers or a network of timm, and a function that computes features from pixels of 0 to 255."""
    import torch

    if not model.startswith("timm/"):
        from transformers import ViTModel

        vit = ViTModel.from_pretrained(model, add_pooling_layer=False, local_files_only=True).eval()
        return vit, lambda pixels: vit(pixels / 127.5 - 1).last_hidden_state[:, 0]

    import timm

    network = timm.create_model(f"hf-hub:{model}", pretrained=True, num_classes=0).eval().to(memory_format=torch.channels_last)
    mean, deviation = (255 * torch.tensor(network.pretrained_cfg[key]).view(3, 1, 1) for key in ("mean", "std"))
    return network, lambda pixels: network((pixels - mean) / deviation)


def split(folder: Path, into: Path) -> None:
    """Copy every fifth photo to the subfolder "test", and the others to the subfolder "train"."""
    for i, file in enumerate(sorted(folder.glob("*/*.jpg"))):
        destination = into / ("train" if i % 5 else "test") / file.parent.name
        destination.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, destination)


def train_in_pytorch(folder: Path, model: str, autocast: bool, epochs: int, out: Path) -> float:
    """Train a head on the frozen network, save the whole model, and return its test accuracy."""
    import numpy as np
    import torch
    from PIL import Image
    from safetensors.torch import save_file

    files = sorted(folder.glob("*/*/*.jpg"))
    classes = sorted({file.parent.name for file in files})
    y = torch.tensor([classes.index(file.parent.name) for file in files])
    network, features = load(model)

    batches = []
    with torch.no_grad(), torch.autocast("cpu", torch.bfloat16, enabled=autocast):
        for start in range(0, len(files), FEATURE_BATCH):
            images = [Image.open(file).convert("RGB") for file in files[start : start + FEATURE_BATCH]]
            pixels = np.stack([image.resize((SIDE, SIDE), Image.Resampling.BILINEAR) for image in images])
            batches.append(features(torch.from_numpy(pixels).permute(0, 3, 1, 2)).float())
    x = torch.cat(batches)

    torch.manual_seed(0)
    test, train = (torch.tensor([i for i, file in enumerate(files) if file.parents[1].name == part]) for part in ("test", "train"))
    head = torch.nn.Linear(x.shape[1], len(classes))
    optimizer = torch.optim.AdamW(head.parameters(), lr=0.005)
    for _ in range(epochs):
        for rows in train[torch.randperm(len(train))].split(BATCH):
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(head(x[rows]), y[rows]).backward()
            optimizer.step()

    tensors = network.state_dict() | head.state_dict(prefix="head.")
    save_file({name: tensor.contiguous() for name, tensor in tensors.items()}, out)
    return float((head(x[test]).argmax(1) == y[test]).float().mean())


def timed(command: list[str]) -> tuple[float, Any]:
    """Run a command in an empty folder, and return its seconds and the JSON value on its last line."""
    with tempfile.TemporaryDirectory() as work:
        env = os.environ | {"LOCKSTEP_HOME": work, "LOCKSTEP_DATA_CACHE": f"{work}/cache", "HF_HUB_OFFLINE": "1"}
        start = time.perf_counter()
        done = subprocess.run(command, cwd=work, env=env, capture_output=True, text=True, check=False)
        seconds = time.perf_counter() - start
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{done.stderr}")
    return seconds, json.loads(done.stdout.splitlines()[-1])


def compare(lockstep: Path, folder: Path, model: str, pairs: int, settings: list[str], flags: list[str]) -> None:
    """Run both programs in turns, and print a table of their times. The settings are for lockstep, and the flags for PyTorch's run."""
    job = [str(folder / "train"), "--test", str(folder / "test"), "--model", f"hf://{model}", "--json", *(f"--set={setting}" for setting in settings)]
    # Validating downloads the model, and loads it into the page cache for both programs.
    plan = subprocess.run([lockstep, "validate", *job], stdout=subprocess.PIPE, check=True)
    epochs = json.loads(plan.stdout)["epochs"]

    print("| lockstep, s | PyTorch, s | Speedup | Accuracy, lockstep | Accuracy, PyTorch |")
    print("| ---: | ---: | ---: | ---: | ---: |")
    speedups = []
    for _ in range(pairs):
        ours, result = timed([str(lockstep), "train", *job, "--out", "model.safetensors"])
        theirs, accuracy = timed([sys.executable, __file__, str(lockstep), str(folder), "--model", model, *flags, "--pytorch", str(epochs)])
        speedups.append(theirs / ours)
        print(f"| {ours:.1f} | {theirs:.1f} | {speedups[-1]:.2f} | {result['metrics']['accuracy']:.3f} | {accuracy:.3f} |", flush=True)
    print(f"\nThe median speedup is {statistics.median(speedups):.2f}.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("lockstep", type=Path, help="the path of the program")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--model", default=VIT, help="a ViT, or a network such as timm/resnet50.a1_in1k")
    parser.add_argument("--float32", action="store_true", help="turn autocast off, for a CPU without bfloat16 instructions")
    parser.add_argument("--pairs", type=int, default=3, help="the number of runs of each program")
    parser.add_argument("--set", action="append", default=[], help="a change to lockstep's job")
    parser.add_argument("--pytorch", type=int, metavar="EPOCHS", help="train only in PyTorch, for this many epochs, on a folder that is already split")
    args = parser.parse_args()
    if args.pytorch:
        print(train_in_pytorch(args.folder, args.model, not args.float32, args.pytorch, Path("model.safetensors")))
        return

    with tempfile.TemporaryDirectory() as photos:
        split(args.folder, Path(photos))
        compare(args.lockstep.resolve(), Path(photos), args.model, args.pairs, args.set, ["--float32"] if args.float32 else [])


if __name__ == "__main__":
    main()
