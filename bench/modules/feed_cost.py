"""Measures the bytes and the CPU time that it takes to feed one photo of 224 x 224, and compares that time with the loader's.

The loader makes some batches first, in this process. They are then fed again and again, with new labels, to a coordinator and
a worker with TLS. The module reads one pixel, so the CPU time of all processes is that of moving the photos.
Needs Linux, torchvision and an idle machine. For another release, name its program in LOCKSTEP_PROGRAM and its package in PYTHONPATH.
"""

import argparse
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import cycle
from pathlib import Path
from typing import Any

import numpy as np
import torch
from lockstep.torch import fit
from photos import CLASSES, PHOTOS, augmented, write_photos
from torch import Tensor, nn
from torch.utils.data import DataLoader

BATCH = 64
PROGRAM = os.getenv("LOCKSTEP_PROGRAM", "lockstep")


class OnePixel(nn.Linear):
    def forward(self, x: Tensor) -> Tensor:
        return super().forward(x[:, :, 0, 0])


def make_batches(folder: Path) -> tuple[list[Tensor], float]:
    """Return the batches of a pass, and the loader's CPU seconds for a photo. They are timed in later passes, which keep none."""
    write_photos(folder, PHOTOS)
    loader = DataLoader(augmented(folder), BATCH, shuffle=True, drop_last=True)
    batches = [x for x, _ in loader]

    began = time.process_time()
    photos = sum(len(x) for _ in range(2) for x, _ in loader)
    return batches, (time.process_time() - began) / photos


def start_cluster(folder: Path, exits: ExitStack) -> tuple[dict[str, Any], dict[str, int]]:
    """Return the arguments of fit for a new cluster, and its processes."""

    def tls(name: str) -> dict[str, str]:
        return {"tls_ca": f"{folder}/ca.pem", "tls_cert": f"{folder}/{name}.pem", "tls_key": f"{folder}/{name}-key.pem"}

    def start(name: str, *flags: str) -> int:
        own = [f"--{key.replace('_', '-')}={file}" for key, file in tls(name).items()]
        command = [PROGRAM, name, *flags, *own, f"--id={name}", f"--data-dir={folder / name}", "--until-eof", "--log-level=error"]
        return exits.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE)).pid

    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    subprocess.run([PROGRAM, "certs", f"--dir={folder}", "coordinator", "worker", "me"], check=True, capture_output=True)
    pids = {"coordinator": start("coordinator", f"--listen={address}")}
    pids["worker"] = start("worker", "--listen=127.0.0.1:0", "--threads=1", f"--coordinators={address}")
    return {"cluster": address, **tls("me")}, pids


def usage(pid: int) -> list[float]:
    """Return the CPU seconds of a process, and the bytes that it has read, written, and written to the disk."""
    ticks = sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
    io = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return [ticks / os.sysconf("SC_CLK_TCK"), *(int(io[key]) for key in ("rchar", "wchar", "write_bytes"))]


def feed(batches: list[Tensor], steps: int, folder: Path) -> dict[str, Any]:
    """Return the usage of each process for a photo. The loader waits for each callback, so no batch is on its way then."""
    seen: list[dict[str, Any]] = []

    def stream() -> Iterator[tuple[Tensor, Tensor]]:
        return ((x, torch.randint(CLASSES, (BATCH,))) for x in cycle(batches))

    def note(_: object) -> None:
        children = {int(pid) for file in Path("/proc/self/task").glob("*/children") for pid in file.read_text().split()}
        (client,) = children - set(pids.values())
        seen.append({name: np.array(usage(pid)) for name, pid in ({"script": os.getpid(), "client": client} | pids).items()})

    with ExitStack() as exits:
        where, pids = start_cluster(folder, exits)
        module = OnePixel(3, CLASSES)
        optimizer = torch.optim.SGD(module.parameters(), 0.01)
        fit(module, stream(), loss=nn.CrossEntropyLoss(), optimizer=optimizer, epochs=3, steps_per_epoch=steps, on_epoch=note, progress=False, **where)
    return {name: (seen[2][name] - seen[0][name]) / (2 * steps * BATCH) for name in seen[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=16, help="of an epoch; the second and the third are measured")
    parser.add_argument("--worker", type=float, default=90, help="photos per second that one worker trains on, for the last line")
    args = parser.parse_args()

    torch.manual_seed(0)
    torch.set_num_threads(1)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as root:
        os.environ.update(dict.fromkeys(("HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME"), root))
        batches, making = make_batches(Path(root, "photos"))
        used = feed(batches, args.steps, Path(root))

    sent, received, stored = used["client"][2], used["worker"][1], used["coordinator"][3]
    moving = sum(x[0] for x in used.values())
    print(f"kB: {sent / 1e3:.0f} from the client, {received / 1e3:.0f} to the worker, {stored / 1e3:.0f} on the coordinator's disk")
    print(f"CPU ms: {1e3 * moving:.2f} to move it ({', '.join(f'{name} {1e3 * x[0]:.2f}' for name, x in used.items())})")
    print(f"CPU ms: {1e3 * making:.2f} to make it; the ratio is {moving / making:.2f}")
    print(f"workers that 1 Gbit/s keeps busy at {args.worker:g} photos per second (calculated): {125e6 / max(sent, received) / args.worker:.1f}")


if __name__ == "__main__":
    main()
