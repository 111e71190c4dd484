"""Measures a call of lockstep.torch.fit for 90 epochs of 100,000 JPEGs with random crops, and interrupts it after some minutes.

It reports the time to the first step, the peak disk use without the JPEGs, and whether each epoch had new crops.
The files are links to 500 synthetic photos. Needs torchvision, and lockstep on the PATH.
"""

import argparse
import os
import tempfile
import threading
import time
import zlib
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest import mock

import torch
import torchvision
from lockstep.torch import fit
from lockstep.torch._feed import _feeder
from photos import CLASSES, augmented, write_photos
from torch import nn
from torch.utils.data import DataLoader

BATCH = 64


def network(name: str) -> nn.Module:
    if name != "small":
        return torchvision.models.get_model(name, num_classes=CLASSES)
    return nn.Sequential(nn.Conv2d(3, 16, 8, 8), nn.ReLU(), nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(16, CLASSES))


def disk_use(folder: Path) -> int:
    """Return the bytes of the files below a folder, with those that this process has opened and unlinked."""
    files = [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]
    sizes = {}
    for file in [*files, *Path("/proc/self/fd").glob("*")]:
        with suppress(OSError):
            if file.resolve().is_relative_to(folder):
                sizes[file.stat().st_ino] = 512 * file.stat().st_blocks
    return sum(sizes.values())


class Observer:
    """Sees the progress of a call, the batches that it sends, and its folder."""

    def __init__(self, folder: Path, seconds: float) -> None:
        self.start, self.seconds = time.monotonic(), seconds
        self.first_step, self.last_step = float("nan"), float("nan")
        self.steps, self.peak = 0, 0
        self.crops: Counter[int] = Counter()
        self._encode = _feeder._safetensors
        threading.Thread(target=self._watch, args=[folder], daemon=True).start()

    def _watch(self, folder: Path) -> None:
        while True:
            self.peak = max(self.peak, disk_use(folder))
            time.sleep(0.5)

    def status(self, bar: Any, _: str) -> None:
        now = time.monotonic() - self.start
        if int(bar.n) > self.steps:
            self.first_step = self.first_step if self.steps else now
            self.steps, self.last_step = int(bar.n), now
        if now > self.seconds:
            raise KeyboardInterrupt

    def encode(self, parts: list[dict[str, Any]]) -> list[Any]:
        self.crops.update(zlib.crc32(image[0, 0]) << 32 | zlib.crc32(image[0, -1]) for part in parts for image in part["x"])
        return self._encode(parts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--images", type=int, default=100_000)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--model", default="resnet18", help="of torchvision; or small, with which the loader is the limit")
    args = parser.parse_args()

    with tempfile.TemporaryDirectory(dir="/var/tmp") as root:
        photos, work = Path(root, "photos"), Path(root, "work").resolve()
        write_photos(photos, args.images)
        work.mkdir()
        os.environ.update(dict.fromkeys(("HOME", "TMPDIR", "XDG_CACHE_HOME", "XDG_DATA_HOME"), str(work)))
        tempfile.tempdir = str(work)

        torch.manual_seed(0)
        loader = DataLoader(augmented(photos), BATCH, shuffle=True, num_workers=2)
        module = network(args.model)
        optimizer = torch.optim.SGD(module.parameters(), 0.01, 0.9)

        seen = Observer(work, 60 * args.minutes)
        with mock.patch("lockstep._train.set_status", seen.status), mock.patch.object(_feeder, "_safetensors", seen.encode), suppress(KeyboardInterrupt):
            fit(module, loader, loss=nn.CrossEntropyLoss(), optimizer=optimizer, epochs=90, workers=1)

    print(f"{args.model}, {args.images:,} images: stopped after {seen.last_step:.0f} s, at step {seen.steps:,}, or {seen.steps / len(loader):.2f} of 90 epochs")
    print(f"first step: {seen.first_step:.1f} s after the call")
    print(f"peak disk: {seen.peak / 1e9:.2f} GB")
    print(f"distinct crops: {len(seen.crops):,} of {seen.crops.total():,} that were sent")


if __name__ == "__main__":
    main()
